import type * as Fs from 'node:fs';
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { MeshError } from '../../../../src/util/errors.ts';
import { parseHalt } from '../../../../src/client/batch/halt.ts';
import { CommandTemplate } from '../../../../src/cli/map/command-template.ts';
import { Joblog } from '../../../../src/cli/map/joblog.ts';
import { Spool } from '../../../../src/cli/map/spool.ts';
import { ProgressBar } from '../../../../src/cli/output/progress-bar.ts';
import { FakeBatchApi, type FakeJob, runObject } from '../../../fixtures/fake-batch-api.ts';
import { until } from '../../../fixtures/until.ts';
import { sized, thorough } from '../../../fixtures/soak.ts';
import type { JobOptions } from '../../../../src/cli/job-options.ts';
import { jobSpecOf } from '../../../../src/cli/job-spec.ts';
import { lateText } from '../../../../src/jobs/rules/node-away-text.ts';
import { MapBatch, type MapPlan } from '../../../../src/cli/map/map-batch.ts';

// Messages of meshwork go straight to descriptor 2, and so into the output of the test run.
// map-notices.alone.test.ts reads them.
vi.mock('node:fs', async (original) => {
  const fs = await original<typeof Fs>();
  const writeSync = (...args: Parameters<typeof fs.writeSync>): number =>
    args[0] === 2 ? Buffer.byteLength(args[1]) : fs.writeSync(...args);
  return { ...fs, writeSync };
});
vi.mock('../../../../src/jobs/rules/node-away-text.ts', { spy: true });

const KIB = 1024;
/** How many jobs are under way at once, unless a test says otherwise. */
const WIDTH = 4;
let api: FakeBatchApi;
let folder: string;
let printed: { stdout: string; stderr: string };

beforeEach(() => {
  api = new FakeBatchApi();
  folder = mkdtempSync(join(tmpdir(), 'meshwork-test-'));
  vi.stubEnv('TMPDIR', folder);
  printed = { stdout: '', stderr: '' };
  for (const name of ['stdout', 'stderr'] as const) {
    vi.spyOn(process[name], 'write').mockImplementation((bytes, ...rest: unknown[]) => {
      printed[name] += Buffer.from(bytes as Uint8Array).toString();
      const done = rest.at(-1);
      if (typeof done === 'function') (done as () => void)();
      return true;
    });
  }
});

afterEach(() => {
  vi.restoreAllMocks();
  vi.unstubAllEnvs();
  rmSync(folder, { recursive: true, force: true });
});

async function* from(args: Iterable<string>): AsyncGenerator<string, void, undefined> {
  yield* args;
}

const numbers = (count: number): string[] =>
  Array.from({ length: count }, (_, index) => String(index + 1));
const argOf = (job: FakeJob): string => job.line.replace('work ', '');

const logPath = (): string => join(folder, 'log');
const newLog = (): Joblog => new Joblog(logPath(), false);
const resumedLog = (): Joblog => new Joblog(logPath(), true);

/** A batch of the command `work ARG`. Its `run` gives the number of jobs that have failed. */
function batchOf(
  args: Iterable<string>,
  plan: Partial<MapPlan> = {},
  spool = new Spool(),
): MapBatch {
  return new MapBatch(
    api,
    {
      command: new CommandTemplate(['work {}']),
      specOf: (words) => jobSpecOf(words, {}, false),
      arguments: from(args),
      width: WIDTH,
      halt: null,
      joblog: null,
      tag: false,
      json: false,
      bar: null,
      cwd: '/',
      ...plan,
    },
    spool,
  );
}

const haltAt = (text: string) => {
  const halt = parseHalt(text);
  if (!halt.ok) throw new Error(halt.error);
  return halt.value;
};

