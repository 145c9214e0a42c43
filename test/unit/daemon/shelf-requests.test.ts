import { expect, test } from 'vitest';
import { ok } from '../../../src/util/result.ts';
import { ShelfRequests, type ShelfRequestsOptions } from '../../../src/daemon/shelf-requests.ts';
import { NO_CHANGES } from '../../../src/protocol/sync/changes.ts';
import { RightOfWay } from '../../../src/sync/origin/right-of-way.ts';
import { jobId } from '../jobs/rules/scheduling/origin-world.ts';

const JOB = jobId(1);
const HELD = `a.c is held: \`meshwork apply ${JOB}\` applies it here`;
const OPEN = `a program here is writing to dev.db: once it is closed, \`meshwork apply ${JOB}\` brings the change`;

test("`apply` repeats a round's notices, except the advice to apply what it has just applied", async () => {
  const late = { changes: NO_CHANGES, notices: [HELD, OPEN], advice: [HELD], missing: null };
  const options = {
    files: {
      findShelved: async () => [{ job: JOB, project: { root: '/p' } }],
      take: async () => ok({ changes: { ...NO_CHANGES, returned: ['a.c'] }, notices: [] }),
    },
    projects: {
      rounds: { rightOfWay: new RightOfWay() },
      noteAppliedJobs: async () => undefined,
      packed: { noticesOn: async () => [] },
      returns: { catchUp: async () => late },
      service: { scanRequest: () => ({}), noteApplied: () => undefined },
    },
    originJobs: {
      find: () => [{ job: JOB, state: 'finished', error: null }],
      noteApplied: () => undefined,
    },
  };
  const requests = new ShelfRequests(options as unknown as ShelfRequestsOptions);
  const applied = await requests.apply({ job: JOB }, new AbortController().signal);
  expect(applied.changes.returned).toEqual(['a.c']);
  expect(applied.notices).toEqual([OPEN]);
});
