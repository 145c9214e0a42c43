// Counts what was written at and below paths that no scan lists. It goes by the time of a file's
// last change of status, which no program can set, so that files count which `tar` or `cp -p` gave
// an old time.
import { TICK_MS } from '../../platform/files/disk-clock.ts';
import { ifThere, NO_ACCESS } from '../../platform/files/if-there.ts';
import type { TreeAnswer } from '../../protocol/sync/tree-calls.ts';
import { listNames } from '../files/byte-files.ts';
import { TimeSlice } from '../files/time-slice.ts';
import type { TreeFolders } from '../files/tree-folders.ts';

/** Once a call has visited this many paths, it enters no further folder. */
const VISITED_PATHS_MAX = 20_000;
/**
 * However many others took before it, this many paths are visited in each folder that is asked for.
 */
const VISITED_PATHS_MIN = 64;

type Count = TreeAnswer<'written'>[number];

interface Visit {
  readonly path: string;
  /**
   * A folder above the path was moved to its place since. That changes no time of the files in it.
   */
  readonly isMoved: boolean;
}

/**
 * Counts, for each path, all but folders that was written or moved there since `sinceMs`.
 * @param onArrived gets those that may be new at their path, since their folder has changed, too.
 *   A file's status also changes when another name of it is removed or renamed
 */
export async function countWritten(
  folders: TreeFolders,
  paths: readonly string[],
  sinceMs: number,
  onArrived?: (path: string) => void,
): Promise<Count[]> {
  const slice = new TimeSlice();
  const isSince = (timeMs: number): boolean => timeMs >= sinceMs - TICK_MS;
  let visitsLeft = VISITED_PATHS_MAX;

  const countBelow = async (start: string): Promise<Count> => {
    // New files lie in folders that have changed, so those are searched first, in case that the
    // visits run out.
    const changedFolders: Visit[] = [];
    const otherFolders: Visit[] = [];
    const sum = { files: 0, bytes: 0 };
    const look = ({ path, isMoved }: Visit, mayBeNew: boolean): void => {
      const stat = ifThere(() => folders.lstat(path), NO_ACCESS);
      if (!stat) return;
      const isChanged = isMoved || isSince(stat.ctimeMs);
      if (stat.isDirectory()) {
        const hasOldContents = !isSince(stat.mtimeMs);
        (isChanged ? changedFolders : otherFolders).push({
          path,
          isMoved: isMoved || (isChanged && hasOldContents),
        });
      } else if (isChanged) {
        sum.files += 1;
        sum.bytes += stat.size;
        if (mayBeNew) onArrived?.(path);
      }
    };
    look({ path: start, isMoved: false }, true);
    visitsLeft = Math.max(visitsLeft, VISITED_PATHS_MIN);
    for (;;) {
      const hasFolderChanged = changedFolders.length > 0;
      const folder = changedFolders.pop() ?? otherFolders.pop();
      if (folder === undefined) return sum;
      if (visitsLeft <= 0) return { ...sum, isPartial: true };
      for (const path of pathsIn(folders, folder.path)) {
        look({ path, isMoved: folder.isMoved }, hasFolderChanged);
        visitsLeft -= 1;
        if (slice.isOver()) await slice.pause();
      }
    }
  };

  const counts: Count[] = [];
  for (const path of paths) counts.push(await countBelow(path));
  return counts;
}

export function pathsIn(folders: TreeFolders, folder: string): string[] {
  const prefix = ifThere(() => folders.enter(folder), NO_ACCESS);
  return prefix === null ? [] : listNames(prefix).map((name) => `${folder}/${name}`);
}
