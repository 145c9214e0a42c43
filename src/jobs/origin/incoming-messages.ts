// Passes the messages of executors on to the scheduler, and keeps a job's streams in step with
// them.
import type { JobEnded, JobMessage, JobMessageOf } from '../../protocol/jobs.ts';
import { isBeforeProtocol4 } from '../../protocol/version.ts';
import type { AttemptKey, NodeId } from '../../util/index.ts';
import { type ActiveJob, addResultNotice, connectedAttemptOf } from './active-job.ts';
import { olderLimitNotice } from './long-waits.ts';
import type { PartsWithEnds } from './origin-ends.ts';
import { endAsLost, isStillConnected, type OriginParts } from './origin-parts.ts';

export function receiveFromExecutor(parts: PartsWithEnds, from: NodeId, message: JobMessage): void {
  if (parts.copyLeases.receive(from, message)) return;

  switch (message.t) {
    case 'job.reserved':
      parts.environments?.noteLogin(from, message.login_names);
      return tellScheduler(parts, from, message);
    case 'job.started':
      return onStarted(parts, from, message);
    case 'job.attached':
      return onAttached(parts, from, message);
    case 'job.items':
      return onItemsEnded(parts, from, message);
    case 'job.ended':
      return onEnded(parts, from, message);
    default:
      return tellScheduler(parts, from, message);
  }
}

function onStarted(parts: OriginParts, from: NodeId, message: JobMessageOf<'job.started'>): void {
  const active = connectedJobOf(parts, from, message);
  if (active !== null && connectedAttemptOf(active)?.request === 'start')
    active.streams?.startStdin();
  tellScheduler(parts, from, message);
}

/** Handles the answer to `job.attach`, by which an attempt goes on over a new link. */
function onAttached(parts: OriginParts, from: NodeId, message: JobMessageOf<'job.attached'>): void {
  const active = connectedJobOf(parts, from, message);
  tellScheduler(parts, from, message);

  // A command that has ended meanwhile needs no more stdin.
  if (active !== null && message.running) resumeStdinOrEndJob(parts, active, message.stdin_offset);
}

/**
 * Sends the stdin that follows the bytes which have arrived at the executor. If part of it is no
 * longer buffered, the job is ended, since its command must not read an input with a gap.
 */
function resumeStdinOrEndJob(parts: OriginParts, active: ActiveJob, arrivedBytes: number): void {
  if (active.streams === null) return;

  const isResumed = active.streams.startStdin(arrivedBytes);
  if (isResumed) return;

  const reason =
    'part of its stdin was lost with the link to its executor: it ran in part and was ended';
  endAsLost(parts, active, reason);
}

function onItemsEnded(
  parts: PartsWithEnds,
  from: NodeId,
  message: JobMessageOf<'job.items'>,
): void {
  const group = connectedJobOf(parts, from, message);
  if (group !== null) void parts.ends.finishEarlierItems(group, message.ended);
}

/** If the output is read here, the scheduler learns of the end only once all of it has arrived. */
function onEnded(parts: PartsWithEnds, from: NodeId, ended: JobEnded): void {
  // An executor repeats an end if it has missed the acknowledgement.
  if (isAlreadyRecorded(parts, ended)) return parts.acks.send(from, ended);

  const active = connectedJobOf(parts, from, ended);
  if (active === null) return tellScheduler(parts, from, ended);

  // The command may have failed for want of a server that has come up here just now. So that its
  // result can say so, the ports are looked at once more, and the end is handled after that.
  const lateServers = active.portAdvice?.lateServers;
  if (lateServers?.isAwaiting === true && hasFailed(ended)) {
    void lateServers.lookLastTime().then(() => onEnded(parts, from, ended));
    return;
  }

  if (active.streams === null) return tellScheduler(parts, from, ended);

  // A node before protocol 4 does not say why it ended a command, so a notice names its limit on
  // lost links.
  if (wasEndedWhileLinkWasLost(active, ended) && isBeforeProtocol4(parts.jobLinks.executor(from)))
    addResultNotice(active, olderLimitNotice(parts.nameIfKnown(from), parts.name));

  const attempt = connectedAttemptOf(active);
  active.streams.whenOutputsClosed(() => {
    // If the link was lost, the output is read over the next one, and the executor repeats the end.
    if (isStillConnected(parts, active, attempt)) tellScheduler(parts, from, ended);
  });
}

function isAlreadyRecorded({ jobs, store }: OriginParts, { job, attempt }: AttemptKey): boolean {
  if (store.open.get(job)?.failed_try?.attempt === attempt) return true;
  return !jobs.has(job) && !store.isUnresolved(job, attempt) && store.finished.has(job);
}

const hasFailed = ({ outcome }: JobMessageOf<'job.ended'>): boolean =>
  outcome.kind !== 'exited' || outcome.code !== 0;

/** A guess: the attempt was reattached, and is cancelled although nobody here asked for that. */
function wasEndedWhileLinkWasLost(active: ActiveJob, { outcome }: JobEnded): boolean {
  const wasReattached = connectedAttemptOf(active)?.request === 'attach';
  return wasReattached && outcome.kind === 'cancelled' && active.endRequest === null;
}

function tellScheduler({ post }: OriginParts, from: NodeId, message: JobMessage): void {
  post({ kind: 'message', from, message });
}

/**
 * The job that a message is about. Null if that job has finished, or if the message is not about
 * the attempt that is connected now, or not from that attempt's node.
 */
function connectedJobOf(
  { jobs }: OriginParts,
  from: NodeId,
  { job, attempt }: AttemptKey,
): ActiveJob | null {
  const active = jobs.get(job);
  if (active === undefined) return null;

  const connected = connectedAttemptOf(active);
  return connected?.node === from && connected.attempt === attempt ? active : null;
}
