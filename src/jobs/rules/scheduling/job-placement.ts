// Asks `place` about a job of the origin's table, with all that the origin knows by now.
import type { NodeId } from '../../../util/index.ts';
import type { Candidate } from './candidate.ts';
import type { OriginJob } from './job-table.ts';
import type { OriginState } from './origin-state.ts';
import { place, type Placement } from './placement.ts';

export type Possible = Extract<Placement, { kind: 'candidates' }>;
export type Impossible = Extract<Placement, { kind: 'impossible' }>;

export function placementOf(
  shared: OriginState,
  job: OriginJob,
  nodes: readonly Candidate[],
  nowMs: number,
): Placement {
  const { rules, random, historyOf } = shared.options;
  const { submission, refusals } = job;
  return place(submission.placement, {
    nodes,
    unseen: shared.unseen(),
    rules,
    random,
    refusals,
    backlog: backlogOf(shared, job, nowMs),
    ...(historyOf !== undefined && { history: historyOf(submission) }),
  });
}

/** How many other jobs wait, and how long this one has been waiting for a faster node. */
function backlogOf({ table }: OriginState, job: OriginJob, nowMs: number) {
  const isQueued = table.get(job.submission.job)?.state.kind === 'queued';
  return {
    jobs: isQueued ? table.queuedCount - 1 : table.queuedCount,
    passedOverMs: nowMs - (job.passedOverSinceMs ?? nowMs),
  };
}

/** Like `placementOf`, for many jobs: those with the same signature share one placement. */
export function sharedPlacements(
  shared: OriginState,
  nodes: readonly Candidate[],
  nowMs: number,
): (job: OriginJob) => Placement {
  const bySignature = new Map<string, Placement>();
  return (job) => {
    const placement = bySignature.get(job.signature) ?? placementOf(shared, job, nodes, nowMs);
    bySignature.set(job.signature, placement);
    return placement;
  };
}

export const isPlaceable = (shared: OriginState, job: OriginJob, nowMs: number): boolean =>
  placementOf(shared, job, shared.candidates(), nowMs).kind === 'candidates';

/** How many queued jobs only that node could take, whether it is drained already or not. */
export function countStrandedBy(shared: OriginState, id: NodeId, nowMs: number): number {
  const nodes = shared.candidates().map((node) => (node.id === id ? asDrained(node) : node));
  const placementIfDrained = sharedPlacements(shared, nodes, nowMs);

  const queued = shared.table.inState('queued');
  return queued.filter((job) => waitsForUndrainOf(id, placementIfDrained(job))).length;
}

const asDrained = (node: Candidate): Candidate =>
  node.load === null ? node : { ...node, load: { ...node.load, draining: true } };

const waitsForUndrainOf = (id: NodeId, placement: Placement): boolean =>
  placement.kind === 'impossible' &&
  placement.rejected.some((node) => node.id === id && node.drained === true);
