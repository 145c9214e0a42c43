// Lets a round search the file lists of a large project in proportion to what has changed. Most
// lists are an earlier list with some changes. Such lists form a family, in which each knows the
// changes that have led to it. A search tests every path of the first member that it meets, and then
// only the paths at which the next one may differ.

/** After so many changes a new family begins, and the next search tests every path again. */
export const CHANGES_MAX = 32_768;
/** A list shares the memory of an earlier one while they differ in at most so many paths. */
const UNSHARED_PATHS_MAX = 8192;

type PathMap<Value> = ReadonlyMap<string, Value>;

/** A null value deletes the path. */
type PathChange<Value> = readonly [path: string, value: Value | null];

type Family = object;

/** A state of a map. It differs from the one before at most at `paths`. */
interface Version {
  readonly family: Family;
  /** Null for the first of a family. */
  readonly before: Version | null;
  readonly paths: readonly string[];
  /** How many changes have led to it from the first. */
  readonly changes: number;
}

const versions = new WeakMap<PathMap<unknown>, Version>();
/** Of a map that changes in place, the paths that have changed since its last version. */
const notedPaths = new WeakMap<PathMap<unknown>, string[]>();

function nextVersion(before: Version | undefined, paths: readonly string[]): Version {
  if (before === undefined || before.changes + paths.length > CHANGES_MAX)
    return { family: {}, before: null, paths: [], changes: 0 };
  if (paths.length === 0) return before;
  return { family: before.family, before, paths, changes: before.changes + paths.length };
}

/** Undefined for a map that belongs to no family. */
function versionOf(map: PathMap<unknown>): Version | undefined {
  const noted = notedPaths.get(map);
  if (noted !== undefined) versions.set(map, nextVersion(versions.get(map), noted.splice(0)));
  return versions.get(map);
}

/** The paths at which two versions of one family may differ. */
function pathsBetween(one: Version, other: Version): Set<string> {
  const paths = new Set<string>();
  let left = one;
  let right = other;
  while (left !== right) {
    const later = left.changes >= right.changes ? left : right;
    for (const path of later.paths) paths.add(path);
    if (later === left) left = later.before ?? right;
    else right = later.before ?? left;
  }
  return paths;
}

/** A map with some changes to another one. To copy a large project's list takes 20 ms and more. */
class ChangedMap<Value> implements PathMap<Value> {
  readonly base: PathMap<Value>;
  readonly changes: PathMap<Value | null>;
  readonly size: number;

  constructor(base: PathMap<Value>, changes: PathMap<Value | null>, size: number) {
    this.base = base;
    this.changes = changes;
    this.size = size;
  }

  get(path: string): Value | undefined {
    const changed = this.changes.get(path);
    return changed === undefined ? this.base.get(path) : (changed ?? undefined);
  }

  has(path: string): boolean {
    return this.get(path) !== undefined;
  }

  forEach(use: (value: Value, path: string, map: PathMap<Value>) => void): void {
    for (const [path, value] of this) use(value, path, this);
  }

  /** The order is that of a copy: a changed path keeps its place, and new ones come last. */
  *entries(): MapIterator<[string, Value]> {
    for (const pair of this.base) {
      const changed = this.changes.get(pair[0]);
      if (changed === undefined) yield pair;
      else if (changed !== null) yield [pair[0], changed];
    }
    for (const [path, value] of this.changes)
      if (value !== null && !this.base.has(path)) yield [path, value];
  }

  *keys(): MapIterator<string> {
    for (const [path] of this) yield path;
  }

  *values(): MapIterator<Value> {
    for (const [, value] of this) yield value;
  }

  [Symbol.iterator](): MapIterator<[string, Value]> {
    return this.entries();
  }
}

/** Returns the map as it is after these changes. Nobody may change either map afterwards. */
export function withChanges<Value>(
  map: PathMap<Value>,
  changes: Iterable<PathChange<Value>>,
): PathMap<Value> {
  const earlier: Pick<ChangedMap<Value>, 'base' | 'changes'> = map instanceof ChangedMap
    ? map
    : { base: map, changes: new Map() };
  const allChanges = new Map(earlier.changes);
  const paths: string[] = [];
  let { size } = map;
  for (const [path, value] of changes) {
    const wasThere = allChanges.has(path) ? allChanges.get(path) !== null : map.has(path);
    size += Number(value !== null) - Number(wasThere);
    allChanges.set(path, value);
    paths.push(path);
  }

  const mayShare = allChanges.size <= Math.min(UNSHARED_PATHS_MAX, earlier.base.size);
  const changed = mayShare
    ? new ChangedMap(earlier.base, allChanges, size)
    : copyWith(earlier.base, allChanges);
  versions.set(changed, nextVersion(versionOf(map), paths));
  return changed;
}

