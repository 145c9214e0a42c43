import { MS_PER_SECOND, type NodeId, pick, unreachable } from '../../../util/index.ts';
import type {
  RecordItem,
  DigestEntry,
  MemberMessage,
  MemberMessageOf,
  MemberState,
} from '../../../protocol/mesh/membership.ts';
import type {
  MembershipEffect,
  Member,
  MembershipInput,
  MembershipOptions,
} from './membership-types.ts';
import {
  recordText,
  recordFits,
  digestEntry,
  isNewer,
  pageRecords,
  type SignedRecord,
} from './record.ts';
import { LOAD_FIELDS, LOAD_NAMES } from '../../../protocol/mesh/load-fields.ts';
import type { Load } from '../../../protocol/mesh/facts.ts';
import { Contacts } from './contacts.ts';
import { MemberTable } from './member-table.ts';
import { SelfRecord } from './self-record.ts';
import { HEARTBEAT_MS } from '../../../protocol/timings.ts';

/**
 * Minimum time between two heartbeats, even if the load changes a lot. Only `drain` and `undrain`
 * send one at once.
 */
const HEARTBEAT_MIN_MS = MS_PER_SECOND;
/**
 * If a timer fires later than this, the process was frozen, and silence of others during that time
 * proves nothing.
 */
export const FREEZE_LATE_MS = 2 * MS_PER_SECOND;
/** Time after a freeze to read what arrived meanwhile. Nobody is accused before it is over. */
export const CATCH_UP_MS = 2 * MS_PER_SECOND;
/**
 * After sleep, nobody is accused until another node's digest has come, or until this time is over.
 */
const WAKE_SYNC_MS_MAX = 10 * MS_PER_SECOND;
/** Time between two exchanges of digests with a random linked peer, ± 10 %. */
const SYNC_MS = 10 * MS_PER_SECOND;
/**
 * A heartbeat due this soon after a load sample is sent early, with the sample, so an idle node
 * wakes only once.
 */
const HEARTBEAT_EARLY_MS = 0.45 * HEARTBEAT_MS;
const ASK_MIN_MS = MS_PER_SECOND;
/**
 * Shortest time between two replies with records to one peer. It limits the work that a peer's
 * requests can cause.
 */
const PUSH_MIN_MS = 500;
/** Shortest time between two refutations: each costs a durable write and a signature. */
const REFUTE_MIN_MS = MS_PER_SECOND;

/**
 * A time in which no member is accused, which means called suspect or dead, because this process
 * was frozen or the machine slept.
 */
type GracePeriod =
  | { readonly kind: 'none' }
  | { readonly kind: 'catching_up' | 'syncing'; readonly untilMs: number };

/**
 * Which nodes are in the mesh and in which state, as this node knows it
 * (docs/reference/protocol.md). The daemon passes each event to `step`, carries out the returned
 * effects in order, and calls `step` with `timer` at `nextDeadlineMs()`. merge-claims.ts has the
 * states and their rules, self-record.ts this node's own record.
 *
 * 1. Only records of trusted ids, verified against their member's key, make rows
 *    (`#recordFrom`).
 * 2. Silence before or during a freeze or sleep of this process counts against no member
 *    (`#afterFreeze`, `#woke`).
 * 3. A heartbeat alone does not clear a suspect. This node sends it `member.accuse`, and the member
 *    answers with a record of a higher incarnation.
 * 4. Load is not passed on from node to node, since every node has a link to every other.
 */
export class Membership {
  readonly #options: MembershipOptions;
  readonly #self: SelfRecord;
  readonly #contacts = new Contacts();
  readonly #table: MemberTable;

