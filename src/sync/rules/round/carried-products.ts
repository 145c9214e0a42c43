// Decides which paths take part in a round: all changed sources, and the products that would work
// at the other endpoint and fit the budget. A Linux `target/`, for example, would not work on a
// Mac. A path that one scan excludes is left alone on both endpoints.
import {
  type Entries,
  type Entry,
  type ExclusionReason,
  ignoredRootOfEntry,
  isProductEntry,
} from '../../../protocol/sync/file-entry.ts';
import { foldedPath, isWithin } from '../../../protocol/sync/tree-path.ts';
import { addCount } from '../../../util/index.ts';
import { PNPM_STATE } from '../sent-dependencies.ts';
import { OLDEST_US } from './file-times.ts';
import { oneWayJjFolders } from './jj-folders.ts';
import {
  deletionsByMove,
  type EndpointName,
  filesOf,
  foldersAbove,
  isLog,
  isSame,
  type MaybeEntry,
  pathsWhere,
  seemsTheSame,
  sizeOf,
  type States,
  builtFilesIn,
  differencesBetween,
  mayBeBuilt,
} from './path-states.ts';
import { otherEndpoint } from './renames.ts';
import { unsyncedRecords, type UnsyncedRecords } from './tool-records.ts';
import { pathSearch } from '../related-maps.ts';

export interface ScannedEndpoint {
  readonly entries: Entries;
  readonly excluded: ReadonlyMap<string, ExclusionReason>;
  /** The disk takes names for one that differ only in case or Unicode form. */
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
  isDependencyFolder(ignoredRoot: string): boolean;
}

export interface Budget {
  readonly bytesMax: number;
  readonly filesMax: number;
}

interface ScopeRules {
  /** What either side builds fits the other, so build folders may travel. */
  readonly isSamePlace: boolean;
  /** Without a budget, no ignored file travels. */
  readonly budget: Budget | null;
  /** A build has passed there. No budget may leave an older version here of what it has made. */
  readonly followsBuild?: boolean;
  /** Whether a command was run for this file there. No budget holds back its ignored root. */
  readonly isWanted?: (path: string, entry: Entry) => boolean;
  /** The round makes the `jjFolders` there as they are here. Other rounds leave them alone. */
  readonly sendsJj?: boolean;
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
  /** The `.jj` folders whose changes there never come home. */
  readonly jjFolders: ReadonlySet<string>;
}

/** Begins with all paths that differ, and takes out those that can't travel, reason by reason. */
export function scopeOf(
  agreed: Entries,
  here: ScannedProject,
  there: ScannedEndpoint,
  rules: ScopeRules,
): RoundScope {
  const ignoredRootOf = ignoredRootFinder(agreed, here, there.entries);
  const builds = findBuilds(here, there, ignoredRootOf);
  const scanned = { agreed, here: here.entries, there: there.entries, ignoredRootOf, builds };
  const { unportable, unportableRootOf, isPortable } = portabilityOf(scanned, rules);
  const excluded = new Set([...here.excluded.keys(), ...there.excluded.keys()]);
  const jjFolders = oneWayJjFolders(here.repositories, here.entries, there.entries);
  const leftAlone = rules.sendsJj === true ? excluded : new Set([...excluded, ...jjFolders]);

  const differing = differingPaths(agreed, here.entries, there.entries, unportable);
  const changed = new Set<string>();
  for (const path of differing) {
    if (!isWithin(path, leftAlone) && !wouldBeLeftOutHere(here, there, path) && isPortable(path))
      changed.add(path);
  }
  const states = { ...scanned, changed };

  const overBudget = dropOverBudget(states, here, rules);
  const collidingNames = dropCollidingNames(states, here, there);
  const unsynced = [...unportable, ...collidingNames, ...overBudget.flatMap(rootsOfSet)];

  const records = unsyncedRecords(states, [
    ...unsynced,
    ...unscannedFolders(here),
    ...unscannedFolders(there),
  ]);
  const recordFiles = [...changed].filter(records.staysBehind);
  for (const path of recordFiles) changed.delete(path);

  const repositories = new Set([...here.repositories, ...there.repositories]);
  const hollow = hollowFolders(states, [...excluded, ...unsynced, ...recordFiles], repositories);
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
    jjFolders,
  };
}

