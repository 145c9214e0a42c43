import type { NodeId } from '../../../util/index.ts';
import { SUSPICION_MS, MEMBER_SILENCE_MS } from '../../../protocol/timings.ts';
import {
  type DigestEntry,
  type MemberState,
  type RecordItem,
  MEMBERS_MAX,
  TOMBSTONE_MS,
} from '../../../protocol/mesh/membership.ts';
import type { Contacts } from './contacts.ts';
import type { ChangeCause, Member, MembershipEffect } from './membership-types.ts';
import { mergeClaim, type VersionedState } from './merge-claims.ts';
import { ageForWire, digestEntry, isNewer, type SignedRecord } from './record.ts';

/** This node is a member, too, but has no row in the table. */
const ROWS_MAX = MEMBERS_MAX - 1;

interface MemberStatus {
  readonly state: MemberState;
  readonly sinceMs: number;
  /**
   * For a suspect: when another node declared it dead. This node adopts that time, so all nodes
   * forget it together.
   */
  readonly deadSinceMs?: number;
}

interface MemberView {
  readonly signed: SignedRecord;
  readonly status: MemberStatus;
  /**
   * When its newest record arrived. Silence counts from here at the earliest: a new member needs
   * time to connect.
   */
  readonly learnedMs: number;
}

/**
 * All members but this node, with the deadlines that turn a silent one from alive to suspect to
 * dead. Those that are dead or have left stay as tombstones until they are forgotten.
 */
export class MemberTable {
  readonly #views = new Map<NodeId, MemberView>();
  readonly #contacts: Contacts;
  readonly #emit: (effect: MembershipEffect) => void;
  #silenceStartMs = Number.NEGATIVE_INFINITY;

  constructor(contacts: Contacts, emit: (effect: MembershipEffect) => void) {
    this.#contacts = contacts;
    this.#emit = emit;
  }

  versionedState(id: NodeId): VersionedState | null {
    const view = this.#views.get(id);
    if (view === undefined) return null;
    const { incarnation, version } = view.signed.record;
    return { incarnation, version, state: view.status.state };
  }

  row(id: NodeId): Member | null {
    const view = this.#views.get(id);
    return view === undefined ? null : this.#memberOf(id, view);
  }

