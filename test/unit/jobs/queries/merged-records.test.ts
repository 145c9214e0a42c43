import { expect, it } from 'vitest';
import { mergeReported } from '../../../../src/jobs/queries/merge-lists.ts';
import type { JobRecord } from '../../../../src/protocol/job-record.ts';
import { idOf } from '../rules/scheduling/nodes.ts';

const told = (by: string, more: Partial<JobRecord> = {}) => {
  const record = {
    job: 'J',
    origin_id: idOf('desk'),
    executed_on_id: idOf('tower'),
    state: 'running',
    attempt: 2,
  };
  return { by: idOf(by), record: { ...record, detail: 'runs', ...more } as JobRecord };
};

it.each([
  ['tower', 2, { detail: 'in the queue', cluster_wait: 'in the queue', stopped: true as const }],
  ['tower', 1, {}],
  ['laptop', 2, {}],
])(
  'only the executor of the newest attempt says how it waits: %s, attempt %i',
  (by, attempt, added) => {
    const merged = mergeReported([
      told('desk'),
      told(by, { attempt, cluster_wait: 'in the queue', stopped: true }),
    ]);
    expect(merged).toEqual([told('desk', added)]);
  },
);
