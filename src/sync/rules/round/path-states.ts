// The three states that a round compares (agreed, here and there), and the helpers that all its
// rules use.
import { isEditorsCopy } from '../../../commands/rules/secrets/secret-files.ts';
import {
  type Entries,
  type Entry,
  type FileEntry,
  ignoredRootOfEntry,
} from '../../../protocol/sync/file-entry.ts';
import { folderOf } from '../../../protocol/sync/tree-path.ts';
import { differenceSearch, pathSearch } from '../related-maps.ts';

export type MaybeEntry = Entry | undefined;
export type EndpointName = 'here' | 'there';

export interface States {
  /** What both sides had when they were last alike. */
  readonly agreed: Entries;
  readonly here: Entries;
  readonly there: Entries;
  /** The paths at which the three states differ and which this round may exchange. */
  readonly changed: ReadonlySet<string>;
  /**
   * Gives the topmost ignored folder above a path, or the path itself, by the rules here. A source
   * has none.
   */
  readonly ignoredRootOf: (path: string) => string | null;
  /**
   * Those of the topmost ignored paths that hold machine code or a build tool's state, on either
   * side.
   */
  readonly builds: ReadonlySet<string>;
}

/** What each changed path is to hold on both endpoints after a round. */
export type Plan = ReadonlyMap<string, MaybeEntry>;

export const isDeletedBy = (plan: Plan, path: string): boolean =>
  plan.has(path) && plan.get(path) === undefined;

/** A plan that leaves these paths alone. Without any, it is the same plan. */
export function planWithout(plan: Plan, paths: readonly string[]): Plan {
  if (paths.length === 0) return plan;

  const rest = new Map(plan);
  for (const path of paths) rest.delete(path);
  return rest;
}

/** What a path holds once the plan has been placed on an endpoint that has these entries. */
export const entryAfter = (
  plan: Plan,
  entries: ReadonlyMap<string, MaybeEntry>,
  path: string,
): MaybeEntry => (plan.has(path) ? plan.get(path) : entries.get(path));

export const FOLDER: Entry = { kind: 'folder' };

export function hasSameContent(one: MaybeEntry, other: MaybeEntry): boolean {
  if (one === other) return true;
  if (one?.kind === 'file')
    return other?.kind === 'file' && one.hash !== null && one.hash === other.hash;
  if (one?.kind === 'link') return other?.kind === 'link' && one.target === other.target;
  return one?.kind === other?.kind;
}

/**
 * Whether two entries have the same content and permissions. Unlike in `isSame`, times and hard
 * links don't count.
 */
export const isEquivalent = (one: MaybeEntry, other: MaybeEntry): boolean =>
  hasSameContent(one, other) && modeOf(one) === modeOf(other);

export const modeOf = (entry: MaybeEntry): number | undefined =>
  entry?.kind === 'link' ? undefined : entry?.mode;

export const isNewFolderMode = (before: MaybeEntry, after: MaybeEntry): boolean =>
  before?.kind === 'folder' && after?.kind === 'folder' && before.mode !== after.mode;

export function isSame(one: MaybeEntry, other: MaybeEntry): boolean {
  if (one?.kind !== 'file' || other?.kind !== 'file') return isEquivalent(one, other);
  const hasSameFacts =
    one.timeUs === other.timeUs && one.mode === other.mode && one.twin === other.twin;
  return hasSameFacts && hasSameContent(one, other);
}

/**
 * Whether two files have the same size and time, which is all that can be compared without reading
 * them.
 */
export const seemsTheSame = (one: MaybeEntry, other: MaybeEntry): boolean =>
  one?.kind === 'file' &&
  other?.kind === 'file' &&
  one.size === other.size &&
  one.timeUs === other.timeUs;

export const fileOf = (entry: MaybeEntry): FileEntry | undefined =>
  entry?.kind === 'file' ? entry : undefined;
export const timeOf = (entry: MaybeEntry): number => fileOf(entry)?.timeUs ?? 0;
export const sizeOf = (entry: MaybeEntry): number => fileOf(entry)?.size ?? 0;
export const isFileOrLink = (entry: MaybeEntry): boolean =>
  entry !== undefined && entry.kind !== 'folder';

export const isLog = (path: string): boolean => path.endsWith('.log');

/** Whether an ignored file may be what a build has made, so that its time tells of that build. */
export const mayBeBuilt = (path: string): boolean => !isLog(path) && !isEditorsCopy(path);

/**
 * A source is what git does not ignore, a log an ignored `*.log`, and a product any other ignored
 * file.
 */
export function roleOf(
  states: Pick<States, 'ignoredRootOf'>,
  path: string,
): 'source' | 'log' | 'product' {
  if (isSource(states, path)) return 'source';
  return isLog(path) ? 'log' : 'product';
}

export const isSource = (states: Pick<States, 'ignoredRootOf'>, path: string): boolean =>
  states.ignoredRootOf(path) === null;

/** The folders above a path, the nearest first, without the root. */
export function foldersAbove(path: string): string[] {
  const folders: string[] = [];
  for (let at = path.lastIndexOf('/'); at > 0; at = path.lastIndexOf('/', at - 1))
    folders.push(path.slice(0, at));
  return folders;
}

export const withFoldersAbove = (path: string): string[] => [path, ...foldersAbove(path)];

/**
 * The folders above any of these paths. A path that ends with a slash is itself included, without
 * the slash.
 */
