// Takes a job from a first try on another node to its second try here. Whether one follows is decided
// in `src/jobs/verdict`.
import type { JobRecord } from '../../protocol/jobs/job-record.ts';
import { isItemOfBatch, leavesOnlyIfWorthIt } from '../../protocol/jobs/job-spec.ts';
import type { JobEnded, Outcome } from '../../protocol/jobs/jobs.ts';
import type { FailedTry } from '../../protocol/jobs/journal-entries.ts';
import type { ReturnResult } from '../../sync/index.ts';
import { assert, bounded, namesOf, type NodeId } from '../../util/index.ts';
import { isAutomatic } from '../rules/scheduling/node-objections.ts';
import type { AttemptPlace, JobResult } from '../rules/scheduling/origin-job.ts';
import {
  type EndedTry,
  ENDING_BYTES_MAX,
  hasFailedByItself,
  isLostCheck,
  isSingleCheck,
  LOST,
  mayGetSecondTry,
  nodesWithFullDisk,
  outcomeOfChecks,
  STDOUT_WAIT_BYTES_MAX,
  STDOUT_WAIT_MS_MAX,
  writesLiveLog,
} from '../rules/tries/first-try.ts';
import type { TrustReason } from '../rules/tries/try-texts.ts';
import type { Again } from '../verdict/facts.ts';
import { mayCountSkips } from '../verdict/test-results.ts';
import {
  type ActiveJob,
  dropAttempt,
  hadPipedInput,
  isFromEarlierDaemon,
  isTakenOver,
  scheduledStageOf,
  trackedOf,
} from './active-job.ts';
import type { Attempt } from './attempt.ts';
import { restoredOf } from './journal/entry-conversion.ts';
import { readsStateOn } from './preparation/state-needs.ts';
import { runTimeMs } from './records/job-records.ts';
import type { SharedState, OriginServiceOptions } from './shared-state.ts';
import { NO_OUTPUT } from './origin-streams.ts';
import { whySecondTryStays } from '../verdict/two-tries.ts';

const KEPT_NAMES_MAX = 3;
const KEPT_CHARS_MAX = 300;

type TryEnd = Pick<JobEnded, 'attempt' | 'outcome' | 'check_codes' | 'duration_ms' | 'got_keys'>;

export interface PastTry {
  readonly place: AttemptPlace;
  readonly ended: TryEnd;
  readonly automatic: boolean;
}

export const outcomeOfTry = ({ prepared, streams }: ActiveJob, ended: TryEnd): Outcome =>
  outcomeOfChecks(ended, prepared?.checks, (streams?.unread.length ?? 0) > 0);

function mayHaveFirstTry(shared: OriginServiceOptions, active: ActiveJob): boolean {
  const { spec, prepared } = active;
  if (!shared.track.isRuleOn || prepared === null) return false;
  return active.secondTry === null && mayGetSecondTry(spec, prepared.placement, prepared);
}

export function mayRunHereAgain(shared: SharedState, active: ActiveJob, node: NodeId): boolean {
  const { prepared } = active;
  if (prepared === null || node === shared.self()) return false;
  if (readsStateOn(node, prepared.states)) return false;
  return mayHaveFirstTry(shared, active) && shared.origin.canRunHere(prepared.placement);
}

const isJudgedByOutput = ({ attempt, prepared }: ActiveJob): boolean =>
  attempt?.seen.output !== undefined || mayCountSkips(prepared);

const isDiskNearlyFull = ({ origin }: SharedState, node: NodeId): boolean =>
  nodesWithFullDisk(origin.candidates()).includes(node);

export const hasPassedLine = ({ track }: SharedState, active: ActiveJob, node: NodeId): boolean =>
  track.hasPassedOn(trackedOf(active), node, active.prepared?.lockfilesOn?.(node));

/** Each item of `map` has to pass for itself. A single call of an MCP tool has a batch id, too. */
const isItemOfMap = ({ spec }: ActiveJob): boolean =>
  spec.batch !== undefined && spec.target.kind === 'any';

function isDoubtedForConftest({ track }: SharedState, active: ActiveJob, node: NodeId): boolean {
  const hasPassed = (isDoubtHeeded: boolean): boolean =>
    track.hasPassedChecksOn(trackedOf(active), node, active.prepared?.lockfilesOn?.(node), {
      isDoubtHeeded,
    });
  return !isItemOfMap(active) && hasPassed(false) && !hasPassed(true);
}

/**
 * Notes whether an attempt is a first try, and makes its stdout wait if it must. Call this before its
 * streams are opened.
 */
