import { MS_PER_SECOND, TerminalModes } from '../../util/index.ts';
import { printDimError, printError, writeTo } from '../output/print.ts';
import type { OutStream } from '../output/screen.ts';
import { pause } from '../../platform/pause.ts';
import { awayAfter, awayText, backText } from '../../jobs/rules/node-away-text.ts';
import type { ApiClient, NodeAway, JobRecord } from '../../client/types.ts';
import type { SessionEvent } from '../../client/job-session.ts';
import { nullIfRefused } from '../../client/run-reports.ts';
import { DaemonAwayReporter } from './daemon-away.ts';

/**
 * The most notices that wait to be printed, and the most that are remembered as shown. The oldest
 * are dropped.
 */
const NOTICES_MAX = 64;

// A process has only one terminal, so this state is global to the module.
let modes = new TerminalModes();
let waitingPrints: readonly (() => void)[] = [];
let shown: readonly string[] = [];

/** Whether this notice was passed to `showNotice`, so that the job's result need not repeat it. */
export const wasShown = (notice: string): boolean => shown.includes(notice);

/**
 * Prints a notice on stderr: at once, or when the job's program gives the screen back, or when this
 * process ends.
 */
export function showNotice(notice: string, print = printError): void {
  if (waitingPrints.length === 0) process.once('exit', printWaitingNotices);
  shown = [...shown, notice].slice(-NOTICES_MAX);
  waitingPrints = [...waitingPrints, () => print(notice)].slice(-NOTICES_MAX);
  if (!modes.isFullScreen) printWaitingNotices();
}

export function printWaitingNotices(): void {
  process.off('exit', printWaitingNotices);
  for (const print of waitingPrints) print();
  waitingPrints = [];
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
  if (waitingPrints.length > 0 && !modes.isFullScreen) printWaitingNotices();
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
  /** When the node's jobs meet their `fate` if it stays away, on this process's clock. */
  readonly fateAtMs: number;
  /** Null once the line was printed. */
  timer: NodeJS.Timeout | null;
}

function isSameNews(earlier: Loss, away: NodeAway, fateAtMs: number): boolean {
  if (earlier.away.restarting === true || away.restarting === true)
    return earlier.away.restarting === away.restarting;
  return earlier.away.fate === away.fate && Math.abs(earlier.fateAtMs - fateAtMs) < SAME_TIME_MS;
}

/** Names the keys by which the user gets away from a job whose node is silent. */
export type WayOut = (isTerminal: boolean) => string | null;
/** Without a terminal, nobody presses keys. */
export const CTRL_C_CANCELS: WayOut = (isTerminal) => (isTerminal ? 'Ctrl-C cancels' : null);
const CTRL_C_LEAVES: WayOut = (isTerminal) => (isTerminal ? 'Ctrl-C leaves it running' : null);

export const printLinkNews = (line: string): void => showNotice(line, printDimError);

/**
 * Says on stderr that a job's node is out of reach and what follows from that, and that it is back.
 * It does the same for this machine's daemon.
 */
export class LinkReporter {
  readonly #losses = new Map<string, Loss>();
  readonly #print: (line: string) => void;
  readonly #delayMs: number;
  readonly #daemon: DaemonAwayReporter;
  readonly #wayOut: () => string | null;

  constructor(
    print: (line: string) => void,
    isTerminal: boolean = process.stderr.isTTY,
    wayOut = CTRL_C_CANCELS,
  ) {
    this.#wayOut = () => wayOut(isTerminal);
    this.#print = print;
    this.#delayMs = isTerminal ? 0 : NO_TTY_DELAY_MS;
    this.#daemon = new DaemonAwayReporter(print, isTerminal);
  }

  onEvent(event: SessionEvent): void {
    if (event.kind !== 'state') return;
    if (event.isDaemonBack !== undefined) void this.#daemon.report(event.isDaemonBack);
    if (event.away !== undefined && event.node !== null) this.note(event.node, event.away);
  }

