import { homedir } from 'node:os';
import { isAbsolute, join, relative, resolve } from 'node:path';
import { OWN_FOLDER } from '../../toolchains/forms/setting-values.ts';
import { realPathOf } from '../../platform/files/small-file-reader.ts';
import { holdsPath, namesOf, type Variables } from '../../util/index.ts';
import { isInProject, type JobFolders, stayFor, whatItChanges } from '../outside-files.ts';
import type { NamedFile } from '../rules/line-needs.ts';
import type { ReasonToStay } from '../rules/reasons-to-stay.ts';
import { readsOf } from '../rules/tools/tool-reads.ts';
import { type Chosen, chosenFor } from './tool-choices.ts';
import { type Caller, callOf, type ToolCall } from './tool-calls.ts';

const OUTPUTS_SHOWN_MAX = 3;
const LEADS_OUT = /^[~/]|^(?:[^*]*\/)?\.\.(?:\/|$)/;
/** A wildcard, or the `…` that stands for a substitution. */
const COMPUTED_BY_SHELL = /[*\u2026]/;
const TEMPORARY = /^(?:\/private)?\/(?:tmp|var\/tmp|var\/folders|dev\/shm)\//;

export async function whatToolsChange(
  job: JobFolders,
  caller: Omit<Caller, 'machine'>,
): Promise<ReasonToStay | null> {
  const outputs = await outputsOutside(job, caller);
  if (outputs.length > 0) {
    const shown = outputs.slice(0, OUTPUTS_SHOWN_MAX).map((output) => describeOutput(output, job));
    return stayFor('outside change', shown.join('; '));
  }

  const files = caller.calls.flatMap((call) => changesThatLeadOut(call, job.cwd));
  return whatItChanges(job, { files, doubt: null });
}

/**
 * What the makefile or script of a call changes, with paths that begin at `cwd`. Scripts compute many
 * paths, so one counts only if it is known to lead out of the script's folder.
 */
function changesThatLeadOut({ folder, changes = [] }: ToolCall, cwd: string): NamedFile[] {
  const removed = changes.filter(({ access }) => access === 'remove').map(({ path }) => path);
  // A temporary file is the script's own if its name is computed, or if the script removes it.
  const isScratch = (path: string): boolean =>
    TEMPORARY.test(path) &&
    (COMPUTED_BY_SHELL.test(path) || removed.some((one) => holdsPath(one, path)));
  const counted = changes.filter(
    ({ path, access }) => access === 'owner' || (LEADS_OUT.test(path) && !isScratch(path)),
  );

  const isRelative = ({ path }: NamedFile): boolean => !/^[~/\u2026]/.test(path);
  const folderFromCwd = relative(cwd, folder);
  return counted.map((file) =>
    isRelative(file) ? { ...file, path: join(folderFromCwd, file.path) } : file,
  );
}

interface Output {
  readonly tool: string;
  readonly path: string;
  readonly setBy: Chosen['setBy'];
  readonly isGuess: boolean;
}

async function outputsOutside(job: JobFolders, caller: Omit<Caller, 'machine'>): Promise<Output[]> {
  const byPath = new Map<string, Output>();
  for (const call of caller.calls) {
    const outputs = await Promise.all(
      inEachPackage(call).map((one) => outputsOf(one, job, caller)),
    );
    for (const output of outputs.flat())
      if (!byPath.has(output.path) && !holdsPath('/dev', output.path))
        byPath.set(output.path, output);
  }

  const realPaths = await Promise.all([...byPath.keys()].map(realPathOf));
  return [...byPath.values()].filter((_, at) => !isInProject(job, realPaths[at] ?? ''));
}

/** Packages with the same script still have their own settings, such as a tsconfig.json. */
function inEachPackage(call: ToolCall): ToolCall[] {
  const { invocation, caller, variables, directories = [] } = call;
  if (caller === undefined || directories.length <= 1) return [call];
  const start = { cwd: caller.folder, inherited: variables };
  return directories.map((directory) => callOf({ ...invocation, directory }, start, homedir()));
}

async function outputsOf(
  call: ToolCall,
  job: JobFolders,
  caller: Pick<Caller, 'reader' | 'env'>,
): Promise<Output[]> {
  const entries = readsOf(call.program, call.operands[0]).flatMap(({ outputs = [] }) => outputs);
  if (entries.length === 0) return [];

  const env = { ...caller.env, ...call.variables };
  const search = { roots: job.roots, env, reader: caller.reader };
  const outputs: Output[] = [];
  for (const entry of entries) {
    for (const { value, setBy, from } of await chosenFor(entry, call, search)) {
      const path = expandPath(value, call.folder, env);
      if (path === null) continue;
      const isGuess = entry.isGuess === true;
      outputs.push({ tool: call.name, path: resolve(from, path), setBy, isGuess });
    }
  }
  return outputs;
}

function describeOutput({ tool, path, setBy, isGuess }: Output, job: JobFolders): string {
  const isFileOfProject = isAbsolute(setBy) && isInProject(job, setBy);
  const source = isFileOfProject ? relative(job.cwd, setBy) : setBy;
  const verb = isGuess ? 'may write' : 'writes';
  return `${tool} ${verb} to ${namesOf([path])} (set by ${namesOf([source])}), outside the project`;
}

/** The user's home folder in the files of Maven and Gradle. */
const HOME_OF_JAVA = /^\$\{(?:user\.home|System\.\w+[([]["']user\.home["'][)\]])\}/;
/** `$A`, `${A}`, `$(A)`, `${A:-default}`, Maven's `${env.A}` and CMake's `$env{A}`. */
const VARIABLE = /^\$(?:p?env)?(?:[{(](?:env\.)?(\w+)(?::-([^}]*))?[})]|(\w+))/;

/**
 * Expands the beginning of a path as a shell or the tool would.
 * @returns null if that beginning is unknown
 */
function expandPath(value: string, folder: string, env: Variables): string | null {
  const asInShell = value
    .replace(OWN_FOLDER, './')
    .replace(/^\$\{sourceParentDir\}/, '..')
    .replace(/^\{cargo-cache-home\}/, '${CARGO_HOME:-~/.cargo}')
    .replace(/^\$\{configDir\}/, () => folder)
    .replace(HOME_OF_JAVA, '~');

  // What can't be expanded keeps or gets a `$` at its beginning.
  const valueOf = (
    reference: string,
    inBraces?: string,
    fallback?: string,
    bare?: string,
  ): string => env[inBraces ?? bare ?? ''] || (fallback ?? reference);
  const path = asInShell.replace(VARIABLE, valueOf).replace(/^~(?=\/|$)/, () => env['HOME'] ?? '$');
  return /^[$`]|\0/.test(path) ? null : path;
}
