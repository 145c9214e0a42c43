// Takes a job from a first try on another node to its second try here, and notes what both have
// shown. The rules are in `src/jobs/rules/tries`.
import { type DoubtKind, effectsOfDoubt } from '../../commands/rules/doubts.ts';
import type { JobRecord } from '../../protocol/jobs/job-record.ts';
import { isItemOfBatch, leavesOnlyIfWorthIt } from '../../protocol/jobs/job-spec.ts';
import { hasPassed, type JobEnded, type Outcome } from '../../protocol/jobs/jobs.ts';
import type { FailedTry, Mishap } from '../../protocol/jobs/journal-entries.ts';
import { isUnchanged } from '../../protocol/sync/changes.ts';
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
  needsSecondTry,
  nodesWithFullDisk,
  outcomeOfChecks,
  STDOUT_WAIT_BYTES_MAX,
  STDOUT_WAIT_MS_MAX,
  verdictOf,
} from '../rules/tries/first-try.ts';
import { isPlainFailure } from '../rules/tries/signs-of-lack.ts';
import {
  betweenTriesText,
  countedFailureText,
  cutShortText,
  dialogFailureText,
  failsHereTooText,
  fullDiskFailureText,
  noVerdictText,
  ranAgainAndAvoidsText,
  ranAgainAndStaysText,
  ranAgainText,
  repeatRunsHereText,
  type TrustReason,
  wrongFailureText,
} from '../rules/tries/try-texts.ts';
import {
  type ActiveJob,
  type FirstTry,
  firstTryOf,
  hadPipedInput,
  isFromEarlierDaemon,
  isTakenOver,
  newScheduledStage,
  scheduledStageOf,
  trackedOf,
} from './active-job.ts';
import type { EndedResult } from './groups.ts';
import { restoredOf } from './journal/entry-conversion.ts';
import { readsStateOn } from './preparation/state-needs.ts';
import { runTimeMs } from './records/job-records.ts';
import type { SharedState, OriginServiceOptions } from './shared-state.ts';
import { NO_OUTPUT } from './origin-streams.ts';
import {
  doubtfulSkips,
  judgeSkips,
  learnFromOutput,
  mayCountSkips,
  mayLackSomething,
  outputOf,
} from './doubts/test-verdicts.ts';

const KEPT_NAMES_MAX = 3;
const KEPT_CHARS_MAX = 300;

type TryEnd = Pick<JobEnded, 'attempt' | 'outcome' | 'check_codes' | 'duration_ms'>;

export interface PastTry {
  readonly place: AttemptPlace;
  readonly ended: TryEnd;
}

export const outcomeOfTry = ({ prepared, streams }: ActiveJob, ended: TryEnd): Outcome =>
  outcomeOfChecks(ended, prepared?.checks, (streams?.unread.length ?? 0) > 0);

/** Whether an attempt of the job on another node could be a first try. */
function mayHaveFirstTry(shared: OriginServiceOptions, active: ActiveJob): boolean {
  const { spec, prepared } = active;
  if (!shared.track.isRuleOn || prepared === null) return false;
  return active.tries.at !== 'second' && mayGetSecondTry(spec, prepared.placement, prepared);
}

/** Whether a second try here could follow an attempt on that node. */
export function mayRunHereAgain(shared: SharedState, active: ActiveJob, node: NodeId): boolean {
  const { prepared } = active;
  if (prepared === null || node === shared.self()) return false;
  if (readsStateOn(node, prepared.states)) return false;
  return mayHaveFirstTry(shared, active) && shared.origin.canRunHere(prepared.placement);
}

const isJudgedByOutput = (active: ActiveJob): boolean =>
  outputOf(active) !== null || mayCountSkips(active);

const isDiskNearlyFull = ({ origin }: SharedState, node: NodeId): boolean =>
  nodesWithFullDisk(origin.candidates()).includes(node);

/**
 * Notes whether an attempt is a first try, and makes its stdout wait if it must. Call this before its
 * streams are opened.
 */