interface NarrowingStates extends States {
  readonly changed: Set<string>;
}

function findBuilds(
  here: ScannedProject,
  there: ScannedEndpoint,
  ignoredRootOf: States['ignoredRootOf'],
): Set<string> {
  const builds = new Set<string>();
  for (const side of [here, there]) {
    for (const path of builtFilesIn(side.entries)) {
      const ignoredRoot = ignoredRootOf(path);
      if (ignoredRoot !== null && !here.isDependencyFolder(ignoredRoot)) builds.add(ignoredRoot);
    }
  }
  return builds;
}

interface Portability extends Pick<RoundScope, 'unportable' | 'unportableRootOf'> {
  /** Whether what lies at this path would work at the other endpoint. */
  readonly isPortable: (path: string) => boolean;
}

function portabilityOf(
  { agreed, here, there, builds, ignoredRootOf }: Omit<States, 'changed'>,
  rules: ScopeRules,
): Portability {
  if (rules.isSamePlace)
    return { unportable: new Set(), unportableRootOf: () => undefined, isPortable: () => true };

  const unignored = rules.budget === null ? [] : unignoredBuilds(agreed, there);
  const unportable = new Set([...builds, ...unignored]);
  const isBuildOutput = buildOutputIn(new Set(unignored), agreed, here, there);

  return {
    unportable,
    unportableRootOf: (path, entry) => {
      const ignoredRoot = ignoredRootOfEntry(entry);
      if (ignoredRoot !== null && unportable.has(ignoredRoot)) return ignoredRoot;
      if (ignoredRoot === null && !isBuildOutput(path)) return undefined;
      return foldersAbove(path).find((folder) => unportable.has(folder));
    },
    isPortable: (path) => {
      if (path.endsWith(PNPM_STATE)) return false;
      if (unportable.size === 0) return true;
      return !unportable.has(ignoredRootOf(path) ?? '') && !isBuildOutput(path);
    },
  };
}

/** Whether only the tree has a path, and the rules here leave it out. */
function wouldBeLeftOutHere(here: ScannedProject, there: ScannedEndpoint, path: string): boolean {
  if (here.entries.has(path)) return false;
  const entry = there.entries.get(path);
  return entry !== undefined && here.leavesOut(path, entry.kind === 'folder');
}

/** Takes the sets that exceed the budget out of the changed paths, and returns them. */
function dropOverBudget(
  states: NarrowingStates,
  here: ScannedProject,
  { budget, followsBuild = false, isWanted = () => false }: ScopeRules,
): readonly IgnoredFileSet[] {
  const isRebuilt = ({ paths }: IgnoredFileSet): boolean =>
    filesOf(states.there, paths).some(
      ({ path, entry }) => states.here.has(path) && !isSame(entry, states.agreed.get(path)),
    );
  const wantedRoots = new Set(
    filesOf(states.there, states.changed)
      .filter(({ path, entry }) => !isSame(entry, states.agreed.get(path)) && isWanted(path, entry))
      .map(({ path }) => states.ignoredRootOf(path)),
  );
  const limited = [...states.changed].filter(
    (path) => !wantedRoots.has(states.ignoredRootOf(path)),
  );
  const fileSets = ignoredFileSetsOf(states, limited).filter(
    (fileSet) => !here.isDependencyFolder(fileSet.name) && !(followsBuild && isRebuilt(fileSet)),
  );
  const overBudget = setsOverBudget(fileSets, budget);
  const paths = overBudget.flatMap((fileSet) => fileSet.paths);

  // If a job moved a file into a folder that is over the budget, its old path must not be deleted
  // here.
  const oldPaths = deletionsByMove(states, paths).keys();
  for (const path of [...paths, ...oldPaths]) states.changed.delete(path);
  return overBudget;
}

