// An attempt must never run twice, so the executor also remembers attempts that are over. It may
// tell the origin that nothing ran only if it knows that no runner got the command.
import {
  type AttemptKey,
  attemptName,
  type LeaseId,
  type NodeId,
  RecentMap,
} from '../../../util/index.ts';
import type { JobReserve } from '../../../protocol/jobs/jobs.ts';
import type {
  AttemptResult,
  GivenAttempt,
  Grant,
  Place,
  RestoredAttempt,
} from './executor-state.ts';
import type { LeaseKey } from '../../../sync/rules/sync-events.ts';

/**
 * Ended attempts whose results are kept until they are acknowledged. Beyond that the oldest are
 * dropped.
 */
const ENDED_ATTEMPTS_MAX = 4096;
/**
 * Attempts that are remembered by their name alone, so that a duplicate `start` never runs twice.
 */
const REMEMBERED_ATTEMPTS_MAX = 16_384;

export type OriginLink =
  | { readonly kind: 'up' }
  /** The origin has reconnected, and the attempt's streams are being connected to it again. */
  | { readonly kind: 'attaching' }
  | { readonly kind: 'down'; readonly sinceMs: number };

interface Requested extends AttemptKey {
  readonly from: NodeId;
  readonly reserve: JobReserve;
}

export type Attempt =
  | (Requested & { readonly kind: 'checking' })
  | (Requested & {
      readonly kind: 'leased';
      readonly place: Place;
      readonly lease: LeaseId;
      readonly expiresAtMs: number;
      /** The project's files are in place, or none are sent. */
      readonly isReady: boolean;
      readonly grant: Grant;
    })
  | (GivenAttempt & {
      readonly kind: 'running';
      readonly isStarted: boolean;
      readonly link: OriginLink;
      readonly killed: boolean;
    })
  | (GivenAttempt & {
      readonly kind: 'ended';
      readonly link: OriginLink;
      readonly result: AttemptResult;
    });

export type AttemptOf<K extends Attempt['kind']> = Extract<Attempt, { kind: K }>;
export type SlotRequest = AttemptOf<'checking'>;
export type GrantHolder = AttemptOf<'leased' | 'running'>;
type Live = Exclude<Attempt, { kind: 'ended' }>;

/**
 * The state of every attempt at this executor, from any origin. Slots and the _MAX constants bound
 * its size.
 */
export class AttemptTable {
  readonly #live = new Map<string, Live>();
  readonly #ended = new Map<string, AttemptOf<'ended'>>();
  /** Attempts that a runner got and that are over. Only their names are still known. */
  readonly #givenToRunner = new RecentMap<string, true>(REMEMBERED_ATTEMPTS_MAX);
  /** Attempts whose command was never given to a runner. Only a new lease can start them. */
  readonly #neverGivenToRunner = new RecentMap<string, true>(REMEMBERED_ATTEMPTS_MAX);
  /** False once an attempt that a runner got may have been forgotten. */
  #knowsAllGiven = true;

  get(key: AttemptKey): Attempt | undefined {
    const name = attemptName(key);
    return this.#live.get(name) ?? this.#ended.get(name);
  }

  put(attempt: Attempt): void {
    const name = attemptName(attempt);
    if (attempt.kind !== 'ended') {
      this.#live.set(name, attempt);
      if (attempt.kind === 'running') this.#neverGivenToRunner.delete(name);
      return;
    }
    this.#live.delete(name);
    this.#ended.set(name, attempt);
    const [oldest] = this.#ended.values();
    if (this.#ended.size > ENDED_ATTEMPTS_MAX && oldest !== undefined) this.forgetEnded(oldest);
  }

  restore(attempt: RestoredAttempt, nowMs: number): void {
    const link = { kind: 'down', sinceMs: nowMs } as const;
    this.put(
      attempt.kind === 'ended'
        ? { ...attempt, link }
        : { ...attempt, link, isStarted: true, killed: false },
    );
  }

  /**
   * Removes an attempt that was not started, and remembers that no runner got it. Only a new lease
   * can start it.
   */
  forgetUnused(key: AttemptKey): void {
    this.#live.delete(attemptName(key));
    this.#neverGivenToRunner.set(attemptName(key), true);
  }

  forgetChecked(key: AttemptKey): void {
    this.#live.delete(attemptName(key));
  }

  forgetEnded(key: AttemptKey): void {
    this.#ended.delete(attemptName(key));
    this.remember(key);
  }

  remember(key: AttemptKey): void {
    const name = attemptName(key);
    if (this.#givenToRunner.size >= REMEMBERED_ATTEMPTS_MAX && !this.#givenToRunner.has(name))
      this.#knowsAllGiven = false;
    this.#givenToRunner.set(name, true);
  }

  /**
   * Call this if the journal may have lost attempts. From then on, an unknown attempt may have run.
   */
  markIncomplete(): void {
    this.#knowsAllGiven = false;
  }

  wasGiven(key: AttemptKey): boolean {
    return this.#ended.has(attemptName(key)) || this.#givenToRunner.has(attemptName(key));
  }

  /**
   * Whether it is certain that no runner got this attempt. If so, records the attempt as unused.
   */
  isProvablyUnused(key: AttemptKey): boolean {
    if (this.wasGiven(key)) return false;
    if (!this.#knowsAllGiven && !this.#neverGivenToRunner.has(attemptName(key))) return false;
    this.#neverGivenToRunner.set(attemptName(key), true);
    return true;
  }

  leaseOf(key: LeaseKey, nowMs: number): AttemptOf<'leased'> | null {
    const known = this.get(key);
    return known?.kind === 'leased' && known.lease === key.lease && known.expiresAtMs > nowMs
      ? known
      : null;
  }

  from(peer: NodeId): Attempt[] {
    return [...this.#live.values(), ...this.#ended.values()].filter(
      (attempt) => attempt.from === peer,
    );
  }

  all<K extends 'checking' | 'leased' | 'running'>(kind: K): AttemptOf<K>[] {
    return [...this.#live.values()].filter(
      (attempt): attempt is Live & AttemptOf<K> => attempt.kind === kind,
    );
  }

  /**
   * The leased and running attempts. Each has its own slot, borrows another job's slot, or needs
   * none (`slotless`).
   */
  grantHolders(): GrantHolder[] {
    return [...this.#live.values()].filter((attempt) => attempt.kind !== 'checking');
  }
}

/**
 * When a lease expires, or a foreground attempt is ended because its origin stays away; infinite if
 * never.
 */
export function dueMs(attempt: GrantHolder, reconnectMs: number): number {
  if (attempt.kind === 'leased') return attempt.expiresAtMs;
  const { link, isBackground, killed } = attempt;
  if (link.kind !== 'down' || isBackground || killed) return Number.POSITIVE_INFINITY;
  return link.sinceMs + (attempt.reconnectMs ?? reconnectMs);
}
