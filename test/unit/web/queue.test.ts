import { expect, test } from 'vitest';
import type { JobId, NodeId } from '../../../src/util/ids.ts';
import { blockersOf } from '../../../src/jobs/rules/blockers.ts';
import { jobRecord } from '../../fixtures/job-record.ts';
import { rowOf } from '../../../src/web/job-row.ts';

test('the page shows a waiting job behind only those jobs that hold a slot', () => {
  const node = 'a'.repeat(52) as NodeId;
  const waiting = rowOf(
    jobRecord({ state: 'queued', queue_position: 1, executed_on_id: null, waits_at: [node] }),
    0,
  );
  const build = rowOf(jobRecord({ job: 'build' as JobId, executed_on_id: node }), 0);
  const server = rowOf(
    jobRecord({ job: 'server' as JobId, executed_on_id: node, slotless: true }),
    0,
  );
  expect(blockersOf(waiting, [waiting, server, build])).toEqual([build]);
});
