// A record is a line `crc32 of the JSON (8 hex digits) SPACE json NEWLINE`. So damage affects only
// single lines.
import { crc32 } from 'node:zlib';
import { NEWLINE, parseJson } from '../../util/index.ts';

const HEADER_BYTES = 9;
/**
 * A lost newline joins two records. At most this many places in a line are tried as the start of
 * one.
 */
const SPLITS_MAX = 32;
const HEADER = /[0-9a-f]{8} (?=[{[])/g;
export const DAMAGE_LISTED_MAX = 100;

export interface JournalDamage {
  readonly line: number;
  readonly offset: number;
  readonly bytes: number;
  readonly what: string;
}

export function encodeEntry(entry: object): Uint8Array {
  const json = JSON.stringify(entry);
  return Buffer.from(`${checksumOf(json)} ${json}\n`);
}

/**
 * Reads all records that are intact; never throws. After `wholeBytes` there is only an incomplete
 * line. `lacksLastNewline` is true if the last record is complete except for its newline.
 */
export function decodeJournal(content: Uint8Array) {
  const bytes = Buffer.from(content.buffer, content.byteOffset, content.byteLength);
  const entries: unknown[] = [];
  const damage: JournalDamage[] = [];
  let at = 0;
  for (let line = 1; at < bytes.byteLength; line += 1) {
    const newline = bytes.indexOf(NEWLINE, at);
    const end = newline < 0 ? bytes.byteLength : newline;
    const found = decodeLine(bytes.subarray(at, end));
    entries.push(...found.entries);
    if (newline < 0) {
      const { wholeBytes } = found;
      if (wholeBytes < end - at)
        damage.push({ line, offset: at, bytes: end - at, what: 'the last record is not whole' });
      return {
        entries,
        damage: damage.slice(0, DAMAGE_LISTED_MAX),
        wholeBytes: at + wholeBytes,
        lacksLastNewline: wholeBytes > 0,
      };
    }
    if (found.what !== null)
      damage.push({ line, offset: at, bytes: end + 1 - at, what: found.what });
    at = end + 1;
  }
  return {
    entries,
    damage: damage.slice(0, DAMAGE_LISTED_MAX),
    wholeBytes: at,
    lacksLastNewline: false,
  };
}

/**
 * Finds the intact records of a line: several if the newlines between them were lost. `what` says
 * what is damaged, and `wholeBytes` where the last intact record ends.
 */
function decodeLine(line: Buffer): { entries: unknown[]; what: string | null; wholeBytes: number } {
  const record = recordOf(line);
  if (record !== undefined) return { entries: [record], what: null, wholeBytes: line.byteLength };
  const starts = [0];
  for (const match of line.toString('latin1').matchAll(HEADER)) {
    if (match.index > 0 && starts.length < SPLITS_MAX) starts.push(match.index);
  }
  const entries: unknown[] = [];
  let wholeBytes = 0;
  for (let index = 0; index < starts.length; index += 1) {
    const from = starts[index] ?? 0;
    // A record ends one byte before the next header: there its newline has been damaged.
    const ends = [...starts.slice(index + 1).map((start) => start - 1), line.byteLength];
    const endIndex = ends.findIndex((end) => recordOf(line.subarray(from, end)) !== undefined);
    const end = ends[endIndex];
    if (end === undefined) continue;
    entries.push(recordOf(line.subarray(from, end)));
    wholeBytes = end;
    index += endIndex;
  }
  const ofWholeRecords =
    entries.length === 0 ? '' : `; ${entries.length} of the records in it are whole`;
  return { entries, what: `a record does not match its checksum${ofWholeRecords}`, wholeBytes };
}

/** Undefined if the line is not exactly one intact record. */
function recordOf(line: Buffer): unknown {
  const json = line.subarray(HEADER_BYTES);
  return line.toString('latin1', 0, HEADER_BYTES) === `${checksumOf(json)} `
    ? parseJson(json.toString())
    : undefined;
}

const checksumOf = (json: Uint8Array | string): string => crc32(json).toString(16).padStart(8, '0');
