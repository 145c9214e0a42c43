// The last step of a job: its record is written, its end is acknowledged, and its client answered.
import { nowMs } from '../../platform/machine-loop.ts';
import type { RunObject } from '../../protocol/control-reports.ts';
import type { JobRecord } from '../../protocol/jobs/job-record.ts';
import { runsInBackground } from '../../protocol/jobs/job-spec.ts';
import { hasPassed } from '../../protocol/jobs/jobs.ts';
import { MS_PER_SECOND } from '../../util/index.ts';
import { runObjectOf } from '../rules/run-object.ts';
import type { AttemptPlace, JobResult } from '../rules/scheduling/origin-job.ts';
import type { Verdict } from '../verdict/facts.ts';
import { type ActiveJob, dropAttempt, hadPipedInput, trackedOf } from './active-job.ts';
import { type EndedResult, itemOf } from './groups.ts';
import { hasPassedLine, outcomeOfTry } from './job-tries.ts';
import { judgeExit, learn } from './job-verdict.ts';
import { placeEntryOf } from './journal/entry-conversion.ts';
import { takeLateResultNotices } from './late-ends.ts';
import { learnStates } from './left-states.ts';
import { keepStopSignal } from './outgoing-messages.ts';
import type { SharedState } from './shared-state.ts';
import { takeInitNotices } from './records/init-notices.ts';
import { outcomeFieldsOf } from './records/outcome-fields.ts';
import { withNotices } from './records/record-notices.ts';
import { withoutRepeatInfo } from './records/repeat-info.ts';
import { timeHereOf } from './records/time-here.ts';

export function closeJob(
  shared: SharedState,
  active: ActiveJob,
  draft: JobRecord,
  result: JobResult,
  verdict = judgeExit(shared, active, result.kind === 'ended' ? result : null, {
    changes: draft.changes,
    isLast: true,
  }),
): void {
  const { job, streams, client } = active;
  // This must be asked before `completeRecord` notes that the job has passed.
  const isUntimed = isFirstComparedBuild(shared, active, result);
  const record = completeRecord(shared, active, draft, result, verdict);
  if (verdict.showsFirstEnding) streams?.sendEndings();

  shared.jobs.delete(job);
  dropAttempt(active);
  if (result.kind === 'unknown')
    keepAttemptUnresolved(shared, active, record.attempt, result.place);
  shared.store.note({ e: 'finished', record });
  // A follower of containers that has run was replaced when its node told of them.
  shared.followed.replace(job, null, 0);

  const placeOfRun = result.kind === 'ended' ? result.place : null;
  shared.projects.finished(job, placeOfRun?.node ?? null);
  if (result.kind === 'ended') acknowledge(shared, active, result);

  // Streams have a socket of their own, so their abort could reach the command before its Ctrl-C.
  if (result.kind === 'unknown' && active.stopSignal === 'SIGINT') streams?.discardOutput();
  streams?.finish();
  client?.resolve(answerOf(shared, active, record, result));
  onRecorded(shared, active, record, placeOfRun ?? undefined, isUntimed);
}

/** A build that its node has not passed before has begun without a cache there. */
function isFirstComparedBuild(shared: SharedState, active: ActiveJob, result: JobResult): boolean {
  const { spec, prepared } = active;
  if (!spec.compared || result.kind !== 'ended') return false;
  const builds = prepared === null || prepared.aim === 'products' || prepared.compiles === true;
  return builds && !hasPassedLine(shared, active, result.place.node);
}

/** Writes the records of a group's items, and tells the client. An item keeps its first record. */
export function closeItems(
  shared: SharedState,
  group: ActiveJob,
  items: readonly JobRecord[],
  place: AttemptPlace,
): void {
  for (const [index, item] of items.entries()) {
    const earlierRecord = shared.store.finished.get(item.job);
    if (earlierRecord === undefined) shared.store.note({ e: 'finished', record: item });
    group.client?.onEvent({ kind: 'item', index, run: runObjectOf(earlierRecord ?? item) });
    if (earlierRecord !== undefined) continue;
    // The samples of the load are of the whole group, and not of this item.
    const load = place.load && { ...place.load, isAlone: false };
    onRecorded(shared, itemOf(group, index), item, { ...place, load });
  }
}

/**
 * Adds the last notices and the trace. Call it only once: it takes the unreported late results of
 * the project, and adds to what is known of the command.
 */
