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
/** The wait is counted in looks, so that a stall of the machine does not use it up. */
const LOOKS_MAX = 200;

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
 * If a stop signal has ended a child, waits until this process has handled its own. That takes two
 * seconds if the child alone was signalled. After any other end it returns at once.
 * @param hasArrived whether the caller's handler has been called
 * @param ownExitCode the code with which a program that catches the signal exits
 */
export async function waitForSharedSignal(
  { exitCode, signal }: ChildEnd,
  hasArrived: () => boolean,
  ownExitCode?: number,
): Promise<void> {
  const mayBeStopped =
    STOP_SIGNALS.some((one) => signal === one || exitCode === signalExitCode(one)) ||
    (ownExitCode !== undefined && exitCode === ownExitCode);
  if (!mayBeStopped) return;
  for (let looks = 0; looks < LOOKS_MAX && !hasArrived(); looks++) await pause(LOOK_EVERY_MS);
}
