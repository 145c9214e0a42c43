import { expect, it } from 'vitest';
import type { ApiClient, NodeReport } from '../../../src/client/types.ts';
import type { BuildLog } from '../../../src/split/builds/build-log.ts';
import type { CapableNodes } from '../../../src/split/builds/compilers/compiler-surveys.ts';
import { SlotPool } from '../../../src/split/builds/slots/slot-pool.ts';
import { lineSpec } from '../../fixtures/plain-spec.ts';

/** @returns the nodes of the first three slots that a build takes of two nodes with two each */
function firstSlotsOf(slowness: Readonly<Record<string, number>>): string[] {
  const api = { submit: () => ({ result: new Promise(() => undefined) }) } as unknown as ApiClient;
  const reports = Object.keys(slowness).map((name) => ({ id: name, name, slots: 2 }) as NodeReport);
  const nodes = new Map(reports.map((node) => [node, {}])) as unknown as CapableNodes;
  const slownessOf = ({ name }: NodeReport): number => slowness[name] ?? 1;
  const pool = new SlotPool(api, lineSpec('make'), {} as BuildLog, slownessOf, () => undefined);

  for (let count = 0; count < 3; count++) pool.grow(nodes);
  return pool.usable(nodes).map(({ node }) => node.name);
}

it('a build takes the slots of equal nodes in turns', () => {
  expect(firstSlotsOf({ one: 1, other: 1 })).toEqual(['one', 'other', 'one']);
});

it('a build takes a slot of a much slower node only when the faster one has none left', () => {
  expect(firstSlotsOf({ slow: 3, fast: 1 })).toEqual(['fast', 'fast', 'slow']);
});
