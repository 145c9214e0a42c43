// Lets a round search the file lists of a large project in proportion to what has changed. Most
// lists are an earlier list with a few changes. Such lists form a family, which knows the paths at
// which its members may differ. A search tests every path of one member, and only those paths of
// the others. A list with a few changes also shares the memory of the earlier one.

/** With more changed paths a new family begins, and the next search tests every path again. */
export const CHANGED_PATHS_MAX = 1024;

type PathMap<Value> = ReadonlyMap<string, Value>;

/** A null value deletes the path. */
export type PathChange<Value> = readonly [path: string, value: Value | null];

interface Family {
  /** At every other path, all members have the same value, and always had. */
  readonly changedPaths: Set<string>;
}

const families = new WeakMap<PathMap<unknown>, Family>();

/** A map with a few changes to another one. To copy a large project's list takes 20 ms and more. */
class ChangedMap<Value> implements PathMap<Value> {
  readonly base: PathMap<Value>;
  readonly changes: PathMap<Value | null>;
  readonly size: number;

  constructor(base: PathMap<Value>, changes: PathMap<Value | null>) {
    this.base = base;
    this.changes = changes;
    this.size = base.size;
    for (const [path, value] of changes)
      this.size += Number(value !== null) - Number(base.has(path));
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
  let family = families.get(map);
  for (const [path, value] of changes) {
    allChanges.set(path, value);
    family = familyAfterChange(family, path);
  }

  const changed =
    family === undefined
      ? copyWith(earlier.base, allChanges)
      : new ChangedMap(earlier.base, allChanges);
  families.set(changed, family ?? { changedPaths: new Set() });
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
  const family = familyAfterChange(families.get(map), path);
  if (family === undefined) beginFamily(map);
}

/** Call this in place of `noteChange` after a map was filled or emptied as a whole. */
export function beginFamily(map: PathMap<unknown>): void {
  families.set(map, { changedPaths: new Set() });
}

/** @returns undefined if the changed map can't belong to this family */
function familyAfterChange(family: Family | undefined, path: string): Family | undefined {
  if (family === undefined || family.changedPaths.size >= CHANGED_PATHS_MAX) return undefined;
  family.changedPaths.add(path);
  return family;
}

/**
 * Makes a search for the paths whose values pass a test. Make it once, since it holds its earlier
 * results. The paths come in no particular order.
 * @param test must depend on nothing but its arguments
 */
export function pathSearch<Value>(
  test: (value: Value, path: string) => boolean,
): (map: PathMap<Value>) => readonly string[] {
  const foundByFamily = new WeakMap<Family, readonly string[]>();

  return (map) => {
    const family = families.get(map);
    const foundEarlier = family && foundByFamily.get(family);
    if (family !== undefined && foundEarlier !== undefined) {
      return retested(foundEarlier, family.changedPaths, (path) => {
        const value = map.get(path);
        return value !== undefined && test(value, path);
      });
    }

    const found: string[] = [];
    map.forEach((value, path) => {
      if (test(value, path)) found.push(path);
    });
    if (family !== undefined) foundByFamily.set(family, found);
    return found;
  };
}

/**
 * Makes a sum over all values, which like `pathSearch` reads only one map of a family whole. It is
 * not for maps that change in place.
 */
export function pathSum<Value>(
  amountOf: (value: Value) => number,
): (map: PathMap<Value>) => number {
  const lastByFamily = new WeakMap<
    Family,
    { readonly map: PathMap<Value>; readonly sum: number }
  >();
  const sumAt = (map: PathMap<Value>, paths: Iterable<string>): number => {
    let sum = 0;
    for (const path of paths) {
      const value = map.get(path);
      if (value !== undefined) sum += amountOf(value);
    }
    return sum;
  };

  return (map) => {
    const family = families.get(map);
    if (family === undefined) return sumAt(map, map.keys());

    const last = lastByFamily.get(family);
    const sum =
      last === undefined
        ? sumAt(map, map.keys())
        : last.sum - sumAt(last.map, family.changedPaths) + sumAt(map, family.changedPaths);
    lastByFamily.set(family, { map, sum });
    return sum;
  };
}

/**
 * Makes a search, like `pathSearch`, for the paths that only one of two maps has, or at which their
 * values are not the same.
 * @param isSame must depend on nothing but its arguments
 */
export function differenceSearch<Value>(
  isSame: (one: Value, other: Value) => boolean,
): (one: PathMap<Value>, other: PathMap<Value>) => readonly string[] {
  const foundByFamilies = new WeakMap<Family, WeakMap<Family, readonly string[]>>();
  const differ = (one: Value | undefined, other: Value | undefined): boolean =>
    one === undefined || other === undefined ? one !== other : !isSame(one, other);

  return (one, other) => {
    const oneFamily = families.get(one);
    const otherFamily = families.get(other);
    if (oneFamily === undefined || otherFamily === undefined)
      return compareWhole(one, other, isSame);

    const foundByOther = foundByFamilies.get(oneFamily) ?? new WeakMap<Family, readonly string[]>();
    const foundEarlier = foundByOther.get(otherFamily);
    if (foundEarlier !== undefined) {
      const changedPaths = new Set([...oneFamily.changedPaths, ...otherFamily.changedPaths]);
      return retested(foundEarlier, changedPaths, (path) => differ(one.get(path), other.get(path)));
    }

    const found = compareWhole(one, other, isSame);
    foundByFamilies.set(oneFamily, foundByOther.set(otherFamily, found));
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