export function beginTry(
  shared: SharedState,
  active: ActiveJob,
  attempt: Attempt,
  node: NodeId,
): void {
  const { spec, streams, prepared } = active;
  if (attempt.firstTry !== undefined) return;

  attempt.mayNeedBuildThere = mayNeedBuildThere(active, node);
  if (!mayRunHereAgain(shared, active, node)) return;

  streams?.keepStdin();
  const beganOnFullDisk = isDiskNearlyFull(shared, node);
  const wasLinkPending = scheduledStageOf(active)?.tree?.isLinkPending === true;
  // Such an attempt may fail although its node has passed the command before.
  const isHampered = beganOnFullDisk || wasLinkPending;
  const isPassedLine = !isHampered && hasPassedLine(shared, active, node);
  if (isPassedLine && !isJudgedByOutput(active)) return;

  const trust = isPassedLine || isHampered ? null : reasonToTrust(shared, active, node);
  attempt.firstTry = { isPassedLine, trust, beganOnFullDisk, wasLinkPending };

  const endWait = (): void => {
    wait.holdsStdout = false;
    active.streams?.releaseStdout();
  };
  const wait = {
    holdsStdout: !isPassedLine,
    timer: setTimeout(endWait, STDOUT_WAIT_MS_MAX).unref(),
  };
  attempt.stdoutWait = wait;

  if (spec.terminal !== null || writesLiveLog(spec)) return;
  // A line that the node has passed seldom runs twice. So its stdout is held back only if the
  // output of two runs would spoil a report or a file.
  const isReport = prepared?.checks?.testRun?.namesReportFormat === true;
  if (!isPassedLine || isReport || spec.stdout_is_file === true)
    streams?.holdStdout(STDOUT_WAIT_BYTES_MAX);
  streams?.keepEndings(ENDING_BYTES_MAX);
}

/** Why a plain failure is to count on a node that has not passed the command; null if it is not. */
function reasonToTrust(
  { track }: SharedState,
  active: ActiveJob,
  node: NodeId,
): TrustReason | null {
  const { prepared, attempt } = active;
  // An earlier daemon may have read a sign of lack in the output.
  if (prepared === null || isFromEarlierDaemon(active)) return null;

  const { harmlessVariables = [] } = prepared;
  const lockfiles = prepared.lockfilesOn?.(node) ?? '';
  const tracked = trackedOf(active);
  if (!isItemOfMap(active) && track.hasPassedChecksOn(tracked, node, lockfiles)) {
    // Behind a shim, `RUN_E2E=1` is not on the line, and may turn on tests that the suite skipped.
    const newVariables = track.variablesNewToChecks(
      tracked,
      node,
      lockfiles,
      attempt?.sent?.names ?? [],
    );
    return newVariables.every((name) => harmlessVariables.includes(name)) ? 'check' : null;
  }
  return prepared.aim === 'verdict' && track.trustsWithoutPass(tracked, node) ? 'setting' : null;
}

/** Whether an earlier command may have built only there, so that a check here meets an older program. */
function mayNeedBuildThere({ prepared }: ActiveJob, node: NodeId): boolean {
  if (prepared?.isInCompiledProject !== true || prepared.compiles === true) return false;
  return prepared.placement.workspace?.keepsOwnBuild?.(node) === true;
}

/**
 * Notes a failure that counts, if a run of the same command here could show that meshwork chose its
 * node wrongly.
 * @returns whether an unchanged repeat will run here
 */
export async function noteCountedFailure(
  shared: SharedState,
  active: ActiveJob,
  { place, ended }: PastTry,
  { changes }: ReturnResult,
): Promise<boolean> {
  const { spec, prepared, entry } = active;
  const { node } = place;
  if (!hasFailedByItself(outcomeOfTry(active, ended))) return false;
  if (readsStateOn(node, prepared?.states)) return false;

  const isRepeated =
    prepared?.aim === 'verdict' &&
    !isItemOfBatch(spec) &&
    mayRunHereAgain(shared, active, node) &&
    !mayNeedBuildThere(active, node);
  const isLoneCheck = prepared?.rerun === 'harmless' && spec.batch === undefined;
  const wasChosen = leavesOnlyIfWorthIt(spec) || (isLoneCheck && isAutomatic(spec));
  if (!isRepeated && !(wasChosen && ended.outcome.kind === 'exited')) return false;

  const unlessEdited = {
    sinceMs: entry.submitted_ms,
    except: (changes.summary ?? changes).returned,
  };
  return shared.triesByHand.onFailedThere(trackedOf(active), place, isRepeated, { unlessEdited });
}

