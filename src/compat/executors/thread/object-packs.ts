import { closeSync } from 'node:fs';
import { MeshError } from '../../../util/index.ts';
import { decodeWant, objectsOf } from '../../packs/manifest-codec.ts';
import { encodeBlock, OBJECT_HEAD_BYTES, type PackedObject } from '../../packs/object-pack.ts';
import { shownPath } from '../../../protocol/sync/tree-path.ts';
import { pathOf } from '../../../sync/files/byte-files.ts';
import { hashOf, openRegular } from '../../../sync/files/file-content.ts';
import { readAt } from '../../../platform/file-bytes.ts';
import { isGitState, type Mirror } from './mirror.ts';
import type { FileEntry, Manifest } from '../../packs/manifest-entries.ts';
import { batchesOf } from '../../../sync/round/pipeline.ts';

/** Yields the objects that an executor wants of a mirror, as packs of one block each. */
export function* packsOf(mirror: Mirror, { entries }: Manifest, want: Uint8Array): Generator<Uint8Array> {
  const asked = decodeWant(want, objectsOf(entries));
  if (asked === null) throw new MeshError('io', 'it wants contents that were not offered');
  const wanted = new Set(asked.map(({ hash }) => hash));
  const objects = function* (): Generator<PackedObject> {
    for (const entry of entries) if (entry.kind === 'file') yield* wantedOf(mirror, entry, wanted);
  };
  for (const batch of batchesOf(objects(), ({ bytes }) => OBJECT_HEAD_BYTES + bytes.length)) yield encodeBlock(batch);
}

/** Yields the wanted objects of a file, and deletes them from `wanted`. */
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
