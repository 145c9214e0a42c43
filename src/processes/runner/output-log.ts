import {
  closeSync,
  ftruncateSync,
  mkdirSync,
  openSync,
  readdirSync,
  rmSync,
  unlinkSync,
  writevSync,
} from 'node:fs';
import path from 'node:path';
import { assert, type Logger, messageOf, tryOrWarn } from '../../util/index.ts';
import { ifThere } from '../../platform/files/if-there.ts';
import { makeRoom, RoomAhead } from '../../platform/storage/room.ts';
import type { LogStream } from '../../protocol/jobs/job-query.ts';
import {
  encodeRecordHeader,
  encodeSegmentHeader,
  repairSegment,
  type Offsets,
  readSegmentHeader,
  RECORD_HEADER_BYTES,
  RECORD_RESULT,
  RECORD_STDERR,
  RECORD_STDOUT,
  type Segment,
  SEGMENT_HEADER_BYTES,
  segmentName,
  segmentNumber,
} from './log-segment.ts';
import { closing } from '../../platform/files/descriptors.ts';

const SEGMENT_BYTES_MIN = 64 * 1024;
/**
 * Segment size for a log with the default size limit. To find an offset, one segment is searched.
 */
const SEGMENT_BYTES_USUAL = 4 * 1024 * 1024;
/**
 * A full log drops whole segments from its middle, so one drop loses at most 1/SEGMENTS_MIN of its
 * size limit.
 */
const SEGMENTS_MIN = 16;
const SEGMENTS_MAX = 1024;

/** The first bytes of each log may use the disk's reserve, if no old output can make room. */
const FIRST_BYTES = 64 * 1024;

export type OutputStream = 'stdout' | 'stderr';

export interface Place {
  readonly segment: Segment;
  /** Position of the record's header in the segment's file. */
  readonly at: number;
}

export interface LogFollower {
  /** `chunk` is not changed later, so it may be kept. */
  appended(stream: OutputStream, chunk: Uint8Array, place: Place): void;
  ended(): void;
}

/** Whether nobody needs the bytes before these offsets any more. */
type MayDrop = (end: Offsets) => boolean;

/** The offset in one stream; for `merged`, the sum of both. */
export const offsetIn = (offsets: Offsets, stream: LogStream): number =>
  stream === 'merged' ? offsets.stdout + offsets.stderr : offsets[stream];

/**
 * The output of an attempt: an append-only log on the disk, in segments, with the result as its
 * last record. If the log is full, it drops segments from its middle, unless `mayDrop` forbids
 * that. Offsets still count the dropped bytes. If the disk refuses output, the log keeps it in
 * memory for readers that must not miss it. It is never fsynced, so a power cut may lose its end.
 */
export class OutputLog {
  readonly folder: string;
  readonly followers = new Set<LogFollower>();
  readonly #bytesMax: number;
  readonly #segmentBytes: number;
  readonly #log: Logger;
  readonly #mayDrop: MayDrop;
  readonly #room: RoomAhead;
  readonly segments: Segment[] = [];
  /** How many bytes of stdout and of stderr have been appended, also those that were dropped since. */
  ends: Offsets = { stdout: 0, stderr: 0 };
  #diskBytes = 0;
  #fd: number | null = null;
  isEnded = false;
  /**
   * True after the disk refused output. Everything since then is in memory, for as long as a reader
   * needs it.
   */
  isInMemory: boolean;

  /**
   * @param bytesMax limit of the size on disk; what `mayDrop` wants kept may exceed it. 0: all
   *   stays in memory
   */
  constructor(folder: string, bytesMax: number, mayDrop: MayDrop, log: Logger) {
    this.folder = folder;
    this.#bytesMax = bytesMax;
    this.isInMemory = bytesMax === 0;
    const usual = Math.min(SEGMENT_BYTES_USUAL, Math.floor(bytesMax / SEGMENTS_MIN));
    this.#segmentBytes = Math.max(SEGMENT_BYTES_MIN, usual, Math.floor(bytesMax / SEGMENTS_MAX));
    this.#mayDrop = mayDrop;
    this.#room = new RoomAhead(path.dirname(folder));
    this.#log = log;
  }

