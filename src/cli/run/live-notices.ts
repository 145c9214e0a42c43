// Prints the notices of a running job between its output, without garbling the display of a
// full-screen program.
import { MS_PER_SECOND, TerminalModes } from '../../util/index.ts';
import { printDimError, printError, writeTo } from '../output.ts';
import type { OutStream } from '../screen.ts';
import { pause } from '../../platform/pause.ts';
import { awayAfter, awayText, backText } from '../../jobs/rules/node-away-text.ts';
import type { ApiClient, NodeAway, JobEvent } from '../../client/types.ts';
import { nullIfRefused } from '../../client/run-reports.ts';

/**
 * The most notices that wait to be printed, and the most that are remembered as shown. The oldest
 * are dropped.
 */
const NOTICES_MAX = 64;

// A process has only one terminal, so this state is global to the module.
let modes = new TerminalModes();
let waiting: readonly (() => void)[] = [];
let shown: readonly string[] = [];

/** Whether this notice was passed to `showNotice`, so that the job's result need not repeat it. */
export const wasShown = (notice: string): boolean => shown.includes(notice);

/**
 * Prints a notice on stderr: at once, or when the job's program gives the screen back, or when this
 * process ends.
 */
export function showNotice(notice: string, print = printError): void {
  if (waiting.length === 0) process.once('exit', printWaitingNotices);
  shown = [...shown, notice].slice(-NOTICES_MAX);
  waiting = [...waiting, () => print(notice)].slice(-NOTICES_MAX);
  if (!modes.isFullScreen) printWaitingNotices();
}

export function printWaitingNotices(): void {
  process.off('exit', printWaitingNotices);
  for (const print of waiting) print();
  waiting = [];
}

/** Call this when joining a program that has set these modes of the terminal already. */
export function noteModes(names: readonly string[]): void {
  modes = new TerminalModes(names);
}

/**
 * Writes a job's output as `writeTo` does, and tracks the terminal's state to know when notices can
 * be printed.
 */
export async function writeJobOutput(stream: OutStream, bytes: Uint8Array): Promise<void> {
  if (stream.isTTY && process.stderr.isTTY) modes.read(Buffer.from(bytes).toString('latin1'));
  await writeTo(stream, bytes.slice());
  if (waiting.length > 0 && !modes.isFullScreen) printWaitingNotices();
}

/**
 * If stderr is no terminal, a lost link is reported only after this time, so that scripts don't see
 * short hiccups.
 */
const NO_TTY_DELAY_MS = 3 * MS_PER_SECOND;
/**
 * Each job of a batch reports the same lost link. Reports whose deadlines differ by less than this
 * count as one.
 */
const SAME_TIME_MS = 2 * MS_PER_SECOND;
const ASK_AGAIN_MS = 500;

interface Loss {
  readonly away: NodeAway;
  /**
   * When the `fate` of `away`, what becomes of the job if its node stays away, takes effect, on
   * this process's clock.
   */
  readonly atMs: number;
  /** Null once the line was printed. */
  timer: NodeJS.Timeout | null;
}

function isSameNews(known: Loss, away: NodeAway, atMs: number): boolean {
  if (known.away.restarting === true || away.restarting === true)
    return known.away.restarting === away.restarting;
  return known.away.fate === away.fate && Math.abs(known.atMs - atMs) < SAME_TIME_MS;
}

/**
 * Says on stderr that a job's node is out of reach and what follows from that, and that it is back.
 */
export class LinkReporter {
  readonly #losses = new Map<string, Loss>();
  readonly #print: (line: string) => void;
  readonly #delayMs: number;

  constructor(
    print = (line: string): void => showNotice(line, printDimError),
    isTerminal: boolean = process.stderr.isTTY,
  ) {
    this.#print = print;
    this.#delayMs = isTerminal ? 0 : NO_TTY_DELAY_MS;
  }

  onEvent(event: JobEvent): void {
    if (event.kind === 'state' && event.away !== undefined && event.node !== null)
      this.note(event.node, event.away);
  }

  /**
   * Records whether a node is reachable, and prints changes.
   * @param away null if the node is reachable
   */
  note(node: string, away: NodeAway | null): void {
    const known = this.#losses.get(node);
    const sinceMs = performance.now();
    const atMs = sinceMs + (away?.in_ms ?? 0);
    if (known !== undefined && away !== null && isSameNews(known, away, atMs)) return;
    const wasReported = known?.timer === null;
    clearTimeout(known?.timer ?? undefined);
    this.#losses.delete(node);
    if (away === null) return wasReported ? this.#print(backText(node)) : undefined;
    const loss: Loss = { away, atMs, timer: null };
    const report = (): void => {
      loss.timer = null;
      this.#print(awayText(awayAfter(away, performance.now() - sinceMs)));
    };
    this.#losses.set(node, loss);
    if (wasReported || this.#delayMs === 0) report();
    else loss.timer = setTimeout(report, this.#delayMs).unref();
  }

  /** Drops the lines that have not been printed yet. Call this when the job has ended. */
  close(): void {
    for (const { timer } of this.#losses.values()) clearTimeout(timer ?? undefined);
    this.#losses.clear();
  }
}

/**
 * Reports a job's notices, and when its node goes out of reach or comes back, until `awaited` has
 * settled. It polls the daemon, for commands that get no events of the job.
 * @param only limits the reports to one of the two kinds
 */
export async function withLiveNotices<T>(
  api: ApiClient,
  job: string,
  awaited: Promise<T>,
  only?: 'reach' | 'notices',
): Promise<T> {
  const line = new LinkReporter();
  const stop = new AbortController();
  const poll = async (): Promise<T> => {
    let id = job;
    for (
      await pause(ASK_AGAIN_MS, stop.signal);
      !stop.signal.aborted;
      await pause(ASK_AGAIN_MS, stop.signal)
    ) {
      // The caller's own request gets the same error, and reports it if it lasts.
      const record = await api.call('job', { job: id }).catch(nullIfRefused);
      if (record === null) continue;
      if (stop.signal.aborted || record.state === 'finished') break;
      id = record.job;
      if (only !== 'notices' && record.executed_on !== null)
        line.note(record.executed_on, record.away ?? null);
      if (only !== 'reach')
        for (const notice of record.notices) if (!wasShown(notice)) showNotice(notice);
    }
    return awaited;
  };
  try {
    return await Promise.race([awaited, poll()]);
  } finally {
    stop.abort();
    line.close();
  }
}
