import { existsSync, readFileSync } from 'node:fs';
import { getPriority } from 'node:os';
import { join } from 'node:path';
import { afterEach, describe, expect, it, vi } from 'vitest';
import { runProgram } from '../../../src/platform/run-program.ts';
import { system } from '../../../src/platform/system/this-system.ts';
import { temporaryFolders } from '../../fixtures/temporary-folder.ts';
import { until } from '../../fixtures/until.ts';

const TIMEOUT_MS = 60_000;

const folder = temporaryFolders();
afterEach(() => void vi.useRealTimers());
const sh = (
  line: string,
  limits: {
    timeoutMs?: number;
    outputBytesMax?: number;
    cwd?: string;
    isUrgent?: boolean;
    signal?: AbortSignal;
  } = {},
) =>
  runProgram({
    file: '/bin/sh',
    args: ['-c', line],
    env: { PATH: '/usr/bin:/bin', GIVEN: 'yes' },
    timeoutMs: TIMEOUT_MS,
    ...limits,
  });

describe('runProgram', () => {
  it('runProgram starts nothing if its signal is aborted already', async () => {
    const mark = join(folder(), 'mark');
    expect(await sh(`touch ${mark}`, { signal: AbortSignal.abort() })).toEqual({ kind: 'timeout' });
    expect(existsSync(mark)).toBe(false);
  });

  it('runProgram gives the exit code and both streams', async () => {
    expect(await sh('echo out; echo err >&2; exit 3')).toEqual({
      kind: 'exited',
      code: 3,
      stdout: Buffer.from('out\n'),
      stderr: Buffer.from('err\n'),
    });
  });

  it('runProgram passes on only the environment that it was given', async () => {
    process.env['SECRET_OF_THE_TEST'] = 'leaked';
    const end = await sh('echo "$GIVEN$SECRET_OF_THE_TEST"');
    delete process.env['SECRET_OF_THE_TEST'];
    expect(end).toMatchObject({ kind: 'exited', stdout: Buffer.from('yes\n') });
  });

  it('runProgram gives a program an empty stdin', async () => {
    expect(await sh('cat; echo end')).toMatchObject({
      kind: 'exited',
      stdout: Buffer.from('end\n'),
    });
  });

  it('runProgram ends the whole group at the time-out', async () => {
    const pidFile = join(folder(), 'pid');
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
    const ending = sh(`sleep 98 & echo $! > ${pidFile}; wait`);
    await until(
      'it has started',
      () => existsSync(pidFile) && readFileSync(pidFile, 'utf8').endsWith('\n'),
    );
    vi.advanceTimersByTime(TIMEOUT_MS);
    expect((await ending).kind).toBe('timeout');
    vi.useRealTimers();
    await expectGone(pidFile);
  });

  it('at the time-out, runProgram lets processes clean up before it kills those that ignore TERM', async () => {
    const lock = join(folder(), 'lock');
    const pidFile = join(folder(), 'pid');
    const tidy = `bash -c 'trap "rm ${lock}" EXIT; : > ${lock}; sleep 96'`;
    const deaf = `sh -c 'trap "" TERM; echo $$ > ${pidFile}; while :; do sleep 1; done' & ${tidy}; wait`;
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
    const ending = sh(deaf);
    await until(
      'both have started',
      () => existsSync(lock) && existsSync(pidFile) && readFileSync(pidFile, 'utf8').endsWith('\n'),
    );
    vi.advanceTimersByTime(TIMEOUT_MS);
    await until('the lock is gone', () => !existsSync(lock));
    vi.advanceTimersByTime(10_000);
    expect((await ending).kind).toBe('timeout');
    vi.useRealTimers();
    await expectGone(pidFile);
  });

  it('runProgram ends a child that holds the pipe after the program has exited, instead of waiting', async () => {
    const pidFile = join(folder(), 'pid');
    const end = await sh(`sleep 97 & echo $! > ${pidFile}; echo done`);
    expect(end).toMatchObject({ kind: 'exited', code: 0 });
    if (end.kind === 'exited') expect(String(end.stdout)).toBe('done\n');
    await expectGone(pidFile);
  });

  it('runProgram does not wait for a child that holds the pipe from a session of its own', async () => {
    const pidFile = join(folder(), 'pid');
    const end = await sh(`setsid sleep 95 & echo $! > ${pidFile}; echo done`);
    process.kill(Number(readFileSync(pidFile, 'utf8')));
    expect(end).toMatchObject({ kind: 'exited', code: 0 });
    if (end.kind === 'exited') expect(String(end.stdout)).toBe('done\n');
  });

  it('runProgram reports an exit, not a time-out, if this process stood still until the program had ended', async () => {
    const marker = join(folder(), 'ended');
    const ending = sh(`echo done; echo $$ > ${marker}.new; mv ${marker}.new ${marker}; exit 4`, {
      timeoutMs: 10,
    });
    do Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 20);
    while (!hasEnded(marker));
    expect(await ending).toMatchObject({ kind: 'exited', code: 4 });
  });

  it('runProgram stops at the output bound', async () => {
    expect((await sh('yes', { outputBytesMax: 1000 })).kind).toBe('too_much_output');
  });

  it('runProgram does not lower the priority of an urgent program', async () => {
    const end = await sh('nice', { isUrgent: true });
    if (end.kind === 'exited') expect(String(end.stdout)).toBe(`${getPriority()}\n`);
    expect(end.kind).toBe('exited');
  });

  it.each([
    ['a missing program', { file: '/no/such/program' }, /ENOENT/],
    [
      'a folder that is gone',
      { cwd: '/no/such/folder' },
      /^there is no folder \/no\/such\/folder$/,
    ],
    ['arguments that no program can have', { args: ['a\0b'] }, /null bytes/],
    ['arguments that are too long', { args: ['x'.repeat(4_000_000)] }, /E2BIG/],
  ])('runProgram says why it could not be started: %s', async (_name, wrong, says) => {
    const end = await runProgram({
      file: '/bin/echo',
      args: [],
      env: {},
      timeoutMs: 60_000,
      ...wrong,
    });
    expect(end).toEqual({ kind: 'not_started', message: expect.stringMatching(says) });
  });
});

/** The process whose id the file holds has ended, and waits to be noticed. */
const hasEnded = (pidFile: string): boolean => {
  if (!existsSync(pidFile)) return false;
  return /\) Z /.test(readFileSync(`/proc/${readFileSync(pidFile, 'utf8').trim()}/stat`, 'utf8'));
};

async function expectGone(pidFile: string): Promise<void> {
  expect(existsSync(pidFile)).toBe(true);
  const pid = Number(readFileSync(pidFile, 'utf8'));
  await expect.poll(() => system.process(pid), { timeout: 60_000 }).toBeNull();
}
