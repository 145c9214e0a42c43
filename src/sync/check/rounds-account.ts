// Asks the engine of rounds what it believes of a project and a tree, and what its next round would
// carry. The rest of the check holds that against the disks.
import { isTemporary } from '../files/byte-files.ts';
import type { RoundsAccount } from '../rules/check/reasons.ts';
import { CLONES_MAX, repositoriesOfRound } from '../round/comparing/clones.ts';
import type { RoundSetup, Scans } from '../round/situation.ts';
import { scopeOfScans } from '../round/comparing/differences.ts';
import { scanBoth } from '../round/comparing/scan-both.ts';

interface Account {
  readonly account: RoundsAccount;
  readonly scans: Scans;
}

/**
 * Takes the first step of a round and no further one, which is as safe as any interrupted round.
 * @throws RoundError
 */
export async function accountOfRounds(round: RoundSetup): Promise<Account> {
  const { request, store, syncState } = round;
  const scans = await scanBoth(round);
  const { here, there } = scans;

  const { identities, isRestored, mayHaveMissedChanges } = syncState.facts;
  const postponedPaths = new Set(syncState.pending.all.keys());
  // A tree also stays unsettled while a change is postponed, and that must not excuse every other
  // path.
  const hasUnknownJobs =
    there.running.length > 0 || (there.isUnsettled && postponedPaths.size === 0);

  const scope = scopeOfScans(request, syncState, scans);
  const { clones } = await repositoriesOfRound(round, scans, scope);

  const account: RoundsAccount = {
    scope,
    excludedHere: here.excluded,
    excludedThere: there.excluded,
    leavesOut: (path, isFolder) => here.leavesOut(path, isFolder),
    isTemporary,
    isSamePlace: request.isSamePlace,
    git: {
      travelling: new Set([...here.repositories, ...clones]),
      agreed: new Set(syncState.repositories),
      takesMoreClones: here.treeRules.git && clones.size < CLONES_MAX,
      isUsable: (folder, side) =>
        side === 'here'
          ? store.git.repositories.find(folder) !== null
          : folder in scans.allFingerprintsThere,
    },
    hasAgreedState: identities?.there === there.identity && isRestored !== true,
    pathsInDoubt: new Set(syncState.pathsInDoubt.all.keys()),
    postponedPaths,
    hasUnfinishedJobs: request.jobs.length > 0 || mayHaveMissedChanges || hasUnknownJobs,
    secretsSentSinceStart: new Set(syncState.facts.secretsForAudit?.sinceLastStart),
  };
  return { account, scans };
}