describe('the last line of progress', () => {
  const lastLine = (): string => printed.stderr.trimEnd().split('\n').at(-1) ?? '';

  test.each([
    ['now,fail=1', null],
    ['never', 'SIGINT'],
  ] as const)(
    'the last line of progress counts what failed, not what ended with the batch (--halt %s, signal %s)',
    async (halt, signal) => {
      const batch = batchOf(numbers(4), {
        halt: haltAt(halt),
        bar: new ProgressBar(process.stderr),
      });
      const done = batch.run();
      await until('all are under way', () => (api.jobs.length === WIDTH ? true : null));
      for (const job of api.jobs) job.run();
      api.jobs[1]?.end({ return_code: 1 });
      await until('the failure was told', () => (api.underWay < 4 ? true : null));
      if (signal !== null) batch.end(signal);
      await done;
      expect(lastLine()).toMatch(/ 25% 1\/4, 1 failed, /);
    },
  );

  test('the last line of progress counts what somebody else cancelled as failed', async () => {
    const batch = batchOf(numbers(2), { bar: new ProgressBar(process.stderr) });
    api.onSubmit = (job) =>
      job.end(argOf(job) === '1' ? {} : { reason: 'cancelled', return_code: 130 });
    expect(await batch.run()).toBe(1);
    expect(lastLine()).toMatch(/ 100% 2\/2, 1 failed, /);
  });
});

describe('the order of a batch', () => {
  /** Runs nine jobs, three at once. The last of those under way always ends first. */
  async function runEndingBackwards(): Promise<number> {
    const done = batchOf(numbers(9), { width: 3 }).run();
    const ended = new Set<FakeJob>();
    while (ended.size < 9) {
      const open = await until('enough are under way', () => {
        const those = api.jobs.filter((job) => !ended.has(job));
        return those.length === Math.min(3, 9 - ended.size) ? those : null;
      });
      const job = open.at(-1) as FakeJob;
      ended.add(job);
      void job.stdout(`out ${argOf(job)}\n`);
      job.end();
    }
    return done;
  }

  test('`map` prints in the order of the arguments, whatever ends first', async () => {
    expect(await runEndingBackwards()).toBe(0);
    expect(printed.stdout).toBe(
      numbers(9)
        .map((arg) => `out ${arg}\n`)
        .join(''),
    );
  });

  test('`map` has at most -j jobs under way', async () => {
    await runEndingBackwards();
    expect(api.mostUnderWay).toBe(3);
  });

  /** Runs six jobs, two at once, of which history says that the fourth and the fifth are long. */
  function runWithHistory(): Promise<number> {
    const secondsByArg = { 1: 1, 2: 2, 3: 3, 4: 40, 5: 50, 6: 6 };
    for (const [arg, seconds] of Object.entries(secondsByArg))
      api.estimates.set(`work ${arg}`, seconds);
    api.onSubmit = (job) => {
      job.run();
      void job.stdout(argOf(job));
      job.end({ duration_ms: 1 });
    };
    return batchOf(numbers(6), { width: 2 }).run();
  }

  test('`map` begins with the longest job that history knows, beside the first one given', async () => {
    await runWithHistory();
    expect(api.jobs.slice(0, 2).map(argOf)).toEqual(['5', '1']);
  });

  test('`map` starts a job that history knows as long before a shorter one', async () => {
    await runWithHistory();
    const started = api.jobs.map(argOf);
    expect(started.indexOf('4')).toBeLessThan(started.indexOf('6'));
  });

  test('`map` prints in the order of the arguments although history has changed their start', async () => {
    expect(await runWithHistory()).toBe(0);
    expect(printed.stdout).toBe('123456');
  });

  test('-j 1 keeps to the order given', async () => {
    for (const [index, arg] of numbers(5).entries()) api.estimates.set(`work ${arg}`, index);
    api.onSubmit = (job) => job.end();
    await batchOf(numbers(5), { width: 1 }).run();
    expect(api.jobs.map(argOf)).toEqual(numbers(5));
  });

  test('`map` runs all jobs in the order given if the history cannot be asked', async () => {
    api.call = () => Promise.reject(new MeshError('internal', 'no history'));
    api.onSubmit = (job) => job.end();
    expect(await batchOf(numbers(5)).run()).toBe(0);
    expect(api.jobs.map(argOf)).toEqual(numbers(5));
  });
});

