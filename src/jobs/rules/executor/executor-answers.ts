import { attemptKey, type AttemptKey, type NodeId } from '../../../util/index.ts';
import type { Load } from '../../../protocol/facts.ts';
import type { JobMessage, Reason } from '../../../protocol/jobs.ts';
import { boundedReasons } from '../../../protocol/refusal-reasons.ts';
import { type AttemptOf } from './attempt-table.ts';
import { LEASE_TTL_MS } from './leases.ts';
import type { ExecutorEffect } from './executor-state.ts';

interface NodeStatus {
  readonly instance: () => string;
  readonly load: () => Load;
}

interface Counts {
  readonly jobsRunning: number;
  readonly jobsSlotless: number;
  slotsFreeFor(origin: NodeId, nowMs: number): number;
}

/**
 * Collects the effects of one step of `Executor`, most of them messages to origins. `take` hands them out. `instance`
 * is the id of the runner's process, by which an origin notices that its attempt was lost with an earlier one.
 */
export class ExecutorAnswers {
  readonly #options: NodeStatus;
  readonly #counts: Counts;
  #effects: ExecutorEffect[] = [];

  constructor(options: NodeStatus, counts: Counts) {
    this.#options = options;
    this.#counts = counts;
  }

  push(effect: ExecutorEffect): void {
    this.#effects.push(effect);
  }

  take(): ExecutorEffect[] {
    return this.#effects.splice(0);
  }

  send(to: NodeId, message: JobMessage): void {
    this.push({ kind: 'send', to, message });
  }

  slotFree(to: NodeId, nowMs: number): void {
    this.send(to, { t: 'job.slot_free', load: this.#loadReportedTo(to, nowMs) });
  }

  reserved(leased: AttemptOf<'leased'>, nowMs: number): void {
    const { lease, cwd, isOtherDirectory, differs, from } = leased;
    const place = {
      cwd,
      ...(isOtherDirectory ? { other_directory: true } : {}),
      ...(differs.length > 0 ? { differs: [...differs] } : {}),
    };
    this.send(from, { t: 'job.reserved', ...attemptKey(leased), lease, ...place, ...this.#leaseFields(from, nowMs) });
  }

  reservedInDryRun(to: NodeId, key: AttemptKey, cwd: string, nowMs: number): void {
    this.send(to, { t: 'job.reserved', ...attemptKey(key), lease: null, cwd, ...this.#leaseFields(to, nowMs) });
  }

  /** Reports the end of a lease if files are sent for it. Otherwise nobody needs to know. */
  leaseEnded({ reserve, lease, ...leased }: AttemptOf<'leased'>): void {
    if (reserve.workspace) this.push({ kind: 'lease_ended', ...attemptKey(leased), lease });
  }

  /** @param full the node may have a slot later, and then sends `job.slot_free` to the origin */
  refused(to: NodeId, key: AttemptKey, reasons: readonly Reason[], full: boolean, nowMs: number): void {
    const load = this.#loadReportedTo(to, nowMs);
    this.send(to, { t: 'job.refused', ...attemptKey(key), reasons: boundedReasons(reasons), full, load });
  }

  notStarted(to: NodeId, key: AttemptKey, reason: Reason): void {
    this.send(to, { t: 'job.not_started', ...attemptKey(key), reason });
  }

  gone(to: NodeId, key: AttemptKey, kind: 'not_started' | 'unknown', message: string): void {
    this.send(to, { t: 'job.gone', ...attemptKey(key), instance: this.#options.instance(), kind, message });
  }

  ended({ from, result, ...attempt }: AttemptOf<'ended'>): void {
    this.send(from, { t: 'job.ended', ...attemptKey(attempt), changes: null, ...result });
  }

  #leaseFields(to: NodeId, nowMs: number) {
    return { instance: this.#options.instance(), ttl_ms: LEASE_TTL_MS, load: this.#loadReportedTo(to, nowMs) };
  }

  /** This node's load. Its free slots are those that this origin may have. */
  #loadReportedTo(origin: NodeId, nowMs: number): Load {
    const { jobsRunning, jobsSlotless } = this.#counts;
    const slotsFree = this.#counts.slotsFreeFor(origin, nowMs);
    return { ...this.#options.load(), jobs_running: jobsRunning, jobs_slotless: jobsSlotless, slots_free: slotsFree };
  }
}
