import { closeSync, openSync, readSync } from 'node:fs';
import { messageOf } from '../../util/index.ts';
import {
  isRecordHeader,
  RECORD_HEADER_BYTES,
  RECORD_STDERR,
  RECORD_STDOUT,
  type Segment,
  SEGMENT_HEADER_BYTES,
} from './log-segment.ts';
import {
  type LogFollower,
  offsetIn,
  type OutputLog,
  type OutputStream,
  type Place,
} from './output-log.ts';
import type { LogStream } from '../../protocol/job-query.ts';
import type { ReadEnd, RunnerRead } from '../../protocol/runner.ts';
import type { OutgoingStream, StreamMux } from '../../protocol/stream-mux.ts';

const QUEUED_BYTES_MAX = 2 * 1024 * 1024;
/**
 * After this many bytes, output is sent in batches every BULK_PAUSE_MS, instead of one frame for
 * each write of the command: each frame wakes three more processes, however small it is. A write
 * after a longer pause, such as the echo of a key, is still sent at once.
 */
const BULK_AFTER_BYTES = 4 * 1024 * 1024;
const BULK_PAUSE_MS = 2;

export type ReadOrder = Omit<RunnerRead, 't' | 'job' | 'attempt'>;

/**
 * Why a read ended early: the reader closed the stream, or its link is lost. Null if neither
 * happened.
 */
export type CutBy = 'reader' | 'link' | null;

export interface ReaderHandlers {
  readonly onProgress?: () => void;
  /**
   * Called exactly once, and never from within `start`. The stream has ended or was aborted by
   * then.
   */
  readonly onEnd: (end: ReadEnd, cutBy: CutBy) => void;
}

/**
 * Copies one stream of a log to a reader: from memory if it keeps up with the command, else from
 * the disk.
 */
export class LogReader implements LogFollower {
  readonly stream: LogStream;
  readonly #log: OutputLog;
  readonly #handlers: ReaderHandlers;
  readonly #cursor: LogCursor;
  readonly #outgoing: OutgoingStream;
  readonly #limit: number;
  #firstOffset: number;
  #sentBytes = 0;
  #sentAtMs = 0;
  /** The offset to read on from; set once the stream has been ended. */
  #nextOffset: number | null = null;
  #atTail = false;
  #isSending = false;
  #isDone = false;

