// Detects renames. No scan sees one happen, but a rename keeps the sizes and times of files, while
// a copy or a checkout gives them new times. A rename that is missed or ambiguous is synced as a
// deletion and a new file. An entry names two other paths: `top`, its topmost ignored folder, and
// `twin`, another path of the same hard-linked file.
import type { Entries, Entry } from '../../../protocol/sync/file-entry.ts';
import { foldedPath, folderOf, isWithin, nameOf } from '../../../protocol/sync/tree-path.ts';
import {
  type MaybeEntry,
  type EndpointName,
  type States,
  fileOf,
  foldersAbove,
  isSame,
  pathsWhere,
} from './path-states.ts';
import { append } from '../../../util/index.ts';

export interface Rename {
  readonly from: string;
  readonly to: string;
}

/**
 * If more files than this share a name, size and time, as after unpacking an archive, they prove no
 * rename.
 */
const LOOKALIKES_MAX = 16;

export const otherEndpoint = (side: EndpointName): EndpointName =>
  side === 'here' ? 'there' : 'here';

/** Something at or below the `from` of a rename, with the path that it has afterwards. */
export interface Moved<V> extends Rename {
  readonly value: V;
  readonly by: Rename;
}

/** Lists the items that these renames move. The keys of `map` are paths. */
export function movedBy<V>(
  renames: readonly Rename[],
  map: Iterable<readonly [string, V]>,
): Moved<V>[] {
  const byOldName = new Map(renames.map((rename) => [rename.from, rename]));
  const moved: Moved<V>[] = [];
  for (const [from, value] of renames.length === 0 ? [] : map) {
    const by = byOldName.get([from, ...foldersAbove(from)].find((one) => byOldName.has(one)) ?? '');
    if (by !== undefined) moved.push({ from, to: renamedPath(from, by), value, by });
  }
  return moved;
}

export const renamedPath = (path: string, { from, to }: Rename): string =>
  `${path}/`.startsWith(`${from}/`) ? to + path.slice(from.length) : path;

/** Renames the paths that an entry refers to (`top`, `twin`), since they may move with it. */
export function movedEntry({ value, by }: Moved<Entry>): Entry {
  const top = value.top === undefined ? {} : { top: renamedPath(value.top, by) };
  const twin = fileOf(value)?.twin;
  return { ...value, ...top, ...(twin === undefined ? {} : { twin: renamedPath(twin, by) }) };
}

export function afterRenames(entries: Entries, renames: readonly Rename[]): Entries {
  if (renames.length === 0) return entries;
  const after = new Map(entries);
  for (const moved of movedBy(renames, entries))
    after.set(moved.to, movedEntry(moved)).delete(moved.from);
  return after;
}

export const reversed = ({ from, to }: Rename): Rename => ({ from: to, to: from });

/**
 * Turns renames that were made one after the other into renames from each folder's first path to
 * its last one.
 */
export function composed(renames: readonly Rename[]): Rename[] {
  const lastPaths = new Map<string, string>();
  for (const [at, { from }] of renames.entries()) {
    const first = renames.slice(0, at).map(reversed).reduceRight(renamedPath, from);
    lastPaths.set(first, renames.reduce(renamedPath, first));
  }
  return [...lastPaths].map(([from, to]) => ({ from, to })).filter(({ from, to }) => from !== to);
}

/**
 * Whether two paths differ only in case or Unicode form, so that the disk of a Mac takes them for
 * one.
 */
export const isRespelling = ({ from, to }: Rename): boolean => foldedPath(from) === foldedPath(to);

/**
 * Pairs the folders that only `before` has with their other spellings that only `after` has, the
 * topmost first.
 */
export function respelledFolders(before: Entries, after: Entries): Rename[] {
  const onlyIn = (one: Entries, other: Entries): string[] =>
    pathsWhere(one, ({ kind }, path) => kind === 'folder' && !other.has(path));
  const spellings = groupBy(onlyIn(after, before), foldedPath);
  return onlyIn(before, after)
    .sort()
    .flatMap((from) =>
      (spellings.get(foldedPath(from)) ?? []).slice(0, 1).map((to) => ({ from, to })),
    );
}

function groupBy(
  paths: Iterable<string>,
  keysOf: (path: string) => string | string[],
): Map<string, string[]> {
  const groups = new Map<string, string[]>();
  for (const path of paths) for (const key of [keysOf(path)].flat()) append(groups, key, path);
  return groups;
}

export const stampOf = (entry: MaybeEntry): string =>
  `${fileOf(entry)?.size} ${fileOf(entry)?.timeUs}`;

/**
 * Finds the folders that only one side has renamed. A new folder is taken for the new name of a
 * vanished folder if the names differ only in case, or if it has half of the old folder's files, at
 * least one of them untouched. The renames don't lie within each other.
 * @param fingerprintOf gives a fingerprint of a file that a rename keeps
 */
