// Finds the files that jobs wrote in a tree, that its scan lists, and that a round did not bring
// home. Every such file counts, whatever kept it there. Only caches and the records of
// tools are passed over.
import type { LeftThere } from '../../../protocol/sync/changes.ts';
import {
  type Entries,
  type Entry,
  type ExclusionReason,
  ignoredRootOfEntry,
} from '../../../protocol/sync/file-entry.ts';
import { isWithin } from '../../../protocol/sync/tree-path.ts';
import { PNPM_STATE } from '../sent-dependencies.ts';
import { isToolCache, recordOf } from '../tool-caches.ts';
import type { RoundScope } from './carried-products.ts';
import {
  filesOf,
  isEquivalent,
  isFileOrLink,
  isSame,
  pathsWhere,
  seemsTheSame,
  sizeOf,
  withFoldersAbove,
} from './path-states.ts';

/** The reasons of exclusion by which each machine has its own version of a path. */
type Remade = 'cache' | 'dependency';

export const isRemadeByTool = (why: ExclusionReason | null): why is Remade =>
  why === 'cache' || why === 'dependency';

export type WhyLeft =
  /** A scan leaves the path out. */
  | Exclude<ExclusionReason, 'cache'>
  /** It is a build that works only at its own place. */
  | 'unportable'
  | 'over budget'
  /** This disk takes its name for another one. */
  | 'folded'
  /** The round could not place it, and a later one will. */
  | 'postponed'
  | 'unknown';

export interface LeftFiles {
  readonly path: string;
  readonly why: WhyLeft;
  readonly files: number;
  readonly bytes: number;
  /** True if all of these files are known to lie in caches. */
  readonly areCaches?: boolean;
}

interface RulesHere {
  readonly excluded: ReadonlyMap<string, ExclusionReason>;
  leavesOut(path: string, isFolder: boolean): boolean;
}

/** What tells the writes of jobs from older files. */
export interface JobsStart {
  /** When the first of the jobs began, by the tree's clock. */
  readonly sinceUs: number;
  /**
   * What the tree held then. Where that is not known it is empty, so that every file counts as
   * written.
   */
  readonly entries: Entries;
}

/** The path itself or the folder above it that is among these roots. */
export const rootAmong = (
  path: string,
  roots: Pick<ReadonlySet<string>, 'has'>,
): string | undefined => withFoldersAbove(path).find((one) => roots.has(one));

/**
 * Lists, one by one, the files that jobs wrote and that took no part in the round.
 * @param isDealtWith says whether `--out` has seen to a file
 */
export function writtenAndPassedOver(
  scope: RoundScope,
  rules: RulesHere,
  start: JobsStart,
  isDealtWith: (path: string) => boolean,
): LeftFiles[] {
  const { agreed, here, there, unportable } = scope;
  const built =
    unportable.size === 0
      ? []
      : pathsWhere(there, (entry) => unportable.has(ignoredRootOfEntry(entry) ?? ''));
  const overBudget = new Set(scope.overBudget.flatMap(({ paths }) => paths));
  const reasonAt = reasonFinder(scope, rules, overBudget);

  return [...new Set([...scope.passedOver, ...built])].flatMap((path) => {
    const entry = there.get(path);
    if (entry === undefined || !isFileOrLink(entry) || isSame(entry, agreed.get(path))) return [];
    // What exceeds the budget is named after every job, since it decides where the next one runs.
    if (!overBudget.has(path) && !isWritten(path, entry, start)) return [];
    if (looksAlike(entry, here.get(path)) || isDealtWith(path)) return [];
    const reason = reasonAt(path, entry);
    if (reason === null) return [];
    return [{ ...reason, files: 1, bytes: sizeOf(entry), areCaches: isToolCache(path) }];
  });
}

/** Says why a file stayed, and under which path to name it. Null means that nobody misses it. */
type ReasonAt = (path: string, entry: Entry) => Pick<LeftFiles, 'path' | 'why'> | null;

function reasonFinder(
  scope: RoundScope,
  rules: RulesHere,
  overBudget: ReadonlySet<string>,
): ReasonAt {
  const collidingNames = new Set(scope.collidingNames);

  return (path, entry) => {
    if (isWithin(path, scope.jjFolders)) return null;

    const excludedRoot = rootAmong(path, rules.excluded) ?? path;
    const why = rules.excluded.get(excludedRoot);
    if (why !== undefined) return why === 'cache' ? null : { path: excludedRoot, why };

    const build = scope.unportableRootOf(path, entry);
    if (build !== undefined) return { path: build, why: 'unportable' };

    const ignoredRoot = scope.ignoredRootOf(path);
    if (overBudget.has(path)) return { path: ignoredRoot ?? path, why: 'over budget' };

    const collidingName = rootAmong(path, collidingNames);
    if (collidingName !== undefined) return { path: collidingName, why: 'folded' };

    const isToolsOwn = recordOf(path) !== null || path.endsWith(PNPM_STATE);
    if (ignoredRoot !== null && isToolsOwn) return null;

    const isFolder = false;
    return { path, why: rules.leavesOut(path, isFolder) ? 'ignore_file' : 'unknown' };
  };
}

/** Files that take no part in a round are not read, so their size and time have to do. */
export const looksAlike = (one: Entry, other: Entry | undefined): boolean =>
  one.kind === 'file' ? seemsTheSame(one, other) : isEquivalent(one, other);

/**
 * A file that `mv`, `cp -p` or `tar` brought has an old time, but the tree did not have it like
 * that.
 */
export const isWritten = (path: string, entry: Entry, { sinceUs, entries }: JobsStart): boolean =>
  (entry.kind === 'file' && entry.timeUs >= sinceUs) || !looksAlike(entry, entries.get(path));

/** Joins what has the same path, under its first reason. The largest comes first. */
export function summedUp<Left extends Omit<LeftFiles, 'why'>>(all: readonly Left[]): Left[] {
  const sums = new Map<string, Left>();
  for (const left of all) {
    const sum = sums.get(left.path);
    sums.set(left.path, sum ? sumOfTwo(sum, left) : left);
  }
  return [...sums.values()].toSorted((one, other) => other.bytes - one.bytes);
}

const sumOfTwo = <Left extends Omit<LeftFiles, 'why'>>(first: Left, second: Left): Left => ({
  ...first,
  files: first.files + second.files,
  bytes: first.bytes + second.bytes,
  ...(first.areCaches === true && { areCaches: second.areCaches === true }),
});

/**
 * Counts the files there that exceed the budget, by ignored root.
 * @param isTaken says whether `--out` fetched a file
 */
export function overBudgetThere(
  scope: RoundScope,
  isTaken: (path: string) => boolean,
): LeftThere[] {
  const { here, there, agreed, overBudget, ignoredRootOf } = scope;
  const files = filesOf(
    there,
    overBudget.flatMap(({ paths }) => paths),
  );
  const left = files.filter(
    ({ path, entry }) =>
      !isSame(entry, agreed.get(path)) && !seemsTheSame(entry, here.get(path)) && !isTaken(path),
  );
  return summedUp(
    left.map(({ path, entry }) => ({
      path: ignoredRootOf(path) ?? path,
      files: 1,
      bytes: entry.size,
    })),
  );
}
