import { describe, expect, it } from 'vitest';
import { makeJobId, type JobId, type MeshId } from '../../../../src/util/ids.ts';
import type { OutputSink } from '../../../../src/jobs/queries/output-sink.ts';
import { LocalJobs } from '../../../../src/jobs/queries/own-jobs.ts';
import type { PlainQuestion } from '../../../../src/protocol/jobs/job-query.ts';
import type { JobRecord } from '../../../../src/protocol/jobs/job-record.ts';
import { ended, jobRecord } from '../../../fixtures/job-record.ts';
import { fakeNode } from '../../../fixtures/this-node.ts';

const [BEFORE, NOW] = ['b', 'n'].map((char) => char.repeat(52) as MeshId);
const jobId = (number: number): JobId => makeJobId(number, new Uint8Array(16));
const SELF = jobRecord().origin_id;

/** Of each mesh one job that was submitted here, and one that ran here for another node. */
const submitted = [
  jobRecord({ job: jobId(1), mesh: BEFORE }),
  jobRecord({ job: jobId(2), mesh: NOW }),
];
const ran = [
  jobRecord({ job: jobId(3), mesh: BEFORE, ...ended }),
  jobRecord({ job: jobId(4), mesh: NOW, ...ended }),
];

/** `only` is the mesh whose jobs are told; null for all. A job of BEFORE was dropped at time 7. */
function jobsTold(only: MeshId | null) {
  const cancelled: JobId[] = [];
  const of = (records: readonly JobRecord[]) => (prefix: string) =>
    records.filter(({ job }) => job.startsWith(prefix));
  const droppedAt = (_: string, mesh: MeshId | null): number | null =>
    mesh === null || mesh === BEFORE ? 7 : null;
  const cancel = (job: JobId): boolean => cancelled.push(job) > 0;
  const jobs = new LocalJobs({
    ...fakeNode({ self: () => SELF, name: 'a' }),
    only: () => only,
    originJobs: {
      records: () => submitted,
      find: of(submitted),
      droppedAt,
      cancel,
      wait: async (job) => of(submitted)(job)[0] ?? null,
    },
    executorJobs: {
      records: of(ran),
      droppedAt,
      cancel,
      soleReaderOf: () => null,
      items: { outputOf: () => null },
    },
    localSteering: { isStopped: () => false },
    loadReporter: { loadOfDay: () => Promise.reject(new Error('no test asks for the load')) },
    output: { read: async () => ({ ok: true, from: 0, next_offset: 1, ended: true }) },
  });
  const ask = (question: PlainQuestion) => jobs.answer(question, new AbortController().signal);
  const read = (job: JobId) =>
    jobs.read(
      { job, attempt: 1, stream: 'stdout', offset: 0, follow: false },
      null as unknown as OutputSink,
    );
  return { ask, read, cancelled };
}

describe('other members', () => {
  it('other members are told of the jobs of the present mesh', async () => {
    const { ask, read } = jobsTold(NOW ?? null);
    const list = await ask({ kind: 'list', all: true });
    expect(list.kind === 'records' && list.records.map(({ job }) => job)).toEqual([
      jobId(2),
      jobId(4),
    ]);
    expect(await read(jobId(4))).toMatchObject({ kind: 'read' });
  });

  it('other members can cancel a job of the present mesh', async () => {
    const { ask, cancelled } = jobsTold(NOW ?? null);
    expect(await ask({ kind: 'cancel', job: jobId(2) })).toMatchObject({ kind: 'records' });
    expect(cancelled).toEqual([jobId(2)]);
  });

  it.each([
    { how: 'was submitted', job: jobId(1) },
    { how: 'ran', job: jobId(3) },
  ])('other members are told of no job that $how here in an earlier mesh', async ({ job }) => {
    const { ask, read, cancelled } = jobsTold(NOW ?? null);
    const unknown = { kind: 'error', code: 'job_unknown' };
    expect(await ask({ kind: 'find', prefix: job })).toMatchObject({
      kind: 'records',
      records: [],
      dropped_ms: null,
    });
    expect(await ask({ kind: 'wait', job, wait_ms: 0 })).toMatchObject(unknown);
    expect(await ask({ kind: 'cancel', job })).toMatchObject(unknown);
    expect(await read(job)).toMatchObject(unknown);
    expect(cancelled).not.toContain(job);
  });
});

it("the node's own user is told of all jobs", async () => {
  const { ask, read } = jobsTold(null);
  const list = await ask({ kind: 'list', all: true });
  expect(list.kind === 'records' && list.records).toHaveLength(4);
  expect(await read(jobId(3))).toMatchObject({ kind: 'read' });
  expect(await ask({ kind: 'find', prefix: jobId(9) })).toMatchObject({ dropped_ms: 7 });
});
