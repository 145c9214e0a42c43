import { type NodeId, RecentMap, TokenBucket } from '../../util/index.ts';

export const PEER_PENDING_MAX = 8;
const PEER_SOCKETS_PER_S = 20;
export const PEER_SOCKETS_BURST = 40;
export const PEER_LINKS_MAX = 8;
/** More than a mesh can have trusted keys, so no entry is ever dropped. */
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
  readonly #peers = new RecentMap<NodeId, PeerEntry>(PEERS_MAX);

  /**
   * Counts a socket as pending; null if over the limit. Call the result once the socket is in a
   * link or closed.
   */
  admitSocket(peer: NodeId, nowMs: number): (() => void) | null {
    const entry = this.#entry(peer, nowMs);
    if (entry.pending.size >= PEER_PENDING_MAX || !entry.socketRate.take(nowMs)) return null;
    const release = (): void => void entry.pending.delete(release);
    entry.pending.add(release);
    return release;
  }

  canLink(peer: NodeId): boolean {
    return (this.#peers.get(peer)?.linkCount ?? 0) < PEER_LINKS_MAX;
  }

  linkUp(peer: NodeId, nowMs: number): void {
    this.#entry(peer, nowMs).linkCount++;
  }

  linkDown(peer: NodeId): void {
    const entry = this.#peers.get(peer);
    if (entry !== undefined && entry.linkCount > 0) entry.linkCount--;
  }

  #entry(peer: NodeId, nowMs: number): PeerEntry {
    return this.#peers.getOrCreate(peer, () => ({
      socketRate: new TokenBucket(PEER_SOCKETS_PER_S, PEER_SOCKETS_BURST, nowMs),
      pending: new Set(),
      linkCount: 0,
    }));
  }
}