  /**
   * Loads a log from the disk, and repairs a torn end. Null if there is none; `result` is null if
   * it holds none.
   */
  static load(
    folder: string,
    bytesMax: number,
    log: Logger,
  ): { output: OutputLog; result: string | null } | null {
    const names = ifThere(() => readdirSync(folder));
    if (names === null) return null;
    const numbers = names.flatMap((name) => segmentNumber(name) ?? []).sort((a, b) => a - b);
    const output = new OutputLog(folder, bytesMax, () => true, log);
    return { output, result: output.#load(numbers) };
  }

  /** Adds output, in memory if the disk refuses it, and passes it on to readers that follow. */
  append(stream: OutputStream, chunk: Uint8Array): void {
    assert(!this.isEnded, 'output after the result');
    const kind = stream === 'stdout' ? RECORD_STDOUT : RECORD_STDERR;
    const onDisk = this.isInMemory ? null : this.#writeToDisk(kind, chunk);
    const place = onDisk ?? this.#writeToMemory(kind, chunk);
    this.ends = { ...this.ends, [stream]: this.ends[stream] + chunk.byteLength };
    for (const follower of this.followers) follower.appended(stream, chunk, place);
  }

  /**
   * Writes the result as the last record, which often fits even on a full disk. Otherwise it stays
   * in memory.
   */
  end(result: string): void {
    if (this.isEnded) return;
    const payload = Buffer.from(result, 'utf8');
    if (this.#writeToDisk(RECORD_RESULT, payload) === null)
      this.#writeToMemory(RECORD_RESULT, payload);
    this.isEnded = true;
    this.#closeFile();
    for (const follower of this.followers) follower.ended();
  }

  /**
   * Drops middle segments while the log exceeds its size limit.
   * @param mayDrop overrides the constructor's
   */
  trim(mayDrop: MayDrop = this.#mayDrop): void {
    const headCount = this.#headCount();
    while (this.#diskBytes > this.#bytesMax) {
      const afterHead = this.segments[headCount];
      const following = this.segments[headCount + 1];
      if (afterHead === undefined || following === undefined || afterHead.memory !== null) return;
      if (!mayDrop(following.base) || !this.#removeFile(afterHead.path)) return;

      this.segments.splice(headCount, 1);
      this.#diskBytes -= afterHead.bytes;
    }
  }

  /** @returns whether the file is gone */
  #removeFile(file: string): boolean {
    const remove = (): boolean => {
      ifThere(() => unlinkSync(file));
      return true;
    };
    return tryOrWarn(this.#log, 'cannot drop output', { file }, remove) ?? false;
  }

  /**
   * How many segments form the head, which is never dropped: about half of the size limit, and at
   * least one.
   */
  #headCount(): number {
    let bytes = 0;
    let count = 0;
    for (const segment of this.segments) {
      // The head ends at the first gap.
      if (segment.number !== count || segment.memory !== null) break;
      bytes += segment.bytes;
      if (count > 0 && bytes > this.#bytesMax / 2) break;
      count += 1;
    }
    return count;
  }

  #writeToMemory(kind: number, payload: Uint8Array): Place {
    const size = RECORD_HEADER_BYTES + payload.byteLength;
    const segment = this.#memorySegmentWithRoom(size);
    const at = segment.bytes;
    segment.memory?.set(encodeRecordHeader(kind, payload.byteLength), at);
    segment.memory?.set(payload, at + RECORD_HEADER_BYTES);
    segment.bytes += size;

    this.#trimMemory();
    return { segment, at };
  }

  /** The newest segment if it is in memory and has room for so many bytes; else a new one. */
  #memorySegmentWithRoom(size: number): Segment {
    const newest = this.segments.at(-1);
    const capacity = newest?.memory?.byteLength ?? 0;
    if (newest !== undefined && newest.bytes + size <= capacity) return newest;

    const segment = {
      number: (newest?.number ?? -1) + 1,
      path: 'memory',
      base: this.ends,
      bytes: SEGMENT_HEADER_BYTES,
      memory: Buffer.allocUnsafe(Math.max(SEGMENT_BYTES_MIN, SEGMENT_HEADER_BYTES + size)),
    };
    this.segments.push(segment);
    return segment;
  }

  /** Drops segments that the disk refused and no reader needs. The newest one stays. */
  #trimMemory(): void {
    for (;;) {
      const first = this.segments.findIndex((each) => each.memory !== null);
      const after = this.segments[first + 1];
      if (first < 0 || after === undefined || !this.#mayDrop(after.base)) return;
      this.segments.splice(first, 1);
    }
  }

  /** @returns null if the disk refuses the record; later output then stays in memory */
  #writeToDisk(kind: number, payload: Uint8Array): Place | null {
    let segment = this.segments.at(-1);
    let sizeBefore: number | null = null;
    try {
      if (kind !== RECORD_RESULT) this.#checkDiskSpace(payload.byteLength);
      if (segment === undefined || this.#fd === null || segment.bytes >= this.#segmentBytes) {
        segment = this.#startSegment();
      }
      const fd = this.#fd;
      assert(fd !== null, 'a segment without its file');
      sizeBefore = segment.bytes;
      const size = RECORD_HEADER_BYTES + payload.byteLength;
      const written = writevSync(fd, [encodeRecordHeader(kind, payload.byteLength), payload]);
      if (written !== size) throw new Error(`the disk took ${written} of ${size} bytes`);
      segment.bytes += size;
      this.#diskBytes += size;
      return { segment, at: sizeBefore };
    } catch (error) {
      this.#fallBackToMemory(error, sizeBefore);
      return null;
    }
  }

