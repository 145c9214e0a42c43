import { isIP } from 'node:net';
import { isNodeId, isNodeName, RecentMap, TokenBucket } from '../../util/index.ts';
import type { PeerHint } from './discovery-interface.ts';

/** Limit for remembered announcements. The one that was received longest ago is dropped first. */
export const KNOWN_MAX = 256;
/**
 * Limit for remembered announcements from one source. One machine may run several nodes, but not
 * hundreds.
 */
export const KNOWN_PER_SOURCE_MAX = 16;
/**
 * Announcements passed on per second, and at once after a quiet time: a whole LAN answers the first
 * query.
 */
export const FORWARDED_PER_SECOND_MAX = 20;
export const FORWARDED_BURST_MAX = 100;
export const ADDRESSES_MAX = 4;
/**
 * An unchanged announcement is passed on again if it is heard after this time: the node may have
 * been away meanwhile.
 */
export const REPEAT_MS = 2000;

/** An mDNS answer as it came from the network. Nothing in it is authenticated or checked yet. */
export interface MdnsAnswer {
  readonly id: unknown;
  readonly name?: unknown;
  readonly port: unknown;
  /** The sender's address, which is the most likely to work. */
  readonly source: string;
  readonly addresses: readonly string[];
}

interface Forwarded {
  readonly source: string;
  /** The name and the addresses, as one text. */
  readonly claims: string;
  readonly forwardedMs: number;
}

/** Turns answers from the network into a limited number of well-formed hints. */
export class HintFilter {
  readonly #forwarded = new RecentMap<string, Forwarded>(KNOWN_MAX);
  readonly #rate: TokenBucket;

  constructor(nowMs: number) {
    this.#rate = new TokenBucket(FORWARDED_PER_SECOND_MAX, FORWARDED_BURST_MAX, nowMs);
  }

  get size(): number {
    return this.#forwarded.size;
  }

  /**
   * @returns hints in the order in which to dial them; none for an invalid answer, a recent repeat
   *   or a flood
   */
  offer(answer: MdnsAnswer, nowMs: number): readonly PeerHint[] {
    const { id, name, port, source } = answer;
    const hosts = dialableHostsOf(answer);
    if (typeof id !== 'string' || !isNodeId(id) || !isPort(port) || hosts.length === 0) return [];
    const claimedName = typeof name === 'string' && isNodeName(name) ? name : null;

    const key = `${id} ${source} ${port}`;
    const heard = { source, claims: [claimedName, ...hosts].join(' '), forwardedMs: nowMs };
    const before = this.#forwarded.get(key);
    const isWorthForwarding =
      before === undefined ? this.#hasRoomFor(source) : isNews(heard, before);
    if (isWorthForwarding && this.#rate.take(nowMs)) {
      this.#forwarded.set(key, heard);
      return hosts.map((host) => ({ host, port, claimedId: id, claimedName }));
    }

    // The announcement was heard just now, so it is the last one to be dropped.
    if (before !== undefined) this.#forwarded.set(key, before);
    return [];
  }

  #hasRoomFor(source: string): boolean {
    const ofSource = [...this.#forwarded.values()].filter((one) => one.source === source);
    return ofSource.length < KNOWN_PER_SOURCE_MAX;
  }

  /**
   * Forgets a node that said goodbye, so that its return counts as new.
   * @returns false if it was not known
   */
  forget(id: string): boolean {
    const keys = [...this.#forwarded.keys()].filter((key) => key.startsWith(`${id} `));
    for (const key of keys) this.#forwarded.delete(key);
    return keys.length > 0;
  }
}

const isNews = (heard: Forwarded, before: Forwarded): boolean =>
  heard.claims !== before.claims || heard.forwardedMs - before.forwardedMs >= REPEAT_MS;

const isPort = (port: unknown): port is number =>
  typeof port === 'number' && Number.isInteger(port) && port >= 1 && port <= 65_535;

/** The packet's source first, then the claimed addresses, those of IPv4 before those of IPv6. */
function dialableHostsOf({ source, addresses }: MdnsAnswer): string[] {
  const claimed = addresses.toSorted((a, b) => isIP(a) - isIP(b));
  return [...new Set([source, ...claimed])].filter(isDialable).slice(0, ADDRESSES_MAX);
}

/**
 * False for multicast, loopback and unspecified addresses, and for IPv6 link-local ones, which need
 * a scope.
 */
function isDialable(host: string): boolean {
  // Global IPv6 addresses begin with 2 or 3, private ones with fc or fd, link-local ones with fe,
  // and multicast ones with ff.
  if (isIP(host) === 6) return /^[23fF]/.test(host) && !/^f[ef]/i.test(host);
  const firstByte = Number(host.split('.')[0]);
  return isIP(host) === 4 && firstByte !== 0 && firstByte !== 127 && firstByte < 224;
}