const rootsOfSet = ({ name, paths }: IgnoredFileSet): string[] => (name === '' ? paths : [name]);

/** Takes colliding names and all below them out of the changed paths, and returns the names. */
function dropCollidingNames(
  states: NarrowingStates,
  here: ScannedEndpoint,
  there: ScannedEndpoint,
): string[] {
  if (here.foldsNames === there.foldsNames) return [];
  const colliding = new Set(collidingPaths(states, here.foldsNames ? 'here' : 'there'));
  if (colliding.size === 0) return [];

  for (const path of states.changed) {
    if (isWithin(path, colliding)) states.changed.delete(path);
  }
  return [...colliding];
}

/**
 * A folder left out by `.meshworkignore`, by `--exclude` or as too large may hold products that no
 * scan lists.
 */
const HIDES_PRODUCTS: ReadonlySet<ExclusionReason> = new Set(['ignore_file', 'option', 'too_many']);

const unscannedFolders = ({ excluded }: ScannedEndpoint): string[] =>
  pathsWhere(excluded, (why) => HIDES_PRODUCTS.has(why));

const CMAKE_CACHE = '/CMakeCache.txt';
const unignoredCachesIn = pathSearch<Entry>(
  (entry, path) => !isProductEntry(entry) && path.endsWith(CMAKE_CACHE),
);

/**
 * Finds the folders that CMake has filled there, although git does not ignore them. They would not
 * work here.
 */
function unignoredBuilds(agreed: Entries, there: Entries): string[] {
  const caches = unignoredCachesIn(there).filter((path) => !agreed.has(path));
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
): (path: string) => boolean {
  const builtHere = new Set(
    [...folders].filter((one) => here.has(one + CMAKE_CACHE) || here.has(`${one}/CMakeFiles`)),
  );
  return (path: string): boolean => {
    if (!isWithin(path, folders) || agreed.has(path)) return false;
    const entryHere = here.get(path);
    if (entryHere === undefined || isWithin(path, builtHere)) return true;
    return entryHere.kind === 'file' && (there.has(path) || entryHere.timeUs <= OLDEST_US);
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
    const entryHere = here.entries.get(path);
    if (entryHere !== undefined) return ignoredRootOfEntry(entryHere);

    const entry = there.get(path) ?? agreed.get(path);
    const rootByRulesHere = here.ignoredRootOf(path, entry?.kind === 'folder');
    if (rootByRulesHere !== null) return rootByRulesHere;

    const claimedRoot = ignoredRootOfEntry(entry);
    if (claimedRoot === null || here.entries.has(claimedRoot)) return null;
    const liesInClaimedRoot = `${path}/`.startsWith(`${claimedRoot}/`);
    if (!liesInClaimedRoot) return null;

    const wasAgreedOtherwise =
      agreed.has(path) && ignoredRootOfEntry(agreed.get(path)) !== claimedRoot;
    return wasAgreedOtherwise ? null : claimedRoot;
  };
}

function differingPaths(
  agreed: Entries,
  here: Entries,
  there: Entries,
  unportable: ReadonlySet<string>,
): string[] {
  // An unportable folder may be large and always differs, so its new paths are dropped at once.
  const isRelevant = (path: string): boolean => {
    if (unportable.size === 0 || agreed.has(path)) return true;
    return !unportable.has(ignoredRootOfEntry(here.get(path) ?? there.get(path)) ?? '');
  };
  const changedHere = differencesBetween(agreed, here).filter(isRelevant);
  const changedThere = differencesBetween(agreed, there).filter(isRelevant);
  return changedThere.length === 0 ? changedHere : [...new Set([...changedHere, ...changedThere])];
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
    const ignoredRoot = ignoredRootOf(path);
    if (ignoredRoot === null) continue;

    const old = agreed.get(path);
    const entryHere = here.get(path);
    const entryThere = there.get(path);
    const liesAmongSources =
      ignoredRoot === path && (entryHere ?? entryThere ?? old)?.kind !== 'folder';
    const name = liesAmongSources ? '' : ignoredRoot;

    const fileSet = fileSets.get(name) ?? { name, paths: [], bytes: 0 };
    fileSets.set(name, fileSet);
    fileSet.paths.push(path);
    fileSet.bytes += bytesToTransfer(path, old, entryHere, entryThere);
  }
  return [...fileSets.values()];
}

