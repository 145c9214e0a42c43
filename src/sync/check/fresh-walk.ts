// Walks all of a project or a tree as it lies on the disk now. Unlike a scan it knows no ignore
// rule, cache or file watcher, so what it finds can be held against what rounds believe.
import { lstatSync, readdirSync, readlinkSync, type Stats } from 'node:fs';
import { systemCodeOf } from '../../util/index.ts';
import { closingAsync } from '../../platform/files/descriptors.ts';
import { ifThere } from '../../platform/files/if-there.ts';
import { TREE_PATH_BYTES_MAX } from '../../protocol/sync/file-limits.ts';
import { childPath } from '../../protocol/sync/tree-path.ts';
import { hashFileInSlices, isClosedFile } from '../files/file-content.ts';
import { freshStat } from '../files/fresh-stat.ts';
import { TimeSlice } from '../files/time-slice.ts';
import { pathIn, TreeFolders } from '../files/tree-folders.ts';

/**
 * What lies at one path. Paths are relative to the root; they and link targets have one character
 * per byte.
 */
export type Found = { readonly path: string } & (
  | {
      readonly kind: 'file';
      readonly stat: Stats;
      /**
       * Reads the file now.
       * @returns the SHA-256 of its content, or null if it is gone or can't be read
       */
      readonly hash: () => Promise<string | null>;
    }
  | { readonly kind: 'link'; readonly stat: Stats; readonly target: string }
  | { readonly kind: 'folder'; readonly stat: Stats }
  /** A FIFO, a socket or a device. */
  | { readonly kind: 'special'; readonly stat: Stats }
  /**
   * Something lies at or below this path, but the system does not say what. A folder may be found
   * as both.
   */
  | { readonly kind: 'unreadable' }
);

export type FoundPath = Extract<Found, { readonly stat: Stats }>;

/** `skip` keeps the walk out of the folder that was found, and `stop` ends the walk. */
export type NextStep = 'go on' | 'skip' | 'stop';

type Visit = (found: Found) => NextStep | Promise<NextStep>;

/**
 * Visits every path below `root`, `.git` included, each folder before its contents. It follows no
 * link, and pauses now and then for other work of the thread. What vanishes during the walk is
 * passed over, and so is a missing root.
 * @throws the system's error if the root can't be opened
 */
export async function walkAfresh(
  root: string,
  side: 'project' | 'tree',
  visit: Visit,
): Promise<void> {
  if (lstatSync(root, { throwIfNoEntry: false })?.isDirectory() !== true) return;
  const folders = new TreeFolders(root, null, side === 'tree' ? 'ours' : 'theirs');
  await closingAsync(folders, () => new FreshWalk(folders, visit).run());
}

class FreshWalk {
  readonly #folders: TreeFolders;
  readonly #visit: Visit;
  readonly #slice = new TimeSlice();

  constructor(folders: TreeFolders, visit: Visit) {
    this.#folders = folders;
    this.#visit = visit;
  }

  async run(): Promise<void> {
    const waiting = [''];
    for (let folder = waiting.pop(); folder !== undefined; folder = waiting.pop()) {
      for (const found of this.#contentsOf(folder)) {
        if (this.#slice.isOver()) await this.#slice.pause();
        const next = await this.#visit(found);
        if (next === 'stop') return;
        if (next === 'go on' && found.kind === 'folder') waiting.push(found.path);
      }
    }
  }

  *#contentsOf(folder: string): Generator<Found> {
    let names: readonly string[];
    try {
      names = this.#namesIn(folder);
    } catch (error) {
      yield unreadable(folder, error);
      return;
    }
    for (const name of names) {
      const found = this.#examine(childPath(folder, name));
      if (found !== null) yield found;
    }
  }

  #namesIn(folder: string): readonly string[] {
    const prefix = this.#folders.enter(folder);
    if (prefix === null) return [];
    return ifThere(() => readdirSync(pathIn(prefix, ''), 'latin1'))?.toSorted() ?? [];
  }

  #examine(path: string): Found | null {
    // This bounds the depth, and so the number of folders that are open at once.
    if (path.length > TREE_PATH_BYTES_MAX) return { path, kind: 'unreadable' };
    try {
      const where = this.#folders.find(path);
      const stat = where === null ? undefined : freshStat(where);
      if (where === null || stat === undefined) return null;
      if (isClosedFile(where, stat)) return { path, kind: 'unreadable' };
      if (stat.isFile()) return { path, kind: 'file', stat, hash: () => this.#hashOf(path, stat) };
      if (stat.isSymbolicLink())
        return { path, kind: 'link', stat, target: readlinkSync(where, 'latin1') };
      return { path, kind: stat.isDirectory() ? 'folder' : 'special', stat };
    } catch (error) {
      return systemCodeOf(error) === 'ENOENT' ? null : unreadable(path, error);
    }
  }

  async #hashOf(path: string, stat: Stats): Promise<string | null> {
    try {
      const where = this.#folders.find(path);
      return where === null ? null : await hashFileInSlices(where, stat.mode, this.#slice);
    } catch (error) {
      if (systemCodeOf(error) === '') throw error;
      return null;
    }
  }
}

/** @throws the error itself if it is not the system's */
function unreadable(path: string, error: unknown): Found {
  if (systemCodeOf(error) === '') throw error;
  return { path, kind: 'unreadable' };
}
