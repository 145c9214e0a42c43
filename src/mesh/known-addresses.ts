import type { NodeId } from '../util/index.ts';
import {
  type AddressCandidate,
  isSameAddress,
  orderAddresses,
} from './rules/membership/address-order.ts';
import { ADDRESSES_MAX } from '../protocol/mesh/membership.ts';
import { isLoopback } from './discovery/interfaces.ts';
import { isOwnHost, localIpv4Test, physicalAddresses } from './own-addresses.ts';
import type { Address } from './transport/link-interface.ts';
import { parseHostPort } from '../settings/config-schema.ts';

const NODES_MAX = 1024;
/**
 * Limit of kept addresses at which a dial has succeeded. The rest of the room is for those that the
 * node announces.
 */
const KNOWN_GOOD_MAX = ADDRESSES_MAX / 2;
const CANDIDATES_MAX = 2 * ADDRESSES_MAX;

interface NodeAddresses {
  readonly candidates: readonly AddressCandidate[];
  /**
   * The remote host of the last link; null before the first link, or if that link went through ssh.
   */
  readonly lastHost: string | null;
  /** The address at which this node made the last link; null if the other node made it. */
  readonly lastGood: Address | null;
  /** `ownAddresses` at the last link; null before the first one. */
  readonly ownAddressesAtLink: string | null;
  /** The last link came straight from another machine. */
  readonly wasElsewhere: boolean;
}

const NONE_KNOWN: NodeAddresses = {
  candidates: [],
  lastHost: null,
  lastGood: null,
  ownAddressesAtLink: null,
  wasElsewhere: false,
};

/**
 * The known addresses of each node, in the order in which to try them (docs/reference/protocol.md).
 */
export class KnownAddresses {
  readonly #byNode = new Map<NodeId, NodeAddresses>();
  readonly #ownAddresses: () => string;

  /**
   * @param ownAddresses returns this node's own addresses, which show whether it has changed
   *   networks
   */
  constructor(ownAddresses: () => string = physicalAddresses) {
    this.#ownAddresses = ownAddresses;
  }

  /**
   * Adds addresses that the node may have.
   * @returns all known ones, in the order to try them
   */
  learn(id: NodeId, hints: readonly Address[]): Address[] {
    const known = this.#knownOf(id);
    const hasNew = hints.some((hint) => !includesAddress(known.candidates, hint));
    if (hasNew) this.#put(id, { ...known, candidates: withHintsFirst(known.candidates, hints) });
    return this.addressesOf(id);
  }

  /**
   * Adds the addresses of the node's own record. A node without a network announces loopback, which
   * leads to it only from its own machine. So a node that is elsewhere loses that address here,
   * unless a dial there has worked, as through a tunnel.
   */
  learnAnnounced(id: NodeId, announced: readonly Address[]): void {
    const known = this.#knownOf(id);
    const isElsewhere = known.wasElsewhere || announced.some(({ host }) => !isOwnHost(host));
    if (!isElsewhere) return void this.learn(id, announced);

    const isMisleading = ({ host, port }: Address): boolean =>
      isLoopback(host) && announced.some((one) => one.port === port);
    const candidates = known.candidates.filter(
      (one) => one.source === 'known_good' || !isMisleading(one),
    );
    this.#put(id, { ...known, candidates });

    const usable = announced.filter((one) => !isMisleading(one));
    this.learn(id, usable);
  }

  /** Whether this machine's addresses have changed since the last link; null before the first. */
  hasMovedSinceLink(id: NodeId): boolean | null {
    const { ownAddressesAtLink } = this.#knownOf(id);
    return ownAddressesAtLink === null ? null : ownAddressesAtLink !== this.#ownAddresses();
  }

  addressesOf(id: NodeId): Address[] {
    return this.#ordered(this.#knownOf(id));
  }

  /** Notes that a dial to that address succeeded, so it is kept and tried early. */
  dialWorked(id: NodeId, address: Address): void {
    const known = this.#knownOf(id);
    const others = known.candidates.filter((one) => !isSameAddress(one, address));
    const candidates = [{ ...bareAddress(address), source: 'known_good' } as const, ...others];
    this.#put(id, { ...known, candidates, lastGood: bareAddress(address) });
  }

