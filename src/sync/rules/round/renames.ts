// Detects renames. No scan sees one happen, but a rename keeps the sizes and times of files, while
// a copy or a checkout gives them new times. A rename that is missed or ambiguous is synced as a
// deletion and a new file.
import type { Entries, Entry } from '../../../protocol/sync/file-entry.ts';
import { foldedPath, folderOf, isWithin, nameOf } from '../../../protocol/sync/tree-path.ts';
import { addCount, append, largestOf } from '../../../util/index.ts';
import {
  type EndpointName,
  type FileAt,
  fileOf,
  filesOf,
  foldersAbove,
  isSame,
  type MaybeEntry,
  pathsWhere,
  type States,
  withFoldersAbove,
} from './path-states.ts';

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
  readonly rename: Rename;
}

/** Lists the items that these renames move. The keys of `map` are paths. */
export function movedBy<V>(
  renames: readonly Rename[],
  map: Iterable<readonly [string, V]>,
): Moved<V>[] {
  const byOldName = new Map(renames.map((rename) => [rename.from, rename]));
  const moved: Moved<V>[] = [];
  for (const [from, value] of renames.length === 0 ? [] : map) {
    const oldName = withFoldersAbove(from).find((one) => byOldName.has(one));
    const rename = byOldName.get(oldName ?? '');
    if (rename !== undefined) moved.push({ from, to: renamedPath(from, rename), value, rename });
  }
  return moved;
}

export const renamedPath = (path: string, { from, to }: Rename): string =>
  `${path}/`.startsWith(`${from}/`) ? to + path.slice(from.length) : path;

