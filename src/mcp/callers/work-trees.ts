import { basename, dirname, join, resolve } from 'node:path';
import { repositoryAt } from '../../platform/files/repository.ts';
import { SmallFileReader } from '../../platform/files/small-file-reader.ts';
import { realPathOrNull } from '../../platform/files/user-files.ts';

const WORKTREES_MAX = 256;

interface Repository {
  readonly workTreeRoot: string;
  /** The folder lies in a linked work tree, and not in the main one. */
  readonly isLinked: boolean;
  readonly worktrees: readonly string[];
}

/**
 * Finds the top of a folder's repository, and the real paths of its work trees, the main one first;
 * null outside of git. It reads git's files, and does not run git (gitrepository-layout(5),
 * git-worktree(1)).
 */
export async function repositoryAround(folder: string): Promise<Repository | null> {
  const reader = new SmallFileReader();
  const repository = await repositoryAt(folder, reader);
  if (repository === null) return null;

  const { workTreeRoot, own, shared } = repository;
  const isRepository =
    own !== join(workTreeRoot, '.git') || (await reader.exists(join(own, 'HEAD')));
  if (!isRepository) return workTreeRoot === '/' ? null : repositoryAround(dirname(workTreeRoot));

  const isLinked = own !== shared;
  const main = isLinked ? mainWorkTreeAround(shared) : workTreeRoot;
  const found = [main, ...(await linkedWorkTreesOf(shared, reader))].filter(
    (path) => path !== null,
  );
  // git lists removed work trees until `git worktree prune`.
  const real = await Promise.all(found.map(realPathOrNull));
  return { workTreeRoot, isLinked, worktrees: [...new Set(real.filter((path) => path !== null))] };
}

/** A bare repository has no main work tree, and the git folder of a submodule lies elsewhere. */
const mainWorkTreeAround = (shared: string): string | null =>
  basename(shared) === '.git' ? dirname(shared) : null;

/** Null stands for an entry that names no work tree. */
async function linkedWorkTreesOf(
  shared: string,
  reader: SmallFileReader,
): Promise<(string | null)[]> {
  const workTreeNamed = async (name: string): Promise<string | null> => {
    const entry = join(shared, 'worktrees', name);
    const gitFile = await reader.text(join(entry, 'gitdir'));
    return gitFile ? dirname(resolve(entry, gitFile.trim())) : null;
  };

  const names = await reader.names(join(shared, 'worktrees'));
  return Promise.all(names.toSorted().slice(0, WORKTREES_MAX).map(workTreeNamed));
}
