import { lstatSync, renameSync } from 'node:fs';
import { systemCodeOf } from '../../util/index.ts';
import type { Rename } from '../rules/round/renames.ts';
import { foldedPath, folderOf, nameOf } from '../../protocol/sync/tree-path.ts';
import { listNames } from '../files/byte-files.ts';
import { isDiskFull } from '../files/file-content.ts';
import { pathIn, type TreeFolders } from '../files/tree-folders.ts';

/**
 * Renames a file or folder to an unused path, and makes that path's parent folders. Nothing is
 * replaced. `source` and `target` open the same root. They are two, since both folders must be open
 * at once.
 * @returns false if it can't be done, such as across disks. The round then deletes and copies, and
 *   reports errors
 * @throws the system's error if the disk is full
 */
export function renameOne(source: TreeFolders, target: TreeFolders, { from, to }: Rename): boolean {
  try {
    const old = source.find(from);
    if (old === null || lstatSync(old, { throwIfNoEntry: false }) === undefined) return false;

    // If a file lies where a folder is needed, it stays, and making the folder fails.
    const prefix = target.make(folderOf(to), () => undefined);
    const diskPath = pathIn(prefix, nameOf(to));
    const seemsTaken = lstatSync(diskPath, { throwIfNoEntry: false }) !== undefined;
    if (seemsTaken && !isSameFileRespelled(from, to, prefix)) return false;

    renameSync(old, diskPath);
    return true;
  } catch (error) {
    if (systemCodeOf(error) === '' || isDiskFull(error)) throw error;
    return false;
  }
}

/**
 * A disk that ignores case finds the very same file by its new spelling, but lists it by the old
 * one.
 * @param prefix of the folder of `to`
 */
function isSameFileRespelled(from: string, to: string, prefix: string): boolean {
  const differsOnlyInCase = foldedPath(from) === foldedPath(to) && folderOf(from) === folderOf(to);
  return differsOnlyInCase && !listNames(prefix).includes(nameOf(to));
}