function completeRecord(
  shared: SharedState,
  active: ActiveJob,
  draft: JobRecord,
  result: JobResult,
  verdict: Verdict,
): JobRecord {
  const hasRun = result.kind === 'ended';
  const lateNotices =
    hasRun && active.client !== null ? takeLateResultNotices(draft.project, shared.store) : [];
  const { compared } = active.spec;
  // A snapshot lacks the files that earlier jobs have left in the shared tree. So a run in it tells
  // nothing about later runs.
  const isInSnapshot = compared === true && shared.projects.returns.isInPrivateTree(draft);
  if (!isInSnapshot) for (const lesson of verdict.lessons) learn(shared, active, lesson);
  const markNotices = hasRun && !isInSnapshot ? learnWhetherToStay(shared, active, result) : [];
  const stateNotices =
    hasRun && !compared ? learnStates(shared, active, result, draft.changes) : [];
  const initNotices = hasRun && !compared ? takeInitNotices(shared, active, result) : [];

  const record = {
    ...withNotices(draft, [
      ...stateNotices,
      ...verdict.notices,
      ...markNotices,
      ...initNotices,
      ...lateNotices,
    ]),
    ...outcomeFieldsOf(shared, active, result, verdict),
    trace: active.stepTimes?.trace(nowMs()),
    // The changes of a compared run are not wanted, so nobody is reminded to apply them.
    ...(compared && { all_applied: compared }),
    ...(isInSnapshot && { in_snapshot: isInSnapshot }),
  };
  return hadPipedInput(active) ? withoutRepeatInfo(record) : record;
}

/**
 * Records what a job's end means for later runs of its command: how long it has computed here,
 * whether it has left processes running on another node, and where it has passed or failed.
 * @returns a notice if the command stays here, or a node is left out, from now on
 */
function learnWhetherToStay(
  { triesByHand, track, history, busyShareOf, self }: SharedState,
  active: ActiveJob,
  { place, ended }: EndedResult,
): string[] {
  const { job, spec, prepared, streams } = active;
  const tracked = trackedOf(active);
  const outcome = outcomeOfTry(active, ended);
  const isPass = hasPassed(outcome);

  if (place.node === self()) {
    const wasTypedInto = spec.terminal !== null && streams?.hasReceivedInput === true;
    const seconds = ended.duration_ms / MS_PER_SECOND;
    if (isPass && !wasTypedInto && spec.group === undefined)
      history.recordWork(spec.cwd, tracked.command, seconds, busyShareOf(job), prepared?.workForm);
    const lockfilesOfRepeat = prepared?.isRepeat === true ? (prepared.lockfiles ?? '') : undefined;
    return triesByHand.onEndedHere(tracked, outcome, lockfilesOfRepeat);
  }

  const wasTypedWithoutMeshwork = spec.keeps_leftovers === true;
  if (wasTypedWithoutMeshwork && ended.left_running > 0) {
    const why = `it starts background processes, which end on ${place.name}`;
    track.mark(spec, why);
    return [`${why}, so it runs locally from now on`];
  }

  // If the job failed there, `triesByHand.onFailedThere` was called when its changes came back.
  if (isPass) triesByHand.forget(tracked);
  return [];
}

/**
 * Notes an attempt whose outcome is unknown, since it may still run. It is to be ended once its
 * node is in reach, unless its job is in the background, and is neither cancelled nor replaced.
 */
export function keepAttemptUnresolved(
  { store, followed }: SharedState,
  { job, spec, endRequest, stopSignal }: ActiveJob,
  attempt: number,
  place: AttemptPlace,
  { getsSecondTry = false } = {},
): void {
  const isReplaced = getsSecondTry || followed.of(job) !== undefined;
  const mustBeEnded = endRequest !== null || !runsInBackground(spec) || isReplaced;
  store.noteUnresolved({ job, attempt, place: placeEntryOf(place), mustBeEnded });
  if (stopSignal !== null) keepStopSignal(job, stopSignal);
}

function acknowledge(
  { acks }: SharedState,
  { job, spec }: ActiveJob,
  { place, ended }: EndedResult,
): void {
  const key = { job, attempt: ended.attempt };
  if (runsInBackground(spec)) acks.sendOnceJournalIsOnDisk(place.node, key);
  else acks.sendSoon(place.node, key);
}

function answerOf(
  { store }: SharedState,
  { spec }: ActiveJob,
  record: JobRecord,
  result: JobResult,
): RunObject {
  const run = runObjectOf(record);
  // The record has a shortened refusal. The client gets the whole one, with each node's reasons.
  if (result.kind === 'refused')
    return { ...run, error: { code: result.code, message: result.message } };

  const hereMs = timeHereOf(record, spec.cwd, store.finished.values());
  return hereMs === null ? run : { ...run, here_ms: hereMs };
}

function onRecorded(
  { history, answerWaits }: SharedState,
  { spec, streams }: ActiveJob,
  record: JobRecord,
  place: AttemptPlace | undefined,
  isUntimed = false,
): void {
  const hadInput = streams?.hasReceivedInput === true;
  // The items of a group enter the history one by one, so the group itself does not.
  if (spec.group === undefined && !isUntimed && record.in_snapshot !== true)
    history.onFinished(record, spec, hadInput, place);

  answerWaits(record.job);
}
