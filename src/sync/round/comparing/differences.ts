// Finds the paths at which the scans differ from the agreed state. Where that state is missing or
// can't be trusted, it is mended first.
import { type Entries, ignoredRootOfEntry } from '../../../protocol/sync/file-entry.ts';
import { isWithin } from '../../../protocol/sync/tree-path.ts';
import { NO_BYTES } from '../../endpoint/call-frame.ts';
import { hashOf } from '../../files/file-content.ts';
import { withChanges } from '../../rules/related-maps.ts';
import {
  type Budget,
  type RoundScope,
  type ScannedProject,
  scopeOf,
} from '../../rules/round/carried-products.ts';
import {
  type EndpointName,
  fileOf,
  filesOf,
  foldersAboveAll,
  isSame,
  isSource,
} from '../../rules/round/path-states.ts';
import type { ScanHere } from '../../scan/scan-types.ts';
import type { RoundRequest } from '../../thread/origin-interface.ts';
import { type Compared, firstStartMs, type RoundSetup, type Scans } from '../situation.ts';
import type { SyncState } from '../state/sync-state.ts';
import type { ScanThere } from '../tree-client.ts';
import { hashChanges, type HashedEndpoint } from './hash-changes.ts';
import { planLoan } from './lent-builds.ts';
import { wantedProductMatcher } from './wanted-products.ts';

/** The mode of a secret in a tree: only its owner may read it. */
export const SECRET_MODE = 0o600;

const ZERO_BUDGET: Budget = { bytesMax: 0, filesMax: 0 };

/** The `bytesMax` of a budget whose limit the user has lifted. */
const UNLIMITED_BYTES = Number.MAX_SAFE_INTEGER;

/** Storing this removes a path from the agreed state. */
const NOT_AGREED = null;

export async function compareAndMendAgreedState(
  round: RoundSetup,
  scans: Scans,
): Promise<Compared> {
  const { request, syncState } = round;
  const lacksAgreedState =
    request.kind === 'overwrite' || syncState.facts.identities?.there !== scans.there.identity;
  if (lacksAgreedState) resetAgreedState(request, syncState, scans);
  const isInDoubt = snapshotOfDoubts(request, syncState);
  agreeOnEmptyFilesInDoubt(syncState, scans.there);

  const usualScope = scopeOfScans(request, syncState, scans);
  if (lacksAgreedState) forgetUnportableBuilds(syncState, usualScope);
  const loan = await planLoan(round, scans, usualScope);
  const scope = loan
    ? { ...usualScope, changed: new Set([...usualScope.changed, ...loan.toSend]) }
    : usualScope;

  const hashed = await hashChanges(round, scope, scans.here);
  const { changed, unsteady } = recheckChangesAndMend(
    syncState,
    { ...scope, lacksAgreedState, isInDoubt },
    hashed,
  );
  const compared: Compared = {
    ...scope,
    here: hashed.here.entries,
    there: hashed.there.entries,
    grewHere: hashed.here.grew,
    grewThere: hashed.there.grew,
    changed,
    lacksAgreedState,
    unsteady,
    isInDoubt,
    loan,
  };

  // The version there counts as agreed, so the one here is sent like any edit.
  const leftByNode = leftOverLinks(scans.there, changed);
  for (const path of [...(loan?.toSend ?? []), ...changedInJjFolders(compared), ...leftByNode]) {
    syncState.agreed.set(path, compared.there.get(path) ?? NOT_AGREED);
    for (const { grew } of [hashed.here, hashed.there]) grew.delete(path);
  }
  for (const path of changedByInstall(request, syncState, scans, compared)) {
    if (request.followsInstall) {
      // The install has ended. Its version counts as agreed, so the one here is sent like any edit.
      syncState.agreed.set(path, compared.there.get(path) ?? NOT_AGREED);
    } else {
      // The install may still run, so the path is left to the round that follows it.
      changed.delete(path);
    }
    for (const paths of [unsteady, hashed.here.grew, hashed.there.grew]) paths.delete(path);
  }
  return compared;
}

/** The node's own links, with their folders. They count as changed once their work trees are gone here. */
function leftOverLinks({ ownLinks }: ScanThere, changed: ReadonlySet<string>): string[] {
  const links = ownLinks.filter((path) => changed.has(path));
  return [...links, ...foldersAboveAll(links)].filter((path) => changed.has(path));
}

