// Decides which jobs wait in the queue. A job waits as long as a node could take it, or may soon be
// able to. Otherwise it is refused.
import { GROUP_MS_MIN } from '../../../protocol/jobs/groups.ts';
import { assert, type JobId, type NodeId } from '../../../util/index.ts';
import { AwaitedNodes, isOnlyAway } from './awaited-nodes.ts';
import type { Rejection } from './candidate.ts';
import { requestInHome } from './home-fallback.ts';
import { type Impossible, placementOf, type Possible, sharedPlacements } from './job-placement.ts';
import {
  type OriginJob,
  termsOf,
  waitsForRestart,
  withoutMemoryNeed,
  withSignature,
} from './job-table.ts';
import type { Submission } from './origin-job.ts';
import type { OriginState } from './origin-state.ts';
import type { Placement } from './placement.ts';
import { drainedText, whyWaitingText } from './wait-text.ts';

export const QUEUED_JOBS_MAX = 4096;
const ORIGIN_JOBS_MAX = 8192;
/**
 * A group that waits longer than this may be held up by something slow, and not just by the groups
 * before it.
 */
const GROUP_WAIT_MS_MAX = 3 * GROUP_MS_MIN;

export class QueueWatch {
  readonly #shared: OriginState;
  readonly #awaited: AwaitedNodes;
  #sequence = 0;

  constructor(shared: OriginState) {
    this.#shared = shared;
    this.#awaited = new AwaitedNodes(shared);
  }

