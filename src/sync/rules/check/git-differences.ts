// Finds the refs, HEAD and index entries in which a repository differs between a project and a
// tree, and says why each may. They are reported under the names of git's files for them.
import { textOfBytes } from '../../../util/index.ts';
import type { DifferenceReason, ReportedDifference } from '../../../protocol/sync/check.ts';
import { childPath } from '../../../protocol/sync/tree-path.ts';
import {
  deltaOf,
  type GitDelta,
  type GitState,
  isAcceptable,
  isIndex,
  isRef,
  onlyGoesThere,
  stagesOf,
  stashIdsOf,
  SYMBOLIC,
} from '../git-state.ts';
import { sideOf } from './differences.ts';

export interface Listings {
  readonly here: GitState;
  readonly there: GitState;
}

export interface ListedRepository {
  readonly listings: Listings;
  readonly account: RepositoryAccount;
}

export interface RepositoryAccount {
  /** Null if nothing was agreed, or if that is in doubt. */
  readonly agreed: GitState | null;
  /** How many digits the name of an object has. */
  readonly digits: number;
  /** The repository here has changed since it was last sent, so the next round compares it. */
  readonly isSentNext: boolean;
  /** The keys of the index here that `git add -N` has made. Git takes one only with its file. */
  readonly onlyIntended: ReadonlySet<string>;
  /** The values from the node that wait on the shelf. */
  readonly held: GitDelta;
  /** Why a change there need not be here; null if every change of a job has been dealt with. */
  readonly whyNotHome: 'not_home_yet' | 'postponed' | 'rebase' | null;
}

/**
 * The entries of the index that differ for one reason are one difference.
 * @param listed is null if git has failed on one side
 */
export function gitDifferencesOf(
  folder: string,
  listed: ListedRepository | null,
): ReportedDifference[] {
  const dotGit = textOfBytes(childPath(folder, '.git'));
  if (listed === null) return [{ ...NO_FILES, path: dotGit, side: 'both', reason: 'unreadable' }];

  const { listings, account } = listed;
  const here = comparablePart(listings.here);
  const there = comparablePart(listings.there);
  const reasonOf = reasonFinder(account);
  const differences = new Map<string, ReportedDifference>();
  for (const [key, valueThere] of deltaOf(here, there)) {
    const path = `${dotGit}/${textOfBytes(fileOfKey(key))}`;
    const reason = reasonOf(key, valueThere);
    const side = isIndex(key) ? 'both' : sideOf(here.has(key), valueThere !== null);
    differences.set(`${path}\0${reason}`, { path, side, ...NO_FILES, reason });
  }
  return [...differences.keys()].toSorted().flatMap((name) => differences.get(name) ?? []);
}

const NO_FILES = { files: 0, bytes: 0 } as const;

function fileOfKey(key: string): string {
  if (isIndex(key)) return 'index';
  return key === 'stash' ? 'refs/stash' : key;
}

function reasonFinder(
  account: RepositoryAccount,
): (key: string, valueThere: string | null) => DifferenceReason | null {
  if (account.agreed === null) return () => 'no_agreed_state';
  const agreed = comparablePart(account.agreed);
  const held = new Set(
    account.held.map(([key, value]) => `${key}\0${value && comparableValue(key, value)}`),
  );

  return (key, valueThere) => {
    const hasChangedThere = valueThere !== (agreed.get(key) ?? null);
    if (hasChangedThere)
      return mayComeHome(key, valueThere, account.digits) ? account.whyNotHome : 'never_travels';

    if (account.isSentNext) return held.has(`${key}\0${valueThere}`) ? 'held' : 'changed_here';
    return account.onlyIntended.has(key) ? 'never_travels' : null;
  };
}

const mayComeHome = (key: string, value: string | null, digits: number): boolean =>
  key === 'stash' || (!onlyGoesThere(key) && isAcceptable(key, value, digits));

/** Reduces a state to what git's own listing has. That lacks a symbolic ref without a target. */
function comparablePart(state: GitState): GitState {
  const isDangling = (value: string): boolean =>
    value.startsWith(SYMBOLIC) && !state.has(value.slice(SYMBOLIC.length));
  const isListed = (key: string, value: string): boolean => {
    if (key === 'stash') return value !== '';
    return isRef(key) ? !isDangling(value) : key === 'HEAD' || isIndex(key);
  };

  const part = new Map<string, string>();
  for (const [key, value] of state)
    if (isListed(key, value)) part.set(key, comparableValue(key, value));
  return part;
}

/**
 * Drops the flags of index entries: in a sparse checkout, git shows them according to the files
 * that it finds. Of stashes, only the commits are compared.
 */
function comparableValue(key: string, value: string): string {
  if (key === 'stash') return stashIdsOf(value).join('\n');
  if (!isIndex(key)) return value;
  return stagesOf(value)
    .map(({ mode, id, stage }) => `${mode} ${id} ${stage} `)
    .join(',');
}
