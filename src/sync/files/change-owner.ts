import { fchownSync, lchownSync, lstatSync, openSync } from 'node:fs';
import { ifThere } from '../../platform/if-there.ts';
import { at, entriesIn, FOLDER_FLAGS, pathThroughFolder, type TreeOwner } from './tree-folders.ts';
import { closing } from '../../platform/closing.ts';

/**
 * Gives a file, or a folder with all in it, to an account, without following links. A file that also has a name
 * elsewhere keeps its owner: package managers link files from their caches, and that account must not change those.
 * @param namesSeen counts the names of each file that were found so far, by inode
 */
export function handOver(where: Buffer, to: NonNullable<TreeOwner>, namesSeen = new Map<bigint, bigint>()): void {
  const stat = lstatSync(where, { bigint: true, throwIfNoEntry: false });
  if (stat === undefined) return;
  if (!stat.isDirectory()) {
    const seen = (namesSeen.get(stat.ino) ?? 0n) + 1n;
    if (seen < stat.nlink) namesSeen.set(stat.ino, seen);
    else ifThere(() => lchownSync(where, to.uid, to.gid));
    return;
  }
  closing(openSync(where, FOLDER_FLAGS), (fd) => {
    const prefix = pathThroughFolder(fd, where);
    for (const { name } of entriesIn(prefix)) handOver(at(prefix, name.toString('latin1')), to, namesSeen);
    fchownSync(fd, to.uid, to.gid);
  });
}
