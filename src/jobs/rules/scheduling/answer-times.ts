// Decides how long an origin waits for the answer to a request for a slot. A grant that comes too
// late is released. So with a fixed time limit, a node that is always slower would never get a job,
// and in an overloaded mesh nothing would run but ever new requests.
import { type JobId, type NodeId, RecentMap } from '../../../util/index.ts';
import { LEASE_TTL_MS } from '../executor/leases.ts';

/** The time limit for a node whose last answer was quick, or which has not answered yet. */
export const RESERVE_TIMEOUT_MS = 2000;
/** The lease of a still later answer may have expired. */
export const ANSWER_MS_MAX = LEASE_TTL_MS;
/** A node gets this many times the duration of its last answer. */
const PATIENCE_FACTOR = 2;
const OPEN_REQUESTS_MAX = 4096;
const NODES_MAX = 1024;

export class AnswerTimes {
  readonly #askedAtMs = new RecentMap<`${NodeId} ${JobId}`, number>(OPEN_REQUESTS_MAX);
  readonly #lastAnswerMs = new RecentMap<NodeId, number>(NODES_MAX);

  /** Of several open requests for one job, the first is answered first, so its time stays. */
  noteRequest(node: NodeId, job: JobId, nowMs: number): void {
    const request = `${node} ${job}` as const;
    this.#askedAtMs.set(request, this.#askedAtMs.get(request) ?? nowMs);
  }

  noteAnswer(node: NodeId, job: JobId, nowMs: number): void {
    const request = `${node} ${job}` as const;
    const askedAtMs = this.#askedAtMs.get(request);
    if (askedAtMs === undefined) return;

    this.#askedAtMs.delete(request);
    this.#lastAnswerMs.set(node, nowMs - askedAtMs);
  }

  timeLimitMs(node: NodeId): number {
    const wantedMs = PATIENCE_FACTOR * (this.#lastAnswerMs.get(node) ?? 0);
    return Math.min(ANSWER_MS_MAX, Math.max(RESERVE_TIMEOUT_MS, wantedMs));
  }
}
