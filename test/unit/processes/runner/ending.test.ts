import { spawn } from 'node:child_process';
import {
  existsSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { AHEAD_BYTES_MAX } from '../../../../src/processes/runner/attempt-output.ts';
import { STREAM_WINDOW_BYTES } from '../../../../src/protocol/streams/stream-mux.ts';
import { takePidLock } from '../../../../src/platform/storage/process-lock.ts';
import { startRunner } from '../../../../src/processes/runner-start.ts';
import { silentLogger } from '../../../../src/util/log.ts';
import {
  alive,
  GONE_MS,
  isAlive,
  makeDaemon,
  makeRig,
  newJob,
  type Ran,
  type Rig,
  run,
  type Run,
} from './rig.ts';
import { thorough } from '../../../fixtures/soak.ts';
import { until } from '../../../fixtures/until.ts';

const START = { logPath: '/dev/null', log: silentLogger, logBytesMax: 1024 * 1024 };

let rig: Rig;
let folder: string;
beforeAll(async () => {
  rig = await makeRig();
  folder = mkdtempSync(path.join(tmpdir(), 'mw-ending-'));
});
afterAll(async () => {
  await rig.close();
  rmSync(folder, { recursive: true, force: true });
});

/** Each says `ready` once its tree stands. */
const TREES: readonly [string, string][] = [
  ['a child in the background', 'sleep 98765 & echo ready; wait'],
  ['children of children', '(sleep 98765 & bash -c "sleep 98765 & echo ready; wait") & wait'],
  ['a new session', 'setsid sleep 98765 & setsid bash -c "sleep 98765 & echo ready; wait"'],
  [
    'a double fork',
    '(setsid bash -c "(sleep 98765 &) ; echo ready; exec sleep 98765" &) ; sleep 98765',
  ],
  ['nohup', 'nohup sleep 98765 >/dev/null 2>&1 & disown; echo ready; sleep 98765'],
  ['a stopped process', 'sleep 98765 & kill -STOP $!; echo ready; wait'],
  ['one without its environment', 'env -i setsid sleep 98765 & echo ready; wait'],
];
/** These need KILL, so they take 5 s each: run together. */
const STUBBORN: readonly [string, string][] = [
  ['TERM ignored', `trap '' TERM; sleep 98765 & echo ready; while :; do sleep 98765; done`],
  [
    'TERM ignored in a session of its own',
    `setsid bash -c "trap '' TERM; echo ready; while :; do sleep 9; done" & wait`,
  ],
  [
    'one that respawns',
    `trap '' TERM HUP; f() { while :; do sleep 0.2; done; }; f & f & echo ready; wait; wait; f`,
  ],
];

async function standing(job: Run, output: () => string): Promise<number[]> {
  await until('the tree stands', () => output().includes('ready'));
  // A process shows no environment while it is in `exec`, so one look may find none.
  let pids: number[] = [];
  await until('its processes are seen', () => (pids = alive(job.job)).length > 0);
  return pids;
}

function start(
  line: string,
  { timeout_ms = null }: { timeout_ms?: number | null } = {},
): { job: Run; output: () => string } {
  let output = '';
  const job = run(rig.runner, line, { timeout_ms, onStdout: (text) => (output += text) });
  return { job, output: () => output };
}

describe('a cancelled command leaves nothing', () => {
  it.each(TREES)('a cancelled command leaves nothing: %s', async (_, line) => {
    const { job, output } = start(line);
    const pids = await standing(job, output);
    job.cancel();
    const result = await job.result;
    expect(result.outcome.kind).toBe('cancelled');
    expect(result.left_running).toBe(0);
    expect(alive(job.job)).toEqual([]);
    expect(pids.filter(isAlive)).toEqual([]);
  });

  it.runIf(thorough)(
    'a cancelled command that ignores TERM is killed, but not before 5 s have passed',
    async () => {
      await Promise.all(
        STUBBORN.map(async ([, line]) => {
          const { job, output } = start(line);
          const pids = await standing(job, output);
          const startMs = performance.now();
          job.cancel();
          job.cancel();
          await until('the tree is gone', () => !pids.some(isAlive), GONE_MS);
          const result = await job.result;
          expect(performance.now() - startMs).toBeGreaterThan(4900);
          expect(result.outcome.kind).toBe('cancelled');
          expect(alive(job.job)).toEqual([]);
          expect(pids.filter(isAlive)).toEqual([]);
        }),
      );
    },
  );

  it('a cancelled command that handles TERM keeps its own exit code and its last output', async () => {
    const { job, output } = start('trap "echo bye; exit 7" TERM; echo ready; sleep 98765 & wait');
    await standing(job, output);
    job.cancel();
    expect(await job.result).toMatchObject({
      outcome: { kind: 'cancelled', code: 7, signal: null },
      stdout: 'ready\nbye\n',
    });
  });

  it('a command that is cancelled before it has a process leaves nothing', async () => {
    const job = run(rig.runner, 'sleep 98765');
    job.cancel();
    expect((await job.result).outcome.kind).toBe('cancelled');
    expect(alive(job.job)).toEqual([]);
  });

  it('the runner goes on serving after the cancellation of a command that has ended', async () => {
    const job = run(rig.runner, 'true');
    await job.result;
    job.cancel();
    expect(await run(rig.runner, 'echo still').result).toMatchObject({ stdout: 'still\n' });
  });

  it('a cancelled storm of forks leaves nothing', async () => {
    const storm = `f() { n=0; while [ $n -lt 60 ]; do sleep 98765 & n=$((n+1)); done; echo ready; while :; do setsid sleep 98765 & sleep 0.02; done; }; f`;
    const { job, output } = start(storm);
    await standing(job, output);
    job.cancel();
    await job.result;
    expect(alive(job.job)).toEqual([]);
  });
});

describe('a time limit', () => {
  it('a time limit ends the tree and is the reason', async () => {
    const { job } = start('sleep 98765 & wait', { timeout_ms: 300 });
    const result = await job.result;
    expect(result.outcome).toEqual({ kind: 'timeout', code: null, signal: 'SIGTERM' });
    expect(result.duration_ms).toBeGreaterThanOrEqual(299);
    expect(alive(job.job)).toEqual([]);
  });

  it('a command that is cancelled after its time limit has struck ends as a timeout', async () => {
    const go = path.join(folder, 'go');
    const { job, output } = start(
      `trap "echo told" TERM; until [ -e ${go} ]; do sleep 0.05; done`,
      { timeout_ms: 1000 },
    );
    let isOver = false;
    void job.ended.then(() => (isOver = true));
    // If the limit strikes before the shell has set its trap, the shell ends without saying `told`.
    // The time limit is the first cause then, too.
    await until('its time limit strikes', () => isOver || output().includes('told'));
    job.cancel();
    writeFileSync(go, '');
    expect((await job.result).outcome.kind).toBe('timeout');
  });

  it('a command that ends within its time limit has its own outcome', async () => {
    const { job } = start('echo ready', { timeout_ms: 60_000 });
    expect((await job.result).outcome).toEqual({ kind: 'exited', code: 0 });
  });
});

function logBytes({ job }: Run): number {
  const log = path.join(rig.home, 'jobs', `${job}.1`);
  return readdirSync(log).reduce((sum, name) => sum + statSync(path.join(log, name)).size, 0);
}

describe('what a command leaves running', () => {
  it.each([
    ['sleep 98765 &', 1],
    ['sleep 98765 & sleep 98765 & exit 4', 2],
    ['setsid sleep 98765 & exit 0', 1],
    ['(setsid sleep 98765 >/dev/null 2>&1 &); exit 0', 1],
    ["sh -c 'sleep 98765; :' org.gradle.launcher.daemon.bootstrap.GradleDaemon &", 0],
    ['SCCACHE_START_SERVER=1 setsid sleep 98765 & sleep 98765 &', 1],
  ])('what `%s` leaves running is ended, and counted as %i', async (line, count) => {
    const job = run(rig.runner, line);
    const result = await job.result;
    expect(result.outcome.kind).toBe('exited');
    expect(result.left_running).toBe(count);
    expect(alive(job.job)).toEqual([]);
  });

  it.runIf(thorough)(
    'what a command leaves running may finish by itself if it is quick',
    async () => {
      // It notices when the runner has seen the command's exit, and has little to do from then on.
      const job = run(
        rig.runner,
        '(while kill -0 $$; do :; done 2>/dev/null; echo late) & echo early',
      );
      expect(await job.result).toMatchObject({ stdout: 'early\nlate\n', left_running: 0 });
    },
  );

  it.runIf(thorough && process.platform === 'linux')(
    'what a command leaves running may finish what it computes from a pipe, although it is silent for a second',
    async () => {
      const job = run(
        rig.runner,
        `echo x > >(perl -e '1 until time > $^T + 1; print "sorted\\n"')`,
      );
      expect(await job.result).toMatchObject({
        stdout: 'sorted\n',
        left_running: 0,
        outcome: { code: 0 },
      });
    },
  );

  it.runIf(thorough)('what a command leaves running may finish as long as it writes', async () => {
    const job = run(
      rig.runner,
      'exec > >(while read line; do sleep .05; echo "$line"; done); seq 1 40',
    );
    const lines = Array.from({ length: 40 }, (_, index) => `${index + 1}\n`);
    expect(await job.result).toMatchObject({
      stdout: lines.join(''),
      left_running: 0,
      outcome: { code: 0 },
    });
  });

  it.runIf(thorough)(
    'what a command leaves running ends where it would write for ever, by its time limit',
    async () => {
      const endless = '(while echo x; do sleep .02; done) & exit 3';
      const limited = run(rig.runner, endless, { timeout_ms: 700 });
      expect(await limited.result).toMatchObject({
        outcome: { kind: 'exited', code: 3 },
        left_running: expect.anything(),
      });
      expect(alive(limited.job)).toEqual([]);
    },
  );

  it('what a command leaves running ends where it would write for ever, by a cancellation', async () => {
    // A writer that its reader holds back counts as writing, however long the machine stands still.
    const cancelled = run(rig.runner, 'yes & read line; exit 3', { stdin: true, stalled: true });
    const shell = await cancelled.started;
    await expect
      .poll(() => logBytes(cancelled))
      .toBeGreaterThan(STREAM_WINDOW_BYTES + AHEAD_BYTES_MAX);
    cancelled.stdin?.end();
    await expect.poll(() => existsSync(`/proc/${shell}`)).toBe(false);
    cancelled.cancel();
    expect(await cancelled.result).toMatchObject({ outcome: { kind: 'cancelled', code: 3 } });
    expect(alive(cancelled.job)).toEqual([]);
  });

  it('a process out of reach that holds the pipe does not hold up the end', async () => {
    const file = path.join(folder, 'pid');
    const line = `(env -i setsid bash -c 'echo $$ > ${file}; exec sleep 98765' &); while ! [ -s ${file} ]; do sleep 0.01; done; echo end`;
    const job = run(rig.runner, line);
    const result = await job.result;
    const escaped = Number(readFileSync(file, 'utf8'));
    if (isAlive(escaped)) process.kill(escaped, 'SIGKILL');
    expect(result).toMatchObject({ stdout: 'end\n', outcome: { kind: 'exited', code: 0 } });
  });
});

describe('the runner', () => {
  it.runIf(thorough)(
    'without a daemon, the runner ends its foreground attempts after one grace time and itself after a second',
    async () => {
      const line = 'setsid sleep 98765 & nohup sleep 98765 & echo ready; wait';
      const graceMs = 700;
      const daemon = await makeDaemon(line, { graceMs });
      await until('the tree stands', () => alive(daemon.job).length >= 3);
      const startMs = performance.now();
      await daemon.kill();
      await until('one of the tree is gone', () => alive(daemon.job).length < 3, GONE_MS);
      expect(performance.now() - startMs).toBeGreaterThan(graceMs - 10);
      await until('the tree is gone', () => alive(daemon.job).length === 0, GONE_MS);
      await until('the runner is gone', () => !isAlive(daemon.runnerPid), GONE_MS);
      expect(performance.now() - startMs).toBeGreaterThan(2 * graceMs - 20);
      daemon.remove();
    },
  );

  it.runIf(thorough)(
    'if runner and daemon are killed together, the next runner ends what they left',
    async () => {
      const daemon = await makeDaemon('setsid sleep 98765 & echo ready; wait');
      await until('the tree stands', () => alive(daemon.job).length >= 2);
      process.kill(daemon.runnerPid, 'SIGSTOP');
      process.kill(daemon.pid, 'SIGKILL');
      process.kill(daemon.runnerPid, 'SIGKILL');
      await until(
        'both are gone',
        () => !isAlive(daemon.pid) && !isAlive(daemon.runnerPid),
        GONE_MS,
      );
      const next = await makeRig(daemon.home);
      await until('the tree is gone', () => alive(daemon.job).length === 0, GONE_MS);
      await next.close();
    },
  );

  describe.runIf(thorough)('a runner that is killed while a command runs', () => {
    let other: Rig;
    let job: Run;
    let deathMessage: string;
    let survivors: number[];
    beforeAll(async () => {
      other = await makeRig();
      job = run(other.runner, 'setsid sleep 98765 & echo ready; sleep 98765');
      await job.started;
      await until('the tree stands', () => alive(job.job).length >= 2);

      const died = new Promise<string>((resolve) => other.runner.onDied(resolve));
      process.kill(other.runner.pid, 'SIGKILL');
      deathMessage = await died;
      survivors = alive(job.job);
    });
    afterAll(() => other.close());

    it('the outcome of a command is unknown if its runner is killed', async () => {
      const result = await job.result;
      expect(result.outcome.kind).toBe('unknown');
      expect(result.streams).toEqual({ stdout: 'aborted', stderr: 'aborted' });
    });

    it('the daemon learns by which signal its runner was killed', () => {
      expect(deathMessage).toContain('SIGKILL');
    });

    it('no process of a command outlives a runner that is killed', () => {
      expect(survivors).toEqual([]);
    });

    it('a runner that was killed takes no command', async () => {
      const { outcome } = await run(other.runner, 'echo x').result;
      expect(outcome).toMatchObject({ kind: 'spawn_failed' });
    });

    it('another runner can start after one was killed', async () => {
      const next = await other.start();
      expect(next.instance).not.toBe(other.runner.instance);
      expect(await run(next, 'echo x').result).toMatchObject({ stdout: 'x\n' });
    });
  });

  it('a runner holds the lock of its MESHWORK_HOME, so that no other can take it', async () => {
    const file = path.join(rig.home, 'runner.lock');
    expect(readFileSync(file, 'utf8')).toMatch(new RegExp(`^${rig.runner.pid} `));
    expect(await takePidLock(file)).toMatchObject({ error: { pid: rig.runner.pid } });
    expect(await run(rig.runner, 'echo still').result).toMatchObject({ stdout: 'still\n' });
  });

  it('while a runner has its daemon, commands find no socket of it, and its key is private', () => {
    expect(readdirSync(rig.home).filter((name) => name.endsWith('.sock'))).toEqual([]);
    expect(statSync(path.join(rig.home, 'runner.key')).mode & 0o777).toBe(0o600);
  });

  it('the runner serves only the client that has the key, whatever others have sent', async () => {
    const home = mkdtempSync(path.join(folder, 'raw-'));
    const socketPath = path.join(home, 'runner.sock');
    const child = spawn(process.execPath, [rig.runnerPath, socketPath], { stdio: 'ignore' });
    await until('it listens', () => existsSync(socketPath));
    expect(statSync(socketPath).mode & 0o777).toBe(0o600);
    const idle = connect(socketPath);
    idle.on('error', () => undefined);
    const frame = (json: string): Buffer => {
      const prefix = Buffer.alloc(5);
      prefix.writeUInt32BE(json.length + 1);
      return Buffer.concat([prefix, Buffer.from(json)]);
    };
    const strangers = [
      Buffer.from([0x7f, 0xff, 0xff, 0xff, 0]),
      Buffer.from([0, 0, 0, 0, 0]),
      Buffer.from([0, 0, 0, 2, 9, 9]),
      Buffer.from([0, 0, 0, 3, 0, 0x7b, 0x7d]),
      Buffer.from([0, 0, 0, 2, 1, 77]),
      frame('{"t":"runner.stop"}'),
      frame('{"t":"runner.connect","key":""}'),
      frame(`{"t":"runner.connect","key":"${'0'.repeat(64)}"}`),
    ];
    for (const bytes of strangers) {
      const said = await new Promise<number>((resolve) => {
        let count = 0;
        const socket = connect(socketPath, () => socket.write(bytes));
        socket.on('data', (chunk) => (count += chunk.length));
        socket.on('error', () => undefined);
        socket.on('close', () => resolve(count));
      });
      expect(said).toBe(0);
    }
    const runner = await startRunner({ ...START, runnerPath: rig.runnerPath, socketPath });
    expect(runner.pid).toBe(child.pid);
    expect(await run(runner, 'echo served').result).toMatchObject({ stdout: 'served\n' });
    await runner.close();
    idle.destroy();
  });

  it('a runner that gets a signal to end cancels its commands', async () => {
    const other = await makeRig();
    const job = run(other.runner, 'setsid sleep 98765 & sleep 98765');
    await job.started;
    await until('the tree stands', () => alive(job.job).length >= 2);
    process.kill(other.runner.pid, 'SIGTERM');
    expect((await job.result).outcome).toMatchObject({ kind: 'cancelled' });
    expect(alive(job.job)).toEqual([]);
    await other.close();
  });

  const startMissingRunner = (socketPath: string) =>
    startRunner({
      runnerPath: '/no/such/runner.js',
      socketPath,
      logPath: path.join(folder, 'log'),
      log: silentLogger,
      logBytesMax: 1e6,
    });

  it('the start of a runner fails if its program is missing', async () => {
    await expect(startMissingRunner(path.join(folder, 'a.sock'))).rejects.toMatchObject({
      code: 'daemon_start_failed',
    });
  });

  it('a socket path that is too long is refused before a runner is started', async () => {
    await expect(startMissingRunner(`/tmp/${'x'.repeat(120)}/a.sock`)).rejects.toMatchObject({
      code: 'daemon_start_failed',
      message: expect.stringContaining('too long for a socket'),
    });
  });
});

describe.runIf(thorough)('a first attempt that outlasts five later ones of its job', () => {
  const job = newJob();
  let firstResult: Ran;
  beforeAll(async () => {
    const first = run(
      rig.runner,
      'while read -t 0.01 line || [ $? -gt 128 ]; do sleep 0.01; done; echo well',
      {
        job,
        stdin: true,
      },
    );
    await first.started;
    for (let attempt = 2; attempt <= 6; attempt++) {
      const line = 'setsid sleep 600 > /dev/null 2>&1 & sleep 0.05';
      const { outcome } = await run(rig.runner, line, { job, attempt }).result;
      expect(outcome).toEqual({ kind: 'exited', code: 0 });
    }
    first.stdin?.end();
    firstResult = await first.result;
  });

  it('the end of an attempt leaves another attempt of the same job alone', () => {
    expect(firstResult).toMatchObject({ outcome: { kind: 'exited', code: 0 }, stdout: 'well\n' });
  });

  it('no process that an attempt has left behind outlives the last attempt of its job', async () => {
    await until('all are gone', () => alive(job).length === 0, GONE_MS);
  });
});
