import {
  ERROR_CHARS_MAX,
  type JobError,
  type JobRecord,
  NOTICE_CHARS_MAX,
  ROUTE_CHARS_MAX,
  SHOWN_COMMAND_CHARS_MAX,
  TOOLS_MAX,
  WAITS_AT_MAX,
} from '../../../protocol/jobs/job-record.ts';
import { PATH_CHARS_MAX, runsInBackground } from '../../../protocol/jobs/job-spec.ts';
import { ATTEMPTS_MAX, hasPassed, type JobEnded } from '../../../protocol/jobs/jobs.ts';
import { MEASURED_FIELDS, pickFields } from '../../../protocol/jobs/result-fields.ts';
import type { ReturnResult } from '../../../sync/index.ts';
import { bounded } from '../../../util/index.ts';
import {
  CANCELLED_CODE,
  endOfOutcome,
  failedEnd,
  type JobEnd,
  shownCommand,
} from '../../executor/job-end.ts';
import {
  executorDownText,
  originAwayText,
  originAwayTextWithAdvice,
  originDownText,
  waitsLong,
} from '../../rules/node-away-text.ts';
import { NO_RECORD, SHELL_COMMAND } from '../../rules/run-object.ts';
import type { AttemptPlace, JobResult, JobStatus } from '../../rules/scheduling/origin-job.ts';
import { failureOf } from '../../verdict/verdict.ts';
import type { Failure } from '../../verdict/facts.ts';
import type { OutputBytes } from '../origin-streams.ts';
import type { JobFacts, Loss, RecordContext } from './record-context.ts';
import {
  noticesFromExecutor,
  noticesOfResult,
  withNotices,
  withNoticesOfRounds,
  withoutApplyAdvice,
} from './record-notices.ts';
import { repeatInfoOf } from './repeat-info.ts';

export function recordOf(result: JobResult, context: RecordContext): JobRecord {
  const place = 'place' in result ? result.place : null;
  const end = endOf(result, context);
  const fromExecutor = result.kind === 'ended' ? result.ended : null;
  const record: JobRecord = {
    ...recordOfSubmission(context),
    finished_ms: context.finishedMs,
    state: 'finished',
    return_code: end.returnCode,
    signal: end.signal,
    reason: end.reason,
    error: boundedError(end) ?? outputLossError(result, context),
    ...placeFields(place, context),
    attempt: Math.min(result.attempts, ATTEMPTS_MAX),
    attempts: result.attempts,
    route: bounded(result.route, ROUTE_CHARS_MAX),
    auto_routed: result.automatic,
    stdout_bytes: fromExecutor?.stdout_bytes ?? context.received?.stdout ?? 0,
    stderr_bytes: fromExecutor?.stderr_bytes ?? context.received?.stderr ?? 0,
    truncated: (fromExecutor?.truncated ?? false) || wasOutputLostOnTheWay(result, context),
    queue_ms: Math.round(result.queueMs),
    dispatch_ms: Math.round(result.dispatchMs),
    sync_ms: Math.round(result.syncMs),
    duration_ms: Math.round(fromExecutor?.duration_ms ?? 0),
    ...pickFields(MEASURED_FIELDS, fromExecutor),
  };
  return withNotices(record, noticesOfResult(result, context));
}

/**
 * Makes the record of an unfinished job.
 * @param status the scheduler's; null while the project is being read
 */
export function liveRecordOf(status: JobStatus | null, facts: JobFacts, nowMs: number): JobRecord {
  const submitted = withNotices(recordOfSubmission(facts), facts.notices);
  if (status === null)
    return { ...submitted, state: 'preparing', detail: 'finds out where it can run' };

  const { place, isSent } = status;
  const sentAttempts = isSent ? status.attempt : status.attempt - 1;
  const rerunNotices = status.reruns.map((text) => `${text}; it is run again`);
  return {
    ...withNotices(submitted, rerunNotices),
    state: RECORD_STATES[status.state],
    detail: bounded(status.detail, NOTICE_CHARS_MAX),
    queue_position: status.queuePosition,
    ...placeFields(place, facts),
    // The directory on the executor is known only once the files are there.
    ...(isSent ? {} : { cwd: null }),
    attempt: sentAttempts,
    attempts: sentAttempts,
    route: bounded(status.route, ROUTE_CHARS_MAX),
    auto_routed: status.automatic,
    stdout_bytes: facts.received?.stdout ?? 0,
    stderr_bytes: facts.received?.stderr ?? 0,
    queue_ms: Math.round(Math.max(0, (place?.reservedAtMs ?? nowMs) - status.submittedAtMs)),
    sync_ms: Math.round(status.syncMs),
    duration_ms:
      status.startedAtMs === null ? 0 : Math.round(Math.max(0, nowMs - status.startedAtMs)),
    waits_at: status.queuePosition === null ? undefined : status.waitsAt?.slice(0, WAITS_AT_MAX),
    awaits_node: status.awaitsNode,
    slotless: status.slotless,
    locks: status.locks?.slice(),
  };
}

