// The fourth and the sixth step of a round. Git's objects travel before the files are placed, and
// its refs and index move afterwards.
import { removeIfEmpty } from '../../endpoint/only-copy.ts';
import { GitRound } from '../../repository/git-round.ts';
import type { HoldReason } from '../../rules/round/held-changes.ts';
import { isDeletedBy, type Plan, withFoldersAbove } from '../../rules/round/path-states.ts';
import type { Round } from '../running-round.ts';
import { type Situation, withheldIn } from '../situation.ts';
import { RoundError } from '../tree-client.ts';
import type { Decided } from './decide.ts';

/**
 * Reads the repositories of both endpoints.
 * @param whyHeld the reason under which git's changes go on the shelf, should they be held
 */
export function openGit(
  round: Round,
  { scans, states, repositories }: Pick<Situation, 'scans' | 'states' | 'repositories'>,
  whyHeld: HoldReason,
): Promise<GitRound> {
  const { request, store, syncState, tree, report, shelfWriter } = round;
  const treeHasNothingToKeep = states.lacksAgreedState && !scans.there.isUnsettled;

  return GitRound.open({
    here: store.git,
    there: tree.git,
    fingerprints: repositories.fingerprints,
    // A clone in the tree may have commits that were never copied back, even if all else was.
    clones: { folders: repositories.clones, mode: request.kind },
    skipped: repositories.skippedClones,
    agreed: syncState.git,
    nodeName: request.nodeName,
    mode: treeHasNothingToKeep ? 'overwrite' : request.kind,
    bytesMax: request.bytesMax,
    notify: report.notify,
    withheld: () => withheldIn(scans.here, syncState.agreed.all),
    mayBeSecret: (path) => scans.here.mayBeSecret(path),
    shelve: (change, why) => {
      const reason = why === 'held' ? whyHeld : why;
      return shelfWriter.addGit(reason ?? 'came home', change);
    },
  });
}

export async function bringGitObjects(round: Round, situation: Situation): Promise<void> {
  const { git, reasonToHoldAll, isOnOtherBranch } = situation;
  const isHeld = areGitChangesHeld(round, situation);
  const areProductsHeld = isHeld && reasonToHoldAll !== 'cut off';
  await git.beforePlacing({ isHeld, areProductsHeld, isOnOtherBranch });

  // The tree must keep the files of its commits until those commits are in their branch here.
  if (isOnOtherBranch && reasonToHoldAll === null && git.hasCommitsThere)
    throw new RoundError('locked', git.whyChangesStayedThere);
}

function areGitChangesHeld({ syncState }: Round, { reasonToHoldAll }: Situation): boolean {
  if (reasonToHoldAll === null) return false;
  if (reasonToHoldAll === 'restored' || reasonToHoldAll === 'rebase') return true;
  // Commits that an earlier round failed to copy back are not held because of this round's jobs.
  return !syncState.facts.hasPendingGitChanges;
}

export async function moveGitRefs(
  round: Round,
  { git, scans, repositories }: Situation,
  { plan }: Decided,
): Promise<{ isGitSettled: boolean }> {
  const { isSettled, hasMovedHere } = await git.afterPlacing((folder) => isDeletedBy(plan, folder));
  if (hasMovedHere) round.report.returned.add('.git');

  await removeEmptiedFolders(round, [...scans.here.repositories, ...repositories.clones], plan);
  return { isGitSettled: isSettled };
}

/** The folder of a deleted repository can be removed only once its `.git` is gone. */
async function removeEmptiedFolders(
  { store }: Round,
  repositories: readonly string[],
  plan: Plan,
): Promise<void> {
  const folders = repositories.flatMap(withFoldersAbove);
  const deleted = folders.filter((folder) => isDeletedBy(plan, folder));
  if (deleted.length > 0) await removeIfEmpty(store.endpoint, deleted);
}