/** An entry names its ignored root and the other name of a hard link, which may move with it. */
export function movedEntry({ value: entry, rename }: Moved<Entry>): Entry {
  const moved = { ...entry };
  if (moved.top !== undefined) moved.top = renamedPath(moved.top, rename);
  if (moved.kind === 'file' && moved.twin !== undefined)
    moved.twin = renamedPath(moved.twin, rename);
  return moved;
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
    const earlierUndone = renames.slice(0, at).map(reversed);
    const firstPath = earlierUndone.reduceRight(renamedPath, from);
    lastPaths.set(firstPath, renames.reduce(renamedPath, firstPath));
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

function groupBy<T>(items: Iterable<T>, keysOf: (item: T) => string | string[]): Map<string, T[]> {
  const groups = new Map<string, T[]>();
  for (const item of items) for (const key of [keysOf(item)].flat()) append(groups, key, item);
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
  const gone = [...changed].filter((path) => agreed.has(path) && !own.has(path));
  const goneFolders = new Set(gone.filter((path) => other.get(path)?.kind === 'folder'));
  if (goneFolders.size === 0) return [];

  const added = [...changed].filter((path) => own.has(path) && !agreed.has(path));
  const newFolders = new Set(added.filter((path) => own.get(path)?.kind === 'folder'));
  const goneFiles = filesOf(agreed, gone);
  const moves = possibleMoves(goneFiles, filesOf(own, added), fingerprintOf);
  const goneByFolder = groupBy(
    goneFiles.map(({ path }) => path),
    foldersAbove,
  );

  const renames: Rename[] = [];
  for (const [from, votes] of votesForNewNames(moves, goneFolders, newFolders)) {
    const to = clearWinner(votes);
    if (to === null || other.has(to) || agreed.get(from)?.kind !== 'folder') continue;

    const rename = { from, to };
    const files = goneByFolder.get(from) ?? [];
    const kept = files.filter((path) => own.has(renamedPath(path, rename)));
    if (isRespelling(rename) || 2 * kept.length >= files.length) renames.push(rename);
  }
  return outermost(withoutSharedTargets(renames));
}

/** Pairs each vanished file with the new files that have its name and its fingerprint. */
function possibleMoves(
  gone: readonly FileAt[],
  added: readonly FileAt[],
  fingerprintOf: typeof stampOf,
): Rename[] {
  const keyOf = ({ path, entry }: FileAt): string => `${fingerprintOf(entry)} ${nameOf(path)}`;
  const lookalikes = new Map<string, string[]>();
  for (const file of added) append(lookalikes, keyOf(file), file.path);

  return gone.flatMap((file) => {
    const matches = lookalikes.get(keyOf(file)) ?? [];
    return matches.length > LOOKALIKES_MAX ? [] : matches.map((to) => ({ from: file.path, to }));
  });
}

/** For each new folder, how many files of one vanished folder lie untouched in it. */
type Votes = Map<string, number>;

/** Counts the votes for each vanished folder. Another spelling of its name outvotes all files. */
function votesForNewNames(
  moves: readonly Rename[],
  goneFolders: ReadonlySet<string>,
  newFolders: ReadonlySet<string>,
): Map<string, Votes> {
  const votesByFolder = new Map<string, Votes>();
  const vote = (from: string, to: string, count: number): void => {
    const votes: Votes = votesByFolder.get(from) ?? new Map();
    addCount(votes, to, count);
    votesByFolder.set(from, votes);
  };

  // A file votes for the folders above it, up to the first one whose name has changed.
  for (let { from, to } of moves) {
    while (nameOf(from) === nameOf(to)) {
      from = folderOf(from);
      to = folderOf(to);
      if (!goneFolders.has(from) || !newFolders.has(to)) break;
      vote(from, to, 1);
    }
  }

  const spellings = groupBy(newFolders, foldedPath);
  for (const from of goneFolders) {
    for (const to of spellings.get(foldedPath(from)) ?? []) vote(from, to, Infinity);
  }
  return votesByFolder;
}

function clearWinner(votes: Votes): string | null {
  const most = largestOf(votes.values());
  return soleOf(pathsWhere(votes, (count) => count === most));
}

const soleOf = (paths: readonly string[]): string | null =>
  paths.length === 1 ? (paths[0] ?? null) : null;

/** If the files of several folders moved into one folder, that is no rename. */
function withoutSharedTargets(renames: readonly Rename[]): Rename[] {
  const byTarget = groupBy(renames, ({ to }) => to);
  return renames.filter(({ to }) => byTarget.get(to)?.length === 1);
}

function outermost(renames: readonly Rename[]): Rename[] {
  const folders = new Set(renames.flatMap(({ from, to }) => [from, to]));
  return renames.filter(
    ({ from, to }) => !isWithin(folderOf(from), folders) && !isWithin(folderOf(to), folders),
  );
}

/**
 * Finds the files that a plan deletes on one side and makes anew by another name, since the other
 * side has renamed them. A file must have its old size, time and hash, and must be unchanged on the
 * side that is to follow.
 */
export function renamedFiles(
  states: States,
  plan: ReadonlyMap<string, MaybeEntry>,
  follower: EndpointName,
): Rename[] {
  const { agreed } = states;
  const own = states[follower];
  const other = states[otherEndpoint(follower)];
  const isFileWithOneName = (entry: MaybeEntry): boolean =>
    entry?.kind === 'file' && entry.twin === undefined;
  const gone = pathsWhere(
    plan,
    (entry, path) => entry === undefined && isFileWithOneName(own.get(path)) && !other.has(path),
  );
  if (gone.length === 0) return [];

  const fingerprintOf = (entry: MaybeEntry): string => `${stampOf(entry)} ${fileOf(entry)?.hash}`;
  const untouched = gone.filter((path) => isSame(own.get(path), agreed.get(path)));
  const goneByFingerprint = groupBy(untouched, (path) => fingerprintOf(agreed.get(path)));

  const made = pathsWhere(
    plan,
    (entry, path) => isFileWithOneName(entry) && !own.has(path) && !agreed.has(path),
  );
  const madeByFingerprint = groupBy(made, (path) => fingerprintOf(other.get(path)));

  return [...madeByFingerprint].flatMap(([fingerprint, newPaths]) => {
    const from = soleOf(goneByFingerprint.get(fingerprint) ?? []);
    const to = soleOf(newPaths);
    return from === null || to === null ? [] : [{ from, to }];
  });
}
