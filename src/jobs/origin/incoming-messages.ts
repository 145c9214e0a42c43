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
  switch (message.t) {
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
  const active = jobOfMessage(parts, from, message);
  if (active !== null && connectedAttemptOf(active)?.request === 'start')
    active.streams?.startStdin();
  tellScheduler(parts, from, message);
}

/** Resends the stdin that the command lacks. If part of it is no longer buffered, ends the job. */
function onAttached(parts: OriginParts, from: NodeId, message: JobMessageOf<'job.attached'>): void {
  const active = jobOfMessage(parts, from, message);
  tellScheduler(parts, from, message);
  if (active === null || active.streams === null || !message.running) return;

  const isStdinWhole = active.streams.startStdin(message.stdin_offset);
  if (!isStdinWhole) {
    const reason =
      'part of its stdin was lost with the link to its executor: it ran in part and was ended';
    endAsLost(parts, active, reason);
  }
}

function onItemsEnded(
  parts: PartsWithEnds,
  from: NodeId,
  message: JobMessageOf<'job.items'>,
): void {
  const group = jobOfMessage(parts, from, message);
  if (group !== null) void parts.ends.finishEarlierItems(group, message.ended);
}

/** If the output is read here, the scheduler learns of the end only once all of it has arrived. */
function onEnded(parts: PartsWithEnds, from: NodeId, ended: JobEnded): void {
  // The executor missed the acknowledgement and repeats the end.
  if (isAlreadyRecorded(parts, ended)) return parts.acks.send(from, ended);

  const active = jobOfMessage(parts, from, ended);
  if (active === null) return tellScheduler(parts, from, ended);

  // The command may have failed for want of a server that has come up here just now. Its result
  // then says so.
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

/** Null unless the message is about a job's connected attempt, and from that attempt's node. */
function jobOfMessage(
  { jobs }: OriginParts,
  from: NodeId,
  { job, attempt }: AttemptKey,
): ActiveJob | null {
  const active = jobs.get(job);
  if (active === undefined) return null;

  const connected = connectedAttemptOf(active);
  return connected?.node === from && connected.attempt === attempt ? active : null;
}
