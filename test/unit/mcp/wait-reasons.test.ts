import { expect, it } from 'vitest';
import type { JobRecord, NodeAway, RunObject } from '../../../src/client/types.ts';
import { awayText } from '../../../src/jobs/rules/node-away-text.ts';
import { formForModels } from '../../../src/mcp/results/short-forms.ts';
import { jobCancel } from '../../../src/mcp/tools/cancel-tool.ts';
import { jobList, jobOutput } from '../../../src/mcp/tools/job-tools.ts';
import { clusterBash, parallelExecute } from '../../../src/mcp/tools/run-tools.ts';
import { MeshError } from '../../../src/util/errors.ts';
import { FakeDaemon, logOf, of, quiet, recordOf, RUNNING } from './fake-daemon.ts';

const QUEUED = { state: 'queued', detail: 'waits for a slot on tower' } as const;
const away: NodeAway = { node: 'tower', fate: 'unknown', in_ms: 30_000, silent_ms: 12_000 };
const SILENT = { away, detail: awayText(away) };
const SILENCE = expect.stringMatching(/^tower .*silent for 12 s/);

const answering = (run: Partial<RunObject>) =>
  of(new FakeDaemon(() => Promise.resolve({ ...RUNNING, ...run })));

const NO_OUTPUT_YET = logOf(Buffer.alloc(0), { ended: false });
const OUT_OF_REACH = () => Promise.reject(new MeshError('job_unreachable', 'tower is unreachable'));

function knowing(fields: Partial<JobRecord>, onLogs = NO_OUTPUT_YET) {
  const record = recordOf(fields);
  const daemon = new FakeDaemon(undefined, {
    job: () => record,
    wait: () => record,
    jobs: () => ({ notices: [], jobs: [record], more: 0 }),
    cancel: () => ({ cancelled: true, job: record.job }),
  });
  daemon.onLogs = onLogs;
  return of(daemon);
}

const batchOf = (count: number) => ({
  commands: Array.from({ length: count }, () => 'make'),
  background: true,
});

it('the result of a queued job has its reason, in the full and the short form', async () => {
  const { document } = await clusterBash(answering(QUEUED)).run({ command: 'make' }, quiet());
  expect([document, formForModels(document)]).toMatchObject([QUEUED, QUEUED]);
});

it.each([2, 60])(
  'the entries of a batch of %i queued commands have their reason',
  async (count) => {
    const { document } = await parallelExecute(answering(QUEUED)).run(batchOf(count), quiet());
    expect(document['results']).toMatchObject(Array.from({ length: count }, () => QUEUED));
  },
);

it('a batch that is too large for reasons in its entries has one in a notice', async () => {
  const { document } = await parallelExecute(answering(QUEUED)).run(batchOf(400), quiet());
  expect(document['notices']).toContain(`400 commands are queued. The first: ${QUEUED.detail}`);
});

it('a result names a silent node once, and does not claim that the command goes on', async () => {
  const { document } = await clusterBash(answering(SILENT)).run({ command: 'make' }, quiet());
  const short = formForModels(document);
  expect(short).toMatchObject({ notices: [SILENCE], next: expect.not.stringContaining('goes on') });
  expect(short).not.toHaveProperty('detail');
});

it('a batch has one notice for a silent node', async () => {
  const { document } = await parallelExecute(answering(SILENT)).run(batchOf(3), quiet());
  expect(document['notices']).toEqual([SILENCE]);
});

it('the progress of a batch names a silent node that has an earlier command', async () => {
  let describe: (() => string) | undefined;
  let progress: string | undefined;
  const daemon: FakeDaemon = new FakeDaemon(async (_, io) => {
    if (daemon.specs.length === 1) io.onEvent?.({ kind: 'state', ...SILENT } as never);
    await expect.poll(() => daemon.specs).toHaveLength(2);
    progress ??= describe?.();
    return RUNNING;
  });

  const call = { ...quiet(), progress: (given: () => string) => void (describe = given) };
  await parallelExecute(of(daemon)).run({ commands: ['make a', 'make b'] }, call);
  expect(progress).toMatch(/^0 of 2 done; tower .*silent for 12 s/);
});

it('job_output names a silent node in its first notice', async () => {
  const { document } = await jobOutput(knowing(SILENT)).run({ job_id: 'J' }, quiet());
  expect(document).toMatchObject({
    notices: [SILENCE],
    next: expect.not.stringContaining('goes on'),
  });
});

it.each([{}, { tail: 5 }, { grep: 'error' }, { until: 'end', wait_s: 0.01 }, { wait_s: 0.01 }])(
  'job_output with %j gives state, notice and `next` of a running job whose node sleeps',
  async (args) => {
    const tool = jobOutput(knowing(SILENT, OUT_OF_REACH));
    const { document, isError } = await tool.run({ job_id: 'J', ...args }, quiet());
    expect({ isError, error: document['error'] }).toEqual({ isError: false, error: undefined });
    expect(formForModels(document)).toMatchObject({
      state: 'running',
      notices: [SILENCE, expect.stringContaining('output')],
      next: expect.stringMatching(/waits for its node.*do not start it again/),
    });
  },
);

it('job_output keeps the offset of its caller while the node sleeps', async () => {
  const tool = jobOutput(knowing(SILENT, OUT_OF_REACH));
  expect((await tool.run({ job_id: 'J', offset: 7 }, quiet())).document).toMatchObject({
    next_offset: 7,
    at_end: false,
    next: expect.stringContaining('offset 7,'),
  });
});

it('job_output with wait_s gives the output of a node that wakes up meanwhile', async () => {
  const reads = [OUT_OF_REACH, OUT_OF_REACH];
  const awake = logOf(Buffer.from('built\n'), { ended: false });
  const tool = jobOutput(knowing(SILENT, (...read) => (reads.shift() ?? awake)(...read)));
  const { document } = await tool.run({ job_id: 'J', wait_s: 30 }, quiet());
  expect(document['output']).toBe('built\n');
});

it('job_output has `next` beside the error if the log of a running job is unreadable', async () => {
  const tool = jobOutput(knowing({}, () => Promise.reject(new MeshError('io', 'EIO'))));
  expect(await tool.run({ job_id: 'J' }, quiet())).toMatchObject({
    isError: true,
    document: { error: { code: 'io' }, next: expect.stringContaining('do not start it again') },
  });
});

it('job_list names a silent node', async () => {
  const { document } = await jobList(knowing(SILENT)).run({}, quiet());
  expect(document['jobs']).toMatchObject([{ detail: SILENCE }]);
});

it.each([
  { what: 'is still open', record: SILENT },
  { what: 'is given up', record: { state: 'finished', reason: 'unknown' } as const },
])('job_cancel says that a job on a silent node may still run if it $what', async ({ record }) => {
  const { document } = await jobCancel(knowing(record)).run({ job_id: 'J' }, quiet());
  expect(document['notices']).toContain(
    'tower is silent, so the command may still run there. It is ended when tower is back',
  );
});
