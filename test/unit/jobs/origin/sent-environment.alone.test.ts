import { expect, it, vi } from 'vitest';
import { EnvironmentFilter } from '../../../../src/jobs/origin/sent-environment.ts';
import type { JobId, NodeId } from '../../../../src/util/ids.ts';
import { lineSpec } from '../../../fixtures/plain-spec.ts';
import { fakeNode } from '../../../fixtures/this-node.ts';

const world = vi.hoisted(() => ({ nowMs: 0, searchMs: 0, searches: 0 }));
vi.mock('../../../../src/platform/machine-loop.ts', async (original) => ({
  ...(await original<object>()),
  nowMs: () => world.nowMs,
}));
vi.mock('../../../../src/jobs/origin/variable-mentions.ts', async (original) => ({
  ...(await original<object>()),
  namesInProject: async () => {
    world.searches += 1;
    world.nowMs += world.searchMs;
    return '';
  },
}));

it.each([
  { searchMs: 10, pauseMinutes: 2, hasFailed: false, searches: 2 },
  { searchMs: 1000, pauseMinutes: 10, hasFailed: false, searches: 1 },
  { searchMs: 1000, pauseMinutes: 0, hasFailed: true, searches: 2 },
  { searchMs: 9000, pauseMinutes: 31, hasFailed: false, searches: 2 },
])(
  'the origin searches a project for withheld variables less often if that is slow: %j',
  async (row) => {
    Object.assign(world, { searchMs: row.searchMs, searches: 0 });
    const filter = new EnvironmentFilter({
      ...fakeNode({ self: () => 'here', hasThisPlatform: () => true }),
      projects: { placeOf: () => null },
      secrets: { variablesOf: () => ({}) },
    });
    for (const job of ['first', 'second'] as JobId[]) {
      const submitted = {
        job,
        spec: lineSpec('true'),
        environment: { SHOP_CONFIG: '/home/somebody/shop.conf' },
      };
      await filter.forNode('there' as NodeId, submitted)?.searchProject?.(row.hasFailed);
      world.nowMs += row.pauseMinutes * 60_000;
    }
    expect(world.searches).toBe(row.searches);
  },
);