export function beginTry(shared: SharedState, active: ActiveJob, node: NodeId): void {
  const { spec, streams, prepared, tries } = active;
  if (tries.at === 'first' || tries.at === 'second') return;

  const stage = scheduledStageOf(active);
  const variables = stage?.sentEnvironment?.names ?? [];
  const sent = { variables, mayNeedBuildThere: mayNeedBuildThere(active, node) };
  active.tries = { at: 'only', ...sent };
  if (!mayRunHereAgain(shared, active, node)) return;

  streams?.keepStdin();
  const tracked = trackedOf(active);
  const beganOnFullDisk = isDiskNearlyFull(shared, node);
  const wasLinkPending = stage?.isLinkPending === true;
  // Such an attempt may fail although its node has passed the command before.
  const isHampered = beganOnFullDisk || wasLinkPending;
  const isPassedLine = !isHampered && shared.track.hasPassedOn(tracked, node, prepared?.lockfiles);
  if (isPassedLine && !isJudgedByOutput(active)) return;

  const endWait = (): void => {
    firstTry.holdsStdout = false;
    active.streams?.releaseStdout();
  };
  const firstTry: FirstTry = {
    at: 'first',
    ...sent,
    holdsStdout: !isPassedLine,
    timer: setTimeout(endWait, STDOUT_WAIT_MS_MAX).unref(),
    isPassedLine,
    trust: isPassedLine || isHampered ? null : reasonToTrust(shared, active, node, variables),
    beganOnFullDisk,
    wasLinkPending,
  };
  active.tries = firstTry;

  if (spec.terminal !== null) return;
  // A passed line seldom runs twice, so its stdout waits only if two reports would spoil each other.
  if (!isPassedLine || prepared?.checks?.testRun?.namesReportFormat === true)
    streams?.holdStdout(STDOUT_WAIT_BYTES_MAX);
  streams?.keepEndings(ENDING_BYTES_MAX);
}

/** Why a plain failure is to count on a node that has not passed the command; null if it is not. */
function reasonToTrust(
  { track }: SharedState,
  active: ActiveJob,
  node: NodeId,
  variables: readonly string[],
): TrustReason | null {
  const { prepared } = active;
  // An earlier daemon may have read a sign of lack in the output.
  if (prepared === null || isFromEarlierDaemon(active)) return null;

  const { lockfiles = '', harmlessVariables = [] } = prepared;
  const tracked = trackedOf(active);
  if (track.hasPassedWholeOn(tracked, node, lockfiles)) {
    // Behind a shim, `RUN_E2E=1` is not on the line, and may turn on tests that the suite skipped.
    const newVariables = track.variablesNewToWholes(tracked, node, lockfiles, variables);
    return newVariables.every((name) => harmlessVariables.includes(name)) ? 'part' : null;
  }
  return prepared.isRunToCheck && track.trustsWithoutPass(tracked, node) ? 'setting' : null;
}

/**
 * Why the failure of a first try counts; null if it does not, or if the try has not failed.
 * Output that was not searched may have had a sign of lack.
 */
function whyFailureCounts(active: ActiveJob, ended: JobEnded): TrustReason | null {
  const trust = firstTryOf(active)?.trust ?? null;
  const output = outputOf(active);
  const outcome = outcomeOfTry(active, ended);
  if (trust === null || output === null || output.isCut || hasPassed(outcome)) return null;
  return isPlainFailure(outcome, output.signs) ? trust : null;
}

/** Whether an earlier command may have built only there, so that a check here meets an older program. */
function mayNeedBuildThere({ prepared }: ActiveJob, node: NodeId): boolean {
  if (prepared?.isInCompiledProject !== true || prepared.compiles === true) return false;
  return prepared.placement.workspace?.keepsOwnBuild?.(node) === true;
}

/** Whether the next unchanged run of a job is to be here, once its failure on that node has counted. */
export function isRepeatedHere(shared: SharedState, active: ActiveJob, node: NodeId): boolean {
  if (active.prepared?.isRunToCheck !== true || isItemOfBatch(active.spec)) return false;
  return mayRunHereAgain(shared, active, node) && !mayNeedBuildThere(active, node);
}

