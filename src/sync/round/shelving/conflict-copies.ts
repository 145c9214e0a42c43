// The versions that lost a conflict are also copied to `conflicts/JOB`, where people can open them.
import { chmodSync, mkdirSync, rmSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { closing } from '../../../platform/descriptors.ts';
import { folderOf, nameOf } from '../../../protocol/sync/tree-path.ts';
import { bufferOf } from '../../files/byte-files.ts';
import { copyWithHoles } from '../../files/sparse-files.ts';
import { pathIn, TreeFolders } from '../../files/tree-folders.ts';
import type { Shelf, ShelfFile, ShelfSet } from '../../shelf/shelf.ts';
import type { ProjectStore } from '../state/project-store.ts';

const READABLE_BY_OWNER = 0o400;

/** Writes the losing version of each file below `folder`, in the place of whatever lies there. */
export function writeConflictCopies(
  store: ProjectStore,
  folder: string,
  files: readonly ShelfFile[],
): void {
  mkdirSync(folder, { recursive: true, mode: 0o700 });
  const folders = new TreeFolders(folder, null);
  closing(folders, () => {
    for (const file of files) writeCopy(store, folders, file);
  });
}

function writeCopy(
  { contents, endpoint }: ProjectStore,
  folders: TreeFolders,
  { path, after: loser }: ShelfFile,
): void {
  const parent = folders.make(folderOf(path), removeChild);
  const copy = pathIn(parent, nameOf(path));
  const staged = endpoint.stagedPath();
  removeChild(parent, nameOf(path));

  if (loser?.kind === 'link') {
    symlinkSync(bufferOf(loser.target), copy);
  } else if (loser?.kind === 'file' && contents.copyTo(loser.hash ?? '', staged)) {
    copyWithHoles(staged, copy);
    chmodSync(copy, loser.mode | READABLE_BY_OWNER);
  }
}

function removeChild(parent: string, name: string): void {
  rmSync(pathIn(parent, name), { recursive: true, force: true });
}

/**
 * Removes `conflicts/JOB` once the job's last conflict set is gone. Copies from old releases have
 * no set, and stay.
 */
export function removeConflictCopies(
  shelf: Shelf,
  { why, jobs: [job] }: ShelfSet,
  conflicts: string,
): void {
  if (why !== 'conflict' || job === undefined) return;
  if (shelf.of(job).every(([, set]) => set.why !== why || set.isGone))
    rmSync(join(conflicts, job), { recursive: true, force: true });
}
