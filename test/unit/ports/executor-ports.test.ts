import { once } from 'node:events';
import { type AddressInfo, connect, createServer } from 'node:net';
import { expect, it, onTestFinished, vi } from 'vitest';
import type { JobId, NodeId } from '../../../src/util/ids.ts';
import { silentLogger as log } from '../../../src/util/log.ts';
import { system } from '../../../src/platform/system/this-system.ts';
import { ExecutorPorts } from '../../../src/ports/executor-ports.ts';
import { PORTS_MAX } from '../../../src/protocol/jobs/job-spec.ts';
import type { StreamMux } from '../../../src/protocol/streams/stream-mux.ts';
import { Tunnels } from '../../../src/ports/tunnels.ts';

const ACCEPTING = {
  findContainers: () => Promise.resolve({ ok: true, value: [] as never[] } as const),
  log,
  audit: { append: () => undefined },
  accessRefusal: () => null,
};

it('an executor admits no connection to a port that the job has closed, even if its origin has stopped asking', async () => {
  // macOS pauses between two lists of processes. On a fake timer, that pause would never end, and
  // hold up all later tests of this process.
  const table = await system.processes();
  vi.spyOn(system, 'processes').mockResolvedValue(table);
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'performance'] });
  onTestFinished(() => void vi.useRealTimers());
  const asked = { node: 'origin' as NodeId, job: 'job' as JobId, port: 5173 };
  const tree = { job: asked.job, attempt: 1, leaderPid: process.ppid, from: asked.node };
  const ports = new ExecutorPorts(
    {
      ...ACCEPTING,
      running: () => [tree],
      config: { exec: { mode: 'shell', deny: [] } },
      user: null,
    },
    new Tunnels({ log, link: () => null, admit: () => null }),
  );
  onTestFinished(() => {
    ports.stop();
    vi.restoreAllMocks();
  });
  vi.spyOn(system, 'listenersFingerprint').mockResolvedValue('');
  const listeners = vi
    .spyOn(system, 'listenersOf')
    .mockResolvedValue([{ pid: process.ppid, port: 5173, on: 'ipv4' }]);
  await ports.answer(asked.node, {
    t: 'port.ask',
    jobs: [{ job: asked.job, attempt: 1, back: [] }],
  });
  expect(ports.admit(asked)).toEqual(['127.0.0.1']);
  listeners.mockResolvedValue([]);
  vi.advanceTimersByTime(15_000);
  await expect.poll(() => ports.admit(asked)).toBeNull();
});

it('a connection to a port that two jobs lead back goes by the first, if the last ends while its account is checked', async () => {
  const node = 'origin' as NodeId;
  const first = 'first' as JobId;
  const last = 'last' as JobId;
  const tunnels = new Tunnels({ log, link: () => null, admit: () => null });
  const lead = vi.spyOn(tunnels, 'forward').mockImplementation((socket) => void socket.destroy());
  const ports = new ExecutorPorts(
    { ...ACCEPTING, running: () => [], config: { exec: { mode: 'shell', deny: [] } }, user: null },
    tunnels,
  );
  onTestFinished(() => {
    ports.stop();
    vi.restoreAllMocks();
  });
  let port = 0;
  // Another process may take a free port before it is opened again here.
  await expect
    .poll(async () => {
      const server = createServer().listen(0, '127.0.0.1');
      await once(server, 'listening');
      ({ port } = server.address() as AddressInfo);
      await once(server.close(), 'close');
      return ports.openBackPorts(node, first, [port]);
    })
    .toEqual([]);
  await ports.openBackPorts(node, last, [port]);
  const client = connect(port, '127.0.0.1');
  const connected = once(client, 'connect');
  vi.spyOn(system, 'ownConnections').mockImplementation(async () => {
    await connected;
    ports.ended(last);
    return new Set([`127.0.0.1:${client.localPort}->127.0.0.1:${port}`]);
  });
  await once(client.resume(), 'close');
  expect(lead.mock.calls.map(([, to]) => to)).toEqual([{ node, job: first, port }]);
});

