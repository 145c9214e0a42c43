import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, expect, it, vi } from 'vitest';
import { DAY_MS } from '../../../src/util/index.ts';
import { assumeFilesClosed } from '../../fixtures/closed-files.ts';
import { RoundTrips, sh, type TripOptions } from '../../fixtures/round-trips.ts';
import { temporaryFolders } from '../../fixtures/temporary-folder.ts';

const temporary = temporaryFolders();
assumeFilesClosed();
afterEach(() => vi.restoreAllMocks());

const KEEP_DAYS = 7;
const ignored = { bytesMax: 1e8, filesMax: 1000 };

function setUp() {
  const root = temporary();
  sh(root, 'git init -q; echo out > .gitignore; echo old > a; git add .; git commit -qm first');
  const trips = new RoundTrips(temporary());
  const realNow = Date.now;
  return {
    root,
    trips,
    read: (path: string): string => readFileSync(join(root, path), 'utf8'),
    sweepAfter: (days: number): Promise<void> => {
      vi.spyOn(Date, 'now').mockImplementation(() => realNow() + days * DAY_MS);
      return trips.sweep(KEEP_DAYS);
    },
    cutOff: async (line: string, options: TripOptions = {}) => {
      const { job, tree, end } = await trips.begin(root, options);
      sh(tree, line);
      await end({ isInterrupted: true });
      return job;
    },
  };
}

it('a held result can be applied after a month', async () => {
  const { root, trips, read, sweepAfter, cutOff } = setUp();
  const job = await cutOff('echo result > a');
  await sweepAfter(30);
  await trips.take(root, 'apply', job);
  expect(read('a')).toBe('result\n');
});

it('a result that is applied late can still be undone', async () => {
  const { root, trips, read, sweepAfter, cutOff } = setUp();
  const job = await cutOff('echo result > a');
  await sweepAfter(30);
  await trips.take(root, 'apply', job);
  await sweepAfter(31);
  await trips.take(root, 'undo', job);
  expect(read('a')).toBe('old\n');
});

it('a held result is named from its eighth day until it is applied', async () => {
  const { root, trips, sweepAfter, cutOff } = setUp();
  const job = await cutOff('echo result > a');
  await sweepAfter(6);
  expect(await trips.overdue()).toEqual([]);
  await sweepAfter(8);
  expect(await trips.overdue()).toEqual([job]);
  await trips.take(root, 'apply', job);
  expect(await trips.overdue()).toEqual([]);
});

it('a held commit is protected anew, before git expires its entry in the reflog', async () => {
  const { root, trips, sweepAfter, cutOff } = setUp();
  const job = await cutOff('echo result > a; git commit -qam second');
  sh(root, 'rm .git/logs/refs/meshwork/shelf');
  await sweepAfter(8);
  sh(root, 'git gc -q --prune=now');
  await trips.take(root, 'apply', job);
  expect(sh(root, 'git log -1 --format=%s').stdout).toBe('second\n');
});

it.each([
  { path: 'a', isBuild: true, stays: true },
  { path: 'out', isBuild: false, stays: true },
  { path: 'out', isBuild: true, stays: false },
])('a losing version of $path stays: $stays, if a build made it: $isBuild', async (row) => {
  const { root, trips, sweepAfter } = setUp();
  const { job, tree, end } = await trips.begin(root, { ignored, isBuild: row.isBuild });
  sh(tree, `echo theirs > ${row.path}`);
  sh(root, `echo mine > ${row.path}`);
  await end({ isInterrupted: row.path === 'out' });
  expect(readdirSync(trips.conflicts)).toEqual([job]);
  await sweepAfter(8);
  expect(readdirSync(trips.conflicts)).toEqual(row.stays ? [job] : []);
});

it.each([
  { path: 'a', stays: true },
  { path: 'out', stays: false },
])("an item's losing version of $path stays: $stays", async ({ path, stays }) => {
  const { root, trips, sweepAfter } = setUp();
  const { job, tree, end } = await trips.begin(root, { ignored, batch: 'map' });
  sh(tree, `echo one item > ${path}`);
  sh(root, `echo another > ${path}`);
  await end();
  expect(readdirSync(trips.conflicts)).toEqual([job]);
  await sweepAfter(8);
  expect(await trips.overdue()).toHaveLength(stays ? 1 : 0);
});

it('a held deletion expires, since it is no copy of anything', async () => {
  const { root, trips, sweepAfter, cutOff } = setUp();
  const job = await cutOff('rm a');
  await sweepAfter(8);
  const { notices } = await trips.take(root, 'apply', job);
  expect(notices).toEqual([expect.stringContaining('for their age')]);
});