export function renamedFolders(
  states: Omit<States, 'ignoredRootOf' | 'builds'>,
  side: EndpointName,
  fingerprintOf = stampOf,
): Rename[] {
  const { agreed, changed } = states;
  const own = states[side];
  const other = states[otherEndpoint(side)];
  const isGone = (path: string): boolean => agreed.has(path) && !own.has(path);
  const isNew = (path: string): boolean => own.has(path) && !agreed.has(path);
  const gone = new Set(
    [...changed].filter((path) => isGone(path) && other.get(path)?.kind === 'folder'),
  );
  if (gone.size === 0) return [];
  const made = new Set(
    [...changed].filter((path) => isNew(path) && own.get(path)?.kind === 'folder'),
  );
  const lost = filesIn(agreed, [...changed].filter(isGone));
  const fingerprintOn = (entries: Entries) => (path: string) =>
    `${fingerprintOf(entries.get(path))} ${nameOf(path)}`;
  const lookalikes = groupBy(filesIn(own, [...changed].filter(isNew)), fingerprintOn(own));
  const lostByFolder = groupBy(lost, foldersAbove);
  // For each vanished folder: how many of its files lie untouched in which new folder.
  const votes = new Map<string, Map<string, number>>();
  const vote = (from: string, to: string, count: number): void => {
    const counts = votes.get(from) ?? new Map<string, number>();
    votes.set(from, counts.set(to, (counts.get(to) ?? 0) + count));
  };
  for (const path of lost) {
    const matches = lookalikes.get(fingerprintOn(agreed)(path)) ?? [];
    for (const match of matches.length > LOOKALIKES_MAX ? [] : matches) {
      for (let [from, to] = [folderOf(path), folderOf(match)]; gone.has(from) && made.has(to);) {
        vote(from, to, 1);
        if (nameOf(from) !== nameOf(to)) break;
        [from, to] = [folderOf(from), folderOf(to)];
      }
    }
  }
  const spellings = groupBy(made, foldedPath);
  for (const from of gone)
    for (const to of spellings.get(foldedPath(from)) ?? []) vote(from, to, Infinity);
  const found = [...votes].flatMap(([from, counts]) => {
    const ranked = [...counts].sort(([, a], [, b]) => Number(a < b) - Number(a > b));
    const [[to, count] = ['', 0], [, second] = ['', 0]] = ranked;
    const files = lostByFolder.get(from) ?? [];
    const kept = files.filter((path) => own.has(renamedPath(path, { from, to })));
    const isClear = count > second && (count === Infinity || 2 * kept.length >= files.length);
    return isClear && !other.has(to) && agreed.get(from)?.kind === 'folder' ? [{ from, to }] : [];
  });
  // If the files of several folders moved into one folder, that is no rename.
  const byTarget = new Map<string, Rename[]>();
  for (const rename of found) append(byTarget, rename.to, rename);
  const single = found.filter(({ to }) => byTarget.get(to)?.length === 1);
  const ends = new Set(single.flatMap(({ from, to }) => [from, to]));
  return single.filter(
    ({ from, to }) => !isWithin(folderOf(from), ends) && !isWithin(folderOf(to), ends),
  );
}

const filesIn = (entries: Entries, paths: readonly string[]): string[] =>
  paths.filter((path) => entries.get(path)?.kind === 'file');

/**
 * Finds the files that a plan deletes on one side and makes anew by another name, since the other
 * side has renamed them. A file must have its old size, time and hash, and must be unchanged on the
 * side that is to follow.
 */
export function renamedFiles(
  states: States,
  plan: ReadonlyMap<string, MaybeEntry>,
  on: EndpointName,
): Rename[] {
  const { agreed } = states;
  const own = states[on];
  const other = states[otherEndpoint(on)];
  const isPlain = (entry: MaybeEntry): boolean =>
    entry?.kind === 'file' && entry.twin === undefined;
  const gone = pathsWhere(
    plan,
    (entry, path) => entry === undefined && isPlain(own.get(path)) && !other.has(path),
  );
  if (gone.length === 0) return [];
  const fingerprintOf = (entry: MaybeEntry): string => `${stampOf(entry)} ${fileOf(entry)?.hash}`;
  const untouched = gone.filter((path) => isSame(own.get(path), agreed.get(path)));
  const sources = groupBy(untouched, (path) => fingerprintOf(agreed.get(path)));
  const made = pathsWhere(
    plan,
    (entry, path) => isPlain(entry) && !own.has(path) && !agreed.has(path),
  );
  return [...groupBy(made, (path) => fingerprintOf(other.get(path)))].flatMap(
    ([fingerprint, [to, ...more]]) => {
      const [from, ...others] = sources.get(fingerprint) ?? [];
      return from !== undefined && to !== undefined && more.length + others.length === 0
        ? [{ from, to }]
        : [];
    },
  );
}
