import { MIB, NEWLINE } from '../../util/index.ts';
import { offsetOfTail } from '../../client/log-tail.ts';
import type { Gap, LogsIo } from '../../client/logs.ts';
import type { LogStream } from '../../client/types.ts';
import { pause } from '../../platform/pause.ts';
import type { DaemonApi } from '../daemon-connection.ts';
import {
  bytesOfText,
  decode,
  prefixWithin,
  suffixWithin,
  textSlice,
} from '../results/shown-text.ts';
import { type OutputFilter, outputFilter } from './output-filter.ts';

/**
 * After the first new bytes, waits this long for more: otherwise a build would need a call for each
 * line.
 */
const GATHER_MS = 1000;
/** A job that waits for a slot has no output to follow, so it is checked at this interval. */
export const RECHECK_MS = 1000;
const CHARACTER_BYTES_MAX = 4;
/** How far back the last lines are looked for if redraws are left out: hours of a progress bar. */
const REDRAWN_TAIL_BYTES_MAX = 16 * MIB;
/** After this long, redraws count for a read's limit, since a slow link may take minutes to bring them. */
const PAST_REDRAWS_MS_MAX = 500;

export interface ReadQuery {
  readonly job: string;
  readonly stream: LogStream;
  readonly offset: number;
  readonly bytesMax: number;
  /** The redraws of bars are left out, and don't count for `bytesMax`. Offsets still count them. */
  readonly isForModel: boolean;
  readonly waitMs: number;
  readonly signal: AbortSignal;
}

export interface Piece {
  readonly job: string;
  /** The attempt that wrote it. */
  readonly attempt: number;
  /** The attempt has ended, and all of its output had arrived when it was read. */
  readonly hasEnded: boolean;
  /** Offset of the first byte. It is later than the requested one if bytes were dropped there. */
  readonly offset: number;
  readonly text: string;
  /** The offset to read on from: after the last byte, or after a gap that follows it. */
  readonly nextOffset: number;
  /** Nothing follows, and nothing will. */
  readonly isEnd: boolean;
  /** More is there already than the piece shows. */
  readonly isCut: boolean;
  readonly gaps: readonly Gap[];
  readonly hasLeftOutRedraws: boolean;
  /** The number of the new attempt if the job was run again. Its output starts at offset 0. */
  readonly runAgain: number | null;
}

/** Output that has been read. How much of it fits is known only once the job's facts are. */
export interface Reading extends Pick<Piece, 'job' | 'hasEnded'> {
  /** @param charsMax the length of the piece's text within JSON */
  readonly piece: (charsMax: number) => Piece;
}

/**
 * Reads output of a job. If there is none yet, waits up to `waitMs`.
 * @throws MeshError as ApiClient.logs does
 */
