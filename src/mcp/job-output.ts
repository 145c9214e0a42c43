// The MCP tool `job_output`: reads a piece of a job's output, and says how to read on.
import { hasCode, MeshError } from '../util/index.ts';
import { listedCommand, readPartTitle, WHOLE_RUN } from '../jobs/rules/part-title.ts';
import type { OwnProgram } from '../client/split/own-run.ts';
import { gapText, type LogsIo } from '../client/logs.ts';
import type { JobRecord, LogStream } from '../client/types.ts';
import { pause } from '../platform/pause.ts';
import type { DaemonApi } from './daemon-connection.ts';
import { brief, briefChanges, briefError, briefNotices, NOTICES_MAX, RESULT_CHARS_MAX } from './run-report.ts';
import {
  bytesOfText,
  CHARACTER_BYTES_MAX,
  inToolWords,
  jsonChars,
  type JsonDocument,
  prefixWithin,
  shown,
  shownDeep,
  textSlice,
} from './shown-text.ts';
import { splitReportOf } from './split.ts';
import { hasSucceeded } from '../jobs/rules/run-object.ts';
import { pickFields, RESULT_FIELDS } from '../protocol/result-fields.ts';

// Describes a job for the MCP tools, and names it as an MCP resource.

const COMMAND_CHARS_MAX = 1000;
const LISTED_COMMAND_CHARS_MAX = 200;
const LINE_CHARS_MAX = 1000;
const ERROR_CHARS_MAX = 4000;

/** Addresses of jobs as MCP resources begin with this. Clients show it. */
export const JOB_URI_PREFIX = 'meshwork://jobs/';

/** The job id in an argument, which may also be a resource's address. */
export const jobNameOf = (given: string): string =>
  given.startsWith(JOB_URI_PREFIX) ? given.slice(JOB_URI_PREFIX.length) : given.trim();

const briefOrNull = (text: string | null, charsMax = LINE_CHARS_MAX): string | null =>
  text === null ? null : brief(text, charsMax);

/** The state of any job of the mesh: the fields of the run object, without output. */
export function jobFacts(record: JobRecord): JsonDocument {
  const isFinished = record.state === 'finished';
  const { notices: _notices, changes, ...fields } = pickFields(RESULT_FIELDS, record);
  return {
    ...shownDeep(fields),
    return_code: isFinished ? record.return_code : null,
    success: isFinished ? hasSucceeded(record) : null,
    reason: isFinished ? record.reason : null,
    job_id: record.job,
    command: brief(listedCommand(record.command), COMMAND_CHARS_MAX),
    submitted_at: shown(record.origin),
    cwd: briefOrNull(record.cwd, 2 * LINE_CHARS_MAX),
    ...(isFinished ? {} : { detail: brief(record.detail, LINE_CHARS_MAX), queue_position: record.queue_position }),
    route: brief(inToolWords(record.route), LINE_CHARS_MAX),
    ...(changes === null ? {} : { changes: briefChanges(changes) }),
    ...(record.late ? { late: true } : {}),
    ...briefError(record.error, ERROR_CHARS_MAX),
  };
}

export function jobNotices(record: JobRecord, own: readonly string[] = []): string[] {
  // A server may run for days. Its latest notices matter most, and earlier calls have shown the others.
  const ofJob = record.state === 'finished' ? record.notices : record.notices.slice(own.length - NOTICES_MAX);
  return briefNotices([...own, ...ofJob]);
}

export function listedJob(record: JobRecord): JsonDocument {
  const isFinished = record.state === 'finished';
  return {
    job_id: record.job,
    state: record.state,
    command: brief(listedCommand(record.command), LISTED_COMMAND_CHARS_MAX),
    submitted_at: shown(record.origin),
    submitted: new Date(record.submitted_ms).toISOString(),
    executed_on: briefOrNull(record.executed_on),
    return_code: isFinished ? record.return_code : null,
    reason: isFinished ? record.reason : null,
    ...(isFinished
      ? { duration_ms: record.duration_ms }
      : { detail: brief(record.detail, LISTED_COMMAND_CHARS_MAX), queue_position: record.queue_position }),
    ...(record.ports === undefined ? {} : { ports: shownDeep(record.ports) }),
    ...(record.late ? { late: true } : {}),
  };
}

/** How long to wait for a job's final state after its output has ended. That state comes by way of the job's origin. */
const END_WAIT_MS_MAX = 2000;
/** Characters that are reserved for notices and `next`, which are added after the rest was measured. */
const SLACK_CHARS = 1500;

