import {
  type DigestEntry,
  type MemberRecord,
  type MemberState,
  type RecordItem,
  MEMBER_MESSAGE_BYTES_MAX,
  RECORD_BYTES_MAX,
  RECORDS_PER_MESSAGE_MAX,
  TOMBSTONE_MS,
} from '../../../protocol/mesh/membership.ts';
import { bytesOfText } from '../../../util/index.ts';
import { pagesOf } from '../pages.ts';

/**
 * A member's description of itself. The member raises the record's `incarnation` to override all
 * that others have claimed about it, and its `version` with every change.
 */
export interface SignedRecord {
  readonly record: MemberRecord;
  readonly sig: string;
}

/** First line of the signed text, so that the signature is worthless in any other protocol. */
const SIGNING_CONTEXT = 'meshwork member record 1\n';

/**
 * The text that a member signs: JSON with sorted keys, so that equal records give the same text on
 * every node.
 */
export function recordText(record: MemberRecord): string {
  return SIGNING_CONTEXT + sortedJson(record);
}

function sortedJson(value: unknown): string {
  if (Array.isArray(value)) return `[${value.map(sortedJson).join(',')}]`;
  if (typeof value !== 'object' || value === null) return JSON.stringify(value);

  const fields = Object.entries(value)
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(([key, field]) => `${JSON.stringify(key)}:${sortedJson(field)}`);
  return `{${fields.join(',')}}`;
}

/** The length of `text` in UTF-8. Pure rules have no TextEncoder. */
export const utf8Bytes = (text: string): number => bytesOfText(text).length;

/**
 * Whether a record is small enough to be passed on. Its own node must not announce a larger one;
 * others ignore it.
 */
export function recordFits(record: MemberRecord): boolean {
  return utf8Bytes(recordText(record)) <= RECORD_BYTES_MAX;
}

type RecordVersion = Pick<MemberRecord, 'incarnation' | 'version'>;

export function isNewer(a: RecordVersion, b: RecordVersion): boolean {
  return (
    a.incarnation > b.incarnation || (a.incarnation === b.incarnation && a.version > b.version)
  );
}

/**
 * How long a member has been dead or left, in whole milliseconds for the wire; 0 for other states.
 */
export function ageForWire(state: MemberState, sinceMs: number, nowMs: number): number {
  if (state !== 'dead' && state !== 'left') return 0;
  return Math.min(Math.max(0, Math.round(nowMs - sinceMs)), TOMBSTONE_MS);
}

export function digestEntry(record: MemberRecord, state: MemberState, ageMs: number): DigestEntry {
  return {
    id: record.id,
    incarnation: record.incarnation,
    version: record.version,
    state,
    age_ms: ageMs,
  };
}

/**
 * Limit for the messages that answer one digest. The peer gets the remaining records after its next
 * digest.
 */
const RECORD_PAGES_MAX = 8;
const ENVELOPE_BYTES = 256;

/**
 * Splits records into messages within the limits of size and count. Drops what exceeds
 * `RECORD_PAGES_MAX` messages.
 */
export function pageRecords(items: readonly RecordItem[]): RecordItem[][] {
  const bytesMax = MEMBER_MESSAGE_BYTES_MAX - ENVELOPE_BYTES;
  return pagesOf(items, RECORDS_PER_MESSAGE_MAX, bytesMax).slice(0, RECORD_PAGES_MAX);
}
