// Finds what a command needs from outside the project: the files that its words name, and what its
// tools read besides, as TOOL_READS lists it.
import { relative, resolve } from 'node:path';
import { type Search, SSH_ADDRESS, type ToolReads } from '../../toolchains/forms/tool-reads.ts';
import { withParents } from '../../platform/files/with-parents.ts';
import { escapeControls, namesOf } from '../../util/index.ts';
import { filesOutside, isInProject, type JobFolders, stayFor } from '../outside-files.ts';
import type { NamedFile } from '../rules/line-needs.ts';
import type { ReasonToStay } from '../rules/reasons-to-stay.ts';
import { UNKNOWN_DIRECTORY } from '../rules/shell/shell-scope.ts';
import { pathsOf } from '../rules/shell/word-paths.ts';
import { readsOf } from '../rules/tools/tool-reads.ts';
import { findAbove } from '../tasks/task-call.ts';
import { includedTaskfiles } from '../tasks/taskfile.ts';
import { skippedRestoreOf } from './dotnet-restore.ts';
import { ManifestWalk } from './manifest-walk.ts';
import { kernelInHome } from './notebook-kernels.ts';
import {
  BY_AGENT,
  hasSshAgent,
  needOfFileAbove,
  type NeedSearch,
  type OutsideNeed,
  projectFoldersFrom,
} from './outside-needs.ts';
import { reachedAmong } from './program-use.ts';
import type { Caller, ToolCall } from './tool-calls.ts';
import { STORES } from './tool-stores.ts';
import { settingsIn, settingsPaths, wordsThatChoose } from './user-settings.ts';
import { readFilesIn } from './tool-choices.ts';

const NEEDS_SHOWN_MAX = 3;

export async function whatIsOutside(
  job: JobFolders,
  files: readonly NamedFile[],
  caller: Caller,
): Promise<ReasonToStay | null> {
  const { calls, reader, env, machine } = caller;
  const named = await filesOutside(job, files);
  const needs = await needsOfTools(caller, { job, reader, env, machine });

  const ofPackages = named.length === 0 ? whyPackagesKeepHere(needs) : null;
  if (ofPackages !== null) return ofPackages;

  const texts = needs.map(({ text }) => escapeControls(text));
  if (named.length > 0) texts.unshift(`it names ${namesOf(named)}, outside the project`);
  if (texts.length > 0) return { kind: 'outside need', text: texts.join('; ') };

  const included = await includesOutside(job, caller);
  if (included !== null) return included;

  const folders = await toolFoldersOutside(job, calls);
  if (folders.length === 0) return null;
  return {
    kind: 'outside need',
    text: `it runs a tool in ${namesOf(folders)}, outside the project`,
  };
}

/**
 * Claude Code makes its work trees inside the checkout, whose packages Node.js finds from there. So
 * everything works without an install, and nobody would notice that no command ever leaves.
 */
function whyPackagesKeepHere(needs: readonly OutsideNeed[]): ReasonToStay | null {
  const folder = needs[0]?.packagesOfCheckout;
  if (folder === undefined || needs.some((need) => need.packagesOfCheckout !== folder)) return null;
  const step = `install the packages in this work tree, or make its node_modules a link to ${folder}`;
  const text = `it uses the node_modules of the checkout above, outside the project (${step})`;
  return { kind: 'packages above', text, step };
}

async function includesOutside(job: JobFolders, caller: Caller): Promise<ReasonToStay | null> {
  for (const { name, program, folder, includes = [] } of caller.calls) {
    const paths = program === 'task' ? await includedTaskfiles(folder, caller) : includes;
    const files = paths.map((path): NamedFile => ({ path, access: 'read' }));
    const outside = await filesOutside(job, files);
    if (outside.length > 0)
      return stayFor('outside need', `${name} includes ${namesOf(outside)}, outside the project`);
  }
  return null;
}

/** Finds folders outside the project in which a makefile's recipe or a script runs a tool. */
function toolFoldersOutside(job: JobFolders, calls: readonly ToolCall[]): Promise<string[]> {
  const folders = calls
    .filter(({ program, folder }) => folder !== job.cwd && readsOf(program).length > 0)
    .map(({ folder }): NamedFile => ({ path: relative(job.cwd, folder), access: 'search' }));
  return filesOutside(job, folders);
}

type Check = Promise<OutsideNeed | null>;