/** What an attempt has left of the job's time limit, or of those that its line sets. */
function leftMsAfter({ spec, prepared }: ActiveJob, tookMs: number): number {
  const limitMs = Math.min(spec.timeout_ms ?? Infinity, prepared?.checks?.limitMs ?? Infinity);
  return Math.floor(limitMs - tookMs);
}

/** What the record of an unfinished job tells the readers of its log. */
export function firstTryForReaders(
  shared: OriginServiceOptions,
  active: ActiveJob,
  { state }: JobRecord,
): JobRecord['first_try'] {
  const { stage, spec, attempt } = active;
  if (attempt?.firstTry?.isPassedLine === true && !isJudgedByOutput(active)) return undefined;
  if (attempt?.stdoutWait !== undefined) return { holds_stdout: attempt.stdoutWait.holdsStdout };
  if (stage.at === 'returning' || state === 'running') return undefined;

  const mayBecomeFirstTry =
    stage.at === 'scheduled' ? mayHaveFirstTry(shared, active) : isAutomatic(spec);
  return mayBecomeFirstTry ? { holds_stdout: true } : undefined;
}

/**
 * The attempt of a check that was lost; null for any other.
 * @param draft the record that the job would get without a second try
 */
export function lostTryIn(
  shared: SharedState,
  active: ActiveJob,
  result: JobResult,
  draft: JobRecord,
): PastTry | null {
  if (!('place' in result)) return null;
  const { place, attempts: attempt } = result;
  const wasLostToSilence =
    result.kind === 'ended'
      ? result.ended.origin_away_ms !== undefined && mayGiveUpEarly(shared, active, place, attempt)
      : result.tookMs !== undefined;
  if (!wasLostToSilence && !isLostCheck(active.spec, active.prepared ?? {}, result)) return null;

  const tookMs =
    result.kind === 'ended'
      ? result.ended.duration_ms
      : (result.tookMs ?? runTimeMs(draft, Date.now()));
  return lostTryOf(place, attempt, tookMs);
}

/** The present attempt as if it were given up after `tookMs`; null if it has to be awaited. */
export function silentTryOf(
  shared: SharedState,
  active: ActiveJob,
  place: AttemptPlace,
  tookMs: number,
): PastTry | null {
  const { attempt } = shared.store.open.get(active.job) ?? active.entry;
  return mayGiveUpEarly(shared, active, place, attempt) ? lostTryOf(place, attempt, tookMs) : null;
}

function mayGiveUpEarly(
  { origin, projects }: SharedState,
  active: ActiveJob,
  { node }: AttemptPlace,
  attempt: number,
): boolean {
  const { job, prepared, streams } = active;
  const { spec } = active.entry;
  if (prepared === null || !isSingleCheck(spec, prepared)) return false;
  if (active.secondTry !== null || active.attempt?.mayNeedBuildThere !== false) return false;
  // A file or program that gets only stdout would take two beginnings for one output.
  const seesNotices = spec.terminal !== null || spec.merge || spec.from_mcp === true;
  if (!seesNotices && (streams?.passedOnOfAllAttempts.stdout ?? 0) > 0) return false;
  // Its half-written files would come home with the other job.
  if (projects.returns.sharesTree({ job, attempt })) return false;
  // A job on a cluster has waited for its place there, and does not depend on the node's link.
  return origin.candidates().find(({ id }) => id === node)?.load?.cluster === undefined;
}

const lostTryOf = (place: AttemptPlace, attempt: number, tookMs: number): PastTry => ({
  place,
  ended: { attempt, outcome: LOST, duration_ms: tookMs },
  automatic: true,
});

/** What may rule out a second try, however the first one has ended. */
export function limitsOfTry(
  shared: SharedState,
  active: ActiveJob,
  past: PastTry | null,
): Omit<EndedTry, 'outcome'> {
  const { job, endRequest, streams } = active;
  const { attempt = 0, duration_ms: tookMs = 0 } = past?.ended ?? {};
  return {
    attempt,
    tookMs,
    leftMs: leftMsAfter(active, tookMs),
    mayHaveTakenInput: past !== null && mayHaveTakenInput(active, past),
    isGivenUp: endRequest !== null || (streams?.unread.length ?? 0) > 0,
    mayHaveHadSecondTry: shared.store.mayHaveLostStart(job),
  };
}

function mayHaveTakenInput(active: ActiveJob, { place, ended }: PastTry): boolean {
  const { spec, streams } = active;
  const isInputKept = streams?.hasStdin === true && streams.canRestart;
  if (spec.terminal === null) return hadPipedInput(active) && !isInputKept;
  // This daemon has not seen the keys that went through `attach`, or through an earlier daemon.
  if (streams === null) return ended.got_keys !== false;
  return streams.hasReceivedInput || isTakenOver(active, place);
}

