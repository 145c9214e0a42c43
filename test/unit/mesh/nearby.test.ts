import { describe, expect, test } from 'vitest';
import { NearbyMachines } from '../../../src/mesh/nearby.ts';

const hint = (id: string, host: string) => ({
  claimedId: id,
  claimedName: null,
  host,
  port: 47_470,
});

describe('machines nearby', () => {
  test('whoever had an address before, with another key, is not nearby any more', () => {
    const nearby = new NearbyMachines();
    nearby.add(hint('aaaaaaaaaa', '10.0.0.1'), 0);
    nearby.add(hint('cccccccccc', '10.0.0.1'), 1);
    expect(nearby.list(2)).toEqual([{ name: 'cccccccc', address: '10.0.0.1:47470' }]);
  });

  test("a machine at a member's address is not listed as nearby", () => {
    const nearby = new NearbyMachines();
    nearby.add(hint('cccccccccc', '10.0.0.1'), 1);
    expect(nearby.list(2, new Set(['10.0.0.1:47470']))).toEqual([]);
  });
});