describe('memory', () => {
  const MANY = sized(10_000, 2000);

  test.runIf(thorough)(
    `of ${MANY} arguments with 20 KB each, all output passes in order through little memory`,
    async () => {
      let produced = 0;
      let mostGrownBytes = 0;
      const spool = new Spool({ memoryBytesMax: 1024 * KIB, fileBytesMax: 8 * 1024 * KIB });
      function* args(): Generator<string> {
        for (; produced < MANY; produced++) yield String(produced);
      }
      const body = 'x'.repeat(20_000);
      let bytes = 0;
      let next = 0;
      vi.mocked(process.stdout.write).mockImplementation((chunk, ...rest: unknown[]) => {
        const text = Buffer.from(chunk as Uint8Array).toString();
        bytes += text.length;
        for (const [tag] of text.matchAll(/<\d+>/g)) {
          expect(tag).toBe(`<${next}>`);
          next += 1;
        }
        (rest.at(-1) as () => void)();
        return true;
      });
      // Each group of jobs ends in the reverse order.
      const group: FakeJob[] = [];
      api.onSubmit = (job) => {
        void job.stdout(`<${argOf(job)}>`);
        void job.stdout(body);
        api.jobs.length = 0;
        group.push(job);
        if (group.length < 16 && Number(argOf(job)) < MANY - 16) return;
        for (const one of group.splice(0).toReversed()) one.end();
      };
      globalThis.gc?.();
      const before = process.memoryUsage().rss;
      const watch = setInterval(() => {
        mostGrownBytes = Math.max(mostGrownBytes, process.memoryUsage().rss - before);
      }, 20);
      expect(await batchOf(args(), { width: 16 }, spool).run()).toBe(0);
      clearInterval(watch);
      expect({ next, bytes }).toEqual({
        next: MANY,
        bytes:
          MANY * 20_000 +
          numbers(MANY)
            .map((n) => `<${Number(n) - 1}>`)
            .join('').length,
      });
      expect(mostGrownBytes).toBeLessThan(150 * 1024 * KIB);
      expect(readdirSync(folder)).toEqual([]);
    },
  );

  test('a full spool lets only the output of the job through whose turn it is', async () => {
    const spool = new Spool({ memoryBytesMax: 64 * KIB, fileBytesMax: 128 * KIB });
    const batch = batchOf(numbers(3), { width: 3 }, spool);
    const done = batch.run();
    await until('all are under way', () => api.jobs.length === 3);
    const [first, second, third] = api.jobs as [FakeJob, FakeJob, FakeJob];
    first.run();
    let thirdTaken = false;
    const big = Buffer.alloc(600 * KIB, '3');
    void Promise.resolve(third.stdout(big)).then(() => (thirdTaken = true));
    // All of it comes out at once now, since it is this one's turn.
    await first.stdout(Buffer.alloc(500 * KIB, '1'));
    await until('most of it was written', () => printed.stdout.length >= 436 * KIB);
    expect(thirdTaken).toBe(false);
    void first.stdout('end1');
    first.end();
    void second.stdout('2');
    second.end();
    third.end();
    expect(await done).toBe(0);
    expect(thirdTaken).toBe(true);
    expect(printed.stdout).toBe(`${'1'.repeat(500 * KIB)}end12${'3'.repeat(600 * KIB)}`);
    expect(readdirSync(folder)).toEqual([]);
  });

  test.each(['has never begun', 'goes back to the queue'])(
    'a full spool still takes the output of a later job if the one whose turn it is %s',
    async (how) => {
      const batch = batchOf(
        numbers(2),
        {},
        new Spool({ memoryBytesMax: 64 * KIB, fileBytesMax: 128 * KIB }),
      );
      const done = batch.run();
      await until('all are under way', () => api.jobs.length === 2);
      const [first, second] = api.jobs as [FakeJob, FakeJob];
      if (how !== 'has never begun') first.run();
      const taken = second.stdout(Buffer.alloc(600 * KIB, '2'));
      first.event({ kind: 'state', state: 'queued', node: null, detail: '' });
      await taken;
      second.end();
      void first.stdout('1');
      first.end();
      expect(await done).toBe(0);
      expect(printed.stdout).toBe(`1${'2'.repeat(600 * KIB)}`);
    },
  );
});

