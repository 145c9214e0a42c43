import { createSocket } from 'node:dgram';
import { isIPv6 } from 'node:net';
import type { OwnAddress, Route } from '../../protocol/mesh/link-causes.ts';
import { NO_HARDWARE, prefixBitsOf, subnetTest } from '../discovery/interfaces.ts';
import { dialableAddresses, localAddresses } from '../own-addresses.ts';

type LocalAddress = ReturnType<typeof localAddresses>[number];

export const ownAddresses = (): OwnAddress[] =>
  dialableAddresses().map((one) => ({
    host: one.address,
    subnet: subnetOf(one),
    isVirtual: one.kind !== 'physical',
  }));

function subnetOf(local: LocalAddress): string | null {
  if (local.family !== 'IPv4') return null;
  const mask = local.netmask.split('.').map(Number);
  const network = local.address.split('.').map((byte, at) => Number(byte) & (mask[at] ?? 0));
  return `${network.join('.')}/${prefixBitsOf(local)}`;
}

/** The interfaces, other than tunnels, on whose subnets an IP address lies. */
export function lansOf(host: string): string[] {
  return localAddresses()
    .filter((local) => local.mac !== NO_HARDWARE && subnetTest([local])(host))
    .map(({ name }) => name);
}

/** Asks the system how it would send to an IP address. Nothing is sent. */
export async function routeTo(host: string, port: number): Promise<Route> {
  const source = await sourceAddressFor(host, port);
  const local = localAddresses().find(({ address }) => address === source);
  const route = { lans: lansOf(host), via: local?.name ?? source };
  return local?.kind === 'tunnel' ? { ...route, isTunnel: true } : route;
}

/**
 * Connecting a UDP socket makes the system choose a route, by all its tables and rules, and with it
 * the socket's own address. Null if it finds none.
 */
function sourceAddressFor(host: string, port: number): Promise<string | null> {
  const socket = createSocket(isIPv6(host) ? 'udp6' : 'udp4');
  return new Promise<string | null>((resolve) => {
    socket.on('error', () => resolve(null));
    socket.once('connect', () => resolve(socket.address().address));
    socket.connect(port, host);
  }).finally(() => socket.close());
}
