import { networkInterfaces, type NetworkInterfaceInfo } from 'node:os';
import { expect, it, vi } from 'vitest';
import { physicalAddresses } from '../../../src/mesh/own-addresses.ts';

vi.mock('node:os', async (original) => ({
  ...(await original<object>()),
  networkInterfaces: vi.fn(),
}));
vi.mock('../../../src/platform/system/this-system.ts', async () => {
  const { Macos } = await import('../../../src/platform/system/macos.ts');
  return { system: new Macos() };
});

const ADDRESS: NetworkInterfaceInfo = {
  family: 'IPv4',
  address: '192.168.139.3',
  netmask: '255.255.255.0',
  cidr: '192.168.139.3/24',
  mac: '02:00:00:00:00:01',
  internal: false,
};

it.each([
  { name: 'bridge100', use: 'virtual machines', isOwnNetwork: false },
  { name: 'bridge101', use: 'more virtual machines', isOwnNetwork: false },
  { name: 'bridge0', use: 'Thunderbolt', isOwnNetwork: true },
  { name: 'en0', use: 'Wi-Fi', isOwnNetwork: true },
])("a Mac's $name, for $use, tells which network it is on: $isOwnNetwork", (row) => {
  vi.mocked(networkInterfaces).mockReturnValue({ [row.name]: [ADDRESS] });
  expect(physicalAddresses().includes(ADDRESS.address)).toBe(row.isOwnNetwork);
});
