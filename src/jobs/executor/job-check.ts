// Checks a request for a slot against this node: trust, the `exec.*` policy, tools and directory.
// Whether a slot is free is not asked here: the state machine decides that afterwards.
import { resolve } from 'node:path';
import { maySet, otherSettings } from '../../commands/index.ts';
import { checkExecPolicy } from '../../commands/rules/exec-policy.ts';
import type { ThisNode } from '../../mesh/index.ts';
import type { LocalDirectories } from '../../platform/machine/directory-proofs.ts';
import { type JobReserve, type Reason, REASON_CHARS_MAX } from '../../protocol/jobs/jobs.ts';
import {
  drainedReason,
  missingEngineReason,
  missingToolReason,
  reasonOf,
} from '../../protocol/jobs/refusal-reasons.ts';
import {
  bounded,
  err,
  holdsPath,
  namesOf,
  type NodeId,
  ok,
  type Result,
} from '../../util/index.ts';
import type { CheckResult, Place } from '../rules/executor/executor-state.ts';
import { groupRefusals } from './group-request.ts';
import { whyNotAccepted } from './peer-access.ts';
import { requiredTools, toolsHere, toolsHereAfterSearch } from './tools-here.ts';

const SETTINGS_REMEDY = 'make that alike on both nodes, or run the command with --local';
const NO_MANAGED_VERSIONS: readonly string[] = [];

export interface JobCheckContext extends ThisNode {
  readonly daemon: { readonly isGoingDown: boolean };
  readonly drain: { readonly isDrained: boolean };
  readonly directories: LocalDirectories;
}

/** How the settings of the command's tools, such as `~/.npmrc`, differ from the origin's. */
interface SettingsComparison {
  readonly reasons: readonly Reason[];
  /** The phrases for notices, if the job runs here all the same. */
  readonly differs: readonly string[];
}

export async function checkJob(
  node: JobCheckContext,
  from: NodeId,
  request: JobReserve,
): Promise<CheckResult> {
  return from === node.self() ? checkOwnJob(node, request) : checkJobOfPeer(node, from, request);
}

/**
 * The policy binds only other nodes. Nor is a missing tool a reason: the shell reports it, as
 * without meshwork.
 */
async function checkOwnJob(node: JobCheckContext, request: JobReserve): Promise<CheckResult> {
  const againstLaunch = launchReasons(node, request);
  const toolsFound = await toolsHere(node.probe, wantedTools(request));
  if (!request.dry_run) node.probe.managers.choose(request.job, NO_MANAGED_VERSIONS);
  const settings = await compareSettings(node, request);
  const directory = await findDirectory(node, request, { mayBeOther: false });

  const reasons = [...againstLaunch, ...settings.reasons];
  return resultOf(reasons, directory, { toolsFound, differs: settings.differs });
}

async function checkJobOfPeer(
  node: JobCheckContext,
  peer: NodeId,
  request: JobReserve,
): Promise<CheckResult> {
  // A peer that may not submit here learns nothing else about this machine.
  const refusal = whyPeerIsTurnedAway(node, peer);
  if (refusal !== null) return { ok: false, reasons: [refusal] };

  const againstPolicy = policyReasons(node, request);
  const againstLaunch = launchReasons(node, request);
  const toolsFound = await findToolsForPeer(node, request);
  const settings = await compareSettings(node, request);
  const directory = await findDirectoryForPeer(node, request);

  const missingTools = [
    ...missingToolReasons(request, toolsFound),
    ...(await missingEngineReasons(node, request)),
  ];
  const reasons = [...againstPolicy, ...againstLaunch, ...missingTools, ...settings.reasons];
  return resultOf(reasons, directory, { toolsFound, differs: settings.differs });
}

function resultOf(
  reasons: readonly Reason[],
  directory: Result<Place, Reason>,
  found: { readonly toolsFound: readonly string[]; readonly differs: readonly string[] },
): CheckResult {
  if (!directory.ok) return { ok: false, reasons: [...reasons, directory.error] };
  if (reasons.length > 0) return { ok: false, reasons };
  return { ok: true, ...directory.value, ...found };
}

/** Why this node takes no job of that peer now, whatever the job is; null if it may take one. */
function whyPeerIsTurnedAway(node: JobCheckContext, peer: NodeId): Reason | null {
  if (node.daemon.isGoingDown)
    return { code: 'draining', text: 'is going down and takes no new jobs' };
  return whyNotAccepted(node, peer) ?? (node.drain.isDrained ? drainedReason(null) : null);
}

