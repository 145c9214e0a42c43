import { z } from 'zod';
import {
  type InviteId,
  type MeshId,
  type NodeId,
  type Result,
  assert,
  base32,
  BASE32_ALPHABET,
  encodeBits,
  err,
  isInviteId,
  isMeshId,
  isNodeId,
  ok,
} from '../../util/index.ts';
import { nodeIdSchema, ROLES, statementSchema, type Role } from './trust.ts';
import type { MemberAddress } from './membership.ts';

/** This many trust statements (trust.ts) fit into one frame of 1 MiB. Gossip brings the rest. */
export const PAIR_STATEMENTS_MAX = 512;
export const PAIR_PEERS_MAX = 64;

export const INVITE_SECRET_BYTES = 16;
export const INVITE_ID_BYTES = 8;
export const TOKEN_ADDRESSES_MAX = 8;
const TOKEN_CHARS_MAX = 2048;
const HASH_BYTES = 32;
const HOST_BYTES_MAX = 253;
const CHECKSUM_BYTES = 4;
const TOKEN_VERSION = 1;
const TOKEN_PREFIX = `mw${TOKEN_VERSION}`;
const HOST = /^[A-Za-z0-9._:%-]+$/;

/** The content of an invitation token. It is a secret, because whoever has it can join once. */
export interface InviteToken {
  readonly mesh: MeshId;
  /** The joiner sends nothing to a node with another id. */
  readonly inviter: NodeId;
  readonly invite: InviteId;
  readonly secret: Uint8Array;
  readonly addresses: readonly MemberAddress[];
}

interface TokenError {
  readonly code: 'bad_token' | 'protocol_mismatch';
  readonly message: string;
}

/**
 * Writes `mw1` and the base64url of `version u8 | mesh 32 | inviter 32 | invite 8 | secret 16 |
 * count u8 | addresses | crc32`. An address is `length u8 | host (ASCII) | port u16`. Malformed and
 * surplus addresses are left out.
 */
export function encodeToken(token: InviteToken): string {
  const addresses = token.addresses
    .filter(
      ({ host, port }) => isHost(host) && Number.isInteger(port) && port > 0 && port <= 0xffff,
    )
    .slice(0, TOKEN_ADDRESSES_MAX);
  const bytes = [TOKEN_VERSION];
  for (const id of [token.mesh, token.inviter, token.invite]) {
    const raw = decodeBits(id, BASE32_ALPHABET);
    assert(raw !== null, `${id} is not base32 of whole bytes`);
    bytes.push(...raw);
  }
  assert(token.secret.length === INVITE_SECRET_BYTES, `a secret of ${token.secret.length} bytes`);
  bytes.push(...token.secret, addresses.length);
  for (const { host, port } of addresses) {
    bytes.push(
      host.length,
      ...Array.from(host, (char) => char.charCodeAt(0)),
      port >>> 8,
      port & 0xff,
    );
  }
  const checksum = crc32(bytes);
  for (const shift of [24, 16, 8, 0]) bytes.push((checksum >>> shift) & 0xff);
  return `${TOKEN_PREFIX}${encodeBits(bytes, BASE64URL)}`;
}

/** Reads a token that a person pasted. White space is ignored, since terminals wrap long lines. */
export function decodeToken(text: string): Result<InviteToken, TokenError> {
  if (text.length > TOKEN_CHARS_MAX) return garbled('it is too long');
  const compact = text.replaceAll(/\s+/g, '');
  if (compact === '') return garbled('it is empty');
  const version = /^mw(\d)/.exec(compact)?.[1];
  if (version === undefined) return garbled(`it does not begin with ${TOKEN_PREFIX}`);
  if (version !== String(TOKEN_VERSION)) return otherVersion(version);
  const bytes = decodeBits(compact.slice(TOKEN_PREFIX.length), BASE64URL);
  if (bytes === null)
    return garbled('it holds a character that no token has, or part of it is missing');
  const checksumAt = bytes.length - CHECKSUM_BYTES;
  if (checksumAt < 1 || crc32(bytes.subarray(0, checksumAt)) !== readU32(bytes, checksumAt)) {
    return garbled('its checksum is wrong: part of it is missing or mistyped');
  }
  if (bytes[0] !== TOKEN_VERSION) return otherVersion(String(bytes[0]));
  return decodeBody(bytes.subarray(1, checksumAt));
}

function decodeBody(body: Uint8Array): Result<InviteToken, TokenError> {
  let at = 0;
  const take = (count: number): Uint8Array => {
    at += count;
    return body.subarray(at - count, at);
  };
  const mesh = base32(take(HASH_BYTES));
  const inviter = base32(take(HASH_BYTES));
  const invite = base32(take(INVITE_ID_BYTES));
  const secret = take(INVITE_SECRET_BYTES).slice();
  const addressCount = take(1)[0] ?? 0;
  const addresses: MemberAddress[] = [];
  for (let i = 0; i < addressCount && i < TOKEN_ADDRESSES_MAX; i++) {
    const hostLength = take(1)[0] ?? 0;
    const host = String.fromCharCode(...take(hostLength));
    const [high = 0, low = 0] = take(2);
    const port = high * 256 + low;
    if (!isHost(host) || port === 0) return garbled('it holds an address that is none');
    addresses.push({ host, port });
  }
  if (at !== body.length || addressCount > TOKEN_ADDRESSES_MAX)
    return garbled('its length is wrong');
  if (!isMeshId(mesh) || !isNodeId(inviter) || !isInviteId(invite))
    return garbled('its length is wrong');
  return ok({ mesh, inviter, invite, secret, addresses });
}

