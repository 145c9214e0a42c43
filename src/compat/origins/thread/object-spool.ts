import { closeSync, existsSync, openSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { brotliDecompressSync } from 'node:zlib';
import { err, ok, type Result } from '../../../util/result.ts';
import { decodeManifestInSteps, encodeManifest } from '../../packs/manifest-codec.ts';
import { applyDifference, isDifference } from '../../packs/manifest-difference.ts';
import type { Chunk, ManifestEntry, ManifestHash } from '../../../protocol/sync/manifest.ts';
import { HASH_BYTES, METHODS, OBJECT_HEAD_BYTES, parsePack, sizeInHead } from '../../packs/object-pack.ts';
import { foldedPath, folderOf, shownPath } from '../../../protocol/sync/tree-path.ts';
import { MANIFEST_BYTES_MAX } from '../../../protocol/sync/tree-session.ts';
import { hashOf, readAt, writeWhole } from '../../../sync/files/file-content.ts';
import { TimeSlice } from '../../../sync/files/time-slice.ts';
import type { HashedManifest } from './tree-state.ts';

/** Checks what an old origin sends: a manifest, and packs with the contents that were asked for. */

/** Null if the bytes are damaged, or would become more than `bytesMax`. */
function expanded(bytes: Uint8Array, bytesMax: number): Uint8Array | null {
  try {
    return brotliDecompressSync(bytes, { maxOutputLength: Math.max(bytesMax, 1) });
  } catch (error) {
    if (error instanceof Error) return null;
    throw error;
  }
}

/** @param frame compressed, whole or as a difference from `base` */
export async function receivedManifest(
  frame: Uint8Array,
  hash: ManifestHash,
  base: HashedManifest | null,
): Promise<Result<HashedManifest, string>> {
  const came = expanded(frame, MANIFEST_BYTES_MAX);
  if (came === null) return err(`a manifest that does not decompress to at most ${MANIFEST_BYTES_MAX} bytes`);
  const isPart = base !== null && isDifference(came);
  const manifest = isPart
    ? applyDifference(base, base.hash, came)
    : await new TimeSlice().runInSlices(decodeManifestInSteps(came));
  if (!manifest.ok) return manifest;
  const bytes = isPart ? encodeManifest(manifest.value) : came;
  if (bytes.length > MANIFEST_BYTES_MAX) return err(`a manifest of more than ${MANIFEST_BYTES_MAX} bytes`);
  if (String(hashOf(bytes)) !== hash) return err('a manifest that is not the one that was announced');
  return ok({ entries: manifest.value.entries, hash, bytes });
}

/** The first pair is one file if the file system ignores case, the second if it normalises Unicode. */
const SPELLINGS = [
  ['.probe-Case', '.probe-cASE'],
  ['.probe-\u00e9', '.probe-e\u0301'],
] as const;

/** Whether names like `a` and `A` are one file there. @param folder used by this process alone */
export function foldsNames(folder: string): boolean {
  return SPELLINGS.some(([made, asked]) => {
    writeFileSync(join(folder, made), '');
    const folds = existsSync(join(folder, asked));
    rmSync(join(folder, made));
    return folds;
  });
}

/** Two paths, for people, that would be one where names fold. Null if there are none. */
export function collisionIn(entries: readonly ManifestEntry[]): string | null {
  const names = new Map<string, string>();
  for (const entry of entries) {
    for (let path: string = entry.path; path !== ''; path = folderOf(path)) {
      const known = names.get(foldedPath(path));
      if (known === path) break;
      if (known !== undefined) return `${shownPath(known)} and ${shownPath(path)}`;
      names.set(foldedPath(path), path);
    }
  }
  return null;
}

/** Holds the objects of one session until they are placed, in a file without a name. */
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

  get isComplete(): boolean {
    return this.#awaited.size === 0;
  }

  /** @returns what is wrong with the pack, or null */
  add(pack: Uint8Array): string | null {
    const blocks = parsePack(pack);
    if (!blocks.ok) return blocks.error;
    for (const { method, heads, body, contentBytes } of blocks.value) {
      const content = method === METHODS.stored ? body : expanded(body, contentBytes);
      if (content?.length !== contentBytes) return 'a pack does not decompress to what it says';
      for (let [head, used] = [0, 0]; head < heads.length; head += OBJECT_HEAD_BYTES) {
        const bytes = content.subarray(used, (used += sizeInHead(heads, head)));
        const hash = Buffer.from(heads.subarray(head, head + HASH_BYTES)).toString('hex');
        if (hashOf(bytes) !== hash) return 'a pack holds an object that does not fit its hash';
        if (this.#awaited.get(hash) !== bytes.length) return 'more was sent than was asked for';
        writeWhole(this.#fd, bytes, this.bytes);
        this.#awaited.delete(hash);
        this.#places.set(hash, { offset: this.bytes, size: bytes.length });
        this.bytes += bytes.length;
      }
    }
    return null;
  }

  has({ hash, size }: Chunk): boolean {
    return this.#places.get(hash)?.size === size;
  }

  /** @param object one that it `has` */
  read({ hash, size }: Chunk): Uint8Array {
    return readAt(this.#fd, this.#places.get(hash)?.offset ?? this.bytes, size);
  }

  close(): void {
    closeSync(this.#fd);
  }
}
