// A segment is one file of an output log: a header with the offsets at which it begins, then
// records of the form `u8 kind | u32 length (big endian) | payload`. Each record is one write, so a
// crash can tear only the last one.
import { fstatSync, ftruncateSync, openSync, statSync } from 'node:fs';
import { closing, readAt, writeWhole } from '../../platform/files/descriptors.ts';

export const SEGMENT_HEADER_BYTES = 32;
export const RECORD_HEADER_BYTES = 5;
/** Largest payload of a record. No single read from a pipe returns more. */
const RECORD_BYTES_MAX = 1024 * 1024;

export const RECORD_STDOUT = 1;
export const RECORD_STDERR = 2;
/** The result as JSON; the last record of a log. */
export const RECORD_RESULT = 3;

const MAGIC = Buffer.from('mwlog001', 'latin1');
/** Where a segment's header has its base offsets, after MAGIC. */
const STDOUT_BASE_AT = 8;
const STDERR_BASE_AT = 16;
const SCAN_BYTES = 256 * 1024;

export interface Offsets {
  readonly stdout: number;
  readonly stderr: number;
}

export interface Segment {
  readonly number: number;
  readonly path: string;
  /** How many bytes of stdout and of stderr the command had written before this segment. */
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
  header.writeBigUInt64BE(BigInt(base.stdout), STDOUT_BASE_AT);
  header.writeBigUInt64BE(BigInt(base.stderr), STDERR_BASE_AT);
  return header;
}

export function encodeRecordHeader(kind: number, bytes: number): Buffer {
  const header = Buffer.allocUnsafe(RECORD_HEADER_BYTES);
  header[0] = kind;
  header.writeUInt32BE(bytes, 1);
  return header;
}

/**
 * Reads a segment's base offsets and its size. Null if the header is not valid. Throws errors of
 * the file system.
 */
export function readSegmentHeader(
  path: string,
): { readonly base: Offsets; readonly bytes: number } | null {
  const header = closing(openSync(path, 'r'), (fd) => readAt(fd, 0, SEGMENT_HEADER_BYTES));
  if (header.length < SEGMENT_HEADER_BYTES || !header.subarray(0, MAGIC.byteLength).equals(MAGIC))
    return null;
  const stdout = Number(header.readBigUInt64BE(STDOUT_BASE_AT));
  const stderr = Number(header.readBigUInt64BE(STDERR_BASE_AT));
  if (!Number.isSafeInteger(stdout) || !Number.isSafeInteger(stderr)) return null;
  return { base: { stdout, stderr }, bytes: statSync(path).size };
}

/**
 * Scans a segment's records. If the last one is incomplete, keeps its partial output and truncates
 * the file.
 */
export function repairSegment(
  fd: number,
  base: Offsets,
): { end: Offsets; bytes: number; result: string | null } {
  const { size } = fstatSync(fd);
  const end = { ...base };
  let at = SEGMENT_HEADER_BYTES;
  let result: string | null = null;
  // The bytes of the file from `at` on, as far as they were read. One read covers many short
  // records.
  let ahead: Buffer = Buffer.alloc(0);
  while (result === null) {
    if (ahead.length < RECORD_HEADER_BYTES) ahead = readAt(fd, at, Math.min(SCAN_BYTES, size - at));
    if (ahead.length < RECORD_HEADER_BYTES) break;
    const kind = ahead.readUInt8(0);
    const length = ahead.readUInt32BE(1);
    if (!isRecordHeader(kind, length)) break;
    const available = Math.min(length, size - at - RECORD_HEADER_BYTES);
    if (available < length) {
      if (kind === RECORD_RESULT || available === 0) break;
      writeWhole(fd, encodeRecordHeader(kind, available), at);
    }
    if (kind === RECORD_RESULT)
      result = readAt(fd, at + RECORD_HEADER_BYTES, length).toString('utf8');
    else end[kind === RECORD_STDOUT ? 'stdout' : 'stderr'] += available;
    at += RECORD_HEADER_BYTES + available;
    ahead = ahead.subarray(RECORD_HEADER_BYTES + available);
  }
  if (at < size) ftruncateSync(fd, at);
  return { end, bytes: at, result };
}

export const isRecordHeader = (kind: number, length: number): boolean =>
  kind >= RECORD_STDOUT && kind <= RECORD_RESULT && length > 0 && length <= RECORD_BYTES_MAX;
