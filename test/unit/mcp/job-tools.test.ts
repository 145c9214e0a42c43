import { describe, expect, it } from 'vitest';
import { MeshError } from '../../../src/util/errors.ts';
import { jobCancel } from '../../../src/mcp/tools/cancel-tool.ts';
import { jobList, jobOutput } from '../../../src/mcp/tools/job-tools.ts';
import { JobResources } from '../../../src/mcp/job-resources.ts';
import { RESULT_CHARS_MAX } from '../../../src/mcp/callers/clients.ts';
import { FakeDaemon, FINISHED, logOf, of, quiet, recordOf } from './fake-daemon.ts';

const ID = recordOf().job;
const lines = Buffer.from(Array.from({ length: 20_000 }, (_, at) => `line ${at} é\n`).join(''));

function daemonWith(record = recordOf(), later = record): FakeDaemon {
  return new FakeDaemon(undefined, { job: () => record, wait: () => later });
}

describe('job_output', () => {
  it('job_output reads a long output to its end by next_offset, every byte once', async () => {
    const daemon = daemonWith(recordOf(FINISHED));
    daemon.onLogs = logOf(lines, { ended: true });
    let text = '';
    let offset = 0;
    for (let calls = 0; calls < 50; calls++) {
      const { document, isError } = await jobOutput(of(daemon)).run(
        { job_id: ID, offset },
        quiet(),
      );
      expect(isError).toBe(false);
      expect(JSON.stringify(document).length).toBeLessThanOrEqual(RESULT_CHARS_MAX);
      expect(document['offset']).toBe(offset);
      text += document['output'] as string;
      offset = document['next_offset'] as number;
      expect(document).toMatchObject({
        state: 'finished',
        return_code: 3,
        success: false,
        job_id: ID,
      });
      if (document['at_end'] === true) {
        expect(document['next']).toBeUndefined();
        break;
      }
      expect(document['next']).toContain(`offset ${offset}`);
    }
    expect(text).toBe(lines.toString());
    expect(offset).toBe(lines.byteLength);
  });

  it.each([
    { offset: 0, max_bytes: 1, piece: { output: 'é', next_offset: 2, stream: 'stdout' } },
    { offset: 2, max_bytes: 2, piece: { output: '€', next_offset: 5 } },
    { offset: 0, max_bytes: 4, piece: { output: 'é', next_offset: 2 } },
    { offset: 5, max_bytes: 4, piece: { output: 'x', next_offset: 6, at_end: false } },
  ])(
    'job_output gives whole characters from offset $offset with max_bytes $max_bytes',
    async ({ piece, ...asked }) => {
      const daemon = daemonWith();
      daemon.onLogs = logOf(Buffer.from('é€x'), { ended: false });
      const { document } = await jobOutput(of(daemon)).run(
        { job_id: ID, stream: 'stdout', ...asked },
        quiet(),
      );
      expect(document).toMatchObject(piece);
    },
  );

  it('job_output keeps a result within its bound although escaping lengthens the output', async () => {
    const daemon = daemonWith();
    daemon.onLogs = logOf(Buffer.alloc(200_000, '\u001b'), { ended: false });
    const { document } = await jobOutput(of(daemon)).run(
      { job_id: ID, max_bytes: 100_000 },
      quiet(),
    );
    expect(JSON.stringify(document).length).toBeLessThanOrEqual(RESULT_CHARS_MAX);
    expect(document['next_offset']).toBe((document['output'] as string).length / '\\u001b'.length);
  });

  it('job_output waits for new output', async () => {
    const daemon = daemonWith();
    let grown = Buffer.from('first\n');
    daemon.onLogs = async (request, io) => {
      if (request.follow) grown = Buffer.from('first\nsecond\n');
      return logOf(grown, { ended: false })(request, io);
    };
    // The wait is longer than the test's time limit, so only the new output can end it.
    const { document } = await jobOutput(of(daemon)).run(
      { job_id: ID, offset: 6, wait_s: 600 },
      quiet(),
    );
    expect(document).toMatchObject({
      output: 'second\n',
      next_offset: 13,
      state: 'running',
      return_code: null,
    });
  });

  it('job_output says how to go on with a job that runs', async () => {
    const daemon = daemonWith();
    daemon.onLogs = logOf(Buffer.from('first\nsecond\n'), { ended: false });
    const { document } = await jobOutput(of(daemon)).run(
      { job_id: ID, offset: 6, wait_s: 600 },
      quiet(),
    );
    expect(document['next']).toContain('do not start it again');
    expect(document['next']).toContain('offset 13, until "end", tail 60 and wait_s 45');
  });

  it('job_output returns when its wait is over, with nothing new', async () => {
    const daemon = daemonWith();
    daemon.onLogs = logOf(Buffer.from('all\n'), { ended: false });
    const { document } = await jobOutput(of(daemon)).run(
      { job_id: ID, offset: 4, wait_s: 0.1 },
      quiet(),
    );
    expect(document).toMatchObject({ output: '', next_offset: 4, at_end: false, state: 'running' });
  });

  it('job_output stops waiting where the call is cancelled', async () => {
    const daemon = daemonWith();
    daemon.onLogs = logOf(Buffer.from(''), { ended: false });
    const controller = new AbortController();
    const call = jobOutput(of(daemon)).run({ job_id: ID, wait_s: 1000 }, quiet(controller.signal));
    await expect.poll(() => daemon.reads.length).toBe(2);
    controller.abort();
    expect(await call).toMatchObject({ document: { output: '' } });
  });

  it('job_output waits for the record of the end of a job whose output has ended', async () => {
    const daemon = daemonWith(recordOf(), recordOf(FINISHED));
    daemon.onLogs = logOf(Buffer.from('out\n'), { ended: true });
    const { document } = await jobOutput(of(daemon)).run({ job_id: ID, wait_s: 60 }, quiet());
    expect(document).toMatchObject({
      output: 'out\n',
      at_end: true,
      state: 'finished',
      return_code: 3,
    });
    expect(daemon.calls.map(({ method }) => method)).toEqual(['settings', 'job', 'wait']);
  });

  it('job_output says where a job stands in the queue', async () => {
    const queued = daemonWith(
      recordOf({ state: 'queued', attempts: 0, detail: 'all 3 nodes are full', queue_position: 2 }),
    );
    queued.onLogs = logOf(Buffer.from(''), { ended: false });
    expect((await jobOutput(of(queued)).run({ job_id: ID }, quiet())).document).toMatchObject({
      state: 'queued',
      queue_position: 2,
      detail: 'all 3 nodes are full',
      output: '',
    });
  });

  it('job_output says why a job was refused', async () => {
    const error = { code: 'no_capable_node', message: 'none has docker' };
    const refused = daemonWith(
      recordOf({ state: 'finished', reason: 'refused', attempts: 0, error }),
    );
    refused.onLogs = logOf(Buffer.from(''), { ended: true });
    const { document } = await jobOutput(of(refused)).run({ job_id: ID }, quiet());
    expect(document).toMatchObject({ state: 'finished', reason: 'refused', success: false, error });
    expect(document['next']).toBeUndefined();
  });

  it('job_output still says how a job ended whose output is unreachable', async () => {
    const daemon = daemonWith(recordOf(FINISHED));
    daemon.onLogs = () => Promise.reject(new MeshError('job_unreachable', 'tower is away'));
    expect(await jobOutput(of(daemon)).run({ job_id: ID }, quiet())).toMatchObject({
      isError: true,
      document: {
        state: 'finished',
        return_code: 3,
        output: '',
        error: { code: 'job_unreachable' },
      },
    });
  });

  it("job_output gives the job's own error, too, if its output is unreachable", async () => {
    const error = { code: 'incomplete', message: '`meshwork apply J` brings its changes' } as const;
    const daemon = daemonWith(recordOf({ ...FINISHED, return_code: 0, error }));
    daemon.onLogs = () => Promise.reject(new MeshError('job_unreachable', 'tower is away'));
    expect((await jobOutput(of(daemon)).run({ job_id: ID }, quiet())).document).toMatchObject({
      notices: [error.message],
      error: { code: 'job_unreachable' },
    });
  });

  it('job_output tells what was dropped before the output that it shows', async () => {
    const daemon = daemonWith();
    daemon.onLogs = logOf(Buffer.from('0123456789'), { ended: false, from: 6 });
    expect(
      (await jobOutput(of(daemon)).run({ job_id: ID, offset: 2 }, quiet())).document,
    ).toMatchObject({
      offset: 6,
      output: '6789',
      next_offset: 10,
      notices: [expect.stringContaining('bytes 2 to 6 of the output were dropped')],
    });
  });

  it('job_output tells what was dropped behind the output that it shows', async () => {
    const daemon = daemonWith();
    daemon.onLogs = async (request, io) => {
      await io.onBytes(Buffer.from('head'));
      io.onGap?.(4, 90);
      await io.onBytes(Buffer.from('tail'));
      return {
        job: ID,
        attempt: 1,
        run_again: null,
        from: request.offset,
        next_offset: 94,
        ended: true,
      };
    };
    expect((await jobOutput(of(daemon)).run({ job_id: ID }, quiet())).document).toMatchObject({
      output: 'head',
      next_offset: 90,
      at_end: false,
      notices: [expect.stringContaining('bytes 4 to 90')],
    });
  });

  it('job_output goes on behind dropped output that it learns of before any bytes', async () => {
    const daemon = daemonWith();
    daemon.onLogs = async (request, io) => {
      io.onGap?.(request.offset, 6);
      return logOf(Buffer.from('0123456789'), { ended: true })({ ...request, offset: 6 }, io);
    };
    expect(
      (await jobOutput(of(daemon)).run({ job_id: ID, offset: 2 }, quiet())).document,
    ).toMatchObject({
      offset: 6,
      output: '6789',
      next_offset: 10,
      at_end: true,
      notices: [expect.stringContaining('bytes 2 to 6')],
    });
  });

  it('job_output begins anew where the command was run again', async () => {
    const daemon = daemonWith();
    daemon.onLogs = async (request, io) => {
      if (!request.follow) return logOf(Buffer.from('old\n'), { ended: false })(request, io);
      io.onAttempt?.(2);
      await io.onBytes(Buffer.from('new\n'));
      return { job: ID, attempt: 2, run_again: null, from: 0, next_offset: 4, ended: true };
    };
    const { document } = await jobOutput(of(daemon)).run(
      { job_id: ID, offset: 4, wait_s: 60 },
      quiet(),
    );
    expect(document).toMatchObject({ output: '', next_offset: 0, at_end: false });
    expect((document['notices'] as string[])[0]).toContain('attempt 2');
  });

  it('a search that waits goes on at the beginning of a new attempt', async () => {
    const daemon = daemonWith();
    let log = logOf(Buffer.from('first try\n'), { ended: false });
    daemon.onLogs = async (request, io) => {
      if (!request.follow) return log(request, io);
      log = logOf(Buffer.from('error: x\nsecond try\n'), { ended: true });
      io.onAttempt?.(2);
      return { job: ID, attempt: 2, run_again: null, from: 0, next_offset: 0, ended: false };
    };

    const args = { job_id: ID, grep: 'error', context: 0, wait_s: 60 };
    const { document } = await jobOutput(of(daemon)).run(args, quiet());

    expect(document['output']).toContain('error: x');
  });

  it.each(['job_unknown', 'job_ambiguous', 'job_expired', 'offset_out_of_range'] as const)(
    "job_output passes on the daemon's error %s",
    async (code) => {
      const daemon = new FakeDaemon(undefined, {
        job: () => Promise.reject(new MeshError('job_unknown', 'no')),
        jobs: () => ({ notices: [], jobs: [], more: 0 }),
      });
      daemon.onLogs = () => Promise.reject(new MeshError(code, 'why, and what to do'));
      expect(await jobOutput(of(daemon)).run({ job_id: 'JJ', offset: -1 }, quiet())).toMatchObject({
        isError: true,
        document: { output: '', state: null, error: { code, message: 'why, and what to do' } },
      });
    },
  );

  it('job_output takes the address of a job for its id', async () => {
    const daemon = daemonWith();
    daemon.onLogs = logOf(Buffer.from(''), { ended: true });
    await jobOutput(of(daemon)).run({ job_id: `meshwork://jobs/${ID}` }, quiet());
    expect(daemon.reads[0]?.job).toBe(ID);
  });

  it.each([{}, { job_id: '' }, { job_id: ID, offset: 1.5 }, { job_id: ID, stream: 'both' }])(
    'job_output refuses the arguments %j',
    async (args) => {
      expect(await jobOutput(of(daemonWith())).run(args, quiet())).toMatchObject({
        isError: true,
        document: { error: { code: 'bad_argument' } },
      });
    },
  );
});

