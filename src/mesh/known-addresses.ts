import { networkInterfaces } from 'node:os';
import type { NodeId } from '../util/index.ts';
import {
  isSameAddress,
  orderAddresses,
  type AddressCandidate,
  type LocalSubnet,
} from './rules/membership/dialling.ts';
import { isLoopback } from './discovery/interfaces.ts';
import type { Address } from './transport/link-interface.ts';
import { parseHostPort } from '../settings/config-schema.ts';

/** Limit of addresses for one node: as many as its membership record can carry. */
export const ADDRESSES_MAX = 16;
const NODES_MAX = 1024;
/**
 * Limit of kept addresses at which a dial has succeeded. The rest of the room is for those that the
 * node announces.
 */
const KNOWN_GOOD_MAX = ADDRESSES_MAX / 2;

interface Known {
  readonly candidates: readonly AddressCandidate[];
  /**
   * The remote host of the last link; null before the first link, or if that link went through ssh.
   */
  readonly lastHost: string | null;
  /** The address at which this node made the last link; null if the other node made it. */
  readonly lastGood: Address | null;
  /** `ownAddresses` at the last link; null before the first one. */
  readonly linkedFrom: string | null;
  /** The last link came straight from another machine. */
  readonly wasElsewhere: boolean;
}

const NONE_KNOWN: Known = {
  candidates: [],
  lastHost: null,
  lastGood: null,
  linkedFrom: null,
  wasElsewhere: false,
};

/**
 * The known addresses of each node, in the order in which to try them (docs/reference/protocol.md).
 */
export class KnownAddresses {
  readonly #known = new Map<NodeId, Known>();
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
    const known = this.#known.get(id) ?? NONE_KNOWN;
    const hasNew = hints.some((hint) => !known.candidates.some((one) => isSameAddress(one, hint)));
    if (hasNew) {
      const isGood = (hint: Address): boolean =>
        known.candidates.some((one) => one.source === 'known_good' && isSameAddress(one, hint));
      const added = hints
        .filter((hint) => !isGood(hint))
        .map((hint): AddressCandidate => ({ ...plain(hint), source: 'hint' }));
      const others = known.candidates.filter(
        (one) => !added.some((hint) => isSameAddress(one, hint)),
      );
      this.#put(id, { ...known, candidates: [...added, ...others] });
    }
    return this.addressesOf(id);
  }

  /**
   * Adds the addresses of the node's own record. A node without a network announces loopback, which
   * leads to it only from its own machine. So a node that is elsewhere loses that address here,
   * unless a dial there has worked, as through a tunnel.
   */
  learnAnnounced(id: NodeId, announced: readonly Address[]): void {
    const known = this.#known.get(id) ?? NONE_KNOWN;
    const isElsewhere = known.wasElsewhere || announced.some(({ host }) => !isOwnHost(host));
    if (!isElsewhere) return void this.learn(id, announced);

    const isMisleading = ({ host, port }: Address): boolean =>
      isLoopback(host) && announced.some((one) => one.port === port);
    const candidates = known.candidates.filter(
      (one) => one.source === 'known_good' || !isMisleading(one),
    );
    this.#put(id, { ...known, candidates });
    this.learn(
      id,
      announced.filter((one) => !isMisleading(one)),
    );
  }

  /** Whether this machine's addresses have changed since the last link; null before the first. */
  hasMovedSinceLink(id: NodeId): boolean | null {
    const { linkedFrom } = this.#known.get(id) ?? NONE_KNOWN;
    return linkedFrom === null ? null : linkedFrom !== this.#ownAddresses();
  }

  addressesOf(id: NodeId): Address[] {
    return this.#ordered(this.#known.get(id) ?? NONE_KNOWN);
  }

  /** Notes that a dial to that address succeeded, so it is kept and tried early. */
  dialWorked(id: NodeId, address: Address): void {
    const known = this.#known.get(id) ?? NONE_KNOWN;
    const others = known.candidates.filter((one) => !isSameAddress(one, address));
    const candidates = [{ ...plain(address), source: 'known_good' } as const, ...others];
    this.#put(id, { ...known, candidates, lastGood: plain(address) });
  }

  forget(id: NodeId, address: Address): void {
    const known = this.#known.get(id) ?? NONE_KNOWN;
    const candidates = known.candidates.filter((one) => !isSameAddress(one, address));
    const lastGood = isSameAddress(address, known.lastGood) ? null : known.lastGood;
    this.#put(id, { ...known, candidates, lastGood });
  }

  /** Notes the address of a new link. Call `dialWorked` before, if this node dialled. */
  linked(id: NodeId, remoteAddress: string, dialledByUs: boolean): void {
    const remote = parseHostPort(remoteAddress);
    const known = this.#known.get(id) ?? NONE_KNOWN;
    const lastHost = remote.ok ? remote.value.host : null;
    const lastGood = dialledByUs ? known.lastGood : null;
    const wasElsewhere = lastHost !== null && !isOwnHost(lastHost);
    this.#put(id, { ...known, lastHost, lastGood, wasElsewhere, linkedFrom: this.#ownAddresses() });
  }

  /**
   * Picks the addresses whose host may be that of the node's last link. Only a refusal there shows
   * that the node is down: elsewhere another machine may refuse. Returns none after a network
   * change, and all before the first link.
   */
  atLastLinkedHost(id: NodeId, addresses: readonly Address[]): readonly Address[] {
    const { lastHost, lastGood, linkedFrom } = this.#known.get(id) ?? NONE_KNOWN;
    if (linkedFrom === null) return addresses;
    if (linkedFrom !== this.#ownAddresses()) return [];
    return addresses.filter((one) =>
      one.ssh === true || lastGood?.ssh === true
        ? isSameAddress(one, lastGood)
        : one.host === lastHost || one.host === lastGood?.host,
    );
  }

  #put(id: NodeId, known: Known): void {
    if (!this.#known.has(id) && this.#known.size >= NODES_MAX) return;
    let good = 0;
    const candidates = known.candidates.filter(
      ({ source, ssh }) => source !== 'known_good' || ssh === true || ++good <= KNOWN_GOOD_MAX,
    );
    const ordered = this.#ordered({ ...known, candidates });
    const kept = candidates.filter((one) => ordered.some((other) => isSameAddress(one, other)));
    this.#known.set(id, { ...known, candidates: kept.slice(0, 2 * ADDRESSES_MAX) });
  }

  /**
   * Best first: the last link's host (`packet`), where a dial worked (`known_good`), others
   * (`hint`); ssh last.
   */
  #ordered(known: Known): Address[] {
    const candidates = known.candidates.map((one): AddressCandidate =>
      one.host === known.lastHost ? { ...one, source: 'packet' } : one,
    );
    return orderAddresses(candidates, localIpv4Subnets());
  }
}

