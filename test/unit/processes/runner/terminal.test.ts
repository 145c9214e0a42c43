import { hash } from 'node:crypto';
import { copyFileSync, mkdtempSync, readdirSync, readlinkSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { silentLogger } from '../../../../src/util/log.ts';
import { ifThere } from '../../../../src/platform/files/if-there.ts';
import { startRunner } from '../../../../src/processes/runner-start.ts';
import { alive, BASE_ENV, makeRig, type Rig, run } from './rig.ts';
import { lacks } from '../../../fixtures/needs.ts';
import { thorough } from '../../../fixtures/soak.ts';
import { until } from '../../../fixtures/until.ts';

let rig: Rig;
beforeAll(async () => {
  rig = await makeRig();
});
afterAll(() => rig.close());

const terminal = { columns: 77, rows: 33 };
const env = { ...BASE_ENV, TERM: 'vt100' };
const AS_NOBODY = { terminal, env, user: { uid: 65_534, gid: 65_534, groups: [] }, cwd: '/' };

describe('a command on a pseudo-terminal', () => {
  it('a command on a pseudo-terminal finds the size and kind that were asked for', async () => {
    const line = 'test -t 0 && test -t 1 && test -t 2 && stty size && echo $TERM && exit 3';
    expect(await run(rig.runner, line, { terminal, env }).result).toMatchObject({
      stdout: '33 77\r\nvt100\r\n',
      outcome: { kind: 'exited', code: 3 },
    });
  });

  it('all output of a command on a pseudo-terminal is stdout', async () => {
    const result = await run(rig.runner, 'echo o; echo e >&2', { terminal, env }).result;
    expect(result).toMatchObject({ stdout: 'o\r\ne\r\n', stderr: '' });
    expect(result.streams).toEqual({ stdout: 'ended', stderr: 'ended' });
  });

  it('a command on a pseudo-terminal reads what is typed, and the end of it', async () => {
    const job = run(rig.runner, 'stty -echo; echo ready; read -r line; echo "got $line"; cat', {
      terminal,
      env,
      stdin: true,
    });
    await until('it is ready', () => job.output() > 0);
    job.stdin?.write(Buffer.from('h\u00e4llo\n'));
    await until('it has read', () => job.output() > 12);
    job.stdin?.end();
    const { stdout, outcome } = await job.result;
    expect(Buffer.from(stdout, 'latin1').toString()).toBe('ready\r\ngot h\u00e4llo\r\n');
    expect(outcome).toEqual({ kind: 'exited', code: 0 });
  });

  it('a command on a pseudo-terminal is ended by SIGINT when Ctrl-C is typed', async () => {
    const job = run(rig.runner, 'echo ready; exec sleep 98765', { terminal, env, stdin: true });
    await until('it is ready', () => job.output() > 0);
    job.stdin?.write(new Uint8Array([3]));
    expect((await job.result).outcome).toEqual({ kind: 'signaled', signal: 'SIGINT' });
  });

  it('a command on a pseudo-terminal is told of another size', async () => {
    const line = 'trap "stty size; exit" WINCH; echo ready; while :; do sleep 0.05; done';
    const job = run(rig.runner, line, { terminal, env });
    await until('it is ready', () => job.output() > 0);
    rig.runner.resize({ job: job.job, attempt: 1 }, { columns: 120, rows: 50 });
    expect((await job.result).stdout).toBe('ready\r\n50 120\r\n');
  });

  it('a command on a pseudo-terminal loses no byte of much output', async () => {
    const result = await run(rig.runner, 'stty -opost; seq 1 300000', { terminal, env }).result;
    let text = '';
    for (let line = 1; line <= 300_000; line++) text += `${line}\n`;
    expect(result).toMatchObject({
      outcome: { kind: 'exited', code: 0 },
      stdout_bytes: text.length,
      stdoutSha256: hash('sha256', text),
    });
    expect(result.stdout).toBe(text.slice(0, result.stdout.length));
  });

  it('a command on a pseudo-terminal is ended with its whole tree', async () => {
    const job = run(rig.runner, 'setsid sleep 98765 & sleep 98765 & echo ready; wait', {
      terminal,
      env,
    });
    await until('the tree stands', () => job.output() > 0 && alive(job.job).length >= 3);
    job.cancel();
    expect((await job.result).outcome.kind).toBe('cancelled');
    expect(alive(job.job)).toEqual([]);
  });

  it('a command on a pseudo-terminal gets all of a paste that is larger than a terminal holds', async () => {
    const line = 'stty raw -echo; echo ready; head -c 200000 | wc -c';
    const job = run(rig.runner, line, { terminal, env, stdin: true });
    await until('it is ready', () => job.output() > 0);
    job.stdin?.write(Buffer.alloc(200_000, 'x'));
    expect((await job.result).stdout).toMatch(/^ready\s+200000\s+$/);
  });

  it.runIf(thorough && process.platform === 'linux')(
    'a command on a pseudo-terminal leaves no terminal and no descriptor open, however it ends',
    async () => {
      const descriptors = `/proc/${rig.runner.pid}/fd`;
      // The runner keeps some pipes ready, whatever runs.
      const open = (): string[] =>
        readdirSync(descriptors)
          .flatMap((fd) => ifThere(() => readlinkSync(`${descriptors}/${fd}`)) ?? [])
          .filter((target) => !target.startsWith('pipe:'));
      const endInEveryWay = async (): Promise<void> => {
        const unread = run(rig.runner, 'stty raw -echo; echo ready; exec sleep 98765', {
          terminal,
          env,
          stdin: true,
        });
        const others = ['true', 'kill -9 $$', 'sleep 98765 &', ['no-such-program']].map(
          (command) => run(rig.runner, command, { terminal, env, stdin: true }).result,
        );
        await until('it is ready', () => unread.output() > 0);
        unread.stdin?.write(Buffer.alloc(200_000, 'x'));
        unread.cancel();
        await Promise.all([unread.result, ...others]);
      };
      await endInEveryWay();
      const before = open().length;
      for (let round = 0; round < 12; round++) await endInEveryWay();
      await until(
        'all is closed',
        () => open().length <= before && !open().some((to) => to.startsWith('/dev/pt')),
      );
    },
  );

  it.skipIf(lacks('root'))(
    'a command of another user on a pseudo-terminal has none of root’s groups',
    async () => {
      const { stdout } = await run(rig.runner, 'id -u; id -G', AS_NOBODY).result;
      expect(stdout).toBe('65534\r\n65534\r\n');
    },
  );

  it.skipIf(lacks('root'))('a command of another user may open its terminal by name', async () => {
    // It is given to the user in the moment after the start.
    const line = 'until [ -w "$(tty)" ]; do sleep 0.01; done; echo x > "$(tty)"';
    expect((await run(rig.runner, line, AS_NOBODY).result).stdout).toBe('x\r\n');
  });

  it.runIf(thorough)(
    'a command on a pseudo-terminal is refused where the library node-pty is missing',
    async () => {
      const home = mkdtempSync(path.join(tmpdir(), 'mw-bare-'));
      const runnerPath = path.join(home, 'runner.mjs');
      copyFileSync(rig.runnerPath, runnerPath);
      const options = {
        runnerPath,
        socketPath: path.join(home, 'runner.sock'),
        logPath: path.join(home, 'runner.log'),
      };
      const bare = await startRunner({ ...options, log: silentLogger, logBytesMax: 1024 * 1024 });
      const { outcome } = await run(bare, 'true', { terminal }).result;
      expect(outcome).toMatchObject({
        kind: 'spawn_failed',
        message: expect.stringContaining('node-pty'),
      });
      await bare.close();
      rmSync(home, { recursive: true, force: true });
    },
  );
});
