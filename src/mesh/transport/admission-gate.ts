import { TokenBucket } from '../../util/index.ts';
import { addressGroup } from './remote-address.ts';

/**
 * Limits for one address's connections that have not authenticated yet: open ones, and failures per
 * second.
 */
export const PENDING_PER_ADDRESS_MAX = 10;
const FAILURES_PER_ADDRESS_PER_S = 5;
export const FAILURES_PER_ADDRESS_BURST = 10;
/**
 * The same limits for connections that send the mesh's knock (`knockOf`), used once those above are
 * reached.
 */
export const MEMBER_PENDING_PER_ADDRESS_MAX = 8;
const MEMBERS_PER_ADDRESS_PER_S = 20;
export const MEMBERS_PER_ADDRESS_BURST = 20;
const MEMBER_PENDING_MAX = 32;
export const PENDING_MAX = 64;
/**
 * A pending connection of this age gives way to a newer one. An honest handshake on a LAN takes a
 * few milliseconds.
 */
export const PENDING_YIELDS_AFTER_MS = 250;
export const ADDRESSES_MAX = 4096;

/**
 * Stands for an admitted connection that has not authenticated yet. Only the first call of either
 * method counts.
 */
export interface Ticket {
  /** Call this when the key is trusted. The connection then no longer counts for its address. */
  trusted(): void;
  /**
   * Call this when the key is unknown or the connection ended early. It counts as a failure of its
   * address.
   */
  failed(nowMs: number): void;
}

interface Pending {
  readonly sinceMs: number;
  readonly evict: () => void;
  readonly fail: (nowMs: number) => void;
}

interface AddressEntry {
  readonly failures: TokenBucket;
  readonly pending: Set<Pending>;
  readonly memberAdmissions: TokenBucket;
  readonly memberPending: Set<Pending>;
}

/**
 * Decides right after TCP accept, when no key is known yet, whether an address may start TLS.
 * - The number of connections without a trusted key is limited, for each address and in all. Beyond
 *   that, one that is older than PENDING_YIELDS_AFTER_MS gives way to a new one, so that unfinished
 *   handshakes can't keep others out.
 * - An address whose connections fail may only try again at a limited rate.
 * - A connection that is refused may still knock (`knockOf`): if it knows the mesh, `admitMember`
 *   lets it in, with limits of its own. So a flood from strangers does not keep peers out, even if
 *   it comes from a peer's address. But a knock proves nothing: whoever overheard one can use up
 *   these limits for his own address.
 */
export class AdmissionGate {
  readonly #addresses = new Map<string, AddressEntry>();
  readonly #pending = new Set<Pending>();
  readonly #memberPending = new Set<Pending>();

  get pendingCount(): number {
    return this.#pending.size + this.#memberPending.size;
  }

  get addressCount(): number {
    return this.#addresses.size;
  }

  /**
   * Null if refused.
   * @param evict closes this connection if a newer one displaces it, which counts as a failure
   */
  admit(host: string, nowMs: number, evict: () => void): Ticket | null {
    const entry = this.#entry(addressGroup(host), nowMs);
    if (entry === null || !entry.failures.has(nowMs)) return null;
    if (!makeSpace(entry.pending, PENDING_PER_ADDRESS_MAX, nowMs)) return null;
    if (!makeSpace(this.#pending, PENDING_MAX, nowMs)) return null;
    return registerPending(entry, [entry.pending, this.#pending], { sinceMs: nowMs, evict });
  }

  /**
   * For a connection that `admit` refused and that then knocked.
   * @returns null if refused again
   */
  admitMember(host: string, nowMs: number, evict: () => void): Ticket | null {
    const entry = this.#entry(addressGroup(host), nowMs);
    if (entry === null) return null;
    if (!makeSpace(entry.memberPending, MEMBER_PENDING_PER_ADDRESS_MAX, nowMs)) return null;
    if (!makeSpace(this.#memberPending, MEMBER_PENDING_MAX, nowMs)) return null;
    if (!entry.memberAdmissions.take(nowMs)) return null;

    const connection = { sinceMs: nowMs, evict };
    return registerPending(entry, [entry.memberPending, this.#memberPending], connection);
  }

  /**
   * Gets or makes an address's entry, and marks it as most recently used. Null if there are too
   * many addresses.
   */
  #entry(group: string, nowMs: number): AddressEntry | null {
    const known = this.#addresses.get(group);
    this.#addresses.delete(group);
    if (this.#addresses.size >= ADDRESSES_MAX && !this.#forgetAddress(nowMs)) return null;
    const entry: AddressEntry = known ?? {
      failures: new TokenBucket(FAILURES_PER_ADDRESS_PER_S, FAILURES_PER_ADDRESS_BURST, nowMs),
      pending: new Set(),
      memberAdmissions: new TokenBucket(
        MEMBERS_PER_ADDRESS_PER_S,
        MEMBERS_PER_ADDRESS_BURST,
        nowMs,
      ),
      memberPending: new Set(),
    };
    this.#addresses.set(group, entry);
    return entry;
  }

  /**
   * Drops the entry of an address without connections: one with no recent failures, else the least
   * recently used.
   */
  #forgetAddress(nowMs: number): boolean {
    let leastRecentlyUsed: string | null = null;
    let checked = 0;
    for (const [group, entry] of this.#addresses) {
      if (entry.pending.size > 0 || entry.memberPending.size > 0) continue;
      if (entry.failures.isFull(nowMs) && entry.memberAdmissions.isFull(nowMs))
        return this.#addresses.delete(group);
      leastRecentlyUsed ??= group;
      if (++checked >= FORGET_CHECKS_MAX) break;
    }
    return leastRecentlyUsed !== null && this.#addresses.delete(leastRecentlyUsed);
  }
}

/**
 * Number of addresses that are looked at to find one to remove. It limits the work for each new
 * connection.
 */
const FORGET_CHECKS_MAX = 64;

function registerPending(
  entry: AddressEntry,
  sets: readonly Set<Pending>[],
  connection: Omit<Pending, 'fail'>,
): Ticket {
  const stopCounting = (): boolean => sets.every((set) => set.delete(pending));
  const fail = (atMs: number): void => {
    if (stopCounting()) entry.failures.charge(atMs);
  };
  const pending = { ...connection, fail };
  for (const set of sets) set.add(pending);
  return { failed: fail, trusted: () => void stopCounting() };
}

/**
 * If the set is full, closes its oldest connection.
 * @returns false if even that one is too young to give way
 */
function makeSpace(pending: ReadonlySet<Pending>, max: number, nowMs: number): boolean {
  if (pending.size < max) return true;
  const [oldest] = pending;
  if (oldest === undefined || nowMs - oldest.sinceMs < PENDING_YIELDS_AFTER_MS) return false;
  oldest.fail(nowMs);
  oldest.evict();
  return true;
}