/** Those over the budget are among them, or a later round would try to bring them home. */
function changedInJjFolders({ jjFolders, changed, overBudget }: Compared): string[] {
  if (jjFolders.size === 0) return [];
  const differing = [...changed, ...overBudget.flatMap(({ paths }) => paths)];
  return differing.filter((path) => isWithin(path, jjFolders));
}

/**
 * Starts an agreed state from the tree's files, so that the project's versions replace them. Files
 * that jobs changed are left out of it, so that they count as new in the tree.
 */
function resetAgreedState(
  request: RoundRequest,
  syncState: SyncState,
  { here, there }: Scans,
): void {
  const keepsChangesThere = request.kind !== 'overwrite';
  const bothIdentities = `${here.identity} ${there.identity}`;

  // If a first round was interrupted, the paths that it had placed stay agreed.
  const isResumed = keepsChangesThere && syncState.facts.unfinishedFirstRound === bothIdentities;
  const placedEarlier = new Map(isResumed ? syncState.agreed.all : []);
  syncState.startAnew();
  syncState.update({ unfinishedFirstRound: bothIdentities });

  const changedByJobs = new Set(keepsChangesThere ? there.newer : []);
  // The origin remembers of which ignored folders the tree has the newest version.
  const foldersNewerThere = new Set(keepsChangesThere ? request.foldersNewerThere : []);

  for (const folder of foldersNewerThere) syncState.pending.set(folder, true);
  for (const [path, entry] of there.entries) {
    const isNewerThere = changedByJobs.has(path) || isWithin(path, foldersNewerThere);
    const agreed = isNewerThere ? placedEarlier.get(path) : entry;
    syncState.agreed.set(path, agreed ?? NOT_AGREED);
  }
  syncState.flush();
}

/**
 * Returns a test of whether a path is in doubt now. What the pass stores later does not alter it.
 */
function snapshotOfDoubts(request: RoundRequest, syncState: SyncState): Compared['isInDoubt'] {
  if (request.kind === 'overwrite') return () => false;
  if (syncState.facts.isRestored === true) return () => true;

  const pathsInDoubt = new Set(syncState.pathsInDoubt.all.keys());
  return (path) => pathsInDoubt.has(path);
}

/** A node that dies while it writes a file may leave it empty. That is no version worth keeping. */
function agreeOnEmptyFilesInDoubt(syncState: SyncState, there: ScanThere): void {
  for (const path of syncState.pathsInDoubt.all.keys()) {
    const entry = fileOf(there.entries.get(path));
    if (entry?.size === 0) syncState.agreed.set(path, { ...entry, hash: hashOf(NO_BYTES) });
  }
}

/** A build that can't travel did not come from here, although a new agreed state assumes so. */
function forgetUnportableBuilds(syncState: SyncState, { there, unportable }: RoundScope): void {
  if (unportable.size === 0) return;
  for (const [path, entry] of there) {
    if (unportable.has(ignoredRootOfEntry(entry) ?? '')) syncState.agreed.delete(path);
  }
}

/** Finds the paths that may take part in a round. It reads no file, and changes nothing. */
export function scopeOfScans(
  request: RoundRequest,
  syncState: SyncState,
  scans: Scans,
): RoundScope {
  const project = scannedProjectOf(scans.here);
  const budget = budgetForProducts(request, scans);
  const followsBuild = budget !== null && request.jobs.some(({ awaitsProducts }) => awaitsProducts);
  // A first copy has no job. Under a running one, jj may be amid an operation.
  const sendsJj =
    request.starting.length > 0 || request.jobs.length + scans.there.running.length === 0;
  const isWanted = wantedProductMatcher(request, syncState, scans);
  const rules = { isSamePlace: request.isSamePlace, budget, followsBuild, isWanted, sendsJj };

  // A clone that a job has made needs its folder here, even if it has no file yet.
  const repositories = [...scans.there.repositories, ...Object.keys(scans.allFingerprintsThere)];
  return scopeOf(syncState.agreed.all, project, { ...scans.there, repositories }, rules);
}

/**
 * While the clocks are apart, products travel only if the user has lifted their limit.
 * @returns null if the request lets no ignored file travel at all, as with `--clean`
 */
