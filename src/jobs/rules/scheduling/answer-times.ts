// Decides how long an origin waits for the answer to a request for a slot. A grant that comes too
// late is released. So with a fixed time limit, a node that is always slower would never get a job,
// and in an overloaded mesh nothing would run but ever new requests.
import { type JobId, type NodeId, RecentMap } from '../../../util/index.ts';
import { LEASE_TTL_MS } from '../executor/leases.ts';

/** The time limit for a node that has not been slow lately. */
export const RESERVE_TIMEOUT_MS = 2000;
/** An origin waits no longer than a lease lasts, since a later grant may have expired. */
export const ANSWER_MS_MAX = LEASE_TTL_MS;
/** A node gets this many times the duration of a slow answer. */
const PATIENCE_FACTOR = 2;
export const ANSWER_REMEMBERED_MS = 30_000;
const OPEN_REQUESTS_MAX = 4096;
const NODES_MAX = 1024;

interface TimedAnswer {
  readonly atMs: number;
  readonly tookMs: number;
}

export class AnswerTimes {
  readonly #askedAtMs = new RecentMap<`${NodeId} ${JobId}`, number>(OPEN_REQUESTS_MAX);
  readonly #answers = new RecentMap<NodeId, TimedAnswer>(NODES_MAX);

  /** Of several open requests for one job, the first is answered first, so its time stays. */
  noteRequest(node: NodeId, job: JobId, nowMs: number): void {
    this.#askedAtMs.getOrCreate(`${node} ${job}`, () => nowMs);
  }

  noteGrant(node: NodeId, job: JobId, nowMs: number): void {
    const answer = this.#closeRequest(node, job, nowMs);
    if (answer !== null) this.#answers.set(node, answer);
  }

  /**
   * A node may refuse without any check, so a quick refusal does not show that it is quick again.
   */
  noteRefusal(node: NodeId, job: JobId, nowMs: number): void {
    const answer = this.#closeRequest(node, job, nowMs);
    if (answer !== null && answer.tookMs >= this.#expectedMs(node, nowMs))
      this.#answers.set(node, answer);
  }

  timeLimitMs(node: NodeId, nowMs: number): number {
    const wantedMs = PATIENCE_FACTOR * this.#expectedMs(node, nowMs);
    return Math.min(ANSWER_MS_MAX, Math.max(RESERVE_TIMEOUT_MS, wantedMs));
  }

  #expectedMs(node: NodeId, nowMs: number): number {
    const answer = this.#answers.get(node);
    return answer !== undefined && nowMs - answer.atMs < ANSWER_REMEMBERED_MS ? answer.tookMs : 0;
  }

  #closeRequest(node: NodeId, job: JobId, nowMs: number): TimedAnswer | null {
    const request = `${node} ${job}` as const;
    const askedAtMs = this.#askedAtMs.get(request);
    this.#askedAtMs.delete(request);
    return askedAtMs === undefined ? null : { atMs: nowMs, tookMs: nowMs - askedAtMs };
  }
}
