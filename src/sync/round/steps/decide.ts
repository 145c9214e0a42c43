// The second step of a round makes the plan, and fetches all contents that it needs. No file of
// either endpoint changes yet. The rules are in `src/sync/rules/round`; this step does their I/O.
import type { Entries } from '../../../protocol/sync/file-entry.ts';
import { earlyFolders, growsHere, hasScript } from '../../rules/round/early-arrivals.ts';
import type { HeldChanges } from '../../rules/round/held-changes.ts';
import type { PrevailingProducts } from '../../rules/round/job-products.ts';
import { vanishedTexts } from '../../rules/round/merge-kinds.ts';
import {
  type AtomicUnits,
  atomicUnitsOf,
  type EndpointName,
  fileOf,
  filesOf,
  hasSameContent,
  isLog,
  isSame,
  isSource,
  type MaybeEntry,
  pathsWhere,
  type Plan,
  sizeOf,
  withWholeUnits,
} from '../../rules/round/path-states.ts';
import { blockedWhileOpen, notOutward, postponedPaths } from '../../rules/round/postponed.ts';
import type { Loser, Reconciled } from '../../rules/round/reconcile.ts';
import { AS_FOLDER } from '../../scan/scope.ts';
import type { RoundRequest } from '../../thread/origin-interface.ts';
import { Fetcher, type Wanted } from '../contents/fetcher.ts';
import type { Round } from '../running-round.ts';
import { type Compared, isTreeIdle, type RoundSetup, type Situation } from '../situation.ts';
import { findHeldChanges } from '../deciding/hold-changes.ts';
import { reconcileAndMerge } from '../deciding/merge-conflicts.ts';
import { comesAsHardLink } from '../placing/place-there.ts';
import {
  hashRaisedFiles,
  type ProductTimes,
  productTimesOf,
  raiseTimes,
  withPostponedProducts,
} from '../deciding/raise-times.ts';
import type { ProjectStore } from '../state/project-store.ts';
import type { SyncState } from '../state/sync-state.ts';

export interface Decided extends HeldChanges {
  /** What each path is to hold on both endpoints after the round, except the postponed ones. */
  readonly plan: Plan;
  readonly postponed: ReadonlySet<string>;
  /** The files that could not be read as the scans saw them. Another pass may carry them. */
  readonly unsteady: ReadonlySet<string>;
  /** The files that a program has open for writing. */
  readonly open: Readonly<Record<EndpointName, readonly string[]>>;
  /** The versions that lost a conflict, and go on the shelf. */
  readonly losers: readonly Loser[];
  /** The paths at which the plan has the changes of both sides. */
  readonly merged: Pick<ReadonlySet<string>, 'has'>;
  readonly units: AtomicUnits;
  /** The sources that are to be newer than every product, so that they are built again. */
  readonly raisedAboveAllProducts: readonly string[];
  /** Has the contents that were fetched or merged. */
  readonly fetcher: Fetcher;
}

/** The decision while its plan still has the paths that will be postponed. */
interface Draft
  extends Reconciled, Omit<Decided, 'plan' | 'losers' | 'postponed' | 'raisedAboveAllProducts'> {
  readonly losersToShelve: readonly Loser[];
  readonly editedSources: PrevailingProducts['editedSources'];
}

/** @returns the decision, and the situation with the hashes that were found on the way */
export async function decide(
  round: Round,
  situation: Situation,
): Promise<{ situation: Situation; decided: Decided }> {
  const { states } = situation;
  const draft = await draftPlan(round, situation);
  const productTimes = productTimesOf(situation);

  const blocked = blockedPaths(round.request, round.syncState, situation, draft, productTimes);
  const { postponed, unsteady } = await fetchOrPostpone(round.store, situation, draft, blocked);
  const { plan } = draft;
  for (const path of postponed) plan.delete(path);
  const holdReasons = new Map([...draft.holdReasons].filter(([path]) => !postponed.has(path)));

  const raisedAboveAllProducts = raiseTimes(round, situation, plan, {
    ...withPostponedProducts(productTimes, states, postponed),
    held: new Set(holdReasons.keys()),
    stillToRaise: [...round.syncState.timesToRaise.all.keys(), ...draft.editedSources],
  });
  const here = await hashRaisedFiles(round.store, states.here, plan, postponed);

  return {
    situation: { ...situation, states: { ...states, here } },
    decided: {
      ...draft,
      plan,
      holdReasons,
      postponed,
      unsteady,
      losers: draft.losersToShelve,
      raisedAboveAllProducts,
    },
  };
}

