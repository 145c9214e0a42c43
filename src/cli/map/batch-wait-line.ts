import { escapeControls, MS_PER_SECOND } from '../../util/index.ts';
import {
  awaitedNodeText,
  awaitedText,
  type JobNews,
  reasonToWait,
} from '../../client/batch/batch-waits.ts';
import { lendScreen } from '../output/screen.ts';
import { CTRL_C_CANCELS } from '../run/live-notices.ts';
import { WaitLine } from '../run/wait-line.ts';

const CHECK_MS = 250;
/** A Ctrl-C that is over sooner gets no line. */
const INTERRUPT_DELAY_MS = MS_PER_SECOND;
const NO_TTY_INTERRUPT_DELAY_MS = 3 * MS_PER_SECOND;
/** A node that is back sooner, as after a restart of its daemon, gets no line. */
const AWAITED_NODE_DELAY_MS = 3 * MS_PER_SECOND;

export class BatchWaitLine {
  readonly #unfinished: () => readonly JobNews[];
  readonly #stream: NodeJS.WriteStream;
  readonly #print: (line: string) => void;
  readonly #line: WaitLine;
  #checkTimer: NodeJS.Timeout | undefined;
  #awaitedNodeTimer: NodeJS.Timeout | undefined;
  #interruptTimer: NodeJS.Timeout | undefined;

  constructor(
    unfinished: () => readonly JobNews[],
    stream: NodeJS.WriteStream,
    print: (line: string) => void,
  ) {
    this.#unfinished = unfinished;
    this.#stream = stream;
    this.#print = print;
    this.#line = new WaitLine(stream, print);
  }

  /** From now on, a terminal shows the reason whenever none of the commands runs. */
  showReasons(): void {
    if (!this.#stream.isTTY) return;
    this.#checkTimer = setInterval(() => {
      const reason = reasonToWait(this.#unfinished());
      if (reason === null) this.#line.clear();
      else this.#line.onEvent(reason);
    }, CHECK_MS).unref();
  }

  /** From now on, each long wait for a node that is drained or away gets one line, also in a log. */
  reportAwaitedNodes(): void {
    let sinceMs = performance.now();
    let isReported = false;
    this.#awaitedNodeTimer = setInterval(() => {
      const text = awaitedNodeText(this.#unfinished());
      if (text === null) {
        sinceMs = performance.now();
        isReported = false;
      } else if (!isReported && performance.now() - sinceMs >= AWAITED_NODE_DELAY_MS) {
        isReported = true;
        this.#print(escapeControls(this.#stream.isTTY ? `${text}; ${CTRL_C_CANCELS(true)}` : text));
      }
    }, CHECK_MS).unref();
  }

  /** A batch of short jobs is mostly between two commands, but it does not wait. */
  onJobEnd(): void {
    this.#line.clear();
  }

  /** After Ctrl-C, says what is still waited for, unless `close` follows soon. */
  onSignal(signal: string): void {
    if (signal !== 'SIGINT') return;
    this.close();

    const { isTTY: isTerminal } = this.#stream;
    const report = (): void => {
      // The terminal has echoed `^C` by itself, so the cursor's column is not known.
      if (isTerminal) lendScreen();
      this.#print(`still waits for ${awaitedText(this.#unfinished())}; another Ctrl-C leaves`);
    };
    const delayMs = isTerminal ? INTERRUPT_DELAY_MS : NO_TTY_INTERRUPT_DELAY_MS;
    this.#interruptTimer = setTimeout(report, delayMs).unref();
  }

  close(): void {
    clearInterval(this.#checkTimer);
    clearInterval(this.#awaitedNodeTimer);
    clearTimeout(this.#interruptTimer);
    this.#line.clear();
  }
}
