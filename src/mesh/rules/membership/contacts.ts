import type { NodeId } from '../../../util/index.ts';
import type { Load } from '../../../protocol/facts.ts';
import type { MemberMessageOf } from '../../../protocol/membership.ts';
import { MEMBER_SILENCE_MS } from '../../../protocol/timings.ts';

/** What a peer sent over its own link. Kept after the link closes, so that its last load stays known. */
export interface Contact {
  readonly link: number | null;
  /** The incarnation with which the peer's process started. A different one means that the peer restarted. */
  readonly instance: number;
  readonly heardMs: number;
  /** Sequence number of the newest heartbeat since the peer's process started; -1 before the first. */
  readonly seq: number;
  readonly load: Load | null;
  readonly loadAtMs: number | null;
  readonly askedMs: number;
  readonly pushedMs: number;
}

/** One entry for each trusted peer that was ever linked, with what the peer itself sent. */
export class Contacts {
  readonly #contacts = new Map<NodeId, Contact>();

  get(peer: NodeId): Contact | null {
    return this.#contacts.get(peer) ?? null;
  }

  linked(peer: NodeId): boolean {
    return this.#contacts.get(peer)?.link !== undefined && this.#contacts.get(peer)?.link !== null;
  }

  linkedPeers(): NodeId[] {
    return [...this.#contacts.keys()].filter((peer) => this.linked(peer));
  }

  /** Whether the peer is linked and was heard within the silence limit. Others can't accuse it then. */
  heardLately(peer: NodeId, nowMs: number): boolean {
    const contact = this.#contacts.get(peer);
    return contact !== undefined && contact.link !== null && nowMs - contact.heardMs < MEMBER_SILENCE_MS;
  }

  /** Notes a new link. If the peer has restarted, its heartbeats count from the start again; its load stays known. */
  linkUp(peer: NodeId, link: number, instance: number, nowMs: number): void {
    const before = this.#contacts.get(peer);
    const sameRun = before !== undefined && before.instance === instance;
    this.#contacts.set(peer, {
      link,
      instance,
      heardMs: nowMs,
      seq: sameRun ? before.seq : -1,
      load: before?.load ?? null,
      loadAtMs: before?.loadAtMs ?? null,
      askedMs: Number.NEGATIVE_INFINITY,
      pushedMs: Number.NEGATIVE_INFINITY,
    });
  }

  /** @returns false if that link was replaced or closed before */
  linkDown(peer: NodeId, link: number): boolean {
    const contact = this.#contacts.get(peer);
    if (contact === undefined || contact.link !== link) return false;
    this.#contacts.set(peer, { ...contact, link: null });
    return true;
  }

  /** @returns false if the peer has no link: its message must then be ignored */
  heard(peer: NodeId, nowMs: number): boolean {
    const contact = this.#contacts.get(peer);
    if (contact === undefined || contact.link === null) return false;
    this.#contacts.set(peer, { ...contact, heardMs: nowMs });
    return true;
  }

  /** Stores the load of a heartbeat, unless a later heartbeat arrived first. */
  heartbeat(peer: NodeId, msg: MemberMessageOf<'member.heartbeat'>, nowMs: number): void {
    const contact = this.#contacts.get(peer);
    if (contact === undefined || msg.seq <= contact.seq) return;
    const load = msg.load === null ? {} : { load: msg.load, loadAtMs: nowMs };
    this.#contacts.set(peer, { ...contact, ...load, seq: msg.seq });
  }

  /** Returns true, and starts the interval again, if the last request was at least `everyMs` ago. */
  mayAsk(peer: NodeId, everyMs: number, nowMs: number): boolean {
    const contact = this.#contacts.get(peer);
    if (contact === undefined || nowMs - contact.askedMs < everyMs) return false;
    this.#contacts.set(peer, { ...contact, askedMs: nowMs });
    return true;
  }

  /** Like `mayAsk` for records sent to the peer: if it returns true, their interval starts again. */
  mayPush(peer: NodeId, everyMs: number, nowMs: number): boolean {
    const contact = this.#contacts.get(peer);
    if (contact === undefined || nowMs - contact.pushedMs < everyMs) return false;
    this.#contacts.set(peer, { ...contact, pushedMs: nowMs });
    return true;
  }

  /** @returns the dropped peers that still had a link */
  keepOnly(trusted: ReadonlySet<NodeId>): NodeId[] {
    const closed: NodeId[] = [];
    for (const [peer, contact] of this.#contacts) {
      if (trusted.has(peer)) continue;
      if (contact.link !== null) closed.push(peer);
      this.#contacts.delete(peer);
    }
    return closed;
  }
}
