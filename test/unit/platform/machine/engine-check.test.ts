import { once } from 'node:events';
import { linkSync, readFileSync, symlinkSync } from 'node:fs';
import { type AddressInfo, connect, createServer, type Server } from 'node:net';
import { join } from 'node:path';
import { afterEach, expect, it } from 'vitest';
import { type Client, EngineCheck } from '../../../../src/platform/machine/engine-check.ts';
import { temporaryFolders, writeScript } from '../../../fixtures/temporary-folder.ts';

const folder = temporaryFolders();
const servers: Server[] = [];
afterEach(() => servers.splice(0).forEach((server) => server.close()));

async function listen(at: { path: string } | { host: string; port: number }): Promise<Server> {
  const server = createServer();
  servers.push(server);
  await once(server.listen(at), 'listening');
  return server;
}

/** A client that tells DOCKER_HOST as its address, and whose other commands end with `code`. */
function machine({ code = 1, client = 'docker' as Client } = {}) {
  const root = folder();
  const path = join(root, client);
  const script = `echo "$1" >> '${root}/calls'
case $1 in context|system) printf %s "$DOCKER_HOST";; *) exit ${code};; esac`;
  writeScript(path, script);
  const check = new EngineCheck();
  const socket = join(root, 's');
  return {
    socket,
    calls: (): string => readFileSync(join(root, 'calls'), 'utf8'),
    answers: (address = `unix://${socket}`): Promise<boolean> =>
      check.answers(client, path, { env: { DOCKER_HOST: address } }),
  };
}

it('an engine counts as soon as it is opened, and no longer than until it is closed', async () => {
  const { socket, answers } = machine();

  const before = await answers();
  const engine = await listen({ path: socket });
  const opened = await answers();
  await once(engine.close(), 'close');

  expect({ before, opened, closed: await answers() }).toEqual({
    before: false,
    opened: true,
    closed: false,
  });
});

it('a socket that an engine has left behind does not count', async () => {
  const { socket, answers } = machine();
  const engine = await listen({ path: `${socket}2` });
  linkSync(`${socket}2`, socket);
  await once(engine.close(), 'close');

  expect(await answers()).toBe(false);
});

it.runIf(process.platform === 'linux')('a socket of systemd gets no connection', async () => {
  const { socket, answers } = machine();
  const engine = await listen({ path: `${socket}2` });
  symlinkSync(`${socket}2`, socket);
  const firstWords = once(engine, 'connection').then(async ([one]) => (await one.toArray()).join());

  await answers();
  connect(socket).end('the test');

  expect(await firstWords).toBe('the test');
});

it('the client of an engine that listens is asked only once, and only for its address', async () => {
  const { socket, answers, calls } = machine();
  await listen({ path: socket });

  await answers();
  await answers();

  expect(calls()).toBe('context\n');
});

it.each(['ssh://me@prod', 'tcp://prod:2376'])(
  'the engine at %s counts unasked',
  async (address) => {
    expect(await machine().answers(address)).toBe(true);
  },
);

it('a client that works counts, although its socket is not on this machine', async () => {
  expect(await machine({ code: 0 }).answers()).toBe(true);
});

it.each([
  // `colima stop` removes the context that DOCKER_CONTEXT still names.
  { says: 'context "colima": context not found', answers: false },
  { says: 'Cannot connect to the Docker daemon', answers: false },
  { says: 'unknown command', answers: true },
])('a client that only says $says has an engine: $answers', async ({ says, answers }) => {
  const path = join(folder(), 'docker');
  writeScript(path, `echo '${says}' >&2; exit 1`);

  expect(await new EngineCheck().answers('docker', path, { env: {} })).toBe(answers);
});

it('podman without a machine has no engine', async () => {
  expect(await machine({ client: 'podman' }).answers('')).toBe(false);
});

it('podman has an engine while the port of its machine is open', async () => {
  const sshd = await listen({ host: '127.0.0.1', port: 0 });
  const address = `ssh://core@127.0.0.1:${(sshd.address() as AddressInfo).port}/run/podman.sock`;

  expect(await machine({ client: 'podman' }).answers(address)).toBe(true);
});
