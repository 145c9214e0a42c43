// Dates files back for a while. A failed command may have left half a product, which make would take
// for up to date. If nobody knows which job made the file, it can't be taken back instead.
import { lstatSync, lutimesSync } from 'node:fs';
import { ifThere, NO_ACCESS } from '../../../platform/files/if-there.ts';
import { isProductEntry } from '../../../protocol/sync/file-entry.ts';
import { bytesOfText } from '../../../util/index.ts';
import { nativePath } from '../../files/byte-files.ts';
import { microsecondOf, secondsToSet } from '../../files/file-time.ts';
import { OLDEST_US } from '../../rules/round/file-times.ts';
import type { ProjectStore } from '../state/project-store.ts';

export interface OutdatedFile {
  /** Absolute, as bytes. */
  readonly path: string;
  /** The time that it had before. */
  readonly timeUs: number;
}

/**
 * Gives the oldest time to those of a job's files that are ignored or new. An edited source keeps its
 * time, since a build would otherwise miss the edit.
 * @param paths relative to the root
 */
export function outdate(
  store: ProjectStore,
  { root, job, paths }: { root: string; job: string; paths: readonly string[] },
): OutdatedFile[] {
  const shelved = store.shelf.of(job).flatMap(([, { files }]) => files);
  const edited = shelved.filter(({ before }) => before !== undefined && !isProductEntry(before));
  const editedPaths = new Set(edited.map(({ path }) => path));

  return paths
    .map(bytesOfText)
    .filter((path) => !editedPaths.has(path))
    .flatMap((relative) => {
      const path = `${bytesOfText(root)}/${relative}`;
      const timeUs = timeOfFile(path);
      if (timeUs === null) return [];
      setTime(path, OLDEST_US);
      return [{ path, timeUs }];
    });
}

/** Gives the files their times back, except for those that were written meanwhile. */
export function restoreTimes(files: readonly OutdatedFile[]): void {
  for (const { path, timeUs } of files) if (timeOfFile(path) === OLDEST_US) setTime(path, timeUs);
}

/** Null unless it is a plain file with one name: another name might be that of a source. */
function timeOfFile(path: string): number | null {
  const stats = ifThere(() => lstatSync(nativePath(path), { bigint: true }), NO_ACCESS);
  return stats?.isFile() === true && stats.nlink === 1n ? microsecondOf(stats.mtimeNs) : null;
}

function setTime(path: string, timeUs: number): void {
  const seconds = secondsToSet(timeUs);
  ifThere(() => lutimesSync(nativePath(path), seconds, seconds));
}
