import { type JobId, type NodeId, RecentMap } from '../../../util/index.ts';
import type { JobTable } from './job-table.ts';
import type { Submission } from './origin-job.ts';

const REASONS_MAX = 1024;

/** Equal for jobs that wait for the same holders. A nested job may share the lock for which others wait. */
const keyOf = ({ placement, terms }: Submission): string => `${placement.locks?.join()} ${terms?.parent}`;

/**
 * Remembers at which nodes the locks of jobs are taken. Such a node is not full, so other jobs go on asking it. Of the
 * jobs that want the same locks only the first asks, and that keeps their order.
 */
export class LockWaits {
  readonly #asked = new Map<NodeId, Set<string>>();
  readonly #lastAsker = new RecentMap<string, JobId>(REASONS_MAX);
  readonly #reasons = new RecentMap<string, string | null>(REASONS_MAX);

  /** The node is not asked for these locks again until `reopen`: either this job gets them, or another has them. */
  noteAsked(node: NodeId, job: Submission): void {
    const { locks } = job.placement;
    if (locks === undefined) return;
    this.#asked.set(node, (this.#asked.get(node) ?? new Set<string>()).add(keyOf(job)));
    this.#lastAsker.set(`${node} ${keyOf(job)}`, job.job);
    this.noteReason(node, job, this.reasonAt(node, job) ?? `has given the lock ${locks.join(', ')} to another job`);
  }

  /** @param text follows the node's name; null if the node refused the job for another reason than a lock */
  noteReason(node: NodeId, job: Submission, text: string | null): void {
    if (job.placement.locks !== undefined) this.#reasons.set(`${node} ${keyOf(job)}`, text);
  }

  reasonAt(node: NodeId, job: Submission): string | null {
    return this.#reasons.get(`${node} ${keyOf(job)}`) ?? null;
  }

  /** The node also stays closed while a job awaits its answer, or the next one could overtake that job. */
  isClosed(node: NodeId, job: Submission, table: JobTable): boolean {
    if (job.placement.locks === undefined) return false;
    const asker = this.#lastAsker.get(`${node} ${keyOf(job)}`);
    const isAsking = asker !== undefined && table.get(asker)?.state.kind === 'reserving';
    return isAsking || this.#asked.get(node)?.has(keyOf(job)) === true;
  }

  /** A lock may have come free at this node or, without one, at any. */
  reopen(node?: NodeId): void {
    if (node === undefined) this.#asked.clear();
    else this.#asked.delete(node);
  }
}
