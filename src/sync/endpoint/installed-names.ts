// Finds the names that a file has in dependencies which no scan lists, such as those that a node
// has installed itself. pnpm makes a `file:` package of hard links to the project's sources, and a
// write to such a source has to reach the package.
import type { Stats } from 'node:fs';
import { ifThere, NO_ACCESS } from '../../platform/files/if-there.ts';
import { isWithin } from '../../protocol/sync/tree-path.ts';
import { RecentMap } from '../../util/index.ts';
import { TimeSlice } from '../files/time-slice.ts';
import type { TreeFolders } from '../files/tree-folders.ts';
import { pathsIn } from './written-files.ts';

/** Once a search has visited this many paths, it enters no further folder. */
const VISITED_PATHS_MAX = 500_000;
const REMEMBERED_FILES_MAX = 4096;

export class InstalledNames {
  /** What earlier searches have found, by inode number. It is checked before each use. */
  readonly #found = new RecentMap<number, readonly string[]>(REMEMBERED_FILES_MAX);

  /**
   * Finds those of the files that have one name outside of these folders, and all others in them.
   * @returns their inode numbers
   */
  async withAllOtherNamesIn(
    folders: TreeFolders,
    installs: readonly string[],
    candidates: ReadonlyMap<string, Stats>,
  ): Promise<Set<number>> {
    const installSet = new Set(installs);
    const isInstalled = (path: string): boolean => isWithin(path, installSet);
    // A file that lies in a package is left out. The search would find its own name, and count that
    // in place of its name in a store.
    const files = [...candidates].flatMap(([path, stat]) => (isInstalled(path) ? [] : stat));

    const isAccountedFor = (file: Stats): boolean => {
      const names = (this.#found.get(file.ino) ?? []).filter(
        (path) => isInstalled(path) && isSameFile(statAt(folders, path), file),
      );
      return names.length === file.nlink - 1;
    };

    const unknown = files.filter((file) => !isAccountedFor(file));
    if (unknown.length > 0) {
      const found = await search(folders, installs, unknown);
      for (const [ino, names] of found) this.#found.set(ino, names);
    }
    return new Set(files.filter(isAccountedFor).map(({ ino }) => ino));
  }
}

async function search(
  folders: TreeFolders,
  installs: readonly string[],
  files: readonly Stats[],
): Promise<Map<number, string[]>> {
  const namesByInode = new Map<number, string[]>(files.map(({ ino }) => [ino, []]));
  const slice = new TimeSlice();
  const toEnter = [...installs];
  let visited = 0;

  for (let folder = toEnter.pop(); folder !== undefined; folder = toEnter.pop()) {
    const paths = pathsIn(folders, folder);
    for (const path of paths) {
      const stat = ifThere(() => folders.lstat(path), NO_ACCESS);
      if (stat?.isDirectory() === true) toEnter.push(path);
      else if (stat) namesByInode.get(stat.ino)?.push(path);
    }

    visited += paths.length;
    if (visited >= VISITED_PATHS_MAX) break;
    if (slice.isOver()) await slice.pause();
  }
  return namesByInode;
}

/** A folder above the path may have become a symbolic link, through which nothing counts. */
function statAt(folders: TreeFolders, path: string): Stats | undefined {
  const isReached = ifThere(() => folders.find(path), NO_ACCESS) !== null;
  return isReached ? (ifThere(() => folders.lstat(path), NO_ACCESS) ?? undefined) : undefined;
}

const isSameFile = (one: Stats | undefined, other: Stats): boolean =>
  one?.ino === other.ino && one.dev === other.dev;
