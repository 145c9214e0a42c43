import { execFileSync, spawn } from 'node:child_process';
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { DEFAULT_TIMEOUTS } from '../../../../src/protocol/timings.ts';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import type {
  KeptAttempt,
  RunHandlers,
  RunnerClient,
} from '../../../../src/processes/runner-client.ts';
import type { RunResult } from '../../../../src/protocol/jobs/jobs.ts';
import { alive, GONE_MS, isAlive, makeDaemon, makeRig, newJob, read, run } from './rig.ts';
import { thorough } from '../../../fixtures/soak.ts';
import { until } from '../../../fixtures/until.ts';

const firstAttemptOf = (job: KeptAttempt['job']) => ({ job, attempt: 1 });
const adopted = (runner: RunnerClient, name: KeptAttempt): Promise<RunResult> =>
  new Promise((onEnded) => {
    const handlers: RunHandlers = { onStarted: () => undefined, onEnded };
    runner.adopt(name, handlers);
  });
const kept = (runner: RunnerClient): KeptAttempt => {
  const [one, ...more] = runner.kept;
  if (one === undefined || more.length > 0)
    throw new Error(`${runner.kept.length} attempts were kept`);
  return one;
};

/** The file is there before its first bytes are. */
function isLogged(home: string, job: string): boolean {
  const folder = path.join(home, 'jobs', `${job}.1`);
  return (
    existsSync(folder) &&
    readdirSync(folder).some((name) => readFileSync(path.join(folder, name)).includes('out\n'))
  );
}

describe('orders that a runner does not understand, as those of a later build', () => {
  async function sendThemWhileCommandRuns() {
    const rig = await makeRig();
    const { runner } = rig;
    const gate = path.join(rig.home, 'go');
    const job = run(runner, `echo out; until [ -e ${gate} ]; do sleep 0.02; done; exit 5`, {
      stdin: true,
    });
    await job.started;

    runner.resize(firstAttemptOf(job.job), { columns: 0, rows: 0 });
    const readEnd = await read(runner, job.job, { offset: -1 }).end;
    const stdinOffset = await new Promise((resolve) =>
      runner.resumeStdin({ job: job.job, attempt: -1 }, runner.mux.nextId(), resolve),
    );
    const refusedRun = await run(runner, 'true', { cwd: '', stdin: true }).result;

    writeFileSync(gate, '');
    const earlierRun = await job.result;
    await rig.close();
    return { readEnd, stdinOffset, refusedRun, earlierRun };
  }
  let answers: Awaited<ReturnType<typeof sendThemWhileCommandRuns>>;
  beforeAll(async () => void (answers = await sendThemWhileCommandRuns()));

  it('a read that the runner does not understand fails', () => {
    expect(answers.readEnd).toMatchObject({ ok: false, kind: 'io' });
  });

  it('stdin is not resumed by an order that the runner does not understand', () => {
    expect(answers.stdinOffset).toBeNull();
  });

  it('a command that the runner does not understand is not run', () => {
    expect(answers.refusedRun).toMatchObject({
      outcome: { kind: 'spawn_failed', message: expect.stringContaining('another version') },
      streams: { stdout: 'ended', stderr: 'ended' },
    });
  });

  it('a command goes on while the runner refuses orders that it does not understand', () => {
    expect(answers.earlierRun).toMatchObject({
      outcome: { kind: 'exited', code: 5 },
      stdout: 'out\n',
    });
  });
});