async function needsOfTools(
  { calls, toolsOfOthers = [], cannotRunHere, hasNoSlots }: Caller,
  search: NeedSearch,
): Promise<OutsideNeed[]> {
  const manifests = new ManifestWalk(search);
  const checkedCalls = new Set<string>();
  const checks: Check[] = [];
  for (const call of calls) {
    const ofRestore = toolsOfOthers.includes(call.program) ? null : skippedRestoreOf(call);
    checks.push(Promise.resolve(sshAddressOf(call, search) ?? ofRestore));
    checks.push(kernelInHome(call, search));

    const key = `${call.name} ${call.operands[0]} ${call.folder}`;
    if (checkedCalls.has(key) || !isInProject(search.job, call.folder)) continue;
    checkedCalls.add(key);
    for (const reads of readsOf(call.program, call.operands[0]))
      checks.push(...checksOf(reads, call, manifests, search));
  }

  const ofDirenv = cannotRunHere || hasNoSlots ? null : await direnvApprovalOf(calls, search);
  const needs = [ofDirenv, ...(await Promise.all(checks))].filter((need) => need !== null);
  return distinct(needs).slice(0, NEEDS_SHOWN_MAX);
}

function sshAddressOf({ program, operands }: ToolCall, search: NeedSearch): OutsideNeed | null {
  if (program !== 'git' || !hasSshAgent(search)) return null;
  const address = operands.find((word) => SSH_ADDRESS.test(word));
  return address === undefined ? null : { text: `git reaches ${address} ${BY_AGENT}` };
}

/** direnv keeps its approval of an `.envrc` in the user's home, for one path and one text. */
async function direnvApprovalOf(calls: readonly ToolCall[], search: NeedSearch): Check {
  const isExec = ({ program, operands }: ToolCall): boolean =>
    program === 'direnv' && operands[0] === 'exec';
  const takesDefault = true;
  const execs = reachedAmong(calls, takesDefault).filter(isExec);
  const mayLoad = async (call: ToolCall): Promise<boolean> => {
    const folder = folderOfDirenv(call, calls);
    return folder === null || (await findAbove({ ...search, folder }, ['.envrc'])) !== null;
  };
  if (!(await Promise.all(execs.map(mayLoad))).includes(true)) return null;
  return { text: '`direnv exec` needs the approval that `direnv allow` gave on this machine' };
}

/** The folder from which `direnv exec` searches upward; null if it is not known. */
function folderOfDirenv(call: ToolCall, calls: readonly ToolCall[]): string | null {
  const { args, folders, directory } = call.invocation;
  const [, named] = args;
  if (named === undefined || named.dynamic || pathsOf(named).join() !== named.text) return null;

  // A wrapper may change the folder, as `env -C` does.
  const isWrapped = calls.some((one) => one !== call && one.invocation.argv.includes(named));
  const hasSeveral = folders.length > 1 || (call.directories?.length ?? 0) > 1;
  if (isWrapped || hasSeveral || directory?.includes(UNKNOWN_DIRECTORY)) return null;
  return resolve(call.folder, named.text);
}

function checksOf(
  { above = [], manifests = {}, store }: ToolReads,
  call: ToolCall,
  walk: ManifestWalk,
  search: NeedSearch,
): Check[] {
  const ofFoldersAbove = above.map((upward) => fileAbove(upward, call, search));
  const ofManifests = projectFoldersFrom(call.folder, search.job).flatMap((folder) =>
    walk.checksIn(folder, manifests),
  );
  const ofStore = store === undefined ? [] : [STORES[store](call, search)];
  return [...ofFoldersAbove, ...ofManifests, ...ofStore];
}

/**
 * Several tools may read the same file. Of equal needs the first is kept, in the place of the last.
 */
function distinct(needs: readonly OutsideNeed[]): OutsideNeed[] {
  const byKey = new Map(needs.toReversed().map((need) => [need.path ?? need.text, need]));
  return [...byKey.values()].toReversed();
}

/**
 * Finds a config file above the project, as the tool would. It is ignored if the project has an
 * identical one, as a linked git work tree does.
 */
async function fileAbove(upward: Search, call: ToolCall, search: NeedSearch): Check {
  const { finds, until = finds, like: userSettings, unless: disablingVariable } = upward;
  const { job, reader, env, machine } = search;
  if (disablingVariable !== undefined && env[disablingVariable]) return null;

  // The user's own settings may lie above the project too, but both nodes compare those.
  const userFiles = userSettings === undefined ? [] : settingsPaths(userSettings, env);
  const canChangeResult = (text: string): boolean =>
    userSettings === undefined ||
    settingsIn(userSettings, text, { env, machine, words: wordsThatChoose([call]) }).size > 0;

  const textsInProject = new Set<string>();
  for (const folder of withParents(call.folder)) {
    for (const { path, text } of await readFilesIn(folder, finds, reader)) {
      if (isInProject(job, path)) {
        textsInProject.add(text);
      } else if (!userFiles.includes(path)) {
        const matters = canChangeResult(text) && !textsInProject.has(text);
        if (matters || (await reader.isTruncated(path)))
          return needOfFileAbove(call.name, path, job);
      }
    }
    if ((await readFilesIn(folder, until, reader)).length > 0) break;
  }
  return null;
}
