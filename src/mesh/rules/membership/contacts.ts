import type { NodeId } from '../../../util/index.ts';
import type { Load } from '../../../protocol/mesh/facts.ts';
import type { MemberMessageOf } from '../../../protocol/mesh/membership.ts';
import { HEARTBEAT_MS, MEMBER_SILENCE_MS } from '../../../protocol/timings.ts';

/**
 * What a peer sent over its own link. Kept after the link closes, so that its last load stays
 * known.
 */
interface Contact {
  link: number | null;
  /** Stands for the run of the peer's daemon. A different one means that the peer restarted. */
  readonly instance: number | string;
  heardMs: number;
  /**
   * Sequence number of the newest heartbeat since the peer's process started; -1 before the first.
   */
  seq: number;
  load: Load | null;
  loadAtMs: number | null;
  /** When this node last asked the peer for records, and last sent it some, over this link. */
  readonly lastMs: { ask?: number; push?: number };
}

/** One entry for each trusted peer that was ever linked, with what the peer itself sent. */
export class Contacts {
  readonly #contacts = new Map<NodeId, Contact>();

  get(peer: NodeId): Readonly<Contact> | null {
    return this.#contacts.get(peer) ?? null;
  }

  isLinked(peer: NodeId): boolean {
    return (this.get(peer)?.link ?? null) !== null;
  }

  linkedPeers(): NodeId[] {
    return [...this.#contacts.keys()].filter((peer) => this.isLinked(peer));
  }

  /**
   * Whether the linked peer sent something within the silence limit. Claims that it is down are
   * then ignored.
   */
  isRecentlySeen(peer: NodeId, nowMs: number): boolean {
    const contact = this.#contacts.get(peer);
    return (
      contact !== undefined && contact.link !== null && nowMs - contact.heardMs < MEMBER_SILENCE_MS
    );
  }

  /**
   * Notes a new link. If the peer has restarted, its heartbeats count from the start again; its
   * load stays known.
   */
  linkUp(peer: NodeId, link: number, instance: Contact['instance'], nowMs: number): void {
    const before = this.#contacts.get(peer);
    const { load = null, loadAtMs = null } = before ?? {};
    const seq = before?.instance === instance ? before.seq : -1;
    this.#contacts.set(peer, { link, instance, heardMs: nowMs, seq, load, loadAtMs, lastMs: {} });
  }

  /** @returns false if that link was replaced or closed before */
  linkDown(peer: NodeId, link: number): boolean {
    const contact = this.#contacts.get(peer);
    if (contact === undefined || contact.link !== link) return false;
    contact.link = null;
    return true;
  }

  /** @returns false if the peer has no link: the message must be ignored */
  noteReceived(peer: NodeId, nowMs: number): boolean {
    const contact = this.#contacts.get(peer);
    if (contact === undefined || contact.link === null) return false;
    contact.heardMs = nowMs;
    return true;
  }

  /**
   * On a slow link a heartbeat may wait behind a long message. So once it is overdue, any byte
   * counts in its place.
   */
  noteBytes(lastByteAtMs: (peer: NodeId) => number | null, nowMs: number): void {
    for (const [peer, contact] of this.#contacts) {
      const dueAtMs = contact.heardMs + HEARTBEAT_MS;
      if (contact.link === null || nowMs <= dueAtMs) continue;
      const byteAtMs = lastByteAtMs(peer);
      if (byteAtMs !== null && byteAtMs > dueAtMs) contact.heardMs = byteAtMs;
    }
  }

  /** Stores the load of a heartbeat, unless a later heartbeat arrived first. */
  heartbeat(peer: NodeId, msg: MemberMessageOf<'member.heartbeat'>, nowMs: number): void {
    const contact = this.#contacts.get(peer);
    if (contact === undefined || msg.seq <= contact.seq) return;
    contact.seq = msg.seq;
    if (msg.load === null) return;
    contact.load = msg.load;
    contact.loadAtMs = nowMs;
  }

  /**
   * Rate limit: true if this node last did `act` to the peer at least `everyMs` ago. The interval
   * then restarts.
   */
  takeTurnTo(act: 'ask' | 'push', peer: NodeId, everyMs: number, nowMs: number): boolean {
    const lastMs = this.#contacts.get(peer)?.lastMs;
    if (lastMs === undefined || nowMs - (lastMs[act] ?? -Infinity) < everyMs) return false;
    lastMs[act] = nowMs;
    return true;
  }

  /** @returns those that still had a link, for the caller to close */
  keepOnly(trusted: ReadonlySet<NodeId>): NodeId[] {
    const stillLinked = this.linkedPeers().filter((peer) => !trusted.has(peer));
    for (const peer of this.#contacts.keys()) if (!trusted.has(peer)) this.#contacts.delete(peer);
    return stillLinked;
  }
}
