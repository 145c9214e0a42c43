// Notes in the sync state what later rounds must know of a pass, such as the changes that it had to
// leave in the tree. The agreed state is not among that: each path is agreed as it is placed.
import { isWithin } from '../../../protocol/sync/tree-path.ts';
import { SourceTimes } from '../../rules/round/file-times.ts';
import { isEquivalent, isFileOrLink, isSource, pathsWhere } from '../../rules/round/path-states.ts';
import type { RoundOutcome } from '../../thread/origin-interface.ts';
import { handedOverMatcher } from '../notices/handed-over.ts';
import type { Round } from '../running-round.ts';
import { firstStartMs, type Situation } from '../situation.ts';
import type { Decided } from '../steps/decide.ts';
import type { PlacedFiles } from '../steps/place.ts';
import { replaceKeys, type SyncState } from './sync-state.ts';

const SENT_SECRETS_MAX = 256;

/** The results of the six steps. */
export interface CompletedPass {
  readonly situation: Situation;
  readonly decided: Decided;
  readonly placed: PlacedFiles;
  /** No change of a repository is left for a later round. */
  readonly isGitSettled: boolean;
}

export function recordPass(round: Round, pass: CompletedPass): Pick<RoundOutcome, 'hasPending'> {
  const { request, syncState, report } = round;
  recordUnfinishedPaths(syncState, pass);
  if (report.runningJobs.length > 0) recordSentDuringJobs(round, pass);
  recordScans(syncState, pass);
  recordSecretsForCheck(round, pass);
  if (request.kind === 'outward') return { hasPending: false };

  forgetSentBeforeRunningJobs(syncState, pass.situation);
  forgetHandedOver(round, pass.situation);
  const hasPostponedChanges = recordPendingChanges(syncState, pass);
  recordFullRound(round, pass);
  return { hasPending: hasPostponedChanges || syncState.facts.hasPendingGitChanges };
}

/** A path that was not exchanged still needs its later time, or is still in doubt. */
function recordUnfinishedPaths(syncState: SyncState, { situation, decided }: CompletedPass): void {
  const { postponed, raisedAboveAllProducts } = decided;
  const stillToRaise = raisedAboveAllProducts.filter((path) => postponed.has(path));
  replaceKeys(syncState.timesToRaise, stillToRaise);

  const { collidingNames, overBudget, isInDoubt } = situation.states;
  const unexchanged = [
    ...postponed,
    ...collidingNames,
    ...overBudget.flatMap(({ paths }) => paths),
  ];
  replaceKeys(syncState.pathsInDoubt, unexchanged.filter(isInDoubt));
}

/**
 * A running job may build from the old contents of the sources just sent, so they get later times
 * when it ends. For a deleted source, one beside it stands in.
 */
function recordSentDuringJobs({ syncState, atMs }: Round, pass: CompletedPass): void {
  const { states } = pass.situation;
  const { plan } = pass.decided;
  const sources = pass.placed.sent.filter((path) => isSource(states, path));
  const written = sources.filter((path) => plan.get(path)?.kind === 'file');
  const deleted = sources.filter(
    (path) => plan.get(path) === undefined && isFileOrLink(states.there.get(path)),
  );

  const standIns = new SourceTimes(states, new Map(plan)).siblings(deleted);
  for (const path of [...written, ...standIns]) syncState.sentDuringJobs.set(path, atMs);
}

function recordScans(syncState: SyncState, { situation, decided }: CompletedPass): void {
  const { here, there, scannedMs } = situation.scans;
  const isComplete = decided.postponed.size === 0;

  syncState.update({
    identities: { here: here.identity, there: there.identity },
    unfinishedFirstRound: undefined,
    sinceMs: isComplete ? { here: scannedMs, there: there.nowMs } : syncState.facts.sinceMs,
  });
}

function recordSecretsForCheck({ request, syncState }: Round, { situation }: CompletedPass): void {
  const { here, there } = situation.scans;
  const sentNow = here.secrets;
  const madeThere = pathsWhere(
    here.excluded,
    (why, path) =>
      why === 'secret' && there.entries.has(path) && !syncState.sentSecrets.all.has(path),
  );
  const { ever = [], sinceLastStart = [] } = syncState.facts.secretsForAudit ?? {};
  const hasNothingToRecord = sentNow.size + ever.length + madeThere.length === 0;
  if (hasNothingToRecord) return;

  const withSentNow = (earlier: readonly string[]): string[] =>
    [...new Set([...sentNow, ...earlier])].slice(0, SENT_SECRETS_MAX);
  const isStart = request.starting.length > 0;
  syncState.update({
    secretsForAudit: {
      ever: withSentNow(ever),
      sinceLastStart: withSentNow(isStart ? [] : sinceLastStart),
      madeThere: madeThere.slice(0, SENT_SECRETS_MAX),
    },
  });
}