/** What an attempt has left of the job's time limit, or of those that its line sets. */
function leftMsAfter({ spec, prepared }: ActiveJob, ended: TryEnd): number {
  const limitMs = Math.min(spec.timeout_ms ?? Infinity, prepared?.checks?.limitMs ?? Infinity);
  return Math.floor(limitMs - ended.duration_ms);
}

/** Call this when an attempt is over, or did not start. A second try stays one. */
export function endTry(active: ActiveJob, at: 'none' | 'counted' = 'none'): void {
  clearTimeout(firstTryOf(active)?.timer);
  if (active.tries.at !== 'second') active.tries = { at };
}

/** What the record of an unfinished job tells the readers of its log. */
export function firstTryForReaders(
  shared: OriginServiceOptions,
  active: ActiveJob,
  { state }: JobRecord,
): JobRecord['first_try'] {
  const { stage, spec } = active;
  const firstTry = firstTryOf(active);
  if (firstTry?.isPassedLine === true && !isJudgedByOutput(active)) return undefined;
  if (firstTry !== null) return { holds_stdout: firstTry.holdsStdout };
  if (stage.at === 'returning' || state === 'running') return undefined;

  const mayBecomeFirstTry =
    stage.at === 'scheduled' ? mayHaveFirstTry(shared, active) : isAutomatic(spec);
  return mayBecomeFirstTry ? { holds_stdout: true } : undefined;
}

/** Whether an attempt gets a second try for the way in which it has ended. See also `job-doubts.ts`. */
export function isDueForSecondTry(
  shared: SharedState,
  active: ActiveJob,
  { place, ended }: EndedResult,
): boolean {
  const firstTry = firstTryOf(active);
  if (firstTry === null) return false;

  const facts = factsOfTry(shared, active, { place, ended });
  if (doubtfulSkips(shared, active, place.node, facts.outcome) !== null)
    return needsSecondTry({ ...facts, isInDoubt: true });

  const isOnTrial = firstTry.isPassedLine
    ? mayLackSomething(shared, active, place.node, facts.outcome)
    : whyFailureCounts(active, ended) === null;
  return isOnTrial && needsSecondTry(facts);
}

/**
 * The attempt of a check that was lost, if a second try is to follow it; else null.
 * @param draft the record that the job would get otherwise
 */
export function lostTryToRepeat(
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
  const lost = lostTryOf(place, attempt, tookMs);
  return mayFollowLostTry(shared, active, lost) ? lost : null;
}

/** Whether the present attempt would get a second try if it were given up after `tookMs`. */
export function mayRunHereIfSilent(
  shared: SharedState,
  active: ActiveJob,
  place: AttemptPlace,
  tookMs: number,
): boolean {
  const { attempt } = shared.store.open.get(active.job) ?? active.entry;
  if (!mayGiveUpEarly(shared, active, place, attempt)) return false;
  return mayFollowLostTry(shared, active, lostTryOf(place, attempt, tookMs));
}

function mayGiveUpEarly(
  { origin, projects }: SharedState,
  active: ActiveJob,
  { node }: AttemptPlace,
  attempt: number,
): boolean {
  const { job, prepared, streams, tries } = active;
  const { spec } = active.entry;
  if (prepared === null || !isSingleCheck(spec, prepared)) return false;
  if ((tries.at !== 'only' && tries.at !== 'first') || tries.mayNeedBuildThere) return false;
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
});

const mayFollowLostTry = (shared: SharedState, active: ActiveJob, lost: PastTry): boolean =>
  mayRunHereAgain(shared, active, lost.place.node) &&
  needsSecondTry(factsOfTry(shared, active, lost));

export function factsOfTry(
  shared: SharedState,
  active: ActiveJob,
  { place, ended }: PastTry,
): EndedTry {
  const { job, endRequest, streams } = active;
  return {
    attempt: ended.attempt,
    outcome: outcomeOfTry(active, ended),
    tookMs: ended.duration_ms,
    leftMs: leftMsAfter(active, ended),
    mayHaveTakenInput: mayHaveTakenInput(active, place),
    isGivenUp: endRequest !== null || (streams?.unread.length ?? 0) > 0,
    mayHaveHadSecondTry: shared.store.mayHaveLostStart(job),
  };
}

