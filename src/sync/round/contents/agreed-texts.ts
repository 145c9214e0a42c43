// Works on the contents of files here for a round, `undo` or `apply`: hashes them, and copies them
// into the content store before they are replaced.
import { TEXT_BYTES_MAX } from '../../rules/round/merge-kinds.ts';
import { type FileAt, filesOf } from '../../rules/round/path-states.ts';
import { ifThere, NO_ACCESS } from '../../../platform/if-there.ts';
import type { Entry } from '../../../protocol/sync/file-entry.ts';
import { hashOf } from '../../files/file-content.ts';
import { closing, readAt } from '../../../platform/descriptors.ts';
import { isUnchanged, type Endpoint } from '../../endpoint/folder-endpoint.ts';
import type { ProjectStore } from '../state/project-store.ts';

/** At most this many bytes of small files wait in memory before they are written. */
const UNWRITTEN_BYTES_MAX = 8 * TEXT_BYTES_MAX;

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
 * @returns the paths that changed since the scan
 */
export async function backUpHere(
  { endpoint, contents }: ProjectStore,
  files: readonly FileAt[],
): Promise<string[]> {
  const changed: string[] = [];
  let unwrittenBytes = 0;
  await endpoint.withFiles((open) => {
    for (const { path, entry } of files) {
      const { hash, size } = entry;
      const file = hash === null ? null : ifThere(() => open(path), NO_ACCESS);
      if (hash === null || file === null) {
        changed.push(path);
        continue;
      }
      closing(file, () => {
        const bytes = size > TEXT_BYTES_MAX ? null : readAt(file.fd, 0, size);
        const isAsSeen = (): boolean => file.stat.size === size && isUnchanged(file);
        const isKept =
          bytes === null ? contents.keepFile(hash, file.where, isAsSeen) : hashOf(bytes) === hash;
        if (!isKept) changed.push(path);
        else if (bytes !== null) contents.keepVerified(hash, bytes);
        unwrittenBytes += bytes?.length ?? 0;
      });
      if (unwrittenBytes <= UNWRITTEN_BYTES_MAX) continue;
      contents.flush(true);
      unwrittenBytes = 0;
    }
  });
  contents.flush(true);
  return changed;
}
