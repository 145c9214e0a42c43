import { networkInterfaces } from 'node:os';
import { ifThere } from '../platform/files/if-there.ts';
import { ADDRESSES_MAX } from '../protocol/mesh/membership.ts';
import { isLoopback, kindOfInterface, rankOfKind, subnetTest } from './discovery/interfaces.ts';
import { areOnlyIpv6 } from './rules/missing-links/cause.ts';
import type { Address } from './transport/link-interface.ts';

const ANY_HOSTS = new Set(['0.0.0.0', '::', '*', '']);

export const localAddresses = () =>
  Object.entries(networkInterfaces()).flatMap(([name, addresses = []]) =>
    addresses.map((one) => ({ ...one, name, kind: kindOfInterface(name, one.mac) })),
  );

/** Those that others can dial. Link-local IPv6 needs a zone that only this machine knows. */
export const dialableAddresses = () =>
  localAddresses().filter(({ internal, address }) => !internal && !address.startsWith('fe80:'));

/**
 * Node.js lists no address of an interface that has lost its carrier.
 * @returns null if the system refuses the list, as in a sandbox or without a free file descriptor
 */
export const dialableHosts = (): string[] | null =>
  ifThere(() => dialableAddresses().map(({ address }) => address), ['ERR_SYSTEM_ERROR']);

/** Addresses on a bridge for containers don't count, since they lead to no other machine. */
const networkHosts = (): string[] =>
  (ifThere(dialableAddresses, ['ERR_SYSTEM_ERROR']) ?? [])
    .filter(({ kind }) => kind !== 'guests')
    .map(({ address }) => address);

/** When this machine last got and lost an address by which it may reach other nodes. */
export class OwnNetwork {
  gotAtMs = Number.NEGATIVE_INFINITY;
  lostAtMs = Number.NEGATIVE_INFINITY;
  #hosts = networkHosts();

  onAddressesChanged(nowMs: number): void {
    const before = this.#hosts;
    this.#hosts = networkHosts();
    if (this.#hosts.some((host) => !before.includes(host))) this.gotAtMs = nowMs;
    if (before.some((host) => !this.#hosts.includes(host))) this.lostAtMs = nowMs;
  }
}

export const localIpv4Test = (): ((host: string) => boolean) =>
  subnetTest(localAddresses().filter(({ family }) => family === 'IPv4'));

/** Makes a test of whether a host is on a subnet of a physical interface of this machine. */
export function lanTest(): (host: string) => boolean {
  const addresses = ifThere(dialableAddresses, ['ERR_SYSTEM_ERROR']) ?? [];
  return subnetTest(addresses.filter(({ kind }) => kind === 'physical'));
}

/**
 * Identifies the network that this machine is on by its physical IPv4 addresses. Those of
 * containers and tunnels, and temporary IPv6 addresses, come and go without a change of network.
 */
export function physicalAddresses(): string {
  const physical = localAddresses().filter(
    ({ kind, family }) => kind === 'physical' && family === 'IPv4',
  );
  return physical.map(({ address }) => address).join();
}

export const isAnyHost = (host: string): boolean => ANY_HOSTS.has(host);

export const isOwnHost = (host: string): boolean =>
  isLoopback(host) || localAddresses().some(({ address }) => address === host);

/**
 * Whether a node that listens on all IPv4 addresses needs IPv6 as well, since it has no other address.
 * Otherwise IPv6 stays closed: no NAT keeps the internet from such an address.
 */
export const needsIpv6 = (listenHost: string): boolean =>
  listenHost === '0.0.0.0' && areOnlyIpv6(networkHosts());

/**
 * The addresses to announce, best first. `0.0.0.0` and `::` mean all interfaces or, without a
 * network, loopback.
 */
export function advertisedAddresses(listenHost: string, port: number): Address[] {
  if (!isAnyHost(listenHost)) return [{ host: listenHost, port }];
  const hosts = dialableAddresses()
    .filter(({ family }) => family === 'IPv4' || listenHost !== '0.0.0.0')
    // Physical interfaces come first, and among equals IPv4 comes before IPv6.
    .sort((a, b) => rankOfKind(a.kind) - rankOfKind(b.kind) || a.family.localeCompare(b.family))
    .map(({ address }) => address);
  return (hosts.length > 0 ? hosts : ['127.0.0.1'])
    .slice(0, ADDRESSES_MAX)
    .map((host) => ({ host, port }));
}
