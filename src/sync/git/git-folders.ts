import { isAbsolute } from 'node:path';
import { childPath } from '../../protocol/sync/tree-path.ts';
import { statOrNull, readByteText, resolveLinks } from '../files/byte-files.ts';

/**
 * Where a work tree's repository lies (gitrepository-layout(5)): absolute, no links, one character
 * per byte.
 */
export interface GitDirs {
  /** The work tree's own git folder, with HEAD and the index. */
  readonly own: string;
  /** The git folder with the objects and refs. Only in a linked work tree is it another one. */
  readonly shared: string;
}

/** In a git folder with reftables, this file changes whenever a ref does. */
export const TABLES_LIST = 'reftable/tables.list';

/**
 * Returns null if `workTree` is not the top of a work tree, or its `.git` file names a missing
 * folder.
 */
export function gitDirsOf(workTree: string): GitDirs | null {
  const own = ownGitFolderOf(workTree);
  if (own === null || statOrNull(childPath(own, 'HEAD')) === null) return null;

  const common = readByteText(childPath(own, 'commondir'))?.trimEnd();
  const shared = common === undefined ? own : resolvedFrom(own, common);
  return shared === null ? null : { own, shared };
}

/** `.git` is that folder itself, or a file that names it. */
function ownGitFolderOf(workTree: string): string | null {
  const dotGit = childPath(workTree, '.git');
  const stats = statOrNull(dotGit);
  if (stats === null) return null;
  if (stats.isDirectory()) return resolvedFrom(workTree, '.git');

  const named = /^gitdir: (.*[^\r\n])/s.exec(readByteText(dotGit) ?? '')?.[1];
  return named === undefined ? null : resolvedFrom(workTree, named);
}

const resolvedFrom = (folder: string, path: string): string | null =>
  resolveLinks(isAbsolute(path) ? path : childPath(folder, path));
