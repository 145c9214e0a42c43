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

/** Whether a host is on an IPv4 subnet of this machine. */
type IsLocal = (host: string) => boolean;

/**
 * Orders addresses for dialling: most reliable first, slow ssh last. Beyond the limit, direct ones
 * are dropped.
 */
export function orderAddresses(
  candidates: readonly AddressCandidate[],
  isLocal: IsLocal,
): DialAddress[] {
  const byRank = candidates.toSorted((a, b) => rankOf(a, isLocal) - rankOf(b, isLocal));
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
function rankOf(candidate: AddressCandidate, isLocal: IsLocal): number {
  if (candidate.ssh === true) return 0;
  if (candidate.source !== 'hint') return ADDRESS_SOURCES.indexOf(candidate.source);
  return isLocal(candidate.host) ? LOCAL_HINT_RANK : OTHER_HINT_RANK;
}
