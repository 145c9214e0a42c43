import { closeSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { commonLinesLength, isText, mergeEnds, TEXT_BYTES_MAX } from '../../../core/workspace/rounds/merging.ts';
import { ifThere, UNSEEN } from '../../../host/if-there.ts';
import type { FileEntry } from '../../../wire/entry.ts';
import { hashOf, readAt } from '../files/file-content.ts';
import { createGit } from '../git/command.ts';
import { isUnchanged } from '../side/folder-side.ts';
import type { ProjectStore } from './project-store.ts';

/** Reads, keeps and merges contents of the project's folder here. */

/** So many bytes of small files wait in memory before they are written. */
const UNWRITTEN_BYTES_MAX = 8 * TEXT_BYTES_MAX;

/** A small file here; null if it does not have the entry's content any more. */
export async function readHere({ side }: ProjectStore, path: string, entry: FileEntry): Promise<Uint8Array | null> {
  const [bytes = null] = await side.read([{ path, offset: 0, size: entry.size }]);
  return bytes !== null && hashOf(bytes) === entry.hash ? bytes : null;
}

/** Keeps the contents of files here that are about to be replaced. @returns the paths of those that have changed */
export async function keepHere(
  store: ProjectStore,
  files: readonly (readonly [string, FileEntry])[],
): Promise<string[]> {
  const { side, contents } = store;
  const changed: string[] = [];
  let unwrittenBytes = 0;
  await side.withFiles((open) => {
    for (const [path, { hash, size }] of files) {
      const file = hash === null ? null : ifThere(() => open(path), UNSEEN);
      if (hash === null || file === null) {
        changed.push(path);
        continue;
      }
      try {
        const bytes = size > TEXT_BYTES_MAX ? null : readAt(file.fd, 0, size);
        const isAsSeen = (): boolean => file.stat.size === size && isUnchanged(file);
        const isKept = bytes === null ? contents.keepFile(hash, file.where, isAsSeen) : hashOf(bytes) === hash;
        if (!isKept) changed.push(path);
        else if (bytes !== null) contents.keepSurely(hash, bytes);
        unwrittenBytes += bytes?.length ?? 0;
      } finally {
        closeSync(file.fd);
      }
      if (unwrittenBytes <= UNWRITTEN_BYTES_MAX) continue;
      contents.flush(true);
      unwrittenBytes = 0;
    }
  });
  contents.flush(true);
  return changed;
}

export interface ToMerge {
  /** Undefined if the file is new on both sides. */
  readonly base: FileEntry | undefined;
  readonly here: Uint8Array;
  readonly there: Uint8Array;
  readonly kind: 'lines' | 'ends';
}

/** A text with both changes: both ends if both sides appended, else as `git merge-file` makes it. Null if there is none. */
export async function mergeTexts(
  store: ProjectStore,
  { base, here, there, kind }: ToMerge,
): Promise<Uint8Array | null> {
  if (!isText(here) || !isText(there)) return null;
  if (base === undefined) return mergeEnds(commonLinesLength(here, there), here, there);
  const hasAppended = (text: Uint8Array): boolean =>
    text.length >= base.size && hashOf(text.subarray(0, base.size)) === base.hash;
  const ends = hasAppended(here) && hasAppended(there) ? mergeEnds(base.size, here, there) : null;
  if (ends !== null || kind === 'ends') return ends;
  const old = store.contents.read(base.hash ?? '');
  if (old === null || !isText(old)) return null;
  const files = [here, old, there].map((text) => {
    const path = store.side.staged();
    writeFileSync(path, text, { mode: 0o600 });
    return path;
  });
  const merged = await createGit(dirname(store.side.staged()), store.env).run(['merge-file', '-p', '-q', ...files]);
  return merged.ok ? merged.value.stdout : null;
}

/** The entry of a merged text. It is as new as the newer of its two versions. */
export const mergedEntry = (text: Uint8Array, here: FileEntry, there: FileEntry): FileEntry => ({
  ...here,
  size: text.length,
  hash: hashOf(text),
  timeUs: Math.max(here.timeUs, there.timeUs),
});
