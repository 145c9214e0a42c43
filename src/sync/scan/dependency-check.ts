// Finds the changes in installed dependencies that the file watcher has missed, such as a write
// through a hard link in a package store. It changes no entry, so it can run between any two scans.
import { lstatSync } from 'node:fs';
import { syncThreadPosition } from '../../platform/thread-position.ts';
import { systemCodeOf } from '../../util/index.ts';
import { nativePath } from '../files/byte-files.ts';
import { TimeSlice } from '../files/time-slice.ts';
import { isSameStamp } from './disk-facts.ts';
import type { Folder, Item } from './walk-memory.ts';

/** The paths in folders of dependencies that are no longer as the last walk has left them. */
export async function changedDependencies(root: string, rootItem: Item): Promise<string[]> {
  const slice = new TimeSlice();
  const changed: string[] = [];

  for (const { children } of dependencyFoldersIn(rootItem)) {
    for (const item of children) {
      if (!hasItsStamp(`${root}/${item.path}`, item)) changed.push(item.path);
    }
    if (slice.isOver()) await slice.pause();
  }
  return changed;
}

/** The folders of dependencies at or below an item, with all folders in those. */
function dependencyFoldersIn(item: Item, liesInDependencies = false): Folder[] {
  if (item.folder === null) return [];

  const { children, innerScope } = item.folder;
  const holdsDependencies = liesInDependencies || innerScope?.listsDependencies === true;
  const inner = children.flatMap((child) => dependencyFoldersIn(child, holdsDependencies));
  return holdsDependencies ? [item.folder, ...inner] : inner;
}

/** A path that can't be read counts as changed. The next walk decides what that means. */
function hasItsStamp(absolute: string, item: Item): boolean {
  try {
    const stat = syncThreadPosition.touching(absolute, () => lstatSync(nativePath(absolute)));
    return isSameStamp(item, stat);
  } catch (error) {
    if (systemCodeOf(error) === '') throw error;
    return false;
  }
}
