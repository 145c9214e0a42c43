import { expect, it } from 'vitest';
import { mergeReported } from '../../../../src/jobs/queries/merge-lists.ts';
import type { JobRecord } from '../../../../src/protocol/jobs/job-record.ts';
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
  {
    by: 'tower',
    attempt: 2,
    added: { detail: 'in the queue', cluster_wait: 'in the queue', stopped: true as const },
  },
  { by: 'tower', attempt: 1, added: {} },
  { by: 'laptop', attempt: 2, added: {} },
])(
  'only the executor of the newest attempt says how it waits: $by, attempt $attempt',
  ({ by, attempt, added }) => {
    const merged = mergeReported([
      told('desk'),
      told(by, { attempt, cluster_wait: 'in the queue', stopped: true }),
    ]);
    expect(merged).toEqual([told('desk', added)]);
  },
);
