// Checks a request for a slot against this node: trust, the `exec.*` policy, tools and directory.
import { relative } from 'node:path';
import type { LocalDirectories } from '../../platform/machine/directory-proofs.ts';
import type { NodeProbe } from '../../platform/machine/system-probe.ts';
import { namesOf, type NodeId } from '../../util/index.ts';
import { checkExecPolicy } from '../../commands/rules/exec-policy.ts';
import { drainedReason, reasonOf } from '../../protocol/refusal-reasons.ts';
import type { Requirements } from '../../protocol/job-spec.ts';
import { type JobMessageOf, type Reason, REASON_CHARS_MAX } from '../../protocol/jobs.ts';
import { groupRefusals } from './group-items.ts';
import { isBeforeProtocol4 } from '../../protocol/version.ts';
import { maySet, otherSettings } from '../../commands/index.ts';
import type { ThisNode } from '../../mesh/index.ts';
import type { CheckResult } from '../rules/executor/executor-state.ts';

const TOOL_PREFIX = 'tool:';
const SETTINGS_REMEDY = 'make that file alike on both nodes, or run the command with --local';

export interface JobCheckContext extends ThisNode {
  readonly daemon: { readonly isGoingDown: boolean };
  readonly drain: { readonly isDrained: boolean };
  readonly directories: LocalDirectories;
}

/**
 * Checks whether an origin may run a command here, and in which directory. The policy binds only
 * other nodes.
 */
export async function checkJob(
  context: JobCheckContext,
  from: NodeId,
  reserve: JobMessageOf<'job.reserve'>,
  link: { readonly protocol?: number } | null = null,
): Promise<CheckResult> {
  const reasons: Reason[] = [];
  const { exec } = context.config;
  const isLocal = from === context.self();
  if (!isLocal) {
    if (context.daemon.isGoingDown) {
      return {
        ok: false,
        reasons: [{ code: 'draining', text: 'is going down and takes no new jobs' }],
      };
    }
    // Return at once, so that an origin that may not submit here learns nothing else about this
    // machine.
    const refusal = whyNotAccepted(context, from);
    if (refusal !== null) return { ok: false, reasons: [refusal] };
    if (context.drain.isDrained) return { ok: false, reasons: [drainedReason(null)] };
    const policyResults = (reserve.group?.commands ?? [reserve.command]).map((one) =>
      checkExecPolicy(one, exec),
    );
    reasons.push(...policyResults.flatMap((one) => (one.ok ? [] : one.error)).slice(0, 1));
    const forbidden = (reserve.variables ?? []).filter((name) => !maySet(name, exec));
    if (forbidden.length > 0) {
      reasons.push({
        code: 'not_accepted',
        text: `lets nobody else set ${namesOf(forbidden)} (exec.env_allow)`,
      });
    }
  }
  reasons.push(...context.launcher.refusals(reserve));
  if (reserve.group !== undefined) reasons.push(...groupRefusals(exec, context.launcher));
  const required = requiredTools(reserve.requires);
  const wanted = [...reserve.tools, ...required];
  if (!isLocal && !reserve.dry_run) await context.probe.refreshManagers();
  const toolsFound = isLocal
    ? await toolsHere(context.probe, wanted)
    : await toolsHereByNow(context.probe, wanted);
  if (!reserve.dry_run) context.probe.managers.choose(reserve.job, isLocal ? [] : wanted);
  // For this node's own jobs, the shell reports a missing executable, as without meshwork.
  for (const tool of isLocal ? [] : new Set(wanted)) {
    if (toolsFound.includes(tool)) continue;
    const why = `has no ${tool}`;
    if (required.includes(tool))
      reasons.push({ code: 'capability', text: `${why} (tool:${tool} is required)` });
    else reasons.push({ code: 'tool_missing', text: `${why}, which the command runs` });
  }
  const reader = {
    env: context.login.env,
    machine: context.probe.facts(),
    isForOlder: isBeforeProtocol4(link),
  };

  const { explicit: isNodeChosenByUser, workspace: runsInTree } = reserve;
  const differingSettings = await otherSettings(reserve.settings ?? [], reader);
  // A user who has chosen this node gets only notices about them.
  if (!isNodeChosenByUser)
    reasons.push(...differingSettings.map((text) => reasonOf('tool_version', text)));
  const found = {
    toolsFound,
    differs: differingSettings.map((text) =>
      `${text}: ${SETTINGS_REMEDY}`.slice(0, REASON_CHARS_MAX),
    ),
  };
  // `exec.cwd_root` does not apply to workspaces: they are made for jobs and contain nothing of
  // this machine.
  if (runsInTree && !isLocal)
    return reasons.length > 0 ? { ok: false, reasons } : { ok: true, cwd: '', ...found };
  const directory = await context.directories.resolve(reserve.cwd, !isLocal && isNodeChosenByUser);
  if (!directory.ok) reasons.push({ code: directory.code, text: directory.message });
  else if (!isLocal && !isBelow(exec.cwd_root, directory.cwd)) {
    const text = `runs commands only in or below ${exec.cwd_root}, not in ${directory.cwd}`;
    reasons.push({ code: 'cwd_not_allowed', text });
  }
  if (reasons.length > 0 || !directory.ok) return { ok: false, reasons };
  return {
    ok: true,
    cwd: directory.cwd,
    isOtherDirectory: directory.isOtherDirectory === true,
    ...found,
  };
}

