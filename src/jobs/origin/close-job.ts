// The last step of a job: its record is written, its end is acknowledged, and its client answered.
import { nowMs } from '../../platform/machine-loop.ts';
import type { RunObject } from '../../protocol/control-reports.ts';
import type { JobRecord } from '../../protocol/job-record.ts';
import { type JobSpec, runsInBackground } from '../../protocol/job-spec.ts';
import { runObjectOf } from '../rules/run-object.ts';
import type { AttemptPlace, JobResult } from '../rules/scheduling/origin-job.ts';
import type { ActiveJob } from './active-job.ts';
import { type EndedResult, itemOf } from './groups.ts';
import { placeEntryOf } from './journal/entry-conversion.ts';
import { takeLateResultNotices } from './late-ends.ts';
import type { OriginParts } from './origin-parts.ts';
import { withNotices } from './records/record-notices.ts';
import { withoutRepeatInfo } from './records/repeat-info.ts';
import { timeHereOf } from './records/time-here.ts';

export function closeJob(
  parts: OriginParts,
  active: ActiveJob,
  draft: JobRecord,
  result: JobResult,
): void {
  const { job, streams, client } = active;
  const record = finalRecordOf(parts, active, draft, result);

  parts.jobs.delete(job);
  if (result.kind === 'unknown') keepAttemptUnresolved(parts, active, record.attempt, result.place);
  parts.store.note({ e: 'finished', record });

  parts.projects?.finished(job, result.kind === 'ended' ? result.place.node : null);
  if (result.kind === 'ended') acknowledge(parts, active, result);

  streams?.finish();
  client?.resolve(answerOf(parts, active, record, result));
  onRecorded(parts, active, record, result);
}

/** Writes the records of a group's items, and tells the client. An item keeps its first record. */
export function closeItems(
  parts: OriginParts,
  group: ActiveJob,
  items: readonly JobRecord[],
  result: JobResult,
): void {
  for (const [index, item] of items.entries()) {
    const earlierRecord = parts.store.finished.get(item.job);
    if (earlierRecord !== undefined) {
      group.client?.onEvent({ kind: 'item', index, run: runObjectOf(earlierRecord) });
      continue;
    }

    parts.store.note({ e: 'finished', record: item });
    group.client?.onEvent({ kind: 'item', index, run: runObjectOf(item) });
    onRecorded(parts, itemOf(group, index), item, result);
  }
}

function finalRecordOf(
  parts: OriginParts,
  active: ActiveJob,
  draft: JobRecord,
  result: JobResult,
): JobRecord {
  const hasRun = result.kind === 'ended';
  const lateResults =
    hasRun && active.client !== null ? takeLateResultNotices(draft.project, parts.store) : [];
  const lessons = hasRun ? learnWhetherToStay(parts, active.spec, draft, result) : [];

  const record = {
    ...withNotices(draft, [...lessons, ...lateResults]),
    trace: active.stepTimes?.trace(nowMs()),
  };
  return hadPipedInput(active) ? withoutRepeatInfo(record) : record;
}

function hadPipedInput({ spec, streams, entry }: ActiveJob): boolean {
  if (spec.terminal !== null) return false;
  if (streams?.hasStdin === true) return streams.hasReceivedInput;
  // Without a client, as after a restart, only the journal can tell that the input was empty.
  return spec.stdin && entry.stdin_bytes !== 0;
}

/**
 * Reports the end to `CommandMarks`, which learns from it whether the command needs this machine.
 * @returns a notice if the command stays here from now on
 */
function learnWhetherToStay(
  { marks, self }: OriginParts,
  spec: JobSpec,
  record: JobRecord,
  { place, ended }: EndedResult,
): string[] {
  if (marks === undefined) return [];

  const hasPassed = record.return_code === 0;
  if (place.node === self()) return marks.onEnded(spec, { hasPassedHere: hasPassed });

  const wasTypedWithoutMeshwork = spec.keeps_leftovers === true;
  if (wasTypedWithoutMeshwork && ended.left_running > 0)
    return marks.onLeftRunning(spec, place.name);

  // A failure on another node was reported when its changes had come back, and must be remembered.
  return hasPassed ? marks.onEnded(spec, { hasPassedHere: false }) : [];
}

/** The attempt may still run. Only that of a background job which nobody has ended may go on. */
function keepAttemptUnresolved(
  { store }: OriginParts,
  { job, spec, endRequest }: ActiveJob,
  attempt: number,
  place: AttemptPlace,
): void {
  const mustBeEnded = endRequest !== null || !runsInBackground(spec);
  store.noteUnresolved({ job, attempt, place: placeEntryOf(place), mustBeEnded });
}

function acknowledge(
  { acks }: OriginParts,
  { job, spec }: ActiveJob,
  { place, ended }: EndedResult,
): void {
  const key = { job, attempt: ended.attempt };
  if (runsInBackground(spec)) acks.sendOnceJournalIsOnDisk(place.node, key);
  else acks.sendSoon(place.node, key);
}

function answerOf(
  { store }: OriginParts,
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
  { history, answerWaits }: OriginParts,
  { spec, streams }: ActiveJob,
  record: JobRecord,
  result: JobResult,
): void {
  const loadFactor = result.kind === 'ended' ? result.place.loadFactor : undefined;
  const hadInput = streams?.hasReceivedInput === true;
  if (spec.group === undefined) history?.onFinished(record, spec, hadInput, loadFactor);

  answerWaits(record.job);
}
