// Compares each repository that travels with its twin in the tree, by asking git on both sides.
import type { ReportedDifference } from '../../protocol/sync/check.ts';
import { gitDeltaSchema, OBJECT_BYTES } from '../../protocol/sync/git-calls.ts';
import { childPath, isWithin } from '../../protocol/sync/tree-path.ts';
import { AgreedStates } from '../repository/agreed-states.ts';
import { ignoreGitOrDiskFailure } from '../repository/failure.ts';
import { listAfresh } from '../repository/fresh-listing.ts';
import { GitLink, LinkLost } from '../repository/git-link.ts';
import { afterOf } from '../repository/git-shelf.ts';
import type { Repository } from '../repository/repository.ts';
import type { RoundSetup } from '../round/situation.ts';
import type { ProjectStore } from '../round/state/project-store.ts';
import type { SyncState } from '../round/state/sync-state.ts';
import type { TreeClient } from '../round/tree-client.ts';
import {
  gitDifferencesOf,
  type ListedRepository,
  type Listings,
  type RepositoryAccount,
} from '../rules/check/git-differences.ts';
import type { RoundsAccount } from '../rules/check/reasons.ts';
import {
  type GitState,
  INDEX,
  isIndex,
  NO_STATE,
  stagesOf,
  withDelta,
} from '../rules/git-state.ts';
import type { RoundRequest } from '../thread/origin-interface.ts';

const NO_PACK_BYTES = 0;

interface ComparedRepositories {
  readonly differences: readonly ReportedDifference[];
  /** The files that git tracks here, except in clones, whose files are all products. */
  readonly tracked: ReadonlySet<string>;
}

/**
 * A repository that only one side has is passed over, since the walks find its `.git`.
 * @throws RoundError if the link is lost
 */
export async function compareRepositories(
  round: RoundSetup,
  account: RoundsAccount,
): Promise<ComparedRepositories> {
  const differences: ReportedDifference[] = [];
  const tracked = new Set<string>();
  for (const folder of account.git.travelling) {
    const repository = round.store.git.repositories.find(folder);
    if (repository === null || !account.git.isUsable(folder, 'there')) continue;

    const found = await readRepository(round, account, folder, repository);
    for (const one of gitDifferencesOf(folder, found)) differences.push(one);

    const isClone = folder !== '' && account.scope.ignoredRootOf(folder) !== null;
    if (isClone || found === null) continue;
    for (const key of found.listings.here.keys())
      if (isIndex(key)) tracked.add(childPath(folder, key.slice(INDEX.length)));
  }
  return { differences, tracked };
}

/** @returns null if git fails on one side */
async function readRepository(
  round: RoundSetup,
  account: RoundsAccount,
  folder: string,
  repository: Repository,
): Promise<ListedRepository | null> {
  try {
    const listings = await listBothSides(round.request, round.tree, folder, repository);
    // This comes second, so that rounds have had the chance to see every change that git has listed.
    return {
      listings,
      account: await accountOfRepository(round.store, round.syncState, account, folder, repository),
    };
  } catch (error) {
    if (error instanceof LinkLost) throw error.cause;
    // A failure of git or of the disk is reported as a difference.
    ignoreGitOrDiskFailure(error);
    return null;
  }
}

async function listBothSides(
  request: RoundRequest,
  tree: TreeClient,
  folder: string,
  repository: Repository,
): Promise<Listings> {
  const link = new GitLink(tree.git, request.nodeName, NO_PACK_BYTES);
  const deltaThere = await link.ask({ kind: 'list', repository: folder }, null, gitDeltaSchema);
  return { here: await listAfresh(repository), there: withDelta(NO_STATE, deltaThere) };
}

async function accountOfRepository(
  store: ProjectStore,
  syncState: SyncState,
  account: RoundsAccount,
  folder: string,
  repository: Repository,
): Promise<RepositoryAccount> {
  const agreedStates = new AgreedStates(syncState.git);
  const agreement = account.hasAgreedState ? agreedStates.all.get(folder) : undefined;
  const { fingerprint, format, state } = await repository.read();
  const heldChanges = store.shelf.all
    .flatMap(([, set]) => set.git)
    .filter(({ change, isApplied }) => !isApplied && change.repository === folder);

  const isPostponed =
    syncState.facts.hasPendingGitChanges || isWithin(folder, account.postponedPaths);
  const isRebasing = repository.scan().busy === 'rebase';
  const whyNotHome = (): RepositoryAccount['whyNotHome'] => {
    if (!account.hasUnfinishedJobs && !isPostponed) return null;
    if (isRebasing) return 'rebase';
    return isPostponed ? 'postponed' : 'not_home_yet';
  };
  return {
    agreed: agreement === undefined ? null : agreedStates.stateOf(folder),
    digits: 2 * OBJECT_BYTES[format],
    isSentNext: fingerprint !== agreement?.here,
    onlyIntended: onlyIntendedIn(state),
    held: heldChanges.flatMap(({ change }) => afterOf(change)),
    whyNotHome: whyNotHome(),
  };
}

function onlyIntendedIn(state: GitState): Set<string> {
  const keys = new Set<string>();
  for (const [key, value] of state)
    if (isIndex(key) && stagesOf(value)[0]?.flags.includes('i') === true) keys.add(key);
  return keys;
}
