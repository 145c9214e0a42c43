import { appendFileSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it, vi } from 'vitest';
import { WakeLock } from '../../../../src/platform/machine/wake-lock.ts';
import { silentLogger } from '../../../../src/util/log.ts';
import { Linux } from '../../../../src/platform/system/linux.ts';
import { Macos } from '../../../../src/platform/system/macos.ts';
import { system } from '../../../../src/platform/system/this-system.ts';
import { temporaryFolders, writeScript } from '../../../fixtures/temporary-folder.ts';

const folder = temporaryFolders();
const WAIT = { timeout: 30_000, interval: 10 };

/**
 * A wake lock on a machine with `program`, a script with these lines; every process of it writes
 * its pid down.
 */
function machine(platform: NodeJS.Platform, program: string, ...lines: readonly string[]) {
  const bin = folder();
  const started = join(bin, 'started');
  appendFileSync(started, '');
  writeScript(join(bin, program), `echo "$$ $*" >> '${started}'`, ...lines);
  const warnings: object[] = [];
  const log = {
    ...silentLogger,
    warn: (_message: string, fields?: object) => void warnings.push(fields ?? {}),
  };
  const clock = { nowMs: 0 };
  const words = (platform === 'linux' ? new Linux() : new Macos()).keepAwakeCommand;
  // The PATH has no folder of the system, where the real program may lie.
  const lock = new WakeLock({ log, words, path: bin, nowMs: () => clock.nowMs });
  const seen = (): { pid: number; args: string }[] =>
    readFileSync(started, 'utf8')
      .split('\n')
      .filter((line) => line !== '')
      .map((line) => ({
        pid: Number(line.split(' ')[0]),
        args: line.slice(line.indexOf(' ') + 1),
      }));
  return { lock, warnings, clock, seen };
}

describe('a machine', () => {
  it.each([
    ['linux', 'systemd-inhibit', '--what=sleep:idle'],
    ['darwin', 'caffeinate', '-i -s'],
  ] as const)(
    'a machine on %s is kept awake by one %s, until that is no longer wanted',
    async (platform, program, words) => {
      const { lock, warnings, seen } = machine(platform, program, 'exec /bin/cat');
      lock.keepAwake(false);
      for (let round = 0; round < 3; round++) lock.keepAwake(true);
      await vi.waitFor(() => expect(seen()).toHaveLength(1), WAIT);
      const [{ pid, args } = { pid: 0, args: '' }] = seen();
      expect(args).toContain(words);
      expect(system.process(pid)).not.toBeNull();
      lock.keepAwake(false);
      await vi.waitFor(() => expect(system.process(pid)).toBeNull(), WAIT);
      expect(seen()).toHaveLength(1);
      lock.keepAwake(true);
      await vi.waitFor(() => expect(seen()).toHaveLength(2), WAIT);
      lock.keepAwake(false);
      expect(warnings).toEqual([]);
    },
  );

  it('a wake lock that the system has refused is tried again an hour later, without a second warning', async () => {
    const { lock, warnings, clock, seen } = machine(
      'linux',
      'systemd-inhibit',
      'echo Access denied >&2',
      'exit 1',
    );
    lock.keepAwake(true);
    await vi.waitFor(
      () => expect(warnings).toEqual([{ program: 'systemd-inhibit', why: 'Access denied' }]),
      WAIT,
    );
    lock.keepAwake(true);
    clock.nowMs += 3_600_000;
    lock.keepAwake(true);
    await vi.waitFor(() => expect(seen()).toHaveLength(2), WAIT);
    expect(warnings).toHaveLength(1);
    lock.keepAwake(false);
  });

  it('a wake lock whose program is missing is warned of in the log', async () => {
    const { lock, warnings } = machine('darwin', 'another-program');
    lock.keepAwake(true);
    const expected = [{ program: 'caffeinate', why: expect.stringContaining('ENOENT') as string }];
    await vi.waitFor(() => expect(warnings).toEqual(expected), WAIT);
    lock.keepAwake(false);
  });
});

describe('a trial of the wake lock', () => {
  it('a trial of the wake lock says why it is refused', async () => {
    const { lock } = machine('linux', 'systemd-inhibit', 'echo Access denied >&2; exit 1');
    expect(await lock.whyRefused()).toBe('Access denied');
  });

  it('after a trial that has worked, the wake lock is taken despite an earlier refusal', async () => {
    const onlyTrials = 'case "$*" in *true) ;; *) exit 1 ;; esac';
    const { lock, warnings, seen } = machine('linux', 'systemd-inhibit', onlyTrials);
    lock.keepAwake(true);
    await vi.waitFor(() => expect(warnings).toHaveLength(1), WAIT);
    await lock.whyRefused();
    lock.keepAwake(true);
    await vi.waitFor(() => expect(seen()).toHaveLength(3), WAIT);
    lock.keepAwake(false);
  });
});
