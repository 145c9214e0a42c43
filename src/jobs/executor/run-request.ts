import { type Applied, environmentHere, jobEnvironment } from '../../commands/index.ts';
import { WITHOUT_NX_DAEMON } from '../../commands/rules/environment/server-tools.ts';
import { type AttemptSpec, type Command, executionOf } from '../../protocol/jobs/job-spec.ts';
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
import { commandToRun, countingOf } from './attempt-notes.ts';
import type { ResolvedRun } from './attempt-pipes.ts';
import type { ExecutorServiceOptions } from './executor-options.ts';
import { groupRequest } from './group-request.ts';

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
  const { job, attempt, spec } = effect.start;
  const { place, shownCwd } = projectPlaceOf(node, effect);
  const inherited = { ...environmentOf(node, effect, shownCwd), ...applied.variables };
  const inPlace =
    place === null
      ? inherited
      : withFirstInPath(
          node.projects.preparer.environmentAt(place, inherited),
          node.workspaces.wrappersOf(attemptKey(effect.start)),
        );
  const counting = countingOf(node, effect.start, inPlace);
  const env = withFirstInPath({ ...inPlace, ...counting.variables }, counting.folders);

  const wrap = (command: Command): Command => {
    const inShell = (): Command => throughShell(command, applied.lines, env);
    if (place !== null) return place.enter(inShell(), shownCwd, Object.keys(spec.env));
    return needsShellWithoutPlace(command, applied.lines, env) ? inShell() : command;
  };
  const commandAndItems =
    spec.group === undefined
      ? { command: wrap(commandToRun(node, effect.start)) }
      : groupRequest(spec.group, wrap);

  return {
    job,
    attempt,
    ...executionOf(spec),
    ...commandAndItems,
    env,
    cwd: effect.cwd,
    ...limitsOf(node, spec),
    user: node.user,
    links: place?.links,
    ...(sparesLeftoverProcesses(node, effect) && { keeps_leftovers: true }),
  };
}

function withFirstInPath(env: Variables, folders: readonly string[]): Variables {
  if (folders.length === 0 || env['PATH'] === undefined) return env;
  return { ...env, PATH: [...folders, env['PATH']].join(':') };
}

/** The limits of time and output. In this node's settings, 0 means that there is none. */
function limitsOf({ config: { exec } }: ExecutorServiceOptions, spec: AttemptSpec) {
  const ofNodeMs = exec.timeout_max_s === 0 ? Infinity : exec.timeout_max_s * MS_PER_SECOND;
  const timeoutMs = Math.min(spec.timeout_ms ?? Infinity, ofNodeMs);
  return {
    timeout_ms: timeoutMs === Infinity ? null : timeoutMs,
    output_bytes_max: exec.output_max_bytes === 0 ? null : exec.output_max_bytes,
    ...(spec.unrecorded === true && { log_bytes_max: 0 }),
  };
}

function sparesLeftoverProcesses(
  node: ExecutorServiceOptions,
  { from, start }: RunEffect,
): boolean {
  return from === node.self() && node.originJobs.keepsLeftovers(start.job);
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
    const place = node.workspaces.placeOf(attemptKey(start));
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
  { from, start, runsInTree, isPlacedByUser }: RunEffect,
  cwd: string,
): Variables {
  const { job, spec } = start;
  const { login, user, config, probe } = node;
  // Commands need MESHWORK_HOME to find this daemon, unless it uses the default home. Those of
  // another account can't enter that folder.
  const canEnterHome = user === null;
  const home = canEnterHome && !isDefaultHome(node.home) ? node.home.path : null;

  const isOwnAccount = from === node.self() && user === null;
  const ofSubmitter = isOwnAccount ? node.originJobs.environmentOf(job) : null;
  if (ofSubmitter !== null) return environmentHere(ofSubmitter, spec, { job, cwd, home });

  const managed = probe.managers.loginFor(job, login);
  const wasSentUnasked = runsInTree && from !== node.self() && !isPlacedByUser;
  const switches = wasSentUnasked ? WITHOUT_NX_DAEMON : {};
  const loginOfJob = { ...managed, env: { ...managed.env, ...switches } };
  return { ...jobEnvironment(loginOfJob, spec, { job, home }, config.exec), PWD: cwd };
}

/**
 * A command without a place enters no view, and so passes no shell that drops variables. It needs a
 * wrapper only for the lines of the caller's context, such as limits, or if macOS strips variables
 * from a line's own shell.
 */
function needsShellWithoutPlace(
  command: Command,
  lines: readonly string[],
  env: Variables,
): boolean {
  const losesLoaderVariables = command.kind === 'line' && Object.keys(env).some(isDyldVariable);
  return lines.length > 0 || losesLoaderVariables;
}

/**
 * Wraps a command in a shell that runs the lines, so that they apply to nothing but the command. It
 * also sets again what a shell on the way may drop, such as exported functions. A view is entered
 * by such a shell.
 */
function throughShell(command: Command, lines: readonly string[], env: Variables): Command {
  const carried = droppedByShell(env);
  if (lines.length === 0 && carried.length === 0) return command;
  return { kind: 'argv', argv: wrapInShell(command, { last: lines, carried }) };
}