describe('--halt', () => {
  function haltNowAtSecondJob(): Promise<number> {
    api.onSubmit = (job) => {
      job.run();
      if (argOf(job) === '2') job.end({ return_code: 1 });
    };
    return batchOf(numbers(50), { halt: haltAt('now,fail=1') }).run();
  }

  test('--halt now ends the jobs that run, which do not count as failed', async () => {
    expect(await haltNowAtSecondJob()).toBe(1);
    expect(api.jobs.filter(({ cancelled }) => cancelled).map(argOf)).toEqual(['1', '3', '4']);
  });

  test('--halt now starts no more jobs', async () => {
    await haltNowAtSecondJob();
    expect(api.jobs).toHaveLength(WIDTH);
  });

  test('--halt soon lets what runs finish', async () => {
    const done = batchOf(numbers(50), { halt: haltAt('soon,fail=2') }).run();
    await until('all are under way', () => api.jobs.length === WIDTH);
    for (const job of api.jobs) job.run();
    for (const job of api.jobs.slice(0, 2)) job.end({ return_code: 1 });
    await until('two failed', () => api.underWay <= 3);
    await new Promise(setImmediate);
    for (const job of api.jobs.slice(2)) if (!job.cancelled) job.end();
    expect(await done).toBe(2);
    expect(api.jobs.slice(0, WIDTH).some(({ cancelled }) => cancelled)).toBe(false);
    expect(api.jobs.length).toBeLessThan(10);
  });

  test('--halt soon treats the jobs that still wait for a slot as never started', async () => {
    const log = newLog();
    api.onSubmit = (job) => {
      if (argOf(job) === '3' || argOf(job) === '4') return;
      job.run();
      if (argOf(job) === '2') job.end({ return_code: 1 });
    };
    const done = batchOf(numbers(6), { halt: haltAt('soon,fail=1'), joblog: log }).run();
    await until('the waiting ones were ended', () => api.underWay === 1);
    expect(api.jobs.filter(({ cancelled }) => cancelled).map(argOf)).toEqual(['3', '4']);
    api.jobs[0]?.end();
    expect(await done).toBe(1);
    log.close();
    const loggedJobs = readFileSync(logPath(), 'utf8').trimEnd().split('\n').slice(1);
    expect(loggedJobs).toHaveLength(2);
  });

  test('--halt with a percentage counts only once three jobs have finished', async () => {
    api.onSubmit = (job) => job.end({ return_code: Number(argOf(job)) % 2 });
    expect(await batchOf(numbers(100), { width: 1, halt: haltAt('soon,fail=50%') }).run()).toBe(2);
    expect(api.jobs).toHaveLength(3);
  });
});

