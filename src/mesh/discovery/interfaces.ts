import { BlockList, isIP } from 'node:net';
import { networkInterfaces, type NetworkInterfaceInfo } from 'node:os';
import { system } from '../../platform/system/this-system.ts';

/** Machines with many containers have dozens of interfaces. The real ones come first. */
export const INTERFACES_MAX = 16;
const OF_GUESTS = /^(docker|br-|veth|virbr|cni|flannel|cali|podman|lxc|vmnet|vboxnet)/;
/** Tunnels that carry Ethernet have a hardware address, so only their names tell. */
const ETHERNET_TUNNEL = /^(tap|zt)/;
/** The hardware address that Node.js gives for loopback and for all other tunnels. */
export const NO_HARDWARE = '00:00:00:00:00:00';

/** `guests` are containers and virtual machines. More machines reach the earlier kinds. */
const INTERFACE_KINDS = ['physical', 'tunnel', 'guests'] as const;
type InterfaceKind = (typeof INTERFACE_KINDS)[number];

export function kindOfInterface(name: string, mac: string | undefined): InterfaceKind {
  if (OF_GUESTS.test(name) || system.guestBridges?.test(name) === true) return 'guests';
  return mac === NO_HARDWARE || ETHERNET_TUNNEL.test(name) ? 'tunnel' : 'physical';
}

export const rankOfKind = (kind: InterfaceKind): number => INTERFACE_KINDS.indexOf(kind);

export interface LanInterface {
  readonly name: string;
  /** The first IPv4 address, from which multicast is sent. */
  readonly address: string;
  readonly addresses: readonly string[];
  /** Changes if the interface or its addresses change. */
  readonly key: string;
  /** True for IPv4 addresses of its subnets, false for all IPv6 ones. */
  contains(address: string): boolean;
}

type Interfaces = Readonly<Record<string, NetworkInterfaceInfo[] | undefined>>;

/**
 * Interfaces with an IPv4 address that may reach other machines. Those of containers and VPNs come
 * last.
 */
export function listInterfaces(all: Interfaces = networkInterfaces()): LanInterface[] {
  const found = Object.entries(all).flatMap(
    ([name, infos = []]) => toLanInterface(name, infos) ?? [],
  );
  const rank = ({ name }: LanInterface): number =>
    rankOfKind(kindOfInterface(name, all[name]?.[0]?.mac));
  return found.sort((a, b) => rank(a) - rank(b)).slice(0, INTERFACES_MAX);
}

function toLanInterface(name: string, infos: readonly NetworkInterfaceInfo[]): LanInterface | null {
  const usable = infos.filter((info) => !info.internal);
  const ipv4 = usable.filter((info) => info.family === 'IPv4');
  if (ipv4[0] === undefined) return null;

  const isOnSubnet = subnetTest(ipv4);

  return {
    name,
    address: ipv4[0].address,
    addresses: usable.map((info) => info.address),
    // The scope of IPv6 addresses is the interface's index, which changes when a device is removed
    // and comes back.
    key: [name, ...usable.map((info) => `${info.cidr} ${info.mac} ${info.scopeid ?? 0}`)].join('|'),
    contains: (address) => isIP(address) === 4 && isOnSubnet(address),
  };
}

export const isLoopback = (host: string): boolean =>
  host === 'localhost' || host === '::1' || host.startsWith('127.');

export const prefixBitsOf = ({ cidr, family }: NetworkInterfaceInfo): number =>
  Number(cidr?.split('/')[1] ?? (family === 'IPv4' ? 32 : 128));

const familyOf = (host: string): 'ipv4' | 'ipv6' => (isIP(host) === 6 ? 'ipv6' : 'ipv4');

export function subnetTest(locals: readonly NetworkInterfaceInfo[]): (host: string) => boolean {
  const subnets = new BlockList();
  for (const local of locals)
    subnets.addSubnet(local.address, prefixBitsOf(local), familyOf(local.address));
  return (host) => subnets.check(host, familyOf(host));
}
