// Says why a project and a tree may differ in a path. A reason is either a rule that keeps the path
// from travelling, or a change that the next round is going to carry. Anything else has no reason.
import type { DiskState } from '../../../protocol/sync/audit.ts';
import type { Entry, ExclusionReason } from '../../../protocol/sync/file-entry.ts';
import { folderOf, isWithin } from '../../../protocol/sync/tree-path.ts';
import type { RoundScope } from '../round/carried-products.ts';
import { type EndpointName, foldersAbove, isSame } from '../round/path-states.ts';
import { PNPM_STATE } from '../sent-dependencies.ts';
import type { Difference, Explanation } from './differences.ts';

/** What the rounds with a tree believe and intend. An audit holds the disks against it. */
export interface RoundsAccount {
  /** What the next round would work on. */
  readonly scope: RoundScope;
  readonly excludedHere: ReadonlyMap<string, ExclusionReason>;
  readonly excludedThere: ReadonlyMap<string, ExclusionReason>;
  /** Whether the rules here leave out a path that need not exist here. */
  readonly leavesOut: (path: string, isFolder: boolean) => boolean;
  readonly isTemporary: (path: string) => boolean;
  readonly git: GitAccount;
  /** False before the first round with this tree has ended, and after a restore from a backup. */
  readonly hasAgreedState: boolean;
  /** Paths whose agreed state an interrupted round has left unknown. */
  readonly pathsInDoubt: ReadonlySet<string>;
  /** Paths at and below which a round could not bring a change home yet. */
  readonly postponedPaths: ReadonlySet<string>;
  /** A job runs in the tree, or no full round has followed its end. */
  readonly hasUnfinishedJobs: boolean;
}

interface GitAccount {
  /** The folders whose repository would take part in the next round. */
  readonly travelling: ReadonlySet<string>;
  /** The folders for whose repository a state was agreed. */
  readonly agreed: ReadonlySet<string>;
  /** False if the settings leave git out, or if as many clones travel as may. */
  readonly takesMoreClones: boolean;
  /** Whether the `.git` in this folder is a repository that rounds can read. */
  readonly isUsable: (folder: string, side: EndpointName) => boolean;
}

/** @returns a function that gives the reason for a difference, or null if it has none */
export function explainerOf(
  account: RoundsAccount,
): (difference: Difference) => Explanation | null {
  const lastingReasonOf = ruleFinder(account);
  return (difference) => {
    const byRule = lastingReasonOf(difference);
    if (byRule !== null) return byRule;
    if (!account.hasAgreedState || account.pathsInDoubt.has(difference.path))
      return { reason: 'no_agreed_state' };

    const isRepository = [difference.here, difference.there].some(
      (state) => state?.kind === 'repository',
    );
    return isRepository
      ? reasonOfRepository(account, difference)
      : reasonOfChange(account, difference);
  };
}

function ruleFinder(account: RoundsAccount): (difference: Difference) => Explanation | null {
  const { scope } = account;
  const collidingNames = new Set(scope.collidingNames);
  const overBudget = new Map(
    scope.overBudget.flatMap(({ name, paths }) => paths.map((path) => [path, name || path])),
  );

  return ({ path, here, there }) => {
    const excluded = exclusionAround(account, path);
    if (excluded !== null) return excluded;
    if (account.isTemporary(path)) return { reason: 'temporary' };

    const build = unportableBuildAround(scope, path);
    if (build !== undefined) return { reason: 'other_place', folder: build };
    const large = overBudget.get(path);
    if (large !== undefined) return { reason: 'over_budget', folder: large };

    if (isWithin(path, collidingNames)) return { reason: 'same_name' };
    if (scope.records.staysBehind(path) || path.endsWith(PNPM_STATE))
      return { reason: 'tool_record' };
    const isLeftOut = here === undefined && account.leavesOut(path, there?.kind === 'folder');
    return isLeftOut ? { reason: 'ignore_file' } : null;
  };
}

