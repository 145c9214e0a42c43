// The proof of the reason `dependency`: that the node has this path from an install of its own.
import { MADE_FOLDER_MARKS, recipesFor } from '../dependency-recipes.ts';
import { foldersAbove } from '../round/path-states.ts';
import type { BothDisks } from './differences.ts';

export interface InstallEvidence {
  /** The paths that the last round left to the node's installer. */
  readonly prepared: ReadonlySet<string>;
  /** The folders that the tree's record knows as installed there. */
  readonly recorded: ReadonlySet<string>;
  /** Whether the last round's terms send the folder of dependencies that this path lies in. */
  readonly isSentAsFiles: (path: string) => boolean;
  /** Whether `[ship] ignored` names a path, and the node has another platform. */
  readonly isForThisPlatform: (path: string) => boolean;
}

export function isInstalledByNode(
  path: string,
  { here, there }: BothDisks,
  { prepared, recorded, isSentAsFiles, isForThisPlatform }: InstallEvidence,
): boolean {
  const around = [path, ...foldersAbove(path)];
  if (around.some((at) => prepared.has(at) || recorded.has(at))) return true;
  if (isForThisPlatform(path)) return true;

  // A command may have linked to dependencies that lie elsewhere on its node.
  const isOnlyLinkedThere = there.get(path)?.kind === 'link' && !here.has(path);
  if (isSentAsFiles(path) && !isOnlyLinkedThere) return false;

  const hasMark = (folder: string): boolean =>
    MADE_FOLDER_MARKS.some(
      (mark) => here.has(`${folder}/${mark}`) || there.has(`${folder}/${mark}`),
    );
  return around.some((at) => recipesFor(at).length > 0 || hasMark(at));
}
