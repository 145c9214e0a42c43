// Checks what an old origin (protocol 1 or 2) sends: a manifest, and packs with the requested file
// contents.
import { closeSync, existsSync, openSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { err, ok, type Result } from '../../../util/index.ts';
import { decodeManifest, type ManifestEntry } from '../../packs/manifest-codec.ts';
import type { Chunk, ManifestHash } from '../../../protocol/sync/manifest.ts';
import { decodePack, decompressed } from '../../packs/object-pack.ts';
import { foldedPath, folderOf, shownPath } from '../../../protocol/sync/tree-path.ts';
import { MANIFEST_BYTES_MAX } from '../../../protocol/sync/tree-session.ts';
import { hashOf } from '../../../sync/files/file-content.ts';
import { readAt, writeWhole } from '../../../platform/files/descriptors.ts';
import type { HashedManifest } from './tree-state.ts';
import { tryDecode } from '../../packs/byte-codec.ts';

/** @param frame the whole manifest, compressed */
export function receivedManifest(
  frame: Uint8Array,
  hash: ManifestHash,
): Result<HashedManifest, string> {
  const bytes = tryDecode('a manifest', () => decompressed(frame, MANIFEST_BYTES_MAX));
  if (!bytes.ok) return bytes;
  if (String(hashOf(bytes.value)) !== hash)
    return err('a manifest that is not the one that was announced');
  const manifest = decodeManifest(bytes.value);
  return manifest.ok ? ok({ ...manifest.value, hash, bytes: bytes.value }) : manifest;
}

/**
 * The first pair is one file if the file system ignores case, the second if it normalises Unicode.
 */
const SPELLINGS = [
  ['.probe-Case', '.probe-cASE'],
  ['.probe-\u00e9', '.probe-e\u0301'],
] as const;

/**
 * Whether the file system takes names like `a` and `A` for one file.
 * @param folder used by this process alone
 */
export function foldsNames(folder: string): boolean {
  return SPELLINGS.some(([made, asked]) => {
    writeFileSync(join(folder, made), '');
    const folds = existsSync(join(folder, asked));
    rmSync(join(folder, made));
    return folds;
  });
}

/**
 * Names, for a message, two paths that differ only in case or Unicode normalisation. Null if there
 * are none.
 */
export function collisionIn(entries: readonly ManifestEntry[]): string | null {
  const spellings = new Map<string, string>();
  for (const entry of entries) {
    for (let path: string = entry.path; path !== ''; path = folderOf(path)) {
      const firstSpelling = spellings.get(foldedPath(path));
      if (firstSpelling === path) break;
      if (firstSpelling !== undefined) return `${shownPath(firstSpelling)} and ${shownPath(path)}`;
      spellings.set(foldedPath(path), path);
    }
  }
  return null;
}

/**
 * Buffers the file contents (objects) of one transfer until they are placed, in an unlinked
 * temporary file.
 */
export class Spool {
  readonly #fd: number;
  /** The sizes of the objects that have not come yet, by their hashes. */
  readonly #awaited: Map<string, number>;
  readonly #places = new Map<string, { readonly offset: number; readonly size: number }>();
  bytes = 0;

  constructor(file: string, wanted: readonly Chunk[]) {
    this.#fd = openSync(file, 'w+', 0o600);
    rmSync(file);
    this.#awaited = new Map(wanted.map(({ hash, size }) => [hash, size]));
  }

  get objects(): number {
    return this.#places.size;
  }

  /** @returns what is wrong with the pack, or null */
  add(pack: Uint8Array): string | null {
    const objects = decodePack(pack);
    if (!objects.ok) return objects.error;
    for (const { hash, bytes } of objects.value) {
      if (this.#awaited.get(hash) !== bytes.length) return 'more was sent than was asked for';
      writeWhole(this.#fd, bytes, this.bytes);
      this.#awaited.delete(hash);
      this.#places.set(hash, { offset: this.bytes, size: bytes.length });
      this.bytes += bytes.length;
    }
    return null;
  }

  has({ hash, size }: Chunk): boolean {
    return this.#places.get(hash)?.size === size;
  }

  /** Reads an object back. Call this only if `has` is true for the object. */
  read({ hash, size }: Chunk): Uint8Array {
    return readAt(this.#fd, this.#places.get(hash)?.offset ?? this.bytes, size);
  }

  close(): void {
    closeSync(this.#fd);
  }
}