  #trusted: ReadonlySet<NodeId> = new Set();
  readonly #effects: MembershipEffect[] = [];
  #nowMs = Number.NEGATIVE_INFINITY;
  /** Kept, since the loop asks for it after each input of any machine. */
  #timerDueMs: number | null = null;
  #grace: GracePeriod = { kind: 'none' };
  #heartbeatAtMs: number | null = null;
  #lastHeartbeatMs = Number.NEGATIVE_INFINITY;
  #lastRefutedMs = Number.NEGATIVE_INFINITY;
  #syncAtMs: number | null = null;
  #seq = 0;
  #load: { readonly load: Load; readonly atMs: number } | null = null;
  #sentLoad: Load | null = null;

  constructor(options: MembershipOptions) {
    this.#options = options;
    this.#self = new SelfRecord(options);
    this.#table = new MemberTable(this.#contacts, (effect) => this.#emit(effect));
  }

  step(input: MembershipInput, nowMs: number): MembershipEffect[] {
    this.#nowMs = Math.max(this.#nowMs, nowMs);
    this.#syncAtMs ??= this.#nowMs + this.#syncDelayMs();
    const lateMs = this.#timerDueMs === null ? 0 : this.#nowMs - this.#timerDueMs;
    if (lateMs > FREEZE_LATE_MS) this.#afterFreeze();

    const { heardAtMs } = this.#options;
    if (heardAtMs !== undefined) this.#contacts.noteBytes(heardAtMs, this.#nowMs);

    const ownBefore = this.#self.announced;
    this.#handle(input);
    this.#announceIfChanged(ownBefore);
    this.#applyDeadlines();
    this.#timerDueMs = Math.min(
      this.#syncAtMs,
      this.#grace.kind === 'none' ? Infinity : this.#grace.untilMs,
      this.#heartbeatAtMs ?? Infinity,
      this.#table.nextDeadlineMs(this.#canAccuse),
    );
    return this.#effects.splice(0);
  }

  nextDeadlineMs(): number | null {
    return this.#timerDueMs;
  }

  /**
   * All members, this node first once it has announced itself. Dead and left members stay listed
   * for 24 h at most.
   */
  members(): Member[] {
    const self = this.#selfRow();
    return self === null ? this.#table.rows() : [self, ...this.#table.rows()];
  }

  member(id: NodeId): Member | null {
    return id === this.#options.self ? this.#selfRow() : this.#table.row(id);
  }

  get #canAccuse(): boolean {
    return this.#grace.kind === 'none';
  }

  #handle(input: MembershipInput): void {
    switch (input.kind) {
      case 'link_up':
        return this.#linkUp(input.peer, input.link, input.instance);
      case 'link_down':
        if (this.#contacts.linkDown(input.peer, input.link))
          this.#table.linkChanged(input.peer, 'unlinked');
        return;
      case 'dial_refused':
        if (this.#canAccuse) this.#table.refused(input.peer, this.#nowMs);
        return;
      case 'message':
        return this.#onMessage(input.from, input.msg);
      case 'local_changed':
        return this.#self.change(input.facts, input.addresses);
      case 'load':
        return this.#loadSampled(input.load);
      case 'trust_changed':
        return this.#trustChanged(input.trusted);
      case 'persisted':
        return this.#self.persisted(input.incarnation);
      case 'persist_failed':
        return this.#self.persistFailed(input.incarnation);
      case 'leave':
        return this.#self.leave();
      case 'timer':
        return;
      case 'woke':
        return this.#woke();
      default:
        return unreachable(input);
    }
  }

  #linkUp(peer: NodeId, link: number, instance: number | string): void {
    if (!this.#trusted.has(peer) || peer === this.#options.self) {
      return this.#emit({ kind: 'close_link', peer, reason: 'not trusted' });
    }
    this.#contacts.linkUp(peer, link, instance, this.#nowMs);
    this.#send(peer, this.#digestMessage({ wantsReply: false }));
    const heartbeat = this.#nextHeartbeat();
    if (heartbeat !== null) this.#send(peer, heartbeat);
    this.#table.linkChanged(peer, 'linked');
  }

  #trustChanged(trusted: ReadonlySet<NodeId>): void {
    const hasNewlyTrusted = [...trusted].some((id) => !this.#trusted.has(id));
    this.#trusted = new Set(trusted);
    for (const peer of this.#contacts.keepOnly(trusted)) {
      this.#emit({ kind: 'close_link', peer, reason: 'no longer trusted' });
    }
    this.#table.keepOnly(trusted);
    if (hasNewlyTrusted) this.#syncAtMs = this.#nowMs;
  }

  #announceIfChanged(before: SignedRecord | null): void {
    const signed = this.#self.announced;
    if (signed === null || signed === before) return;

    if (before === null) this.#heartbeatAtMs = this.#nowMs;
    this.#emit({ kind: 'broadcast', msg: { t: 'member.records', items: [selfItem(signed)] } });

    const was = before === null ? null : stateOf(before);
    const state = stateOf(signed);
    this.#emit({ kind: 'changed', peer: this.#options.self, was, state, cause: 'record' });
  }

  #loadSampled(load: Load): void {
    this.#load = { load, atMs: this.#nowMs };
    if (this.#heartbeatAtMs === null) return;
    if (this.#heartbeatAtMs - this.#nowMs < HEARTBEAT_EARLY_MS) this.#heartbeatAtMs = this.#nowMs;
    if (!loadChangedMuch(this.#sentLoad, load)) return;

    // Draining is rare, and the user checks at once whether the other nodes know it.
    const isUrgent = (this.#sentLoad?.draining === true) !== (load.draining === true);
    const earliestMs = isUrgent ? this.#nowMs : this.#lastHeartbeatMs + HEARTBEAT_MIN_MS;
    this.#heartbeatAtMs = Math.min(this.#heartbeatAtMs, earliestMs);
  }

  /** Refutes a claim that this node is suspect or dead, by a record with a higher incarnation. */
  #onAccused(incarnation: number, state: MemberState): void {
    // A claim about a higher incarnation counts only with our own signature; `#ownRecordFrom`
    // handles that.
    if (incarnation !== this.#self.incarnation) return;
    if (state === 'alive' || this.#self.announced === null) return;
    if (this.#nowMs - this.#lastRefutedMs < REFUTE_MIN_MS) return;

    this.#lastRefutedMs = this.#nowMs;
    this.#emit(...this.#self.raiseAbove(incarnation));
  }

  /**
   * After a freeze of this process, accuses nobody until the messages that arrived meanwhile have
   * been read.
   */
  #afterFreeze(): void {
    if (this.#grace.kind !== 'syncing') return this.#catchUp();
    this.#table.restartClocks(this.#nowMs);
    // The wait for a digest may have ended during the freeze, so it is extended.
    this.#grace = {
      kind: 'syncing',
      untilMs: Math.max(this.#grace.untilMs, this.#nowMs + CATCH_UP_MS),
    };
  }

  #catchUp(): void {
    this.#table.restartClocks(this.#nowMs);
    this.#grace = { kind: 'catching_up', untilMs: this.#nowMs + CATCH_UP_MS };
  }

  /**
   * The machine slept. Nobody is accused until a digest has come, or WAKE_SYNC_MS_MAX is over.
   * Renews all links.
   */
  #woke(): void {
    this.#table.restartClocks(this.#nowMs);
    this.#grace = { kind: 'syncing', untilMs: this.#nowMs + WAKE_SYNC_MS_MAX };
    this.#emit(...this.#self.raiseAbove(this.#self.incarnation));
    // The other side may have given up connections that still look open here. New ones are sure to
    // work.
    for (const peer of this.#contacts.linkedPeers()) {
      this.#emit({ kind: 'close_link', peer, reason: 'this machine slept' });
    }
  }

  #onMessage(from: NodeId, msg: MemberMessage): void {
    if (!this.#trusted.has(from) || !this.#contacts.noteReceived(from, this.#nowMs)) return;
    switch (msg.t) {
      case 'member.heartbeat':
        return this.#heartbeatFrom(from, msg);
      case 'member.digest':
        return this.#digestFrom(from, msg);
      case 'member.records':
        for (const item of msg.items) this.#recordFrom(from, item);
        return;
      case 'member.accuse':
        return this.#onAccused(msg.incarnation, msg.state);
      default:
        return unreachable(msg);
    }
  }

  #heartbeatFrom(from: NodeId, msg: MemberMessageOf<'member.heartbeat'>): void {
    this.#contacts.heartbeat(from, msg, this.#nowMs);
    const known = this.#table.versionedState(from);
    if (known === null || isNewer(msg, known) || msg.incarnation < known.incarnation) {
      // The peer's newest record is missing here, or the peer does not know the records of its own
      // earlier run.
      if (this.#contacts.takeTurnTo('ask', from, ASK_MIN_MS, this.#nowMs))
        this.#send(from, this.#digestMessage({ wantsReply: true }));
      return;
    }
    const { incarnation, state } = known;
    if (state === 'suspect' || state === 'dead')
      this.#send(from, { t: 'member.accuse', incarnation, state });
  }

  #digestFrom(from: NodeId, msg: MemberMessageOf<'member.digest'>): void {
    if (this.#grace.kind === 'syncing') this.#catchUp();
    const theirs = new Map<NodeId, DigestEntry>();
    for (const entry of msg.entries) {
      theirs.set(entry.id, entry);
      if (entry.id === this.#options.self) this.#onAccused(entry.incarnation, entry.state);
      else this.#table.mergeHearsay(entry, this.#nowMs);
    }
    if (msg.reply) this.#send(from, this.#digestMessage({ wantsReply: false }));
    this.#sendMissingRecords(from, theirs);
  }

  #sendMissingRecords(to: NodeId, theirs: ReadonlyMap<NodeId, DigestEntry>): void {
    const items = this.#table.missingFrom(theirs, this.#nowMs);
    const own = this.#self.announced;
    const theirEntryOfSelf = theirs.get(this.#options.self);
    if (own !== null && (theirEntryOfSelf === undefined || isNewer(own.record, theirEntryOfSelf)))
      items.unshift(selfItem(own));
    if (items.length === 0 || !this.#contacts.takeTurnTo('push', to, PUSH_MIN_MS, this.#nowMs))
      return;
    for (const page of pageRecords(items)) this.#send(to, { t: 'member.records', items: page });
  }

  /**
   * Merges a record if it is newer than the known one, and genuine. Of an older one only the state
   * counts, as hearsay.
   */
  #recordFrom(from: NodeId, item: RecordItem): void {
    const { record } = item;
    if (record.mesh !== this.#options.mesh) return;
    if (record.id === this.#options.self) return this.#ownRecordFrom(item);
    if (!this.#trusted.has(record.id)) return;

    const known = this.#table.versionedState(record.id);
    const isFromMember = from === record.id;
    if (known === null || isNewer(record, known)) {
      if (this.#isGenuine(item)) this.#table.mergeRecord(item, isFromMember, this.#nowMs);
    } else if (!isFromMember)
      this.#table.mergeHearsay(digestEntry(record, item.state, item.age_ms), this.#nowMs);
  }

  /**
   * A newer record stems from a run that this node forgot, as after a restored disk, or from a
   * double. If it is genuine, the incarnation is raised.
   */
  #ownRecordFrom(item: RecordItem): void {
    const { incarnation } = item.record;
    if (!isNewer(item.record, this.#self)) this.#onAccused(incarnation, item.state);
    else if (this.#isGenuine(item)) this.#emit(...this.#self.raiseAbove(incarnation));
  }

  #isGenuine({ record, sig }: RecordItem): boolean {
    return recordFits(record) && this.#options.isSignedBy(record.id, recordText(record), sig);
  }

  #applyDeadlines(): void {
    const hasCome = (atMs: number | null): boolean => atMs !== null && this.#nowMs >= atMs;
    if (this.#grace.kind !== 'none' && hasCome(this.#grace.untilMs)) this.#endGrace();
    if (hasCome(this.#heartbeatAtMs)) this.#broadcastHeartbeat();
    if (hasCome(this.#syncAtMs)) this.#exchangeDigests();
    this.#table.applyDeadlines(this.#nowMs, this.#canAccuse);
  }

  #endGrace(): void {
    if (this.#grace.kind === 'syncing') this.#table.restartClocks(this.#nowMs);
    this.#grace = { kind: 'none' };
  }

  #broadcastHeartbeat(): void {
    this.#lastHeartbeatMs = this.#nowMs;
    this.#heartbeatAtMs = this.#nowMs + HEARTBEAT_MS;
    this.#sentLoad = this.#load?.load ?? null;
    const msg = this.#nextHeartbeat();
    if (msg !== null) this.#emit({ kind: 'broadcast', msg });
  }

  #exchangeDigests(): void {
    this.#syncAtMs = this.#nowMs + this.#syncDelayMs();
    const peer = pick(this.#options.random, this.#contacts.linkedPeers());
    if (peer !== undefined) this.#send(peer, this.#digestMessage({ wantsReply: true }));
  }

  #syncDelayMs(): number {
    return SYNC_MS * (0.9 + 0.2 * this.#options.random.next());
  }

  /**
   * Builds a heartbeat, numbered so that receivers can spot late ones. Null until this node has
   * announced itself.
   */
  #nextHeartbeat(): MemberMessage | null {
    const own = this.#self.announced;
    if (own === null) return null;
    const { incarnation, version } = own.record;
    return {
      t: 'member.heartbeat',
      incarnation,
      version,
      seq: this.#seq++,
      load: this.#load?.load ?? null,
    };
  }

  /** `reply`: the receiver is to send its own digest, too. */
  #digestMessage({ wantsReply }: { readonly wantsReply: boolean }): MemberMessage {
    const own = this.#self.announced;
    const entries = this.#table.digest(this.#nowMs);
    if (own !== null) entries.unshift(digestEntry(own.record, stateOf(own), 0));
    return { t: 'member.digest', reply: wantsReply, entries };
  }

  #selfRow(): Member | null {
    const own = this.#self.announced;
    if (own === null) return null;
    const { id, facts, addresses, incarnation, version } = own.record;
    const { load = null, atMs: loadAtMs = null } = this.#load ?? {};
    return {
      id,
      state: stateOf(own),
      reachable: true,
      facts,
      addresses,
      incarnation,
      version,
      load,
      loadAtMs,
      heardAtMs: this.#nowMs,
    };
  }

  #send(to: NodeId, msg: MemberMessage): void {
    this.#emit({ kind: 'send', to, msg });
  }

  #emit(...effects: MembershipEffect[]): void {
    this.#effects.push(...effects);
  }
}

const stateOf = (own: SignedRecord): 'alive' | 'left' =>
  own.record.state_claim === 'left' ? 'left' : 'alive';
const selfItem = (own: SignedRecord): RecordItem => ({ ...own, state: stateOf(own), age_ms: 0 });

const LOAD_CHANGE_PERCENT = 5;

/**
 * Whether others should know the new load before the next heartbeat, because they place jobs by it.
 */
export function loadChangedMuch(was: Load | null, is: Load): boolean {
  if (was === null || was.cluster !== is.cluster) return true;
  return LOAD_NAMES.some((name) =>
    differsMuch(LOAD_FIELDS[name].kind, Number(was[name] ?? 0), Number(is[name] ?? 0)),
  );
}

/**
 * Whether a load value changed much. Values in bytes are ignored, since a percentage or a count
 * changes with them.
 */
function differsMuch(
  kind: (typeof LOAD_FIELDS)[keyof Load]['kind'],
  was: number,
  is: number,
): boolean {
  if (kind === 'percent') return Math.abs(was - is) > LOAD_CHANGE_PERCENT;
  if (kind === 'average')
    return Math.abs(was - is) > Math.max(was, 1) * (LOAD_CHANGE_PERCENT / 100);
  return (kind === 'count' || kind === 'flag') && was !== is;
}