/** An attempt that a second try follows, after its last round. */
export interface TryAtHome {
  /** Null if it ran in no tree. */
  readonly returned: ReturnResult | null;
  /** When its end was reported, by the wall clock. */
  readonly endedMs: number;
  /** That round has held all its changes, since it had failed. */
  readonly isFailedTry?: true;
}

/**
 * Takes back what a failed first try has brought home while it ran. Its last round has held the rest.
 * @returns null if a second try might pass only because of what the first one has left
 */
export async function takeBackFirstTry(
  shared: SharedState,
  active: ActiveJob,
  { place, ended }: PastTry,
  { why }: Again,
  { returned, endedMs, isFailedTry }: TryAtHome,
): Promise<FailedTry | null> {
  const { projects, track } = shared;
  const { job, spec } = active;
  const cameHome = [...(returned?.changes.returned ?? []), ...(returned?.changes.deleted ?? [])];
  const takenBack = cameHome.length === 0 ? [] : await projects.takeBack(job, endedMs);
  const leftInProject = cameHome.filter((path) => !takenBack.includes(path));
  const keptNames = bounded(
    namesOf(leftInProject, leftInProject.length, KEPT_NAMES_MAX),
    KEPT_CHARS_MAX,
  );
  const mayMisleadBuilds =
    leftInProject.length > 0 && !(await projects.outdateUntilEnd(job, spec, leftInProject));
  if (mayMisleadBuilds) return null;

  // A file that the first try has left in the project would look the same after the second try,
  // even if that did not write it.
  const seen = active.attempt?.seen;
  if (seen?.made?.tracked.some((path) => leftInProject.includes(path))) seen.made = undefined;

  // The disk may have filled up during the try, or may have got room again since.
  const wasDiskFull =
    active.attempt?.firstTry?.beganOnFullDisk === true || isDiskNearlyFull(shared, place.node);
  return {
    attempt: ended.attempt,
    node: place.node,
    name: place.name,
    outcome: { ...(isFailedTry && wasDiskFull && { mishap: 'disk' }), ...why },
    lockfiles: await track.hashOfLockfiles(spec),
    kept: leftInProject.length === 0 ? null : keptNames,
  };
}

/** Journals the failed try, and gives the job to the scheduler again, as after a restart. */
export function queueSecondTry(
  shared: SharedState,
  active: ActiveJob,
  { ended }: PastTry,
  { mayAwaitOwnModule = false, signs }: Again,
  failed: FailedTry,
): void {
  const { job, streams, prepared, attempt } = active;
  const leftMs = leftMsAfter(active, ended.duration_ms);
  const { made, output } = attempt?.seen ?? {};
  active.secondTry = {
    failed,
    variables: attempt?.sent?.names ?? [],
    mayAwaitOwnModule,
    isDoubtedForConftest: isDoubtedForConftest(shared, active, failed.node),
    // A scan after each failed item would slow a batch down.
    mayLeaveAfterEdit:
      !isItemOfBatch(active.spec) && !shared.triesByHand.hasFailedOnBoth(trackedOf(active)),
    signs,
    first: made && { made, output: output && { skipped: output.skipped } },
    leftMs: Number.isSafeInteger(leftMs) ? leftMs : undefined,
  };
  dropAttempt(active);
  streams?.dropAttempt();

  const passedOn = streams?.passedOnOfAllAttempts ?? NO_OUTPUT;
  const before = { stdout_before: passedOn.stdout, stderr_before: passedOn.stderr };
  shared.store.note({ e: 'tried', job, failed_try: failed, ...before });
  // An attempt that is unresolved has yet to tell of its end, which is acknowledged then.
  if (!shared.store.isUnresolved(job, failed.attempt))
    shared.acks.sendOnceJournalIsOnDisk(failed.node, { job, attempt: failed.attempt });

  const line = `${whySecondTryStays(failed)}, so it runs again locally; only what follows counts`;
  const wasStdoutShown = passedOn.stdout > 0 || active.spec.terminal !== null;
  active.client?.onEvent({
    kind: 'state',
    state: 'queued',
    node: null,
    detail: line,
    starts_over: passedOn,
    ...(wasStdoutShown && { notice: line }),
  });

  const entry = shared.store.open.get(job);
  assert(entry !== undefined && prepared !== null, 'a job that was tried is not open');
  active.stage = { at: 'scheduled', context: prepared.context };
  shared.post({ kind: 'restore', job: restoredOf(entry, prepared) });
}
