// Ignored files mostly come home when their job has ended, or has closed them. This file says what
// comes sooner, since programs here look at it meanwhile.
import { recipesFor } from '../dependency-recipes.ts';
import { isToolCache } from '../tool-caches.ts';
import { isWithin } from '../../../protocol/sync/tree-path.ts';
import type { JobInTree } from './held-changes.ts';
import {
  isLog,
  isSame,
  isSource,
  pathsWhere,
  type Plan,
  type States,
  withFoldersAbove,
} from './path-states.ts';
import { renamedFolders } from './renames.ts';

/** If more folders come or go at once in one ignored folder, something is being unpacked there. */
const FOLDERS_AT_ONCE_MAX = 64;

/** Each run of a training takes the next free folder of such a name, and expects to have it alone. */
export const isNumberedVersion = (path: string): boolean => /\/version_\d+$/.test(path);

type Jobs = readonly Pick<JobInTree, 'purpose' | 'isLive'>[];

/** Whether one of the jobs is neither a check, a build nor live. */
export const hasScript = (jobs: Jobs): boolean =>
  jobs.some(({ purpose, isLive }) => purpose === undefined && !isLive);

/** A tool may take a part of its build, dependencies or cache for the whole. */
function isPlainProduct({ ignoredRootOf, builds }: States, path: string): boolean {
  const root = ignoredRootOf(path);
  return root !== null && !builds.has(root) && recipesFor(root).length === 0 && !isToolCache(path);
}

/** Whether an ignored file comes home piece by piece while it is appended to. */
export const growsHere = (states: States, jobs: Jobs, path: string): boolean =>
  isLog(path) || (jobs.some(({ isLive }) => isLive) && isPlainProduct(states, path));

/**
 * The ignored folders that were made or removed there, and that an outward round makes or removes
 * here. So a second run of a script finds `logs/version_0` taken.
 * @param isIgnoredHere goes by the rules here alone. A folder that only its own `.gitignore` ignores
 *   must arrive with that file, or all in it would count as sources.
 */
export function earlyFolders(
  states: States,
  plan: Plan,
  isIgnoredHere: (folder: string) => boolean,
): string[] {
  const { agreed, here, there, ignoredRootOf } = states;
  const ignoresItself = (folder: string): boolean =>
    !isSource(states, folder) && !isIgnoredHere(folder);
  const folders = pathsWhere(plan, (planned, path) => {
    const entry = here.get(path) ?? there.get(path);
    if (entry?.kind !== 'folder' || entry.isHollow === true) return false;
    const isMadeOrRemoved = here.has(path) !== there.has(path) && isSame(planned, there.get(path));
    if (!isMadeOrRemoved || !isSame(here.get(path), agreed.get(path))) return false;
    return isPlainProduct(states, path) && !withFoldersAbove(path).some(ignoresItself);
  });
  if (folders.length === 0) return [];

  // The next full round repeats a rename only if the new name is still free here.
  const renamed = new Set(renamedFolders(states, 'there').flatMap(({ from, to }) => [from, to]));
  return [...Map.groupBy(folders, ignoredRootOf).values()]
    .filter(({ length }) => length <= FOLDERS_AT_ONCE_MAX)
    .flat()
    .filter((folder) => !isWithin(folder, renamed));
}
