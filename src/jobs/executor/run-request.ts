// Builds the request by which the runner starts an attempt.
import { type Applied, environmentHere, jobEnvironment } from '../../commands/index.ts';
import { type Command, executionOf } from '../../protocol/job-spec.ts';
import { isDefaultHome } from '../../settings/home-paths.ts';
import type { ProjectPlace } from '../../sync/index.ts';
import {
  attemptKey,
  droppedByShell,
  isDyldVariable,
  MS_PER_SECOND,
  type Variables,
  wrapInShell,
} from '../../util/index.ts';
import type { ExecutorEffect } from '../rules/executor/executor-state.ts';
import type { ExecutorServiceOptions } from './executor-options.ts';
import type { ResolvedRun } from './executor-streams.ts';
import { groupRequest } from './group-items.ts';

export type RunEffect = Extract<ExecutorEffect, { kind: 'run' }>;

/**
 * Describes an attempt to the runner. All options of `Execution` are copied, so a new option needs
 * no change here.
 * @param applied the parts of the caller's context that the command gets
 */
export function runRequestOf(
  node: ExecutorServiceOptions,
  effect: RunEffect,
  applied: Required<Applied>,
): ResolvedRun {
  const { start, cwd } = effect;
  const { job, attempt, spec } = start;
  const { exec } = node.config;

  const { place, shownCwd } = projectPlaceOf(node, effect);
  const env = { ...environmentOf(node, effect, shownCwd), ...applied.variables };
  const wrap = (command: Command): Command => {
    const inner = withContext(command, applied.lines, env, place !== null);
    return place?.enter(inner, shownCwd, Object.keys(spec.env)) ?? inner;
  };

  const timeoutMs = Math.min(
    spec.timeout_ms ?? Infinity,
    exec.timeout_max_s * MS_PER_SECOND || Infinity,
  );
  const sparesLeftoverProcesses =
    effect.from === node.self() && node.originJobs.keepsLeftovers?.(job) === true;
  return {
    job,
    attempt,
    ...executionOf(spec),
    ...(spec.group === undefined
      ? { command: wrap(spec.command) }
      : groupRequest(spec.group, wrap)),
    env,
    cwd,
    timeout_ms: timeoutMs === Infinity ? null : timeoutMs,
    output_bytes_max: exec.output_max_bytes === 0 ? null : exec.output_max_bytes,
    user: node.user,
    ...(place?.links !== undefined && { links: place.links }),
    ...(sparesLeftoverProcesses && { keeps_leftovers: true }),
    ...(spec.unrecorded === true ? { log_bytes_max: 0 } : {}),
  };
}

/**
 * Where the command sees its project. A job that runs in a tree, or is submitted by one that does,
 * enters a view which shows the tree at the origin's path. For other jobs, the place is null.
 */
function projectPlaceOf(
  node: ExecutorServiceOptions,
  { start, cwd, runsInTree }: RunEffect,
): { readonly place: ProjectPlace | null; readonly shownCwd: string } {
  if (runsInTree) {
    const place = node.workspaces?.placeOf(attemptKey(start)) ?? null;
    return { place, shownCwd: place?.cwd ?? cwd };
  }

  const place = node.projects.placeOfParent(start.job);
  return { place, shownCwd: place?.fromTree(cwd) ?? cwd };
}

/**
 * A job's environment: the submitter's for a local job of the same account, else one based on a
 * login shell's.
 */
export function environmentOf(
  node: ExecutorServiceOptions,
  { from, start }: RunEffect,
  cwd: string,
): Variables {
  const { job, spec } = start;
  const { login, user, config, probe } = node;
  // Commands need MESHWORK_HOME to find this daemon, unless it uses the default home.
  const home = user !== null || isDefaultHome(node.home) ? null : node.home.path;
  const submitter =
    from === node.self() && user === null ? node.originJobs.environmentOf(job) : null;
  if (submitter !== null) return environmentHere(submitter, spec, { job, cwd, home });
  return {
    ...jobEnvironment(probe.managers.loginFor(job, login), spec, { job, home }, config.exec),
    PWD: cwd,
  };
}

/**
 * Wraps a command in a shell that sets its limits, so that they apply to nothing but the command.
 * @param passesShell the command starts through a view's shell, which may drop exported functions:
 *   they are set again
 */
function withContext(
  command: Command,
  lines: readonly string[],
  env: Variables,
  passesShell: boolean,
): Command {
  const losesLoader = command.kind === 'line' && Object.keys(env).some(isDyldVariable);
  const carried = passesShell || losesLoader || lines.length > 0 ? droppedByShell(env) : [];
  return lines.length + carried.length === 0
    ? command
    : { kind: 'argv', argv: wrapInShell(command, { last: lines, carried }) };
}
