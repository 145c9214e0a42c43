import { expect, it, onTestFinished, vi } from 'vitest';
import type { JobId, NodeId } from '../../../src/util/ids.ts';
import { silentLogger as log } from '../../../src/util/log.ts';
import { system } from '../../../src/platform/system/this-system.ts';
import { ExecutorPorts } from '../../../src/ports/executor-ports.ts';
import { Tunnels } from '../../../src/ports/tunnels.ts';

it('admits no connection to a port that the job has closed, even if its origin has stopped asking', async () => {
  const asked = { node: 'origin' as NodeId, job: 'job' as JobId, port: 5173 };
  const tree = { job: asked.job, attempt: 1, leaderPid: process.ppid, from: asked.node };
  const ports = new ExecutorPorts(
    { log, running: () => [tree], config: { exec: { mode: 'shell', deny: [] } }, user: null },
    new Tunnels({ log, link: () => null, admit: () => null }),
  );
  onTestFinished(() => {
    ports.stop();
    vi.restoreAllMocks();
  });
  vi.spyOn(system, 'listenersMark').mockResolvedValue('');
  const listeners = vi.spyOn(system, 'listenersOf').mockResolvedValue([{ pid: process.ppid, port: 5173, on: 'ipv4' }]);
  await ports.answer(asked.node, { t: 'port.ask', jobs: [{ job: asked.job, attempt: 1, back: [] }] });
  expect(ports.admit(asked)).toEqual(['127.0.0.1']);
  listeners.mockResolvedValue([]);
  await expect.poll(() => ports.admit(asked), { timeout: 15_000 }).toBeNull();
});
