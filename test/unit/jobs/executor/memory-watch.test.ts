import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { afterEach, expect, onTestFinished, test, vi } from 'vitest';
import type { JobId } from '../../../../src/util/ids.ts';
import { silentLogger } from '../../../../src/util/log.ts';
import { MemoryWatch } from '../../../../src/jobs/executor/memory-watch.ts';
import { system } from '../../../../src/platform/system/this-system.ts';
import { LONG_WORK_S } from '../../../../src/protocol/limits.ts';
import { until } from '../../../fixtures/until.ts';
import { thorough } from '../../../fixtures/soak.ts';

const MIB = 2 ** 20;
const children: ReturnType<typeof spawn>[] = [];
afterEach(() => {
  for (const { pid } of children.splice(0)) if (pid !== undefined) process.kill(-pid, 'SIGKILL');
});

/** A shell whose child takes 100 MiB. */
async function startHungry(env: Readonly<Record<string, string>> = {}): Promise<number> {
  const script = `const held = Buffer.alloc(${100 * MIB}, 1); console.log(held.length); setInterval(() => held, 1000)`;
  const line = `'${process.execPath}' -e '${script}'; true`;
  const child = spawn('sh', ['-c', line], {
    detached: true,
    env: { ...process.env, ...env },
    stdio: ['ignore', 'pipe', 'ignore'],
  });
  children.push(child);
  await once(child.stdout, 'data');
  return child.pid ?? 0;
}

test('a command that was never watched has no memory and no peak', () => {
  const attempt = { job: '01ARZ3NDEKZZZZZZZZZZZZZZZZ' as JobId, attempt: 1 };
  const watch = new MemoryWatch(silentLogger);
  expect(watch.currentBytes(attempt)).toBe(0);
  expect(watch.ended(attempt)).toBeNull();
});

test('the memory of a command, up to its peak, is that of all its processes', async () => {
  const attempt = { job: '01ARZ3NDEKZZZZZZZZZZZZZZZZ' as JobId, attempt: 1 };
  const watch = new MemoryWatch(silentLogger);
  watch.started(attempt, await startHungry());
  const nowBytes = await until('it was looked at', () => watch.currentBytes(attempt) || null);
  expect(nowBytes).toBeGreaterThan(100 * MIB);
  expect(nowBytes).toBeLessThan(400 * MIB);
  expect(watch.ended(attempt)).toBeGreaterThanOrEqual(nowBytes);
  expect(watch.currentBytes(attempt)).toBe(0);
});

test.runIf(thorough && process.platform === 'linux')(
  'a command of an earlier daemon is found by its MESHWORK_JOB_ID on Linux, without a peak',
  async () => {
    const attempt = { job: '01ARZ3NDEKYYYYYYYYYYYYYYYY' as JobId, attempt: 1 };
    const watch = new MemoryWatch(silentLogger);
    await startHungry({ MESHWORK_JOB_ID: attempt.job });
    watch.started(attempt, null);
    await until('it was found', () => watch.currentBytes(attempt) > 100 * MIB || null);
    expect(watch.ended(attempt)).toBeNull();
  },
);

test.runIf(thorough)('a command is busy although its first thread only waits', async () => {
  const script = `new (require('node:worker_threads').Worker)('for (;;);', { eval: true }).on('online', console.log)`;
  const child = spawn(process.execPath, ['-e', script], { detached: true });
  children.push(child);
  await once(child.stdout, 'data');

  const attempt = { job: '01ARZ3NDEKZZZZZZZZZZZZZZZZ' as JobId, attempt: 1 };
  const watch = new MemoryWatch(silentLogger);
  watch.started(attempt, child.pid ?? 0);
  await until('it was looked at', () => watch.currentBytes(attempt) || null);
  watch.ended(attempt);
  expect(watch.busyShareOf(attempt.job)).toBe(1);
});

test.each([
  { state: 'waits', isBusy: false, scans: 4 },
  { state: 'works', isBusy: true, scans: 60 },
])('an old command that $state costs $scans scans a minute', async ({ isBusy, scans }) => {
  const leaderPid = await startHungry();
  const table = { ...(await system.processes()), bytesOf: () => MIB, isBusy: () => isBusy };
  const processes = vi.spyOn(system, 'processes').mockResolvedValue(table);
  vi.useFakeTimers({ toFake: ['performance', 'setTimeout'] });
  onTestFinished(() => void vi.useRealTimers().restoreAllMocks());

  const attempt = { job: '01ARZ3NDEKZZZZZZZZZZZZZZZZ' as JobId, attempt: 1 };
  new MemoryWatch(silentLogger).started(attempt, leaderPid);
  await vi.advanceTimersByTimeAsync(300_000);
  processes.mockClear();
  await vi.advanceTimersByTimeAsync(60_000);
  expect(processes).toHaveBeenCalledTimes(scans);
});

test('a command that begins after a slow scan is still seen to be busy', async () => {
  const leaderPid = await startHungry();
  const table = { ...(await system.processes()), bytesOf: () => MIB, isBusy: () => true };
  vi.useFakeTimers({ toFake: ['performance', 'setTimeout'] });
  onTestFinished(() => void vi.useRealTimers().restoreAllMocks());
  vi.spyOn(system, 'processes').mockImplementation(
    () => new Promise((resolve) => setTimeout(() => resolve(table), 200)),
  );

  const watch = new MemoryWatch(silentLogger);
  watch.started({ job: '01ARZ3NDEKYYYYYYYYYYYYYYYY' as JobId, attempt: 1 }, leaderPid);
  await vi.advanceTimersByTimeAsync(1500);
  const attempt = { job: '01ARZ3NDEKZZZZZZZZZZZZZZZZ' as JobId, attempt: 1 };
  watch.started(attempt, leaderPid);
  await vi.advanceTimersByTimeAsync(LONG_WORK_S * 1000);
  watch.ended(attempt);

  expect(watch.busyShareOf(attempt.job)).toBe(1);
});