describe('job_cancel', () => {
  const cancel = () => ({ cancelled: true, job: ID });

  it('job_cancel returns when the job is gone', async () => {
    const gone = recordOf({ state: 'finished', reason: 'cancelled', return_code: 130 });
    const daemon = new FakeDaemon(undefined, { cancel, wait: () => gone });
    expect(await jobCancel(of(daemon)).run({ job_id: '01JOB' }, quiet())).toMatchObject({
      isError: false,
      document: { state: 'finished', reason: 'cancelled', return_code: 130, notices: [] },
    });
  });

  it('job_cancel says so if the end is not confirmed', async () => {
    const running = new FakeDaemon(undefined, { cancel, wait: () => recordOf() });
    const { document } = await jobCancel(of(running)).run({ job_id: ID }, quiet());
    expect((document['notices'] as string[])[0]).toContain('not confirmed');
  });

  it('job_cancel says so if the job has ended by itself', async () => {
    const ended = new FakeDaemon(undefined, { cancel, wait: () => recordOf(FINISHED) });
    const byItself = await jobCancel(of(ended)).run({ job_id: ID }, quiet());
    expect((byItself.document['notices'] as string[])[0]).toContain('by itself');
  });

  it('job_cancel works where the connection is lost after the daemon has heard of it', async () => {
    const gone = recordOf({ state: 'finished', reason: 'cancelled', return_code: 130 });
    let asked = 0;
    const heardOnce = () => {
      asked += 1;
      throw asked === 1
        ? new MeshError('lost', 'gone')
        : new MeshError('job_finished', 'it was cancelled');
    };
    const daemon = new FakeDaemon(undefined, { cancel: heardOnce, wait: () => gone });
    expect(await jobCancel(of(daemon)).run({ job_id: '01JOB' }, quiet())).toMatchObject({
      isError: false,
      document: { state: 'finished', reason: 'cancelled', notices: [] },
    });
    expect(asked).toBe(2);
  });

  const GONE = { state: 'finished', reason: 'cancelled', return_code: 130 } as const;
  const idsOf = (count: number): string[] => Array.from({ length: count }, (_, at) => `JOB${at}`);

  /** A daemon that knows every job but `BAD`. No job ends before `count` ends are waited for. */
  function endingTogether(count: number): FakeDaemon {
    let waiting = 0;
    let endAll: () => void = () => undefined;
    const ended = new Promise<void>((resolve) => (endAll = resolve));
    return new FakeDaemon(undefined, {
      cancel: ({ job }) =>
        job === 'BAD'
          ? Promise.reject(new MeshError('job_unknown', 'no job BAD'))
          : { cancelled: true, job },
      wait: async ({ job }) => {
        waiting += 1;
        if (waiting === count) endAll();
        await ended;
        return recordOf({ ...GONE, job });
      },
    });
  }

  it('job_cancel ends the jobs of a list together', async () => {
    const ids = idsOf(40);
    expect(await jobCancel(of(endingTogether(40))).run({ job_id: ids }, quiet())).toMatchObject({
      isError: false,
      document: { ended: 40, jobs: ids.map((job_id) => ({ job_id, reason: 'cancelled' })) },
    });
  });

  it('job_cancel reads a list that is sent as JSON text', async () => {
    const asked = { job_id: JSON.stringify(idsOf(40)) };
    expect(await jobCancel(of(endingTogether(40))).run(asked, quiet())).toMatchObject({
      document: { ended: 40 },
    });
  });

  it('the schema of job_cancel requires an id or a list', () => {
    expect(jobCancel(of(new FakeDaemon())).inputSchema).toMatchObject({
      required: ['job_id'],
      properties: { job_id: { anyOf: [{ type: 'string' }, { type: 'array' }] } },
    });
  });

  it('job_cancel ends the rest of a list with a bad id, and lists that id first', async () => {
    const asked = { job_id: ['JOB0', 'BAD'] };
    expect(await jobCancel(of(endingTogether(1))).run(asked, quiet())).toMatchObject({
      isError: false,
      document: {
        ended: 1,
        jobs: [{ job_id: 'BAD', error: { code: 'job_unknown' } }, { reason: 'cancelled' }],
      },
    });
  });

  it('job_cancel gives an error if no job of a list could be cancelled', async () => {
    const result = await jobCancel(of(endingTogether(1))).run({ job_id: ['BAD'] }, quiet());
    expect(result).toMatchObject({ isError: true, document: { error: { code: 'job_unknown' } } });
  });

  it('job_cancel keeps the result of the longest list within what clients show', async () => {
    const asked = { job_id: idsOf(2000) };
    const { document } = await jobCancel(of(endingTogether(2000))).run(asked, quiet());
    expect(document).toMatchObject({ ended: 2000, jobs_left_out: expect.any(Number) });
    expect(JSON.stringify(document).length).toBeLessThanOrEqual(RESULT_CHARS_MAX);
  });

  it('job_cancel gives an error for a job that has finished before', async () => {
    const finished = () =>
      Promise.reject(new MeshError('job_finished', 'it exited with 0 a minute ago'));
    const daemon = new FakeDaemon(undefined, { cancel: finished });
    expect(await jobCancel(of(daemon)).run({ job_id: ID }, quiet())).toMatchObject({
      isError: true,
      document: { error: { code: 'job_finished', message: 'it exited with 0 a minute ago' } },
    });
  });
});

