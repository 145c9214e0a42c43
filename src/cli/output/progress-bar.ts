import { formatDuration, MS_PER_SECOND } from '../../util/index.ts';
import type { Progress } from '../../client/batch/batch.ts';
import { system } from '../../platform/system/this-system.ts';
import { asOwnLines, fittedToRow, showProgress } from './screen.ts';

const REDRAW_MS = 200;
const NO_TTY_EVERY_MS = 30 * MS_PER_SECOND;
const NO_TTY_EVERY_SHARE = 0.1;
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
  #lastCheck = { isInForeground: true, atMs: -Infinity };
  #shownAtMs = -Infinity;
  #shownShare = 0;

  constructor(stream: NodeJS.WriteStream) {
    this.#stream = stream;
  }

  /**
   * @param share how much of the work is done, from 0 to 1; null if that is not known
   * @param isLast the last line stays, and is shown however recent the one before is
   */
  show(line: () => string, share: number | null, isLast: boolean): void {
    if (this.#stream.isTTY) this.#showOnTerminal(line, isLast);
    else this.#showInLog(line, share, isLast);
  }

  #showOnTerminal(line: () => string, isLast: boolean): void {
    const nowMs = performance.now();
    if (!isLast && nowMs - this.#shownAtMs < REDRAW_MS) return;

    if (isLast) this.#print(fittedToRow(this.#stream, line()));
    else if (this.#isInForeground(nowMs)) showProgress(this.#stream, line());
    this.#shownAtMs = nowMs;
  }

  #showInLog(line: () => string, share: number | null, isLast: boolean): void {
    const nowMs = performance.now();
    if (!isLast && !this.#isLogLineDue(share, nowMs)) return;

    this.#print(line());
    this.#shownShare = share ?? 0;
    this.#shownAtMs = nowMs;
  }

  #isLogLineDue(share: number | null, nowMs: number): boolean {
    // The end is shown only once, by the last call.
    if (share === 1) return false;
    const hasAdvanced = share !== null && share - this.#shownShare >= NO_TTY_EVERY_SHARE;
    return hasAdvanced || nowMs - this.#shownAtMs >= NO_TTY_EVERY_MS;
  }

  #print(line: string): void {
    this.#stream.write(asOwnLines(2, `${line}\n`));
  }

  /** In the background, the cursor's row belongs to the shell or to another command. */
  #isInForeground(nowMs: number): boolean {
    if (nowMs - this.#lastCheck.atMs >= FOREGROUND_CHECK_MS)
      this.#lastCheck = { isInForeground: system.isInForeground(), atMs: nowMs };
    return this.#lastCheck.isInForeground;
  }
}

const BAR_CELLS = 24;

/**
 * Such as `[####        ] 25% 25/100, 2 failed, 12.0 s, about 36.0 s left`; no bar until all arguments are read.
 */
export function progressLine(progress: Progress, hidesTimeLeft = false): string {
  const { failed, running, elapsedMs } = progress;

  const facts = [doneText(progress)];
  if (failed > 0) facts.push(`${failed} failed`);
  if (running > 0) facts.push(`${running} running`);
  facts.push(formatDuration(elapsedMs));
  if (!hidesTimeLeft) facts.push(...timeLeftTexts(progress));
  return facts.join(', ');
}

function doneText({ finished, complete: isTotalKnown, arguments: total }: Progress): string {
  if (!isTotalKnown) return `${finished} of at least ${total}`;
  const share = total === 0 ? 0 : finished / total;
  const bar = '#'.repeat(Math.floor(share * BAR_CELLS)).padEnd(BAR_CELLS);
  return `[${bar}] ${Math.floor(share * 100)}% ${finished}/${total}`;
}

function timeLeftTexts({
  remainingMs,
  complete: isTotalKnown,
  finished,
  arguments: total,
}: Progress): string[] {
  if (isTotalKnown && finished >= total) return [];
  if (remainingMs === null) return ['time left not known yet'];
  return [`${isTotalKnown ? 'about' : 'at least'} ${formatDuration(remainingMs)} left`];
}
