import { MS_PER_SECOND } from '../../util/index.ts';
import type { CliContext, Connect } from '../command-context.ts';
import { printDimError } from '../output/print.ts';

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

/**
 * The context's `connect`, which says so while it waits for a daemon that is being restarted. It is
 * not for a caller that may give up on the connection, since the lines would still be printed.
 */
export function connectAloud({ connect, json }: Pick<CliContext, 'connect' | 'json'>): Connect {
  if (json) return connect;
  return () => {
    const connecting = connect();
    // The caller gets any error through `connecting`.
    const isBack = connecting.then(Boolean, () => false);
    void new DaemonAwayReporter(printDimError, process.stderr.isTTY).report(
      isBack,
      'Ctrl-C leaves',
    );
    return connecting;
  };
}
