import { describe, expect, it } from 'vitest';
import type { NetworkInterfaceInfo } from 'node:os';
import {
  INTERFACES_MAX,
  isLoopback,
  kindOfInterface,
  listInterfaces,
} from '../../../../src/mesh/discovery/interfaces.ts';

const ipv4 = (
  address: string,
  over: { mac?: string; internal?: boolean } = {},
): NetworkInterfaceInfo => ({
  family: 'IPv4',
  address,
  netmask: '255.255.255.0',
  cidr: `${address}/24`,
  mac: over.mac ?? '02:00:00:00:00:01',
  internal: over.internal ?? false,
});
const ipv6 = (address: string): NetworkInterfaceInfo => ({
  family: 'IPv6',
  address,
  netmask: 'ffff:ffff:ffff:ffff::',
  cidr: `${address}/64`,
  mac: '02:00:00:00:00:01',
  internal: false,
  scopeid: 0,
});

const keyOf = (info: NetworkInterfaceInfo): string | undefined =>
  listInterfaces({ eth0: [info] })[0]?.key;

it.each([
  { name: 'eth0', mac: '02:00:00:00:00:01', kind: 'physical' },
  { name: 'docker0', mac: '02:00:00:00:00:01', kind: 'guests' },
  { name: 'tap0', mac: '02:00:00:00:00:01', kind: 'tunnel' },
  { name: 'tun0', mac: '00:00:00:00:00:00', kind: 'tunnel' },
  { name: 'utun4', mac: '00:00:00:00:00:00', kind: 'tunnel' },
  { name: 'office', mac: '00:00:00:00:00:00', kind: 'tunnel' },
])('the interface $name with the hardware address $mac is of the kind $kind', (row) => {
  expect(kindOfInterface(row.name, row.mac)).toBe(row.kind);
});

describe('listInterfaces', () => {
  it('listInterfaces takes what has an IPv4 address and is not loopback, real ones first', () => {
    const lans = listInterfaces({
      lo: [ipv4('127.0.0.1', { internal: true })],
      docker0: [ipv4('172.17.0.1')],
      eth0: [ipv6('fd00::5'), ipv4('192.168.1.5'), ipv4('10.0.0.5')],
      wlan0: [ipv6('fd01::5')],
      gone: undefined,
    });
    expect(lans.map((lan) => lan.name)).toEqual(['eth0', 'docker0']);
    expect(lans[0]?.address).toBe('192.168.1.5');
    expect(lans[0]?.addresses).toEqual(['fd00::5', '192.168.1.5', '10.0.0.5']);
  });

  it('listInterfaces is bounded and keeps the real ones', () => {
    const bridges = Object.fromEntries(
      Array.from({ length: 50 }, (_, n) => [`br-${n}`, [ipv4(`172.18.${n}.1`)]]),
    );
    const lans = listInterfaces({ ...bridges, eth0: [ipv4('192.168.1.5')] });
    expect(lans).toHaveLength(INTERFACES_MAX);
    expect(lans[0]?.name).toBe('eth0');
  });

  it.each([
    { address: '192.168.1.77', isInside: true },
    { address: '10.0.0.1', isInside: true },
    { address: '10.0.1.1', isInside: false },
    { address: '::1', isInside: false },
    { address: 'x', isInside: false },
  ])(
    '$address is in a subnet of 192.168.1.5/24 or 10.0.0.5/24: $isInside',
    ({ address, isInside }) => {
      const [lan] = listInterfaces({ eth0: [ipv4('192.168.1.5'), ipv4('10.0.0.5')] });
      expect(lan?.contains(address)).toBe(isInside);
    },
  );

  it('listInterfaces gives another key to another address and to another device', () => {
    const keys = [
      ipv4('10.0.0.1'),
      ipv4('10.0.0.2'),
      ipv4('10.0.0.1', { mac: '02:00:00:00:00:02' }),
    ].map(keyOf);
    expect(new Set(keys).size).toBe(3);
    expect(keyOf(ipv4('10.0.0.1'))).toBe(keys[0]);
  });
});

describe('isLoopback', () => {
  it.each([
    ['127.0.0.1', true],
    ['127.1.2.3', true],
    ['::1', true],
    ['localhost', true],
    ['192.168.127.1', false],
    ['0.0.0.0', false],
  ])('whether %s is a loopback address is %s', (host, expected) => {
    expect(isLoopback(host)).toBe(expected);
  });
});
