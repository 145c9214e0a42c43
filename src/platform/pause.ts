/** Waits. Aborting `signal` ends the wait early, without an error. */
export function pause(ms: number, signal?: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    const done = (): void => {
      clearTimeout(timer);
      signal?.removeEventListener('abort', done);
      resolve();
    };
    const timer = setTimeout(done, ms);
    if (signal?.aborted === true) done();
    else signal?.addEventListener('abort', done);
  });
}

/**
 * Calls `find` with a pause of `everyMs` until it has found something.
 * @returns null if it has not after `msMax`
 */
export async function pollFor<T>(
  find: () => T | null | Promise<T | null>,
  everyMs: number,
  msMax: number,
) {
  const untilMs = performance.now() + msMax;
  for (;;) {
    const found = await find();
    if (found !== null || performance.now() > untilMs) return found;
    await pause(everyMs);
  }
}

/** Like `pollFor`, for a condition. Returns whether it holds in the end. */
export async function waitUntil(
  holds: () => boolean | Promise<boolean>,
  everyMs: number,
  msMax: number,
): Promise<boolean> {
  return (await pollFor(async () => (await holds()) || null, everyMs, msMax)) !== null;
}

const DEADLINE_STEPS = 10;

/**
 * A `setTimeout` for waiting on another process. It counts DEADLINE_STEPS short steps, so a stall
 * of this process costs only one step: the other side may have stalled too, or its answer may be
 * unread. `clearTimeout` cancels it.
 */
export function deadline(onOver: () => void, ms: number): NodeJS.Timeout {
  let stepsLeft = DEADLINE_STEPS;
  const step = (): void => {
    stepsLeft -= 1;
    if (stepsLeft > 0) timer.refresh();
    else onOver();
  };
  const timer = setTimeout(step, Math.ceil(ms / DEADLINE_STEPS));
  return timer;
}

/**
 * Waits for `done`, but not longer than `waitMsMax`. Leaves no timer, which would keep a daemon
 * from ending.
 */
export async function waitUpTo(done: Promise<unknown>, waitMsMax: number): Promise<void> {
  let timer: NodeJS.Timeout | undefined;
  const waited = new Promise<void>((resolve) => (timer = deadline(resolve, waitMsMax)));
  await Promise.race([done, waited]).finally(() => clearTimeout(timer));
}
