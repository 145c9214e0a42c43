// Says why a project and a tree may differ in a path. A reason is either a rule that keeps the path
// from travelling, or a change that the next round is going to carry. Anything else has no reason.
// The engine only claims that a rule applies: `proofs.ts` decides whether it does.
import type { DiskState } from '../../../protocol/sync/check.ts';
import type { Entry, ExclusionReason } from '../../../protocol/sync/file-entry.ts';
import { folderOf, isWithin } from '../../../protocol/sync/tree-path.ts';
import type { RoundScope } from '../round/carried-products.ts';
import { rootAmong } from '../round/left-there.ts';
import { type EndpointName, foldersAbove, isSame, withFoldersAbove } from '../round/path-states.ts';
import { PNPM_STATE } from '../sent-dependencies.ts';
import type { Difference, Explanation, Judgement } from './differences.ts';
import { reasonOfInstall } from './own-installs.ts';
import { type Claim, type Evidence, proverOf } from './proofs.ts';

/** What the rounds with a tree believe and intend. The check holds the disks against it. */
export interface RoundsAccount {
  /** What the next round would work on. */
  readonly scope: RoundScope;
  readonly excludedHere: ReadonlyMap<string, ExclusionReason>;
  readonly excludedThere: ReadonlyMap<string, ExclusionReason>;
  /** Whether the rules here leave out a path that need not exist here. */
  readonly leavesOut: (path: string, isFolder: boolean) => boolean;
  readonly isTemporary: (path: string) => boolean;
  readonly isSamePlace: boolean;
  readonly git: GitAccount;
  /** False before the first round with this tree has ended, and after a restore from a backup. */
  readonly hasAgreedState: boolean;
  /** Paths whose agreed state an interrupted round has left unknown. */
  readonly pathsInDoubt: ReadonlySet<string>;
  /** Paths at and below which a round could not bring a change home yet. */
  readonly postponedPaths: ReadonlySet<string>;
  /** A job runs in the tree, or no full round has followed its end. */
  readonly hasUnfinishedJobs: boolean;
  /** The secrets that were still sent when the last job started, or since. */
  readonly secretsSentSinceStart: ReadonlySet<string>;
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

/** The engine does not say which of its rules would leave out a path that only the tree has. */
const CLAIMS_OF_UNLISTED: readonly Claim[] = [
  { reason: 'ignore_file' },
  { reason: 'cache' },
  { reason: 'dependency' },
];

export function judgeOf(
  account: RoundsAccount,
  evidence: Evidence,
): (difference: Difference) => Judgement {
  const claimsAbout = claimFinder(account);
  const holds = proverOf(evidence);
  const passedOver = new Set(account.scope.passedOver);

  return (difference) => {
    const { path } = difference;
    if (evidence.secretsLeftThere.has(path)) return judgeSecretLeftThere(account, path);

    // No round is going to carry a path that the engine hides, so a false claim is a fault even
    // while jobs run.
    const claims = claimsAbout(difference);
    const proved = claims.find((claim) => holds(claim, path));
    if (proved?.reason === 'dependency')
      return { explanation: { ...proved, reason: reasonOfInstall(path, evidence.installs) } };
    if (proved !== undefined) return { explanation: proved };
    if (claims[0] !== undefined) return { explanation: null, disproved: claims[0] };

    return { explanation: transientReasonOf(account, difference, passedOver) };
  };
}

/** No other rule excuses such a file, not even one that leaves out its folder. */
function judgeSecretLeftThere({ secretsSentSinceStart }: RoundsAccount, path: string): Judgement {
  return secretsSentSinceStart.has(path)
    ? { explanation: { reason: 'withdrawn' } }
    : { explanation: null, disproved: { reason: 'secret' } };
}

function transientReasonOf(
  account: RoundsAccount,
  difference: Difference,
  passedOver: ReadonlySet<string>,
): Explanation | null {
  const { path, here, there } = difference;
  if (!account.hasAgreedState || account.pathsInDoubt.has(path))
    return { reason: 'no_agreed_state' };

  const isRepository = [here, there].some((state) => state?.kind === 'repository');
  if (isRepository) return reasonOfRepository(account, difference);
  return reasonOfChange(account, difference, passedOver.has(path));
}

/** Makes a function that lists all the rules by which the engine passes a path over. */
function claimFinder(account: RoundsAccount): (difference: Difference) => Claim[] {
  const { scope } = account;
  const collidingNames = new Set(scope.collidingNames);
  const overBudget = new Map(
    scope.overBudget.flatMap(({ name, paths }) => paths.map((path) => [path, name || path])),
  );

  return ({ path, here, there }) => {
    const claims = exclusionsAround(account, path);
    const claimFor = (reason: Claim['reason'], folder: string | undefined): void => {
      if (folder !== undefined) claims.push({ reason, folder });
    };

    if (account.isTemporary(path)) claims.push({ reason: 'temporary' });
    claimFor('other_place', unportableBuildAround(scope, path));
    claimFor('over_budget', overBudget.get(path));
    claimFor('same_name', rootAmong(path, collidingNames));
    claimFor('jj_state', rootAmong(path, scope.jjFolders));
    const isPnpmStateOfOtherPlace = !account.isSamePlace && path.endsWith(PNPM_STATE);
    if (isPnpmStateOfOtherPlace || scope.records.staysBehind(path))
      claims.push({ reason: 'tool_record' });
    if (claims.length > 0) return claims;

    const isLeftOut = here === undefined && account.leavesOut(path, there?.kind === 'folder');
    return isLeftOut ? [...CLAIMS_OF_UNLISTED] : [];
  };
}

/** The outermost comes first. The rules here decide for both sides, so they go before the tree's. */
function exclusionsAround({ excludedHere, excludedThere }: RoundsAccount, path: string): Claim[] {
  const claims: Claim[] = [];
  for (const folder of withFoldersAbove(path).toReversed()) {
    for (const reason of [excludedHere.get(folder), excludedThere.get(folder)])
      if (reason !== undefined) claims.push({ reason, folder });
  }
  return claims;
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

  const wasRemovedHere = !isHere && git.travelling.has(folder) && git.agreed.has(folder);
  if (wasRemovedHere) return { reason: 'changed_here' };
  if (!isHere || !git.travelling.has(folder))
    return mayStay(account, difference) ? { reason: 'git_stays' } : null;

  const isNewHere = !git.agreed.has(folder);
  if (isNewHere) return { reason: 'changed_here' };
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
  const asFolder = true;
  if (!isClone || !git.takesMoreClones || leavesOut(path, asFolder)) return true;
  // The files of such a folder have reasons of their own.
  if (!scope.here.has(folder) || !scope.there.has(folder)) return true;
  if (isWithin(folder, new Set(scope.overBudget.map(({ name }) => name)))) return true;

  const isLinkedWorkTree = there?.kind === 'repository' && !there.isFolder;
  const holdsWithheld = [...excludedHere].some(
    ([one, why]) => why !== 'cache' && one.startsWith(`${folder}/`),
  );
  return isLinkedWorkTree || holdsWithheld;
}

/** @param isPassedOver the engine sees the change, and yet the next round would not carry it */
function reasonOfChange(
  account: RoundsAccount,
  { path, here, there }: Difference,
  isPassedOver: boolean,
): Explanation | null {
  const { scope } = account;
  const agreed = scope.agreed.get(path);
  const isPostponed = isWithin(path, account.postponedPaths);
  if (!isAsAgreed(there, agreed)) {
    if (isPostponed) return { reason: 'postponed' };
    // A new folder waits until something in it travels.
    const mayComeHome = !isPassedOver || (here === undefined && there?.kind === 'folder');
    if (account.hasUnfinishedJobs && mayComeHome) return { reason: 'not_home_yet' };
    return wasMovedIntoLargeFolder(scope, path) ? { reason: 'over_budget' } : null;
  }

  // Where a hash is missing, only the time that the scan saw shows a change there.
  if (isPostponed && !isSame(scope.there.get(path), agreed)) return { reason: 'postponed' };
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
