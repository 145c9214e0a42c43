// The versions that lost a conflict are also copied to `conflicts/JOB`, where people can open them.
import { chmodSync, mkdirSync, rmSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { closing } from '../../../platform/files/descriptors.ts';
import { folderOf, nameOf } from '../../../protocol/sync/tree-path.ts';
import { bufferOf } from '../../files/byte-files.ts';
import { pathIn, TreeFolders, type TreeOwner } from '../../files/tree-folders.ts';
import type { Shelf, ShelfFile, ShelfSet } from '../../shelf/shelf.ts';
import type { ProjectStore } from '../state/project-store.ts';

const READABLE_BY_OWNER = 0o400;

/**
 * Writes the losing version of each file below `folder`, in the place of whatever lies there.
 * @param files of a conflict set, in which `before` is the winner and `after` the loser
 */
export function writeConflictCopies(
  store: ProjectStore,
  folder: string,
  files: readonly ShelfFile[],
): void {
  mkdirSync(folder, { recursive: true, mode: 0o700 });
  const thisUser: TreeOwner = null;
  const folders = new TreeFolders(folder, thisUser);
  closing(folders, () => {
    for (const file of files) writeCopy(store, folders, file);
  });
}

/** An earlier copy at the path is removed even if the loser's content is not stored. */
function writeCopy(
  { contents }: ProjectStore,
  folders: TreeFolders,
  { path, after: loser }: ShelfFile,
): void {
  const parent = folders.make(folderOf(path), removeWhatIsInTheWay);
  const copyPath = pathIn(parent, nameOf(path));
  removeWhatIsInTheWay(parent, nameOf(path));

  if (loser?.kind === 'link') {
    symlinkSync(bufferOf(loser.target), copyPath);
  } else if (loser?.kind === 'file') {
    const wasCopied = contents.copyTo(loser.hash ?? '', copyPath) !== null;
    if (wasCopied) chmodSync(copyPath, loser.mode | READABLE_BY_OWNER);
  }
}

function removeWhatIsInTheWay(parent: string, name: string): void {
  rmSync(pathIn(parent, name), { recursive: true, force: true });
}

/**
 * Removes `conflicts/JOB` once the job's last conflict set is gone. Copies that never had a set
 * stay.
 */
export function removeConflictCopies(
  shelf: Shelf,
  { why, jobs: [job] }: ShelfSet,
  conflictsFolder: string,
): void {
  if (why !== 'conflict' || job === undefined) return;
  const hasConflictSet = shelf.of(job).some(([, set]) => set.why === 'conflict' && !set.isGone);
  if (!hasConflictSet) rmSync(join(conflictsFolder, job), { recursive: true, force: true });
}