/** When the oldest running job began; Infinity if none runs. */
const runningSinceMs = ({ jobs }: Situation): number =>
  firstStartMs(jobs.filter(({ stage }) => stage === 'running'));

function forgetSentBeforeRunningJobs({ sentDuringJobs }: SyncState, situation: Situation): void {
  const jobsSinceMs = runningSinceMs(situation);
  for (const [path, sentMs] of sentDuringJobs.all) {
    if (sentMs <= jobsSinceMs) sentDuringJobs.delete(path);
  }
}

/**
 * A part of a split suite takes its report out of the tree, and with it any earlier file at that
 * path. No later round may take that for a deletion, since a part here may have its report there.
 */
function forgetHandedOver({ request, syncState }: Round, { scans, states }: Situation): void {
  const isHandedOver = handedOverMatcher(request);
  const handedOver = states.passedOver.filter(isHandedOver);
  if (handedOver.length === 0) return;

  const unlistedThere = new Set(scans.there.excluded.keys());
  for (const path of handedOver)
    if (!states.there.has(path) && !isWithin(path, unlistedThere)) syncState.agreed.delete(path);
}

/**
 * Notes the changes that were to come home and are still there, so that a later round does not hold
 * them for lack of a job.
 * @returns whether any of them was only postponed, so that another round can bring it
 */
function recordPendingChanges(
  syncState: SyncState,
  { situation, decided }: CompletedPass,
): boolean {
  const { scans, states, reasonToHoldAll } = situation;
  const pendingBefore = new Set(syncState.pending.all.keys());
  const holdsOnlySources = reasonToHoldAll === 'cut off' || reasonToHoldAll === 'rebase';
  const mayComeHome = (path: string): boolean =>
    reasonToHoldAll === null ||
    isWithin(path, pendingBefore) ||
    (holdsOnlySources && !isSource(states, path));
  const isPending = (path: string): boolean =>
    mayComeHome(path) && !isEquivalent(states.there.get(path), syncState.agreed.get(path));

  const postponed = [...decided.postponed].filter(isPending);
  const overBudget = states.overBudget.flatMap(({ name: folder, paths }) => {
    const liesAmongSources = folder === '';
    if (liesAmongSources) return paths.filter(isPending);
    return paths.some(isPending) ? [folder] : [];
  });
  // What a job wrote where `--exclude` hid it stays pending until a scan lists it.
  const hidden = [...pendingBefore].filter((path) => scans.there.excluded.has(path));
  const colliding = states.collidingNames.filter(mayComeHome);

  replaceKeys(syncState.pending, [...postponed, ...overBudget, ...hidden, ...colliding]);
  return postponed.length > 0;
}

function recordFullRound(
  { request, syncState, atMs }: Round,
  { situation, decided, isGitSettled }: CompletedPass,
): void {
  const { scans, jobs, reasonToHoldAll } = situation;
  const factsBefore = syncState.facts;
  const deleted = decided.deleted.filter((path) => !decided.postponed.has(path));
  const deletions = [...factsBefore.deletions, { atMs, count: deleted.length }];
  const jobsSinceMs = runningSinceMs(situation);
  const wasGitToComeHome = reasonToHoldAll === null || factsBefore.hasPendingGitChanges;

  syncState.update({
    lastFullScanMs: scans.there.nowMs,
    isRestored: false,
    lastJobs: jobs.length > 0 ? jobs.map(({ job }) => job) : factsBefore.lastJobs,
    // A scan that trusted the file watcher may have missed changes of these jobs.
    mayHaveMissedChanges:
      !request.isThorough && (jobs.length > 0 || factsBefore.mayHaveMissedChanges),
    hasPendingGitChanges: !isGitSettled && wasGitToComeHome,
    deletions: deletions.filter((deletion) => deletion.atMs > jobsSinceMs && deletion.count > 0),
  });
}
