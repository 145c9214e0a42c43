// Gathers the facts by which `src/sync/rules/round/held-changes.ts` decides which changes of the
// tree wait on the shelf.
import { isProtected } from '../../../protocol/sync/tree-path.ts';
import { bytesOfText, sumOf } from '../../../util/index.ts';
import { isLfsPointer, lfsMatcher, mayBeLfsPointer } from '../../git/filters.ts';
import {
  changedThere,
  heldChanges,
  type HeldChanges,
  type HoldReason,
  type HoldRules,
  needsWarning,
} from '../../rules/round/held-changes.ts';
import { targetsOfProtectedLinks } from '../../rules/round/runs-things.ts';
import {
  type AtomicUnits,
  fileOf,
  filesOf,
  type MaybeEntry,
} from '../../rules/round/path-states.ts';
import type { ScanHere } from '../../scan/scan-types.ts';
import type { Fetcher } from '../contents/fetcher.ts';
import { type Compared, firstStartMs, type RoundSetup, type Situation } from '../situation.ts';
import type { ProjectStore } from '../state/project-store.ts';
import type { SyncState } from '../state/sync-state.ts';
import { checkContents } from './check-contents.ts';
import { findMovedAway } from './moved-away.ts';
import { findUnfitInstalls } from './unfit-installs.ts';

export async function findHeldChanges(
  round: RoundSetup,
  situation: Situation,
  units: AtomicUnits,
  fetcher: Fetcher,
): Promise<HeldChanges> {
  const { states } = situation;
  if (changedThere(states).length === 0) return { holdReasons: new Map(), deleted: [] };

  const rules = {
    ...(await gatherHoldRules(round.store, round.syncState, situation)),
    ...(await checkContents(round.request, round.store, situation, fetcher)),
    units,
    lostByLfs: await lostByLfs(round.store, states, fetcher),
    movedAway: await findMovedAway(round, situation),
    unfitInstalls: await findUnfitInstalls(round, situation),
  };
  const held = heldChanges(states, rules);

  // A dangerous change may be no more than the checkout of one of the user's commits.
  const dangerous = new Map(
    [...held.holdReasons].filter(([, why]) => needsWarning(why) || why === 'lfs'),
  );
  if (dangerous.size === 0) return held;

  const committed = await committedByUser(round.store, situation, dangerous);
  return heldChanges(states, { ...rules, committed });
}

/**
 * Finds the held paths whose version there is in a commit of the user. A commit that an earlier job
 * brought home does not count as the user's, or it could approve a dangerous file.
 */
function committedByUser(
  store: ProjectStore,
  { states, jobs, git }: Situation,
  held: ReadonlyMap<string, HoldReason>,
): Promise<ReadonlySet<string>> {
  // For most reasons, only the commits since the start of this round's jobs are distrusted.
  const distrustsAllJobs = [...held.values()].some(
    (why) => why === 'runs things' || why === 'sends more',
  );
  const distrustedSets = store.shelf.all.filter(
    ([, { atMs }]) => distrustsAllJobs || atMs > firstStartMs(jobs),
  );
  const gitChangesOfJobs = distrustedSets
    .flatMap(([, set]) => set.git)
    .filter(({ isApplied }) => isApplied)
    .map(({ change }) => change);

  const versionsThere = new Map([...held.keys()].map((path) => [path, states.there.get(path)]));
  return git.matchingUserCommits(versionsThere, gitChangesOfJobs);
}

/**
 * Finds git-lfs files that have content here, but that the node turned into pointers or deleted
 * (not just moved).
 */
async function lostByLfs(
  store: ProjectStore,
  states: Compared,
  fetcher: Fetcher,
): Promise<Set<string>> {
  const { here, there } = states;
  const isLikePointer = (entry: MaybeEntry): boolean =>
    entry?.kind === 'file' && mayBeLfsPointer(entry.size);
  const changesThere = changedThere(states);
  const isInLfs = lfsMatcher(bytesOfText(store.project.root));

  const suspects = changesThere
    .filter((path) => fileOf(here.get(path)) !== undefined && states.ignoredRootOf(path) === null)
    .filter((path) => (!there.has(path) || isLikePointer(there.get(path))) && isInLfs(path));
  if (suspects.length === 0) return new Set();

  await fetcher.fetch(filesOf(there, suspects));
  const newHashesThere = new Set(changesThere.map((path) => fileOf(there.get(path))?.hash));
  const wasMovedThere = (path: string): boolean => {
    const agreedHash = fileOf(states.agreed.get(path))?.hash ?? null;
    return agreedHash !== null && newHashesThere.has(agreedHash);
  };
  const isLost = (path: string): boolean =>
    there.has(path) ? isLfsPointer(fetcher.bytesOf(path)) : !wasMovedThere(path);
  return new Set(suspects.filter(isLost));
}

/** Gathers the facts for which no file of the tree has to be read. */
export async function gatherHoldRules(
  store: ProjectStore,
  syncState: SyncState,
  { states, jobs, scans, reasonToHoldAll, isOnOtherBranch }: Situation,
): Promise<HoldRules> {
  const root = bytesOfText(store.project.root);
  const startMs = firstStartMs(jobs);
  const deletionsSinceStart = syncState.facts.deletions.filter(({ atMs }) => atMs > startMs);

  return {
    reasonToHoldAll,
    isOnOtherBranch,
    isInDoubt: states.isInDoubt,
    root,
    units: new Map(),
    pending: new Set([...syncState.pending.all.keys(), ...overlookedChanges(syncState, states)]),
    pathsThatRun: await findPathsThatRun(store, scans.here, root),
    named: new Set(jobs.flatMap(({ named }) => named)),
    removed: new Set(jobs.flatMap(({ removed }) => removed)),
    deletedBefore: sumOf(deletionsSinceStart, ({ count }) => count),
    isOfJobs: (path) => (store.provenance.get(path)?.atMs ?? 0) > startMs,
  };
}

/**
 * Finds the changed files there that are no newer than the last full round. If that round trusted
 * the file watcher, it may have missed them, as after a write by `mmap`.
 */
function overlookedChanges({ facts }: SyncState, { changed, there }: Compared): string[] {
  if (!facts.mayHaveMissedChanges) return [];

  const lastScanUs = facts.lastFullScanMs * 1000;
  return [...changed].filter((path) => {
    const file = fileOf(there.get(path));
    return file !== undefined && file.timeUs <= lastScanUs;
  });
}

/** The paths whose content may be run here: what git runs, and where protected links lead. */
export async function findPathsThatRun(
  store: ProjectStore,
  here: ScanHere,
  root: string,
): Promise<Set<string>> {
  // Protected links count even if the scan leaves them out.
  const unlisted = await store.endpoint.entriesAt(
    [...here.excluded.keys()].filter((path) => isProtected(path)),
  );
  const entries = unlisted.size === 0 ? here.entries : new Map([...here.entries, ...unlisted]);

  const projectRoot = '';
  // Hooks count even if their repository does not travel.
  const repositories = [
    projectRoot,
    ...here.foldersWithGit,
    ...here.treeRules.repositories.map(({ folder }) => folder),
  ];
  const runByGit = await store.git.pathsThatRun(repositories);

  return new Set([...runByGit, ...targetsOfProtectedLinks(entries, root)]);
}
