// Protects the listening port from floods: limits on connections before and after their key is
// known, and on logging.
import { createHmac } from 'node:crypto';
import { isIP, type Socket } from 'node:net';
import {
  base32,
  type LogFields,
  type Logger,
  type MeshId,
  type NodeId,
  TokenBucket,
} from '../../util/index.ts';
import { formatHostPort } from '../../settings/config-schema.ts';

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
export const PEER_PENDING_MAX = 8;
const PEER_SOCKETS_PER_S = 20;
export const PEER_SOCKETS_BURST = 40;
export const PEER_LINKS_MAX = 8;
const PEERS_MAX = 4096;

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
  readonly members: TokenBucket;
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
    return countPending(entry, [entry.pending, this.#pending], { sinceMs: nowMs, evict });
  }

  /**
   * For a connection that `admit` refused and that then knocked.
   * @returns null if refused again
   */
  admitMember(host: string, nowMs: number, evict: () => void): Ticket | null {
    const entry = this.#entry(addressGroup(host), nowMs);
    if (entry === null || !makeSpace(entry.memberPending, MEMBER_PENDING_PER_ADDRESS_MAX, nowMs))
      return null;
    if (!makeSpace(this.#memberPending, MEMBER_PENDING_MAX, nowMs) || !entry.members.take(nowMs))
      return null;
    return countPending(entry, [entry.memberPending, this.#memberPending], {
      sinceMs: nowMs,
      evict,
    });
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
      members: new TokenBucket(MEMBERS_PER_ADDRESS_PER_S, MEMBERS_PER_ADDRESS_BURST, nowMs),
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
    let fallback: string | null = null;
    let checked = 0;
    for (const [group, entry] of this.#addresses) {
      if (entry.pending.size > 0 || entry.memberPending.size > 0) continue;
      if (entry.failures.isFull(nowMs) && entry.members.isFull(nowMs))
        return this.#addresses.delete(group);
      fallback ??= group;
      if (++checked >= FORGET_CHECKS_MAX) break;
    }
    return fallback !== null && this.#addresses.delete(fallback);
  }
}

/**
 * Number of addresses that are looked at to find one to remove. It limits the work for each new
 * connection.
 */
const FORGET_CHECKS_MAX = 64;

function countPending(
  entry: AddressEntry,
  sets: readonly Set<Pending>[],
  connection: Omit<Pending, 'fail'>,
): Ticket {
  const end = (): boolean => sets.every((set) => set.delete(pending));
  const fail = (atMs: number): void => {
    if (end()) entry.failures.charge(atMs);
  };
  const pending = { ...connection, fail };
  for (const set of sets) set.add(pending);
  return { failed: fail, trusted: () => void end() };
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

interface PeerEntry {
  readonly sockets: TokenBucket;
  readonly pending: Set<object>;
  links: number;
}

/**
 * Limits the sockets and links of each trusted peer separately, so that no stranger or other peer
 * can use them up.
 */
export class PeerLimits {
  readonly #peers = new Map<NodeId, PeerEntry>();

  /**
   * Counts a socket as pending; null if over the limit. Call the result once the socket is in a
   * link or closed.
   */
  admitSocket(peer: NodeId, nowMs: number): (() => void) | null {
    const entry = this.#entry(peer, nowMs);
    if (entry === null || entry.pending.size >= PEER_PENDING_MAX || !entry.sockets.take(nowMs))
      return null;
    const release = (): void => void entry.pending.delete(release);
    entry.pending.add(release);
    return release;
  }

  canLink(peer: NodeId): boolean {
    return (this.#peers.get(peer)?.links ?? 0) < PEER_LINKS_MAX;
  }

  linkUp(peer: NodeId, nowMs: number): void {
    const entry = this.#entry(peer, nowMs);
    if (entry !== null) entry.links++;
  }

  linkDown(peer: NodeId): void {
    const entry = this.#peers.get(peer);
    if (entry !== undefined && entry.links > 0) entry.links--;
  }

  #entry(peer: NodeId, nowMs: number): PeerEntry | null {
    const known = this.#peers.get(peer);
    if (known !== undefined) return known;
    if (this.#peers.size >= PEERS_MAX) this.#forgetIdle(nowMs);
    if (this.#peers.size >= PEERS_MAX) return null;
    const sockets = new TokenBucket(PEER_SOCKETS_PER_S, PEER_SOCKETS_BURST, nowMs);
    const entry: PeerEntry = { sockets, pending: new Set(), links: 0 };
    this.#peers.set(peer, entry);
    return entry;
  }

  #forgetIdle(nowMs: number): void {
    for (const [peer, entry] of this.#peers) {
      if (entry.pending.size === 0 && entry.links === 0 && entry.sockets.isFull(nowMs))
        this.#peers.delete(peer);
    }
  }
}

/**
 * How many refused connections may still knock, and for how long. A knock comes within one round
 * trip.
 */
const KNOCKS_MAX = 32;
const KNOCK_MS = 1_000;

const KNOCK_BYTES = 16;

/**
 * A "knock" is the TLS server name (RFC 6066 §3) by which a flooded node recognises members of its
 * mesh. It is sent openly, so it proves nothing.
 */
export function knockOf(mesh: MeshId): string {
  const mac = createHmac('sha256', mesh).update('meshwork knock 1').digest();
  return `${base32(mac.subarray(0, KNOCK_BYTES))}.meshwork`;
}

/** Connections that were refused and may still knock. Their number and time are limited. */
export class KnockWaiters {
  readonly #waiting = new Set<Socket>();

  /**
   * Tells `onDone` whether the first bytes, which stay unread, are a knock. If too many wait, the
   * oldest is closed.
   */
  listen(raw: Socket, knock: string, onDone: (knocked: boolean) => void): void {
    const [oldest] = this.#waiting;
    if (oldest !== undefined && this.#waiting.size >= KNOCKS_MAX)
      this.#waiting.delete(oldest.resetAndDestroy());
    this.#waiting.add(raw);
    const timer = setTimeout(() => raw.resetAndDestroy(), KNOCK_MS);
    const leave = (): void => {
      clearTimeout(timer);
      this.#waiting.delete(raw);
      raw.off('readable', onReadable);
      raw.off('close', leave);
    };
    const onReadable = (): void => {
      const bytes: unknown = raw.read();
      if (!Buffer.isBuffer(bytes)) return;
      leave();
      raw.unshift(bytes);
      onDone(bytes.includes(knock, 0, 'latin1'));
    };
    raw.on('readable', onReadable);
    raw.once('close', leave);
  }

  close(): void {
    for (const raw of this.#waiting) raw.destroy();
  }
}

/**
 * `::ffff:10.0.0.1`, an IPv4 peer on a dual-stack socket (RFC 4291 §2.5.5.2), becomes `10.0.0.1`.
 */
export const normaliseHost = (host: string): string =>
  host.replace(/^::ffff:(?=\d+\.\d+\.\d+\.\d+$)/i, '');

/** `10.0.0.1:47470`, `[fe80::1]:47470`. */
export const formatAddress = (host: string, port: number): string => formatHostPort({ host, port });

/**
 * Limits count the /64 of an IPv6 address as one, since one machine may own it; link-local
 * addresses count singly.
 */
export function addressGroup(host: string): string {
  const normal = normaliseHost(host);
  if (isIP(normal) !== 6 || /^fe[89ab]/i.test(normal)) return normal;
  const [head = '', tail = ''] = (normal.split('%')[0] ?? '').split('::');
  const left = head === '' ? [] : head.split(':');
  const right = tail === '' ? [] : tail.split(':');
  const zeros = Array.from({ length: Math.max(0, 8 - left.length - right.length) }, () => '0');
  const groups = [...left, ...zeros, ...right].slice(0, 4);
  return `${groups.map((group) => group.toLowerCase()).join(':')}::/64`;
}

export const REFUSAL_LOG_INTERVAL_MS = 10_000;

export type RefusalKind =
  | 'flood'
  | 'evicted'
  | 'handshake_timeout'
  | 'tls_failed'
  | 'no_certificate'
  | 'untrusted'
  | 'revoked'
  | 'self'
  | 'earlier_release'
  | 'origin'
  | 'path'
  | 'subprotocol'
  | 'not_websocket'
  | 'bad_http'
  | 'peer_limit'
  | 'unmatched_bulk'
  | 'bad_hello'
  | 'protocol_mismatch'
  | 'wrong_mesh'
  | 'bad_pairing';

/**
 * Logs refused connections, one line for each kind and interval, so that a flood can't fill the
 * disk.
 */
export class RefusalLog {
  readonly #kinds = new Map<RefusalKind, { readonly loggedAtMs: number; suppressed: number }>();
  readonly #log: Logger;
  readonly #nowMs: () => number;

  constructor(log: Logger, nowMs: () => number) {
    this.#log = log;
    this.#nowMs = nowMs;
  }

  note(kind: RefusalKind, fields: LogFields): void {
    const nowMs = this.#nowMs();
    const state = this.#kinds.get(kind);
    if (state !== undefined && nowMs - state.loggedAtMs < REFUSAL_LOG_INTERVAL_MS) {
      state.suppressed++;
      return;
    }
    const suppressed = state?.suppressed ?? 0;
    this.#kinds.set(kind, { loggedAtMs: nowMs, suppressed: 0 });
    this.#log.warn('refused a connection', {
      kind,
      ...fields,
      ...(suppressed > 0 ? { suppressed } : {}),
    });
  }

  flush(): void {
    for (const [kind, state] of this.#kinds) {
      if (state.suppressed > 0)
        this.#log.warn('refused connections', { kind, suppressed: state.suppressed });
      state.suppressed = 0;
    }
  }
}
