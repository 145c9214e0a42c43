// A record is a line `crc32 of the JSON (8 hex digits) SPACE json NEWLINE`. So damage affects only single lines.
import { crc32 } from 'node:zlib';
import { NEWLINE } from '../../util/index.ts';
import type { JournalDamage } from './journal-interface.ts';

const HEADER_BYTES = 9;
const SPACE = 0x20;
/** A lost newline joins two records. At most this many places in a line are tried as the start of one. */
const SPLITS_MAX = 32;
const HEADER = /[0-9a-f]{8} (?=[{[])/g;
export const DAMAGE_LISTED_MAX = 100;

export interface JournalContent {
  readonly entries: readonly unknown[];
  readonly damage: readonly JournalDamage[];
  /** Number of bytes to keep. Behind them there is only an incomplete line. */
  readonly wholeBytes: number;
  /** True if the last record is complete except for its newline. */
  readonly endsOpen: boolean;
}

export function encodeEntry(entry: object): Uint8Array {
  const json = Buffer.from(JSON.stringify(entry), 'utf8');
  const line = Buffer.allocUnsafe(HEADER_BYTES + json.byteLength + 1);
  line.write(`${checksumOf(json)} `, 0, 'latin1');
  json.copy(line, HEADER_BYTES);
  line[line.byteLength - 1] = NEWLINE;
  return line;
}

/** Reads all records that are intact; never throws. */
export function decodeJournal(content: Uint8Array): JournalContent {
  const bytes = Buffer.from(content.buffer, content.byteOffset, content.byteLength);
  const entries: unknown[] = [];
  const damage: JournalDamage[] = [];
  let at = 0;
  for (let line = 1; at < bytes.byteLength; line += 1) {
    const newline = bytes.indexOf(NEWLINE, at);
    const end = newline < 0 ? bytes.byteLength : newline;
    const offset = at;
    const found = decodeLine(bytes.subarray(at, end));
    entries.push(...found.entries);
    if (newline < 0) {
      if (found.wholeBytes < end - offset)
        damage.push({ line, offset, bytes: end - offset, what: 'the last record is not whole' });
      return {
        entries,
        damage: cappedList(damage),
        wholeBytes: offset + found.wholeBytes,
        endsOpen: found.wholeBytes > 0,
      };
    }
    if (found.what !== null) damage.push({ line, offset, bytes: end + 1 - offset, what: found.what });
    at = end + 1;
  }
  return { entries, damage: cappedList(damage), wholeBytes: at, endsOpen: false };
}

interface DecodedLine {
  readonly entries: readonly unknown[];
  /** What is damaged; null if the line is one intact record. */
  readonly what: string | null;
  /** Position behind the last intact record of the line. */
  readonly wholeBytes: number;
}

/** Finds the intact records of a line: several if the newlines between them were lost. */
function decodeLine(line: Buffer): DecodedLine {
  const record = recordOf(line);
  if (record !== null) return { entries: [record.entry], what: null, wholeBytes: line.byteLength };
  const starts = [0];
  for (const match of line.toString('latin1').matchAll(HEADER)) {
    if (match.index > 0 && starts.length < SPLITS_MAX) starts.push(match.index);
  }
  const entries: unknown[] = [];
  let wholeBytes = 0;
  for (let index = 0; index < starts.length; index += 1) {
    const from = starts[index] ?? 0;
    const ends = [...starts.slice(index + 1).map((start) => start - 1), line.byteLength];
    const taken = ends.findIndex((end) => recordOf(line.subarray(from, end)) !== null);
    const end = ends[taken];
    if (end === undefined) continue;
    const whole = recordOf(line.subarray(from, end));
    if (whole !== null) entries.push(whole.entry);
    wholeBytes = end;
    index += taken;
  }
  const rest = entries.length === 0 ? '' : `; ${entries.length} of the records in it are whole`;
  return { entries, what: `a record does not match its checksum${rest}`, wholeBytes };
}

/** Null if the line is not exactly one intact record. */
function recordOf(line: Buffer): { readonly entry: unknown } | null {
  if (line.byteLength <= HEADER_BYTES || line[HEADER_BYTES - 1] !== SPACE) return null;
  const json = line.subarray(HEADER_BYTES);
  if (line.toString('latin1', 0, HEADER_BYTES - 1) !== checksumOf(json)) return null;
  try {
    const entry: unknown = JSON.parse(json.toString('utf8'));
    return { entry };
  } catch {
    // The checksum fits by accident. The caller reports the damage.
    return null;
  }
}

const checksumOf = (json: Uint8Array): string => crc32(json).toString(16).padStart(8, '0');

/** The first DAMAGE_LISTED_MAX entries. The last of them says how many more there are. */
function cappedList(damage: JournalDamage[]): readonly JournalDamage[] {
  const more = damage.length - DAMAGE_LISTED_MAX;
  const last = damage[DAMAGE_LISTED_MAX - 1];
  if (more <= 0 || last === undefined) return damage;
  return [...damage.slice(0, DAMAGE_LISTED_MAX - 1), { ...last, what: `${last.what}; ${more} more like it` }];
}