  /**
   * Records whether a node is reachable, and prints changes.
   * @param away null if the node is reachable
   */
  note(node: string, away: NodeAway | null): void {
    if (away === null) this.#noteBack(node);
    else this.#noteAway(node, away);
  }

  /** Drops the lines that have not been printed yet. Call this when the job has ended. */
  close(): void {
    for (const { timer } of this.#losses.values()) clearTimeout(timer ?? undefined);
    this.#losses.clear();
  }

  #noteBack(node: string): void {
    const { wasReported } = this.#forget(node);
    if (wasReported) this.#print(backText(node));
  }

  #noteAway(node: string, away: NodeAway): void {
    const sinceMs = performance.now();
    const fateAtMs = sinceMs + (away.in_ms ?? 0);
    const earlier = this.#losses.get(node);
    if (earlier !== undefined && isSameNews(earlier, away, fateAtMs)) return;

    const { wasReported } = this.#forget(node);
    const loss: Loss = { away, fateAtMs, timer: null };
    this.#losses.set(node, loss);

    const report = (): void => {
      loss.timer = null;
      const text = awayText(awayAfter(away, performance.now() - sinceMs));
      const wayOut = away.restarting === true ? null : this.#wayOut();
      this.#print(wayOut === null ? text : `${text}; ${wayOut}`);
    };
    if (wasReported || this.#delayMs === 0) report();
    else loss.timer = setTimeout(report, this.#delayMs).unref();
  }

  #forget(node: string): { readonly wasReported: boolean } {
    const loss = this.#losses.get(node);
    clearTimeout(loss?.timer ?? undefined);
    this.#losses.delete(node);
    return { wasReported: loss?.timer === null };
  }
}

interface Watch {
  readonly only?: 'reach' | 'notices';
  /** Gets each question to the daemon as it is asked. The answer is null if there is none. */
  readonly onAsked?: (answer: Promise<JobRecord | null>) => void;
  readonly wayOut?: WayOut | undefined;
  /** Gets each record of the unfinished job. */
  readonly onRecord?: (record: JobRecord) => void;
}

/**
 * Reports a job's notices, and when its node goes out of reach or comes back, until `awaited` has
 * settled. It polls the daemon, for commands that get no events of the job.
 */
export async function withLiveNotices<T>(
  api: ApiClient,
  job: string,
  awaited: Promise<T>,
  { only, onAsked, onRecord, wayOut = CTRL_C_LEAVES }: Watch = {},
): Promise<T> {
  const links = new LinkReporter(printLinkNews, process.stderr.isTTY, wayOut);
  const show = (record: JobRecord): void => {
    const { executed_on: node, away, notices } = record;
    onRecord?.(record);
    if (only !== 'notices' && node !== null) links.note(node, away ?? null);
    if (only === 'reach') return;
    for (const notice of notices) if (!wasShown(notice)) showNotice(notice);
  };

  const stop = new AbortController();
  const polling = pollUntilFinished(api, job, stop.signal, show, onAsked);
  try {
    return await Promise.race([awaited, polling.then(() => awaited)]);
  } finally {
    stop.abort();
    links.close();
  }
}

async function pollUntilFinished(
  api: ApiClient,
  jobAsGiven: string,
  signal: AbortSignal,
  onRecord: (record: JobRecord) => void,
  onAsked: Watch['onAsked'],
): Promise<void> {
  let job = jobAsGiven;
  for (;;) {
    await pause(ASK_AGAIN_MS, signal);
    if (signal.aborted) return;

    // The caller's own request gets the same error, and reports it if it lasts.
    const answer = api.call('job', { job }).catch(nullIfRefused);
    onAsked?.(answer);
    const record = await answer;
    if (record === null) continue;
    if (signal.aborted || record.state === 'finished') return;

    // The start of an id may come to fit a later job, too, so the whole id is used from now on.
    job = record.job;
    onRecord(record);
  }
}
