import { closeSync, openSync, readSync } from 'node:fs';
import type { LogStream } from '../../protocol/jobs/job-query.ts';
import {
  isRecordHeader,
  RECORD_HEADER_BYTES,
  RECORD_STDERR,
  RECORD_STDOUT,
  type Segment,
  SEGMENT_HEADER_BYTES,
} from './log-segment.ts';
import { offsetIn, type OutputLog, type Place } from './output-log.ts';

const BLOCK_BYTES = 256 * 1024;

type CursorRead =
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
  /** The offset in the stream that belongs to the position in the file. */
  #offset: number;
  /** A cursor begins at the start of a segment, and skips the bytes before this offset. */
  #startOffset: number;
  #segment: Segment | null = null;
  /** The position in the segment's file: at a record's header, or in its payload. */
  #at = 0;
  /** What is left of the present record's payload; 0 at a header. */
  #recordBytesLeft = 0;
  #isRecordWanted = false;
  #file: { readonly fd: number; readonly segment: Segment } | null = null;

  /** @param offset at most the end of the log */
  constructor(log: OutputLog, stream: LogStream, offset: number) {
    this.#log = log;
    this.#stream = stream;
    this.#startOffset = offset;
    const first =
      log.segments.findLast((each) => offsetIn(each.base, stream) <= offset) ??
      log.segments[0] ??
      null;
    this.#offset = first === null ? 0 : offsetIn(first.base, stream);
    if (first !== null) this.#goToStart(first);
  }

  get offset(): number {
    return Math.max(this.#offset, this.#startOffset);
  }

  /** Moves the cursor to a record's header, such as that of the record that was just written. */
  moveTo(place: Place, offset: number): void {
    this.#segment = place.segment;
    this.#at = place.at;
    this.#recordBytesLeft = 0;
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

      const hasMore =
        this.#at < segment.bytes && !this.#holdsNoneOfStream(segment) && !this.#isGone(segment);
      const read = hasMore ? this.#readBlock(segment, bytesMax) : this.#leaveSegment(segment);
      if (read !== null) return read;
    }
  }

  /** Goes on to the next segment. Null if there is one, and no wanted bytes were dropped before it. */
  #leaveSegment(segment: Segment): CursorRead | null {
    const next = this.#log.segments.find((each) => each.number > segment.number);
    if (next === undefined) {
      this.#at = Math.max(this.#at, segment.bytes);
      return { kind: 'tail' };
    }

    const offsetBefore = this.#offset;
    this.#goToStart(next);
    this.#offset = offsetIn(next.base, this.#stream);
    const hasMissedBytes = this.#offset !== offsetBefore && this.#offset > this.#startOffset;
    return hasMissedBytes ? { kind: 'gap', to: this.#offset } : null;
  }

  /** Closes the segment's file. The next `read` opens it again. */
  closeFile(): void {
    if (this.#file !== null) closeSync(this.#file.fd);
    this.#file = null;
  }

  #goToStart(segment: Segment): void {
    this.moveTo({ segment, at: SEGMENT_HEADER_BYTES }, this.#offset);
  }

  #holdsNoneOfStream(segment: Segment): boolean {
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

  /** The stream's bytes from the next block of the file; null if the block holds none. */
  #readBlock(segment: Segment, bytesMax: number): CursorRead | null {
    const buffer = Buffer.allocUnsafe(Math.min(BLOCK_BYTES, segment.bytes - this.#at));
    const size =
      segment.memory?.copy(buffer, 0, this.#at, segment.bytes) ??
      readSync(this.#openFile(segment), buffer, 0, buffer.byteLength, this.#at);

    const { bytes, passedBytes } = this.#extractPayloads(buffer.subarray(0, size), bytesMax);
    if (passedBytes === 0) throw new Error(`${segment.path} is damaged at byte ${this.#at}`);
    this.#at += passedBytes;
    return bytes.byteLength > 0 ? { kind: 'bytes', bytes } : null;
  }

  /**
   * Moves the stream's payloads together at the start of the block, over all that lies between them.
   * @returns these bytes, and how far that has led in the file
   */
  #extractPayloads(block: Buffer, bytesMax: number): { bytes: Buffer; passedBytes: number } {
    let at = 0;
    let takenBytes = 0;
    while (at < block.length && takenBytes < bytesMax) {
      if (this.#recordBytesLeft === 0) {
        if (block.length - at < RECORD_HEADER_BYTES) break;
        this.#startRecord(block[at] ?? 0, block.readUInt32BE(at + 1));
        at += RECORD_HEADER_BYTES;
      } else if (!this.#isRecordWanted) {
        at += this.#recordBytesLeft;
        this.#recordBytesLeft = 0;
      } else {
        const available = Math.min(this.#recordBytesLeft, block.length - at);
        const skip = Math.min(available, Math.max(0, this.#startOffset - this.#offset));
        const take = Math.min(available - skip, bytesMax - takenBytes);
        const from = at + skip;
        if (take > 0 && takenBytes !== from) block.copyWithin(takenBytes, from, from + take);

        takenBytes += take;
        at = from + take;
        this.#recordBytesLeft -= skip + take;
        this.#offset += skip + take;
      }
    }
    return { bytes: block.subarray(0, takenBytes), passedBytes: at };
  }

  #startRecord(kind: number, length: number): void {
    if (!isRecordHeader(kind, length))
      throw new Error(`${this.#segment?.path ?? 'a log'} is damaged after byte ${this.#at}`);
    this.#recordBytesLeft = length;
    this.#isRecordWanted =
      (kind === RECORD_STDOUT && this.#stream !== 'stderr') ||
      (kind === RECORD_STDERR && this.#stream !== 'stdout');
  }

  #openFile(segment: Segment): number {
    if (this.#file?.segment === segment) return this.#file.fd;
    this.closeFile();
    const fd = openSync(segment.path, 'r');
    this.#file = { fd, segment };
    return fd;
  }
}
