import { closeSync } from 'node:fs';
import type { RunReport, StopSignal } from '../../client/types.ts';
import { ifThere } from '../../platform/files/if-there.ts';
import { signalExitCode, STOP_SIGNALS } from '../../platform/shared-signals.ts';

/**
 * meshwork itself failed, or does not know how the command ended. `docker run` and `env` use 125 in
 * the same way.
 */
export const EXIT_MESHWORK = 125;
const EXIT_TIMEOUT = 124;
const EXIT_CANCELLED = 130;
const FAILURES_COUNTED_MAX = 100;

export function exitCodeOf({ reason, return_code: code, signal, error }: RunReport): number {
  // An error after an exit means that a part of its output or changes did not arrive.
  if (reason === 'exited' && error === undefined) return code ?? EXIT_MESHWORK;
  if (reason === 'signaled' && signal !== null) return signalExitCode(signal);
  if (reason === 'timeout') return EXIT_TIMEOUT;
  return reason === 'cancelled' ? EXIT_CANCELLED : EXIT_MESHWORK;
}

/**
 * A job that this process has cancelled after a signal ends as if that signal had killed it. After
 * Ctrl-C, so does one whose end or changes are no longer waited for.
 */
export function exitCodeAfterSignal(run: RunReport, signal: StopSignal | null): number {
  const isGivenUp = run.reason === 'unknown' || run.error?.code === 'incomplete';
  if (signal === 'SIGINT' && isGivenUp) return EXIT_CANCELLED;
  return signal !== null && run.reason === 'cancelled' ? signalExitCode(signal) : exitCodeOf(run);
}

/** Exit code of `map`: 0, else the number of failed jobs up to 100, 101 above. */
export function mapExitCode(failed: number): number {
  return Math.min(failed, FAILURES_COUNTED_MAX + 1);
}

/**
 * Closes stdio at exit. Otherwise Node.js would give the terminal the mode that it had at the start,
 * whatever a pager has set since, and would abort if that terminal is gone.
 */
export function closeStdio(): void {
  for (const fd of [0, 1, 2]) ifThere(() => closeSync(fd), ['EBADF']);
}

/**
 * Calls `act` for the first signal. A second one ends this process at once, and the daemon then
 * ends its jobs.
 * @param intercept returns true if it has handled a signal itself; that signal is then not counted
 * @returns a function that tells which signal came first, if any
 */
export function onSignal(
  act: (signal: StopSignal) => void,
  ignoresHangup = false,
  intercept?: (signal: StopSignal) => boolean,
): () => StopSignal | null {
  let first: StopSignal | null = null;
  onEverySignal((signal) => {
    if (intercept?.(signal) === true) return;

    if (first !== null) process.exit(signalExitCode(signal));
    first = signal;
    act(signal);
  }, ignoresHangup);
  return () => first;
}

/** Calls `act` for each signal that would end this process, which then goes on. */
export function onEverySignal(act: (signal: StopSignal) => void, ignoresHangup = false): void {
  for (const signal of STOP_SIGNALS) {
    process.on(signal, () => {
      if (signal === 'SIGHUP') process.once('exit', closeStdio);
      if (signal !== 'SIGHUP' || !ignoresHangup) act(signal);
    });
  }
}

/**
 * If the command died of SIGINT, makes this process do so, too, since only then does a shell break
 * out of its loops.
 * @param withGroup signals the whole process group, including a calling script, as the terminal
 *   would have done
 */
export function endAsInterrupted(code: number, withGroup: boolean): void {
  if (code !== signalExitCode('SIGINT')) return;
  process.once('exit', () => {
    process.removeAllListeners('SIGINT');
    process.kill(withGroup ? 0 : process.pid, 'SIGINT');
  });
}