async function draftPlan(round: Round, situation: Situation): Promise<Draft> {
  const { states } = situation;
  const units: AtomicUnits = states.there.size === 0 ? new Map() : atomicUnitsOf(states);
  const fetcher = new Fetcher(round, states.here);

  const held = await findHeldChanges(round, situation, units, fetcher);
  const { changedSinceScan, ...reconciled } = await reconcileAndMerge(
    round,
    situation,
    units,
    held,
    fetcher,
  );
  const open = await findOpenFiles(round, situation, units, reconciled.plan);

  return {
    ...held,
    ...reconciled,
    losersToShelve: losersToShelve(reconciled, units),
    unsteady: new Set([...states.unsteady, ...changedSinceScan]),
    open,
    units,
    fetcher,
  };
}

/** Of a build folder that lost, only the files that differ from the winner's go on the shelf. */
function losersToShelve({ plan, losers }: Reconciled, units: AtomicUnits): Loser[] {
  return losers.filter(({ path, entry }) => {
    if (units.get(path)?.kind !== 'build') return true;
    return plan.has(path) && !hasSameContent(entry, plan.get(path));
  });
}

/** Asks each endpoint which of the files that the plan touches are open for writing. */
async function findOpenFiles(
  { request, store, tree, syncState }: RoundSetup,
  situation: Situation,
  units: AtomicUnits,
  plan: Plan,
): Promise<Decided['open']> {
  const { states } = situation;
  // An outward round writes only logs here. In the tree it writes only files that are unchanged.
  const isOutward = request.kind === 'outward';
  const mattersHere = (planned: MaybeEntry, path: string): boolean =>
    !hasSameContent(planned, states.here.get(path)) && (!isOutward || isLog(path));
  const mattersThere = (_: MaybeEntry, path: string): boolean => {
    const entryThere = states.there.get(path);
    const hasNothingToOpen = entryThere === undefined && !units.has(path);
    if (hasNothingToOpen) return false;
    // An open file there matters in both directions: it may be replaced, or come home half written.
    if (hasSameContent(states.here.get(path), entryThere)) return false;
    return !isOutward || isSame(entryThere, states.agreed.get(path));
  };
  const filesWithUnits = (entries: Entries, paths: readonly string[]): string[] =>
    [...withWholeUnits(paths, units)].filter((path) => entries.get(path)?.kind === 'file');

  // A process may outlive its job. So even a tree without jobs is asked if the round is thorough
  // (as after a job's end), or if some of its changes have not been copied back yet.
  const mayHaveWritersThere =
    !isTreeIdle(situation) || request.isThorough || syncState.pending.all.size > 0;
  // The local check blocks this thread, so the call to the tree has to be sent first.
  const [openThere, openHere] = await Promise.all([
    tree.beingWritten(
      mayHaveWritersThere ? filesWithUnits(states.there, pathsWhere(plan, mattersThere)) : [],
    ),
    store.endpoint.beingWritten(filesWithUnits(states.here, pathsWhere(plan, mattersHere))),
  ]);
  return { here: openHere, there: openThere };
}

/** The paths that can't be placed now, since they are in use or need a full round. */
function blockedPaths(
  request: RoundRequest,
  syncState: SyncState,
  { states, scans, jobs }: Situation,
  draft: Draft,
  { newestUnsyncedUs }: ProductTimes,
): string[] {
  const isNewOrGrownThere = (path: string): boolean =>
    states.grewThere.has(path) ||
    (!states.agreed.has(path) && states.there.get(path)?.kind === 'file');
  const hasGrown = (path: string): boolean =>
    isNewOrGrownThere(path) && (isSource(states, path) || growsHere(states, jobs, path));
  const inUse = blockedWhileOpen(states, draft, draft.units, draft.open, hasGrown);
  if (request.kind !== 'outward') return inUse;

  const isBuildingThere = newestUnsyncedUs.there > syncState.facts.lastFullScanMs * 1000;
  const isIgnoredHere = (folder: string): boolean =>
    scans.here.ignoredRootOf(folder, AS_FOLDER) !== null;
  // A check or build may run again here, and must then find the project as it was.
  const folders = hasScript(jobs) ? earlyFolders(states, draft.plan, isIgnoredHere) : [];
  return [
    ...notOutward(states, draft, isBuildingThere, hasGrown, folders),
    ...possibleBases(states, draft),
    ...inUse,
  ];
}

