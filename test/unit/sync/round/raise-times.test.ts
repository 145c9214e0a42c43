import { expect, it } from 'vitest';
import type { FileEntry } from '../../../../src/protocol/sync/file-entry.ts';
import { withPostponedProducts } from '../../../../src/sync/round/deciding/raise-times.ts';

const LIMIT_US = 1000;

/** The time that sources are raised above, if the tree's products with these times are postponed. */
function newestThereUs(...timesUs: number[]): number {
  const there = new Map<string, FileEntry>(
    timesUs.map((timeUs) => [
      `${timeUs}.o`,
      { kind: 'file', size: 1, mode: 0o644, timeUs, hash: null },
    ]),
  );
  const states = { there, ignoredRootOf: (path: string) => path };
  const times = { limitUs: LIMIT_US, newestUnsyncedUs: { here: 0, there: 0 } };
  return withPostponedProducts(times, states, new Set(there.keys())).newestUnsyncedUs.there;
}

it('sources are raised above the newest postponed product', () => {
  expect(newestThereUs(300, 700)).toBe(700);
});

it('no source is raised above a postponed product that was dated far into the future', () => {
  expect(newestThereUs(300, LIMIT_US + 1)).toBe(300);
});
