import { attemptKey, type AttemptKey, type LeaseId, type NodeId } from '../../../util/index.ts';
import type { Load } from '../../../protocol/mesh/facts.ts';
import type { JobMessage, Reason } from '../../../protocol/jobs/jobs.ts';
import { boundedReasons } from '../../../protocol/jobs/refusal-reasons.ts';
import type { AttemptOf, SlotRequest } from './attempt-table.ts';
import { LEASE_TTL_MS } from './leases.ts';
import type { ExecutorEffect, Place } from './executor-state.ts';

/**
 * Collects the effects of one step of `Executor`, most of them messages to origins. `take` hands
 * them out. `instance` is the id of the runner's process: if it changes, an origin knows that its
 * attempt was lost with the old runner.
 */
export class ExecutorAnswers {
  readonly #instance: () => string;
  readonly #loadFor: (origin: NodeId, nowMs: number) => Load;
  readonly #effects: ExecutorEffect[] = [];

  constructor(instance: () => string, loadFor: (origin: NodeId, nowMs: number) => Load) {
    this.#instance = instance;
    this.#loadFor = loadFor;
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
    this.send(to, { t: 'job.slot_free', load: this.#loadFor(to, nowMs) });
  }

  /**
   * Tells the origin that it has got a slot. In a dry run nothing is reserved, and `offer.lease` is
   * null.
   */
  reserved(
    offer: AttemptKey & { from: NodeId; lease: LeaseId | null; place: Place },
    nowMs: number,
  ): void {
    const { cwd, isOtherDirectory = false, differs = [], tunnelPhrase } = offer.place;
    this.send(offer.from, {
      t: 'job.reserved',
      ...attemptKey(offer),
      lease: offer.lease,
      cwd,
      ...(isOtherDirectory ? { other_directory: true } : {}),
      ...(differs.length > 0 ? { differs: [...differs] } : {}),
      tunnel_phrase: tunnelPhrase,
      instance: this.#instance(),
      ttl_ms: LEASE_TTL_MS,
      load: this.#loadFor(offer.from, nowMs),
    });
  }

  /**
   * Emits `lease_ended` if project files are sent for this lease, so that their transfer is ended
   * too.
   */
  leaseEnded({ reserve, lease, ...leased }: AttemptOf<'leased'>): void {
    if (reserve.workspace) this.push({ kind: 'lease_ended', ...attemptKey(leased), lease });
  }

  /** After a refusal `for now`, this node may have a slot later, and then sends `job.slot_free`. */
  refused(
    request: SlotRequest,
    lasts: 'for now' | 'for good',
    reasons: readonly Reason[],
    nowMs: number,
  ): void {
    this.send(request.from, {
      t: 'job.refused',
      ...attemptKey(request),
      reasons: boundedReasons(reasons),
      full: lasts === 'for now',
      load: this.#loadFor(request.from, nowMs),
    });
  }

  notStarted(to: NodeId, key: AttemptKey, reason: Reason): void {
    this.send(to, { t: 'job.not_started', ...attemptKey(key), reason });
  }

  gone(to: NodeId, key: AttemptKey, kind: 'not_started' | 'unknown', message: string): void {
    this.send(to, { t: 'job.gone', ...attemptKey(key), instance: this.#instance(), kind, message });
  }

  ended({ from, result, ...attempt }: AttemptOf<'ended'>): void {
    this.send(from, { t: 'job.ended', ...attemptKey(attempt), ...result });
  }
}