function copyWith<Value>(map: PathMap<Value>, changes: PathMap<Value | null>): PathMap<Value> {
  const copy = new Map<string, Value>();
  // The constructor would make an array for each pair.
  map.forEach((value, path) => copy.set(path, value));
  changes.forEach((value, path) => (value === null ? copy.delete(path) : copy.set(path, value)));
  return copy;
}

/** The owner of a map that changes in place calls this for every change, or never. */
export function noteChange(map: PathMap<unknown>, path: string): void {
  const noted = notedPaths.get(map);
  if (noted === undefined || noted.length >= CHANGES_MAX) beginFamily(map);
  else noted.push(path);
}

/** Call this in place of `noteChange` after a map was filled or emptied as a whole. */
export function beginFamily(map: PathMap<unknown>): void {
  versions.delete(map);
  notedPaths.set(map, []);
}

/**
 * Makes a search for the paths whose values pass a test. Make it once, since it holds its earlier
 * results. The paths come in no particular order.
 * @param test must depend on nothing but its arguments
 */
export function pathSearch<Value>(
  test: (value: Value, path: string) => boolean,
): (map: PathMap<Value>) => readonly string[] {
  const lastByFamily = new WeakMap<Family, { version: Version; found: readonly string[] }>();
  const searchWhole = (map: PathMap<Value>): string[] => {
    const found: string[] = [];
    map.forEach((value, path) => {
      if (test(value, path)) found.push(path);
    });
    return found;
  };

  return (map) => {
    const version = versionOf(map);
    if (version === undefined) return searchWhole(map);

    const passes = (path: string): boolean => {
      const value = map.get(path);
      return value !== undefined && test(value, path);
    };
    const last = lastByFamily.get(version.family);
    const found =
      last === undefined
        ? searchWhole(map)
        : retested(last.found, pathsBetween(last.version, version), passes);
    lastByFamily.set(version.family, { version, found });
    return found;
  };
}

interface Comparison {
  readonly ofOne: Version;
  readonly ofOther: Version;
  readonly found: readonly string[];
}

/**
 * Makes a search, like `pathSearch`, for the paths that only one of two maps has, or at which their
 * values are not the same.
 * @param isSame must depend on nothing but its arguments
 */
export function differenceSearch<Value>(
  isSame: (one: Value, other: Value) => boolean,
): (one: PathMap<Value>, other: PathMap<Value>) => readonly string[] {
  const lastByFamilies = new WeakMap<Family, WeakMap<Family, Comparison>>();
  const differ = (one: Value | undefined, other: Value | undefined): boolean =>
    one === undefined || other === undefined ? one !== other : !isSame(one, other);

  return (one, other) => {
    const ofOne = versionOf(one);
    const ofOther = versionOf(other);
    if (ofOne === undefined || ofOther === undefined) return compareWhole(one, other, isSame);

    const lastByOther = lastByFamilies.get(ofOne.family) ?? new WeakMap<Family, Comparison>();
    const last = lastByOther.get(ofOther.family);
    const found =
      last === undefined
        ? compareWhole(one, other, isSame)
        : retested(
            last.found,
            new Set([...pathsBetween(last.ofOne, ofOne), ...pathsBetween(last.ofOther, ofOther)]),
            (path) => differ(one.get(path), other.get(path)),
          );
    lastByFamilies.set(ofOne.family, lastByOther.set(ofOther.family, { ofOne, ofOther, found }));
    return found;
  };
}

function compareWhole<Value>(
  one: PathMap<Value>,
  other: PathMap<Value>,
  isSame: (one: Value, other: Value) => boolean,
): string[] {
  const differing: string[] = [];
  let sharedPaths = 0;
  one.forEach((value, path) => {
    const otherValue = other.get(path);
    if (otherValue !== undefined) sharedPaths += 1;
    if (otherValue === undefined || !isSame(value, otherValue)) differing.push(path);
  });
  if (sharedPaths === other.size) return differing;

  for (const path of other.keys()) if (!one.has(path)) differing.push(path);
  return differing;
}

function retested(
  foundEarlier: readonly string[],
  changedPaths: ReadonlySet<string>,
  passes: (path: string) => boolean,
): string[] {
  const stillFound = foundEarlier.filter((path) => !changedPaths.has(path));
  return [...stillFound, ...[...changedPaths].filter(passes).toSorted()];
}
