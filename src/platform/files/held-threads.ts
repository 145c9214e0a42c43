// Node.js waits for all its threads when it exits, so a thread that hangs on a dead mount would keep
// this process for ever.

/** A call that takes longer than this counts as blocked. */
export const BLOCKED_MS = 500;

/**
 * When each piece of work began that occupies a thread of this process and may block, in monotonic
 * ms.
 */
const heldThreads = new Map<Promise<unknown>, number>();

/**
 * Awaits work that occupies a thread of this process, and registers it meanwhile for
 * `dieIfBlocked`.
 */
export function holdingThread<T>(work: Promise<T>): Promise<T> {
  heldThreads.set(work, performance.now());
  return work.finally(() => heldThreads.delete(work));
}

/**
 * Kills this process if one of its threads is blocked, since a normal exit would hang. Call it as
 * the last step.
 */
export function dieIfBlocked(): void {
  const isBlocked = [...heldThreads.values()].some(
    (sinceMs) => performance.now() - sinceMs >= BLOCKED_MS,
  );
  if (isBlocked) process.kill(process.pid, 'SIGKILL');
}
