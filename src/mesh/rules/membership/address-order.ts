// In which order the addresses of a node are dialled.
import { ADDRESSES_MAX, type DialAddress } from '../../../protocol/mesh/membership.ts';

export const isSameAddress = (one: DialAddress, other: DialAddress | null | undefined): boolean =>
  one.host === other?.host && one.port === other.port && one.ssh === other.ssh;

/**
 * Where an address was learned, most reliable first: from a packet of the peer, by an earlier link,
 * elsewhere.
 */
const ADDRESS_SOURCES = ['packet', 'known_good', 'hint'] as const;

export interface AddressCandidate extends DialAddress {
  readonly source: (typeof ADDRESS_SOURCES)[number];
}

export interface LocalSubnet {
  readonly address: string;
  readonly prefixBits: number;
}

/**
 * Orders addresses for dialling: most reliable first, slow ssh last. Beyond the limit, direct ones
 * are dropped.
 */
export function orderAddresses(
  candidates: readonly AddressCandidate[],
  localSubnets: readonly LocalSubnet[],
): DialAddress[] {
  const byRank = candidates.toSorted((a, b) => rankOf(a, localSubnets) - rankOf(b, localSubnets));
  const ordered = new Map<string, DialAddress>();
  for (const { source: _, ...address } of byRank) {
    const key = `${address.host} ${address.port} ${address.ssh}`;
    if (ordered.size < ADDRESSES_MAX && !ordered.has(key)) ordered.set(key, address);
  }

  const kept = [...ordered.values()];
  return [...kept.filter(({ ssh }) => ssh !== true), ...kept.filter(({ ssh }) => ssh === true)];
}

const LOCAL_HINT_RANK = ADDRESS_SOURCES.indexOf('hint');
const OTHER_HINT_RANK = LOCAL_HINT_RANK + 1;

/**
 * Sort key: if there are too many addresses, low ranks are kept. ssh addresses have rank 0, but are
 * dialled last.
 */
function rankOf(candidate: AddressCandidate, localSubnets: readonly LocalSubnet[]): number {
  if (candidate.ssh === true) return 0;
  if (candidate.source !== 'hint') return ADDRESS_SOURCES.indexOf(candidate.source);
  const isOnLocalSubnet = localSubnets.some((subnet) => inSubnet(candidate.host, subnet));
  return isOnLocalSubnet ? LOCAL_HINT_RANK : OTHER_HINT_RANK;
}

/**
 * Whether an IPv4 address is in the subnet. False for IPv6 addresses, which therefore stay in the
 * given order.
 */
function inSubnet(host: string, subnet: LocalSubnet): boolean {
  const size = 2 ** (32 - subnet.prefixBits);
  return Math.floor(ipv4Number(host) / size) === Math.floor(ipv4Number(subnet.address) / size);
}

/** NaN, which equals no number, if the host is no IPv4 address. */
function ipv4Number(host: string): number {
  if (!/^\d{1,3}(\.\d{1,3}){3}$/.test(host)) return Number.NaN;
  const bytes = host.split('.').map(Number);
  if (bytes.some((byte) => byte > 255)) return Number.NaN;
  return bytes.reduce((sum, byte) => sum * 256 + byte, 0);
}
