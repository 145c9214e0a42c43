import { markAsRead } from '../../platform/storage/kept-output.ts';
import { messageOf } from '../../util/index.ts';
import { LogCursor } from './log-cursor.ts';
import {
  type LogFollower,
  offsetIn,
  type OutputLog,
  type OutputStream,
  type Place,
} from './output-log.ts';
import type { LogStream } from '../../protocol/jobs/job-query.ts';
import type { ReadEnd, RunnerRead } from '../../protocol/runner.ts';
import type { OutgoingStream, StreamMux } from '../../protocol/streams/stream-mux.ts';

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

interface ReaderHandlers {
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
  readonly #untilOffset: number;
  #firstOffset: number;
  #sentBytes = 0;
  #sentAtMs = 0;
  /** The offset to read on from; set once the stream has been ended. */
  #nextOffset: number | null = null;
  /** All that the log has was sent, so that new output can go straight to the stream. */
  #isCaughtUp = false;
  #isSending = false;
  #isDone = false;

  constructor(log: OutputLog, mux: StreamMux, order: ReadOrder, handlers: ReaderHandlers) {
    const { stream, offset, follow } = order;
    this.stream = stream;
    this.#log = log;
    this.#handlers = handlers;
    // A read ends at the offset `until`, or else at the log's present end, unless it is to `follow`
    // new output.
    this.#untilOffset =
      order.until ?? (follow ? Number.POSITIVE_INFINITY : offsetIn(log.ends, stream));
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
  get sentOffset(): number {
    return this.#firstOffset + this.#sentBytes;
  }

  /**
   * Sends new output at once if the reader has caught up. If too much is queued, it is read from
   * the disk later.
   */
  appended(stream: OutputStream, chunk: Uint8Array, place: Place): void {
    if (!this.#isCaughtUp || this.#isDone) return;
    if (this.stream !== 'merged' && this.stream !== stream) return;

    const chunkOffset = offsetIn(this.#log.ends, this.stream) - chunk.byteLength;
    const isBulk = this.#isBulkOutput();
    if (!isBulk && this.#outgoing.queuedBytes < QUEUED_BYTES_MAX) {
      this.#cursor.advanceTo(chunkOffset + chunk.byteLength);
      this.#outgoing.write(chunk);
      return;
    }

    this.#isCaughtUp = false;
    this.#cursor.moveTo(place, chunkOffset);
    if (isBulk) setTimeout(() => this.#sendBacklog(), BULK_PAUSE_MS);
  }

  #isBulkOutput(): boolean {
    const followsClosely = performance.now() - this.#sentAtMs < BULK_PAUSE_MS;
    return followsClosely && this.#sentBytes >= BULK_AFTER_BYTES && !this.#log.isInMemory;
  }

  ended(): void {
    if (this.#isCaughtUp) this.#endStream(this.#cursor.offset);
    else this.#sendBacklog();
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
    this.#sendBacklog();
  }

  #onSent(bytes: number): void {
    this.#sentBytes += bytes;
    this.#sentAtMs = performance.now();
    this.#sendBacklog();
    this.#handlers.onProgress?.();
  }

  #sendBacklog(): void {
    if (this.#isSending || this.#isCaughtUp) return;
    this.#isSending = true;
    try {
      while (this.#mayReadOn && this.#outgoing.queuedBytes === 0) this.#sendNext();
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

  get #mayReadOn(): boolean {
    return !this.#isDone && !this.#isCaughtUp && this.#nextOffset === null;
  }

  #sendNext(): void {
    const bytesLeft = this.#untilOffset - this.#cursor.offset;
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
    const followsNewOutput = !Number.isFinite(this.#untilOffset);
    if (this.#log.isEnded || !followsNewOutput) this.#endStream(this.#cursor.offset);
    else this.#isCaughtUp = true;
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
    const offsetIfUncut = this.#nextOffset ?? this.sentOffset;
    const ended = this.#log.isEnded && offsetIfUncut >= offsetIn(this.#log.ends, this.stream);
    const nextOffset = cutBy === null ? offsetIfUncut : this.sentOffset;
    const hasGotAll = ended && cutBy === null && this.#firstOffset === 0;
    if (hasGotAll && nextOffset > 0) markAsRead(this.#log.folder);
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
