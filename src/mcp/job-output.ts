// The MCP tool `job_output`: reads a piece of a job's output, and says how to read on.
import { hasCode, MeshError } from '../util/index.ts';
import { readPartTitle, WHOLE_RUN } from '../jobs/rules/part-title.ts';
import { type OwnProgram, readSplitFacts, type SplitFacts } from '../client/split/own-run.ts';
import { gapText, type LogsIo } from '../client/logs.ts';
import type { JobRecord, LogStream } from '../client/types.ts';
import { pause } from '../platform/pause.ts';
import type { DaemonApi } from './daemon-connection.ts';
import { brief, RESULT_CHARS_MAX } from './run-report.ts';
import {
  bytesOfText,
  jsonChars,
  type JsonDocument,
  prefixWithin,
  escaped,
  textSlice,
} from './shown-text.ts';
import { jobFacts, jobNotices } from './job-facts.ts';

/**
 * How long to wait for a job's final state after its output has ended. That state comes via the
 * job's origin.
 */
const END_WAIT_MS_MAX = 2000;
/**
 * Characters that are reserved for notices and `next`, which are added after the rest was measured.
 */
const SLACK_CHARS = 1500;

/** Errors that concern the output alone: the job itself may still be known. */
const OUTPUT_ERRORS: ReadonlySet<string> = new Set([
  'job_unknown',
  'job_expired',
  'job_unreachable',
  'io',
]);

interface OutputQuery extends ReadQuery {
  /** The `wait_s` to suggest for the next call, in seconds. */
  readonly usualS: number;
  /** Whether to wait for the job's end, and not only for new output. */
  readonly isUntilEnd: boolean;
}

/**
 * The result of `job_output`: output from an offset on, where to read on, and the job's present
 * state.
 */
export async function outputDocument(
  api: DaemonApi,
  query: OutputQuery,
  program: OwnProgram,
): Promise<JsonDocument> {
  if (query.isUntilEnd) await waitForEnd(api, query);
  const reading = await readOutput(api, query.isUntilEnd ? { ...query, waitMs: 0 } : query);
  const { job, hasEnded } = reading;
  const record = await (hasEnded
    ? api.call('wait', { job, wait_ms: END_WAIT_MS_MAX })
    : api.call('job', { job }));
  const { state, batch, command } = record;
  // The job that submits the parts of a split suite has a title with WHOLE_RUN in its command.
  const isSplit =
    state === 'finished' && batch !== undefined && readPartTitle(command)?.what === WHOLE_RUN;
  const split = isSplit ? await shortSplitFactsOf(program, batch) : null;
  const facts = {
    ...(split?.tests === undefined ? {} : { tests: split.tests }),
    ...jobFacts(record),
  };
  const charsLeft =
    RESULT_CHARS_MAX - jsonChars(facts) - jsonChars(jobNotices(record)) - SLACK_CHARS;
  const piece = reading.piece(query.bytesMax, charsLeft);
  const next = nextCall(record, piece, query);
  return {
    notices: jobNotices(record, pieceNotices(reading, piece, query)),
    stream: query.stream,
    offset: piece.offset,
    next_offset: piece.runAgain === null ? piece.nextOffset : 0,
    at_end: piece.isEnd,
    output: escaped(piece.text),
    ...facts,
    ...(next === null ? {} : { next }),
  };
}

/** Waits in short steps, since a request to the daemon can't be aborted. */
async function waitForEnd(api: DaemonApi, { job, waitMs, signal }: OutputQuery): Promise<void> {
  const endMs = performance.now() + waitMs;
  for (let leftMs = waitMs; leftMs > 0 && !signal.aborted; leftMs = endMs - performance.now())
    if (
      (await api.call('wait', { job, wait_ms: Math.ceil(Math.min(RECHECK_MS, leftMs)) })).state ===
      'finished'
    )
      return;
}

/**
 * The result of `job_output` if output can't be read, as `why` says. Throws `why` if the job is
 * unknown, too.
 */