function mayHaveTakenInput(active: ActiveJob, place: AttemptPlace): boolean {
  const { spec, streams } = active;
  const isInputKept = streams?.hasStdin === true && streams.canRestart;
  if (spec.terminal === null) return hadPipedInput(active) && !isInputKept;
  // This daemon has not seen the keys that went through `attach`, or through an earlier daemon.
  return streams === null || streams.hasReceivedInput || isTakenOver(active, place);
}

/** An attempt that a second try follows, after its last round. */
export interface TryAtHome {
  /** Null if it ran in no tree. */
  readonly returned: ReturnResult | null;
  /** When its end was reported, by the wall clock. */
  readonly endedMs: number;
  /** That round has held all its changes, since it had failed. */
  readonly isFailedTry?: true;
  /** Set if it runs again for a doubt. */
  readonly doubt?: DoubtKind;
}

/**
 * Takes back what a failed first try has brought home while it ran. Its last round has held the rest.
 * @returns null if a second try might pass only because of what the first one has left
 */
export async function takeBackFirstTry(
  shared: SharedState,
  active: ActiveJob,
  { place, ended }: PastTry,
  { returned, endedMs, isFailedTry, doubt }: TryAtHome,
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

  const firstTry = firstTryOf(active);
  const outcome = outcomeOfTry(active, ended);
  const mishap = isFailedTry ? mishapOf(shared, active, { place, ended }) : undefined;
  const skipped = isFailedTry ? doubtfulSkips(shared, active, place.node, outcome) : null;
  const mayLack = firstTry?.isPassedLine === true && hasFailedByItself(outcome);
  return {
    attempt: ended.attempt,
    node: place.node,
    name: place.name,
    outcome: {
      ...outcome,
      ...(skipped !== null && { doubt: 'skipped tests' satisfies DoubtKind, skipped }),
      ...(isFailedTry && mayLack && { may_lack: true }),
      ...(mishap !== undefined && { mishap }),
      ...(doubt !== undefined && { doubt }),
      ...(isFailedTry && firstTry?.wasLinkPending === true && { dialog: true }),
    },
    lockfiles: await track.hashOfLockfiles(spec),
    kept: leftInProject.length === 0 ? null : keptNames,
  };
}

function mishapOf(shared: SharedState, active: ActiveJob, past: PastTry): Mishap {
  if (past.ended.outcome === LOST) return 'lost';
  // The disk may have filled up during the try, or may have got room again since.
  const wasNearlyFull =
    firstTryOf(active)?.beganOnFullDisk === true || isDiskNearlyFull(shared, past.place.node);
  return wasNearlyFull ? 'disk' : undefined;
}

/** Journals the failed try, and gives the job to the scheduler again, as after a restart. */
export function queueSecondTry(
  shared: SharedState,
  active: ActiveJob,
  { ended }: PastTry,
  failed: FailedTry,
): void {
  const { job, streams, prepared } = active;
  const firstTry = firstTryOf(active);
  const wasTrusted = firstTry !== null && firstTry.trust !== null;
  const leftMs = leftMsAfter(active, ended);
  clearTimeout(firstTry?.timer);
  active.tries = {
    at: 'second',
    failed,
    variables: firstTry?.variables ?? [],
    mayAwaitOwnModule: wasTrusted && outputOf(active)?.signs.areOnlyOfModules === true,
    leftMs: Number.isSafeInteger(leftMs) ? leftMs : null,
  };
  learnFromOutput(shared, active, failed.node, failed.outcome);
  active.testOutput = undefined;
  streams?.dropAttempt();

  const passedOn = streams?.passedOnOfAllAttempts ?? NO_OUTPUT;
  const before = { stdout_before: passedOn.stdout, stderr_before: passedOn.stderr };
  shared.store.note({ e: 'tried', job, failed_try: failed, ...before });
  // An attempt that is unresolved has yet to tell of its end, which is acknowledged then.
  if (!shared.store.isUnresolved(job, failed.attempt))
    shared.acks.sendOnceJournalIsOnDisk(failed.node, { job, attempt: failed.attempt });

  const line = betweenTriesText(failed);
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
  active.stage = newScheduledStage(prepared.context);
  shared.post({ kind: 'restore', job: restoredOf(entry, prepared) });
}

