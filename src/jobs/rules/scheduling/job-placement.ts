import type { NodeId } from '../../../util/index.ts';
import type { Candidate } from './candidate.ts';
import type { OriginJob } from './job-table.ts';
import type { OriginState } from './origin-state.ts';
import { place, type Placement } from './placement.ts';

export type Possible = Extract<Placement, { kind: 'candidates' }>;
export type Impossible = Extract<Placement, { kind: 'impossible' }>;

export function placementOf(
  shared: OriginState,
  { submission, refusals }: Pick<OriginJob, 'submission' | 'refusals'>,
  nodes: readonly Candidate[],
): Placement {
  const { rules, random, historyOf } = shared.options;
  return place(submission.placement, {
    nodes,
    unseen: shared.unseen(),
    rules,
    random,
    refusals,
    history: historyOf?.(submission, nodes),
  });
}

/** Like `placementOf`, for many jobs: those with the same signature share one placement. */
export function sharedPlacements(
  shared: OriginState,
  nodes: readonly Candidate[],
): (job: OriginJob) => Placement {
  const bySignature = new Map<string, Placement>();
  return (job) =>
    bySignature.getOrInsertComputed(job.signature, () => placementOf(shared, job, nodes));
}

export const isPlaceable = (shared: OriginState, job: OriginJob): boolean =>
  placementOf(shared, job, shared.candidates()).kind === 'candidates';

/** How many queued jobs only that node could take, whether it is drained already or not. */
export function countStrandedBy(shared: OriginState, id: NodeId): number {
  const nodes = shared.candidates().map((node) => (node.id === id ? asDrained(node) : node));
  const placementIfDrained = sharedPlacements(shared, nodes);

  const queued = shared.table.inState('queued');
  return queued.filter((job) => waitsForUndrainOf(id, placementIfDrained(job))).length;
}

const asDrained = (node: Candidate): Candidate =>
  node.load === null ? node : { ...node, load: { ...node.load, draining: true } };

const waitsForUndrainOf = (id: NodeId, placement: Placement): boolean =>
  placement.kind === 'impossible' &&
  placement.rejected.some((node) => node.id === id && node.drained === true);