export async function outputErrorResult(
  api: DaemonApi,
  query: OutputQuery,
  why: unknown,
): Promise<JsonDocument> {
  if (!(why instanceof MeshError) || !OUTPUT_ERRORS.has(why.code)) throw why;
  const record = await api.call('job', { job: query.job }).catch((error: unknown) => {
    // `why` concerns the output that the caller asked for, so it is more useful than this second
    // error.
    throw hasCode(error, 'lost') ? error : why;
  });
  return {
    notices: jobNotices(record),
    stream: query.stream,
    offset: query.offset,
    next_offset: query.offset,
    at_end: false,
    output: '',
    ...jobFacts(record),
    error: { code: why.code, message: escaped(why.message) },
  };
}

function pieceNotices(
  { gaps, attempt }: OutputRead,
  { runAgain }: Piece,
  { stream }: OutputQuery,
): string[] {
  const notices = gaps.map(({ from, to }) => gapText(stream, from, to));
  if (runAgain !== null)
    notices.push(
      `the command was run again: its output starts anew at offset 0 (attempt ${runAgain})`,
    );
  else if (attempt > 1)
    notices.push(`this is the output of attempt ${attempt}; offsets count within it`);
  return notices;
}

/** Says how to get the rest of the output; null if there is none. */
function nextCall(record: JobRecord, piece: Piece, query: OutputQuery): string | null {
  const offset = piece.runAgain === null ? piece.nextOffset : 0;
  const call = `job_output with job_id "${record.job}", stream "${query.stream}", offset ${offset}`;
  if (record.state !== 'finished') {
    return `It goes on; do not start it again. ${call}, until "end" and wait_s ${query.usualS} for what follows and for its end.`;
  }
  return piece.isEnd || record.attempts === 0 ? null : `There is more output: ${call}.`;
}

/**
 * After the first new bytes, waits this long for more: otherwise a build would need a call for each
 * line.
 */
const GATHER_MS = 1000;
/** A job that waits for a slot has no output to follow, so it is checked at this interval. */
const RECHECK_MS = 1000;
const CHARACTER_BYTES_MAX = 4;

interface ReadQuery {
  readonly job: string;
  readonly stream: LogStream;
  readonly offset: number;
  readonly bytesMax: number;
  readonly waitMs: number;
  readonly signal: AbortSignal;
}

/** A byte range of the output that the log no longer has. */
interface Gap {
  readonly from: number;
  readonly to: number;
}

type Piece = ReturnType<OutputRead['piece']>;

/**
 * Reads output of a job. If there is none yet, waits up to `waitMs`.
 * @throws MeshError as ApiClient.logs does
 */
export async function readOutput(api: DaemonApi, query: ReadQuery): Promise<OutputRead> {
  const deadlineMs = performance.now() + query.waitMs;
  const leftMs = (): number => Math.max(0, deadlineMs - performance.now());
  let reading = await readOnce(api, query, null);
  // The first read ended at a gap without any bytes. The second one starts after the gap.
  if (reading.isAtGap)
    reading = await readOnce(api, { ...query, offset: reading.offset }, null, reading.gaps);
  while (!reading.hasUpdate && !query.signal.aborted && leftMs() > 0) {
    reading = await readOnce(api, query, leftMs());
    if (reading.hasUpdate || leftMs() === 0) break;
    // The job waits for a slot or for its node, so it has no output to follow yet.
    await api.call('wait', {
      job: reading.job,
      wait_ms: Math.ceil(Math.min(RECHECK_MS, leftMs())),
    });
  }
  return reading;
}

/**
 * Reads output once.
 * @param followMs how long to wait for the first bytes; null: return what there is now
 */
async function readOnce(
  api: DaemonApi,
  query: ReadQuery,
  followMs: number | null,
  earlierGaps: readonly Gap[] = [],
): Promise<OutputRead> {
  const reading = new OutputRead(query.offset, earlierGaps);
  const stop = new AbortController();
  const stopIn = (ms: number): void => void pause(ms, stop.signal).then(() => stop.abort());
  if (followMs !== null) stopIn(followMs);
  const io: LogsIo = {
    onBytes: (bytes) => {
      if (followMs !== null && reading.takenBytes === 0) stopIn(Math.min(GATHER_MS, followMs));
      reading.take(bytes);
      // Reads up to one character beyond the limit, to see where the last character that is shown
      // ends.
      if (reading.takenBytes >= query.bytesMax + CHARACTER_BYTES_MAX) stop.abort();
    },
    onGap: (from, to) => reading.noteGap(from, to),
    onAttempt: (attempt) => {
      reading.runAgain = attempt;
      stop.abort();
    },
    signal: AbortSignal.any([stop.signal, query.signal]),
  };
  const { job, stream, offset } = query;
  reading.finish(
    await api
      .logs({ job, stream, offset, follow: followMs !== null }, io)
      .finally(() => stop.abort()),
  );
  return reading;
}

