// A segment is one file of an output log: a header with the offsets at which it begins, then records of the form `u8
// kind | u32 length (big endian) | payload`. One call writes each, so only the last one can be torn, by a crash.
import { closeSync, fstatSync, ftruncateSync, openSync, readSync, writeSync } from 'node:fs';

export const SEGMENT_HEADER_BYTES = 32;
export const RECORD_HEADER_BYTES = 5;
/** No pipe gives more at once. */
export const RECORD_BYTES_MAX = 1024 * 1024;

export const RECORD_STDOUT = 1;
export const RECORD_STDERR = 2;
/** The result as JSON; the last record of a log. */
export const RECORD_RESULT = 3;

const MAGIC = Buffer.from('mwlog001', 'latin1');
const SCAN_BYTES = 256 * 1024;

export interface Offsets {
  readonly stdout: number;
  readonly stderr: number;
}

export interface Segment {
  readonly number: number;
  readonly path: string;
  readonly base: Offsets;
  /** Size of the file up to its last whole record. */
  bytes: number;
  /** The contents of the file if the disk refused them; null if they are on the disk. */
  memory: Buffer | null;
}

export const segmentName = (number: number): string => `${String(number).padStart(6, '0')}.log`;

export function segmentNumber(name: string): number | null {
  const digits = /^(\d{6,12})\.log$/.exec(name)?.[1];
  return digits === undefined ? null : Number(digits);
}

export function encodeSegmentHeader(base: Offsets): Buffer {
  const header = Buffer.alloc(SEGMENT_HEADER_BYTES);
  MAGIC.copy(header);
  header.writeBigUInt64BE(BigInt(base.stdout), 8);
  header.writeBigUInt64BE(BigInt(base.stderr), 16);
  return header;
}

export function encodeRecordHeader(kind: number, bytes: number): Buffer {
  const header = Buffer.allocUnsafe(RECORD_HEADER_BYTES);
  header[0] = kind;
  header.writeUInt32BE(bytes, 1);
  return header;
}

/** Also returns the file's size. Null if the file does not begin like a segment. Throws errors of the file system. */
export function readSegmentHeader(path: string): { readonly base: Offsets; readonly bytes: number } | null {
  const fd = openSync(path, 'r');
  try {
    const header = Buffer.alloc(SEGMENT_HEADER_BYTES);
    if (readSync(fd, header, 0, SEGMENT_HEADER_BYTES, 0) < SEGMENT_HEADER_BYTES) return null;
    if (!header.subarray(0, MAGIC.byteLength).equals(MAGIC)) return null;
    const [stdout, stderr] = [Number(header.readBigUInt64BE(8)), Number(header.readBigUInt64BE(16))];
    if (!Number.isSafeInteger(stdout) || !Number.isSafeInteger(stderr)) return null;
    return { base: { stdout, stderr }, bytes: fstatSync(fd).size };
  } finally {
    closeSync(fd);
  }
}

export interface SegmentTail {
  readonly end: Offsets;
  /** Size of the file up to its last whole record. */
  readonly bytes: number;
  readonly result: string | null;
}

/** Reads a segment's records. If the last one is torn, keeps the output that it has and truncates the file there. */
export function mendSegment(path: string, base: Offsets): SegmentTail {
  const fd = openSync(path, 'r+');
  try {
    const size = fstatSync(fd).size;
    const header = Buffer.alloc(RECORD_HEADER_BYTES);
    const ends = { ...base };
    let at = SEGMENT_HEADER_BYTES;
    let result: string | null = null;
    const block = { bytes: Buffer.alloc(0), from: 0 };
    while (at + RECORD_HEADER_BYTES <= size && result === null) {
      const [kind, length] = readRecordHeader(fd, at, size, block);
      const isOutput = kind === RECORD_STDOUT || kind === RECORD_STDERR;
      if ((!isOutput && kind !== RECORD_RESULT) || length === 0 || length > RECORD_BYTES_MAX) break;
      const there = Math.min(length, size - at - RECORD_HEADER_BYTES);
      if (there < length) {
        if (!isOutput || there === 0) break;
        header[0] = kind;
        header.writeUInt32BE(there, 1);
        writeSync(fd, header, 0, RECORD_HEADER_BYTES, at);
      }
      if (kind === RECORD_STDOUT) ends.stdout += there;
      else if (kind === RECORD_STDERR) ends.stderr += there;
      else {
        const text = Buffer.alloc(length);
        readSync(fd, text, 0, length, at + RECORD_HEADER_BYTES);
        result = text.toString('utf8');
      }
      at += RECORD_HEADER_BYTES + there;
    }
    if (at < size) ftruncateSync(fd, at);
    return { end: ends, bytes: at, result };
  } finally {
    closeSync(fd);
  }
}

/** Reads a record's kind and length, both 0 if the file ends before. `block` buffers a part of the file for this. */
function readRecordHeader(
  fd: number,
  at: number,
  size: number,
  block: { bytes: Buffer; from: number },
): readonly [number, number] {
  let into = at - block.from;
  if (into < 0 || into + RECORD_HEADER_BYTES > block.bytes.byteLength) {
    const bytes = Buffer.allocUnsafe(Math.min(SCAN_BYTES, size - at));
    block.bytes = bytes.subarray(0, readSync(fd, bytes, 0, bytes.byteLength, at));
    block.from = at;
    into = 0;
  }
  if (block.bytes.byteLength < into + RECORD_HEADER_BYTES) return [0, 0];
  return [block.bytes[into] ?? 0, block.bytes.readUInt32BE(into + 1)];
}
