import { type NodeId, TokenBucket } from '../../util/index.ts';

export const PEER_PENDING_MAX = 8;
const PEER_SOCKETS_PER_S = 20;
export const PEER_SOCKETS_BURST = 40;
export const PEER_LINKS_MAX = 8;
const PEERS_MAX = 4096;

interface PeerEntry {
  readonly socketRate: TokenBucket;
  readonly pending: Set<object>;
  linkCount: number;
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
    if (entry === null || entry.pending.size >= PEER_PENDING_MAX || !entry.socketRate.take(nowMs))
      return null;
    const release = (): void => void entry.pending.delete(release);
    entry.pending.add(release);
    return release;
  }

  canLink(peer: NodeId): boolean {
    return (this.#peers.get(peer)?.linkCount ?? 0) < PEER_LINKS_MAX;
  }

  linkUp(peer: NodeId, nowMs: number): void {
    const entry = this.#entry(peer, nowMs);
    if (entry !== null) entry.linkCount++;
  }

  linkDown(peer: NodeId): void {
    const entry = this.#peers.get(peer);
    if (entry !== undefined && entry.linkCount > 0) entry.linkCount--;
  }

  #entry(peer: NodeId, nowMs: number): PeerEntry | null {
    const known = this.#peers.get(peer);
    if (known !== undefined) return known;
    if (this.#peers.size >= PEERS_MAX) this.#forgetIdle(nowMs);
    if (this.#peers.size >= PEERS_MAX) return null;
    const socketRate = new TokenBucket(PEER_SOCKETS_PER_S, PEER_SOCKETS_BURST, nowMs);
    const entry: PeerEntry = { socketRate, pending: new Set(), linkCount: 0 };
    this.#peers.set(peer, entry);
    return entry;
  }

  #forgetIdle(nowMs: number): void {
    for (const [peer, entry] of this.#peers) {
      if (entry.pending.size === 0 && entry.linkCount === 0 && entry.socketRate.isFull(nowMs))
        this.#peers.delete(peer);
    }
  }
}