const garbled = (why: string): Result<never, TokenError> =>
  err({
    code: 'bad_token',
    message: `this is not a whole invitation token: ${why}. Nothing was changed. Copy the whole line that "meshwork invite" printed`,
  });

const otherVersion = (version: string): Result<never, TokenError> =>
  err({
    code: 'protocol_mismatch',
    message: `this token has format ${version}, this meshwork reads format ${TOKEN_VERSION}. Nothing was changed. Install the same version of meshwork on both machines`,
  });

const isHost = (host: string): boolean => host.length <= HOST_BYTES_MAX && HOST.test(host);

const peerSchema = z.object({
  host: z.string().regex(HOST).max(HOST_BYTES_MAX),
  port: z.int().min(1).max(0xffff),
});
const protocolSchema = z.int().min(0).max(0xffff);

/**
 * Read first, so that a joiner of another version is told about that, not about a malformed
 * message.
 */
export const pairHeadSchema = z.object({ t: z.literal('pair.request'), protocol: protocolSchema });

/** The joiner's only message. */
export const pairRequestSchema = z.object({
  t: z.literal('pair.request'),
  protocol: protocolSchema,
  invite: z.string().refine(isInviteId, 'is not an invite id'),
  /** Must be the id of the joiner's TLS key. */
  node: nodeIdSchema,
  /** Just a label. */
  name: z.string().regex(/^[A-Za-z0-9._-]{1,63}$/),
  /** Nobody chose the name, so the grant may have it with a number. */
  may_number: z.boolean().optional(),
  /**
   * The roles that the joiner accepts, of those that are offered. `join --submit-only` leaves out
   * `run`.
   */
  wants: z.array(z.enum(ROLES)).min(1).max(ROLES.length),
  /** base64 of HMAC-SHA256(secret, exporter ‖ inviter id ‖ joiner id ‖ invite id). */
  mac: z.string().regex(/^[A-Za-z0-9+/]{42}[AEIMQUYcgkosw048]=$/),
});
export type PairRequest = z.infer<typeof pairRequestSchema>;

const PAIR_REFUSALS = [
  'bad_token',
  'token_expired',
  'token_used',
  'token_guesses_exhausted',
  'not_permitted',
  'protocol_mismatch',
  'limit',
  'internal',
] as const;

export const pairReplySchema = z.discriminatedUnion('t', [
  z.object({
    t: z.literal('pair.granted'),
    /**
     * Each statement follows the grant of its signer. They prove at least that inviter and joiner
     * are members.
     */
    statements: z.array(statementSchema).min(1).max(PAIR_STATEMENTS_MAX),
    peers: z.array(peerSchema).max(PAIR_PEERS_MAX),
  }),
  z.object({
    t: z.literal('pair.refused'),
    code: z.enum(PAIR_REFUSALS),
    message: z.string().max(500),
  }),
]);
export type PairReply = z.infer<typeof pairReplySchema>;

export function rolesGranted(offered: readonly Role[], wants: readonly Role[]): Role[] {
  return ROLES.filter((role) => offered.includes(role) && wants.includes(role));
}

const BASE64URL = 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_';

/** Decodes base32 or base64url. Returns null if the text is not canonical. */
function decodeBits(text: string, alphabet: string): Uint8Array | null {
  const bitsPerChar = Math.log2(alphabet.length);
  const bytes = new Uint8Array(Math.floor((text.length * bitsPerChar) / 8));
  let at = 0;
  let pendingBits = 0;
  let pendingValue = 0;
  for (const char of text) {
    const digit = alphabet.indexOf(char);
    if (digit < 0) return null;
    pendingValue = (pendingValue << bitsPerChar) | digit;
    pendingBits += bitsPerChar;
    if (pendingBits >= 8) {
      pendingBits -= 8;
      bytes[at++] = pendingValue >>> pendingBits;
      pendingValue &= (1 << pendingBits) - 1;
    }
  }
  const isOnlyPaddingLeft = pendingBits < bitsPerChar && pendingValue === 0;
  return isOnlyPaddingLeft ? bytes : null;
}

const readU32 = (bytes: Uint8Array, at: number): number =>
  new DataView(bytes.buffer, bytes.byteOffset).getUint32(at);

function crc32(bytes: Iterable<number>): number {
  let crc = 0xffff_ffff;
  for (const byte of bytes) {
    crc ^= byte;
    for (let bit = 0; bit < 8; bit++) crc = (crc & 1) === 1 ? (crc >>> 1) ^ 0xedb8_8320 : crc >>> 1;
  }
  return (crc ^ 0xffff_ffff) >>> 0;
}
