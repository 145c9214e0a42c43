import { existsSync, mkdtempSync, readdirSync, readFileSync, rmdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { groupFolder, outsideJobs, ownGroup } from '../../../../src/processes/control-groups.ts';
import {
  GONE_MS,
  groupOf,
  isAlive,
  makeDaemon,
  makeRig,
  newJob,
  type Ran,
  type Rig,
  run,
} from './rig.ts';
import { isLacking } from '../../../fixtures/needs.ts';
import { thorough } from '../../../fixtures/soak.ts';
import { until } from '../../../fixtures/until.ts';

const trialHome = mkdtempSync(path.join(tmpdir(), 'mw-group-'));
const trial = groupOf(trialHome);
if ('folder' in trial) rmdirSync(trial.folder);
else isLacking('control groups', `run the tests as root on Linux, since ${trial.why}`);

let rig: Rig;
let folder: string;
let files = 0;
beforeAll(async () => {
  folder = mkdtempSync(path.join(tmpdir(), 'mw-escape-'));
  rig = await makeRig();
});
afterAll(async () => {
  await rig.close();
  for (const each of [folder, trialHome]) rmSync(each, { recursive: true, force: true });
});

/**
 * A process without session, parents and environment of its job, and where its pid comes to stand.
 */
function escape(): { readonly line: string; readonly file: string } {
  const file = path.join(folder, String(files++));
  const line = `(setsid bash -c 'exec -c bash -c "$0"' 'echo $$ > ${file}.new; mv ${file}.new ${file}; exec sleep 98765' >/dev/null 2>&1 &); while ! [ -e ${file} ]; do sleep 0.01; done`;
  return { line, file };
}
const pidIn = async (file: string): Promise<number> => {
  await until('it has escaped', () => existsSync(file));
  return Number(readFileSync(file, 'utf8'));
};
const groups = (home: string): string[] => {
  const found = groupOf(home);
  if (!('folder' in found)) throw new Error(found.why);
  return readdirSync(found.folder, { withFileTypes: true }).flatMap((each) =>
    each.isDirectory() ? [each.name] : [],
  );
};

describe.skipIf('why' in trial)('what clears its environment and leaves its session', () => {
  it('a process that clears its environment and leaves its session is ended when the command exits', async () => {
    const { line, file } = escape();
    const result = await run(rig.runner, `${line}; exit 3`).result;
    expect(result).toMatchObject({ outcome: { kind: 'exited', code: 3 }, left_running: 1 });
    expect(isAlive(await pidIn(file))).toBe(false);
  });

  it.runIf(thorough)(
    'a process that clears its environment and leaves its session is ended when the command is cancelled',
    async () => {
      const { line, file } = escape();
      const cancelled = run(rig.runner, `${line}; sleep 98765`);
      const pid = await pidIn(file);
      cancelled.cancel();
      expect((await cancelled.result).outcome.kind).toBe('cancelled');
      expect(isAlive(pid)).toBe(false);
    },
  );

  it.runIf(thorough)(
    'a process that clears its environment and leaves its session is ended by a time limit',
    async () => {
      const { line, file } = escape();
      // Long enough that it has escaped by then, also where the machine stands still for a while.
      const limited = run(rig.runner, `${line}; sleep 98765`, { timeout_ms: 10_000 });
      expect((await limited.result).outcome.kind).toBe('timeout');
      expect(isAlive(await pidIn(file))).toBe(false);
    },
  );

  it('a process that clears its environment and leaves its session is ended on a terminal', async () => {
    const { line, file } = escape();
    await run(rig.runner, line, { terminal: { columns: 80, rows: 24 } }).result;
    expect(isAlive(await pidIn(file))).toBe(false);
    await until('its group is gone', () => groups(rig.home).length === 0, GONE_MS);
  });

  it('a process that clears its environment and leaves its session is ended although its command has moved into a control group of its own', async () => {
    const { line, file } = escape();
    const nested = `own=$(sed -n 's/^0:://p' /proc/self/cgroup); at=$(find /sys/fs/cgroup -type d -path "*$own" | head -1); mkdir $at/inner && echo $$ > $at/inner/cgroup.procs || exit 9`;
    const { outcome } = await run(rig.runner, `${nested}; ${line}`).result;
    expect(outcome).toEqual({ kind: 'exited', code: 0 });
    expect(isAlive(await pidIn(file))).toBe(false);
    await until('its groups are gone', () => groups(rig.home).length === 0, GONE_MS);
  });

  it.runIf(thorough)(
    'a process that clears its environment and leaves its session is killed with KILL where TERM does not end it, however fast it forks',
    async () => {
      const { line, file } = escape();
      const storm = line.replace(
        'exec sleep 98765',
        `trap "" TERM; while :; do setsid sleep 98765 & sleep 0.02; done`,
      );
      const job = run(rig.runner, `${storm}; sleep 98765`);
      const pid = await pidIn(file);
      job.cancel();
      expect((await job.result).outcome.kind).toBe('cancelled');
      expect(isAlive(pid)).toBe(false);
      await until('its group is gone', () => groups(rig.home).length === 0, GONE_MS);
    },
  );

  it.runIf(thorough)(
    'a process that clears its environment and leaves its session is ended by the next runner where runner and daemon were killed',
    async () => {
      const { line, file } = escape();
      const daemon = await makeDaemon(`${line}; sleep 98765`);
      const pid = await pidIn(file);
      process.kill(daemon.runnerPid, 'SIGSTOP');
      await daemon.kill();
      process.kill(daemon.runnerPid, 'SIGKILL');
      await until('the runner is gone', () => !isAlive(daemon.runnerPid), GONE_MS);
      expect(isAlive(pid)).toBe(true);
      const next = await makeRig(daemon.home);
      await until('it is gone', () => !isAlive(pid), GONE_MS);
      await until('its group is gone', () => groups(next.home).length === 0, GONE_MS);
      await next.close();
    },
  );

  it('a process that clears its environment and leaves its session is ended by the daemon where the runner was killed', async () => {
    const other = await makeRig();
    const { line, file } = escape();
    const job = run(other.runner, `${line}; sleep 98765`);
    const pid = await pidIn(file);
    process.kill(other.runner.pid, 'SIGKILL');
    expect((await job.result).outcome.kind).toBe('unknown');
    expect(isAlive(pid)).toBe(false);
    await other.close();
  });

  it.runIf(thorough)(
    'a process that clears its environment and leaves its session escapes if control groups are switched off',
    async () => {
      const off = await makeRig(undefined, { contain: false });
      const { line, file } = escape();
      const result = await run(off.runner, `${line}; cat /proc/self/cgroup`).result;
      expect(result).toMatchObject({ outcome: { kind: 'exited', code: 0 }, left_running: 0 });
      expect(result.stdout).not.toContain('meshwork-');
      const pid = await pidIn(file);
      expect(isAlive(pid)).toBe(true);
      process.kill(pid, 'SIGKILL');
      await off.close();
    },
  );
});

describe.skipIf('why' in trial)('a command in a control group', () => {
  it.runIf(thorough)('a command in a control group sees what it would see without', async () => {
    const off = await makeRig(undefined, { contain: false });
    const job = newJob();
    const line =
      'cat /proc/1/comm; readlink /proc/self/ns/pid /proc/self/ns/cgroup /proc/self/ns/mnt; grep -v ^0:: /proc/self/cgroup; ulimit -a; nice; exit 7';
    // One after the other: each runner ends what carries the job's mark when its command exits.
    const inside = await run(rig.runner, line, { job }).result;
    const outside = await run(off.runner, line, { job }).result;
    expect(inside).toMatchObject({
      outcome: { kind: 'exited', code: 7 },
      stdout: outside.stdout,
    });
    await off.close();
  });

  it.runIf(thorough)('a command in a control group is a child of the runner', async () => {
    const { stdout } = await run(rig.runner, 'cat /proc/$PPID/cmdline').result;
    expect(stdout).toContain('program.mjs');
  });

  it.runIf(thorough)('a command in a control group can end by a signal', async () => {
    const { outcome } = await run(rig.runner, 'kill -TERM $$; sleep 98765').result;
    expect(outcome).toEqual({ kind: 'signaled', signal: 'SIGTERM' });
  });

  describe.runIf(thorough)('many commands at once', () => {
    let results: (Ran & { readonly job: string })[];
    beforeAll(async () => {
      const all = Array.from({ length: 60 }, () =>
        run(rig.runner, 'sed -n s/^0:://p /proc/self/cgroup'),
      );
      results = await Promise.all(all.map(async ({ job, result }) => ({ job, ...(await result) })));
    });

    it('each of many commands at once is born in its own control group', () => {
      for (const { job, stdout, outcome, left_running } of results) {
        expect({ outcome, left_running }).toEqual({
          outcome: { kind: 'exited', code: 0 },
          left_running: 0,
        });
        expect(stdout).toContain(`/${job}.1\n`);
      }
    });

    it('no control group stays after many commands at once', async () => {
      await until('all groups are gone', () => groups(rig.home).length === 0, GONE_MS);
    });

    it('the runner is back in its own control group after many commands at once', () => {
      // The runner enters each command's group to spawn it there. Its own is that of this process.
      const ofRunner = readFileSync(`/proc/${rig.runner.pid}/cgroup`, 'utf8');
      expect(ofRunner).toBe(readFileSync('/proc/self/cgroup', 'utf8'));
    });
  });

  it('a command in a control group leaves no group where nothing could be started', async () => {
    const result = await run(rig.runner, ['/no/such/program']).result;
    expect(result.outcome).toEqual({ kind: 'exited', code: 127 });
    await until('all groups are gone', () => groups(rig.home).length === 0, GONE_MS);
  });

  it('a runner that is closed removes the control group in which it has kept those of its commands', async () => {
    const other = await makeRig();
    await run(other.runner, 'true').result;
    const base = path.join(ownGroup() ?? '', path.basename('folder' in trial ? trial.folder : ''));
    expect(existsSync(path.join(other.home, 'runner-groups'))).toBe(true);
    const place = readFileSync(path.join(other.home, 'runner-groups'), 'utf8');
    expect(path.dirname(place)).toBe(path.dirname(base));
    await other.close();
    expect(existsSync(place)).toBe(false);
  });
});

describe('where this process’s group is', () => {
  const HYBRID = '41 31 0:38 / /sys/fs/cgroup/unified rw,relatime - cgroup2 cgroup2 rw\n';
  const PLAIN = '24 18 0:22 / /sys/fs/cgroup rw,nosuid shared:4 - cgroup2 cgroup2 rw\n';
  const PART = '24 18 0:22 /docker/ab /sys/fs/cgroup rw - cgroup2 cgroup rw\n';
  const TMPFS = '41 31 0:38 / /sys/fs/cgroup rw - tmpfs tmpfs rw\n';
  const WITH_SPACE = '24 18 0:22 / /a\\040b rw - cgroup2 cgroup2 rw\n';
  it.each([
    {
      given: 'both versions',
      mountinfo: HYBRID,
      own: '9:name=systemd:/\n0::/\n',
      expected: '/sys/fs/cgroup/unified',
    },
    {
      given: 'only version 2',
      mountinfo: PLAIN,
      own: '0::/user.slice/a.scope\n',
      expected: '/sys/fs/cgroup/user.slice/a.scope',
    },
    {
      given: 'a mount of just that group',
      mountinfo: PART,
      own: '0::/docker/ab\n',
      expected: '/sys/fs/cgroup',
    },
    {
      given: 'a mount of its parent',
      mountinfo: PART,
      own: '0::/docker/ab/c\n',
      expected: '/sys/fs/cgroup/c',
    },
    { given: 'a mount of another group', mountinfo: PART, own: '0::/docker/abc\n', expected: null },
    { given: 'a group above the root', mountinfo: PLAIN, own: '0::/../x\n', expected: null },
    { given: 'a group of version 1 alone', mountinfo: PLAIN, own: '3:cpu:/x\n', expected: null },
    { given: 'no mount of version 2', mountinfo: TMPFS, own: '0::/\n', expected: null },
    {
      given: 'a space in the mount point',
      mountinfo: WITH_SPACE,
      own: '0::/x\n',
      expected: '/a b/x',
    },
  ])(
    "with $given, the folder of this process's control group is $expected",
    ({ mountinfo, own, expected }) => {
      const found = groupFolder(mountinfo, own);
      expect(found === null ? null : path.normalize(`${found}/`)).toBe(
        expected === null ? null : `${expected}/`,
      );
    },
  );

  it('a daemon that a job has started finds the control group above the outermost job', () => {
    const base = '/sys/fs/cgroup/a/meshwork-0123456789ab';
    expect(outsideJobs(`${base}/01J.1`)).toBe('/sys/fs/cgroup/a');
    expect(outsideJobs(`${base}/01J.1/meshwork-ba9876543210/01K.2/x`)).toBe('/sys/fs/cgroup/a');
  });

  it('a daemon that is in no job finds no control group to move to', () => {
    expect(outsideJobs('/sys/fs/cgroup/a/meshwork-0123456789ab')).toBeNull();
    expect(outsideJobs('/sys/fs/cgroup/a')).toBeNull();
  });
});