describe('--joblog and --resume-failed', () => {
  /** Runs three jobs, of which the second fails, and returns the lines of their log. */
  async function logThreeJobs(): Promise<string[]> {
    const log = newLog();
    api.onSubmit = (job) =>
      job.end({ return_code: argOf(job) === '2' ? 3 : 0, duration_ms: 1234, stdout_bytes: 7 });
    await batchOf(numbers(3), { joblog: log, width: 1 }).run();
    log.close();
    return readFileSync(logPath(), 'utf8').trimEnd().split('\n');
  }

  /** Resumes that log with five arguments, after its writer was killed within a fourth line. */
  async function resumeAfterKill(): Promise<number> {
    const lines = await logThreeJobs();
    writeFileSync(logPath(), `${lines.join('\n')}\n4\tdesk\t12`);

    api = new FakeBatchApi();
    api.onSubmit = (job) => job.end();
    const log = resumedLog();
    return batchOf(numbers(5), { joblog: log, width: 1 })
      .run()
      .finally(() => log.close());
  }

  test('--joblog writes a line for each job as GNU parallel does', async () => {
    const [header, , ofSecondJob] = await logThreeJobs();
    expect(header).toBe(
      'Seq\tHost\tStarttime\tJobRuntime\tSend\tReceive\tExitval\tSignal\tCommand',
    );
    expect(ofSecondJob).toMatch(/^2\tdesk\t\d{10}\.\d{3}\t {5}1\.234\t0\t7\t3\t0\twork 2$/);
  });

  test('--resume-failed runs exactly the jobs that have failed or never ran', async () => {
    expect(await resumeAfterKill()).toBe(0);
    expect(api.jobs.map(argOf)).toEqual(['2', '4', '5']);
  });

  const JOB = '01ARZ3NDEKTSV4RRFFQ69G5FAV';
  const PASSED = { state: 'finished', reason: 'exited', return_code: 0 } as const;
  const UNKNOWN = { state: 'finished', reason: 'unknown' } as const;

  /** Logs items that have all got the unknown outcome of one job, as those of a group do. */
  function logUnknown(indexes: readonly (number | undefined)[]): void {
    const log = newLog();
    for (const [at, index] of indexes.entries()) {
      const run = {
        ...runObject({ job_id: JOB, reason: 'unknown' }),
        ...(index !== undefined && { group_index: index }),
      };
      log.append({ seq: at + 1, command: `work ${at + 1}`, startMs: 0, runtimeMs: 0, run });
    }
    log.close();
  }

  async function resume(count: number, options: JobOptions = {}) {
    api.onSubmit = (job) => job.end();
    const joblog = resumedLog();
    const specOf = (words: readonly string[]) => jobSpecOf(words, options, false);
    const code = await batchOf(numbers(count), { joblog, specOf, width: 1 }).run();
    joblog.close();
    return { code, ran: api.jobs.map(argOf) };
  }

  test.each([
    { since: 'has passed', record: PASSED, code: 0, ran: [] },
    { since: 'has failed', record: { ...PASSED, return_code: 1 }, code: 0, ran: ['1'] },
    { since: 'was ended', record: { ...UNKNOWN, reason: 'lost' }, code: 0, ran: ['1'] },
    { since: 'is still unknown', record: UNKNOWN, code: 1, ran: [] },
    { since: 'still runs', record: { state: 'running' }, code: 1, ran: [] },
    { since: 'is forgotten', record: null, code: 1, ran: [] },
  ] as const)('after an unknown item $since, --resume-failed runs $ran', async (row) => {
    logUnknown([undefined]);
    if (row.record !== null) api.records.set(JOB, row.record);
    expect(await resume(1)).toEqual({ code: row.code, ran: row.ran });
  });

  test('with --retry, --resume-failed runs an item that is still unknown', async () => {
    logUnknown([undefined]);
    api.records.set(JOB, UNKNOWN);
    expect(await resume(1, { retry: '1' })).toEqual({ code: 0, ran: ['1'] });
  });

  test('of a group that ended late, --resume-failed runs what failed or never began', async () => {
    logUnknown([0, 1, 2, 3]);
    api.records.set(JOB, { ...PASSED, items_passed: [true, false, true] });
    expect((await resume(4)).ran).toEqual(['2', '4']);
  });

  test.each([
    { remedies: [], times: 0 },
    { remedies: ['its changes are held'], times: 1 },
  ])('--resume-failed itself tells a late result only for its advice: $remedies', async (row) => {
    logUnknown([0, 1]);
    const facts = { items_passed: [true, true], notice_facts: { remedies: row.remedies } };
    api.records.set(JOB, { ...PASSED, ...facts });
    vi.mocked(lateText).mockClear();
    await resume(2);
    expect(lateText).toHaveBeenCalledTimes(row.times);
  });

  test('a late pass stays in the log when its job is forgotten', async () => {
    logUnknown([undefined]);
    api.records.set(JOB, PASSED);
    await resume(1);
    api.records.clear();
    expect(await resume(1)).toEqual({ code: 0, ran: [] });
  });

  test('--resume-failed appends to the whole lines of the log', async () => {
    await resumeAfterKill();
    const lines = readFileSync(logPath(), 'utf8').trimEnd().split('\n').slice(1);
    expect(lines.map((line) => line.split('\t')[0])).toEqual(['1', '2', '3', '2', '4', '5']);
  });

  test.each([
    ['without a newline at its end', (text: string) => text.trimEnd()],
    ['with CRLF', (text: string) => text.replaceAll('\n', '\r\n')],
    ['with a byte-order mark', (text: string) => `\uFEFF${text}`],
    ['with all of that', (text: string) => `\uFEFF${text.replaceAll('\n', '\r\n').trimEnd()}`],
  ])('a log that an editor saved %s can be resumed', async (_, saved) => {
    const first = newLog();
    api.onSubmit = (job) => job.end({ return_code: argOf(job) === '2' ? 3 : 0 });
    await batchOf(numbers(3), { joblog: first, width: 1 }).run();
    first.close();
    writeFileSync(logPath(), saved(readFileSync(logPath(), 'utf8')));
    // The first resumption runs the failed job and the new one, and leaves the second one nothing.
    for (const ran of [['2', '4'], []]) {
      api = new FakeBatchApi();
      api.onSubmit = (job) => job.end();
      const next = resumedLog();
      expect(await batchOf(numbers(4), { joblog: next, width: 1 }).run()).toBe(0);
      next.close();
      expect(api.jobs.map(argOf)).toEqual(ran);
    }
  });

  test.each([
    {
      what: 'other arguments',
      line: 'work {}',
      args: ['a', 'c'],
      says: /job 2 was `work b`.*`work c`.*nothing was run/,
    },
    {
      what: 'another command',
      line: 'play {}',
      args: ['a', 'b'],
      says: /job \d was `work \w`.*`play \w`.*nothing was run/,
    },
  ])('resuming a log with $what is refused before anything runs', async ({ line, args, says }) => {
    const first = newLog();
    api.onSubmit = (job) => job.end();
    await batchOf(['a', 'b'], { joblog: first }).run();
    first.close();
    api = new FakeBatchApi();
    const second = resumedLog();
    const command = new CommandTemplate([line]);
    await expect(batchOf(args, { command, joblog: second }).run()).rejects.toThrow(says);
    second.close();
    expect(api.jobs).toEqual([]);
  });

  test('a file that is no joblog is left as it is', () => {
    writeFileSync(logPath(), 'int main() {}\n');
    expect(() => newLog()).toThrow(/no joblog; nothing was run/);
    expect(readFileSync(logPath(), 'utf8')).toBe('int main() {}\n');
  });
});

