import { folderOf } from '../../../protocol/sync/tree-path.ts';
import { isAboutProducts, isToolCache, recordFoldersIn, recordOf } from '../tool-caches.ts';
import {
  type MaybeEntry,
  fileOf,
  foldersAbove,
  hasSameContent,
  isFileOrLink,
  pathsWhere,
  roleOf,
  seemsTheSame,
  type SideName,
  type States,
} from './path-states.ts';

/**
 * A tool's record of what it has built, such as `.tsbuildinfo`, is synced with its products. Where it can't be, it is
 * deleted on the endpoint at which it would be wrong, so that the tool rebuilds:
 *
 * | the record                                                | is dropped                                     |
 * |-----------------------------------------------------------|------------------------------------------------|
 * | was written on both sides                                 | on both, since neither knows of all that is built |
 * | stays on its side, or so does a product beside it         | where products beside it are replaced          |
 * | may lie in dependencies that each side installs by itself | where products beside those are replaced       |
 */

export interface UnsyncedRecords {
  readonly clashing: ReadonlySet<string>;
  readonly holds: (path: string) => boolean;
}

/** Finds the records that do not travel in this round. @param staying the ignored paths that the round does not carry */
export function unsyncedRecords(states: States, staying: readonly string[]): UnsyncedRecords {
  const { agreed, here, there, changed, ignoredRootOf } = states;
  const written = { here: new Set<string>(), there: new Set<string>() };
  for (const path of changed) {
    const record = recordOf(path);
    if (record === null || ignoredRootOf(path) === null || seemsTheSame(here.get(path), there.get(path))) continue;
    for (const side of ['here', 'there'] as const) {
      const entry = fileOf(states[side].get(path));
      if (entry !== undefined && !seemsTheSame(entry, agreed.get(path))) written[side].add(record);
    }
  }
  const clashing = new Set([...written.here].filter((record) => written.there.has(record)));
  const incomplete = new Set(staying.flatMap((path) => ['', path, ...foldersAbove(path)]));
  const holds = (path: string): boolean => {
    const record = clashing.size + incomplete.size === 0 ? null : recordOf(path);
    if (record === null || ignoredRootOf(path) === null) return false;
    // The products of `a/.gradle` or `a/node_modules/.cache/b.tsbuildinfo` lie in `a`.
    const folder = folderOf(record).replace(/(?:^|\/)(?:\.|node_modules(?:\/|$)).*/, '');
    return clashing.has(record) || (isAboutProducts(record) && incomplete.has(folder));
  };
  return { clashing, holds };
}

/** Finds the records to drop on one side, and folders that may hold some. @param dependencies those that don't travel */
export function outdatedRecords(
  states: States & { readonly records: UnsyncedRecords },
  plan: ReadonlyMap<string, MaybeEntry>,
  side: SideName,
  dependencies: readonly string[],
) {
  const { records, ignoredRootOf } = states;
  const entries = states[side];
  const replaced = pathsWhere(plan, (entry, path) => {
    if (!isFileOrLink(entries.get(path)) || hasSameContent(entry, entries.get(path))) return false;
    return roleOf(states, path) === 'product' && recordOf(path) === null && !isToolCache(path);
  });
  const around = new Set(replaced.flatMap((path) => ['', ...foldersAbove(path)]));
  const isOutdated = (entry: MaybeEntry, path: string): boolean =>
    entry?.kind === 'file' &&
    records.holds(path) &&
    (records.clashing.has(recordOf(path) ?? '') || around.has(folderOf(ignoredRootOf(path) ?? '')));
  return {
    replaced,
    files: around.size + records.clashing.size === 0 ? [] : pathsWhere(entries, isOutdated),
    folders: dependencies.filter((folder) => around.has(folderOf(folder))).flatMap(recordFoldersIn),
  };
}
