// Finds the work trees of the git repository in which a folder lies.
import { readdir, readFile, realpath, stat } from 'node:fs/promises';
import { basename, dirname, join, resolve } from 'node:path';
import { UNREADABLE, whenThere } from '../../platform/files/if-there.ts';
import { withParents } from '../../platform/files/with-parents.ts';

const WORKTREES_MAX = 256;
const LEVELS_UP_MAX = 64;

const orNull = <T>(read: Promise<T>): Promise<T | null> => whenThere(read, UNREADABLE);

/**
 * Finds the top of a folder's repository, and the real paths of its work trees, the main one first;
 * null outside of git. It reads git's files, and does not run git (gitrepository-layout(5),
 * git-worktree(1)).
 */
export async function repositoryAround(
  folder: string,
): Promise<{ workTreeRoot: string; worktrees: string[] } | null> {
  for (const workTreeRoot of withParents(folder).slice(0, LEVELS_UP_MAX)) {
    const gitFolder = await gitFolderOf(workTreeRoot);
    if (gitFolder !== null)
      return { workTreeRoot, worktrees: await worktreesOf(workTreeRoot, gitFolder) };
  }
  return null;
}

/** `.git` itself, or the folder that the file `.git` of a linked work tree or submodule names. */
async function gitFolderOf(workTreeRoot: string): Promise<string | null> {
  const path = join(workTreeRoot, '.git');
  if ((await orNull(stat(join(path, 'HEAD')))) !== null) return path;
  const named = /^gitdir: (.+?)\r?\n?$/.exec(await textOf(path))?.[1];
  return named === undefined ? null : resolve(workTreeRoot, named);
}

/** All work trees of the repository that exist, `workTreeRoot` among them. */
async function worktreesOf(workTreeRoot: string, gitFolder: string): Promise<string[]> {
  const commonText = await textOf(join(gitFolder, 'commondir'));
  const common = resolve(gitFolder, commonText.trim());
  const isLinked = commonText !== '';
  const main = isLinked ? mainWorkTreeAround(common) : workTreeRoot;
  const found = [main, ...(await linkedWorkTreesOf(common))];

  // git lists removed work trees until `git worktree prune`.
  const real = await Promise.all(
    found.map((path) => (path === null ? null : orNull(realpath(path)))),
  );
  return [...new Set(real.filter((path) => path !== null))];
}

/** A bare repository has no main work tree, and the git folder of a submodule lies elsewhere. */
const mainWorkTreeAround = (common: string): string | null =>
  basename(common) === '.git' ? dirname(common) : null;

/** Null stands for an entry that names no work tree. */
async function linkedWorkTreesOf(common: string): Promise<(string | null)[]> {
  const workTreeNamed = async (name: string): Promise<string | null> => {
    const entry = join(common, 'worktrees', name);
    const gitFile = await textOf(join(entry, 'gitdir'));
    return gitFile === '' ? null : dirname(resolve(entry, gitFile.trim()));
  };

  const names = (await orNull(readdir(join(common, 'worktrees')))) ?? [];
  return Promise.all(names.sort().slice(0, WORKTREES_MAX).map(workTreeNamed));
}

/** The text of a regular file; '' if there is none, or a FIFO, which could block for ever. */
async function textOf(path: string): Promise<string> {
  const isFile = (await orNull(stat(path)))?.isFile() === true;
  return (isFile ? await orNull(readFile(path, 'utf8')) : null) ?? '';
}
