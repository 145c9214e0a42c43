// A tool's record of what it has built, such as `.tsbuildinfo`, is synced with its products. Where
// it can't be, it is deleted on the endpoint at which it would be wrong, so that the tool rebuilds:
//
// | the record                                        | is dropped                               |
// |---------------------------------------------------|------------------------------------------|
// | or a product beside it was written on both sides  | on both: neither knows all that is built |
// | stays on its side, or so does a product beside it | where products beside it are replaced    |
// | may lie in dependencies that each side installs   | where products beside those are replaced |
import { folderOf } from '../../../protocol/sync/tree-path.ts';
import { isAboutProducts, isToolCache, recordFoldersIn, recordOf } from '../tool-caches.ts';
import {
  type EndpointName,
  fileOf,
  foldersAbove,
  hasSameContent,
  isFileOrLink,
  isLog,
  isSource,
  mayBeBuilt,
  type MaybeEntry,
  pathsWhere,
  seemsTheSame,
  type States,
} from './path-states.ts';

export interface UnsyncedRecords {
  /** The records that both sides wrote, and those that are about products which both wrote. */
  readonly clashing: ReadonlySet<string>;
  /** Whether a file belongs to a record that must not travel. */
  readonly staysBehind: (path: string) => boolean;
}

export function unsyncedRecords(
  states: States,
  unsyncedProducts: readonly string[],
): UnsyncedRecords {
  const clashing = clashingRecords(states);
  const incompleteFolders = new Set(
    unsyncedProducts.flatMap((path) => ['', path, ...foldersAbove(path)]),
  );
  if (clashing.size === 0 && incompleteFolders.size === 0)
    return { clashing, staysBehind: () => false };

  const staysBehind = (path: string): boolean => {
    const record = recordOf(path);
    if (record === null || isSource(states, path)) return false;
    if (clashing.has(record)) return true;
    return isAboutProducts(record) && incompleteFolders.has(folderOfProducts(record));
  };
  return { clashing, staysBehind };
}

/** The products of `a/.gradle` or `a/node_modules/.cache/b.tsbuildinfo` lie in `a`. */
const folderOfProducts = (record: string): string =>
  folderOf(record).replace(/(?:^|\/)(?:\.|node_modules(?:\/|$)).*/, '');

function clashingRecords(states: States): Set<string> {
  const { agreed, here, there, changed } = states;
  const written = { here: new Set<string>(), there: new Set<string>() };
  const aboveClashingProducts = new Set<string>();

  for (const path of changed) {
    const writers = (['here', 'there'] as const).filter((side) => {
      const entry = fileOf(states[side].get(path));
      return entry !== undefined && !seemsTheSame(entry, agreed.get(path));
    });
    const record = recordOf(path);
    if (record === null && writers.length < 2) continue;
    if (isSource(states, path) || seemsTheSame(here.get(path), there.get(path))) continue;

    if (record !== null) for (const side of writers) written[side].add(record);
    else if (!isLog(path) && !isToolCache(path))
      for (const folder of ['', ...foldersAbove(path)]) aboveClashingProducts.add(folder);
  }

  const isClashing = (record: string): boolean =>
    (written.here.has(record) && written.there.has(record)) ||
    (isAboutProducts(record) && aboveClashingProducts.has(folderOfProducts(record)));
  return new Set([...written.here, ...written.there].filter(isClashing));
}

export interface OutdatedRecords {
  /** The products that the plan replaces or deletes. */
  readonly replaced: readonly string[];
  /** The files of the records that would be wrong afterwards. */
  readonly files: readonly string[];
  /** Folders that no scan lists, and that may hold more such records. */
  readonly folders: readonly string[];
}

/**
 * Finds the build records to delete on one side.
 * @param dependencies the folders that this side installs by itself
 */
export function outdatedRecords(
  states: States & { readonly records: UnsyncedRecords },
  plan: ReadonlyMap<string, MaybeEntry>,
  side: EndpointName,
  dependencies: readonly string[],
): OutdatedRecords {
  const { records, ignoredRootOf } = states;
  const entries = states[side];
  const replaced = pathsWhere(plan, (entry, path) => {
    if (!isFileOrLink(entries.get(path)) || hasSameContent(entry, entries.get(path))) return false;
    return (
      !isSource(states, path) && mayBeBuilt(path) && recordOf(path) === null && !isToolCache(path)
    );
  });

  const aboveReplaced = new Set(replaced.flatMap((path) => ['', ...foldersAbove(path)]));
  const isOutdated = (entry: MaybeEntry, path: string): boolean =>
    entry?.kind === 'file' &&
    records.staysBehind(path) &&
    (records.clashing.has(recordOf(path) ?? '') ||
      aboveReplaced.has(folderOf(ignoredRootOf(path) ?? '')));
  const mayHaveOutdated = aboveReplaced.size > 0 || records.clashing.size > 0;
  return {
    replaced,
    files: mayHaveOutdated ? pathsWhere(entries, isOutdated) : [],
    folders: dependencies
      .filter((folder) => aboveReplaced.has(folderOf(folder)))
      .flatMap(recordFoldersIn),
  };
}