describe('a second copy of a straggler', () => {
  async function stragglerBatch(plan: Partial<MapPlan> = {}) {
    let spent = 0;
    vi.spyOn(performance, 'now').mockImplementation(() => spent);
    api.onSubmit = (job) => {
      if (api.jobs.length > 4) return;
      job.run(argOf(job) === '4' ? 'slow' : 'desk');
      if (argOf(job) === '4') void job.stdout('half of ');
      else job.end({ duration_ms: 2000 });
    };
    const done = batchOf(numbers(4), {
      specOf: (words) => jobSpecOf(words, { idempotent: true }, false),
      ...plan,
    }).run();
    while (api.jobs.length < 4 || api.underWay > 1) await new Promise(setImmediate);
    spent = 60_000;
    return done;
  }

  test('a second copy of a straggler, on another node, takes its place if it ends first', async () => {
    const done = stragglerBatch();
    await vi.waitFor(() => expect(api.jobs).toHaveLength(5), { timeout: 60_000 });
    const [slow, copy] = api.jobs.slice(3) as [FakeJob, FakeJob];
    expect(copy.spec.avoid).toEqual([`id-of-${slow.id}`]);
    copy.run('other');
    void copy.stdout('whole');
    copy.end({ duration_ms: 1 });
    expect(await done).toBe(0);
    expect(slow.cancelled).toBe(true);
    expect(printed.stdout).toBe('whole');
    expect(api.jobs).toHaveLength(5);
  });

  test('a second copy of a straggler that cannot run leaves the first one to end', async () => {
    const done = stragglerBatch();
    await vi.waitFor(() => expect(api.jobs).toHaveLength(5), { timeout: 60_000 });
    const [slow, copy] = api.jobs.slice(3) as [FakeJob, FakeJob];
    copy.fail(new MeshError('no_capable_node', 'nowhere else'));
    await new Promise(setImmediate);
    void slow.stdout('it');
    slow.end();
    expect(await done).toBe(0);
    expect(printed.stdout).toBe('half of it');
    expect(api.jobs).toHaveLength(5);
  });
});

describe('a daemon that goes', () => {
  test.each(['lost', 'refused'] as const)(
    '`map` ends with the jobs under way as its failures once its daemon is gone (%s)',
    async (code) => {
      const batch = batchOf(numbers(20));
      const done = batch.run();
      await until('some are under way', () => api.jobs.length === WIDTH);
      api.closed = true;
      for (const job of api.jobs) job.fail(new MeshError(code, 'the daemon went away'));
      expect(await done).toBe(WIDTH);
      expect(api.jobs).toHaveLength(WIDTH);
    },
  );
});