  forget(id: NodeId, address: Address): void {
    const known = this.#knownOf(id);
    const candidates = known.candidates.filter((one) => !isSameAddress(one, address));
    const lastGood = isSameAddress(address, known.lastGood) ? null : known.lastGood;
    this.#put(id, { ...known, candidates, lastGood });
  }

  /** Notes the address of a new link. Call `dialWorked` before, if this node dialled. */
  linked(id: NodeId, remoteAddress: string, dialledByUs: boolean): void {
    const remote = parseHostPort(remoteAddress);
    const known = this.#knownOf(id);
    const lastHost = remote.ok ? remote.value.host : null;
    const lastGood = dialledByUs ? known.lastGood : null;
    const wasElsewhere = lastHost !== null && !isOwnHost(lastHost);
    this.#put(id, {
      ...known,
      lastHost,
      lastGood,
      wasElsewhere,
      ownAddressesAtLink: this.#ownAddresses(),
    });
  }

  /**
   * Picks the addresses whose host may be that of the node's last link. Only a refusal there shows
   * that the node is down: elsewhere another machine may refuse. Returns none after a network
   * change, and all before the first link.
   */
  atLastLinkedHost(id: NodeId, addresses: readonly Address[]): readonly Address[] {
    const { lastHost, lastGood, ownAddressesAtLink } = this.#knownOf(id);
    if (ownAddressesAtLink === null) return addresses;
    if (ownAddressesAtLink !== this.#ownAddresses()) return [];

    return addresses.filter((one) => {
      // A way through ssh names no host that could be compared with that of a direct link.
      if (one.ssh === true || lastGood?.ssh === true) return isSameAddress(one, lastGood);
      return one.host === lastHost || one.host === lastGood?.host;
    });
  }

  #knownOf(id: NodeId): NodeAddresses {
    return this.#byNode.get(id) ?? NONE_KNOWN;
  }

  /** Stores what is known of a node, without the addresses that exceed the limits. */
  #put(id: NodeId, known: NodeAddresses): void {
    if (!this.#byNode.has(id) && this.#byNode.size >= NODES_MAX) return;

    const candidates = withFewKnownGood(known.candidates);
    const toDial = this.#ordered({ ...known, candidates });
    const kept = candidates.filter((one) => includesAddress(toDial, one));
    this.#byNode.set(id, { ...known, candidates: kept.slice(0, CANDIDATES_MAX) });
  }

  /**
   * Best first: the last link's host (`packet`), where a dial worked (`known_good`), others
   * (`hint`); ssh last.
   */
  #ordered(known: NodeAddresses): Address[] {
    const candidates = known.candidates.map((one): AddressCandidate =>
      one.host === known.lastHost ? { ...one, source: 'packet' } : one,
    );
    return orderAddresses(candidates, localIpv4Test());
  }
}

const bareAddress = ({ host, port, ssh }: Address): Address =>
  ssh === true ? { host, port, ssh } : { host, port };

const includesAddress = (addresses: readonly Address[], address: Address): boolean =>
  addresses.some((one) => isSameAddress(one, address));

/** An address at which a dial has worked keeps its rank and its place. */
function withHintsFirst(
  candidates: readonly AddressCandidate[],
  hints: readonly Address[],
): AddressCandidate[] {
  const knownGood = candidates.filter(({ source }) => source === 'known_good');
  const added = hints
    .filter((hint) => !includesAddress(knownGood, hint))
    .map((hint): AddressCandidate => ({ ...bareAddress(hint), source: 'hint' }));
  return [...added, ...candidates.filter((one) => !includesAddress(added, one))];
}

/** Keeps the newest addresses at which a direct dial has worked, and all others. */
function withFewKnownGood(candidates: readonly AddressCandidate[]): AddressCandidate[] {
  const surplus = candidates
    .filter(({ source, ssh }) => source === 'known_good' && ssh !== true)
    .slice(KNOWN_GOOD_MAX);
  return candidates.filter((one) => !surplus.includes(one));
}