/** Errors that concern the output alone: the job itself may still be known. */
const WITHOUT_OUTPUT: ReadonlySet<string> = new Set(['job_unknown', 'job_expired', 'job_unreachable', 'io']);

interface OutputWish extends ReadWish {
  /** The `wait_s` to suggest for the next call, in seconds. */
  readonly usualS: number;
  /** Whether to wait for the job's end, and not only for new output. */
  readonly isUntilEnd: boolean;
}

/** The result of `job_output`: output from an offset on, where to read on, and the job's present state. */
export async function outputDocument(api: DaemonApi, wish: OutputWish, program: OwnProgram): Promise<JsonDocument> {
  if (wish.isUntilEnd) await waitForEnd(api, wish);
  const reading = await readOutput(api, wish.isUntilEnd ? { ...wish, waitMs: 0 } : wish);
  const { job, hasEnded } = reading;
  const record = await (hasEnded ? api.call('wait', { job, wait_ms: END_WAIT_MS_MAX }) : api.call('job', { job }));
  const { state, batch, command } = record;
  const isSplit = state === 'finished' && batch !== undefined && readPartTitle(command)?.what === WHOLE_RUN;
  const split = isSplit ? await splitReportOf(program, batch) : null;
  const facts = { ...(split === null ? {} : { tests: split.tests }), ...jobFacts(record) };
  const charsLeft = RESULT_CHARS_MAX - jsonChars(facts) - jsonChars(jobNotices(record)) - SLACK_CHARS;
  const piece = reading.piece(wish.bytesMax, charsLeft);
  const next = nextCall(record, piece, wish);
  return {
    notices: jobNotices(record, pieceNotices(reading, piece, wish)),
    stream: wish.stream,
    offset: piece.offset,
    next_offset: piece.runAgain === null ? piece.nextOffset : 0,
    at_end: piece.isEnd,
    output: shown(piece.text),
    ...facts,
    ...(next === null ? {} : { next }),
  };
}

/** Waits in short steps, since a request to the daemon can't be aborted. */
async function waitForEnd(api: DaemonApi, { job, waitMs, signal }: OutputWish): Promise<void> {
  const endMs = performance.now() + waitMs;
  for (let leftMs = waitMs; leftMs > 0 && !signal.aborted; leftMs = endMs - performance.now())
    if ((await api.call('wait', { job, wait_ms: Math.ceil(Math.min(RECHECK_MS, leftMs)) })).state === 'finished')
      return;
}

/** The result of `job_output` if output can't be read, as `why` says. Throws `why` if the job is unknown, too. */
export async function outputless(api: DaemonApi, wish: OutputWish, why: unknown): Promise<JsonDocument> {
  if (!(why instanceof MeshError) || !WITHOUT_OUTPUT.has(why.code)) throw why;
  const record = await api.call('job', { job: wish.job }).catch((error: unknown) => {
    // The first error is about what the caller asked for, so it says more than this one.
    throw hasCode(error, 'lost') ? error : why;
  });
  return {
    notices: jobNotices(record),
    stream: wish.stream,
    offset: wish.offset,
    next_offset: wish.offset,
    at_end: false,
    output: '',
    ...jobFacts(record),
    error: { code: why.code, message: shown(why.message) },
  };
}

function pieceNotices({ gaps, attempt }: Reading, { runAgain }: Piece, { stream }: OutputWish): string[] {
  const notices = gaps.map(({ from, to }) => gapText(stream, from, to));
  if (runAgain !== null)
    notices.push(`the command was run again: its output starts anew at offset 0 (attempt ${runAgain})`);
  else if (attempt > 1) notices.push(`this is the output of attempt ${attempt}; offsets count within it`);
  return notices;
}

/** Says how to get the rest of the output; null if there is none. */
function nextCall(record: JobRecord, piece: Piece, wish: OutputWish): string | null {
  const offset = piece.runAgain === null ? piece.nextOffset : 0;
  const call = `job_output with job_id "${record.job}", stream "${wish.stream}", offset ${offset}`;
  if (record.state !== 'finished') {
    return `It goes on; do not start it again. ${call}, until "end" and wait_s ${wish.usualS} for what follows and for its end.`;
  }
  return piece.isEnd || record.attempts === 0 ? null : `There is more output: ${call}.`;
}

/** After the first new bytes, waits this long for more: otherwise a build would need a call for each line. */
const GATHER_MS = 1000;
/** A job that waits for a slot has no output to follow, so it is checked at this interval. */
const RECHECK_MS = 1000;

