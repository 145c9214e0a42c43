import { expect, test } from 'vitest';
import { addressInUse } from '../../../src/mesh/address-in-use.ts';

const ANNOUNCED = [
  { host: '10.0.0.2', port: 47_470 },
  { host: '100.64.0.2', port: 47_470 },
];

test.each([
  ['that the peer has dialled', '100.64.0.2:51234', false, '100.64.0.2:47470'],
  ['from behind NAT', '203.0.113.9:51234', false, '203.0.113.9'],
  ['that this node has made through ssh', 'ssh://ada@tower', false, 'ssh://ada@tower'],
  ['that the peer has made through ssh', '127.0.0.1:51234', true, null],
])('the address in use of a link %s has no passing port', (_, remoteAddress, isHere, shown) => {
  expect(addressInUse({ remoteAddress, isHere }, ANNOUNCED)).toBe(shown);
});
