import { join, resolve } from 'node:path';
import { realPathOf, type SmallFileReader } from './small-file-reader.ts';
import { withParents } from './with-parents.ts';

export interface Repository {
  readonly workTreeRoot: string;
  /** The folder in which git keeps the HEAD and the index of this work tree. */
  readonly own: string;
  /** Linked work trees share this folder. */
  readonly shared: string;
}

/**
 * The repository that git finds from a folder if no variable names one (gitrepository-layout(5)).
 */
export async function repositoryAt(
  cwd: string,
  reader: SmallFileReader,
): Promise<Repository | null> {
  for (const workTreeRoot of withParents(await realPathOf(cwd))) {
    const dotGit = join(workTreeRoot, '.git');
    if (!(await reader.exists(dotGit))) continue;

    // In a linked work tree, `.git` is a file that names the folder.
    const linked = /^gitdir: (.+)/.exec((await reader.text(dotGit)) ?? '')?.[1];
    const own = resolve(workTreeRoot, linked ?? dotGit);
    const common = (await reader.text(join(own, 'commondir')))?.trim();
    return { workTreeRoot, own, shared: resolve(own, common ?? '.') };
  }
  return null;
}
