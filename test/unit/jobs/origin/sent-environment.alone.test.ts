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
vi.mock('../../../../src/jobs/origin/watchers/variable-mentions.ts', async (original) => ({
  ...(await original<object>()),
  namesInProject: async () => {
    world.searches += 1;
    world.nowMs += world.searchMs;
    return [];
  },
}));

it.each([
  {
    rule: 'is made again after two minutes if it is quick',
    searchMs: 10,
    pauseMinutes: 2,
    hasFailed: false,
    searches: 2,
  },
  {
    rule: 'is still reused after ten minutes if it takes a second',
    searchMs: 1000,
    pauseMinutes: 10,
    hasFailed: false,
    searches: 1,
  },
  {
    rule: 'is made again for each command that fails',
    searchMs: 1000,
    pauseMinutes: 0,
    hasFailed: true,
    searches: 2,
  },
  {
    rule: 'is made again after half an hour, however slow it is',
    searchMs: 9000,
    pauseMinutes: 31,
    hasFailed: false,
    searches: 2,
  },
])('the search of a project for withheld variables $rule', async (row) => {
  Object.assign(world, { searchMs: row.searchMs, searches: 0 });
  const filter = new EnvironmentFilter({
    ...fakeNode({ self: () => 'here', hasThisPlatform: () => true }),
    projects: { placeOf: () => null },
    secrets: { variablesOf: () => ({}), skippingAround: () => [], answerFor: () => undefined },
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
});