export function budgetForProducts({ budget }: RoundRequest, { skewMs }: Scans): Budget | null {
  if (budget === null) return null;

  const areClocksApart = skewMs !== 0;
  const isUnlimited = budget.bytesMax === UNLIMITED_BYTES;
  return areClocksApart && !isUnlimited ? ZERO_BUDGET : budget;
}

function scannedProjectOf(scan: ScanHere): ScannedProject {
  return {
    entries: withPrivateSecrets(scan),
    excluded: scan.excluded,
    repositories: scan.repositories,
    foldsNames: scan.foldsNames,
    ignoredRootOf: scan.ignoredRootOf.bind(scan),
    leavesOut: scan.leavesOut.bind(scan),
    isDependencyFolder: scan.isDependencyFolder.bind(scan),
  };
}

/** Gives secrets the mode that they get there, where only their owner may read them. */
function withPrivateSecrets({ entries, secrets }: ScanHere): Entries {
  if (secrets.size === 0) return entries;
  return withChanges(
    entries,
    filesOf(entries, secrets).map(({ path, entry }) => [path, { ...entry, mode: SECRET_MODE }]),
  );
}

/**
 * Finds the paths that still differ now that their hashes are known, and mends their agreed state.
 */
function recheckChangesAndMend(
  syncState: SyncState,
  scope: RoundScope & Pick<Compared, 'lacksAgreedState' | 'isInDoubt'>,
  hashed: Record<EndpointName, HashedEndpoint>,
): { changed: Set<string>; unsteady: Set<string> } {
  const changed = new Set<string>();
  const unsteady = new Set(hashed.there.unsteady);

  for (const path of scope.changed) {
    const entryThere = hashed.there.entries.get(path);
    // `resetAgreedState` has agreed on the very objects of the tree's scan, which may lack hashes.
    const wasAgreedAsScanned =
      scope.lacksAgreedState && scope.there.get(path) === scope.agreed.get(path);
    if (wasAgreedAsScanned) syncState.agreed.set(path, entryThere ?? NOT_AGREED);

    const agreed = syncState.agreed.get(path);
    if (isSame(entryThere, agreed)) {
      if (!isSame(hashed.here.entries.get(path), agreed)) changed.add(path);
      continue;
    }

    changed.add(path);
    // A version there that is in doubt must be held back, even if it has the outdated agreed
    // content.
    if (entryThere !== undefined && scope.isInDoubt(path)) syncState.agreed.delete(path);
    // A file that keeps changing here is postponed only if it changed there, too. Otherwise it is
    // sent as it is when read.
    if (hashed.here.unsteady.has(path)) unsteady.add(path);
  }
  return { changed, unsteady };
}

/**
 * Finds the sources that a dependency install may have changed or deleted there. Such changes never
 * come home. If commands may have changed the tree, too, only paths in the folders that the install
 * makes are counted.
 */
function changedByInstall(
  request: RoundRequest,
  syncState: SyncState,
  scans: Scans,
  scope: RoundScope,
): string[] {
  const installingJobs = request.jobs
    .filter(({ isPreparing }) => isPreparing)
    .map(({ job }) => job);
  if (installingJobs.length === 0) return [];

  const { agreed, there, changed } = scope;
  const allJobs = [...request.jobs.map(({ job }) => job), ...scans.there.running];
  const areAllJobsInstalling = allJobs.every((job) => installingJobs.includes(job));
  const foldersOfInstall = new Set(request.prepared);
  const pendingFromEarlierJobs = new Set(syncState.pending.all.keys());

  const firstStartThereUs = (firstStartMs(request.jobs) + scans.skewMs) * 1000;
  const mayBeFromEarlierJob = (path: string): boolean => {
    if (!syncState.facts.mayHaveMissedChanges) return false;
    const file = fileOf(there.get(path));
    return file !== undefined && file.timeUs < firstStartThereUs;
  };

  return [...changed].filter((path) => {
    if (!agreed.has(path) || !isSource(scope, path)) return false;
    if (isSame(there.get(path), agreed.get(path))) return false;
    if (isWithin(path, pendingFromEarlierJobs)) return false;
    if (isWithin(path, foldersOfInstall)) return true;
    return areAllJobsInstalling && !mayBeFromEarlierJob(path);
  });
}