const plain = ({ host, port, ssh }: Address): Address =>
  ssh === true ? { host, port, ssh } : { host, port };

/** The addresses of all interfaces of this machine, each with its interface's name and kind. */
export const localAddresses = () =>
  Object.entries(networkInterfaces()).flatMap(([name, addresses = []]) =>
    addresses.map((one) => ({ ...one, name, isVirtual: VIRTUAL_INTERFACE.test(name) })),
  );

const localIpv4Subnets = (): LocalSubnet[] =>
  localAddresses().flatMap(({ address, cidr, family }) =>
    family === 'IPv4' && cidr !== null
      ? { address, prefixBits: Number(cidr.split('/')[1] ?? 32) }
      : [],
  );

/**
 * Identifies the network that this machine is on by its physical IPv4 addresses. Those of
 * containers and tunnels, and temporary IPv6 addresses, come and go without a change of network.
 */
function physicalAddresses(): string {
  const physical = localAddresses().filter(
    ({ isVirtual, family }) => !isVirtual && family === 'IPv4',
  );
  return physical.map(({ address }) => address).join();
}

const ANY_HOSTS = new Set(['0.0.0.0', '::', '*', '']);
/**
 * Interfaces of containers, virtual machines and tunnels. Few other machines reach them, so they
 * come last.
 */
const VIRTUAL_INTERFACE = /^(docker|br-|veth|virbr|cni|flannel|podman|lxc|vmnet|utun)/;

export const isAnyHost = (host: string): boolean => ANY_HOSTS.has(host);

export const isOwnHost = (host: string): boolean =>
  isLoopback(host) || localAddresses().some(({ address }) => address === host);

/**
 * The addresses to announce, best first. `0.0.0.0` and `::` mean all interfaces or, without a
 * network, loopback.
 */
export function advertisedAddresses(listenHost: string, port: number): Address[] {
  if (!isAnyHost(listenHost)) return [{ host: listenHost, port }];
  const hosts = localAddresses()
    // Link-local IPv6 needs a zone that only this machine knows.
    .filter(({ internal, address }) => !internal && !address.startsWith('fe80:'))
    .filter(({ family }) => family === 'IPv4' || listenHost !== '0.0.0.0')
    .sort((a, b) => Number(a.isVirtual) - Number(b.isVirtual) || a.family.localeCompare(b.family))
    .map(({ address }) => address);
  return (hosts.length > 0 ? hosts : ['127.0.0.1'])
    .slice(0, ADDRESSES_MAX)
    .map((host) => ({ host, port }));
}
