// Works on the contents of files here for a round, `undo` or `apply`: hashes them, and copies them
// into the content store before they are replaced.
import { closing, readAt } from '../../../platform/files/descriptors.ts';
import { ifThere, NO_ACCESS } from '../../../platform/files/if-there.ts';
import type { Entry } from '../../../protocol/sync/file-entry.ts';
import { isUnchanged, type OpenFile } from '../../endpoint/file-reading.ts';
import type { Endpoint } from '../../endpoint/folder-endpoint.ts';
import { hashOf } from '../../files/file-content.ts';
import { TEXT_BYTES_MAX } from '../../rules/round/merge-kinds.ts';
import { type FileAt, filesOf } from '../../rules/round/path-states.ts';
import type { ContentStore } from '../../shelf/content-store.ts';
import type { ProjectStore } from '../state/project-store.ts';

/** At most this many bytes of small files wait in memory before they are written. */
const UNWRITTEN_BYTES_MAX = 8 * TEXT_BYTES_MAX;

/** Hashes those of these files that have no hash yet, and writes the hashes into `entries`. */
export async function fillInHashes(
  endpoint: Endpoint,
  entries: Map<string, Entry>,
  paths: Iterable<string>,
): Promise<void> {
  const files = filesOf(entries, paths).filter(({ entry }) => entry.hash === null);
  const hashed = await endpoint.hash(
    files.map(({ path, entry }) => ({ ...entry, path, prefixBytes: 0 })),
  );
  for (const [at, { path, entry }] of files.entries())
    entries.set(path, { ...entry, hash: hashed[at]?.hash ?? null });
}

/**
 * Stores the contents of files here that are about to be replaced.
 * @returns the paths that were not stored, since they have changed since the scan, can't be opened
 *   or have no hash
 */
export async function backUpHere(
  { endpoint, contents }: ProjectStore,
  files: readonly FileAt[],
): Promise<string[]> {
  const unstored: string[] = [];
  // A stored content may soon be the only copy, so it must survive a power cut.
  const mustSync = true;
  let unwrittenBytes = 0;
  await endpoint.withFiles((open) => {
    for (const { path, entry } of files) {
      const { hash, size } = entry;
      const file = hash === null ? null : ifThere(() => open(path), NO_ACCESS);
      if (hash === null || file === null) {
        unstored.push(path);
        continue;
      }

      const isStored = closing(file, () => storeIfUnchanged(contents, file, hash, size));
      if (!isStored) unstored.push(path);

      if (size <= TEXT_BYTES_MAX) unwrittenBytes += size;
      if (unwrittenBytes > UNWRITTEN_BYTES_MAX) {
        contents.flush(mustSync);
        unwrittenBytes = 0;
      }
    }
  });
  contents.flush(mustSync);
  return unstored;
}

/**
 * Stores a file's content if it still has the hash and size of the scan. A large file is not hashed
 * again: it counts as unchanged if its size is right and it does not change while it is copied.
 */
function storeIfUnchanged(
  contents: ContentStore,
  file: OpenFile,
  hash: string,
  size: number,
): boolean {
  if (size > TEXT_BYTES_MAX) {
    const isStillAsScanned = (): boolean => file.stat.size === size && isUnchanged(file);
    return contents.keepFile(hash, file.diskPath, isStillAsScanned);
  }

  const bytes = readAt(file.fd, 0, size);
  if (hashOf(bytes) !== hash) return false;
  contents.keepVerified(hash, bytes);
  return true;
}
