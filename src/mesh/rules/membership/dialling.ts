import type { DialAddress } from '../../../protocol/mesh/membership.ts';
import { MS_PER_SECOND, type NodeId, type Random, TokenBucket } from '../../../util/index.ts';
import { isSameAddress } from './address-order.ts';

const DIAL_BACKOFF_MIN_MS = 250;
const DIAL_BACKOFF_MAX_MS = 30 * MS_PER_SECOND;
const BACKOFF_DOUBLINGS_MAX = 20;
export const DIAL_TARGETS_MAX = 2048;
export const DIALS_UNDER_WAY_MAX = 32;
/** On a LAN, a dial that has taken this long has lost packets. */
const HANGING_MS = 0.9 * MS_PER_SECOND;
/** Anybody can announce a member by mDNS, so announcements cause only so many dials of it. */
export const HURRIES_BURST = 5;
const HURRIES_PER_SECOND = 0.1;

interface Target {
  addresses: readonly DialAddress[];
  failures: number;
  state: 'waiting' | 'dialling' | 'linked';
  /** When to dial the target next; in the state `dialling`, when its newest dial began. */
  atMs: number;
  hurries?: TokenBucket;
}

/**
 * Decides whom to dial and when. After a failure it waits a random time, which grows up to 30 s.
 *
 *     want -> waiting -> (due) dialling -> linked -> (link closed) waiting, due at once
 *                ^------- failed ------'
 *
 * A key is a node id, or an address if its node is not known yet. The caller ends each dial from
 * `takeDue` with one call of `linked`, `failed` or `unwant`.
 */
export class DialSchedule {
  readonly #random: Random;
  readonly #targets = new Map<string, Target>();

  constructor(random: Random) {
    this.#random = random;
  }

