// Says which of the paths that a tree's scan leaves out may go with the tree, since a tool makes
// them again.
import { isBuildFolder, isOnlyNamedLikeDependencies } from './dependency-recipes.ts';
import { isRemadeByTool } from './round/left-there.ts';
import { pathsWhere } from './round/path-states.ts';
import type { ScannedEndpoint } from './round/carried-products.ts';

type TreeScan = Pick<ScannedEndpoint, 'entries' | 'excluded'>;

/**
 * The left-out dependencies of which the tree's own record says who has made each file. Nothing is
 * presumed of these.
 */
export function dependenciesJudgedByTree({ excluded }: TreeScan): string[] {
  return pathsWhere(excluded, (why, path) => why === 'dependency' && !isBuildFolder(path));
}

/**
 * Caches, left-out builds and dependencies.
 * @param prepared the folders that the node has installed itself
 */
export function remakeableLeftOut(
  { entries, excluded }: TreeScan,
  prepared: readonly string[],
): string[] {
  const isMadeByTool = (path: string): boolean =>
    prepared.includes(path) || !isOnlyNamedLikeDependencies(path, (file) => entries.has(file));
  return pathsWhere(excluded, (why, path) => isRemadeByTool(why) && isMadeByTool(path));
}