describe('job_list', () => {
  const jobs = Array.from({ length: 500 }, (_, at) =>
    recordOf({ command: `echo ${'x'.repeat(300)} ${at}` }),
  );

  /** The daemon lists 500 jobs, and knows of 7 more. */
  async function list(args: object) {
    const daemon = new FakeDaemon(undefined, {
      jobs: () => ({ notices: ['tower did not answer\u001b'], jobs, more: 7 }),
    });
    const { document } = await jobList(of(daemon)).run(args, quiet());
    return { document, shown: document['jobs'] as Record<string, unknown>[] };
  }

  it('job_list shows ten jobs by default', async () => {
    const { document, shown } = await list({});
    expect(shown).toHaveLength(10);
    expect(document).toMatchObject({ jobs_left_out: 507 - 10 });
  });

  it('job_list counts the jobs that do not fit into a result', async () => {
    const { document, shown } = await list({ limit: 500 });
    expect(JSON.stringify(document).length).toBeLessThanOrEqual(RESULT_CHARS_MAX);
    expect(shown.length).toBeGreaterThan(50);
    expect(document['jobs_left_out']).toBe(507 - shown.length);
  });

  it('job_list gives the id, state and time of a job', async () => {
    const { shown } = await list({ limit: 500 });
    expect(shown[0]).toMatchObject({
      job_id: ID,
      state: 'running',
      submitted: '1970-01-01T00:00:00.000Z',
    });
  });

  it("job_list escapes the daemon's notices", async () => {
    const { document } = await list({ limit: 500 });
    expect(document['notices']).toEqual(['tower did not answer\\u001b']);
  });
});

