import { type NodeId, RecentMap } from '../util/index.ts';
import type { Address, DialFailure } from './transport/link-interface.ts';
import type { DialAnswer } from '../protocol/doctor.ts';
import type { MemberMessage, MemberMessageOf } from '../protocol/mesh/membership.ts';
import { formatHostPort } from '../settings/config-schema.ts';

const PEERS_MAX = 1024;
const ADDRESSES_MAX = 16;
/**
 * A busy machine delays heartbeats. Of this many recent ones, the least delayed gives the best
 * clock offset.
 */
const CLOCK_SAMPLES_MAX = 8;

/** A daemon closes its links with this reason after `down`. It is read across protocols. */
export const STOPPED_ON_REQUEST = 'asked to';
/** After a signal to end, the reason is that signal's name. */
const STOP_REASONS: readonly string[] = [STOPPED_ON_REQUEST, 'SIGTERM', 'SIGINT', 'SIGHUP'];

export const isStopReason = (reason: string): boolean => STOP_REASONS.includes(reason);

type Heartbeat = MemberMessageOf<'member.heartbeat'>;

/** Adds this node's time to a heartbeat, so that the peer's `doctor` can compare the clocks. */
export const withClock = (message: MemberMessage): MemberMessage =>
  message.t === 'member.heartbeat' ? { ...message, clock_ms: Date.now() } : message;

/**
 * Remembers what `doctor` reports of each peer: the results of dials, its clock, an overload,
 * whether it stopped.
 */
export class PeerDiagnostics {
  readonly #dials = new RecentMap<string, RecentMap<string, DialAnswer>>(PEERS_MAX);
  readonly #clockSamples = new RecentMap<NodeId, readonly number[]>(PEERS_MAX);
  readonly #overloadedSince = new RecentMap<NodeId, number>(PEERS_MAX);
  readonly #stopped = new RecentMap<NodeId, string>(PEERS_MAX);

  /**
   * @param target the peer's id, or `targetOf` a `--peer` address
   * @param failure null on success
   */
  dialled(target: string, address: Address, failure: DialFailure | null): void {
    const answers = this.#dials.getOrCreate(target, () => new RecentMap(ADDRESSES_MAX));
    const at = formatHostPort(address);
    const answer = failure ?? ({ kind: 'linked', message: `${at} answered` } as const);
    answers.set(at, { address: at, ...answer });
  }

  onHeartbeat(peer: NodeId, { clock_ms: clockMs, load }: Heartbeat, nowMs: number): void {
    if (clockMs !== undefined) {
      const samples = [...(this.#clockSamples.get(peer) ?? []), clockMs - Date.now()];
      this.#clockSamples.set(peer, samples.slice(-CLOCK_SAMPLES_MAX));
    }

    if (load === null) return;
    if (!load.overloaded) this.#overloadedSince.delete(peer);
    else if (!this.#overloadedSince.has(peer)) this.#overloadedSince.set(peer, nowMs);
  }

  linkUp(peer: NodeId): void {
    this.#stopped.delete(peer);
  }

  /** Whether the peer has closed its last link because it was told to stop. */
  hasStopped(peer: NodeId): boolean {
    return this.#stopped.has(peer);
  }

  isDownOnRequest(peer: NodeId): boolean {
    return this.#stopped.get(peer) === STOPPED_ON_REQUEST;
  }

  /**
   * Forgets the peer's clock, its load and the results of earlier dials, since a lost link outdates
   * them.
   */
  linkDown(peer: NodeId, reason: string): void {
    if (isStopReason(reason)) this.#stopped.set(peer, reason);
    this.#dials.delete(peer);
    this.#clockSamples.delete(peer);
    this.#overloadedSince.delete(peer);
  }

  answersOf(target: string): readonly DialAnswer[] {
    return [...(this.#dials.get(target)?.values() ?? [])];
  }

  /**
   * How far the peer's clock is ahead of this one; null if the peer does not tell, or has no link.
   */
  clockAheadMs(peer: NodeId): number | null {
    const samples = this.#clockSamples.get(peer) ?? [];
    return samples.length === 0 ? null : Math.max(...samples);
  }

  /** For how long the peer has been overloaded; null if it is not, or has no link. */
  overloadedMs(peer: NodeId, nowMs: number): number | null {
    const sinceMs = this.#overloadedSince.get(peer);
    return sinceMs === undefined ? null : nowMs - sinceMs;
  }
}
