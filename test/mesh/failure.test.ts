import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { jobSpec, runJob, submit } from '../fixtures/job-rig.ts';
import { NEW_SESSION } from '../fixtures/new-session.ts';
import { daemonPid, logOf, rowOf, runnerPid } from '../fixtures/node-probes.ts';
import { processesNamed, sleepWords, TestMesh, type TestNode } from '../fixtures/nodes.ts';
import { lineSpec } from '../fixtures/plain-spec.ts';
import { until, WAIT_MS_MAX } from '../fixtures/until.ts';

const FREEZE_MS = 8_000;
const EXIT_MESHWORK = 125;

let mesh: TestMesh;
const node = (name: string): TestNode => mesh.node(name);
/**
 * A command with a child in its process group and one that has left it, all with a mark of their
 * own. It says `up`.
 */
function commandWithChildren(): { readonly mark: string; readonly command: string } {
  const mark = sleepWords();
  return { mark, command: `${NEW_SESSION} ${mark} & ${mark} & echo up; wait` };
}
/** Waits for `up`, and for both sleeps, so that what is gone later was there. */
async function runs(mark: string, out: () => string): Promise<void> {
  const sleeps = () => processesNamed(mark).filter(({ args }) => args === mark).length === 2;
  await until('the command runs', () => out().includes('up') && sleeps(), WAIT_MS_MAX);
}
const processesGone = async (mark: string, timeoutMs = WAIT_MS_MAX): Promise<void> => {
  await until(
    `the processes of ${mark} are gone`,
    () => processesNamed(mark).length === 0,
    timeoutMs,
  );
};
/**
 * The command goes on without its daemon; the next one hears from the origin that nobody waits for
 * it any more.
 */
async function endedOnceBack(of: TestNode, mark: string): Promise<void> {
  expect(processesNamed(mark)).not.toEqual([]);
  await of.begin();
  await mesh.whole();
  await processesGone(mark);
}
/** An executor waits 60 s for an origin that is gone: it may be back and go on with its job. */
const ORIGIN_AWAY_MS_MAX = 80_000;

beforeAll(async () => {
  mesh = await TestMesh.start(['a', 'b', 'c']);
});
afterAll(() => mesh.stop());

describe('a node that dies', () => {
  it('a node that dies gets no job until it is back', async () => {
    const a = node('a');
    const b = node('b');
    const c = node('c');
    await c.crash();
    // One that looks away for long may miss the one and see the other.
    const isSuspect = (of: TestNode) => async () =>
      /suspect|dead/.test((await rowOf(of, c))?.state ?? '');
    await Promise.all(
      [a, b].map((of) => until(`${of.name} suspects c`, isSuspect(of), WAIT_MS_MAX)),
    );
    const ends = await Promise.all(Array.from({ length: 12 }, () => runJob(a, lineSpec('true'))));
    expect(ends.map(({ reason }) => reason)).toEqual(ends.map(() => 'exited'));
    expect(ends.map(({ executed_on: on }) => on)).not.toContain('c');
    const named = await runJob(a, jobSpec('true', 'c'));
    expect(named.reason).toBe('refused');
    const isDead = (of: TestNode) => async () => (await rowOf(of, c))?.state === 'dead';
    await Promise.all(
      [a, b].map((of) => until(`${of.name} holds c dead`, isDead(of), WAIT_MS_MAX)),
    );
    await c.begin();
    await mesh.whole();
    expect((await runJob(b, jobSpec('true', 'c'))).executed_on).toBe('c');
  });
});

describe('a member that was silent since this node started', () => {
  it('a member that was silent since this node started counts as unreachable until it is back', async () => {
    const a = node('a');
    const b = node('b');
    const c = node('c');
    await c.crash();
    // Both forget what they held of it, so that nobody tells them.
    await Promise.all([a, b].map((of) => of.crash()));
    await a.begin();
    const named = await runJob(a, jobSpec('true', 'c'));
    expect(named).toMatchObject({ reason: 'refused', error: { code: 'node_unreachable' } });
    expect(named.error?.message).toContain('c: is known, but nothing was heard of it');
    expect(await runJob(a, lineSpec('true'))).toMatchObject({ reason: 'exited', executed_on: 'a' });
    await Promise.all([b, c].map((of) => of.begin()));
    await mesh.whole();
    expect((await runJob(a, jobSpec('true', 'c'))).executed_on).toBe('c');
  });
});

