import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import {
  background,
  finished,
  GatedCommand,
  jobSpec,
  readLog,
  submit,
} from '../fixtures/job-rig.ts';
import { rowOf, runnerPid } from '../fixtures/node-probes.ts';
import { PATIENT, TestMesh, type TestNode } from '../fixtures/nodes.ts';
import { until, WAIT_MS_MAX } from '../fixtures/until.ts';

const END_MS_MAX = 60_000;

/** Only nodes that say so of themselves take it. */
const AWAY = {
  os: null,
  arch: null,
  capabilities: ['label:role=away'],
  cpus: null,
  memory_bytes: null,
};

let mesh: TestMesh;
const node = (name: string): TestNode => mesh.node(name);

beforeAll(async () => {
  // Jobs that are to survive come from `a`, and those that are to be given up from `c`.
  mesh = await TestMesh.start(['a', 'b', 'c'], { env: { a: PATIENT } });
});
afterAll(() => mesh.stop());

/** SIGKILL of the daemon and of its runner, whichever comes first. */
async function killWithRunner(victim: TestNode): Promise<void> {
  const runner = runnerPid(victim);
  if (runner === null) throw new Error('no runner');
  const killed = victim.crash();
  process.kill(runner, 'SIGKILL');
  await killed;
}

async function backUp(victim: TestNode): Promise<void> {
  await victim.begin();
  await mesh.whole();
}

describe("the origin's daemon is killed during a background job", () => {
  it.each([
    { where: 'at its origin', on: 'a' },
    { where: 'on a peer', on: 'b' },
  ])(
    "a background job $where outlives its origin's daemon, and the next one tells status, output and exit code",
    async ({ on }) => {
      const a = node('a');
      const c = node('c');
      const command = new GatedCommand(mesh.root);
      const job = await background(a, jobSpec(command.line(7), on));
      await command.started();
      await a.crash();
      command.open();
      await command.done();
      await backUp(a);
      expect(await finished(a, job, END_MS_MAX)).toMatchObject({
        reason: 'exited',
        return_code: 7,
        attempts: 1,
      });
      for (const asked of [a, c]) expect(await readLog(asked, job)).toBe('one\ntwo\n');
      expect(command.runs).toBe(1);
    },
  );

  it('a background job that ends after the restart of a killed origin is reported whole', async () => {
    const a = node('a');
    const b = node('b');
    const command = new GatedCommand(mesh.root);
    const job = await background(a, jobSpec(command.line(3), 'b'));
    await command.started();
    await a.crash();
    await backUp(a);
    // Where the origin died before it was told of the start, it asks first.
    const view = () => a.call('job', { job });
    await until('it is known to run', async () => (await view()).state === 'running');
    expect(await view()).toMatchObject({ executed_on: 'b' });
    const followed = readLog(b, job, { follow: true });
    command.open();
    expect(await finished(a, job, END_MS_MAX)).toMatchObject({ reason: 'exited', return_code: 3 });
    expect(await followed).toBe('one\ntwo\n');
    expect(command.runs).toBe(1);
  });
});

describe("the executor's daemon is killed", () => {
  it("a background job outlives its executor's daemon, and its end and output are there after the restart", async () => {
    const a = node('a');
    const b = node('b');
    const c = node('c');
    const command = new GatedCommand(mesh.root);
    const job = await background(a, jobSpec(command.line(9), 'b'));
    await command.started();
    await b.crash();
    command.open();
    await command.done();
    await backUp(b);
    expect(await finished(a, job, END_MS_MAX)).toMatchObject({ reason: 'exited', return_code: 9 });
    for (const asked of [a, b, c]) expect(await readLog(asked, job)).toBe('one\ntwo\n');
    expect(command.runs).toBe(1);
    await until('its slot is free', async () => (await rowOf(b, b))?.jobs_running === 0);
  });

  it("the reader of a foreground job gets every byte once, and the exit code, if the executor's daemon is killed", async () => {
    const a = node('a');
    const b = node('b');
    const command = new GatedCommand(mesh.root);
    const job = await submit(a, jobSpec(command.line(4), 'b'));
    await until('the first line', () => job.out() === 'one\n');
    await b.crash();
    command.open();
    await backUp(b);
    expect(await job.ended).toMatchObject({
      reason: 'exited',
      return_code: 4,
      attempts: 1,
    });
    expect(job.out()).toBe('one\ntwo\n');
    expect(command.runs).toBe(1);
  });
});

describe("the executor's daemon and runner are killed", () => {
  it("if the executor's daemon and runner are killed, the outcome is unknown, and nothing is left once they are back", async () => {
    const b = node('b');
    const c = node('c');
    const command = new GatedCommand(mesh.root);
    const job = await background(c, jobSpec(command.line(0), 'b'));
    await command.started();
    await killWithRunner(b);
    expect(await finished(c, job, END_MS_MAX)).toMatchObject({
      reason: 'unknown',
      return_code: null,
    });
    await backUp(b);
    await command.gone(WAIT_MS_MAX);
    expect(command.runs).toBe(1);
    await until('its slot is free', async () => (await rowOf(b, b))?.jobs_running === 0);
  });

  it("a job with --retry 1 runs once more elsewhere if its executor's daemon and runner are killed", async () => {
    const b = node('b');
    const c = node('c');
    const command = new GatedCommand(mesh.root);
    const spec = jobSpec(command.line(0), 'b', {
      retries: 1,
      target: { kind: 'any' },
      requires: AWAY,
    });
    b.setFacts({ labels: { role: 'away' } });
    await until(
      'c knows the label',
      async () => (await rowOf(c, b))?.capabilities.includes('label:role=away') ?? false,
    );
    const job = await background(c, spec);
    await command.started();
    node('a').setFacts({ labels: { role: 'away' } });
    await killWithRunner(b);
    // That b is dead, and that nobody listens there, takes its time.
    await command.started(2, END_MS_MAX);
    command.open();
    expect(await finished(c, job, END_MS_MAX)).toMatchObject({
      reason: 'exited',
      return_code: 0,
      executed_on: 'a',
      attempts: 2,
    });
    expect(await readLog(c, job)).toBe('one\ntwo\n');
    await backUp(b);
    await command.gone(WAIT_MS_MAX);
    expect(command.runs).toBe(2);
  });
});
