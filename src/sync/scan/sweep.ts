// Finds the folders that a walk may pass over although it does not trust the file watcher. To
// compare their stamps in a tight loop costs less than to visit each path. A sweep changes nothing,
// and leaves all that is in doubt to the walk.
import { lstatSync } from 'node:fs';
import { orErrorCode } from '../../platform/files/if-there.ts';
import { syncThreadPosition } from '../../platform/thread-position.ts';
import { nativePath } from '../files/byte-files.ts';
import type { TimeSlice } from '../files/time-slice.ts';
import { isSameStamp } from './disk-facts.ts';
import { IGNORE_FILE } from './folder-contents.ts';
import type { Folder, Item } from './walk-memory.ts';

/** A sweep pauses only between folders, so it leaves one with more names to the walk. */
const NAMES_MAX = 1024;

interface SweepOptions {
  readonly root: string;
  /** That of a local disk. On another one, `lstat` may answer from a cache. */
  readonly device: number;
  readonly slice: TimeSlice;
  readonly entersDependencies: boolean;
}

/** It serves one walk. */
export class Sweep {
  readonly #options: SweepOptions;
  /** On its way down to a change, the walk asks about folders that have been compared already. */
  readonly #answers = new Map<Item, boolean>();

  constructor(options: SweepOptions) {
    this.#options = options;
  }

  /** Whether a folder and all below it are as the last walk has left them. */
  async isUnchanged(item: Item, folder: Folder): Promise<boolean> {
    const answer = this.#answers.get(item) ?? (await this.#compare(item, folder));
    this.#answers.set(item, answer);
    return answer;
  }

  async #compare(item: Item, folder: Folder): Promise<boolean> {
    const { slice } = this.#options;
    if (this.#needsVisit(folder) || !this.#haveTheirStamps([item])) return false;

    // Subfolders come first, since the walk checks the files above a change in any case.
    const others: Item[] = [];
    for (const child of folder.children) {
      if (child.scope !== folder.innerScope) return false;
      if (child.folder === null) others.push(child);
      else if (!(await this.isUnchanged(child, child.folder))) return false;
    }
    if (slice.isOver()) await slice.pause();
    return this.#haveTheirStamps(others);
  }

  #needsVisit({ names, innerScope }: Folder): boolean {
    if (innerScope?.listsDependencies === true && !this.#options.entersDependencies) return true;
    // A visit reads ignore files anew, whatever their stamps say.
    return names.length > NAMES_MAX || names.includes('.gitignore') || names.includes(IGNORE_FILE);
  }

  /** A folder that was not entered, or that had only just changed, has a stamp that equals none. */
  #haveTheirStamps(items: readonly Item[]): boolean {
    const { root, device } = this.#options;
    const hasItsStamp = (item: Item): boolean => {
      const absolute = `${root}/${item.path}`;
      const stat = syncThreadPosition.touching(absolute, () => lstatSync(nativePath(absolute)));
      return stat.dev === device && isSameStamp(item, stat);
    };
    // The walk meets the same error, and decides what it means.
    const changedOrCode = orErrorCode(() => items.find((item) => !hasItsStamp(item)));
    return changedOrCode === undefined;
  }
}