  constructor(log: OutputLog, mux: StreamMux, order: ReadOrder, handlers: ReaderHandlers) {
    const { stream, offset, follow } = order;
    this.stream = stream;
    this.#log = log;
    this.#handlers = handlers;
    // A read ends at the offset `until`, or else at the log's present end, unless it is to `follow`
    // new output.
    this.#limit = order.until ?? (follow ? Number.POSITIVE_INFINITY : offsetIn(log.ends, stream));
    this.#firstOffset = offset;
    this.#cursor = new LogCursor(log, stream, offset);
    this.#outgoing = mux.openOutgoing(order.stream_id, order.window_bytes, {
      onSent: (bytes) => this.#onSent(bytes),
      onEnded: () => this.#onStreamEnd(null),
      onAbort: () => this.#onStreamEnd(mux.isDead ? 'link' : 'reader'),
    });
  }

  start(): void {
    this.#log.followers.add(this);
    setImmediate(() => this.#startOrRefuse());
  }

  /** The offset after the last byte that was handed to the socket. */
  get sent(): number {
    return this.#firstOffset + this.#sentBytes;
  }

  /**
   * Sends new output at once if the reader has caught up. If too much is queued, it is read from
   * the disk later.
   */
  appended(stream: OutputStream, chunk: Uint8Array, place: Place): void {
    if (!this.#atTail || this.#isDone) return;
    if (this.stream !== 'merged' && this.stream !== stream) return;
    const before = offsetIn(this.#log.ends, this.stream) - chunk.byteLength;
    const followsClosely = performance.now() - this.#sentAtMs < BULK_PAUSE_MS;
    const isBulk = followsClosely && this.#sentBytes >= BULK_AFTER_BYTES && !this.#log.isInMemory;
    if (isBulk || this.#outgoing.queuedBytes >= QUEUED_BYTES_MAX) {
      this.#atTail = false;
      this.#cursor.moveTo(place, before);
      if (isBulk) setTimeout(() => this.#sendFromDisk(), BULK_PAUSE_MS);
      return;
    }
    this.#cursor.advanceTo(before + chunk.byteLength);
    this.#outgoing.write(chunk);
  }

  ended(): void {
    if (this.#atTail) this.#endStream(this.#cursor.offset);
    else this.#sendFromDisk();
  }

  /** Aborts the stream, which tells the reader that something is missing. */
  abort(): void {
    if (this.#isDone) return;
    this.#outgoing.abort();
    this.#onStreamEnd(null);
  }

  #startOrRefuse(): void {
    const end = offsetIn(this.#log.ends, this.stream);
    if (this.#isDone) return;
    if (this.#firstOffset > end) {
      this.#outgoing.abort();
      const message = `the output ends at byte ${end}, before byte ${this.#firstOffset}`;
      return this.#reportEnd({ ok: false, kind: 'past_end', end, message });
    }
    this.#sendFromDisk();
  }

  #onSent(bytes: number): void {
    this.#sentBytes += bytes;
    this.#sentAtMs = performance.now();
    this.#sendFromDisk();
    this.#handlers.onProgress?.();
  }

  #sendFromDisk(): void {
    if (this.#isSending || this.#atTail) return;
    this.#isSending = true;
    try {
      while (this.#isReading && this.#outgoing.queuedBytes === 0) this.#sendNext();
    } catch (error) {
      this.#outgoing.abort();
      const end = offsetIn(this.#log.ends, this.stream);
      this.#reportEnd({
        ok: false,
        kind: 'io',
        end,
        message: `the output cannot be read: ${messageOf(error)}`,
      });
    } finally {
      this.#isSending = false;
    }
  }

  get #isReading(): boolean {
    return !this.#isDone && !this.#atTail && this.#nextOffset === null;
  }

  #sendNext(): void {
    const bytesLeft = this.#limit - this.#cursor.offset;
    if (bytesLeft <= 0) return this.#endStream(this.#cursor.offset);
    const read = this.#cursor.read(bytesLeft);
    if (read.kind === 'bytes') return void this.#outgoing.write(read.bytes);
    if (read.kind === 'gap') {
      // If nothing was sent yet, the answer begins after the gap, so that the reader learns of it
      // first.
      if (this.#sentBytes === 0) this.#firstOffset = read.to;
      return this.#endStream(read.to);
    }
    this.#cursor.closeFile();
    if (this.#log.isEnded || Number.isFinite(this.#limit)) this.#endStream(this.#cursor.offset);
    else this.#atTail = true;
  }

  /**
   * Ends the stream after what was written to it.
   * @param next the offset to read on from
   */
  #endStream(next: number): void {
    if (this.#isDone || this.#nextOffset !== null) return;
    this.#nextOffset = next;
    this.#outgoing.end();
  }

  #onStreamEnd(cutBy: CutBy): void {
    const next = this.#nextOffset ?? this.sent;
    const ended = this.#log.isEnded && next >= offsetIn(this.#log.ends, this.stream);
    const nextOffset = cutBy === null ? next : this.sent;
    this.#reportEnd({ ok: true, from: this.#firstOffset, next_offset: nextOffset, ended }, cutBy);
  }

  #reportEnd(end: ReadEnd, cutBy: CutBy = null): void {
    if (this.#isDone) return;
    this.#isDone = true;
    this.#log.followers.delete(this);
    this.#cursor.closeFile();
    this.#handlers.onEnd(end, cutBy);
  }
}

const BLOCK_BYTES = 256 * 1024;

export type CursorRead =
  | { readonly kind: 'bytes'; readonly bytes: Uint8Array }
  | { readonly kind: 'tail' }
  /** Bytes up to `to` were dropped; the cursor now stands after them. */
  | { readonly kind: 'gap'; readonly to: number };

/**
 * A read position in one stream of a log. Methods throw if the file system fails or a segment is
 * damaged.
 */
export class LogCursor {
  readonly #log: OutputLog;
  readonly #stream: LogStream;
  #offset: number;
  /** Bytes before this offset are skipped. */
  #target: number;
  #segment: Segment | null = null;
  /**
   * Position in the segment's file: at a record's header, or in a payload that has `#left` more
   * bytes.
   */
  #at = 0;
  #left = 0;
  #isWanted = false;
  #file: { readonly fd: number; readonly segment: Segment } | null = null;

  /** @param offset at most the end of the log */
  constructor(log: OutputLog, stream: LogStream, offset: number) {
    this.#log = log;
    this.#stream = stream;
    this.#target = offset;
    const first =
      log.segments.findLast((each) => offsetIn(each.base, stream) <= offset) ??
      log.segments[0] ??
      null;
    this.#offset = first === null ? 0 : offsetIn(first.base, stream);
    if (first !== null) this.#goToStart(first);
  }

  get offset(): number {
    return Math.max(this.#offset, this.#target);
  }

  /** Moves the cursor to a record's header, such as that of the record that was just written. */
  moveTo(place: Place, offset: number): void {
    this.#segment = place.segment;
    this.#at = place.at;
    this.#left = 0;
    this.#offset = offset;
  }

  /**
   * Notes that the reader got everything up to `offset` from memory. The cursor must be at the end
   * of the log.
   */
  advanceTo(offset: number): void {
    this.#offset = offset;
  }

  /**
   * The next bytes, or a gap if the log has dropped them; `tail` if there are no more at present.
   */
  read(bytesMax: number): CursorRead {
    for (;;) {
      const segment = (this.#segment ??= this.#log.segments[0] ?? null);
      if (segment === null) return { kind: 'tail' };
      if (this.#at < SEGMENT_HEADER_BYTES) this.#goToStart(segment);
      if (this.#at >= segment.bytes || this.#isEmpty(segment) || this.#isGone(segment)) {
        const next = this.#log.segments.find((each) => each.number > segment.number);
        if (next === undefined) {
          if (this.#at < segment.bytes) this.#at = segment.bytes;
          return { kind: 'tail' };
        }
        this.#goToStart(next);
        const from = this.#offset;
        this.#offset = offsetIn(next.base, this.#stream);
        if (this.#offset !== from && this.#offset > this.#target)
          return { kind: 'gap', to: this.#offset };
        continue;
      }
      const bytes = this.#readBlock(segment, bytesMax);
      if (bytes.byteLength > 0) return { kind: 'bytes', bytes };
    }
  }

  /** Closes the segment's file. The next `read` opens it again. */
  closeFile(): void {
    if (this.#file !== null) closeSync(this.#file.fd);
    this.#file = null;
  }

  #goToStart(segment: Segment): void {
    this.moveTo({ segment, at: SEGMENT_HEADER_BYTES }, this.#offset);
  }

  /** Whether the cursor is at the beginning of a segment that holds no byte of the stream. */
  #isEmpty(segment: Segment): boolean {
    if (this.#at !== SEGMENT_HEADER_BYTES) return false;
    const next = this.#log.segments.find((each) => each.number === segment.number + 1);
    const end = next?.base ?? (this.#log.segments.at(-1) === segment ? this.#log.ends : null);
    return end !== null && offsetIn(end, this.#stream) === offsetIn(segment.base, this.#stream);
  }

  /**
   * Whether the segment was dropped before it was opened. Segments in memory stay as long as
   * somebody reads them.
   */
  #isGone(segment: Segment): boolean {
    return (
      segment.memory === null &&
      this.#file?.segment !== segment &&
      !this.#log.segments.includes(segment)
    );
  }

  /**
   * @returns the stream's bytes from the next block; empty if the block holds only bytes of the
   *   other stream
   */
  #readBlock(segment: Segment, bytesMax: number): Uint8Array {
    const block = Buffer.allocUnsafe(Math.min(BLOCK_BYTES, segment.bytes - this.#at));
    const got =
      segment.memory?.copy(block, 0, this.#at, segment.bytes) ??
      readSync(this.#openFile(segment), block, 0, block.byteLength, this.#at);
    let at = 0;
    let taken = 0;
    while (at < got && taken < bytesMax) {
      if (this.#left === 0) {
        if (got - at < RECORD_HEADER_BYTES) break;
        this.#startRecord(block[at] ?? 0, block.readUInt32BE(at + 1));
        at += RECORD_HEADER_BYTES;
      } else if (!this.#isWanted) {
        at += this.#left;
        this.#left = 0;
      } else {
        const available = Math.min(this.#left, got - at);
        const skip = Math.min(available, Math.max(0, this.#target - this.#offset));
        const take = Math.min(available - skip, bytesMax - taken);
        // Moves the payloads together, over the headers between them.
        if (take > 0 && taken !== at + skip) block.copyWithin(taken, at + skip, at + skip + take);
        taken += take;
        at += skip + take;
        this.#left -= skip + take;
        this.#offset += skip + take;
      }
    }
    if (at === 0) throw new Error(`${segment.path} is damaged at byte ${this.#at}`);
    this.#at += at;
    return block.subarray(0, taken);
  }

  #startRecord(kind: number, length: number): void {
    if (!isRecordHeader(kind, length))
      throw new Error(`${this.#segment?.path ?? 'a log'} is damaged after byte ${this.#at}`);
    this.#left = length;
    this.#isWanted =
      kind === RECORD_STDOUT
        ? this.#stream !== 'stderr'
        : kind === RECORD_STDERR && this.#stream !== 'stdout';
  }

  #openFile(segment: Segment): number {
    if (this.#file?.segment === segment) return this.#file.fd;
    this.closeFile();
    const fd = openSync(segment.path, 'r');
    this.#file = { fd, segment };
    return fd;
  }
}
