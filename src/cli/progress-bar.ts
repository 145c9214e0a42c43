import { escapeControls, formatDuration, MS_PER_SECOND } from '../util/index.ts';
import type { JobEvent } from '../client/types.ts';
import type { Progress } from '../client/batch/batch.ts';
import { system } from '../platform/system/this-system.ts';
import { LinkReporter } from './run/live-notices.ts';
import { asOwnLines, fittedToRow, hideProgress, showProgress } from './screen.ts';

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

const DELAY_MS = 300;
const NO_TTY_DELAY_MS = 10 * MS_PER_SECOND;
const QUEUED_DELAY_MS = 3 * MS_PER_SECOND;
const SYNC_REDRAW_MS = 250;

/**
 * Shows why a job does not run yet: in a line that is redrawn, or without a terminal in one that is
 * printed once.
 */
export class WaitLine {
  readonly #bar: ProgressBar | null;
  readonly #print: (line: string) => void;
  readonly #reach = new LinkReporter();
  #text = '';
  #hasReportedWait = false;
  #preparingSinceMs: number | null = null;
  #timer: NodeJS.Timeout | null = null;

  constructor(stream: NodeJS.WriteStream, print: (line: string) => void) {
    this.#bar = stream.isTTY ? new ProgressBar(stream) : null;
    this.#print = print;
  }

  /**
   * Shows what the job waits for, if that takes longer than a moment, and removes the line once it
   * runs.
   */
  onEvent(event: JobEvent): void {
    if (event.kind !== 'state') return;
    // `away` is set when the node goes out of reach, and null when it is back. Nothing is
    // transferred meanwhile.
    if (event.away != null) this.clear();
    if (event.away !== undefined) return this.#reach.onEvent(event);
    if (event.state === 'running') return this.clear();
    this.#text = waitText(event);
    this.#preparingSinceMs =
      event.state === 'preparing' ? (this.#preparingSinceMs ?? performance.now()) : null;
    this.#timer ??= setTimeout(this.#draw, this.#bar === null ? NO_TTY_DELAY_MS : DELAY_MS).unref();
  }

  /**
   * The terse form of `onEvent`: one line, only if the job is queued, since agents mistake silence
   * for slowness.
   */
  onEventBriefly(event: JobEvent): void {
    if (event.kind !== 'state' || this.#hasReportedWait) return;
    if (event.state !== 'queued') return this.clear();
    if (event.is_waiting !== true) return;
    this.#text = waitText(event);
    this.#timer ??= setTimeout(() => {
      this.#hasReportedWait = true;
      this.#print(this.#text);
    }, QUEUED_DELAY_MS).unref();
  }

  /** Removes the line, and draws it no more until the next event. */
  clear(): void {
    if (this.#timer === null) return;
    clearTimeout(this.#timer);
    this.#timer = null;
    hideProgress();
  }

  readonly #draw = (): void => {
    const tookMs = this.#preparingSinceMs === null ? 0 : performance.now() - this.#preparingSinceMs;
    const took = tookMs < MS_PER_SECOND ? '' : `, ${Math.round(tookMs / MS_PER_SECOND)} s`;
    const line = `${this.#text}${took}`;
    if (this.#bar === null) return this.#print(line);
    this.#bar.show(() => line, null, false);
    this.#timer = setTimeout(this.#draw, SYNC_REDRAW_MS).unref();
  };
}

/**
 * Says what a job waits for, such as `sends the project's files to b: 120 of 7,500 files, 1 of 58
 * MB, 3 s left`.
 */
export function waitText(event: Extract<JobEvent, { kind: 'state' }>): string {
  const where = event.node === null ? '' : ` on ${event.node}`;
  return escapeControls(event.detail === '' ? `${event.state}${where}` : event.detail);
}
