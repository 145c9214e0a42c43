// Decides which paths take part in a round (its `RoundScope`): all changed sources, and the
// products that would work at the other endpoint and fit the budget. A Linux `target/`, for
// example, is "unportable" to a Mac. A path that one scan excludes is left alone on both endpoints.
// An entry's `top` is its ignored root: `target` for `target/debug/app`. A file `isBuilt` if it is
// machine code or a build tool's state. A folder `isHollow` if it holds only excluded paths.
import type { LeftThere } from '../../../protocol/sync/changes.ts';
import type { Entries, Entry, ExclusionReason } from '../../../protocol/sync/file-entry.ts';
import { foldedPath, folderOf, isWithin } from '../../../protocol/sync/tree-path.ts';
import { PNPM_STATE } from '../sent-dependencies.ts';
import { isAboutProducts, isToolCache, recordFoldersIn, recordOf } from '../tool-caches.ts';
import { OLDEST_US } from './file-times.ts';
import {
  deletionsByMove,
  type EndpointName,
  fileOf,
  filesOf,
  foldersAbove,
  hasSameContent,
  isFileOrLink,
  isLog,
  isSame,
  type MaybeEntry,
  pathsWhere,
  roleOf,
  seemsTheSame,
  sizeOf,
  type States,
} from './path-states.ts';

interface ScannedEndpoint {
  readonly entries: Entries;
  readonly excluded: ReadonlyMap<string, ExclusionReason>;
  readonly foldsNames: boolean;
  /** The folders that have a repository of their own. */
  readonly repositories: readonly string[];
}

export interface ScannedProject extends ScannedEndpoint {
  ignoredRootOf(path: string, isFolder: boolean): string | null;
  leavesOut(path: string, isFolder: boolean): boolean;
  /**
   * Whether this ignored root holds installed dependencies. These count neither as a build nor
   * against the budget.
   */
  isInstalled(top: string): boolean;
}

/** Limits for the ignored files that one round transfers. */
export interface Budget {
  readonly bytesMax: number;
  readonly filesMax: number;
}

interface ScopeRules {
  /**
   * Both sides have the same platform and see the project at the same real path, so build folders
   * may travel.
   */
  readonly isSamePlace: boolean;
  /** Without a budget, no ignored file travels. */
  readonly budget: Budget | null;
}

/**
 * Ignored files that travel all or none: a topmost ignored folder, or (name '') those that lie
 * among the sources.
 */
export interface IgnoredFileSet {
  readonly name: string;
  readonly paths: string[];
  bytes: number;
}

export interface RoundScope extends States {
  /**
   * Build folders that work only on the platform and at the path where they were made, and so do
   * not travel.
   */
  readonly unportable: ReadonlySet<string>;
  /**
   * The `unportable` folder or file that keeps an entry from travelling; undefined if there is
   * none.
   */
  readonly unportableRootOf: (path: string, entry: Entry) => string | undefined;
  /**
   * The paths that differ from the agreed state and take no part, for any reason. New `unportable`
   * ones are missing.
   */
  readonly passedOver: readonly string[];
  /** Changes that do not travel since they exceed the budget. */
  readonly overBudget: readonly IgnoredFileSet[];
  /**
   * Paths that do not travel since the other disk ignores case or Unicode form, and has a name that
   * would collide.
   */
  readonly collidingNames: readonly string[];
  /**
   * Records in which a build tool notes what it has built. They stay behind if the products that
   * they name do.
   */
  readonly records: UnsyncedRecords;
}

