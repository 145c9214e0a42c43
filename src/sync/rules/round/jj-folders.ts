// Beside a `.git`, jj keeps its commits in git, under refs that never come home. A `.jj` from a node
// would name commits that are missing here, and jj would refuse to work. So it only goes there. jj
// here reads from git's HEAD and branches what has come home.
import { type Entries, isProductEntry } from '../../../protocol/sync/file-entry.ts';
import { childPath } from '../../../protocol/sync/tree-path.ts';

export const JJ_FOLDER = '.jj';
/** A `.jj` with this folder holds its commits itself, so it may be their only copy. */
const OWN_STORE = 'repo/store/git';

/**
 * Finds the `.jj` folders that travel one way. One that git does not ignore is the user's work.
 * @param repositories the folders here that have a `.git`
 */
export function oneWayJjFolders(
  repositories: readonly string[],
  here: Entries,
  there: Entries,
): Set<string> {
  const sharesGit = (folder: string): boolean => {
    const entries = here.has(folder) ? here : there;
    return isProductEntry(entries.get(folder)) && !entries.has(childPath(folder, OWN_STORE));
  };
  return new Set(repositories.map((top) => childPath(top, JJ_FOLDER)).filter(sharesGit));
}