/** An executor with a job of `ports open`, which asks for port 5432 and listens on 40 others. */
async function askToForward({ deny }: { deny: string[] }) {
  const asked = { node: 'origin' as NodeId, job: 'job' as JobId, port: 5432 };
  const tree = { job: asked.job, attempt: 1, leaderPid: process.ppid, from: asked.node };
  const send = vi.fn(() => true);
  const ports = new ExecutorPorts(
    { ...ACCEPTING, running: () => [tree], config: { exec: { mode: 'shell', deny } }, user: null },
    new Tunnels({
      log,
      link: () => ({ send, mux: {} as StreamMux }),
      admit: () => null,
    }),
  );
  onTestFinished(() => {
    ports.stop();
    vi.restoreAllMocks();
  });

  const many = Array.from({ length: 40 }, (_, at) => ({
    pid: process.ppid,
    port: 7000 + at,
    on: 'ipv4' as const,
  }));
  vi.spyOn(system, 'listenersOf').mockResolvedValue(many);
  await ports.answer(asked.node, {
    t: 'port.ask',
    jobs: [{ job: asked.job, attempt: 1, back: [], forward: 5432 }],
  });
  return { ports, asked, send };
}

const listOf = (report: object) => ({ t: 'port.list', jobs: [expect.objectContaining(report)] });

it('an executor forwards a port if no command is denied', async () => {
  const { ports, asked, send } = await askToForward({ deny: [] });
  expect(send).toHaveBeenCalledWith(listOf({ listens: [5432], unlisted: undefined }));
  expect(ports.admit(asked)).not.toBeNull();
});

it('an executor forwards no port if a command is denied', async () => {
  const { ports, asked } = await askToForward({ deny: ['psql'] });
  expect(ports.admit(asked)).toBeNull();
});

it("an executor names the first one of a job's ports that it cannot list", async () => {
  // As it may forward nothing, the job's own 40 ports are listed.
  const { send } = await askToForward({ deny: ['psql'] });
  const listens = Array.from({ length: PORTS_MAX }, (_, at) => 7000 + at);
  expect(send).toHaveBeenCalledWith(listOf({ listens, unlisted: 7000 + PORTS_MAX }));
});

it.each([{ deny: [] }, { deny: ['psql'] }])(
  'a forwarded port opens nothing for another node or at another port, with $deny denied',
  async ({ deny }) => {
    const { ports, asked } = await askToForward({ deny });
    expect(ports.admit({ ...asked, node: 'another' as NodeId })).toBeNull();
    expect(ports.admit({ ...asked, port: 5433 })).toBeNull();
  },
);

/** An executor with a job whose origin has asked to forward port 5432, and then port 5433. */
async function askToForwardTwice() {
  const asked = { node: 'origin' as NodeId, job: 'job' as JobId, port: 5432 };
  const key = { job: asked.job, attempt: 1 };
  const append = vi.fn();
  const access = { refusal: null as string | null };
  const ports = new ExecutorPorts(
    {
      ...ACCEPTING,
      audit: { append },
      accessRefusal: () => access.refusal,
      running: () => [{ ...key, leaderPid: process.ppid, from: asked.node }],
      config: { exec: { mode: 'shell', deny: [] } },
      user: null,
    },
    new Tunnels({ log, link: () => null, admit: () => null }),
  );
  onTestFinished(() => ports.stop());

  for (const forward of [5432, 5433])
    await ports.answer(asked.node, { t: 'port.ask', jobs: [{ ...key, back: [], forward }] });
  return { ports, asked, key, append, access };
}

it('a job forwards only the one port that its executor has logged', async () => {
  const { ports, asked, key, append } = await askToForwardTwice();
  expect(append.mock.calls).toEqual([
    [{ event: 'port', ...key, by: asked.node, port: 5432, outcome: 'opened' }],
  ]);
  expect(ports.admit({ ...asked, port: 5433 })).toBeNull();
});

it('an executor closes a forwarded port when its origin loses a role', async () => {
  const { ports, asked, access } = await askToForwardTwice();
  expect(ports.admit(asked)).not.toBeNull();
  access.refusal = 'does not let this origin submit (no role submit)';
  expect(ports.admit(asked)).toBeNull();
});