export function scopeOf(
  agreed: Entries,
  here: ScannedProject,
  there: ScannedEndpoint,
  rules: ScopeRules,
): RoundScope {
  const ignoredRootOf = ignoredRootFinder(agreed, here, there.entries);
  const builds = new Set<string>();
  for (const side of [here, there]) {
    for (const [path, entry] of side.entries) {
      const top = entry.kind === 'file' && entry.isBuilt === true ? ignoredRootOf(path) : null;
      if (top !== null && !here.isInstalled(top)) builds.add(top);
    }
  }
  const unignored =
    rules.isSamePlace || rules.budget === null ? [] : unignoredBuilds(agreed, there.entries);
  const unportable = new Set(rules.isSamePlace ? [] : [...builds, ...unignored]);
  const isBuildOutput = buildOutputIn(new Set(unignored), agreed, here.entries, there.entries);
  const unportableRootOf: RoundScope['unportableRootOf'] = (path, { top }) => {
    if (top !== undefined && unportable.has(top)) return top;
    if (top === undefined && !isBuildOutput(path)) return undefined;
    return foldersAbove(path).find((folder) => unportable.has(folder));
  };
  const excluded = new Set([...here.excluded.keys(), ...there.excluded.keys()]);
  const changed = new Set<string>();
  const differing = differingPaths(agreed, here.entries, there.entries, unportable);
  for (const path of differing) {
    const theirs = here.entries.has(path) ? undefined : there.entries.get(path);
    if (
      isWithin(path, excluded) ||
      (theirs !== undefined && here.leavesOut(path, theirs.kind === 'folder'))
    )
      continue;
    if (!rules.isSamePlace && path.endsWith(PNPM_STATE)) continue;
    if (
      unportable.size === 0 ||
      !(unportable.has(ignoredRootOf(path) ?? '') || isBuildOutput(path))
    )
      changed.add(path);
  }
  const states = {
    agreed,
    here: here.entries,
    there: there.entries,
    changed,
    ignoredRootOf,
    builds,
  };
  const fileSets = ignoredFileSetsOf(states, changed).filter(({ name }) => !here.isInstalled(name));
  const overBudget = setsOverBudget(fileSets, rules.budget);
  const tooMuch = overBudget.flatMap(({ paths }) => paths);
  // If a job moved a file into a folder that is over the budget, its old path must not be deleted
  // here.
  for (const path of [...tooMuch, ...deletionsByMove(states, tooMuch).keys()]) changed.delete(path);
  const collidingNames =
    here.foldsNames === there.foldsNames
      ? []
      : collidingPaths(states, here.foldsNames ? 'here' : 'there');
  const foldedSet = new Set(collidingNames);
  if (collidingNames.length > 0)
    for (const path of changed) if (isWithin(path, foldedSet)) changed.delete(path);
  const overBudgetRoots = overBudget.flatMap(({ name, paths }) => (name === '' ? paths : [name]));
  const staying = [...unportable, ...collidingNames, ...overBudgetRoots];
  const unlisted = [here, there].flatMap((side) =>
    pathsWhere(side.excluded, (why) => HIDES_PRODUCTS.has(why)),
  );
  const records = unsyncedRecords(states, [...staying, ...unlisted]);
  const keptRecords = [...changed].filter(records.holds);
  for (const path of keptRecords) changed.delete(path);
  const repositories = new Set([...here.repositories, ...there.repositories]);
  const hollow = hollowFolders(states, [...excluded, ...staying, ...keptRecords], repositories);
  for (const path of hollow) changed.delete(path);
  const passedOver = differing.filter((path) => !changed.has(path));
  return {
    ...states,
    unportable,
    unportableRootOf,
    passedOver,
    overBudget,
    collidingNames,
    records,
  };
}

/**
 * A folder left out by `.meshworkignore`, by `--exclude` or as too large may hold products that no
 * scan lists.
 */
const HIDES_PRODUCTS: ReadonlySet<ExclusionReason> = new Set(['ignore_file', 'option', 'too_many']);

const CMAKE_CACHE = '/CMakeCache.txt';

/**
 * Finds the folders that CMake has filled there, although git does not ignore them. They would not
 * work here.
 */
function unignoredBuilds(agreed: Entries, there: Entries): string[] {
  const caches = pathsWhere(
    there,
    ({ top }, path) => top === undefined && path.endsWith(CMAKE_CACHE) && !agreed.has(path),
  );
  const folders = caches.map((path) => path.slice(0, -CMAKE_CACHE.length));
  return folders.filter((folder) => !there.has(`${folder}/CMakeLists.txt`));
}

/**
 * Tells which paths in the folders of `unignoredBuilds` are build output. A path that was synced
 * before is a source. So is a new one here, unless CMake has worked in that folder here, too, or
 * `--out` has fetched the file, which gives it the oldest possible time.
 */
function buildOutputIn(
  folders: ReadonlySet<string>,
  agreed: Entries,
  here: Entries,
  there: Entries,
) {
  const builtHere = new Set(
    [...folders].filter((one) => here.has(one + CMAKE_CACHE) || here.has(`${one}/CMakeFiles`)),
  );
  return (path: string): boolean => {
    if (!isWithin(path, folders) || agreed.has(path)) return false;
    const mine = here.get(path);
    if (mine === undefined || isWithin(path, builtHere)) return true;
    return mine.kind === 'file' && (there.has(path) || mine.timeUs <= OLDEST_US);
  };
}

/**
 * The origin's rules say what is ignored. The tree's scan counts only in a folder that is missing
 * here, such as a new one with its own .gitignore, and never for a path that was last synced as a
 * source.
 */