describe('a runner that outlives its daemon', () => {
  it.runIf(thorough)(
    'a runner that outlives its daemon hands what runs to the next daemon',
    async () => {
      const daemon = await makeDaemon('while ! [ -e go ]; do sleep 0.05; done');
      await until('the tree stands', () => alive(daemon.job).length >= 1);
      await daemon.kill();
      const rig = await makeRig(daemon.home);
      expect(rig.runner.pid).toBe(daemon.runnerPid);
      expect(kept(rig.runner)).toEqual({
        ...firstAttemptOf(daemon.job),
        kind: 'running',
      });
      expect(alive(daemon.job).length).toBeGreaterThan(0);
      const ended = adopted(rig.runner, kept(rig.runner));
      rig.runner.cancel(daemon.job, 1);
      expect((await ended).outcome.kind).toBe('cancelled');
      await rig.close();
      expect(isAlive(daemon.runnerPid)).toBe(false);
    },
  );

  it.runIf(thorough)(
    'a result is told to each new daemon until one acknowledges it, even by a later runner',
    async () => {
      const folder = mkdtempSync(path.join(tmpdir(), 'mw-outliving-'));
      const go = path.join(folder, 'go');
      const line = `echo before; until [ -e ${go} ]; do sleep 0.05; done; echo after; exit 7`;
      const outputBytes = 'before\nafter\n'.length;
      const daemon = await makeDaemon(line, { graceMs: 500, durable: true });
      await daemon.kill();
      const one = await makeRig(daemon.home, {
        patience: { ...DEFAULT_TIMEOUTS, reconnectMs: 500 },
      });
      expect(one.runner.pid).toBe(daemon.runnerPid);
      expect(kept(one.runner)).toMatchObject({ kind: 'running' });
      one.runner.release();
      writeFileSync(go, '');
      await until('the command has ended', () => alive(daemon.job).length === 0, GONE_MS);
      // On a slow machine this is another already, which has the result from the first one's
      // journal.
      const second = await one.start();
      expect((await adopted(second, kept(second))).outcome).toEqual({ kind: 'exited', code: 7 });
      second.release();
      await until('the runner has ended', () => !isAlive(second.pid), GONE_MS);
      const rig = await makeRig(daemon.home);
      const next = rig.runner;
      expect(next.pid).not.toBe(second.pid);
      expect(kept(next)).toMatchObject({
        kind: 'ended',
        result: { outcome: { kind: 'exited', code: 7 }, stdout_bytes: outputBytes },
      });
      const output = read(next, daemon.job);
      expect(await output.end).toMatchObject({
        ok: true,
        from: 0,
        next_offset: outputBytes,
        ended: true,
      });
      expect(output.bytes().toString()).toBe('before\nafter\n');
      next.acknowledge(firstAttemptOf(daemon.job));
      next.release();
      const last = await rig.start();
      expect(last.pid).toBe(next.pid);
      expect(last.kept).toEqual([]);
      expect(await read(last, daemon.job).end).toMatchObject({
        ok: true,
        next_offset: outputBytes,
      });
      await rig.close();
      rmSync(folder, { recursive: true, force: true });
    },
  );

  it.runIf(thorough)(
    'a runner that outlives its daemon goes on byte-exactly for a reader that comes back over another connection',
    async () => {
      const rig = await makeRig();
      const job = newJob();
      run(rig.runner, 'seq 1 2000000; echo e >&2; exit 3', {
        job,
        stdout_stream: null,
        stderr_stream: null,
      });
      let { runner } = rig;
      let all = Buffer.alloc(0);
      let ended: Promise<RunResult> | null = null;
      for (let round = 1; ; round++) {
        const stopAfter = round <= 5 ? 1_500_000 : Number.POSITIVE_INFINITY;
        const reading = read(runner, job, { holds: true, offset: all.byteLength, stopAfter });
        if (round > 5) await reading.end;
        else await until('enough came', () => reading.bytes().byteLength >= 1_500_000);
        all = Buffer.concat([all, reading.bytes()]);
        if (round > 5) break;
        runner.release();
        runner = await rig.start();
        expect(runner.pid).toBe(rig.runner.pid);
        ended = adopted(runner, kept(runner));
      }
      expect(all.equals(execFileSync('seq', ['1', '2000000'], { maxBuffer: Infinity }))).toBe(true);
      expect(await ended).toMatchObject({
        outcome: { kind: 'exited', code: 3 },
        truncated: false,
        stderr_bytes: 2,
      });
      await rig.close();
    },
  );

  it.runIf(thorough)(
    'if runner and daemon are killed together, the next runner reports what they left with an unknown outcome',
    async () => {
      const daemon = await makeDaemon('echo out; setsid sleep 98765 & wait');
      await until('the tree stands', () => alive(daemon.job).length >= 2);
      await until('its output is in the log', () => isLogged(daemon.home, daemon.job));
      process.kill(daemon.runnerPid, 'SIGSTOP');
      await daemon.kill();
      process.kill(daemon.runnerPid, 'SIGKILL');
      await until('it is gone', () => !isAlive(daemon.runnerPid), GONE_MS);
      const rig = await makeRig(daemon.home);
      const attempt = kept(rig.runner);
      const result = attempt.kind === 'ended' ? attempt.result : await adopted(rig.runner, attempt);
      expect(result).toMatchObject({ outcome: { kind: 'unknown' }, stdout_bytes: 4 });
      expect(alive(daemon.job)).toEqual([]);
      const output = read(rig.runner, daemon.job);
      await output.end;
      expect(output.bytes().toString()).toBe('out\n');
      await rig.close();
    },
  );

  it.runIf(thorough)(
    'a runner that was stopped by SIGSTOP still hands its attempt to the next daemon',
    async () => {
      const daemon = await makeDaemon('sleep 98765 & wait');
      await until('the tree stands', () => alive(daemon.job).length >= 2);
      await daemon.kill();
      process.kill(daemon.runnerPid, 'SIGSTOP');
      const rig = await makeRig(daemon.home);
      expect(rig.runner.pid).toBe(daemon.runnerPid);
      expect(kept(rig.runner).kind).toBe('running');
      await rig.close();
      expect(alive(daemon.job)).toEqual([]);
    },
  );

  it.runIf(thorough)(
    'the next daemon ends a runner that does not answer, and its attempts with it',
    async () => {
      const daemon = await makeDaemon('sleep 98765 & wait');
      await until('the tree stands', () => alive(daemon.job).length >= 2);
      await daemon.kill();
      const socket = path.join(daemon.home, 'runner.sock');
      await until('it listens again', () => existsSync(socket));
      rmSync(socket);
      // Told to go on, it stops again before anybody asks it to end.
      const stopping = spawn('sh', ['-c', `while kill -STOP ${daemon.runnerPid}; do :; done`], {
        stdio: 'ignore',
      });
      const rig = await makeRig(daemon.home);
      expect(rig.runner.pid).not.toBe(daemon.runnerPid);
      await until('nothing is left to stop', () => stopping.exitCode !== null, GONE_MS);
      const attempt = kept(rig.runner);
      const result = attempt.kind === 'ended' ? attempt.result : await adopted(rig.runner, attempt);
      expect(result.outcome.kind).toBe('unknown');
      await until('the tree is gone', () => alive(daemon.job).length === 0, GONE_MS);
      expect(readFileSync(path.join(daemon.home, 'runner.lock'), 'utf8')).toMatch(
        new RegExp(`^${rig.runner.pid} `),
      );
      await rig.close();
    },
  );

  it('an attempt that runs already is refused a second start, and goes on', async () => {
    const rig = await makeRig();
    const job = newJob();
    const go = path.join(rig.home, 'go');
    const one = run(rig.runner, `echo once; until [ -e ${go} ]; do sleep 0.02; done`, { job });
    await one.started;
    expect((await run(rig.runner, 'echo twice', { job }).result).outcome).toMatchObject({
      kind: 'spawn_failed',
    });
    writeFileSync(go, '');
    expect(await one.result).toMatchObject({
      stdout: 'once\n',
      outcome: { kind: 'exited', code: 0 },
    });
    await rig.close();
  });
});