function bytesToTransfer(
  path: string,
  agreed: MaybeEntry,
  here: MaybeEntry,
  there: MaybeEntry,
): number {
  if (seemsTheSame(here, there)) return 0;

  const bytesHere = isSame(here, agreed) ? 0 : sizeOf(here);
  const bytesThere = isSame(there, agreed) ? 0 : sizeOf(there);
  const bytes = Math.max(bytesHere, bytesThere);
  const isGrownLog = isLog(path) && bytes > sizeOf(agreed);
  return isGrownLog ? bytes - sizeOf(agreed) : bytes;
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
  const receiver = states[folding];
  const sender = states[otherEndpoint(folding)];
  const added = [...states.changed].filter(
    (path) => sender.has(path) && !receiver.has(path) && !states.agreed.has(path),
  );
  if (added.length === 0) return [];

  const counts = new Map<string, number>();
  for (const path of sender.keys()) addCount(counts, foldedPath(path));
  return added.filter((path) => (counts.get(foldedPath(path)) ?? 0) > 1);
}

/**
 * Finds new folders in which no file travels. Syncing them would recreate a folder that the other
 * side deleted.
 */
function hollowFolders(
  states: States,
  unsynced: readonly string[],
  repositories: ReadonlySet<string>,
): Set<string> {
  const { agreed, here, there, changed } = states;
  // The `.git` that is left of a deleted clone is in no list, and shows only in its hollow folder.
  const emptied = [...changed].filter((path) => {
    const entry = here.get(path) ?? there.get(path);
    return entry?.kind === 'folder' && entry.isHollow === true;
  });
  const aboveUnsynced = new Set([...unsynced, ...emptied].flatMap(foldersAbove));

  const isHollow = (path: string): boolean => {
    const entry = here.get(path) ?? there.get(path);
    const isNew =
      entry?.kind === 'folder' && !agreed.has(path) && here.has(path) !== there.has(path);
    return isNew && !repositories.has(path) && (entry.isHollow === true || aboveUnsynced.has(path));
  };

  const hollow = new Set([...changed].filter(isHollow));
  if (hollow.size === 0) return hollow;

  // A folder is needed after all if anything in it travels.
  for (const path of changed) {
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
  const consider = (path: string, entry: Entry | undefined): void => {
    if (
      entry?.kind === 'file' &&
      entry.timeUs > newest &&
      entry.timeUs < limitUs &&
      mayBeBuilt(path)
    )
      newest = entry.timeUs;
  };
  if (unportable.size > 0)
    for (const [path, entry] of entries)
      if (unportableRootOf(path, entry) !== undefined) consider(path, entry);
  for (const { paths } of overBudget) for (const path of paths) consider(path, entries.get(path));
  return newest;
}

/** For each unportable folder of one endpoint, the time of its newest file. */
export function newestUnportable(scope: RoundScope, side: EndpointName): Map<string, number> {
  const newest = new Map<string, number>();
  if (scope.unportable.size === 0) return newest;

  for (const [path, entry] of scope[side]) {
    const unportableRoot = scope.unportableRootOf(path, entry);
    if (entry.kind === 'file' && unportableRoot !== undefined)
      newest.set(unportableRoot, Math.max(entry.timeUs, newest.get(unportableRoot) ?? 0));
  }
  return newest;
}