  /** Adds a node to dial unless the schedule is full, or replaces its addresses. */
  want(key: string, addresses: readonly DialAddress[], nowMs: number): void {
    const target = this.#targets.get(key);
    if (target === undefined && this.#targets.size >= DIAL_TARGETS_MAX) return;

    // The failures belong to the old addresses, so new ones are tried at once.
    const hasNewAddresses =
      target?.state === 'waiting' && !sameAddresses(target.addresses, addresses);
    if (target === undefined || hasNewAddresses)
      this.#targets.set(key, { ...target, addresses, failures: 0, state: 'waiting', atMs: nowMs });
    else target.addresses = addresses;
  }

  /**
   * A known target has announced itself, so its wait ends. Its failures still count: if it can't be
   * reached, the next wait is as long as before.
   * @returns the addresses to dial beside a dial that hangs, as `overtake` does
   */
  announced(key: string, addresses: readonly DialAddress[], nowMs: number): DialAddress[] {
    const target = this.#targets.get(key);
    if (target === undefined) return [];
    target.addresses = addresses;

    const isWaiting = target.state === 'waiting' && target.atMs > nowMs;
    if (!(isWaiting || hangs(target, nowMs)) || !this.mayHurry(key, nowMs)) return [];
    if (isWaiting) target.atMs = nowMs;
    return this.overtake(key, nowMs);
  }

  /** Whether a dial may be made out of turn. If so, it is counted. */
  mayHurry(key: string, nowMs: number): boolean {
    const target = this.#targets.get(key);
    if (target === undefined) return false;
    target.hurries ??= new TokenBucket(HURRIES_PER_SECOND, HURRIES_BURST, nowMs);
    return target.hurries.take(nowMs);
  }

  /**
   * The addresses to dial beside a dial that hangs; none if there is no such dial. ssh is slow in
   * any case, and is left out. The caller reports no failure of these.
   */
  overtake(key: string, nowMs: number): DialAddress[] {
    const target = this.#targets.get(key);
    if (target === undefined || !hangs(target, nowMs)) return [];
    target.atMs = nowMs;
    return target.addresses.filter(({ ssh }) => ssh !== true);
  }

  unwant(key: string): void {
    this.#targets.delete(key);
  }

  has(key: string): boolean {
    return this.#targets.has(key);
  }

  linked(key: string): void {
    const target = this.#targets.get(key);
    if (target !== undefined) this.#targets.set(key, { ...target, failures: 0, state: 'linked' });
  }

  /**
   * The link closed. The peer is dialled at once: a refused connection shows that its process is
   * gone.
   */
  unlinked(key: string, nowMs: number): void {
    const target = this.#targets.get(key);
    if (target?.state === 'linked')
      this.#targets.set(key, { ...target, state: 'waiting', atMs: nowMs });
  }

  failed(key: string, nowMs: number): void {
    const target = this.#targets.get(key);
    if (target?.state !== 'dialling') return;
    const failures = target.failures + 1;
    const atMs = nowMs + dialBackoffMs(failures, this.#random.next());
    this.#targets.set(key, { ...target, failures, state: 'waiting', atMs });
  }

  /**
   * Ends the back-off of all targets, as when the network changed or this machine woke, or of the
   * `only` target.
   */
  resetBackoff(nowMs: number, only?: string): void {
    for (const [key, target] of this.#targets) {
      const isMeant = only === undefined || only === key;
      if (!isMeant || target.state !== 'waiting') continue;
      this.#targets.set(key, { ...target, failures: 0, atMs: Math.min(target.atMs, nowMs) });
    }
  }

  /**
   * Returns the dials that are due, the longest overdue first. They count as under way from now on.
   */
  takeDue(nowMs: number): { key: string; addresses: readonly DialAddress[] }[] {
    const due = this.#nextInLine().filter(([, { atMs }]) => atMs <= nowMs);
    for (const [, target] of due) {
      target.state = 'dialling';
      target.atMs = nowMs;
    }
    return due.map(([key, { addresses }]) => ({ key, addresses }));
  }

  /**
   * When `takeDue` will next return a dial; null if none is waiting or if the maximum is under way.
   */
  nextDeadlineMs(): number | null {
    return this.#nextInLine()[0]?.[1].atMs ?? null;
  }

  /**
   * The targets that wait, the earliest first, and only as many as may be dialled besides those
   * under way.
   */
  #nextInLine(): [string, Target][] {
    const all = [...this.#targets];
    const underWay = all.filter(([, { state }]) => state === 'dialling').length;
    const waiting = all.filter(
      ([, { state, addresses }]) => state === 'waiting' && addresses.length > 0,
    );
    return waiting
      .sort(([, a], [, b]) => a.atMs - b.atMs)
      .slice(0, Math.max(0, DIALS_UNDER_WAY_MAX - underWay));
  }
}

/**
 * @param jitter random number in [0, 1): the delay lies between half of the exponential step and
 *   all of it
 */
export function dialBackoffMs(failures: number, jitter: number): number {
  const doublings = Math.min(failures - 1, BACKOFF_DOUBLINGS_MAX);
  const step = Math.min(DIAL_BACKOFF_MAX_MS, DIAL_BACKOFF_MIN_MS * 2 ** doublings);
  return Math.round(step * (0.5 + jitter / 2));
}

const hangs = ({ state, atMs }: Target, nowMs: number): boolean =>
  state === 'dialling' && nowMs - atMs >= HANGING_MS;

const sameAddresses = (a: readonly DialAddress[], b: readonly DialAddress[]): boolean =>
  a.length === b.length && a.every((one, i) => isSameAddress(one, b[i]));

/**
 * A link that was silent for longer than this is replaced by a new one. This must exceed the
 * heartbeat interval.
 */
const LINK_STALE_MS = 3 * MS_PER_SECOND;

interface LinkFacts {
  /**
   * The incarnation with which the peer's process started, from its hello. Equal on all links to
   * one process.
   */
  readonly peerIncarnation: number;
  readonly dialledByUs: boolean;
}

/**
 * Decides which of two links to one peer is kept. Both ends come to the same answer
 * (docs/reference/protocol.md).
 *
 * 1. A link to a newer process of the peer wins.
 * 2. A new link replaces a silent one: the peer would not have made it if it still had the old one.
 * 3. If each side dialled one, the link dialled by the node with the smaller id is kept.
 * 4. If one side dialled both, the new one is kept: that side dials only after it has lost the old
 *    one.
 */
export function chooseLink(
  self: NodeId,
  peer: NodeId,
  existing: LinkFacts,
  existingQuietMs: number,
  incoming: LinkFacts,
): 'existing' | 'incoming' {
  const newerBy = incoming.peerIncarnation - existing.peerIncarnation;
  if (newerBy !== 0) return newerBy > 0 ? 'incoming' : 'existing';
  if (existingQuietMs > LINK_STALE_MS || incoming.dialledByUs === existing.dialledByUs)
    return 'incoming';

  const isOurDialKept = self < peer;
  return incoming.dialledByUs === isOurDialKept ? 'incoming' : 'existing';
}