/**
 * The record of a job that was reported with an unknown outcome, but turns out to be still running.
 */
export function resumedRecordOf(record: JobRecord, wallMs: number): JobRecord {
  return {
    ...record,
    state: 'running',
    detail: `runs on ${record.executed_on ?? 'its node'}, which was unreachable for long`,
    finished_ms: null,
    reason: null,
    error: null,
    duration_ms: runTimeMs(record, wallMs),
  };
}

export const runTimeMs = (record: JobRecord, wallMs: number): number =>
  Math.max(0, wallMs - record.submitted_ms - record.queue_ms - record.sync_ms - record.dispatch_ms);

/** The record of a job whose real outcome arrived after it had been reported as unknown. */
export function lateRecordOf(
  record: JobRecord,
  place: AttemptPlace,
  ended: JobEnded,
  { finishedMs, cancelAsked }: Pick<RecordContext, 'finishedMs' | 'cancelAsked'>,
): JobRecord {
  const notice = 'how it ended was unknown at first and came to be known later';
  const end = lateEndOf(ended, place, record.origin, cancelAsked);
  return {
    ...withNotices(withoutApplyAdvice(record), [notice, ...noticesFromExecutor(ended, place.name)]),
    finished_ms: finishedMs,
    late: true,
    items_passed: ended.items?.map(({ outcome }) => hasPassed(outcome)),
    return_code: end.returnCode,
    signal: end.signal,
    reason: end.reason,
    error: boundedError(end) ?? diskLossError(ended, place),
    stdout_bytes: ended.stdout_bytes,
    stderr_bytes: ended.stderr_bytes,
    truncated: ended.truncated,
    duration_ms: Math.round(ended.duration_ms),
    ...pickFields(MEASURED_FIELDS, ended),
  };
}

/** A job that its executor has cancelled counts as lost: exit code 130 would blame the user. */
function lateEndOf(
  { outcome, origin_away_ms: awayMs }: JobEnded,
  place: AttemptPlace,
  originName: string,
  cancelAsked: boolean,
): JobEnd {
  if (outcome.kind !== 'cancelled') return endOfOutcome(outcome, place);
  if (awayMs !== undefined) return lostEnd(originAwayText(place.name, originName, awayMs));
  return cancelAsked ? endOfOutcome(outcome, place) : nodeDownEnd(executorDownText(place.name));
}

export function returningRecordOf(ended: JobRecord, detail: string): JobRecord {
  return {
    ...ended,
    state: 'syncing',
    detail,
    // Only a duration tells this state from the sync before a command, and a lost one has none.
    duration_ms: Math.max(1, ended.duration_ms),
    finished_ms: null,
    return_code: null,
    signal: null,
    reason: null,
    error: null,
    untold: undefined,
  };
}

export function withChanges(
  record: JobRecord,
  returned: ReturnResult,
  failure = failureOf(exitOf(record), returned),
): JobRecord {
  const { changes } = returned;
  const error = record.error ?? (failure && errorOfFailure(record, failure));
  const completed = { ...record, error, changes, all_applied: undefined, finished_ms: Date.now() };
  return withNoticesOfRounds(completed, returned);
}

const exitOf = ({ job, group, reason, return_code: code, auto_routed }: JobRecord) => ({
  job: group ?? job,
  exitCode: reason === 'exited' ? code : null,
  isNodeChosen: auto_routed,
});

function errorOfFailure({ job }: JobRecord, { why, fate }: Failure): JobError {
  if (fate === undefined) return incompleteError(why);
  const waitsForThisJob = fate.kind === 'waiting' && fate.job === job;
  return { ...incompleteError(why), kind: waitsForThisJob ? 'changes_wait' : 'changes_missing' };
}

function recordOfSubmission(facts: JobFacts): JobRecord {
  const { job, origin, mesh, spec, projectOf } = facts;
  const text = commandTextOf(spec);
  // A job that does the work of a meshwork command, such as `cp`, is shown as that command.
  const shownText = bounded(spec.serves ?? text, SHOWN_COMMAND_CHARS_MAX);
  const isOneWholeCommand = spec.group === undefined && text.length <= SHOWN_COMMAND_CHARS_MAX;

  return {
    job,
    origin_id: origin.id,
    origin: origin.name,
    command: spec.shell === true ? SHELL_COMMAND : shownText,
    background: runsInBackground(spec),
    submitted_ms: facts.submittedMs,
    ...NO_RECORD,
    mesh,
    session: spec.submitter,
    batch: spec.batch,
    ...(spec.group === undefined ? {} : { group: job }),
    again: isOneWholeCommand ? repeatInfoOf(facts) : undefined,
    project: projectOf(spec.cwd),
  };
}