interface ReadWish {
  readonly job: string;
  readonly stream: LogStream;
  readonly offset: number;
  readonly bytesMax: number;
  readonly waitMs: number;
  readonly signal: AbortSignal;
}

/** The bytes from `from` up to `to` are not kept. */
interface Gap {
  readonly from: number;
  readonly to: number;
}

interface Piece {
  /** Offset of the first byte. It is later than the requested one if bytes were dropped there. */
  readonly offset: number;
  readonly text: string;
  /** The offset to read on from: after the last byte, or after a gap that follows it. */
  readonly nextOffset: number;
  /** Whether the output has ended and nothing follows `nextOffset`. */
  readonly isEnd: boolean;
  /** The attempt that the job was run again in, if so. Its output starts at offset 0. */
  readonly runAgain: number | null;
}

/** Reads output of a job. If there is none yet, waits up to `waitMs`. @throws MeshError as ApiClient.logs does */
export async function readOutput(api: DaemonApi, wish: ReadWish): Promise<Reading> {
  const deadlineMs = performance.now() + wish.waitMs;
  const leftMs = (): number => Math.max(0, deadlineMs - performance.now());
  let reading = await readOnce(api, wish, null);
  // The first read ended at a gap without any bytes. The second one starts after the gap.
  if (reading.isAtGap) reading = await readOnce(api, { ...wish, offset: reading.offset }, null, reading.gaps);
  while (!reading.saysAnything && !wish.signal.aborted && leftMs() > 0) {
    reading = await readOnce(api, wish, leftMs());
    if (reading.saysAnything || leftMs() === 0) break;
    // The job waits for a slot or for its node, so it has no output to follow yet.
    await api.call('wait', { job: reading.job, wait_ms: Math.ceil(Math.min(RECHECK_MS, leftMs())) });
  }
  return reading;
}

/** Reads output once. @param followMs how long to wait for the first bytes; null: return what there is now */
async function readOnce(
  api: DaemonApi,
  wish: ReadWish,
  followMs: number | null,
  earlierGaps: readonly Gap[] = [],
): Promise<Reading> {
  const reading = new Reading(wish.offset, earlierGaps);
  const stop = new AbortController();
  const stopIn = (ms: number): void => void pause(ms, stop.signal).then(() => stop.abort());
  if (followMs !== null) stopIn(followMs);
  const io: LogsIo = {
    onBytes: (bytes) => {
      if (followMs !== null && reading.takenBytes === 0) stopIn(Math.min(GATHER_MS, followMs));
      reading.take(bytes);
      // The bytes of one more character show where the last one that is shown ends.
      if (reading.takenBytes >= wish.bytesMax + CHARACTER_BYTES_MAX) stop.abort();
    },
    onGap: (from, to) => reading.noteGap(from, to),
    onAttempt: (attempt) => {
      reading.runAgain = attempt;
      stop.abort();
    },
    signal: AbortSignal.any([stop.signal, wish.signal]),
  };
  const { job, stream, offset } = wish;
  reading.finish(await api.logs({ job, stream, offset, follow: followMs !== null }, io).finally(() => stop.abort()));
  return reading;
}

/** One unbroken piece of output, as a read has delivered it. What follows the next gap is left to the next read. */
class Reading {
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
    return this.takenBytes === 0 && this.gaps.length > 0 && !this.hasEnded && this.runAgain === null;
  }

  get saysAnything(): boolean {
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

  finish(answer: { readonly job: string; readonly ended: boolean; readonly attempt: number }): void {
    this.job = answer.job;
    this.hasEnded = answer.ended && this.runAgain === null;
    this.attempt = answer.attempt;
  }

  /** The text to show, of at most `charsMax` as JSON. Its first character is shown even if it exceeds `bytesMax`. */
  piece(bytesMax: number, charsMax: number): Piece {
    const all = Buffer.concat(this.#chunks);
    const nothingFollows = this.#behindGap !== null || this.runAgain !== null || this.hasEnded;
    const slice = textSlice(all, bytesMax, nothingFollows);
    const text = prefixWithin(slice.text, charsMax);
    const bytes = text.length === slice.text.length ? slice.bytes : bytesOfText(all, text.length);
    const isWhole = bytes === all.byteLength;
    return {
      offset: this.offset,
      text,
      nextOffset: isWhole && this.#behindGap !== null ? this.#behindGap : this.offset + bytes,
      isEnd: isWhole && this.#behindGap === null && this.hasEnded,
      runAgain: isWhole ? this.runAgain : null,
    };
  }
}
