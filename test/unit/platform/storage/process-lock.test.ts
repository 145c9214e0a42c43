import { fork, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { hostname } from 'node:os';
import { join } from 'node:path';
import { build } from 'esbuild';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { readPidNamespace } from '../../../../src/platform/system/linux.ts';
import { system } from '../../../../src/platform/system/this-system.ts';
import {
  acquireLock,
  pidLockHolder,
  takePidLock,
} from '../../../../src/platform/storage/process-lock.ts';
import { fewer } from '../../../fixtures/short-run.ts';
import { temporaryFolders } from '../../../fixtures/temporary-folder.ts';
import { sized, thorough } from '../../../fixtures/soak.ts';

const folder = temporaryFolders();

const NONCE = '0123456789abcdef';

/** A lock file as this process would write it, with other contents where given. */
function lockFile(changes: Readonly<Record<string, unknown>> = {}): string {
  const path = join(folder(), 'daemon.lock');
  const holder = {
    pid: process.pid,
    start: system.process(process.pid)?.startTag,
    boot: system.bootId(),
    host: hostname(),
    pid_namespace: readPidNamespace(),
    nonce: NONCE,
  };
  writeFileSync(path, JSON.stringify({ ...holder, ...changes }));
  return path;
}

async function pidOfTheDead(): Promise<number> {
  const child = fork('-', [], { execArgv: ['-e', '0'], stdio: 'ignore' });
  await once(child, 'exit');
  return child.pid ?? 0;
}

describe('the daemon lock', () => {
  it('the daemon lock names its file in the error if its folder is missing', async () => {
    const path = join(folder(), 'missing', 'daemon.lock');
    await expect(acquireLock(path)).rejects.toMatchObject({
      code: 'io',
      message: expect.stringMatching(/daemon\.lock cannot be made \(.*\); nothing was started/),
    });
  });

  it('the daemon lock names its holder when it is asked for a second time', async () => {
    const path = join(folder(), 'daemon.lock');
    await acquireLock(path);
    await expect(acquireLock(path)).rejects.toMatchObject({
      code: 'already_running',
      message: expect.stringContaining(`pid ${process.pid}`),
    });
  });

  it('the daemon lock is free again after its release, even after a second one', async () => {
    const path = join(folder(), 'daemon.lock');
    const lock = await acquireLock(path);
    lock.release();
    lock.release();
    (await acquireLock(path)).release();
  });

  it('the daemon lock leaves no file behind, also of an attempt that was refused', async () => {
    const path = join(folder(), 'daemon.lock');
    const lock = await acquireLock(path);
    await expect(acquireLock(path)).rejects.toThrow('already runs');
    lock.release();
    expect(readdirSync(join(path, '..'))).toEqual([]);
  });

  it('the daemon lock is taken from a holder that is gone', async () => {
    const lock = await acquireLock(lockFile({ pid: await pidOfTheDead() }));
    lock.release();
  });

  it('the daemon lock is taken where the pid belongs to another process by now', async () => {
    (await acquireLock(lockFile({ start: '1' }))).release();
  });

  it('the daemon lock is taken from a holder of another boot', async () => {
    (await acquireLock(lockFile({ boot: 'another boot' }))).release();
  });

  it('the daemon lock is not taken from another machine that shares the folder', async () => {
    await expect(
      acquireLock(lockFile({ boot: 'other', host: 'other-host', is_shared: true })),
    ).rejects.toMatchObject({
      code: 'already_running',
      message: expect.stringContaining('on other-host'),
    });
  });

  const UNDER_OTHER_NAME = { boot: 'other', host: 'name-in-another-network' };

  function pretendDisk({ isOwn }: { readonly isOwn: boolean }): void {
    const spy = vi.spyOn(system, 'isOwnDisk').mockReturnValue(isOwn);
    onTestFinished(() => spy.mockRestore());
  }

  it("the daemon lock on this machine's own disk is taken after a reboot under another host name", async () => {
    pretendDisk({ isOwn: true });
    (await acquireLock(lockFile(UNDER_OTHER_NAME))).release();
  });

  it('the daemon lock of another boot and host name is not taken if its holder answers', async () => {
    const options = { holderAnswers: async () => true };
    await expect(acquireLock(lockFile(UNDER_OTHER_NAME), options)).rejects.toThrow('already runs');
  });

  it('the daemon lock of another boot and host name is not taken on a shared disk', async () => {
    pretendDisk({ isOwn: false });
    await expect(acquireLock(lockFile(UNDER_OTHER_NAME))).rejects.toThrow(
      'on name-in-another-network',
    );
  });

  const OF_CONTAINER = { pid_namespace: 'pid:[1]', host: 'old-container' };

  it.each([
    { holder: 'is not asked', options: {} },
    { holder: 'answers', options: { holderAnswers: async () => true } },
  ])(
    'the daemon lock of another container is not taken if its holder $holder',
    async ({ options }) => {
      await expect(acquireLock(lockFile(OF_CONTAINER), options)).rejects.toMatchObject({
        code: 'already_running',
      });
    },
  );

  it('the daemon lock of another container is taken if its holder does not answer', async () => {
    (await acquireLock(lockFile(OF_CONTAINER), { holderAnswers: async () => false })).release();
  });

  it('a file in the place of the daemon lock that is no lock is refused, and stays as it is', async () => {
    const path = join(folder(), 'daemon.lock');
    writeFileSync(path, '12345\n');
    await expect(acquireLock(path)).rejects.toMatchObject({
      code: 'io',
      message: expect.stringContaining(path),
    });
    expect(readFileSync(path, 'utf8')).toBe('12345\n');
  });

  it('the daemon lock goes to exactly one of many that find a dead holder', async () => {
    const dead = await pidOfTheDead();
    for (let round = 0; round < fewer(20); round++) {
      const path = lockFile({ pid: dead });
      const results = await Promise.allSettled(Array.from({ length: 10 }, () => acquireLock(path)));
      expect(results.filter((result) => result.status === 'fulfilled')).toHaveLength(1);
      expect(existsSync(path)).toBe(true);
    }
  });

  it('the daemon lock is taken although a newcomer died while it removed a dead lock', async () => {
    const dead = await pidOfTheDead();
    const path = lockFile({ pid: dead });
    const lockOfNewcomer = lockFile({ pid: dead, nonce: 'fedcba9876543210' });
    // Whoever removes a dead lock holds a second one, which is named after the nonce of the first.
    writeFileSync(`${path}.${NONCE}`, readFileSync(lockOfNewcomer));
    (await acquireLock(path)).release();
    expect(readdirSync(join(path, '..'))).toEqual([]);
  });
});

describe("the runner's lock", () => {
  const ownText = (): string => `${process.pid} ${system.process(process.pid)?.startTag}\n`;

  function fileWith(text: string): string {
    const path = join(folder(), 'runner.lock');
    writeFileSync(path, text);
    return path;
  }

  it("the runner's lock is not taken from a living runner of any release", async () => {
    const path = fileWith(ownText());
    expect(await takePidLock(path)).toMatchObject({ error: { pid: process.pid } });
    expect(pidLockHolder(path)).toBe(process.pid);
  });

  it.each([
    ['a runner that is gone', '2147483000 12345\n'],
    ['a power cut', ''],
  ])("the runner's lock is taken, as every release writes it, after %s", async (_, text) => {
    const path = fileWith(text);
    const taken = await takePidLock(path);
    expect(readFileSync(path, 'utf8')).toBe(ownText());
    if (taken.ok) taken.value.release();
    expect(readdirSync(join(path, '..'))).toEqual([]);
  });
});

describe.runIf(thorough)('the daemon lock between processes', () => {
  /** A program that tries once, says how it went, and keeps what it got until its stdin ends. */
  const PROGRAM = `
    import { acquireLock } from './src/platform/storage/process-lock.ts';
    process.stdin.on('end', () => process.exit()).resume();
    try {
      await acquireLock(process.argv[2]);
      console.log('held');
    } catch (error) {
      console.log(error.code);
    }`;

  it('the daemon lock between processes goes to one of six that start at once, again after that one was killed', async () => {
    const root = folder();
    const program = join(root, 'contender.mjs');
    await build({
      stdin: { contents: PROGRAM, resolveDir: process.cwd(), loader: 'ts' },
      outfile: program,
      bundle: true,
      platform: 'node',
      format: 'esm',
    });
    const path = join(root, 'daemon.lock');
    for (let round = 0; round < sized(3, 2); round++) {
      const contenders = Array.from({ length: 6 }, () =>
        spawn(process.execPath, [program, path], { stdio: ['pipe', 'pipe', 'inherit'] }),
      );
      const answers = await Promise.all(
        contenders.map(async (child) => String((await once(child.stdout, 'data'))[0]).trim()),
      );
      expect(answers.toSorted()).toEqual([
        ...Array.from({ length: 5 }, () => 'already_running'),
        'held',
      ]);
      const exits = contenders.map((child) => once(child, 'exit'));
      // The holder leaves its file behind, as in a crash.
      for (const child of contenders) child.kill('SIGKILL');
      await Promise.all(exits);
    }
  });
});

describe('the identity of a process', () => {
  it('the identity of a living process stays the same', () => {
    const first = system.process(process.pid)?.startTag;
    expect(first).toBeTypeOf('string');
    expect(system.process(process.pid)?.startTag).toBe(first);
  });

  it('a process that has ended has no identity', async () => {
    expect(system.process(await pidOfTheDead())).toBeNull();
  });
});