/**
 * Files that both sides have deleted, or perhaps moved. They stay in the agreed state until a full
 * round, which may need one as the base for merging a conflict at the new path.
 */
function possibleBases(states: Compared, { losers }: Reconciled): string[] {
  const hasConflictAtNewPath = losers.some(({ path }) => !states.agreed.has(path));
  if (!hasConflictAtNewPath) return [];
  return vanishedTexts(states).filter((path) => !states.here.has(path) && !states.there.has(path));
}

/**
 * Fetches the contents that this round needs. A file that can't be fetched counts as unsteady. The
 * blocked and the unsteady paths are postponed, with all that depend on them.
 */
async function fetchOrPostpone(
  store: ProjectStore,
  situation: Situation,
  draft: Draft,
  blocked: readonly string[],
): Promise<{ postponed: Set<string>; unsteady: Set<string> }> {
  const { states } = situation;
  const postponedBy = (unsteady: ReadonlySet<string>): Set<string> =>
    postponedPaths(states, draft, draft.units, [...blocked, ...unsteady], draft.open.there);

  const postponedAnyway = postponedBy(draft.unsteady);
  const wanted = filesToFetch(store, situation, draft).filter(
    ({ path }) => !postponedAnyway.has(path),
  );
  const unfetched = await draft.fetcher.fetch(wanted);

  const unsteady = new Set([...draft.unsteady, ...unfetched]);
  return { postponed: postponedBy(unsteady), unsteady };
}

/** The files there that go on the shelf, and those that come home with new content. */
function filesToFetch(store: ProjectStore, situation: Situation, draft: Draft): Wanted[] {
  const { here, there } = situation.states;
  const { plan } = draft;
  const lostThere = draft.losersToShelve.filter(({ side }) => side === 'there');
  const toShelve = filesOf(there, [
    ...draft.holdReasons.keys(),
    ...lostThere.map(({ path }) => path),
  ]);
  const wanted = new Map<string, Wanted>(toShelve.map((file) => [file.path, file]));

  const openThere = new Set(draft.open.there);
  const takenFromThere = pathsWhere(
    plan,
    (planned, path) => planned?.kind === 'file' && hasSameContent(planned, there.get(path)),
  );
  for (const file of filesOf(there, takenFromThere)) {
    const { path, entry } = file;
    if (wanted.has(path)) continue;
    if (hasSameContent(entry, here.get(path)) || comesAsHardLink(entry, plan, here)) continue;

    const appends = canAppendHere(store, situation, path, openThere);
    wanted.set(path, appends ? { ...file, offset: sizeOf(here.get(path)) } : file);
  }
  return [...wanted.values()];
}

/** Whether it is enough to fetch the new end of a file, and to append that in place. */
function canAppendHere(
  store: ProjectStore,
  { states, jobs }: Situation,
  path: string,
  openThere: ReadonlySet<string>,
): boolean {
  const fileHere = fileOf(states.here.get(path));
  if (fileHere === undefined || !states.grewThere.has(path)) return false;
  if (fileHere.hash === null || !hasSameContent(fileHere, states.agreed.get(path))) return false;

  const isOpenSource = isSource(states, path) && openThere.has(path);
  if (!isOpenSource && !growsHere(states, jobs, path)) return false;
  // The earlier content of a source must be kept, for `undo`.
  if (isSource(states, path) && !store.contents.has(fileHere.hash)) return false;

  // Appending would also change a hard link to the file, which may be a path that needs the user's
  // consent.
  const isHardLinked =
    fileHere.twin !== undefined ||
    [...states.here.values()].some((entry) => fileOf(entry)?.twin === path);
  return !isHardLinked;
}