describe('a node that froze', () => {
  it('a node that froze comes back without accusing anybody', async () => {
    const a = node('a');
    const c = node('c');
    const frozen = performance.now();
    process.kill(daemonPid(c), 'SIGSTOP');
    let linesBefore = 0;
    try {
      await until(
        'a suspects c',
        async () => /suspect|dead/.test((await rowOf(a, c))?.state ?? ''),
        WAIT_MS_MAX,
      );
      await until(
        'the freeze has lasted',
        () => performance.now() - frozen >= FREEZE_MS,
        FREEZE_MS,
      );
      linesBefore = logOf(c).split('\n').length;
    } finally {
      process.kill(daemonPid(c), 'SIGCONT');
    }
    await mesh.whole();
    const accused = logOf(c)
      .split('\n')
      .slice(linesBefore - 1)
      .filter((line) => /"state":"(suspect|dead)"/.test(line));
    expect(accused).toEqual([]);
    expect((await runJob(a, jobSpec('true', 'c'))).reason).toBe('exited');
  });
});

describe('what runs when something dies', () => {
  it("a run exits with 125 if the executor's daemon dies, and the next daemon ends the command", async () => {
    const a = node('a');
    const b = node('b');
    const { mark, command } = commandWithChildren();
    const cli = a.start(['run', '--on', 'b', '--', command], { cwd: '/', input: 'pipe' });
    await runs(mark, () => cli.stdoutSoFar().toString());
    await b.crash();
    const { code, stderr } = await cli.done;
    expect(code).toBe(EXIT_MESHWORK);
    expect(stderr.toString()).toMatch(/unknown/);
    await endedOnceBack(b, mark);
  });

  it("the result is unknown, and claims nothing, if the executor's daemon dies", async () => {
    const a = node('a');
    const b = node('b');
    const { mark, command } = commandWithChildren();
    const job = await submit(a, jobSpec(command, 'b'));
    await runs(mark, job.out);
    await b.crash();
    const end = await job.ended;
    expect(end).toMatchObject({
      reason: 'unknown',
      return_code: null,
      success: false,
      attempts: 1,
    });
    expect(end.error?.code).toBe('unknown_outcome');
    await endedOnceBack(b, mark);
  });

  it("the executor ends a job's processes after a while if the origin's daemon and client die", async () => {
    const a = node('a');
    const b = node('b');
    const { mark, command } = commandWithChildren();
    const job = await submit(a, jobSpec(command, 'b'));
    const lost = expect(job.ended).rejects.toThrow(/lost/);
    await runs(mark, job.out);
    // In one turn, so that the daemon has no time to end the job of a client that is gone.
    job.disconnect();
    await a.crash();
    await lost;
    await a.begin();
    await processesGone(mark, ORIGIN_AWAY_MS_MAX);
    await until(
      'its slot is free',
      async () => {
        const own = await rowOf(b, b);
        return own?.jobs_running === 0;
      },
      WAIT_MS_MAX,
    );
    await mesh.whole();
  });

  it('a node gives up the jobs of a runner that has died, and goes on with a new runner', async () => {
    const a = node('a');
    const b = node('b');
    const { mark, command } = commandWithChildren();
    const job = await submit(a, jobSpec(command, 'b'));
    await runs(mark, job.out);
    const runner = runnerPid(b);
    expect(runner).not.toBeNull();
    process.kill(runner ?? 0, 'SIGKILL');
    expect(await job.ended).toMatchObject({ reason: 'unknown', success: false });
    await processesGone(mark);
    const next = await until(
      'the next job works',
      async () => {
        const end = await runJob(a, jobSpec('echo again', 'b'));
        return end.reason === 'exited' ? end : undefined;
      },
      WAIT_MS_MAX,
    );
    expect(next).toMatchObject({ out: 'again\n', return_code: 0, executed_on: 'b' });
    expect(runnerPid(b)).not.toBe(runner);
  });

  it.each([
    { where: 'here', on: 'a' },
    { where: 'on a peer', on: 'b' },
  ])('the processes of a job that runs $where end if the CLI dies', async ({ on }) => {
    const { mark, command } = commandWithChildren();
    const cli = node('a').start(['run', '--on', on, '--', command], { cwd: '/', input: 'pipe' });
    await runs(mark, () => cli.stdoutSoFar().toString());

    cli.child.kill('SIGKILL');

    await processesGone(mark);
  });
});
