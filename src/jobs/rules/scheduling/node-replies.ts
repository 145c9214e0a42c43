import { type JobId, type NodeId, RecentMap } from '../../../util/index.ts';
import type { Load } from '../../../protocol/mesh/facts.ts';
import { freeSlots, hasSlotlessCapacity, type Candidate, type NodeView } from './candidate.ts';
import type { JobTable } from './job-table.ts';
import type { AttemptPlace, Submission } from './origin-job.ts';
import { type EndedRun, withoutEndedRun } from './run-load.ts';

/**
 * A node that refused is asked again after `job.slot_free`, or if a load report this much later
 * shows a free slot.
 */
const ASK_AGAIN_MS = 250;
/** A nested job that could not borrow its parent's slot asks again after this delay. */
const LEND_AGAIN_MS = 500;
const LENDS_KEPT_MAX = 1024;

/**
 * Remembers what nodes said in their replies to requests for slots, which is fresher than their
 * heartbeats.
 */
export class NodeReplies {
  readonly locks = new LockWaits();
  readonly #loads = new Map<NodeId, { readonly load: Load; readonly atMs: number }>();
  /** Nodes that will send `job.slot_free`, with the time of their refusal; the oldest first. */
  readonly #refusedAtMs = new Map<NodeId, number>();
  /** Each node's last reason for having no slot, as a phrase to follow its name in a message. */
  readonly #whyFull = new Map<NodeId, string>();
  /**
   * Nodes that refused a slotless job. Until the next retry, slotless jobs ask them only when
   * ordinary jobs would.
   */
  readonly #fullForSlotless = new Set<NodeId>();
  readonly #endedRuns = new Map<NodeId, EndedRun>();
  readonly #lendAskedAtMs = new RecentMap<JobId, number>(LENDS_KEPT_MAX);

