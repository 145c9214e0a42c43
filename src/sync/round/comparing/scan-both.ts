// Scans the project and the tree at a moment when git is idle in both, so that the files and the
// repositories of each endpoint fit together.
import { pause } from '../../../platform/pause.ts';
import type { GitFingerprints } from '../../../protocol/sync/git-calls.ts';
import { cliCommand } from '../../../util/index.ts';
import type { ScanHere } from '../../scan/scan-types.ts';
import { type RoundRequest, wantedAhead } from '../../thread/origin-interface.ts';
import type { RoundSetup, Scans } from '../situation.ts';
import { recoverHere } from '../state/intentions.ts';
import type { ProjectStore } from '../state/project-store.ts';
import { scanSentAhead, scanThere, seemsMadeSince } from '../state/round-counts.ts';
import type { SyncState } from '../state/sync-state.ts';
import { RoundError, type ScanCall, type ScanThere } from '../tree-client.ts';
import { withoutUnsyncedDependencies } from './kept-dependencies.ts';

/**
 * How long a round waits for git to finish. A hook of git that calls meshwork holds the lock until
 * its job ends.
 */
const GIT_WAIT_MS_MAX = 1500;

const GIT_POLL_MS = 50;

/**
 * Repeats the scans until git is busy on neither endpoint. A periodic round tries only once.
 * @throws RoundError if a scan fails, if rounds must pause, or if git stays busy
 */
export async function scanBoth(round: RoundSetup): Promise<Scans> {
  const { isPeriodic, nodeName } = round.request;
  const deadlineMs = Date.now() + (isPeriodic ? 0 : GIT_WAIT_MS_MAX);

  let attempt = await scanOnce(round);
  while (attempt.gitIsBusy !== 'nowhere' && Date.now() < deadlineMs) {
    await pause(GIT_POLL_MS);
    attempt = await scanOnce(round, attempt.scans);
  }

  const { scans, gitIsBusy } = attempt;
  if (gitIsBusy === 'there')
    throw new RoundError('locked', `git is at work on ${nodeName} (index.lock)`);
  if (gitIsBusy === 'only here' && isPeriodic)
    throw new RoundError('locked', 'git is at work here (index.lock)');

  // Files are exchanged even if git stays locked here, since a git hook may be waiting for this
  // very round.
  return scans;
}

interface ScanAttempt {
  readonly scans: Scans;
  readonly gitIsBusy: 'nowhere' | 'only here' | 'there';
}

async function scanOnce(round: RoundSetup, previous?: Scans): Promise<ScanAttempt> {
  const { request, store } = round;
  // First roll back any write that a crash has interrupted.
  await store.endpoint.finish();

  const scannedMs = Date.now();
  const fingerprintsBefore = store.git.fingerprints(store.repositories ?? []);
  const here = await scanProject(request, store);
  await recoverHere(store);
  const isNewFolder = startAnewIfFolderWasReplaced(request, round.syncState, here);

  const { there, allFingerprintsThere, skewMs } = await scanTree(round, here, scannedMs);
  const scans: Scans = {
    fingerprintsHere: store.git.fingerprints(here.repositories),
    here: withoutUnsyncedDependencies(request, round.syncState, here, there),
    there,
    allFingerprintsThere,
    scannedMs,
    isNewFolder: isNewFolder || previous?.isNewFolder === true,
    skewMs,
  };

  pauseDuringRebaseThere(request, round.syncState, there);
  return { scans, gitIsBusy: whereGitIsBusy(request, scans, fingerprintsBefore) };
}

const hasEndedJob = ({ jobs }: RoundRequest): boolean =>
  jobs.some(({ stage }) => stage === 'done' || stage === 'interrupted');

/** What a periodic round misses, a later one carries. But a job's result comes home only once. */
const usualDepthOf = (request: RoundRequest): 'hinted' | 'watched' =>
  request.isPeriodic && !hasEndedJob(request) ? 'hinted' : 'watched';

async function scanProject(request: RoundRequest, store: ProjectStore): Promise<ScanHere> {
  const onlyStartsJobs = request.starting.length > 0 && request.jobs.length === 0;
  const isSurveyEnough = onlyStartsJobs && store.scanner.wasJustScannedEarly;
  const depth = isSurveyEnough ? 'hinted' : usualDepthOf(request);
  const scanned = await store.scanner.scan(request.scan, depth);
  if (!scanned.ok) throw new RoundError(scanned.error.code, scanned.error.message);

  store.repositories = scanned.value.repositories;
  return scanned.value;
}

/**
 * Forgets the agreed state if it belongs to another folder that was at the project's path.
 * @returns whether it did
 * @throws RoundError instead, unless a job is about to start from the new folder
 */
