// Prints the notices of a running job between its output, without tearing a program that draws the whole screen.
import { TerminalModes, NEWLINE } from '../../util/index.ts';
import { type OutStream, printError, writeTo } from '../output.ts';

/** So many notices wait for the screen, and so many are remembered. The oldest go first. */
const NOTICES_MAX = 64;

// A process has one terminal, so this state is the module's.
let modes = new TerminalModes();
let isLineBegun = false;
let waiting: readonly (() => void)[] = [];
let shown: readonly string[] = [];

/** Whether `showNotice` has taken this notice, so that the job's result need not repeat it. */
export const wasShown = (notice: string): boolean => shown.includes(notice);

/** Prints a notice on stderr: at once, or when the job's program gives the screen back, or when this process ends. */
export function showNotice(notice: string, print = printError): void {
  if (waiting.length === 0) process.once('exit', printWaitingNotices);
  shown = [...shown, notice].slice(-NOTICES_MAX);
  waiting = [...waiting, () => print(notice)].slice(-NOTICES_MAX);
  if (!modes.isFullScreen) printWaitingNotices();
}

export function printWaitingNotices(): void {
  process.off('exit', printWaitingNotices);
  for (const print of waiting) {
    if (isLineBegun) process.stderr.write('\r\n');
    isLineBegun = false;
    print();
  }
  waiting = [];
}

/** Call this when joining a program that has set these modes of the terminal already. */
export function noteModes(names: readonly string[]): void {
  modes = new TerminalModes(names);
}

/** Writes a job's output as `writeTo` does, and follows what it does to the terminal on which notices appear. */
export async function writeJobOutput(stream: OutStream, bytes: Uint8Array): Promise<void> {
  if (stream.isTTY && process.stderr.isTTY) {
    modes.read(Buffer.from(bytes).toString('latin1'));
    isLineBegun = bytes.at(-1) !== NEWLINE;
  }
  await writeTo(stream, bytes.slice());
  if (waiting.length > 0 && !modes.isFullScreen) printWaitingNotices();
}
