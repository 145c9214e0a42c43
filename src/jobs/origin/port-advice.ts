// Joins an attempt to the two parts of `src/ports` that explain its troubles with ports of
// localhost.
import { LateServers, TakenPorts } from '../../ports/index.ts';
import type { AttemptPlace } from '../rules/scheduling/origin-job.ts';
import type { ActiveJob, OriginParts } from './active-job.ts';
import { notifyFollowers, recordOfActive } from './client-answers.ts';

/** Call this when an attempt is sent or reattached. */
export function beginPortAdvice(
  parts: OriginParts,
  active: ActiveJob,
  { node, name }: AttemptPlace,
): void {
  const { ports, jobs, self, log } = parts;
  // The jobs of `cp` and `ports open` neither open a port nor look for a server.
  if (ports === undefined || active.portAdvice !== undefined || active.spec.serves !== undefined)
    return;
  const { job, spec, stage, silentPorts = [] } = active;
  const isHere = node === self();
  const ownBackPorts = isHere || stage.at !== 'scheduled' ? [] : (stage.context?.ports?.back ?? []);
  const taken = new TakenPorts({
    held: () => ports.heldOn(node).filter(({ port }) => !ownBackPorts.includes(port)),
    where: isHere ? 'here' : `on ${name}`,
    commandOf: (holder) => {
      const holding = jobs.get(holder);
      return holding === undefined ? null : recordOfActive(parts, holding).command;
    },
    // Of an attempt that an earlier daemon has started, output has passed unread.
    isOutputRead: active.streams !== null && active.steps !== null,
  });
  const late = new LateServers({
    silent: isHere ? [] : silentPorts,
    node: name,
    isServedThere: (port) => ports.origin.isServedAt(node, job, port),
    notify: (notice) => {
      active.notices = [...active.notices, notice];
      notifyFollowers(parts, active, notice);
    },
    log,
  });
  // What comes up here during a batch is mostly the server of another item, so an item is told only
  // if it fails.
  if (spec.batch === undefined) late.watch();
  active.portAdvice = { taken, late };
}

/** Call this when an attempt is over. */
export function endPortAdvice(active: ActiveJob): void {
  active.portAdvice?.late.stop();
  active.portAdvice = undefined;
}
