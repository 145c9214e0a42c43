// Counts what was written at and below paths that no scan lists. It goes by the time of a file's last change of status,
// which no program can set, so that files count which `tar` or `cp -p` gave an old time.
import { TICK_MS } from '../../platform/disk-clock.ts';
import { ifThere, NO_ACCESS } from '../../platform/if-there.ts';
import type { TreeAnswer } from '../../protocol/sync/tree-calls.ts';
import { listFolder } from '../files/byte-files.ts';
import { TimeSlice } from '../files/time-slice.ts';
import type { TreeFolders } from '../files/tree-folders.ts';

/** How many paths one call visits below those that it is asked for. */
const VISITED_PATHS_MAX = 20_000;
/** However many others took before it, this many paths are visited in each folder that is asked for. */
const VISITED_PATHS_MIN = 64;

type Count = TreeAnswer<'written'>[number];

interface Visit {
  readonly path: string;
  /** A folder above the path was moved to its place since. That changes no time of the files in it. */
  readonly isMoved: boolean;
}

/** Counts, for each path, all but folders that was written or moved there since `sinceMs`. */
export async function countWritten(folders: TreeFolders, paths: readonly string[], sinceMs: number): Promise<Count[]> {
  const slice = new TimeSlice();
  const isSince = (timeMs: number): boolean => timeMs >= sinceMs - TICK_MS;
  let visitsLeft = VISITED_PATHS_MAX;

  const countBelow = async (top: string): Promise<Count> => {
    // New files lie in folders that have changed, so those are searched first, in case that the visits run out.
    const inChangedFolders: Visit[] = [{ path: top, isMoved: false }];
    const inOtherFolders: Visit[] = [];
    let files = 0;
    let bytes = 0;
    for (visitsLeft = Math.max(visitsLeft, VISITED_PATHS_MIN); visitsLeft > 0; visitsLeft -= 1) {
      const visit = inChangedFolders.pop() ?? inOtherFolders.pop();
      if (visit === undefined) return { files, bytes };
      const stat = ifThere(() => folders.lstat(visit.path), NO_ACCESS);
      if (stat?.isDirectory() === true) {
        const isMoved = visit.isMoved || (isSince(stat.ctimeMs) && !isSince(stat.mtimeMs));
        const ahead = isMoved || isSince(stat.ctimeMs) ? inChangedFolders : inOtherFolders;
        for (const path of pathsIn(folders, visit.path)) ahead.push({ path, isMoved });
      } else if (stat && (visit.isMoved || isSince(stat.ctimeMs))) {
        files += 1;
        bytes += stat.size;
      }
      if (slice.isOver()) await slice.pause();
    }
    return inChangedFolders.length + inOtherFolders.length === 0 ? { files, bytes } : { files, bytes, isPartial: true };
  };

  const counts: Count[] = [];
  for (const path of paths) counts.push(await countBelow(path));
  return counts;
}

function pathsIn(folders: TreeFolders, folder: string): string[] {
  const prefix = ifThere(() => folders.enter(folder), NO_ACCESS);
  const listed = prefix === null ? null : listFolder(prefix);
  return (listed ?? []).map(({ name }) => `${folder}/${name}`);
}
