import { expect, test } from 'vitest';
import type { JobId, NodeId } from '../../../../src/util/ids.ts';
import { withWaits } from '../../../../src/jobs/queries/merge-lists.ts';
import { ended, jobRecord } from '../../../fixtures/job-record.ts';

const idOf = (name: string): NodeId => name.repeat(52) as NodeId;
const A = idOf('a');
const B = idOf('b');
const C = idOf('c');
const job = (id: string, facts: Parameters<typeof jobRecord>[0]) =>
  jobRecord({ job: id as JobId, ...facts });
const queued = (id: string, position: number, facts: Parameters<typeof jobRecord>[0] = {}) =>
  job(id, {
    state: 'queued',
    queue_position: position,
    executed_on_id: null,
    waits_at: [A, B],
    ...facts,
  });

test('a queued job waits for the jobs in the slots of its nodes, wherever it stands in the queue', () => {
  const records = [
    queued('5', 2, { waits_at: [C] }),
    queued('4', 1),
    queued('6', 1, { origin_id: B }),
    job('3', { executed_on_id: B }),
    job('2', { executed_on_id: A, state: 'syncing' }),
    job('dev server', { executed_on_id: A, slotless: true }),
    job('1', { executed_on_id: C }),
    job('0', { executed_on_id: A, ...ended }),
  ];
  const waits = withWaits(records).map(({ job: id, waits_for: waitsFor }) => ({ id, waitsFor }));
  expect(waits).toEqual([
    { id: '5', waitsFor: ['1'] },
    { id: '4', waitsFor: ['2', '3'] },
    { id: '6', waitsFor: ['2', '3'] },
    { id: '3', waitsFor: undefined },
    { id: '2', waitsFor: undefined },
    { id: 'dev server', waitsFor: undefined },
    { id: '1', waitsFor: undefined },
    { id: '0', waitsFor: undefined },
  ]);
});

test.each([
  { locks: ['db'], behind: 'the holder of that lock on its node', waitsFor: ['2'] },
  { locks: ['gpu'], behind: 'the earlier job for which that lock is kept', waitsFor: ['4'] },
  { locks: ['free'], behind: 'the holders of the slots', waitsFor: ['1'] },
])('a queued job with the lock $locks is behind $behind', ({ locks, waitsFor }) => {
  const [waiting] = withWaits([
    queued('6', 3, { waits_at: [A], locks }),
    queued('5', 2, { waits_at: [A], locks: ['free'] }),
    queued('4', 1, { waits_at: [A], locks: ['db', 'gpu'] }),
    job('3', { executed_on_id: B, locks: ['db', 'free'] }),
    job('2', { executed_on_id: A, locks: ['db'], slotless: true }),
    job('1', { executed_on_id: A }),
  ]);
  expect(waiting?.waits_for).toEqual(waitsFor);
});