describe('a job as a resource', () => {
  function resourcesOfEightyJobs(): JobResources {
    const record = recordOf({ ...FINISHED, stdout_bytes: lines.byteLength });
    const daemon = new FakeDaemon(undefined, {
      job: () => record,
      jobs: () => ({ notices: [], jobs: Array.from({ length: 80 }, () => record), more: 0 }),
    });
    daemon.onLogs = logOf(lines, { ended: true });
    return new JobResources(of(daemon));
  }

  it('at most fifty jobs are listed as resources', async () => {
    const resources = resourcesOfEightyJobs();
    const listed = await resources.list();
    expect(listed).toHaveLength(50);
    expect(listed[0]).toMatchObject({ uri: `meshwork://jobs/${ID}`, name: 'make' });
  });

  it('a job as a resource is read with the end of its output', async () => {
    const resources = resourcesOfEightyJobs();
    const document = await resources.read(`meshwork://jobs/${ID}`);
    expect(JSON.stringify(document).length).toBeLessThanOrEqual(RESULT_CHARS_MAX);
    expect(document['output']).toMatch(/line 19999 é\n$/);
    expect(document).toMatchObject({
      state: 'finished',
      return_code: 3,
      next_offset: lines.byteLength,
    });
  });

  it('an address that names no job is refused as a resource', async () => {
    const resources = new JobResources(of(daemonWith()));
    await expect(resources.read('file:///etc/passwd')).rejects.toMatchObject({
      code: 'bad_argument',
    });
  });
});