/**
 * One unbroken piece of output, as a read has delivered it. What follows the next gap is left to
 * the next read.
 */
class OutputRead {
  offset: number;
  takenBytes = 0;
  readonly gaps: Gap[];
  runAgain: number | null = null;
  /** The job's whole id. It and the next two fields are known only after the read. */
  job = '';
  hasEnded = false;
  attempt = 1;
  readonly #chunks: Uint8Array[] = [];
  /** Where the output goes on after a gap. Bytes from there on are not taken. */
  #behindGap: number | null = null;

  constructor(offset: number, before: readonly Gap[]) {
    this.offset = offset;
    this.gaps = [...before];
  }

  get isAtGap(): boolean {
    return (
      this.takenBytes === 0 && this.gaps.length > 0 && !this.hasEnded && this.runAgain === null
    );
  }

  get hasUpdate(): boolean {
    return this.takenBytes > 0 || this.hasEnded || this.gaps.length > 0 || this.runAgain !== null;
  }

  take(bytes: Uint8Array): void {
    if (this.#behindGap !== null || this.runAgain !== null) return;
    this.#chunks.push(bytes.slice());
    this.takenBytes += bytes.byteLength;
  }

  /** Notes that bytes are missing. If they are the first ones, `offset` moves behind them. */
  noteGap(from: number, to: number): void {
    if (this.#behindGap !== null || this.runAgain !== null) return;
    this.gaps.push({ from, to });
    if (from === this.offset) this.offset = to;
    else this.#behindGap = to;
  }

  finish(answer: {
    readonly job: string;
    readonly ended: boolean;
    readonly attempt: number;
  }): void {
    this.job = answer.job;
    this.hasEnded = answer.ended && this.runAgain === null;
    this.attempt = answer.attempt;
  }

  /**
   * The text to show, of at most `charsMax` as JSON. Its first character is shown even if it
   * exceeds `bytesMax`.
   */
  piece(bytesMax: number, charsMax: number) {
    const all = Buffer.concat(this.#chunks);
    const nothingFollows = this.#behindGap !== null || this.runAgain !== null || this.hasEnded;
    const slice = textSlice(all, bytesMax, nothingFollows);
    const text = prefixWithin(slice.text, charsMax);
    const bytes = text.length === slice.text.length ? slice.bytes : bytesOfText(all, text.length);
    const isWhole = bytes === all.byteLength;
    return {
      /**
       * Offset of the first byte. It is later than the requested one if bytes were dropped there.
       */
      offset: this.offset,
      text,
      /** The offset to read on from: after the last byte, or after a gap that follows it. */
      nextOffset: isWhole && this.#behindGap !== null ? this.#behindGap : this.offset + bytes,
      isEnd: isWhole && this.#behindGap === null && this.hasEnded,
      /**
       * The number of the new attempt if the job was run again, else null. Its output starts at
       * offset 0.
       */
      runAgain: isWhole ? this.runAgain : null,
    };
  }
}

/** With these bounds, failures take at most half of a result. */
const FAILURES_MAX = 15;
const MESSAGE_CHARS_MAX = 700;
const NAME_CHARS_MAX = 200;

/**
 * Reads a split test suite's report, with shortened failures; null if the batch is no such suite,
 * or has not ended.
 */
export async function shortSplitFactsOf(
  { home }: OwnProgram,
  batch: string,
): Promise<SplitFacts | null> {
  const report = await readSplitFacts(home, batch);
  if (report?.tests === undefined) return report;
  const failures = report.tests.failures
    .slice(0, FAILURES_MAX)
    .map(({ name, file, node, message, rerun }) => ({
      name: brief(name, NAME_CHARS_MAX),
      file: brief(file, NAME_CHARS_MAX),
      node: brief(node, NAME_CHARS_MAX),
      message: brief(message, MESSAGE_CHARS_MAX),
      rerun: brief(rerun, 2 * NAME_CHARS_MAX),
    }));
  return { ...report, tests: { ...report.tests, failures } };
}