function commandTextOf({ command, group }: JobFacts['spec']): string {
  if (group === undefined) return shownCommand(command);
  return `${group.commands.length} items: ${group.commands.map(shownCommand).join('; ')}`;
}

function placeFields(place: AttemptPlace | null, { factsOfNode }: Pick<JobFacts, 'factsOfNode'>) {
  if (place === null) return {};
  const nodeFacts = factsOfNode(place.node);
  return {
    executed_on: place.name,
    executed_on_id: place.node,
    os: nodeFacts?.os ?? null,
    arch: nodeFacts?.arch ?? null,
    cwd: bounded(place.cwd, PATH_CHARS_MAX),
    tools: Object.fromEntries(Object.entries(place.tools).slice(0, TOOLS_MAX)),
  };
}

const RECORD_STATES: Readonly<Record<JobStatus['state'], JobRecord['state']>> = {
  queued: 'queued',
  reserving: 'queued',
  syncing: 'syncing',
  starting: 'preparing',
  preparing: 'preparing',
  running: 'running',
  detached: 'running',
  cancelling: 'running',
};

const boundedError = ({ error }: JobEnd) =>
  error === undefined ? null : { ...error, message: bounded(error.message, ERROR_CHARS_MAX) };

/**
 * Derives reason, exit code and error. A cancelled job counts as lost if this node has ended it of
 * its own accord, or if its executor has done so unasked.
 */
function endOf(
  result: JobResult,
  { cancelAsked, lostBecause, origin, spec }: RecordContext,
): JobEnd {
  if (result.kind === 'refused') return failedEnd('refused', result.code, result.message);
  if (result.kind === 'unknown') return failedEnd('unknown', 'unknown_outcome', result.message);
  if (result.kind === 'ended' && result.ended.outcome.kind !== 'cancelled')
    return endOfOutcome(result.ended.outcome, result.place);

  // The job was cancelled, before or while it ran. Its end depends on who did that.
  if (lostBecause !== null) return endOfLoss(lostBecause, origin.name);
  if (result.kind === 'cancelled')
    return { reason: 'cancelled', returnCode: CANCELLED_CODE, signal: null };
  if (cancelAsked) return endOfOutcome(result.ended.outcome, result.place);

  // The executor has cancelled the command. Exit code 130 would wrongly say that the user did.
  const { name } = result.place;
  const awayMs = result.ended.origin_away_ms;
  return awayMs === undefined
    ? nodeDownEnd(executorDownText(name))
    : lostEnd(originAwayTextWithAdvice(name, origin.name, awayMs, waitsLong(spec)));
}

const endOfLoss = (loss: Loss, originName: string): JobEnd =>
  loss.kind === 'shutdown' ? nodeDownEnd(originDownText(originName)) : lostEnd(loss.reason);

const lostEnd = (message: string): JobEnd => failedEnd('lost', 'lost', message);

const nodeDownEnd = (message: string): JobEnd => ({
  ...lostEnd(message),
  error: { code: 'lost', message, kind: 'node_down' },
});

/** The error of a command that ran, but whose output or changes did not all arrive. */
const incompleteError = (message: string): JobError => ({
  code: 'incomplete',
  message: bounded(message, ERROR_CHARS_MAX),
});

function diskLossError({ lost }: JobEnded, { name }: AttemptPlace): JobError | null {
  const text = `part of the output was lost: the disk of ${name} could not keep it. \`meshwork prune --yes\` there makes room`;
  return lost === true ? incompleteError(text) : null;
}

function outputLossError(result: JobResult, context: RecordContext): JobError | null {
  const onDisk = result.kind === 'ended' ? diskLossError(result.ended, result.place) : null;
  if (onDisk !== null) return onDisk;
  return wasOutputLostOnTheWay(result, context)
    ? incompleteError('part of the output was lost')
    : null;
}

/**
 * Whether output was lost on its way here. Output that the client stopped reading does not count as
 * lost.
 */
function wasOutputLostOnTheWay(
  result: JobResult,
  { received, unread = [] }: RecordContext,
): boolean {
  if (received === null) return false;
  if (result.kind !== 'ended' || result.ended.truncated) return false;

  const isShort = (name: keyof OutputBytes): boolean =>
    received[name] < result.ended[`${name}_bytes`];
  return (['stdout', 'stderr'] as const).some((name) => isShort(name) && !unread.includes(name));
}