  #checkDiskSpace(bytes: number): void {
    const fits = this.#diskBytes + bytes <= FIRST_BYTES || this.#room.take(bytes);
    if (!fits) throw new Error('the disk has only its reserve left');
  }

  #startSegment(): Segment {
    const number = (this.segments.at(-1)?.number ?? -1) + 1;
    this.#closeFile();
    const isFirstFile = this.#diskBytes === 0;
    if (isFirstFile) {
      mkdirSync(this.folder, { recursive: true, mode: 0o700 });
      makeRoom(this.folder, FIRST_BYTES);
    }
    const file = path.join(this.folder, segmentName(number));
    this.#fd = createSegmentFile(file, this.ends);

    const segment = {
      number,
      path: file,
      base: this.ends,
      bytes: SEGMENT_HEADER_BYTES,
      memory: null,
    };
    this.segments.push(segment);
    this.#diskBytes += SEGMENT_HEADER_BYTES;
    this.trim();
    return segment;
  }

  /** Called when the disk refused a record: cuts it off, and keeps later output in memory. */
  #fallBackToMemory(error: unknown, sizeBefore: number | null): void {
    this.isInMemory = true;
    const fd = this.#fd;
    const folder = this.folder;
    this.#log.warn('output is not kept: the disk does not take it', {
      folder,
      error: messageOf(error),
    });
    // If this fails, loading the log will cut off what follows the last whole record.
    if (fd !== null && sizeBefore !== null)
      tryOrWarn(this.#log, 'cannot cut a torn record off', { folder }, () =>
        ftruncateSync(fd, sizeBefore),
      );
    this.#closeFile();
  }

  #closeFile(): void {
    const fd = this.#fd;
    this.#fd = null;
    if (fd !== null)
      tryOrWarn(this.#log, 'cannot close a log', { folder: this.folder }, () => closeSync(fd));
  }

  /**
   * Reads the headers of these segments, and mends the last one.
   * @returns the result, null if there is none
   */
  #load(numbers: readonly number[]): string | null {
    for (const number of numbers) {
      const file = path.join(this.folder, segmentName(number));
      const header = readSegmentHeader(file);
      // Only the newest segment can lack its header, if its writer died while starting it.
      if (header === null && number === numbers.at(-1)) unlinkSync(file);
      if (header === null) continue;
      this.segments.push({ number, path: file, ...header, memory: null });
      this.#diskBytes += header.bytes;
    }
    const last = this.segments.at(-1);
    if (last === undefined) return null;
    const repaired = closing(openSync(last.path, 'r+'), (fd) => repairSegment(fd, last.base));
    last.bytes = repaired.bytes;
    this.ends = repaired.end;
    // A log without a result stays open, so that `end` can add one in a new segment. Its writer is
    // dead, so nobody else appends.
    this.isEnded = repaired.result !== null;
    return repaired.result;
  }
}

/**
 * Makes a segment's file with its whole header, or throws and leaves no file.
 * @returns the open file
 */
function createSegmentFile(file: string, base: Offsets): number {
  const fd = openSync(file, 'ax', 0o600);
  try {
    const written = writevSync(fd, [encodeSegmentHeader(base)]);
    if (written !== SEGMENT_HEADER_BYTES) throw new Error('the disk took half a header');
    return fd;
  } catch (error) {
    closeSync(fd);
    unlinkSync(file);
    throw error;
  }
}

export function removeOutputLog(folder: string, log: Logger): void {
  tryOrWarn(log, 'cannot remove a log', { folder }, () =>
    rmSync(folder, { recursive: true, force: true }),
  );
}
