// Identifiers with a type for each kind, so that none is mistaken for another. Text is checked
// where it comes in.
declare const brand: unique symbol;
export type Branded<K extends string> = string & { readonly [brand]: K };

/**
 * base32 (RFC 4648, lower case, no padding) of the SHA-256 of a node's SubjectPublicKeyInfo: 52
 * characters.
 */
export type NodeId = Branded<'NodeId'>;
/** base32 of the SHA-256 of a mesh's signed genesis grant: 52 characters. */
export type MeshId = Branded<'MeshId'>;
/**
 * Names a job. 26 characters in Crockford base32, like a ULID: 48 bits of milliseconds and 80
 * random bits.
 */
export type JobId = Branded<'JobId'>;
/** Names a slot that an executor granted. */
export type LeaseId = Branded<'LeaseId'>;
/** Names an invitation: 13 base32 characters. Unlike the invitation's secret it is public. */
export type InviteId = Branded<'InviteId'>;

/** How much of a node's id messages show. */
export const ID_CHARS_SHOWN = 8;
/**
 * How many characters of a job's id are shown. They tell jobs of one millisecond apart, and
 * commands accept them.
 */
export const JOB_ID_CHARS = 14;
export const NODE_NAME_CHARS_MAX = 63;
export const NODE_ID_PREFIX_CHARS_MIN = 4;

const HASH_ID = /^[a-z2-7]{52}$/;
const JOB_ID = /^[0-9A-HJKMNP-TV-Z]{26}$/;
const SHORT_ID = /^[a-z2-7]{13,52}$/;
const NODE_NAME = /^[A-Za-z0-9._-]{1,63}$/;

export const isNodeId = (text: string): text is NodeId => HASH_ID.test(text);
export const isMeshId = (text: string): text is MeshId => HASH_ID.test(text);
export const isJobId = (text: string): text is JobId => JOB_ID.test(text);
export const isLeaseId = (text: string): text is LeaseId => SHORT_ID.test(text);
export const isInviteId = (text: string): text is InviteId => SHORT_ID.test(text);
export const isNodeName = (text: string): boolean => NODE_NAME.test(text);

export interface AttemptKey {
  readonly job: JobId;
  readonly attempt: number;
}

export const attemptKey = ({ job, attempt }: AttemptKey): AttemptKey => ({ job, attempt });
/** The key as text, for maps and for the names of an attempt's files and control group. */
export const attemptName = ({ job, attempt }: AttemptKey): string => `${job}.${attempt}`;

/** The reverse of `attemptName`; null for any other name. */
export function parseAttemptName(name: string): AttemptKey | null {
  const [job = '', digits = '', rest] = name.split('.');
  if (rest !== undefined || !isJobId(job) || !/^[1-9]\d{0,3}$/.test(digits)) return null;
  return { job, attempt: Number(digits) };
}

export const ULID_ALPHABET = '0123456789ABCDEFGHJKMNPQRSTVWXYZ';

/** Ids sort by `wallMs`, milliseconds since 1970. `random` has at least 16 bytes. */
export function makeJobId(wallMs: number, random: Uint8Array): JobId {
  const timeDigits = [...Math.floor(wallMs).toString(32).padStart(10, '0')].map((digit) =>
    Number.parseInt(digit, 32),
  );
  const randomDigits = Array.from({ length: 16 }, (_, at) => random[at] ?? 0);
  return [...timeDigits, ...randomDigits]
    .map((value) => ULID_ALPHABET[value % 32])
    .join('') as JobId;
}

export const BASE32_ALPHABET = 'abcdefghijklmnopqrstuvwxyz234567';

/** RFC 4648, in lower case and without padding. */
export const base32 = (bytes: Uint8Array): string => encodeBits(bytes, BASE32_ALPHABET);

/** Encodes in base32 or base64url, as the alphabet says, without padding. */
export function encodeBits(bytes: Iterable<number>, alphabet: string): string {
  const bitsPerChar = Math.log2(alphabet.length);
  let text = '';
  let bits = 0;
  let value = 0;
  for (const byte of bytes) {
    value = (value << 8) | byte;
    bits += 8;
    while (bits >= bitsPerChar) {
      bits -= bitsPerChar;
      text += alphabet.charAt(value >>> bits);
      value &= (1 << bits) - 1;
    }
  }
  if (bits > 0) text += alphabet.charAt(value << (bitsPerChar - bits));
  return text;
}