/** A build that has changed nothing may have had nothing to do, and then proves nothing. */
const mayHaveDoneNothing = ({ prepared }: ActiveJob, { changes }: JobRecord): boolean =>
  prepared?.isRunToBuild === true && changes !== null && isUnchanged(changes);

function learnFromOnlyTry(
  shared: SharedState,
  active: ActiveJob,
  { place, ended }: EndedResult,
  record: JobRecord,
): void {
  const { track, self } = shared;
  const { spec, prepared, tries } = active;
  if (spec.group !== undefined) return;
  if (!hasPassed(outcomeOfTry(active, ended))) return;

  const isProof = prepared?.isCheckOrBuild === true && !mayHaveDoneNothing(active, record);
  // A pass here adds no entry. It counts in any case, since makefiles are not read for `--local`.
  if (place.node === self() || isProof)
    track.notePass(
      trackedOf(active),
      place.node,
      prepared?.lockfiles,
      'variables' in tries ? tries.variables : [],
    );
}

/**
 * Adds a job's end to the track record. If its second try was cut short, the client gets the end of
 * the first one's output, since nothing else tells of the failure.
 * @returns the notice about its two tries, or about why a failed first try was the only one
 */
export function learnFromTries(
  shared: SharedState,
  active: ActiveJob,
  result: JobResult,
  record: JobRecord,
): string[] {
  const { track } = shared;
  const { spec, prepared, tries } = active;

  if (result.kind === 'ended')
    learnFromOutput(shared, active, result.place.node, outcomeOfTry(active, result.ended));

  if (tries.at !== 'second') {
    if (result.kind !== 'ended') return [];
    learnFromOnlyTry(shared, active, result, record);
    if (tries.at === 'counted') return [repeatRunsHereText(result.place.name)];
    const reason = whyFailureCounts(active, result.ended);
    return reason === null ? [] : [countedFailureText(result.place.name, reason)];
  }

  const { failed } = tries;
  const tracked = trackedOf(active);
  const { doubt } = failed.outcome;
  if (doubt === 'held change' && leavesOnlyIfWorthIt(spec)) return [ranAgainAndStaysText(failed)];
  if (effectsOfDoubt(doubt).liesThere === true) {
    track.noteWrongFailure(tracked, failed.node, failed.lockfiles);
    return [ranAgainAndAvoidsText(failed)];
  }

  const outcome = result.kind === 'ended' ? outcomeOfTry(active, result.ended) : null;
  if (failed.outcome.skipped !== undefined) return [judgeSkips(shared, active, tries, outcome)];
  if (failed.outcome.mishap === 'lost' && outcome !== null) return [ranAgainText(failed)];

  const verdict = verdictOf(failed.outcome, outcome);
  // A failure without the project's path says nothing about the node, nor about the command.
  if (failed.outcome.dialog === true && verdict !== 'cut short') return [dialogFailureText(failed)];

  const wasAvoidable = prepared?.isRunToCheck === true && failed.outcome.mishap === undefined;
  switch (verdict) {
    case 'wrong failure':
      if (failed.outcome.mishap === 'disk') {
        track.noteFailureOnFullDisk(tracked, failed.node, failed.lockfiles);
        return [fullDiskFailureText(failed)];
      }
      track.noteWrongFailure(tracked, failed.node, failed.lockfiles);
      return [wrongFailureText(failed)];
    case 'fails here too':
      // A test that is written before its code or its data prints such signs anywhere.
      if (failed.outcome.may_lack === true) return [noVerdictText(failed)];
      if (wasAvoidable) track.noteConfirmingTry(record.duration_ms);
      if (tries.mayAwaitOwnModule) return [noVerdictText(failed)];
      track.noteFailureHere(tracked);
      return [failsHereTooText(failed)];
    case 'cut short':
      return [
        active.streams?.sendEndings() === true ? cutShortText(failed) : noVerdictText(failed),
      ];
    case 'none':
      return [noVerdictText(failed)];
  }
}
