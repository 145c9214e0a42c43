// Passes the messages of executors on to the scheduler, and keeps a job's streams in step with
// them.
import type { JobEnded, JobMessage, JobMessageOf } from '../../protocol/jobs/jobs.ts';
import type { AttemptKey, NodeId } from '../../util/index.ts';
import { type ActiveJob, connectedAttemptOf } from './active-job.ts';
import { isJudgedByLog, readLoggedOutput } from './watchers/logged-output.ts';
import type { SharedStateWithEnds } from './origin-ends.ts';
import { endAsLost, isStillConnected, type SharedState } from './shared-state.ts';

export function receiveFromExecutor(
  shared: SharedStateWithEnds,
  from: NodeId,
  message: JobMessage,
): void {
  if (shared.copyLeases.receive(from, message)) return;

  switch (message.t) {
    case 'job.reserved':
      shared.environments.noteLogin(from, message);
      return tellScheduler(shared, from, message);
    case 'job.started':
      return onStarted(shared, from, message);
    case 'job.attached':
      return onAttached(shared, from, message);
    case 'job.items':
      return onItemsEnded(shared, from, message);
    case 'job.ended':
      return onEnded(shared, from, message);
    default:
      return tellScheduler(shared, from, message);
  }
}

function onStarted(shared: SharedState, from: NodeId, message: JobMessageOf<'job.started'>): void {
  const active = connectedJobOf(shared, from, message);
  if (active !== null && connectedAttemptOf(active)?.request === 'start')
    active.streams?.startStdin();
  tellScheduler(shared, from, message);
}

function onAttached(
  shared: SharedState,
  from: NodeId,
  message: JobMessageOf<'job.attached'>,
): void {
  const active = connectedJobOf(shared, from, message);
  tellScheduler(shared, from, message);

  // A command that has ended meanwhile needs no more stdin.
  if (active !== null && message.running) resumeStdinOrEndJob(shared, active, message.stdin_offset);
}

/**
 * Sends the stdin that follows the bytes which have arrived at the executor. If part of it is no
 * longer buffered, the job is ended, since its command must not read an input with a gap.
 */
function resumeStdinOrEndJob(shared: SharedState, active: ActiveJob, arrivedBytes: number): void {
  if (active.streams === null || active.streams.startStdin(arrivedBytes)) return;

  const reason =
    'part of its stdin was lost with the link to its executor: it ran in part and was ended';
  endAsLost(shared, active, reason);
}

function onItemsEnded(
  shared: SharedStateWithEnds,
  from: NodeId,
  message: JobMessageOf<'job.items'>,
): void {
  const group = connectedJobOf(shared, from, message);
  if (group !== null) void shared.ends.finishEarlierItems(group, message.ended);
}

/** If the output is read here, the scheduler learns of the end only once all of it has arrived. */
function onEnded(shared: SharedStateWithEnds, from: NodeId, ended: JobEnded): void {
  // An executor repeats an end if it has missed the acknowledgement.
  if (isAlreadyRecorded(shared, ended)) return shared.acks.send(from, ended);

  const active = connectedJobOf(shared, from, ended);
  if (active === null) return tellScheduler(shared, from, ended);

  const looks = active.attempt?.watchers.flatMap((one) => one.lookLastTime?.(ended) ?? []) ?? [];
  if (looks.length > 0) return void Promise.all(looks).then(() => onEnded(shared, from, ended));

  if (active.streams === null) {
    if (isJudgedByLog(active, ended)) void tellEndAfterLog(shared, active, from, ended);
    else tellScheduler(shared, from, ended);
    return;
  }

  const attempt = connectedAttemptOf(active);
  const tellEnd = (): void => {
    // If the link was lost, the output is read over the next one, and the executor repeats the end.
    if (isStillConnected(shared, active, attempt)) tellScheduler(shared, from, ended);
  };
  active.streams.whenOutputsClosed(tellEnd, { isCancelled: ended.outcome.kind === 'cancelled' });
}

async function tellEndAfterLog(
  shared: SharedState,
  active: ActiveJob,
  from: NodeId,
  ended: JobEnded,
): Promise<void> {
  const attempt = connectedAttemptOf(active);
  const output = await readLoggedOutput(shared, active, ended);
  // The scheduler would take an end from a lost link for a sign that the node is back. The executor
  // repeats the end over the next link.
  if (shared.isDaemonEnding() || !isStillConnected(shared, active, attempt)) return;

  if (output !== null && active.attempt !== null) active.attempt.seen.output = output;
  tellScheduler(shared, from, ended);
}

function isAlreadyRecorded({ jobs, store }: SharedState, { job, attempt }: AttemptKey): boolean {
  if (store.isUnresolved(job, attempt)) return false;
  const isFailedFirstTry = store.open.get(job)?.failed_try?.attempt === attempt;
  return isFailedFirstTry || (!jobs.has(job) && store.finished.has(job));
}

function tellScheduler({ post }: SharedState, from: NodeId, message: JobMessage): void {
  post({ kind: 'message', from, message });
}

/**
 * The job that a message is about. Null if that job has finished, or if the message is not about
 * the attempt that is connected now, or not from that attempt's node.
 */
function connectedJobOf(
  { jobs }: SharedState,
  from: NodeId,
  { job, attempt }: AttemptKey,
): ActiveJob | null {
  const active = jobs.get(job);
  if (active === undefined) return null;

  const connected = connectedAttemptOf(active);
  return connected?.node === from && connected.attempt === attempt ? active : null;
}
