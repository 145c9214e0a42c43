// "Leftovers" are the processes that outlive their command's first process. Some have been
// forgotten, as after `sleep 600 &`. Others still owe output, as in `tee >(gzip)` or `> >(sort)`.
import { isIdInUse } from '../platform/signals.ts';
import { pidCount, PIDS_MIN, pipeReaderAt } from '../platform/system/linux.ts';
import type { ProcessRow } from '../platform/system/system-interface.ts';
import { system } from '../platform/system/this-system.ts';
import { isBuildServer, type ProcessTree, withDescendants } from './process-tree.ts';

/** How long leftovers may write nothing before they count as idle. */
const SILENCE_MS_MAX = 200;
/** How long they may work on their piped input without writing anything. */
const COMPUTING_MS_MAX = 600_000;
/** No machine can start PIDS_MIN processes within this time. */
const PIDS_MIN_MS = 1000;
/** On macOS, each command line costs a start of `ps`. */
const COMMAND_LINES_MAX = 32;
const NO_SIGNALS = [] as const;

/**
 * Finds the leftovers of a command. Usually there are none, which a scan of the newest pids shows
 * quickly.
 * @param ageMs the time since the command's start
 */
export async function findLeftovers(
  processTree: ProcessTree,
  leaderPid: number,
  ageMs: number,
): Promise<ProcessRow[]> {
  if (isIdInUse(-leaderPid)) return processTree.scan();
  // Without /proc, a search for processes that left the process group is too slow to run after
  // every command.
  if (!system.hasProc) return [];

  const amongNewest = mayPidsHaveWrapped(ageMs) ? null : await processTree.scanAfter(leaderPid);
  return amongNewest ?? processTree.scan();
}

/** Whether the system may have given out all its pids within this time, and begun anew. */
const mayPidsHaveWrapped = (ms: number): boolean =>
  ms >= PIDS_MIN_MS && ms >= (PIDS_MIN_MS * pidCount()) / PIDS_MIN;

/**
 * Counts the leftovers that somebody may miss. Build servers such as Gradle's daemon, and their
 * workers, are not among them: their tool starts a new one when it needs it.
 */
export async function countWithoutServers(leftovers: readonly ProcessRow[]): Promise<number> {
  const environmentOf = await system.environments();
  const servers = leftovers
    .slice(0, COMMAND_LINES_MAX)
    .filter(({ pid }) => isBuildServer(pid, environmentOf(pid) ?? ''));
  return leftovers.length - withDescendants(servers, leftovers).length;
}

interface CommandOutput {
  writtenBytes(): number;
  /** Whether a slow reader keeps the command from writing. */
  isHeldBack(): boolean;
}

/**
 * Waits for as long as leftovers write or work on piped input, and `mayWait` allows it.
 * @returns those that are still there
 */
export async function waitWhileLeftoversWork(
  processTree: ProcessTree,
  found: readonly ProcessRow[],
  output: CommandOutput,
  mayWait: () => boolean,
): Promise<readonly ProcessRow[]> {
  let leftovers = found;
  let wroteAtMs = performance.now();
  while (leftovers.length > 0 && mayWait()) {
    const bytesBefore = output.writtenBytes();
    const ticksBefore = new Map(leftovers.map(({ pid }) => [pid, pipeReaderAt(pid)?.ticks]));
    leftovers = await processTree.waitUntilGone(leftovers, SILENCE_MS_MAX, NO_SIGNALS);

    if (output.writtenBytes() > bytesBefore || output.isHeldBack()) {
      wroteAtMs = performance.now();
      continue;
    }
    if (performance.now() - wroteAtMs >= COMPUTING_MS_MAX) break;
    if (!leftovers.some(({ pid }) => worksOnPipedInput(pid, ticksBefore.get(pid)))) break;
  }
  return leftovers;
}

/** @param ticksBefore its processor time a moment ago; undefined if it had no pipe as stdin then */
function worksOnPipedInput(pid: number, ticksBefore: number | undefined): boolean {
  const reader = pipeReaderAt(pid);
  // A process that has just closed its pipe is about to write its result and exit.
  if (reader === null) return ticksBefore !== undefined;
  return reader.isBusy || reader.ticks > (ticksBefore ?? 0);
}
