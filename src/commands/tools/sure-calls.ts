// Finds out whether a command calls a container tool whichever branches its makefiles, justfiles and
// scripts take. What can't be told counts as not sure.
import { homedir } from 'node:os';
import type { ClassLists } from '../rules/classes/class-lists.ts';
import {
  CONTAINER_TOOLS,
  containersOf,
  isContainerCall,
  runsUnknownProgram,
} from '../rules/classes/containers.ts';
import { sweeps } from '../rules/classes/engine-use.ts';
import { type CallInFlow, type Flow, mayReach, mustReach, sequenceOf } from '../rules/flow.ts';
import { isChange, type NamedFile } from '../rules/line-needs.ts';
import type { Invocation, Step, Walk } from '../rules/shell/command-walk.ts';
import { callsWithin, flowOfLine, flowOfTyped, hasSureProgram } from '../rules/shell/shell-flow.ts';
import { keyOfTasks, type TaskWalk, walkTasks } from '../tasks/followed-tasks.ts';
import { FILES_FOLLOWED_MAX, follow, sourceOf } from './followed-calls.ts';
import { type Caller, callOf, directoryOf, type LineStart, type ToolCall } from './tool-calls.ts';

const CALLS_MAX = 4096;

/** @param counts says which calls of container tools count */
export async function surelyCallsContainerTool(
  { invocations, course }: Pick<Walk, 'invocations' | 'course'>,
  cwd: string,
  { calls, reader, env }: Pick<Caller, 'calls' | 'reader' | 'env'>,
  lists: ClassLists | null,
  counts: (call: Invocation, line: Step) => boolean = () => true,
): Promise<boolean> {
  if (invocations.some((one) => isTypedContainerCall(one) && counts(one, course))) return true;

  // No value makes `docker build -t app:{{.TAG}} .` do without docker. But it may choose what an
  // unknown program acts on, and that program would go along to the engine's node.
  const acceptsUnknownValues = lists !== null && !runsUnknownProgram(calls, lists);
  const isCertain = ({ isGuess, isUnread, hasUnknownValues }: TaskWalk): boolean =>
    !isGuess && !isUnread && (acceptsUnknownValues || !hasUnknownValues);

  /** The answers for sources and tasks. One that is being read is not sure, so a circle ends. */
  const known = new Map<string, boolean>();
  let callsLeft = CALLS_MAX;

  async function isSure(flow: Flow, start: LineStart): Promise<boolean> {
    const sure = new Set<Flow>();
    for (const one of mayReach(flow))
      if (callsLeft-- > 0 && (await isSureCall(one, start))) sure.add(one);
    return mustReach(flow, (one) => sure.has(one));
  }

  async function isSureCall(found: CallInFlow, start: LineStart): Promise<boolean> {
    const { call: invocation, line } = found;
    if (isContainerCall({ invocation }))
      return counts(invocation, line) && hasSureProgram(found, (one) => CONTAINER_TOOLS.has(one));

    const call = callOf(invocation, start, env['HOME'] ?? homedir());
    const source = await sourceOf(call, { reader, env });
    const subcommand = invocation.args[0]?.text;
    const folder = source ? (source.folder ?? call.folder) : directoryOf(invocation, start.cwd);
    const key = source ? `${source.key} ${subcommand}` : keyOfTasks(invocation, folder);
    if (known.has(key) || known.size >= 2 * FILES_FOLLOWED_MAX) return known.get(key) === true;

    const flow = source
      ? (await follow(source, folder, reader, { ...env, ...call.variables })).flowFor(subcommand)
      : await flowOfTasks(invocation, folder);
    if (flow === null) return false;
    known.set(key, false);
    known.set(key, await isSure(flow, { cwd: folder, inherited: call.variables }));
    return known.get(key) === true;
  }

  async function flowOfTasks(invocation: Invocation, folder: string): Promise<Flow | null> {
    const walks = lists === null ? [] : await walkTasks(invocation, { folder, reader, lists, env });
    if (walks.length === 0) return null;
    return sequenceOf(walks.filter(isCertain).map(({ asWalked }) => flowOfLine(asWalked.course)));
  }

  return isSure(flowOfTyped(course), { cwd, inherited: {} });
}

/**
 * A task such as `make stop` may put up with a failure of docker, but it does nothing without it.
 * @param files those that the line itself names
 */
export function doesOnlyManageContainers(
  calls: readonly ToolCall[],
  files: readonly NamedFile[],
  lists: ClassLists,
): boolean {
  const changesFiles = files.some(isChange) || calls.some(({ changes = [] }) => changes.length > 0);
  return !changesFiles && containersOf(calls, lists)?.onlyManages === true;
}

/**
 * A clean-up keeps its command here, and the calls of a script include those of all its branches. So
 * a `prune` under `./dev.sh clean` would also keep `./dev.sh up` from the engine, and is left out.
 */
export function withoutUnreachedSweeps(calls: readonly ToolCall[]): ToolCall[] {
  const isSweep = (invocation: Invocation): boolean =>
    isContainerCall({ invocation }) && sweeps(invocation);
  const sweeping = calls.filter(({ invocation }) => isSweep(invocation));

  const harmless = new Set<ToolCall | undefined>();
  for (const caller of new Set(sweeping.flatMap((call) => call.caller ?? []))) {
    const { course } = caller;
    if (course === undefined) continue;
    // A script is followed only once, so its calls stand for each use of it in the command.
    const uses = calls.filter(({ program }) => program === caller.program);
    const reached = uses.flatMap(({ words }) => callsWithin(course, words));
    if (!reached.some(isSweep)) harmless.add(caller);
  }
  return calls.filter((call) => !sweeping.includes(call) || !harmless.has(call.caller));
}

const isTypedContainerCall = (invocation: Invocation): boolean =>
  invocation.scripts.length === 0 && isContainerCall({ invocation });