function startAnewIfFolderWasReplaced(
  request: RoundRequest,
  syncState: SyncState,
  here: ScanHere,
): boolean {
  const { identities } = syncState.facts;
  if (identities === null || identities.here === here.identity) return false;

  const { scan, nodeName, starting } = request;
  if (starting.length === 0)
    throw new RoundError(
      'paused',
      `${scan.project.root} is another folder than the one that was sent to ${nodeName}`,
    );

  syncState.startAnew();
  return true;
}

async function scanTree(
  round: RoundSetup,
  here: ScanHere,
  scannedMs: number,
): Promise<Pick<Scans, 'there' | 'allFingerprintsThere' | 'skewMs'>> {
  const askedMs = Date.now();
  const knownRepositories = new Set([...here.repositories, ...round.syncState.repositories]);
  const call = scanCallOf(round.request, round.syncState, here, knownRepositories);
  const sentAhead = await scanSentAhead(round.syncState, round.tree, call, scannedMs);
  const scan = sentAhead ?? (await scanThere(round, call));

  const acceptedFingerprints = Object.entries(scan.marks).filter(
    ([folder]) => knownRepositories.has(folder) || acceptsRepository(round.store, here, folder),
  );
  const areClocksApart = sentAhead === null && !seemsMadeSince(scan, askedMs);
  return {
    there: { ...scan, marks: Object.fromEntries(acceptedFingerprints) },
    allFingerprintsThere: scan.marks,
    skewMs: areClocksApart ? scan.nowMs - askedMs : 0,
  };
}

function scanCallOf(
  request: RoundRequest,
  syncState: SyncState,
  here: ScanHere,
  knownRepositories: ReadonlySet<string>,
): ScanCall {
  const { jobs, prepared, installed } = request;
  const notRunning = jobs.filter(({ stage }) => stage !== 'running');

  return {
    rules: here.treeRules,
    outputs: [...new Set(notRunning.flatMap(({ outputs }) => outputs))],
    prepared,
    installed,
    repositories: [...knownRepositories],
    depth: request.isThorough ? 'thorough' : usualDepthOf(request),
    identity: syncState.facts.identities?.there ?? null,
    // While jobs run, files that are still open or only grow would come whole in every round.
    wanted: hasEndedJob(request) ? wantedAhead(request) : undefined,
    has_dead_locks: request.hasDeadLocks,
  };
}

/**
 * Whether a repository that is new there may be made here. The rules here decide, whatever the node
 * says.
 */
function acceptsRepository({ git }: ProjectStore, here: ScanHere, folder: string): boolean {
  if (!here.treeRules.git || git.repositories.hasDotGit(folder)) return false;
  const isProjectRoot = folder === '';
  if (isProjectRoot) return true;

  const isFolder = true;
  return !here.leavesOut(folder, isFolder) && here.ignoredRootOf(folder, isFolder) === null;
}

const isAnyBusy = (fingerprints: GitFingerprints, reason: 'rebase' | 'locked'): boolean =>
  Object.values(fingerprints).some(({ busy }) => busy === reason);

/**
 * Stores whether a rebase there pauses rounds, which the scheduler reads.
 * @throws RoundError if it does
 */
function pauseDuringRebaseThere(
  request: RoundRequest,
  syncState: SyncState,
  there: ScanThere,
): void {
  const mustPause = request.kind !== 'overwrite' && isAnyBusy(there.marks, 'rebase');
  const pauseReason = mustPause ? rebaseText(request.nodeName) : null;

  if (pauseReason !== syncState.facts.pauseReason) syncState.update({ pauseReason });
  if (pauseReason !== null) throw new RoundError('paused', pauseReason, { isRebaseThere: true });
}

const rebaseText = (node: string): string =>
  `a rebase, a bisect or the like is under way on ${node}: finish or end it there, as \`${cliCommand(`run --on ${node} -- git status`)}\` says`;

function whereGitIsBusy(
  { kind }: RoundRequest,
  { there, fingerprintsHere }: Scans,
  fingerprintsBefore: GitFingerprints,
): ScanAttempt['gitIsBusy'] {
  const gitMovedThere = !there.isSteady;
  if (gitMovedThere) return 'there';
  if (kind !== 'overwrite' && isAnyBusy(there.marks, 'locked')) return 'there';

  const gitMovedHere = Object.entries(fingerprintsBefore).some(
    ([folder, { mark }]) => folder in fingerprintsHere && mark !== fingerprintsHere[folder]?.mark,
  );
  return gitMovedHere || isAnyBusy(fingerprintsHere, 'locked') ? 'only here' : 'nowhere';
}
