import { createHash } from 'node:crypto';
import { existsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import {
  background,
  finished,
  GatedCommand,
  jobSpec,
  numberedLines,
  readLog,
} from '../fixtures/job-rig.ts';
import { processesNamed, TestMesh, type TestNode } from '../fixtures/nodes.ts';
import { sharedRun } from '../fixtures/shared-run.ts';
import { until, WAIT_MS_MAX } from '../fixtures/until.ts';

const END_MS_MAX = 60_000;
const LINES = 200_000;
const ALL = Array.from({ length: LINES }, (_, i) => `${i + 1}\n`).join('');

let mesh: TestMesh;

beforeAll(async () => {
  mesh = await TestMesh.start(['a', 'b', 'c']);
});
afterAll(() => mesh.stop());

const node = (name: string): TestNode => mesh.node(name);

describe('output of a job that ran on b for a', () => {
  it("each of three nodes reads the tail of a job's output from an offset, during and after the run", async () => {
    const a = node('a');
    const gate = join(mesh.root, 'logs-gate');
    const half = LINES / 2;
    const line = `seq 1 ${half}; echo half >&2; while [ ! -e ${gate} ]; do sleep 0.05; done; seq ${half + 1} ${LINES}; exit 5`;
    const job = await background(a, jobSpec(line, 'b'));
    const first = numberedLines(half);

    // Until half of it is there, this offset is refused.
    await expect.poll(() => readLog(a, job, { offset: first.bytes - 1 })).toHaveLength(1);
    const offsets = [0, 1, 4095, 65_536, Math.floor(first.bytes / 3), first.bytes];
    for (const asked of mesh.nodes) {
      for (const offset of offsets) {
        const text = await readLog(asked, job, { offset });
        expect(
          text === ALL.slice(offset, first.bytes),
          `during, at ${asked.name} from ${offset}`,
        ).toBe(true);
      }
    }
    const followed = mesh.nodes.map((asked) => readLog(asked, job, { offset: 1000, follow: true }));
    writeFileSync(gate, '');
    for (const [index, text] of (await Promise.all(followed)).entries()) {
      expect(text === ALL.slice(1000), `followed at node ${index}: ${text.length} bytes`).toBe(
        true,
      );
    }
    const record = await finished(a, job, END_MS_MAX);
    expect(record).toMatchObject({
      reason: 'exited',
      return_code: 5,
      stdout_bytes: ALL.length,
      stderr_bytes: 'half\n'.length,
    });
    for (const asked of mesh.nodes) {
      for (const offset of [...offsets, ALL.length - 1, ALL.length]) {
        const text = await readLog(asked, job, { offset });
        expect(text === ALL.slice(offset), `after, at ${asked.name} from ${offset}`).toBe(true);
      }
      expect(await readLog(asked, job, { stream: 'stderr' })).toBe('half\n');
    }
  });

  it('the fixture `numberedLines` gives the digest of the lines that `seq` writes', () => {
    const digest = createHash('sha256').update(ALL).digest('hex');
    expect(numberedLines(LINES).digest).toBe(digest);
  });

  it.each([
    { offset: -1, why: /negative/ },
    // The refusal names the length of the output.
    { offset: 1_000_000, why: /\b6\b/ },
  ])('an offset of $offset is refused with the reason', async ({ offset, why }) => {
    const a = node('a');
    const c = node('c');
    const job = await background(a, jobSpec('echo hello', 'b'));
    await finished(a, job, END_MS_MAX);
    for (const asked of [a, c]) {
      await expect(readLog(asked, job, { offset })).rejects.toMatchObject({
        code: 'offset_out_of_range',
      });
      await expect(readLog(asked, job, { offset })).rejects.toThrow(why);
    }
  });
});

describe('cancel from a third node', () => {
  const cancelledJob = sharedRun(async () => {
    const a = node('a');
    const c = node('c');
    const command = new GatedCommand(mesh.root);
    const job = await background(a, jobSpec(command.line(0), 'b'));
    await command.started();
    await c.call('cancel', { job });
    return { job, command };
  });

  it('a cancel from a third node ends all processes of the job', async () => {
    const { job, command } = await cancelledJob();

    await command.gone(WAIT_MS_MAX);
    expect(await finished(node('c'), job, END_MS_MAX)).toMatchObject({ reason: 'cancelled' });
  });

  it('a second cancel from a third node is told that the job has finished', async () => {
    const { job } = await cancelledJob();
    await finished(node('c'), job, END_MS_MAX);

    await expect(node('c').call('cancel', { job })).rejects.toMatchObject({
      code: 'job_finished',
    });
  });

  it('a cancel from a third node ends a command that ignores TERM', async () => {
    const a = node('a');
    const c = node('c');
    const stubborn = join(mesh.root, 'stubborn');
    const job = await background(
      a,
      jobSpec(`trap '' TERM; touch ${stubborn}; while :; do sleep 0.2; done`, 'b'),
    );
    await until('it runs', () => existsSync(stubborn));
    await c.call('cancel', { job });
    expect(await finished(c, job, END_MS_MAX)).toMatchObject({ reason: 'cancelled' });
    await until('nothing of it is left', () => processesNamed(stubborn).length === 0, WAIT_MS_MAX);
  });
});

describe('ids', () => {
  it('unknown ids are told apart from ambiguous beginnings', async () => {
    const a = node('a');
    const c = node('c');
    const jobs = await Promise.all([0, 1].map(() => background(a, jobSpec('true', 'b'))));
    await Promise.all(jobs.map((job) => finished(a, job, END_MS_MAX)));
    const [one = '', other = ''] = jobs;
    // Ids begin with the time, so those of one second begin alike.
    const common = [...one].findIndex((char, at) => char !== other[at]);
    expect(common).toBeGreaterThanOrEqual(4);
    const ambiguous = c.call('job', { job: one.slice(0, common) });
    await expect(ambiguous).rejects.toMatchObject({ code: 'job_ambiguous' });
    const unknown = c.call('job', { job: '7ZZZZZZZZZZZZZZZZZZZZZZZZZ' });
    await expect(unknown).rejects.toMatchObject({ code: 'job_unknown' });
    expect(await c.call('job', { job: one })).toMatchObject({
      job: one,
      state: 'finished',
    });
  });
});
