import { err, ok, type Result } from '../../util/result.ts';
import { CHUNK_BYTES_MAX, WHOLE_FILE_BYTES_MAX } from '../../protocol/sync/manifest.ts';
import { PACK_BYTES_MAX } from '../../protocol/sync/tree-session.ts';

/**
 * Many objects as one pack, a series of blocks: `method u8 | objects u32 | stored u32 | heads | body`, little-endian. A
 * head is `hash 32 bytes | size u32`. Objects of a block are compressed together, since one call for each costs more.
 */
export const BLOCK_HEAD_BYTES = 9;
export const OBJECT_HEAD_BYTES = 36;
export const HASH_BYTES = 32;
export const OBJECT_BYTES_MAX = Math.max(WHOLE_FILE_BYTES_MAX, CHUNK_BYTES_MAX);
export const PACK_CONTENT_BYTES_MAX = PACK_BYTES_MAX;
export const METHODS = { stored: 0, brotli: 1 } as const;
export type Method = (typeof METHODS)[keyof typeof METHODS];

/** `heads` and `body` are views of the pack. */
export interface PackBlock {
  readonly method: Method;
  readonly heads: Uint8Array;
  readonly objects: number;
  /** Size of all objects of the block, decompressed. */
  readonly contentBytes: number;
  readonly body: Uint8Array;
}

export function writeBlockHead(into: Uint8Array, method: Method, objects: number, stored: number): void {
  const view = viewOf(into);
  view.setUint8(0, method);
  view.setUint32(1, objects, true);
  view.setUint32(5, stored, true);
}

export function writeObjectHead(heads: Uint8Array, at: number, hash: string, size: number): void {
  writeHash(heads, at, hash);
  viewOf(heads).setUint32(at + HASH_BYTES, size, true);
}

export function sizeInHead(heads: Uint8Array, at: number): number {
  return viewOf(heads).getUint32(at + HASH_BYTES, true);
}

export function writeHash(into: Uint8Array, at: number, hash: string): void {
  for (let index = 0; index < HASH_BYTES; index++) {
    into[at + index] = nibble(hash.charCodeAt(index * 2)) * 16 + nibble(hash.charCodeAt(index * 2 + 1));
  }
}

/** The length of the whole block that begins with this head, or null if the head is too short. */
export function blockBytes(head: Uint8Array): number | null {
  if (head.length < BLOCK_HEAD_BYTES) return null;
  const view = viewOf(head);
  return BLOCK_HEAD_BYTES + view.getUint32(1, true) * OBJECT_HEAD_BYTES + view.getUint32(5, true);
}

/** Splits a pack from another node into blocks. Lengths and limits are checked, contents and hashes are not. */
export function parsePack(pack: Uint8Array): Result<readonly PackBlock[], string> {
  if (pack.length > PACK_BYTES_MAX) return err(`a pack of ${pack.length} bytes; the most is ${PACK_BYTES_MAX}`);
  const blocks: PackBlock[] = [];
  let contentBytes = 0;
  for (let at = 0; at < pack.length;) {
    const block = readBlock(pack, at);
    if (block === null) return err(`a pack is malformed at byte ${at} of ${pack.length}`);
    contentBytes += block.contentBytes;
    if (contentBytes > PACK_CONTENT_BYTES_MAX) return err(`a pack of more than ${PACK_CONTENT_BYTES_MAX} bytes`);
    blocks.push(block);
    at += BLOCK_HEAD_BYTES + block.heads.length + block.body.length;
  }
  return ok(blocks);
}

/** Null if the block is malformed or not whole. */
function readBlock(pack: Uint8Array, at: number): PackBlock | null {
  if (at + BLOCK_HEAD_BYTES > pack.length) return null;
  const view = viewOf(pack);
  const method = view.getUint8(at);
  const objects = view.getUint32(at + 1, true);
  const stored = view.getUint32(at + 5, true);
  if (method !== METHODS.stored && method !== METHODS.brotli) return null;
  const headsAt = at + BLOCK_HEAD_BYTES;
  const bodyAt = headsAt + objects * OBJECT_HEAD_BYTES;
  if (bodyAt + stored > pack.length) return null;
  const heads = pack.subarray(headsAt, bodyAt);
  let contentBytes = 0;
  for (let index = 0; index < objects; index++) {
    const size = sizeInHead(heads, index * OBJECT_HEAD_BYTES);
    if (size > OBJECT_BYTES_MAX) return null;
    contentBytes += size;
  }
  if (method === METHODS.stored && stored !== contentBytes) return null;
  return { method, heads, objects, contentBytes, body: pack.subarray(bodyAt, bodyAt + stored) };
}

const viewOf = (bytes: Uint8Array): DataView => new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
const nibble = (code: number): number => (code < 58 ? code - 48 : code - 87);
