// A build that is over the budget never comes home, and so counts as an only copy. But once its work
// tree is removed, nobody needs it. Size and machine code prove no build, since results have both.
import { type Entries, isProductEntry } from '../../protocol/sync/file-entry.ts';
import { MANIFEST_ENTRIES_MAX } from '../../protocol/sync/file-limits.ts';
import { folderOf, isWithin, nameOf } from '../../protocol/sync/tree-path.ts';
import { isBuildFolder, isDependencyFolder } from '../rules/dependency-recipes.ts';
import { isBuildState } from '../rules/machine-code.ts';
import { type Budget, ignoredFileSetsOf, setsOverBudget } from '../rules/round/carried-products.ts';
import { isRemadeByTool } from '../rules/round/left-there.ts';
import { foldersAbove, foldersAboveAll, pathsWhere } from '../rules/round/path-states.ts';
import { scannerThere } from '../scan/scanners.ts';
import { ScanRequestFile } from './scan-request-file.ts';
import type { Tree } from './tree.ts';

const PLACEHOLDER = /\/\.(?:gitignore|gitkeep|keep)$/;

/**
 * Scans the tree of a work tree that is gone by its origin's last rules.
 * @returns a test of whether a path, with all below it, belongs to such a build
 */
export async function findAbandonedBuilds(tree: Tree): Promise<(path: string) => boolean> {
  const { root, hashFile, meta, removal } = tree;
  const request = removal && new ScanRequestFile(meta).last;
  if (removal === null || request === null) return () => false;

  // This scanner is never flushed, since a file in the cache of hashes may pass for a copy.
  const scanner = scannerThere({ root, hashFile });
  const scanned = await scanner
    .scan({ ...request, filesMax: MANIFEST_ENTRIES_MAX }, 'thorough')
    .finally(() => scanner.stopWatching());
  if (!scanned.ok) return () => false;

  const { entries, excluded } = scanned.value;
  const builds = new Set(buildsOverBudget(entries, removal.budget));
  // What git tracks in such a folder, or what a rule leaves out, is judged as it is elsewhere.
  const leftOut = new Set(pathsWhere(excluded, (why) => !isRemadeByTool(why)));
  const sources = pathsWhere(entries, (entry) => !isProductEntry(entry));
  const othersAndAbove = foldersAboveAll([...sources, ...leftOut].map((path) => `${path}/`));
  return (path) => isWithin(path, builds) && !othersAndAbove.has(path) && !isWithin(path, leftOut);
}

/** The builds in the ignored folders that a round would not bring into an empty project. */
function buildsOverBudget(there: Entries, budget: Budget): string[] {
  const none: Entries = new Map();
  const ignoredRootOf = ignoredRootFinder(there);
  const sets = ignoredFileSetsOf({ agreed: none, here: none, there, ignoredRootOf }, there.keys());
  const products = sets.filter(({ name }) => !isDependencyFolder(name) || isBuildFolder(name));
  return setsOverBudget(products, budget).flatMap(({ name, paths }) =>
    paths.flatMap(folderMarkedBy).filter((folder) => ignoredRootOf(folder) === name),
  );
}

/** A rule like `target/*` ignores only what a folder holds. A build without sources counts as one. */
function ignoredRootFinder(there: Entries): (path: string) => string | null {
  const sources = pathsWhere(there, (entry) => !isProductEntry(entry));
  const withSources = foldersAboveAll(sources.filter((path) => !PLACEHOLDER.test(path)));
  const marked = new Set([...there.keys()].flatMap(folderMarkedBy));
  const builds = new Set(sources.filter((path) => marked.has(path) && !withSources.has(path)));
  return (path) => {
    if (builds.has(path)) return path;
    const top = there.get(path)?.top ?? null;
    return top !== null && builds.has(folderOf(top)) ? folderOf(top) : top;
  };
}

/** A mark says nothing of the folders above its own, which may hold results beside a cache. */
function folderMarkedBy(path: string): string | [] {
  if (nameOf(path) === '.next') return path;
  if (nameOf(path) === 'CACHEDIR.TAG') return folderOf(path);
  return foldersAbove(path).find((folder) => isBuildState(path.slice(folder.length))) ?? [];
}
