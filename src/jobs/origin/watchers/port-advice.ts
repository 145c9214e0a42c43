// Joins an attempt to the two parts of `src/ports` that explain its troubles with ports of
// localhost. The jobs that serve `cp` and `ports open` neither open a port nor look for a server.
import { LateServers, TakenPorts } from '../../../ports/index.ts';
import { hasPassed } from '../../../protocol/jobs/jobs.ts';
import { addResultNotice, isFromEarlierDaemon } from '../active-job.ts';
import type { Watcher } from '../attempt.ts';
import { notifyFollowers, recordOfActive } from '../client-answers.ts';
import type { Watched } from './watched.ts';

/** Explains that a command here could not open a port because another job's tunnel holds it. */
export function watchTakenPorts({ shared, active, place }: Watched): Watcher | undefined {
  if (active.spec.serves !== undefined || place.node !== shared.self()) return undefined;

  const ports = new TakenPorts({
    held: () => shared.ports.held(),
    commandOf: (job) => {
      const holder = shared.jobs.get(job);
      return holder === undefined ? null : recordOfActive(shared, holder).command;
    },
    // Of an attempt that an earlier daemon has started, output has passed unread.
    isOutputRead: active.streams !== null && !isFromEarlierDaemon(active),
  });
  return { read: (bytes) => ports.read(bytes), causesOfFailure: () => ports.notices() };
}

/** Explains that a server came up here too late to get a tunnel from the command's node. */
export function watchLateServers({ shared, active, attempt, place }: Watched): Watcher | undefined {
  if (active.spec.serves !== undefined || place.node === shared.self()) return undefined;

  const servers = new LateServers({
    silent: active.prepared?.silentPorts ?? [],
    node: place.name,
    isServedThere: (port) => shared.ports.origin.isServedAt(place.node, active.job, port),
    serversAmong: (ports) => shared.ports.servers.among(ports, active),
    notify: (notice) => {
      addResultNotice(active, notice);
      notifyFollowers(shared, active, notice);
    },
    log: shared.log,
  });
  // What comes up here during a batch is mostly the server of another item, so an item is told only
  // if it fails.
  if (active.spec.batch === undefined) servers.watch();
  attempt.seen.isAwaitingServers = () => servers.isAwaiting;
  return {
    // The command may have failed for want of a server that has come up here just now.
    lookLastTime: ({ outcome }) =>
      servers.isAwaiting && !hasPassed(outcome) ? servers.lookLastTime() : undefined,
    stop: () => servers.stop(),
  };
}