/** The rules here decide for both sides, so their reason comes first. */
function exclusionAround(
  { excludedHere, excludedThere }: RoundsAccount,
  path: string,
): Explanation | null {
  for (const folder of [path, ...foldersAbove(path)].toReversed()) {
    const reason = excludedHere.get(folder) ?? excludedThere.get(folder);
    if (reason !== undefined) return { reason, folder };
  }
  return null;
}

function unportableBuildAround(scope: RoundScope, path: string): string | undefined {
  const entry = scope.there.get(path) ?? scope.here.get(path);
  if (entry !== undefined) return scope.unportableRootOf(path, entry);
  return foldersAbove(path).find((folder) => scope.unportable.has(folder));
}

/** Only one side has a `.git` at this path. */
function reasonOfRepository(account: RoundsAccount, difference: Difference): Explanation | null {
  const { git, hasUnfinishedJobs } = account;
  const folder = folderOf(difference.path);
  const isHere = difference.here !== undefined;
  if (!isHere && hasUnfinishedJobs) return { reason: 'not_home_yet' };
  if (!git.isUsable(folder, isHere ? 'here' : 'there')) return { reason: 'git_stays' };
  if (!isHere && git.travelling.has(folder) && git.agreed.has(folder))
    return { reason: 'changed_here' };
  if (!isHere || !git.travelling.has(folder))
    return mayStay(account, difference) ? { reason: 'git_stays' } : null;
  if (!git.agreed.has(folder)) return { reason: 'changed_here' };
  return hasUnfinishedJobs ? { reason: 'not_home_yet' } : null;
}

/**
 * Whether a `.git` may be missing on the other side for good. That rounds pass a clone over is no
 * reason in itself: git in its folder would act on the repository around it. So one of the rules
 * for clones has to apply.
 */
function mayStay(
  { scope, git, excludedHere, leavesOut }: RoundsAccount,
  { path, there }: Difference,
): boolean {
  const folder = folderOf(path);
  const isClone = folder !== '' && scope.ignoredRootOf(folder) !== null;
  if (!isClone || !git.takesMoreClones || leavesOut(path, true)) return true;
  // The files of such a folder have reasons of their own.
  if (!scope.here.has(folder) || !scope.there.has(folder)) return true;
  if (isWithin(folder, new Set(scope.overBudget.map(({ name }) => name)))) return true;

  const isLinkedWorkTree = there?.kind === 'repository' && !there.isFolder;
  const holdsWithheld = [...excludedHere].some(
    ([one, why]) => why !== 'cache' && one.startsWith(`${folder}/`),
  );
  return isLinkedWorkTree || holdsWithheld;
}

function reasonOfChange(account: RoundsAccount, { path, there }: Difference): Explanation | null {
  const { scope } = account;
  const agreed = scope.agreed.get(path);
  if (isWithin(path, account.postponedPaths)) return { reason: 'postponed' };
  if (!isAsAgreed(there, agreed)) {
    if (account.hasUnfinishedJobs) return { reason: 'not_home_yet' };
    return wasMovedIntoLargeFolder(scope, path) ? { reason: 'over_budget' } : null;
  }
  const isSentNext = scope.changed.has(path) && !isSame(scope.here.get(path), agreed);
  return isSentNext ? { reason: 'changed_here' } : null;
}

/** A round keeps the old name of such a file here, as long as the new one can't come home. */
const wasMovedIntoLargeFolder = (
  { overBudget, agreed, there, changed }: RoundScope,
  path: string,
): boolean => overBudget.length > 0 && agreed.has(path) && !there.has(path) && !changed.has(path);

/** A hash that one of the two lacks can't tell them apart. */
function isAsAgreed(state: DiskState | undefined, agreed: Entry | undefined): boolean {
  if (state === undefined || agreed === undefined) return state === agreed;
  if (agreed.kind === 'link') return state.kind === 'link' && state.target === agreed.target;
  if (agreed.kind === 'folder')
    return state.kind === 'folder' && state.mode === (agreed.mode ?? state.mode);
  if (state.kind !== 'file' || state.size !== agreed.size || state.mode !== agreed.mode)
    return false;
  return state.hash === undefined || agreed.hash === null || state.hash === agreed.hash;
}
