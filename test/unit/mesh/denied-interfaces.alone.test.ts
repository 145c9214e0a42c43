import { expect, test, vi } from 'vitest';
import { dialableHosts } from '../../../src/mesh/own-addresses.ts';

vi.mock('node:os', async (original) => ({
  ...(await original<object>()),
  networkInterfaces: () => {
    throw Object.assign(new Error('uv_interface_addresses returned EACCES'), {
      code: 'ERR_SYSTEM_ERROR',
    });
  },
}));

test('the addresses of a machine that refuses to list them are unknown', () => {
  expect(dialableHosts()).toBeNull();
});
