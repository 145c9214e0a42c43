import type { Entries, Entry, FileEntry } from '../../../wire/entry.ts';

/** The three states that a round compares, and the words in which its rules speak of them. */

/** What lies at a path; undefined if nothing does. */
export type At = Entry | undefined;
export type SideName = 'here' | 'there';

export interface States {
  /** What both sides had when they were last alike. */
  readonly agreed: Entries;
  readonly here: Entries;
  readonly there: Entries;
  /** The paths at which the three differ and which this round may exchange. */
  readonly changed: ReadonlySet<string>;
  /** The topmost ignored folder above a path, or the path itself; null for a source. The rules here decide. */
  readonly topOf: (path: string) => string | null;
  /** Those of the topmost ignored paths that hold machine code or a build tool's state, on either side. */
  readonly builds: ReadonlySet<string>;
}

export const FOLDER: Entry = { kind: 'folder' };

export function hasSameContent(one: At, other: At): boolean {
  if (one === other) return true;
  if (one?.kind === 'file') return other?.kind === 'file' && one.hash !== null && one.hash === other.hash;
  if (one?.kind === 'link') return other?.kind === 'link' && one.target === other.target;
  return one?.kind === other?.kind;
}

/** Whether people would see no difference: times and hard links don't count. */
export const looksTheSame = (one: At, other: At): boolean =>
  hasSameContent(one, other) && fileOf(one)?.mode === fileOf(other)?.mode;

export function isSame(one: At, other: At): boolean {
  if (one?.kind !== 'file' || other?.kind !== 'file') return hasSameContent(one, other);
  return (
    one.timeUs === other.timeUs && one.mode === other.mode && one.twin === other.twin && hasSameContent(one, other)
  );
}

/** Whether two files have one size and time, which is all that can be said before they are read. */
export const seemsTheSame = (one: At, other: At): boolean =>
  one?.kind === 'file' && other?.kind === 'file' && one.size === other.size && one.timeUs === other.timeUs;

export const fileOf = (entry: At): FileEntry | undefined => (entry?.kind === 'file' ? entry : undefined);
export const timeOf = (entry: At): number => fileOf(entry)?.timeUs ?? 0;
export const sizeOf = (entry: At): number => fileOf(entry)?.size ?? 0;
export const isFileOrLink = (entry: At): boolean => entry !== undefined && entry.kind !== 'folder';

export const isLog = (path: string): boolean => path.endsWith('.log');

/** A source is what git does not ignore, a log an ignored `*.log`, and a product any other ignored file. */
export function roleOf({ topOf }: Pick<States, 'topOf'>, path: string): 'source' | 'log' | 'product' {
  return topOf(path) === null ? 'source' : isLog(path) ? 'log' : 'product';
}

/** The folders above a path, the nearest first, without the root. */
export function foldersAbove(path: string): string[] {
  const folders: string[] = [];
  for (let at = path.lastIndexOf('/'); at > 0; at = path.lastIndexOf('/', at - 1)) folders.push(path.slice(0, at));
  return folders;
}

/** The deletions there that are the other half of a move to one of these paths, with the folders that went with them. */
export function movedTo({ agreed, there, changed }: States, paths: Iterable<string>): Map<string, string> {
  // A move keeps size and time, and both are known before a file is read.
  const markOf = (entry: At): string | null =>
    entry?.kind === 'file' ? `${entry.size} ${entry.timeUs}` : entry?.kind === 'link' ? entry.target : null;
  const targets = new Map([...paths].map((path) => [agreed.has(path) ? null : markOf(there.get(path)), path]));
  targets.delete(null);
  const moved = new Map<string, string>();
  for (const path of targets.size === 0 ? [] : changed) {
    const target = there.has(path) ? undefined : targets.get(markOf(agreed.get(path)));
    if (target === undefined) continue;
    for (const one of [path, ...foldersAbove(path)]) if (changed.has(one) && !there.has(one)) moved.set(one, target);
  }
  return moved;
}

/** The keys of a map that pass a test. It copies nothing else, which counts with the files of a large project. */
export function pathsWhere<T>(map: ReadonlyMap<string, T>, test: (value: T, path: string) => boolean): string[] {
  const paths: string[] = [];
  map.forEach((value, path) => {
    if (test(value, path)) paths.push(path);
  });
  return paths;
}

/** Math.max would overflow the stack with the files of a large project. */
export function largestOf(numbers: Iterable<number>): number {
  let largest = 0;
  for (const number of numbers) if (number > largest) largest = number;
  return largest;
}

const BESIDE_DATABASE = ['-wal', '-shm', '-journal'];

/** A unit is a build folder, or a database with the files beside it. A mix of two versions of it would be damaged. */
export interface Unit {
  readonly name: string;
  readonly kind: 'build' | 'database';
  readonly members: readonly string[];
}

/** The units that hold one of these paths. */
export function unitsOf(states: Omit<States, 'changed'>, paths: Iterable<string>): Unit[] {
  const { agreed, here, there, builds, topOf } = states;
  const exists = (path: string): boolean => here.has(path) || there.has(path) || agreed.has(path);
  const buildOf = (path: string): string | null => {
    const top = builds.size === 0 || isLog(path) ? null : topOf(path);
    return top !== null && builds.has(top) ? top : null;
  };
  const built = new Map<string, Set<string>>();
  const databases = new Map<string, Unit>();
  const hasJournal = (name: string): boolean =>
    BESIDE_DATABASE.some((ending) => [agreed, here, there].some((side) => side.get(name + ending)?.kind === 'file'));
  for (const path of paths) {
    const top = buildOf(path);
    const name = databaseOf(path);
    if (top !== null) built.set(top, built.get(top) ?? new Set());
    else if (hasJournal(name)) {
      const members = [name, ...BESIDE_DATABASE.map((ending) => name + ending)].filter(exists);
      databases.set(name, { name, kind: 'database', members });
    }
  }
  for (const side of built.size === 0 ? [] : [agreed, here, there]) {
    for (const path of side.keys()) built.get(buildOf(path) ?? '')?.add(path);
  }
  const folders = [...built].map(([name, members]): Unit => ({ name, kind: 'build', members: [...members] }));
  return [...folders, ...databases.values()];
}

function databaseOf(path: string): string {
  for (const ending of BESIDE_DATABASE) if (path.endsWith(ending)) return path.slice(0, -ending.length);
  return path;
}
