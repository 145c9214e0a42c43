// A terminal sends Ctrl-C and its hang-up to this process and to its children alike. Node.js may
// report the end of such a child before it calls this process's own handler of the signal, and the
// child would then be blamed for a failure. So code that catches these signals waits here before it
// judges the end of a child in its process group.
import { constants } from 'node:os';
import { pause } from './pause.ts';

/** The signals that ask a program to stop, and that are often sent to a whole process group. */
export const STOP_SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const;

const SIGNAL_BASE = 128;
const LOOK_EVERY_MS = 10;
// The waits are counted in looks, so that a stall of the machine does not use them up.
const LOOKS_AFTER_STOP_MAX = 200;
/** Each failure pays for this wait. On a busy machine, the handler was up to 10 ms late. */
const LOOKS_AFTER_FAILURE_MAX = 10;

/** The exit code that a shell gives for a program which this signal has ended. */
export function signalExitCode(signal: string): number {
  const numbers: Readonly<Record<string, number>> = constants.signals;
  return SIGNAL_BASE + (numbers[signal] ?? 0);
}

export interface ChildEnd {
  readonly exitCode?: number | null | undefined;
  readonly signal?: string | null | undefined;
}

/**
 * After a child has failed, waits until this process has handled the signal that may have caused
 * that. If none comes, the wait takes two seconds after an end by a stop signal. It takes a tenth
 * of a second after any other failure, since a program that catches a signal chooses its own code.
 * @param hasArrived whether the caller's handler has been called
 * @param ownExitCode the code with which this program is known to exit after a stop signal
 */
export async function waitForSharedSignal(
  { exitCode, signal }: ChildEnd,
  hasArrived: () => boolean,
  ownExitCode?: number,
): Promise<void> {
  if (exitCode === 0) return;

  const seemsStopped =
    STOP_SIGNALS.some((one) => signal === one || exitCode === signalExitCode(one)) ||
    (ownExitCode !== undefined && exitCode === ownExitCode);
  const looksMax = seemsStopped ? LOOKS_AFTER_STOP_MAX : LOOKS_AFTER_FAILURE_MAX;
  for (let looks = 0; looks < looksMax && !hasArrived(); looks++) await pause(LOOK_EVERY_MS);
}
