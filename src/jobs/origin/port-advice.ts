// Joins an attempt to the two parts of `src/ports` that explain its troubles with ports of
// localhost.
import { LateServers, TakenPorts } from '../../ports/index.ts';
import type { AttemptPlace } from '../rules/scheduling/origin-job.ts';
import { type ActiveJob, addResultNotice, isFromEarlierDaemon } from './active-job.ts';
import { notifyFollowers, recordOfActive } from './client-answers.ts';
import type { SharedState } from './shared-state.ts';

/** Call this when an attempt is sent or reattached. */
export function beginPortAdvice(shared: SharedState, active: ActiveJob, place: AttemptPlace): void {
  if (active.portAdvice !== undefined) return;
  // The jobs of `cp` and `ports open` neither open a port nor look for a server.
  const isMeshworksOwnJob = active.spec.serves !== undefined;
  if (isMeshworksOwnJob) return;

  const takenPorts = takenPortsOf(shared, active, place);
  const lateServers = lateServersOf(shared, active, place);
  // What comes up here during a batch is mostly the server of another item, so an item is told only
  // if it fails.
  if (active.spec.batch === undefined) lateServers.watch();
  active.portAdvice = { takenPorts, lateServers };
}

/** Explains that a command here could not open a port because another job's tunnel holds it. */
function takenPortsOf(shared: SharedState, active: ActiveJob, { node }: AttemptPlace): TakenPorts {
  return new TakenPorts({
    held: () => (node === shared.self() ? shared.ports.held() : []),
    commandOf: (job) => {
      const holder = shared.jobs.get(job);
      return holder === undefined ? null : recordOfActive(shared, holder).command;
    },
    // Of an attempt that an earlier daemon has started, output has passed unread.
    isOutputRead: active.streams !== null && !isFromEarlierDaemon(active),
  });
}

/** Explains that a server came up here too late to get a tunnel from the command's node. */
function lateServersOf(
  shared: SharedState,
  active: ActiveJob,
  { node, name }: AttemptPlace,
): LateServers {
  const { job, silentPorts = [] } = active;
  return new LateServers({
    silent: node === shared.self() ? [] : silentPorts,
    node: name,
    isServedThere: (port) => shared.ports.origin.isServedAt(node, job, port),
    serversAmong: (ports) => shared.ports.servers.among(ports, active),
    notify: (notice) => {
      addResultNotice(active, notice);
      notifyFollowers(shared, active, notice);
    },
    log: shared.log,
  });
}

/** Call this when an attempt is over. */
export function endPortAdvice(active: ActiveJob): void {
  active.portAdvice?.lateServers.stop();
  active.portAdvice = undefined;
}
