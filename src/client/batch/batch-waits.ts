import { countOf } from '../../util/index.ts';
import type { StateEvent } from '../job-session.ts';

export interface JobNews {
  /** Null if the daemon has said nothing yet. */
  readonly event: StateEvent | null;
  readonly hasBegun: boolean;
}

/**
 * The event that says why none of the commands runs; null if one runs. Files under way come before
 * full slots, since the queued jobs may wait for just these. A silent node or daemon is reported
 * elsewhere, and so is a node that is awaited.
 */
export function reasonToWait(jobs: readonly JobNews[]): StateEvent | null {
  const events = jobs.flatMap(({ event }) =>
    event === null || event.away != null || event.isDaemonBack !== undefined ? [] : [event],
  );
  if (events.some(({ state }) => state === 'running')) return null;

  const reasons = events.filter((event) => event.away === undefined && event.awaits_node !== true);
  return reasons.find(({ state }) => state !== 'queued') ?? reasons[0] ?? null;
}

/** Says for which drained or absent node a job waits; null if none does. */
export const awaitedNodeText = (jobs: readonly JobNews[]): string | null =>
  jobs.find(({ event }) => event?.awaits_node === true)?.event?.detail ?? null;

/** What a stopped batch still waits for, such as `the results of 3 jobs from tower`. */
export function awaitedText(jobs: readonly JobNews[]): string {
  if (jobs.length === 0) return 'its output to be read';

  const silent = jobs.filter(({ event }) => event?.away != null);
  const others = jobs.filter((job) => !silent.includes(job));
  const returning = others.filter(({ event, hasBegun }) => hasBegun && event?.state === 'syncing');
  const ending = others.filter((job) => !returning.includes(job));

  const parts: string[] = [];
  if (silent.length > 0) parts.push(`an answer${nodesText('from', silent)}`);
  if (returning.length > 0)
    parts.push(`the results of ${countOf(returning.length, 'job')}${nodesText('from', returning)}`);
  if (ending.length > 0)
    parts.push(`the end of ${countOf(ending.length, 'job')}${nodesText('on', ending)}`);
  return parts.join(', and for ');
}

function nodesText(preposition: string, jobs: readonly JobNews[]): string {
  const nodes = new Set(jobs.flatMap(({ event }) => event?.node ?? []));
  return nodes.size === 0 ? '' : ` ${preposition} ${[...nodes].join(', ')}`;
}
