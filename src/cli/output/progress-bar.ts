// Shows how far a batch or a transfer has come.
import { formatDuration, MS_PER_SECOND } from '../../util/index.ts';
import type { Progress } from '../../client/batch/batch.ts';
import { system } from '../../platform/system/this-system.ts';
import { asOwnLines, fittedToRow, showProgress } from './screen.ts';

const REDRAW_MS = 200;
const NO_TTY_EVERY_MS = 30 * MS_PER_SECOND;
const NO_TTY_STEP = 0.1;
/**
 * How often it is checked that this process is in the foreground. On macOS, that starts a program.
 */
const FOREGROUND_CHECK_MS = MS_PER_SECOND;

/**
 * Shows progress on stderr: in one line that is drawn again and again, or without a terminal in a
 * few lines.
 */
export class ProgressBar {
  readonly #stream: NodeJS.WriteStream;
  #foreground = { isSo: true, checkedAtMs: -Infinity };
  #lastMs = -Infinity;
  #lastShare = 0;

  constructor(stream: NodeJS.WriteStream) {
    this.#stream = stream;
  }

  /**
   * Draws at most every REDRAW_MS. Without a terminal, prints a line every NO_TTY_EVERY_MS and 10%
   * of the work.
   */
  show(line: () => string, share: number | null, last: boolean): void {
    const nowMs = performance.now();
    if (this.#stream.isTTY) {
      if (!last && nowMs - this.#lastMs < REDRAW_MS) return;
      if (last) this.#print(fittedToRow(this.#stream, line()));
      else if (this.#isInForeground(nowMs)) showProgress(this.#stream, line());
    } else {
      // The end is shown only once, by the last call.
      if (!last && share === 1) return;
      const due =
        nowMs - this.#lastMs >= NO_TTY_EVERY_MS ||
        (share !== null && share - this.#lastShare >= NO_TTY_STEP);
      if (!last && this.#lastMs !== -Infinity && !due) return;
      this.#print(line());
      this.#lastShare = share ?? 0;
    }
    this.#lastMs = nowMs;
  }

  #print(line: string): void {
    this.#stream.write(asOwnLines(2, `${line}\n`));
  }

  /** In the background, the cursor's row belongs to the shell or to another command. */
  #isInForeground(nowMs: number): boolean {
    if (nowMs - this.#foreground.checkedAtMs >= FOREGROUND_CHECK_MS)
      this.#foreground = { isSo: system.isInForeground(), checkedAtMs: nowMs };
    return this.#foreground.isSo;
  }
}

const BAR_CELLS = 24;

/**
 * Such as `[####        ] 25% 25/100, 2 failed, 12.0 s, about 36.0 s left`; no bar until all arguments are read.
 */
export function progressLine(progress: Progress, hidesTimeLeft = false): string {
  const { finished, failed, running, complete } = progress;
  const total = progress.arguments;
  const share = total === 0 ? 0 : finished / total;
  const bar = '#'.repeat(Math.floor(share * BAR_CELLS)).padEnd(BAR_CELLS);
  const done = complete
    ? `${Math.floor(share * 100)}% ${finished}/${total}`
    : `${finished} of at least ${total}`;
  const parts = [
    complete ? `[${bar}] ${done}` : done,
    ...(failed > 0 ? [`${failed} failed`] : []),
    ...(running > 0 ? [`${running} running`] : []),
    formatDuration(progress.elapsedMs),
    ...(hidesTimeLeft ? [] : leftOf(progress)),
  ];
  return parts.join(', ');
}

function leftOf({ remainingMs: left, complete, finished, arguments: total }: Progress): string[] {
  if (complete && finished >= total) return [];
  if (left === null) return ['time left not known yet'];
  return [`${complete ? 'about' : 'at least'} ${formatDuration(left)} left`];
}
