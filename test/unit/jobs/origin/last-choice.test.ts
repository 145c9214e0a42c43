import { expect, test } from 'vitest';
import { lastChoiceFor } from '../../../../src/jobs/origin/history/last-choice.ts';
import type { JobRecord } from '../../../../src/protocol/jobs/job-record.ts';
import { DAY_MS } from '../../../../src/util/index.ts';
import { jobRecord } from '../../../fixtures/job-record.ts';
import { idOf } from '../rules/scheduling/nodes.ts';

const NOW_MS = 2 * DAY_MS;
const WORK_TREE = { id: '/shop', root: '/task', prefix: '' };

const offloaded = (changes: Partial<JobRecord> = {}): JobRecord =>
  jobRecord({
    command: 'npm test',
    origin_id: idOf('here'),
    executed_on_id: idOf('beta'),
    auto_routed: true,
    finished_ms: NOW_MS,
    project: '/shop',
    again: { cwd: '/shop/web', node: null, timeout_ms: null },
    ...changes,
  });

test("the last chosen node is asked for its command, in the new work tree's like folder", () => {
  const finished = [offloaded({ executed_on_id: idOf('gamma') }), offloaded()];
  expect(lastChoiceFor(WORK_TREE, finished, NOW_MS)).toEqual({
    node: idOf('beta'),
    line: 'npm test',
    cwd: '/task/web',
  });
});

test('a choice in another linked work tree counts for the repository', () => {
  const again = { cwd: '/other', node: null, timeout_ms: null };
  const finished = [offloaded({ project: '/other', repository: '/shop', again })];
  expect(lastChoiceFor(WORK_TREE, finished, NOW_MS)?.cwd).toBe('/task');
});

test.each<{ that: string; changes: Partial<JobRecord> }>([
  { that: 'the user has placed', changes: { auto_routed: false } },
  { that: 'has run here', changes: { executed_on_id: idOf('here') } },
  { that: 'is a day old', changes: { finished_ms: NOW_MS - DAY_MS } },
  { that: 'is of another repository', changes: { project: '/blog' } },
  { that: 'had options of its own', changes: { again: undefined } },
])('a job that $that is no choice of a node', ({ changes }) => {
  expect(lastChoiceFor(WORK_TREE, [offloaded(changes)], NOW_MS)).toBeNull();
});
