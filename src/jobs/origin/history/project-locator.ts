// Finds the project of a directory, so that a command has the same history in all work trees of a
// repository.
import { homedir } from 'node:os';
import { join, relative } from 'node:path';
import { SmallFileReader } from '../../../platform/files/small-file-reader.ts';
import { userFiles } from '../../../platform/files/user-files.ts';
import { holdsPath, RecentMap } from '../../../util/index.ts';
import type { ProjectLocation } from '../../rules/history/command-key.ts';
import { withParents } from '../../../platform/files/with-parents.ts';

const LEVELS_UP_MAX = 32;
const SEARCHES_KEPT_MAX = 512;

const PROJECT_MARKERS = ['.meshwork.toml', '.meshworkignore'];

interface Search {
  /** The result, or the directory as a project of its own until there is one. */
  bestKnown: ProjectLocation;
  readonly result: Promise<ProjectLocation>;
}

const asOwnProject = (cwd: string): ProjectLocation => ({ id: cwd, root: cwd, prefix: '' });

export class ProjectLocator {
  readonly #searches = new RecentMap<string, Search>(SEARCHES_KEPT_MAX);

  /** Does not wait: until its project is found, the directory counts as a project of its own. */
  at(cwd: string): ProjectLocation {
    return this.#searchFor(cwd).bestKnown;
  }

  /** @param cwd absolute path. A directory outside of any project counts as a project of its own */
  load(cwd: string): Promise<ProjectLocation> {
    return this.#searchFor(cwd).result;
  }

  #searchFor(cwd: string): Search {
    return this.#searches.getOrCreate(cwd, () => this.#beginSearch(cwd));
  }

  #beginSearch(cwd: string): Search {
    const search = { bestKnown: asOwnProject(cwd), result: locateProject(cwd) };
    search.result.then(
      (location) => (search.bestKnown = location),
      // A failure is not cached, so the next call searches again.
      () => this.#searches.delete(cwd),
    );
    return search;
  }
}

export async function locateProject(cwd: string): Promise<ProjectLocation> {
  const home = homedir();
  const reader = new SmallFileReader();
  for (const root of withParents(cwd).slice(0, LEVELS_UP_MAX)) {
    // Home directories and folders above them are no projects.
    if (holdsPath(root, home)) break;

    const repository = await repositoryOf(root, reader);
    if (repository !== null || (await userFiles.hasAny(root, PROJECT_MARKERS))) {
      return { id: repository ?? root, root, prefix: relative(root, cwd) };
    }
  }
  return asOwnProject(cwd);
}

/**
 * The top of the repository's main work tree, if `folder` is the top of any of its work trees; else
 * null.
 */
async function repositoryOf(folder: string, reader: SmallFileReader): Promise<string | null> {
  const path = join(folder, '.git');
  if (!(await reader.exists(path))) return null;
  // In a linked work tree, `.git` is a file that points into the main one.
  const text = (await reader.text(path)) ?? '';
  return /^gitdir: (\/.+)\/\.git\/worktrees\/[^/\n]+\n?$/.exec(text)?.[1] ?? folder;
}
