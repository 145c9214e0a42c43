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
/** Each path that is asked for gets this many visits, even if earlier ones have used up all. */
const VISITED_PATHS_MIN = 64;

type Count = TreeAnswer<'written'>[number];

interface Visit {
  readonly path: string;
  /**
   * A folder above the path was moved to its place since. That changes no time of the files in it.
   */
  readonly isMoved: boolean;
}

interface Search {
  /**
   * New files lie in folders that have changed, so those are entered first, in case the visits run
   * out.
   */
  readonly changedFolders: Visit[];
  readonly otherFolders: Visit[];
  readonly sum: { files: number; bytes: number };
}

/**
 * Counts the files and links at and below each path that were written or moved there since
 * `sinceMs`.
 * @param onArrived gets those that may be new at their path, since their folder has changed, too.
 *   A file's status also changes when another name of it is removed or renamed
 */
export async function countWritten(
  folders: TreeFolders,
  paths: readonly string[],
  sinceMs: number,
  onArrived?: (path: string) => void,
): Promise<Count[]> {
  const counter = new WrittenCounter(folders, sinceMs, onArrived);
  const counts: Count[] = [];
  for (const path of paths) counts.push(await counter.countBelow(path));
  return counts;
}

/** Counts below one path after the other. All of them share the limit on visits. */
class WrittenCounter {
  readonly #folders: TreeFolders;
  readonly #sinceMs: number;
  readonly #onArrived: ((path: string) => void) | undefined;
  readonly #slice = new TimeSlice();
  #visitsLeft = VISITED_PATHS_MAX;

  constructor(folders: TreeFolders, sinceMs: number, onArrived?: (path: string) => void) {
    this.#folders = folders;
    this.#sinceMs = sinceMs;
    this.#onArrived = onArrived;
  }

  async countBelow(start: string): Promise<Count> {
    const search: Search = { changedFolders: [], otherFolders: [], sum: { files: 0, bytes: 0 } };
    const startMayBeNew = true;
    this.#visit(search, { path: start, isMoved: false }, startMayBeNew);
    this.#visitsLeft = Math.max(this.#visitsLeft, VISITED_PATHS_MIN);

    for (;;) {
      const hasFolderChanged = search.changedFolders.length > 0;
      const folder = search.changedFolders.pop() ?? search.otherFolders.pop();
      if (folder === undefined) return search.sum;
      if (this.#visitsLeft <= 0) return { ...search.sum, isPartial: true };

      for (const path of pathsIn(this.#folders, folder.path)) {
        this.#visit(search, { path, isMoved: folder.isMoved }, hasFolderChanged);
        this.#visitsLeft -= 1;
        if (this.#slice.isOver()) await this.#slice.pause();
      }
    }
  }

  /** Counts the path if it is a changed file. If it is a folder, the search enters it later. */
  #visit(search: Search, { path, isMoved }: Visit, mayBeNew: boolean): void {
    const stat = ifThere(() => this.#folders.lstat(path), NO_ACCESS);
    if (!stat) return;
    const isChanged = isMoved || this.#isRecent(stat.ctimeMs);

    if (stat.isDirectory()) {
      // A move changes the status of a folder, but not the time of its list of names.
      const looksMoved = isChanged && !this.#isRecent(stat.mtimeMs);
      const toEnter = isChanged ? search.changedFolders : search.otherFolders;
      toEnter.push({ path, isMoved: isMoved || looksMoved });
    } else if (isChanged) {
      search.sum.files += 1;
      search.sum.bytes += stat.size;
      if (mayBeNew) this.#onArrived?.(path);
    }
  }

  #isRecent(timeMs: number): boolean {
    return timeMs >= this.#sinceMs - TICK_MS;
  }
}

export function pathsIn(folders: TreeFolders, folder: string): string[] {
  const prefix = ifThere(() => folders.enter(folder), NO_ACCESS);
  return prefix === null ? [] : listNames(prefix).map((name) => `${folder}/${name}`);
}
