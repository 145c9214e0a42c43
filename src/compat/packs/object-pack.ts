import { brotliDecompressSync } from 'node:zlib';
import { messageOf, type Result, sumOf } from '../../util/index.ts';
import { WHOLE_FILE_BYTES_MAX } from '../../protocol/sync/manifest.ts';
import { PACK_BYTES_MAX } from '../../protocol/sync/tree-session.ts';
import { hashOf } from '../../sync/files/file-content.ts';
import { ByteReader, HASH_BYTES, Malformed, tryDecode } from './byte-codec.ts';

/**
 * An object is the content of a small file, or a chunk of a large one. A pack holds objects as a
 * series of blocks: `method u8 | objects u32 | length of the body u32 | heads |
 * body`, little-endian. A head is `hash | size u32`. Old nodes may compress a body; this node never
 * does.
 */
export const BLOCK_HEAD_BYTES = 9;
export const OBJECT_HEAD_BYTES = HASH_BYTES + 4;
const STORED = 0;
const BROTLI = 1;

export interface PackedObject {
  readonly hash: string;
  readonly bytes: Uint8Array;
}

export function encodeBlock(objects: readonly PackedObject[]): Buffer {
  const body = Buffer.concat(objects.map(({ bytes }) => bytes));
  const heads = objects.flatMap(({ hash, bytes }) => [
    Buffer.from(hash, 'hex'),
    uint32(bytes.length),
  ]);
  return Buffer.concat([
    Buffer.of(STORED),
    uint32(objects.length),
    uint32(body.length),
    ...heads,
    body,
  ]);
}

function uint32(value: number): Buffer {
  const bytes = Buffer.alloc(4);
  bytes.writeUInt32LE(value);
  return bytes;
}

/** The length of the whole block that begins with this head, or null if the head is too short. */
export const blockBytes = (head: Buffer): number | null =>
  head.length < BLOCK_HEAD_BYTES
    ? null
    : BLOCK_HEAD_BYTES + head.readUInt32LE(1) * OBJECT_HEAD_BYTES + head.readUInt32LE(5);

/** Returns the objects of another node's pack, after checking their sizes and hashes. */
export function decodePack(pack: Uint8Array): Result<PackedObject[], string> {
  return tryDecode('a pack', () => {
    const reader = new ByteReader(pack);
    const objects: PackedObject[] = [];
    let roomBytes = PACK_BYTES_MAX;
    while (reader.left > 0) {
      for (const object of readBlock(reader, roomBytes)) {
        objects.push(object);
        roomBytes -= object.bytes.length;
      }
    }
    return objects;
  });
}

/** @throws Malformed, also if the block's objects have more than `bytesMax` in all */
function readBlock(reader: ByteReader, bytesMax: number): PackedObject[] {
  const method = reader.byte();
  const count = reader.raw(4).readUInt32LE();
  const bodyBytes = reader.raw(4).readUInt32LE();
  if (method !== STORED && method !== BROTLI)
    throw new Malformed(`a block has the unknown method ${method}`);
  if (count * OBJECT_HEAD_BYTES > reader.left) throw new Malformed('it ends too early');

  const heads = Array.from({ length: count }, () => ({
    hash: reader.hash(),
    size: reader.raw(4).readUInt32LE(),
  }));
  const bytesInAll = sumOf(heads, ({ size }) => size);
  if (bytesInAll > bytesMax || heads.some(({ size }) => size > WHOLE_FILE_BYTES_MAX))
    throw new Malformed('its objects are too large');

  const body = reader.raw(bodyBytes);
  const content = new ByteReader(method === STORED ? body : decompressed(body, bytesInAll));
  const objects = heads.map(({ hash, size }) => {
    const bytes = content.raw(size);
    if (hashOf(bytes) !== hash) throw new Malformed('an object does not fit its hash');
    return { hash, bytes };
  });
  content.end();
  return objects;
}

/** @throws Malformed if the bytes are damaged, or would become more than `bytesMax` */
export function decompressed(bytes: Uint8Array, bytesMax: number): Buffer {
  try {
    return brotliDecompressSync(bytes, { maxOutputLength: Math.max(bytesMax, 1) });
  } catch (error) {
    throw new Malformed(
      `it does not decompress to at most ${bytesMax} bytes (${messageOf(error)})`,
    );
  }
}
