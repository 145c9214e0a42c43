// Tells the user that a command waits for this machine's daemon, and how to leave.
import { MS_PER_SECOND } from '../../util/index.ts';

/** A restart that is over sooner is not worth a line. */
const DELAY_MS = 2 * MS_PER_SECOND;
const NO_TTY_DELAY_MS = 10 * MS_PER_SECOND;

/** Says once that the daemon is waited for, however many jobs wait, and then that it is back. */
export class DaemonAwayReporter {
  readonly #print: (line: string) => void;
  readonly #delayMs: number;
  #isWaiting = false;

  constructor(print: (line: string) => void, isTerminal: boolean) {
    this.#print = print;
    this.#delayMs = isTerminal ? DELAY_MS : NO_TTY_DELAY_MS;
  }

  /**
   * @param isBack resolves when the wait is over: with false if the daemon has not come back
   */
  async report(isBack: Promise<boolean>, howToLeave = 'Ctrl-C cancels'): Promise<void> {
    if (this.#isWaiting) return;
    this.#isWaiting = true;

    let wasReported = false;
    const timer = setTimeout(() => {
      wasReported = true;
      this.#print(`waits for this machine's daemon, which does not answer; ${howToLeave}`);
    }, this.#delayMs).unref();

    const hasAnswered = await isBack;
    clearTimeout(timer);
    this.#isWaiting = false;
    if (wasReported && hasAnswered) this.#print("this machine's daemon is back");
  }
}