/** What `exec.*` has against the first command that it forbids, and against the variables. */
function policyReasons({ config: { exec } }: ThisNode, request: JobReserve): Reason[] {
  const commands = request.group?.commands ?? [request.command];
  const verdicts = commands.map((command) => checkExecPolicy(command, exec));
  const againstCommands = verdicts.flatMap((verdict) => (verdict.ok ? [] : verdict.error));
  const reasons: Reason[] = againstCommands.slice(0, 1);

  const forbiddenNames = (request.variables ?? []).filter((name) => !maySet(name, exec));
  if (forbiddenNames.length > 0) {
    const text = `lets nobody else set ${namesOf(forbiddenNames)} (exec.env_allow)`;
    reasons.push({ code: 'not_accepted', text });
  }
  return reasons;
}

function launchReasons({ launcher, config }: ThisNode, request: JobReserve): Reason[] {
  const againstGroups = request.group === undefined ? [] : groupRefusals(config.exec, launcher);
  return [...launcher.refusals(request), ...againstGroups];
}

const wantedTools = ({ tools, requires }: JobReserve): string[] => [
  ...tools,
  ...requiredTools(requires),
];

/** Also notes, unless this is a dry run, which version managers the job gets for these tools. */
async function findToolsForPeer({ probe }: ThisNode, request: JobReserve): Promise<string[]> {
  const wanted = wantedTools(request);
  if (request.dry_run) return toolsHereAfterSearch(probe, wanted);

  await probe.refreshManagers();
  const found = await toolsHereAfterSearch(probe, wanted);
  probe.managers.choose(request.job, wanted);
  return found;
}

function missingToolReasons(request: JobReserve, toolsFound: readonly string[]): Reason[] {
  const required = requiredTools(request.requires);
  const missing = [...new Set(wantedTools(request))].filter((tool) => !toolsFound.includes(tool));

  return missing.map((tool) =>
    required.includes(tool)
      ? { code: 'capability', text: `has no ${tool} (tool:${tool} is required)` }
      : missingToolReason(tool),
  );
}

/** A command that the user has placed may be the one that starts the engine. */
async function missingEngineReasons({ probe }: ThisNode, request: JobReserve): Promise<Reason[]> {
  const needed = request.explicit ? requiredTools(request.requires) : wantedTools(request);
  const bare = await probe.bareClientsAmong(needed, null);
  // This node's facts still list the engine, so they are renewed.
  if (bare.length > 0) await probe.lookFor(bare);
  return bare.map(missingEngineReason);
}

async function compareSettings(
  { login, probe }: ThisNode,
  { settings = [], explicit: isNodeChosenByUser }: JobReserve,
): Promise<SettingsComparison> {
  const differences = await otherSettings(settings, { env: login.env, machine: probe.facts() });

  return {
    reasons: isNodeChosenByUser ? [] : differences.map((text) => reasonOf('tool_version', text)),
    differs: differences.map((text) => bounded(`${text}: ${SETTINGS_REMEDY}`, REASON_CHARS_MAX)),
  };
}

async function findDirectoryForPeer(
  node: JobCheckContext,
  request: JobReserve,
): Promise<Result<Place, Reason>> {
  // A tree's path is known only once it is filled. `exec.cwd_root` does not apply to trees: they
  // are made for jobs, and contain nothing of this machine.
  const { workspace: runsInTree, explicit: isNodeChosenByUser } = request;
  if (runsInTree) return ok({ cwd: '' });

  const directory = await findDirectory(node, request, { mayBeOther: isNodeChosenByUser });
  const root = node.config.exec.cwd_root;
  if (!directory.ok || isWithinRoot(root, directory.value.cwd)) return directory;

  const text = `runs commands only in or below ${root}, not in ${directory.value.cwd}`;
  return err({ code: 'cwd_not_allowed', text });
}

/** With `mayBeOther`, a directory will do of which nothing proves that it is the submitter's. */
async function findDirectory(
  { directories }: JobCheckContext,
  { cwd }: JobReserve,
  { mayBeOther }: { readonly mayBeOther: boolean },
): Promise<Result<Place, Reason>> {
  const found = await directories.resolve(cwd, mayBeOther);
  if (!found.ok) return err({ code: found.code, text: found.message });
  return ok({ cwd: found.cwd, isOtherDirectory: found.isOtherDirectory === true });
}

/** True also for `root` itself, and for every path if `root` is empty. */
const isWithinRoot = (root: string, path: string): boolean =>
  root === '' || holdsPath(resolve(root), resolve(path));