function ignoredRootFinder(
  agreed: Entries,
  here: ScannedProject,
  there: Entries,
): States['ignoredRootOf'] {
  return (path) => {
    const mine = here.entries.get(path);
    if (mine !== undefined) return mine.top ?? null;
    const entry = there.get(path) ?? agreed.get(path);
    const top = here.ignoredRootOf(path, entry?.kind === 'folder');
    if (top !== null || entry?.top === undefined) return top;
    const isItsOwn = !here.entries.has(entry.top) && `${path}/`.startsWith(`${entry.top}/`);
    return isItsOwn && agreed.get(path)?.top === (agreed.has(path) ? entry.top : undefined)
      ? entry.top
      : null;
  };
}

function differingPaths(
  agreed: Entries,
  here: Entries,
  there: Entries,
  unportable: ReadonlySet<string>,
): string[] {
  const paths: string[] = [];
  // An unportable folder may be large and always differs, so it is skipped at once.
  const isUnportable = ({ top }: Entry): boolean => top !== undefined && unportable.has(top);
  let foundHere = 0;
  let foundThere = 0;
  for (const [path, old] of agreed) {
    const mine = here.get(path);
    const theirs = there.get(path);
    if (mine !== undefined) foundHere += 1;
    if (theirs !== undefined) foundThere += 1;
    if (!isSame(mine, old) || !isSame(theirs, old)) paths.push(path);
  }
  if (foundHere < here.size)
    for (const [path, entry] of here)
      if (!isUnportable(entry) && !agreed.has(path)) paths.push(path);
  if (foundThere === there.size) return paths;
  for (const [path, entry] of there)
    if (!isUnportable(entry) && !agreed.has(path) && !here.has(path)) paths.push(path);
  return paths;
}

/**
 * Sorts the changed ignored paths into sets, each with the number of bytes that would have to be
 * transferred.
 */
export function ignoredFileSetsOf(
  { agreed, here, there, ignoredRootOf }: Omit<States, 'builds' | 'changed'>,
  changed: Iterable<string>,
): IgnoredFileSet[] {
  const fileSets = new Map<string, IgnoredFileSet>();
  for (const path of changed) {
    const top = ignoredRootOf(path);
    if (top === null) continue;
    const old = agreed.get(path);
    const mine = here.get(path);
    const theirs = there.get(path);
    const name = top === path && (mine ?? theirs ?? old)?.kind !== 'folder' ? '' : top;
    const fileSet = fileSets.get(name) ?? { name, paths: [], bytes: 0 };
    fileSets.set(name, fileSet);
    fileSet.paths.push(path);
    if (seemsTheSame(mine, theirs)) continue;
    const bytes = Math.max(
      isSame(mine, old) ? 0 : sizeOf(mine),
      isSame(theirs, old) ? 0 : sizeOf(theirs),
    );
    fileSet.bytes += isLog(path) && bytes > sizeOf(old) ? bytes - sizeOf(old) : bytes;
  }
  return [...fileSets.values()];
}

/**
 * Returns the sets that exceed the budget. The smallest sets get the budget first, and deletions
 * cost nothing.
 */
export function setsOverBudget(
  fileSets: readonly IgnoredFileSet[],
  budget: Budget | null,
): readonly IgnoredFileSet[] {
  if (budget === null) return fileSets;
  let { bytesMax: bytesLeft, filesMax: filesLeft } = budget;
  return fileSets
    .toSorted((one, other) => one.bytes - other.bytes)
    .filter(({ paths, bytes }) => {
      if (bytes === 0) return false;
      if (bytes > bytesLeft || paths.length > filesLeft) return true;
      bytesLeft -= bytes;
      filesLeft -= paths.length;
      return false;
    });
}

/**
 * The new paths that would collide with another path on the endpoint whose disk ignores case or
 * Unicode form.
 */
function collidingPaths(states: States, folding: EndpointName): string[] {
  const [narrow, wide] =
    folding === 'here' ? [states.here, states.there] : [states.there, states.here];
  const added = [...states.changed].filter(
    (path) => wide.has(path) && !narrow.has(path) && !states.agreed.has(path),
  );
  if (added.length === 0) return [];
  const counts = new Map<string, number>();
  for (const key of [...wide.keys()].map(foldedPath)) counts.set(key, (counts.get(key) ?? 0) + 1);
  return added.filter((path) => (counts.get(foldedPath(path)) ?? 0) > 1);
}

/**
 * Finds new folders in which no file travels. Syncing them would recreate a folder that the other
 * side deleted.
 */
