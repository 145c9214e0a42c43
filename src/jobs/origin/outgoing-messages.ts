// Completes the scheduler's messages with what only the daemon knows, and sends them to executors.
import type { JobContext } from '../../protocol/jobs/job-spec.ts';
import type { JobMessage, StopSignal } from '../../protocol/jobs/jobs.ts';
import { type JobId, type NodeId, RecentMap } from '../../util/index.ts';
import type { SharedState } from './shared-state.ts';

const STOP_SIGNALS_KEPT_MAX = 1024;
/** The journal lacks these, so after a restart such an attempt gets SIGTERM. */
const stopSignalsOfClosedJobs = new RecentMap<JobId, StopSignal>(STOP_SIGNALS_KEPT_MAX);

/** Keeps the signal for an attempt that is cancelled only once its node is back. */
export function keepStopSignal(job: JobId, signal: StopSignal): void {
  stopSignalsOfClosedJobs.set(job, signal);
}

/**
 * Sends a message once. No resend is needed: the scheduler learns of a lost link, and reservations
 * time out.
 * @returns false if there is no link
 */
export function sendToExecutor(shared: SharedState, to: NodeId, message: JobMessage): boolean {
  const link = shared.jobLinks.executor(to);
  const isSent = link !== null && link.send(withDaemonDetails(shared, message, to));
  if (!isSent) shared.log.debug('not sent: no link', { to, message: message.t });
  return isSent;
}

function withDaemonDetails(shared: SharedState, message: JobMessage, to: NodeId): JobMessage {
  switch (message.t) {
    case 'job.reserve': {
      const isFollower = shared.followed.of(message.job)?.verb === 'wait';
      const context = contextForNode(shared, to, message.context);
      return { ...message, context, ...(isFollower && { standby: true }) };
    }
    case 'job.cancel': {
      const { job } = message;
      const signal = shared.jobs.get(job)?.stopSignal ?? stopSignalsOfClosedJobs.get(job);
      return signal === undefined ? message : { ...message, signal };
    }
    default:
      return message;
  }
}

/**
 * A job reaches the origin's servers through tunnels. This leaves out the ports that only lead on
 * to the same port on `node`, where the job finds their servers without a tunnel.
 */
export function contextForNode(
  shared: SharedState,
  node: NodeId,
  context: JobContext | undefined,
): JobContext | undefined {
  if (context?.ports === undefined) return context;

  const leadsToNode = (port: number): boolean => shared.ports.origin.isForwardedTo(node, port);
  const tunnelledToOrigin = context.ports.back.filter((port) => !leadsToNode(port));
  return { ...context, ports: { ...context.ports, back: tunnelledToOrigin } };
}