/**
 * Why a node may not type into a job here, or stop it; null if it may. Keystrokes may reach a
 * shell, so the node needs the right to run any command here. The job's origin needs only the right
 * to run that job.
 */
export function steeringRefusal(context: ThisNode, from: NodeId, origin: NodeId): string | null {
  if (from === context.self()) return null;
  const { mode } = context.config.exec;
  const isAllowed = mode === 'shell' || (mode === 'commands' && from === origin);
  return (
    whyNotAccepted(context, from)?.text ??
    (isAllowed ? null : `gives others no shell (exec.mode is ${mode})`)
  );
}

/**
 * Why this node takes no jobs of that origin, by its own settings and its own verified trust set;
 * null if it does.
 */
function whyNotAccepted(context: ThisNode, from: NodeId): Reason | null {
  const { trust, submitOnly } = context.mesh();
  const { accept } = context.config.exec;
  const roles = trust.members.get(from)?.roles ?? [];
  if (!roles.includes('submit'))
    return { code: 'not_accepted', text: 'does not let this origin submit (no role submit)' };
  // The user's `--submit-only` on this node wins: a role that an admin grants later must not
  // overrule it.
  if (submitOnly || trust.members.get(context.self())?.roles.includes('run') !== true) {
    return {
      code: 'not_accepted',
      text: 'takes no jobs from others (it joined with --submit-only)',
    };
  }
  if (accept === 'members') return null;
  if (accept === 'none')
    return { code: 'not_accepted', text: 'takes no jobs from others (exec.accept is "none")' };
  const listed = accept.includes(from) || roles.some((role) => accept.includes(role));
  return listed
    ? null
    : { code: 'not_accepted', text: 'takes no jobs from this origin (exec.accept)' };
}

/** True also for `root` itself, and for every path if `root` is empty. */
function isBelow(root: string, path: string): boolean {
  if (root === '') return true;
  const between = relative(root, path);
  return between === '' || !(between === '..' || between.startsWith('../'));
}

export function requiredTools(requires: Requirements): string[] {
  return requires.capabilities
    .filter((capability) => capability.startsWith(TOOL_PREFIX))
    .map((capability) => capability.slice(TOOL_PREFIX.length));
}

/** Like `toolsHere`, but looks afresh before it leaves a tool out. */
async function toolsHereByNow(probe: NodeProbe, tools: readonly string[]): Promise<string[]> {
  const found = await toolsHere(probe, tools);
  const missing = tools.filter((tool) => !found.includes(tool));
  if (missing.length === 0) return found;
  await probe.lookFor(missing);
  return toolsHere(probe, tools);
}

export async function toolsHere(probe: NodeProbe, tools: readonly string[]): Promise<string[]> {
  const found: string[] = [];
  for (const tool of new Set(tools)) if (await probe.hasTool(tool)) found.push(tool);
  return found;
}
