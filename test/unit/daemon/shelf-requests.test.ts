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

const GROUP = jobId(2);
const ITEM = jobId(3);
const NEIGHBOUR = jobId(4);
const BATCH = jobId(5);

/** Two items of a batch have travelled as one group, which is all that the shelf knows of them. */
function requestsAfterGroup(): ShelfRequests {
  const items = [ITEM, NEIGHBOUR].map((job) => ({ job, group: GROUP, batch: BATCH, command: 'x' }));
  const options = {
    files: {
      findShelved: async (job: string) => [{ job, project: { root: '/p' } }],
      undoScope: async () => ({ jobs: [GROUP], changed: 'a.c' }),
      lastShelved: async () => BATCH,
      findProject: async () => ok(null),
      take: async () => ok({ changes: { ...NO_CHANGES, returned: ['a.c'] }, notices: [] }),
    },
    projects: {
      followRenamed: async () => undefined,
      rounds: { rightOfWay: new RightOfWay() },
      service: { scanRequest: () => ({}), noteApplied: () => undefined },
    },
    originJobs: {
      find: (id: string) => items.filter(({ job }) => job === id),
      records: () => items,
    },
  };
  return new ShelfRequests(options as unknown as ShelfRequestsOptions);
}

test('`undo` of one item of a group asks, and names the other item', async () => {
  expect(await requestsAfterGroup().undo({ job: ITEM, cwd: '/p' })).toMatchObject({
    others: [NEIGHBOUR],
    text: expect.stringContaining(`its tree: ${NEIGHBOUR} (x).`),
  });
});

test('a yes without an id undoes nothing if another job has become the last one', async () => {
  await expect(requestsAfterGroup().undo({ cwd: '/p', consent: 'earlier' })).rejects.toMatchObject({
    code: 'job_ambiguous',
  });
});

test.each([
  { what: 'a whole batch', params: { job: BATCH } },
  { what: 'named paths of one item', params: { job: ITEM, paths: ['/p/a.c'] } },
])('`undo` of $what needs no yes', async ({ params }) => {
  const answer = await requestsAfterGroup().undo({ ...params, cwd: '/p' });
  expect(answer).toMatchObject({ changes: { returned: ['a.c'] } });
});