  rows(): Member[] {
    return [...this.#views].map(([id, view]) => this.#memberOf(id, view));
  }

  /** The table in short: only the state of each member, and the version of its record. */
  digest(nowMs: number): DigestEntry[] {
    return [...this.#views.values()].map(({ signed, status }) =>
      digestEntry(signed.record, status.state, ageForWire(status.state, status.sinceMs, nowMs)),
    );
  }

  /** The records that another node's digest lacks, or lists in an older version. */
  missingFrom(theirs: ReadonlyMap<NodeId, DigestEntry>, nowMs: number): RecordItem[] {
    const items: RecordItem[] = [];
    for (const [id, { signed, status }] of this.#views) {
      const entry = theirs.get(id);
      if (entry !== undefined && !isNewer(signed.record, entry)) continue;
      items.push({
        ...signed,
        state: status.state,
        age_ms: ageForWire(status.state, status.sinceMs, nowMs),
      });
    }
    return items;
  }

  /** Merges another node's claim about a member whose record this node has. */
  mergeHearsay(entry: DigestEntry, nowMs: number): void {
    const view = this.#views.get(entry.id);
    if (view === undefined) return;

    const firstHand = this.#contacts.isRecentlySeen(entry.id, nowMs);
    const merged = mergeClaim(this.versionedState(entry.id), { ...entry, record: null }, firstHand);
    if (merged !== null)
      this.#setStatus(entry.id, view, statusFor(merged.state, entry, nowMs), 'hearsay');
  }

  /**
   * Merges a verified record, and dials the member unless it is linked or left. `isFromMember`
   * proves it alive.
   */
  mergeRecord(item: RecordItem, isFromMember: boolean, nowMs: number): void {
    const { record } = item;
    const view = this.#views.get(record.id);
    // The member was already forgotten here. Other nodes still list it for a while, and must not
    // bring it back.
    if (view === undefined && item.age_ms >= TOMBSTONE_MS) return;

    const state = isFromMember ? 'alive' : item.state;
    const { incarnation, version } = record;
    const claim = { incarnation, version, state, record: record.state_claim };
    const firstHand = isFromMember || this.#contacts.isRecentlySeen(record.id, nowMs);
    const merged = mergeClaim(this.versionedState(record.id), claim, firstHand);
    if (merged === null) return;

    const status =
      view !== undefined && keepsStatus(view, merged.state, incarnation)
        ? view.status
        : statusFor(merged.state, { state, age_ms: item.age_ms }, nowMs);
    const signed =
      view === undefined || merged.takesRecord ? { record, sig: item.sig } : view.signed;
    if (view === undefined && !this.#makeSpace(status)) return;
    this.#views.set(record.id, { signed, status, learnedMs: nowMs });

    this.#changed(record.id, view?.status.state ?? null, status.state, 'record');
    if (status.state === 'left') this.#emit({ kind: 'dial_unwanted', peer: record.id });
    else if (!this.#contacts.isLinked(record.id)) this.wantDial(record.id);
  }

  /**
   * The member refused the connection at its last address, so it is suspect at once, unless a link
   * is up.
   */
  refused(id: NodeId, nowMs: number): void {
    const view = this.#views.get(id);
    if (view === undefined || view.status.state !== 'alive' || this.#contacts.isLinked(id)) return;
    this.#setStatus(id, view, { state: 'suspect', sinceMs: nowMs }, 'refused');
  }

  /**
   * Reports that a link was made or lost. After a loss the member is dialled again, unless it left.
   */
  linkChanged(id: NodeId, cause: 'linked' | 'unlinked'): void {
    const view = this.#views.get(id);
    if (view === undefined) return;
    this.#changed(id, view.status.state, view.status.state, cause);
    if (cause === 'unlinked' && view.status.state !== 'left') this.wantDial(id);
  }

  /** Requests that a member be dialled, even one that has left: callers check that. */
  wantDial(id: NodeId): void {
    const view = this.#views.get(id);
    if (view !== undefined)
      this.#emit({ kind: 'dial_wanted', peer: id, addresses: view.signed.record.addresses });
  }

  keepOnly(trusted: ReadonlySet<NodeId>): void {
    for (const [id, { status }] of this.#views)
      if (!trusted.has(id)) this.#forget(id, status.state, 'untrusted');
  }

  /**
   * Counts silence from now on, because this process could receive nothing while it was frozen or
   * asleep.
   */
  restartClocks(nowMs: number): void {
    this.#silenceStartMs = nowMs;
  }

  /**
   * Applies deadlines that have passed. `canAccuse` is false after a freeze or sleep, when nobody
   * may become suspect or dead.
   */
  applyDeadlines(nowMs: number, canAccuse: boolean): void {
    for (const [id, view] of this.#views) {
      if (this.#nextChangeMs(id, view, canAccuse) > nowMs) continue;
      const { state } = view.status;
      if (state === 'alive')
        this.#setStatus(id, view, { state: 'suspect', sinceMs: nowMs }, 'silence');
      else if (state === 'suspect') this.#declareDead(id, view, nowMs);
      else this.#forget(id, state, 'forgotten');
    }
  }

  #declareDead(id: NodeId, view: MemberView, nowMs: number): void {
    const sinceMs = view.status.deadSinceMs ?? nowMs;
    this.#setStatus(id, view, { state: 'dead', sinceMs }, 'unrefuted');

    // A link that is still open has gone silent. Closing it makes both sides dial, which shows
    // whether the peer is back.
    if (this.#contacts.isLinked(id))
      this.#emit({ kind: 'close_link', peer: id, reason: 'dead: nothing heard' });
    else this.wantDial(id);
  }

  nextDeadlineMs(canAccuse: boolean): number {
    let atMs = Infinity;
    for (const [id, view] of this.#views)
      atMs = Math.min(atMs, this.#nextChangeMs(id, view, canAccuse));
    return atMs;
  }

  /** When `applyDeadlines` will next change this member; infinity if nothing is due. */
  #nextChangeMs(id: NodeId, view: MemberView, canAccuse: boolean): number {
    const { status } = view;
    if (isTombstone(status.state)) return status.sinceMs + TOMBSTONE_MS;
    if (!canAccuse) return Number.POSITIVE_INFINITY;

    const quietSinceMs = Math.max(
      view.learnedMs,
      this.#contacts.get(id)?.heardMs ?? view.learnedMs,
      this.#silenceStartMs,
    );
    if (status.state === 'alive') return quietSinceMs + MEMBER_SILENCE_MS;
    // Every node has its own link to each member, so accusations by others do not shorten the time.
    return Math.max(status.sinceMs, quietSinceMs) + SUSPICION_MS;
  }

  #setStatus(id: NodeId, view: MemberView, status: MemberStatus, cause: ChangeCause): void {
    this.#views.set(id, { ...view, status });
    this.#changed(id, view.status.state, status.state, cause);
  }

  #forget(id: NodeId, was: MemberState, cause: ChangeCause): void {
    this.#views.delete(id);
    this.#emit({ kind: 'dial_unwanted', peer: id });
    this.#changed(id, was, null, cause);
  }

  /**
   * If the table is full, forgets a dead or left member in favour of an alive one.
   * @returns false if full
   */
  #makeSpace(status: MemberStatus): boolean {
    if (this.#views.size < ROWS_MAX) return true;
    if (status.state !== 'alive') return false;

    const tombstones = [...this.#views].filter(([, view]) => isTombstone(view.status.state));
    const [oldest] = tombstones.sort(([, a], [, b]) => a.status.sinceMs - b.status.sinceMs);
    if (oldest === undefined) return false;
    const [id, view] = oldest;
    this.#forget(id, view.status.state, 'forgotten');
    return true;
  }

  #changed(
    peer: NodeId,
    was: MemberState | null,
    state: MemberState | null,
    cause: ChangeCause,
  ): void {
    this.#emit({ kind: 'changed', peer, was, state, cause });
  }

  #memberOf(id: NodeId, view: MemberView): Member {
    const { facts, addresses, incarnation, version } = view.signed.record;

    const { load = null, loadAtMs = null, heardMs = view.learnedMs } = this.#contacts.get(id) ?? {};
    return {
      id,
      state: view.status.state,
      facts,
      addresses,
      incarnation,
      version,
      load,
      loadAtMs,
      reachable: this.#contacts.isLinked(id),
      heardAtMs: Math.max(view.learnedMs, heardMs),
    };
  }
}

/**
 * Whether a member keeps its status with its `sinceMs`. Unless it is alive, a new incarnation
 * resets that even if the state is the same.
 */
function keepsStatus(
  { status, signed }: MemberView,
  state: MemberState,
  incarnation: number,
): boolean {
  if (status.state !== state) return false;
  return state === 'alive' || signed.record.incarnation === incarnation;
}

const isTombstone = (state: MemberState): boolean => state === 'dead' || state === 'left';

/**
 * The status for a new state. It counts from now, except `left`, which is backdated by the claim's
 * `age_ms`.
 */
function statusFor(
  state: MemberState,
  claim: Pick<DigestEntry, 'state' | 'age_ms'>,
  nowMs: number,
): MemberStatus {
  const claimedSinceMs = nowMs - (isTombstone(claim.state) ? claim.age_ms : 0);
  if (state === 'suspect' && claim.state === 'dead')
    return { state, sinceMs: nowMs, deadSinceMs: claimedSinceMs };
  return { state, sinceMs: state === 'left' ? claimedSinceMs : nowMs };
}
