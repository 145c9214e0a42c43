import { closeSync } from 'node:fs';
import { MeshError } from '../../../util/errors.ts';
import { MIB } from '../../../util/units.ts';
import { isWanted, objectsOf, wantFits } from '../../packs/manifest-codec.ts';
import type { FileEntry, Manifest } from '../../../protocol/sync/manifest.ts';
import {
  BLOCK_HEAD_BYTES,
  METHODS,
  OBJECT_HEAD_BYTES,
  writeBlockHead,
  writeObjectHead,
} from '../../packs/object-pack.ts';
import { shownPath } from '../../../protocol/sync/tree-path.ts';
import { pathOf } from '../../../sync/files/byte-files.ts';
import { hashOf, openRegular, readAt } from '../../../sync/files/file-content.ts';
import { isGitState, type Mirror } from './mirror.ts';
import { compressed } from './offer.ts';

/** A pack holds more only if that is one object. */
const PACK_BYTES = MIB;

interface PackedObject {
  readonly hash: string;
  readonly bytes: Uint8Array;
}

/** The objects that an executor wants of a mirror, as packs of one block each. @param isFar compressing pays */
export function* packsOf(
  mirror: Mirror,
  { entries }: Manifest,
  want: Uint8Array,
  isFar: boolean,
): Generator<Uint8Array> {
  const all = objectsOf(entries);
  if (!wantFits(want, all.length)) throw new MeshError('io', 'it wants contents that were not offered');
  const wanted = new Set(all.flatMap(({ hash }, at) => (isWanted(want, at) ? [hash] : [])));
  let objects: PackedObject[] = [];
  let bytes = 0;
  for (const entry of entries) {
    if (entry.kind !== 'file') continue;
    for (const object of wantedOf(mirror, entry, wanted)) {
      const more = OBJECT_HEAD_BYTES + object.bytes.length;
      if (bytes > 0 && bytes + more > PACK_BYTES) {
        yield packOf(objects, isFar);
        [objects, bytes] = [[], 0];
      }
      objects.push(object);
      bytes += more;
    }
  }
  if (bytes > 0) yield packOf(objects, isFar);
}

/** Strikes off `wanted` what it yields. */
function* wantedOf(mirror: Mirror, entry: FileEntry, wanted: Set<string>): Generator<PackedObject> {
  const objects = entry.chunks ?? [entry];
  if (!objects.some(({ hash }) => wanted.has(hash))) return;
  const state = isGitState(entry.path) ? mirror.gitState(entry.path) : null;
  const fd = openRegular(pathOf(`${mirror.top}/${entry.path}`))?.fd ?? null;
  try {
    let offset = 0;
    for (const { hash, size } of objects) {
      const from = offset;
      offset += size;
      if (!wanted.delete(hash)) continue;
      const bytes = state?.subarray(from, offset) ?? (fd === null ? null : readAt(fd, from, size));
      if (bytes === null || hashOf(bytes) !== hash)
        throw new MeshError('io', `${shownPath(entry.path)} changed while it was sent`);
      yield { hash, bytes };
    }
  } finally {
    if (fd !== null) closeSync(fd);
  }
}

function packOf(objects: readonly PackedObject[], isFar: boolean): Uint8Array {
  const plain = Buffer.concat(objects.map(({ bytes }) => bytes));
  const packed = isFar ? compressed(plain) : plain;
  const body = packed.length < plain.length ? packed : plain;
  const heads = Buffer.alloc(BLOCK_HEAD_BYTES + objects.length * OBJECT_HEAD_BYTES);
  writeBlockHead(heads, body === plain ? METHODS.stored : METHODS.brotli, objects.length, body.length);
  for (const [at, { hash, bytes }] of objects.entries())
    writeObjectHead(heads, BLOCK_HEAD_BYTES + at * OBJECT_HEAD_BYTES, hash, bytes.length);
  return Buffer.concat([heads, body]);
}