export async function readOutput(api: DaemonApi, query: ReadQuery): Promise<OutputRead> {
  const deadlineMs = performance.now() + query.waitMs;
  const leftMs = (): number => Math.max(0, deadlineMs - performance.now());

  let reading = await readOnce(api, query, null);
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

/** Stands for a read of output that may not be shown yet. */
export function nothingRead({ job, attempt }: Pick<Piece, 'job' | 'attempt'>): Reading {
  const empty: Piece = {
    job,
    attempt,
    hasEnded: false,
    offset: 0,
    text: '',
    nextOffset: 0,
    isEnd: false,
    isCut: false,
    gaps: [],
    hasLeftOutRedraws: false,
    runAgain: null,
  };
  return { job, hasEnded: false, piece: () => empty };
}

/** Where the last lines of a job's output begin, but not before the query's offset. */
export async function startOfTail(
  api: DaemonApi,
  { job, stream, offset }: ReadQuery,
  lines: number,
  bytesMax?: () => number,
): Promise<number> {
  // The read that follows refuses such an offset.
  if (offset < 0) return offset;
  return Math.max(offset, await offsetOfTail(api, { job, stream }, lines, bytesMax));
}

const isLate = (startMs: number): boolean => performance.now() - startMs > PAST_REDRAWS_MS_MAX;

export async function readTail(api: DaemonApi, query: ReadQuery, lines: number): Promise<Reading> {
  const bytesMax = query.isForModel ? REDRAWN_TAIL_BYTES_MAX : query.bytesMax;
  const startMs = performance.now();
  const bytesBackMax = (): number => (isLate(startMs) ? query.bytesMax : bytesMax);
  const offset = await startOfTail(api, query, lines, bytesBackMax);
  let reading = await readOutput(api, { ...query, offset, bytesMax });
  // So far back, the log may lack a part, and a read ends there.
  while (query.isForModel && reading.behindGap !== null)
    reading = await readOutput(api, { ...query, offset: reading.behindGap, bytesMax });

  const { job, hasEnded } = reading;
  return { job, hasEnded, piece: (charsMax) => reading.lastPiece(charsMax, query.bytesMax) };
}

/** @param followMs how long to wait for the first bytes; null: return what there is now */
async function readOnce(
  api: DaemonApi,
  query: ReadQuery,
  followMs: number | null,
): Promise<OutputRead> {
  const reading = new OutputRead(query);
  const stop = new AbortController();
  const stopIn = (ms: number): void => void pause(ms, stop.signal).then(() => stop.abort());
  if (followMs !== null) stopIn(followMs);

  let firstBytesMs: number | undefined;
  const io: LogsIo = {
    onBytes: (bytes) => {
      const areFirstBytes = reading.takenBytes === 0;
      if (followMs !== null && areFirstBytes) stopIn(Math.min(GATHER_MS, followMs));
      reading.take(bytes);
      firstBytesMs ??= performance.now();
      const countedBytes = isLate(firstBytesMs) ? reading.takenBytes : reading.shownBytes;
      // Reads up to one character beyond the limit, to see where the last character that is shown
      // ends.
      if (countedBytes < query.bytesMax + CHARACTER_BYTES_MAX) return;
      reading.isAtLimit = true;
      stop.abort();
    },
    onGap: (from, to) => reading.noteGap(from, to),
    onAttempt: (attempt) => {
      reading.runAgain = attempt;
      stop.abort();
    },
    signal: AbortSignal.any([stop.signal, query.signal]),
  };

  const { job, stream, offset } = query;
  const request = { job, stream, offset, follow: followMs !== null };
  const answer = await api.logs(request, io).finally(() => stop.abort());
  reading.finish(answer);
  return reading;
}

/**
 * One unbroken piece of output, as a read has delivered it. What follows the next gap is left to
 * the next read.
 */
class OutputRead implements Reading {
  offset: number;
  takenBytes = 0;
  /** How many bytes the filter has left of those. */
  shownBytes = 0;
  /** The read was stopped at its limit, so more may follow even if the attempt has ended. */
  isAtLimit = false;
  readonly gaps: Gap[] = [];
  runAgain: number | null = null;
  /** The job's whole id. It and the next two fields are known only after the read. */
  job = '';
  hasEnded = false;
  attempt = 1;
  readonly #bytesMax: number;
  readonly #filter: OutputFilter;
  readonly #chunks: Uint8Array[] = [];
  /** Where the output goes on after a gap. Bytes from there on are not taken. */
  #behindGap: number | null = null;

  constructor({ offset, bytesMax, isForModel }: ReadQuery) {
    this.offset = offset;
    this.#bytesMax = bytesMax;
    this.#filter = outputFilter(isForModel);
  }

  get behindGap(): number | null {
    return this.#behindGap;
  }

  get hasUpdate(): boolean {
    return this.takenBytes > 0 || this.hasEnded || this.gaps.length > 0 || this.runAgain !== null;
  }

  take(bytes: Uint8Array): void {
    if (this.#behindGap !== null || this.runAgain !== null) return;
    const shown = this.#filter.take(bytes);
    this.#chunks.push(shown.slice());
    this.takenBytes += bytes.byteLength;
    this.shownBytes += shown.byteLength;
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
    this.#chunks.push(this.#filter.flush());
    this.job = answer.job;
    this.hasEnded = answer.ended && this.runAgain === null;
    this.attempt = answer.attempt;
  }

  /** The beginning that fits. Its first character is shown even if it exceeds the bytes asked for. */
  piece(charsMax: number): Piece {
    const all = Buffer.concat(this.#chunks);
    const hasReadAll = this.hasEnded && !this.isAtLimit;
    const nothingFollows = this.#behindGap !== null || this.runAgain !== null || hasReadAll;
    const slice = textSlice(all, this.#bytesMax, nothingFollows);
    const text = prefixWithin(slice.text, charsMax);
    const shownBytes =
      text.length === slice.text.length ? slice.bytes : bytesOfText(all, text.length);

    const isWhole = shownBytes === all.byteLength;
    const { job, attempt, hasEnded, offset, gaps } = this;
    const rawEnd = offset + this.#filter.rawBytesOf(shownBytes);
    return {
      job,
      attempt,
      hasEnded,
      offset,
      text,
      nextOffset: isWhole && this.#behindGap !== null ? this.#behindGap : rawEnd,
      isEnd: isWhole && this.#behindGap === null && hasReadAll,
      isCut: !isWhole,
      gaps,
      hasLeftOutRedraws: this.#filter.hasLeftOutRedraws,
      runAgain: isWhole ? this.runAgain : null,
    };
  }

  /** The end that fits. */
  lastPiece(charsMax: number, bytesMax: number): Piece {
    const whole = this.piece(Infinity);
    const all = Buffer.concat(this.#chunks);
    const wholeBytes = whole.isCut ? all.subarray(0, bytesOfText(all, whole.text.length)) : all;
    const from = startOfLastLines(wholeBytes, bytesMax);
    const lastLines = from === 0 ? whole.text : decode(wholeBytes.subarray(from), true);

    // A read that began within a character has the rest of it as invalid bytes.
    const text = suffixWithin(lastLines.replace(/^\uFFFD{1,3}/, ''), charsMax);
    const skippedBytes = from + bytesOfText(all.subarray(from), lastLines.length - text.length);
    return { ...whole, offset: whole.offset + this.#filter.rawBytesOf(skippedBytes), text };
  }
}

/** Where the whole lines within the last `bytesMax` begin, or else that end of the last line. */
function startOfLastLines(bytes: Uint8Array, bytesMax: number): number {
  const lowest = bytes.byteLength - bytesMax;
  if (lowest <= 0) return 0;
  const newlineAt = bytes.subarray(0, -1).indexOf(NEWLINE, lowest);
  return newlineAt < 0 ? lowest : newlineAt + 1;
}