  /** The nodes with their freshest load and our own reservations under way. */
  candidates(views: readonly NodeView[], { reservations, threads }: JobTable): Candidate[] {
    const mayHaveFormerNodes = this.#loads.size + this.#refusedAtMs.size > views.length;
    if (mayHaveFormerNodes) {
      const currentNodes = new Set(views.map((view) => view.id));
      for (const node of [...this.#loads.keys(), ...this.#refusedAtMs.keys()])
        if (!currentNodes.has(node)) this.forget(node);
    }
    return views.map((view) => {
      const replied = this.#loads.get(view.id);
      const isFresher = replied !== undefined && !view.isSelf && replied.atMs >= view.loadAtMs;
      const fresher = isFresher ? { load: replied.load, loadAtMs: replied.atMs } : {};
      const ofOwnJobs = {
        inFlight: reservations.get(view.id) ?? 0,
        ownThreads: threads.get(view.id) ?? 0,
      };
      return withoutEndedRun({ ...view, ...fresher, ...ofOwnJobs }, this.#endedRuns.get(view.id));
    });
  }

  noteLoad(node: NodeId, load: Load, nowMs: number): void {
    this.#loads.set(node, { load, atMs: nowMs });
  }

  /**
   * Counts the node as full, whatever its load says, until it reports a free slot or its retry is
   * due.
   */
  noteFull(node: NodeId, nowMs: number, why = 'is full'): void {
    this.#whyFull.set(node, why);
    const replied = this.#loads.get(node);
    if (replied !== undefined)
      this.#loads.set(node, { ...replied, load: { ...replied.load, slots_free: 0 } });
    this.#refusedAtMs.delete(node);
    this.#refusedAtMs.set(node, nowMs);
  }

  noteFullForSlotless(node: NodeId): void {
    this.#fullForSlotless.add(node);
  }

  whyFull(node: NodeId): string {
    return this.#whyFull.get(node) ?? 'is full';
  }

  /**
   * The node has reported a free slot, so at least one counts as free there, whatever its load
   * says.
   */
  noteSlotFree(node: NodeId, load: Load, nowMs: number): void {
    this.locks.unblock(node);
    this.#loads.set(node, {
      load: { ...load, slots_free: Math.max(1, load.slots_free) },
      atMs: nowMs,
    });
    this.#refusedAtMs.delete(node);
  }

  /**
   * An attempt of ours ended on the node, so what the attempt held counts as free until the node's
   * next report.
   */
  noteEnded({ node, load: ofRun }: AttemptPlace, nowMs: number, slotless = false): void {
    if (ofRun !== undefined) this.#endedRuns.set(node, { load: ofRun, atMs: nowMs });
    this.locks.unblock(node);
    this.#fullForSlotless.delete(node);
    const replied = this.#loads.get(node);
    if (replied === undefined) return;
    const { load } = replied;
    const freed =
      slotless && load.jobs_slotless !== undefined
        ? { jobs_slotless: Math.max(0, load.jobs_slotless - 1) }
        : { slots_free: load.slots_free + 1 };
    const running = Math.max(0, load.jobs_running - 1);
    this.#loads.set(node, { ...replied, load: { ...load, jobs_running: running, ...freed } });
  }

  mayAskToLend(job: JobId, nowMs: number): boolean {
    const askedAtMs = this.#lendAskedAtMs.get(job);
    return askedAtMs === undefined || nowMs - askedAtMs >= LEND_AGAIN_MS;
  }

  noteLendAsked(job: JobId, nowMs: number): void {
    this.#lendAskedAtMs.set(job, nowMs);
  }

  forget(node: NodeId): void {
    this.#loads.delete(node);
    this.#endedRuns.delete(node);
    this.#refusedAtMs.delete(node);
    this.#whyFull.delete(node);
    this.#fullForSlotless.delete(node);
  }

  /**
   * Lets the nodes that refused longest ago be asked again, because their `job.slot_free` may have
   * been lost.
   */
  expireOldestRefusals(count: number): void {
    for (const node of this.#refusedAtMs.keys().take(count)) this.#refusedAtMs.delete(node);
  }

  /** Lets all nodes be asked again for locks, and for jobs that need no slot. */
  expireLockAndSlotlessRefusals(): void {
    this.#fullForSlotless.clear();
    this.locks.unblock();
  }

  /**
   * Whether to ask the node for a slot now. A node without a known free slot gets one request at a
   * time. After a refusal it gets none, until it reports a free slot or a retry is due.
   */
  isWorthAsking(node: Candidate, slotless = false): boolean {
    if (node.facts.slots === 0 || !node.reachable || node.state !== 'alive') return false;
    if (slotless && hasSlotlessCapacity(node) && !this.#fullForSlotless.has(node.id)) return true;
    const refusedAtMs = this.#refusedAtMs.get(node.id);
    if (refusedAtMs !== undefined)
      return node.loadAtMs > refusedAtMs + ASK_AGAIN_MS && freeSlots(node) > 0;
    return freeSlots(node) > 0 || node.inFlight === 0;
  }
}

const REASONS_MAX = 1024;

/**
 * Equal for jobs that compete for the same locks. It includes the parent, since a nested job may
 * share its lock.
 */
const lockKeyOf = ({ placement, terms }: Submission): string =>
  `${placement.locks?.join()} ${terms?.parent}`;

/**
 * Remembers at which nodes the locks of jobs are taken. Such a node is not full, so other jobs go
 * on asking it. Of the jobs that want the same locks only the first asks, and that keeps their
 * order.
 */
class LockWaits {
  readonly #askedLockKeys = new Map<NodeId, Set<string>>();
  readonly #lastAsker = new RecentMap<string, JobId>(REASONS_MAX);
  readonly #reasons = new RecentMap<string, string | null>(REASONS_MAX);

  /**
   * The node is not asked for these locks again until `unblock`: either this job gets them, or
   * another has them.
   */
  noteAsked(node: NodeId, job: Submission): void {
    const { locks } = job.placement;
    if (locks === undefined) return;
    this.#askedLockKeys.getOrInsert(node, new Set()).add(lockKeyOf(job));
    this.#lastAsker.set(`${node} ${lockKeyOf(job)}`, job.job);
    this.noteReason(
      node,
      job,
      this.reasonAt(node, job) ?? `has given the lock ${locks.join(', ')} to another job`,
    );
  }

  /**
   * @param text follows the node's name; null if the node refused the job for another reason than a
   *   lock
   */
  noteReason(node: NodeId, job: Submission, text: string | null): void {
    if (job.placement.locks !== undefined) this.#reasons.set(`${node} ${lockKeyOf(job)}`, text);
  }

  reasonAt(node: NodeId, job: Submission): string | null {
    return this.#reasons.get(`${node} ${lockKeyOf(job)}`) ?? null;
  }

  /**
   * Whether the node must not be asked for the job's locks now; also while a request is open, so
   * none overtakes it.
   */
  isBlocked(node: NodeId, job: Submission, table: JobTable): boolean {
    if (job.placement.locks === undefined) return false;
    const asker = this.#lastAsker.get(`${node} ${lockKeyOf(job)}`);
    const isAsking = asker !== undefined && table.get(asker)?.state.kind === 'reserving';
    return isAsking || this.#askedLockKeys.get(node)?.has(lockKeyOf(job)) === true;
  }

  /**
   * Allows asking for locks again, as one may have become free: at this node or, without `node`, at
   * all nodes.
   */
  unblock(node?: NodeId): void {
    if (node === undefined) this.#askedLockKeys.clear();
    else this.#askedLockKeys.delete(node);
  }
}
