import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { expect, it, onTestFinished } from 'vitest';
import { checkContext } from '../../../src/commands/index.ts';
import { SmallFileReader } from '../../../src/platform/files/small-file-reader.ts';
import { ExecutorPorts } from '../../../src/ports/executor-ports.ts';
import { Tunnels } from '../../../src/ports/tunnels.ts';
import type { JobId, NodeId } from '../../../src/util/ids.ts';
import { silentLogger as log } from '../../../src/util/log.ts';

it('a command is told that a port of its node leads to a third node', async () => {
  const exec = { mode: 'shell' as const, deny: [], env_allow: [] };
  const ports = new ExecutorPorts(
    {
      findContainers: () => Promise.resolve({ ok: true, value: [] }),
      log,
      audit: { append: () => undefined },
      accessRefusal: () => null,
      running: () => [],
      config: { exec },
      user: null,
    },
    new Tunnels({ log, link: () => null, admit: () => null }),
  );
  onTestFinished(() => ports.stop());

  let port = 0;
  // Another process may take a free port before it is opened again here.
  const leadToSofa = async () => {
    const server = createServer().listen(0, '127.0.0.1');
    await once(server, 'listening');
    ({ port } = server.address() as AddressInfo);
    await once(server.close(), 'close');
    return ports.openBackPorts('sofa' as NodeId, 'job' as JobId, [port]);
  };
  await expect.poll(leadToSofa).toEqual([]);

  const target = {
    command: { kind: 'line', line: 'make test' } as const,
    env: {},
    exec,
    reader: new SmallFileReader(),
    openBackPorts: (wanted: readonly number[]) =>
      ports.openBackPorts('desk' as NodeId, null, wanted),
  };
  const isHere = false;
  const context = { ports: { back: [port], required: false } };
  expect((await checkContext(context, target, isHere)).notices).toEqual([
    `leads its localhost:${port} to another node, for a job of that node: the command will reach the server there, not yours`,
  ]);
});

it.each([
  { taken: 5432, refusals: 0 },
  { taken: 6379, refusals: 1 },
])('a node refuses only for a port that is not optional: $taken', async ({ taken, refusals }) => {
  const target = {
    command: { kind: 'line', line: 'make test' } as const,
    env: {},
    exec: { mode: 'shell' as const, deny: [], env_allow: [] },
    reader: new SmallFileReader(),
    openBackPorts: async () => [taken],
  };
  const isHere = false;
  const context = { ports: { back: [5432, 6379], required: true, optional: [5432] } };
  expect((await checkContext(context, target, isHere)).refusals).toHaveLength(refusals);
});
