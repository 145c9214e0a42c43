import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { expect, it, onTestFinished, vi } from 'vitest';
import type { JobTree } from '../../../src/processes/process-tree.ts';
import type { JobId } from '../../../src/util/ids.ts';
import { system } from '../../../src/platform/system/this-system.ts';
import { JobListeners } from '../../../src/ports/job-listeners.ts';

it('an executor finds the server of a job that has replaced another one, although the number of sockets is the same', async () => {
  vi.useFakeTimers({ toFake: ['performance', 'hrtime'] });
  onTestFinished(() => void vi.useRealTimers().restoreAllMocks());
  vi.spyOn(system, 'listenersFingerprint').mockResolvedValue('the same');
  vi.spyOn(system, 'listenersOf').mockResolvedValue([
    { pid: process.ppid, port: 5173, on: 'ipv4' },
  ]);
  let running: JobTree[] = [];
  const listeners = new JobListeners(() => running);
  for (const job of ['first', 'second']) {
    const tree = { job: job as JobId, attempt: 1, leaderPid: process.ppid };
    running = [tree];
    await listeners.refresh();
    expect([...listeners.of(tree).keys()]).toEqual([5173]);
  }
});

it('an executor finds a listener that has replaced another one of the same job without waiting for the periodic search', async () => {
  const program = `let server; process.stdin.on('data', () => {
    server?.close();
    server = net.createServer().listen(0, () => process.stdout.write(String(server.address().port)));
  })`;
  const child = spawn(process.execPath, ['-e', program]);
  onTestFinished(() => void child.kill());
  // Searches take no time then, so none rests, and the periodic one never comes.
  vi.useFakeTimers({ toFake: ['performance', 'hrtime'] });
  onTestFinished(() => void vi.useRealTimers());
  const tree = { job: 'job' as JobId, attempt: 1, leaderPid: child.pid ?? 0 };
  const listeners = new JobListeners(() => [tree]);
  for (let servers = 0; servers < 3; servers++) {
    child.stdin.write('next');
    const port = Number(await once(child.stdout, 'data'));
    await listeners.refresh();
    expect([...listeners.of(tree).keys()]).toEqual([port]);
  }
});

it('an executor reads all processes only twice a minute once the sockets have long been the same', async () => {
  vi.useFakeTimers({ toFake: ['performance', 'hrtime'] });
  onTestFinished(() => void vi.useRealTimers().restoreAllMocks());
  vi.spyOn(system, 'listenersFingerprint').mockResolvedValue('the same');
  const processes = vi.spyOn(system, 'processes');
  const tree = { job: 'job' as JobId, attempt: 1, leaderPid: process.pid };
  const listeners = new JobListeners(() => [tree]);
  for (let second = 0; second < 120; second++) {
    if (second === 60) processes.mockClear();
    vi.advanceTimersByTime(1000);
    await listeners.refresh();
  }
  expect(processes).toHaveBeenCalledTimes(2);
});
