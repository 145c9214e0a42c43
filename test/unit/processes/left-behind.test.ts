import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { afterEach, expect, it, onTestFinished, vi } from 'vitest';
import { signalGroup } from '../../../src/platform/signals.ts';
import { readEnvironment } from '../../../src/platform/system/proc-files.ts';
import { system } from '../../../src/platform/system/this-system.ts';
import { cookieOf } from '../../../src/processes/attempt-cookie.ts';
import { findLeftovers } from '../../../src/processes/leftovers.ts';
import { ProcessTree } from '../../../src/processes/process-tree.ts';
import { silentLogger } from '../../../src/util/log.ts';
import { until } from '../../fixtures/until.ts';
import { newJob } from './runner/rig.ts';

const READS = 1000;
/** More than one read of the usual size takes. */
const LONG_VALUE = 'x'.repeat(20_000);

afterEach(() => void vi.restoreAllMocks());

/** A job without a control group, whose first process has ended. */
function endedJob() {
  const key = { job: newJob(), attempt: 1 };
  const { pid: leaderPid } = spawnSync('true');
  const tree = new ProcessTree({ ...key, leaderPid }, null, silentLogger);
  const searches = {
    'at the end of a command': () => findLeftovers(tree, leaderPid, 0),
    'among all processes': () => tree.scan(),
  };
  return { cookie: cookieOf(key), searches };
}

/** @returns the pid of a process that has a session of its own, and has lost its parent */
function startOrphan(cookie: Readonly<Record<string, string>>): number {
  const line = 'setsid sleep 1000 >/dev/null 2>&1 & echo $!';
  const env = { PATH: process.env['PATH'], ...cookie };
  const pid = Number(spawnSync('sh', ['-c', line], { env, encoding: 'utf8' }).stdout);
  onTestFinished(() => void process.kill(pid, 'SIGKILL'));
  return pid;
}

/** The next read finds no variables of this process, as during its `exec`. */
function hideVariablesOnce(hiddenPid: number): void {
  const hidden = new Set([hiddenPid]);
  vi.spyOn(system, 'environments').mockResolvedValue((pid) =>
    hidden.delete(pid) ? null : readEnvironment(pid),
  );
}

const SEARCHES = ['at the end of a command', 'among all processes'] as const;

it.each(SEARCHES)('the search %s finds a leftover that is just in its exec', async (search) => {
  const { cookie, searches } = endedJob();
  const pid = startOrphan(cookie);
  await until('it has its session', () => system.process(pid)?.sid === pid);
  hideVariablesOnce(pid);
  expect(await searches[search]()).toMatchObject([{ pid }]);
});

it.each(SEARCHES)('the search %s finds a leftover that appears during it', async (search) => {
  const { cookie, searches } = endedJob();
  // This stands for the leftover's parent, which has ended before the first scan reaches it.
  spawnSync('true');
  let pid = 0;
  vi.spyOn(system, 'processes').mockImplementationOnce(async () => {
    pid = startOrphan(cookie);
    await until('it has its session', () => system.process(pid)?.sid === pid);
    return { rows: [], bytesOf: () => 0, isBusy: () => false };
  });
  const found = await searches[search]();
  expect(found).toMatchObject([{ pid }]);
});

it('a process that starts one program after the other never seems to lack its variables', async () => {
  const again = 'exec /bin/sh -c "$0" "$0"';
  const env = { FIRST: LONG_VALUE, MARK: 'here', LAST: LONG_VALUE };
  const child = spawn('/bin/sh', ['-c', `echo; ${again}`, again], { env, detached: true });
  onTestFinished(() => signalGroup(child.pid, 'SIGKILL'));
  await once(child.stdout, 'data');

  const seen = Array.from({ length: READS }, () =>
    readEnvironment(child.pid ?? 0)?.includes('\0MARK=here\0'),
  );
  expect(seen).not.toContain(false);
});