export function foldersAboveAll(paths: Iterable<string>): Set<string> {
  const folders = new Set<string>();
  for (const path of paths) {
    for (let at = folderOf(path); at !== '' && !folders.has(at); at = folderOf(at)) folders.add(at);
  }
  return folders;
}

/**
 * Finds the deletions there that belong to a move to one of these paths.
 * @returns each with the move's target
 */
export function deletionsByMove(
  { agreed, there, changed }: States,
  paths: Iterable<string>,
): Map<string, string> {
  const targets = new Map<string | null, string>();
  for (const path of paths) {
    const fingerprint = keptByMove(there.get(path));
    if (fingerprint !== null && !agreed.has(path)) targets.set(fingerprint, path);
  }
  if (targets.size === 0) return new Map();

  const deletions = new Map<string, string>();
  for (const path of changed) {
    const target = there.has(path) ? undefined : targets.get(keptByMove(agreed.get(path)));
    if (target === undefined) continue;

    for (const deleted of withFoldersAbove(path)) {
      if (changed.has(deleted) && !there.has(deleted)) deletions.set(deleted, target);
    }
  }
  return deletions;
}

/** A move keeps a file's size and time, and both are known before the file is read. */
export function keptByMove(entry: MaybeEntry): string | null {
  if (entry?.kind === 'file') return `${entry.size} ${entry.timeUs}`;
  return entry?.kind === 'link' ? entry.target : null;
}

/**
 * Returns the keys whose entries pass a test. It does not copy the map, which would be slow in a
 * large project.
 */
export function pathsWhere<T>(
  map: ReadonlyMap<string, T>,
  test: (value: T, path: string) => boolean,
): string[] {
  const paths: string[] = [];
  map.forEach((value, path) => {
    if (test(value, path)) paths.push(path);
  });
  return paths;
}

/** The paths at which two lists are not the same, in the sense of `isSame`. */
export const differencesBetween = differenceSearch<Entry>(isSame);

/** The topmost ignored folders and files of a list. */
export const ignoredRootsIn = pathSearch<Entry>(
  (entry, path) => ignoredRootOfEntry(entry) === path,
);

/** The files that a scan has marked as machine code or a build tool's state. */
export const builtFilesIn = pathSearch<Entry>((entry) => fileOf(entry)?.isBuilt === true);

export interface FileAt {
  readonly path: string;
  readonly entry: FileEntry;
}

export function filesOf(side: ReadonlyMap<string, MaybeEntry>, paths: Iterable<string>): FileAt[] {
  return [...paths].flatMap((path) => {
    const entry = fileOf(side.get(path));
    return entry === undefined ? [] : [{ path, entry }];
  });
}

/** The endings of the files that SQLite keeps beside a database. */
export const DATABASE_SUFFIXES = ['-wal', '-shm', '-journal'];

/** The names of a database and its journals, if the file were one of these. */
export function databaseFilesOf(path: string): [database: string, ...journals: string[]] {
  const ending = DATABASE_SUFFIXES.find((suffix) => path.endsWith(suffix)) ?? '';
  const database = path.slice(0, path.length - ending.length);
  return [database, ...DATABASE_SUFFIXES.map((suffix) => database + suffix)];
}

/**
 * A unit is a build folder, or a database with the files beside it. A mix of two versions of it
 * would be damaged.
 */
export interface AtomicUnit {
  readonly name: string;
  readonly kind: 'build' | 'database';
  readonly members: readonly string[];
}

/** Maps the path of each member to its unit. */
export type AtomicUnits = ReadonlyMap<string, AtomicUnit>;

/** The units that hold a changed path. */
export function atomicUnitsOf(states: States): AtomicUnits {
  const sides = [states.agreed, states.here, states.there];
  const units = new Map<string, AtomicUnit>();
  const changedBuilds = new Map<string | null, AtomicUnit & { members: string[] }>();

  for (const path of states.changed) {
    const build = buildAround(states, path);
    if (build !== null) {
      changedBuilds.set(build, { name: build, kind: 'build', members: [] });
      continue;
    }
    const database = databaseAt(sides, path);
    if (database === null) continue;
    for (const member of database.members) units.set(member, database);
  }
  if (changedBuilds.size === 0) return units;

  for (const side of sides) {
    for (const path of side.keys()) {
      const build = units.has(path) ? undefined : changedBuilds.get(buildAround(states, path));
      if (build === undefined) continue;
      build.members.push(path);
      units.set(path, build);
    }
  }
  return units;
}

/** The build folder to which a path belongs. A log belongs to none. */
function buildAround({ builds, ignoredRootOf }: States, path: string): string | null {
  if (builds.size === 0 || isLog(path)) return null;
  const ignoredRoot = ignoredRootOf(path);
  return ignoredRoot !== null && builds.has(ignoredRoot) ? ignoredRoot : null;
}

/** A file counts as a database only if one of the sides has a journal for it. */
function databaseAt(sides: readonly Entries[], path: string): AtomicUnit | null {
  const [name, ...journals] = databaseFilesOf(path);
  const hasJournal = journals.some((journal) =>
    sides.some((side) => side.get(journal)?.kind === 'file'),
  );
  if (!hasJournal) return null;

  const members = [name, ...journals].filter((file) => sides.some((side) => side.has(file)));
  return { name, kind: 'database', members };
}

export function withWholeUnits(paths: Iterable<string>, units: AtomicUnits): Set<string> {
  const all = new Set<string>();
  for (const path of paths) {
    if (!all.has(path)) for (const member of units.get(path)?.members ?? [path]) all.add(member);
  }
  return all;
}