function hollowFolders(
  states: States,
  staying: readonly string[],
  repositories: ReadonlySet<string>,
): Set<string> {
  const { agreed, here, there, changed } = states;
  // The `.git` that is left of a deleted clone is in no list, and shows only in its hollow folder.
  const emptied = [...changed].filter((path) => {
    const entry = here.get(path) ?? there.get(path);
    return entry?.kind === 'folder' && entry.isHollow === true;
  });
  const holding = new Set([...staying, ...emptied].flatMap(foldersAbove));
  const isHollow = (path: string): boolean => {
    const entry = here.get(path) ?? there.get(path);
    const isNew =
      entry?.kind === 'folder' && !agreed.has(path) && here.has(path) !== there.has(path);
    return isNew && !repositories.has(path) && (entry.isHollow === true || holding.has(path));
  };
  const hollow = new Set([...changed].filter(isHollow));
  for (const path of hollow.size === 0 ? [] : changed) {
    if (isHollow(path) || !(here.has(path) || there.has(path))) continue;
    for (const folder of foldersAbove(path)) hollow.delete(folder);
  }
  return hollow;
}

/**
 * The time of the newest product on this side that does not travel, in microseconds; 0 if there is
 * none.
 */
export function newestUnsyncedProduct(
  scope: RoundScope,
  side: EndpointName,
  limitUs: number,
): number {
  const { unportable, unportableRootOf, overBudget } = scope;
  const entries = scope[side];
  let newest = 0;
  const count = (path: string, entry: Entry | undefined): void => {
    if (entry?.kind === 'file' && entry.timeUs > newest && entry.timeUs < limitUs && !isLog(path))
      newest = entry.timeUs;
  };
  if (unportable.size > 0)
    for (const [path, entry] of entries)
      if (unportableRootOf(path, entry) !== undefined) count(path, entry);
  for (const { paths } of overBudget) for (const path of paths) count(path, entries.get(path));
  return newest;
}

/** For each unportable folder of one endpoint, the time of its newest file. */
export function newestUnportable(scope: RoundScope, side: EndpointName): Map<string, number> {
  const newest = new Map<string, number>();
  for (const [path, entry] of scope.unportable.size === 0 ? [] : scope[side]) {
    const top = scope.unportableRootOf(path, entry);
    if (entry.kind === 'file' && top !== undefined)
      newest.set(top, Math.max(entry.timeUs, newest.get(top) ?? 0));
  }
  return newest;
}

/**
 * Counts the files there that exceed the budget, by ignored root.
 * @param isTaken says whether `--out` fetched a file
 */
export function overBudgetThere(
  scope: RoundScope,
  isTaken: (path: string) => boolean,
): LeftThere[] {
  const { here, there, agreed, overBudget, ignoredRootOf } = scope;
  const left = new Map<string, LeftThere>();
  for (const { path, entry } of filesOf(
    there,
    overBudget.flatMap(({ paths }) => paths),
  )) {
    if (isSame(entry, agreed.get(path)) || seemsTheSame(entry, here.get(path)) || isTaken(path))
      continue;
    const top = ignoredRootOf(path) ?? path;
    const { files = 0, bytes = 0 } = left.get(top) ?? {};
    left.set(top, { path: top, files: files + 1, bytes: bytes + entry.size });
  }
  return [...left.values()].sort((one, other) => other.bytes - one.bytes);
}

/**
 * A tool's record of what it has built, such as `.tsbuildinfo`, is synced with its products. Where
 * it can't be, it is deleted on the endpoint at which it would be wrong, so that the tool rebuilds:
 *
 * | the record                                                | is dropped                                     |
 * |-----------------------------------------------------------|------------------------------------------------|
 * | was written on both sides                                 | on both, since neither knows of all that is built |
 * | stays on its side, or so does a product beside it         | where products beside it are replaced          |
 * | may lie in dependencies that each side installs by itself | where products beside those are replaced       |
 */

interface UnsyncedRecords {
  /**
   * `clashing` has the records that both sides wrote. `holds` tells whether a file of a record must
   * stay behind.
   */
  readonly clashing: ReadonlySet<string>;
  readonly holds: (path: string) => boolean;
}

/**
 * Finds the records that do not travel in this round.
 * @param staying the ignored paths that don't travel either
 */
function unsyncedRecords(states: States, staying: readonly string[]): UnsyncedRecords {
  const { agreed, here, there, changed, ignoredRootOf } = states;
  const written = { here: new Set<string>(), there: new Set<string>() };
  for (const path of changed) {
    const record = recordOf(path);
    if (
      record === null ||
      ignoredRootOf(path) === null ||
      seemsTheSame(here.get(path), there.get(path))
    )
      continue;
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
