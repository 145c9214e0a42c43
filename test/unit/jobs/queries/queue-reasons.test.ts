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

test('a queued job waits for the one before it at its origin, or else for those in the slots of its nodes', () => {
  const records = [
    queued('5', 2),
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
    { id: '5', waitsFor: ['4'] },
    { id: '4', waitsFor: ['2', '3'] },
    { id: '6', waitsFor: ['2', '3'] },
    { id: '3', waitsFor: undefined },
    { id: '2', waitsFor: undefined },
    { id: 'dev server', waitsFor: undefined },
    { id: '1', waitsFor: undefined },
    { id: '0', waitsFor: undefined },
  ]);
});