  onSubmit(submission: Submission, nowMs: number): void {
    const { table } = this.#shared;
    assert(table.get(submission.job) === undefined, 'a job id was submitted twice');

    const { queuedCount } = table;
    const isFull = queuedCount >= QUEUED_JOBS_MAX || table.size >= ORIGIN_JOBS_MAX;
    const job = this.enqueue(submission, {}, nowMs);
    if (isFull) {
      const message = `${queuedCount} jobs wait for a slot already, more are not taken; nothing ran`;
      return this.#shared.refuse(job, 'queue_full', message, nowMs);
    }

    const placement = placementOf(this.#shared, job, this.#shared.candidates());
    if (placement.kind === 'candidates') return void this.#storeAsPlaceable(job, placement);
    if (this.#storeIfNodeIsAwaited(job, placement, nowMs) !== null) return;

    if (this.#waitsForLinks(job, placement, nowMs)) this.#noteWaitReason(job, placement);
    else this.#refuse(job, placement, nowMs);
  }

  /**
   * Puts a job into the queue.
   * @param restored what an earlier daemon had noted of the job; empty for a new one
   */
  enqueue(submission: Submission, restored: Partial<OriginJob>, nowMs: number): OriginJob {
    const job = withSignature({
      submission,
      sequence: this.#sequence++,
      submittedAtMs: nowMs,
      state: { kind: 'queued' },
      attempt: 1,
      refusals: submission.leftOut ?? new Map(),
      syncFailures: new Map(),
      avoided: [],
      reruns: [],
      lostPlace: null,
      patientUntilMs: nowMs,
      impossibleSinceMs: null,
      wasPlaceable: false,
      lowMemorySinceMs: null,
      route: '',
      ...restored,
    });

    // The parent of a nested job waits for it, and may hold the memory.
    return this.#store(termsOf(job).parent === null ? job : withoutMemoryNeed(job));
  }

  reconsider(id: JobId, nowMs: number): void {
    const job = this.#shared.table.get(id);
    if (job?.state.kind !== 'queued') return;
    this.review(job, placementOf(this.#shared, job, this.#shared.candidates()), nowMs);
  }

  reconsiderAll(nowMs: number): void {
    const placementNow = sharedPlacements(this.#shared, this.#shared.candidates());
    for (const job of this.#shared.table.inState('queued')) {
      const placement = placementNow(job);
      if (shouldSplitGroup(job, placement, nowMs)) this.#refuseGroup(job, nowMs);
      else this.review(job, placement, nowMs);
    }

    this.#shared.announceProgress(nowMs);
  }

  /**
   * Refuses a queued job that no node can take, unless that is temporary.
   * @returns the updated job; null if it was refused
   */
  review(job: OriginJob, placement: Placement, nowMs: number): OriginJob | null {
    this.#noteWaitReason(job, placement);
    if (placement.kind === 'candidates') return this.#storeAsPlaceable(job, placement);

    const awaiting = this.#storeIfNodeIsAwaited(job, placement, nowMs);
    if (awaiting !== null) return awaiting;

    if (this.#maySoonBePlaceable(job, placement, nowMs)) {
      const impossibleSinceMs = job.impossibleSinceMs ?? nowMs;
      return this.#store({ ...job, impossibleSinceMs, awaitedText: undefined });
    }

    const inHome = requestInHome(job);
    if (inHome !== null)
      return this.#store(withSignature({ ...job, ...inHome, awaitedText: undefined }));

    this.#refuse(job, placement, nowMs);
    return null;
  }

  noteLinkLost(node: NodeId, nowMs: number): void {
    this.#awaited.noteLinkLost(node, nowMs);
  }

  /**
   * Whether a node may still turn up that can take the job, because this node has just started or
   * moved, and lacks links. While it was away, it has taken all others for dead.
   */
  mayChangeWithLinks({ code, rejected }: Impossible, nowMs: number): boolean {
    const { settledAtMs } = this.#shared.options;
    if (settledAtMs === undefined || nowMs >= settledAtMs()) return false;

    const unseen = new Set(this.#shared.unseen().map(({ id }) => id));
    if (code === 'unknown_node') return unseen.size > 0;
    const mayBeBack = (node: Rejection): boolean =>
      isOnlyAway(node) && this.#shared.nodeView(node.id)?.state === 'dead';
    return rejected.some((node) => node.isTemporary || unseen.has(node.id) || mayBeBack(node));
  }

  /** @returns null if the job waits for no node that is drained or away */
  #storeIfNodeIsAwaited(job: OriginJob, { rejected }: Impossible, nowMs: number): OriginJob | null {
    const drained = this.#awaited.drainedNode(job, rejected);
    if (drained !== null)
      return this.#store({ ...job, impossibleSinceMs: null, awaitedText: drainedText(drained) });

    const absence = this.#awaited.absence(job, rejected, nowMs);
    if (absence === null || absence.isOver) return null;
    const impossibleSinceMs = job.impossibleSinceMs ?? nowMs;
    return this.#store({ ...job, impossibleSinceMs, awaitedText: absence.text });
  }

  #maySoonBePlaceable(job: OriginJob, placement: Impossible, nowMs: number): boolean {
    const hasNamedNodeRefused =
      job.submission.placement.target.kind === 'node' && job.refusals.size > 0;
    if (nowMs < job.patientUntilMs && !hasNamedNodeRefused) return true;
    if (this.#waitsForLinks(job, placement, nowMs)) return true;

    const isObstacleTemporary =
      job.wasPlaceable && placement.rejected.some(({ isTemporary }) => isTemporary);
    const { impossibleSinceMs: sinceMs } = job;
    const hasWaitedEnough =
      sinceMs !== null && nowMs - sinceMs >= this.#shared.timings.impossibleMs;
    return isObstacleTemporary && !hasWaitedEnough;
  }

  #waitsForLinks(job: OriginJob, placement: Impossible, nowMs: number): boolean {
    const awaitsRestart =
      waitsForRestart(job) && placement.rejected.some((node) => this.#mayBeRestarting(node, nowMs));
    return awaitsRestart || this.mayChangeWithLinks(placement, nowMs);
  }

  /** A node's restart is timed from the loss of its link, so a batch waits only once. */
  #mayBeRestarting(node: Rejection, nowMs: number): boolean {
    const { id } = node;
    const { restoreMs, impossibleMs } = this.#shared.timings;
    const lostAtMs = this.#awaited.linkLostAtMs(id);
    if (lostAtMs === undefined || !isOnlyAway(node)) return false;

    const awayMs = nowMs - lostAtMs;
    if (awayMs >= restoreMs) return false;
    return awayMs < impossibleMs || this.#shared.nodeView(id)?.stopped !== true;
  }

  #noteWaitReason(job: OriginJob, placement: Placement): void {
    const text = whyWaitingText(job, placement, this.#shared.replies);
    const nodes = placement.kind === 'impossible' ? [] : placement.ordered.map(({ id }) => id);
    this.#shared.noteWaitReason(job, { text, nodes });
  }

  #storeAsPlaceable(job: OriginJob, { ordered }: Possible): OriginJob {
    if (job.wasPlaceable && job.impossibleSinceMs === null && job.awaitedText === undefined)
      return job;

    const placeable = { ...job, impossibleSinceMs: null, awaitedText: undefined };
    if (job.wasPlaceable) return this.#store(placeable);
    const firstCandidates = ordered.map(({ id }) => id);
    return this.#store({ ...placeable, wasPlaceable: true, firstCandidates });
  }

  #store(job: OriginJob): OriginJob {
    this.#shared.table.put(job);
    return job;
  }

  #refuse(job: OriginJob, { code, message, rejected }: Impossible, nowMs: number): void {
    const absence = this.#awaited.absence(job, rejected, nowMs);
    if (absence === null) this.#shared.refuse(job, code, message, nowMs);
    else this.#shared.refuse(job, 'node_unreachable', absence.text, nowMs);
  }

  #refuseGroup(group: OriginJob, nowMs: number): void {
    const message = 'no node that takes this group has a slot; nothing ran';
    this.#shared.refuse(group, 'refused', message, nowMs);
  }
}

/**
 * Whether a group has waited long although a node might take its items singly. If the group is
 * refused, its batch resubmits them singly. Otherwise that node would stay idle, even for ever if a
 * running item waits for a queued one.
 */
function shouldSplitGroup(
  { submission, submittedAtMs, refusals }: OriginJob,
  { rejected }: Placement,
  nowMs: number,
): boolean {
  if (submission.group === undefined || nowMs - submittedAtMs < GROUP_WAIT_MS_MAX) return false;
  return rejected.some(({ id }) => refusals.has(id));
}
