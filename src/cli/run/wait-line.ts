import { escapeControls, MS_PER_SECOND } from '../../util/index.ts';
import type { SessionEvent, StateEvent } from '../../client/job-session.ts';
import { LinkReporter, printLinkNews, showNotice, wasShown, type WayOut } from './live-notices.ts';
import { hideProgress } from '../output/screen.ts';
import { ProgressBar } from '../output/progress-bar.ts';

const DELAY_MS = 300;
const NO_TTY_DELAY_MS = 10 * MS_PER_SECOND;
const QUEUED_DELAY_MS = 3 * MS_PER_SECOND;
const REDRAW_MS = 250;

/**
 * Shows why a job does not run yet: in a line that is redrawn, or without a terminal in one that is
 * printed once.
 */
export class WaitLine {
  readonly #bar: ProgressBar | null;
  readonly #print: (line: string) => void;
  readonly #linkReporter: LinkReporter;
  readonly #briefLinkReporter: LinkReporter;
  #text = '';
  #shownText = '';
  #hasReportedWait = false;
  #preparingSinceMs: number | null = null;
  #timer: NodeJS.Timeout | null = null;

  constructor(stream: NodeJS.WriteStream, print: (line: string) => void, wayOut?: WayOut) {
    this.#linkReporter = new LinkReporter(printLinkNews, process.stderr.isTTY, wayOut);
    this.#briefLinkReporter = new LinkReporter((line) => this.#printOnce(line), false, wayOut);
    this.#bar = stream.isTTY ? new ProgressBar(stream) : null;
    this.#print = print;
  }

  /**
   * Shows what the job waits for, if that takes longer than a moment, and removes the line once it
   * runs.
   */
  onEvent(event: SessionEvent): void {
    if (event.kind !== 'state') return;
    if (event.isDaemonBack !== undefined) return this.#onDaemonAway(event);
    // `away` is set when the node goes out of reach, and null when it is back. Nothing is
    // transferred meanwhile.
    if (event.away != null) this.clear();
    if (event.away !== undefined) return this.#linkReporter.onEvent(event);
    if (event.state === 'running') return this.clear();
    this.#text = waitText(event);
    this.#preparingSinceMs =
      event.state === 'preparing' ? (this.#preparingSinceMs ?? performance.now()) : null;
    this.#timer ??= setTimeout(this.#draw, this.#bar === null ? NO_TTY_DELAY_MS : DELAY_MS).unref();
  }

  /**
   * The terse form of `onEvent`: one line, only if the job is queued, or its node or daemon is away,
   * since agents mistake silence for slowness.
   */
  onEventBriefly(event: SessionEvent): void {
    if (event.kind !== 'state' || this.#hasReportedWait) return;
    if (event.isDaemonBack !== undefined || event.away !== undefined) {
      this.clear();
      return this.#briefLinkReporter.onEvent(event);
    }
    if (event.state !== 'queued') return this.clear();
    if (event.is_waiting !== true) return;
    this.#text = waitText(event);
    this.#timer ??= setTimeout(() => {
      this.#hasReportedWait = true;
      this.#shownText = this.#text;
      this.#print(this.#text);
    }, QUEUED_DELAY_MS).unref();
  }

  /**
   * Prints a notice, unless this line has shown the same text, as it may for a folder that hangs.
   */
  onNotice(notice: string): void {
    showNotice(notice, this.#shownText.includes(notice) ? () => undefined : this.#print);
  }

  /** Removes the line, and draws it no more until the next event. */
  clear(): void {
    if (this.#timer === null) return;
    clearTimeout(this.#timer);
    this.#timer = null;
    hideProgress();
  }

  /** Removes the line, since the earlier reason to wait no longer holds. */
  #onDaemonAway(event: StateEvent): void {
    this.clear();
    this.#linkReporter.onEvent(event);
  }

  #printOnce(line: string): void {
    if (!this.#hasReportedWait) this.#print(line);
    this.#hasReportedWait = true;
  }

  readonly #draw = (): void => {
    const tookMs = this.#preparingSinceMs === null ? 0 : performance.now() - this.#preparingSinceMs;
    const took = tookMs < MS_PER_SECOND ? '' : `, ${Math.round(tookMs / MS_PER_SECOND)} s`;
    const line = `${this.#text}${took}`;
    if (this.#bar === null && wasShown(this.#text)) return;
    this.#shownText = this.#text;
    if (this.#bar === null) return this.#print(line);
    const isLast = false;
    this.#bar.show(() => line, null, isLast);
    this.#timer = setTimeout(this.#draw, REDRAW_MS).unref();
  };
}

/**
 * Says what a job waits for, such as `sends the project's files to b: 120 of 7,500 files, 1 of 58
 * MB, 3 s left`.
 */
export function waitText(event: StateEvent): string {
  const where = event.node === null ? '' : ` on ${event.node}`;
  return escapeControls(event.detail === '' ? `${event.state}${where}` : event.detail);
}
