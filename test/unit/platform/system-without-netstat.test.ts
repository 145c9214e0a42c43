// On some releases of macOS, netstat prints nothing. That must not make a port look free.
import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { basename, join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { Macos } from '../../../src/platform/system/macos.ts';
import { temporaryFolders, writeScript } from '../../fixtures/temporary-folder.ts';

const folder = temporaryFolders();
/** So lsof ends if only other accounts have servers. */
const FINDS_NOTHING = 'exit 1';

function macWith(programs: { readonly netstat: string; readonly lsof: string }): Macos {
  const bin = folder();
  for (const [name, line] of Object.entries(programs)) writeScript(join(bin, name), line);
  return new Macos((program) => join(bin, basename(program)));
}

async function listeningServer() {
  const server = createServer((socket) => socket.destroy()).listen(0, '127.0.0.1');
  onTestFinished(() => void server.close());
  await once(server, 'listening');
  return { server, port: (server.address() as AddressInfo).port };
}

it.each(['true', 'exit 1', 'echo "Active Internet connections (including servers)"'])(
  'a server that lsof does not show is found although netstat only does `%s`',
  async (netstat) => {
    const { port } = await listeningServer();
    const mac = macWith({ netstat, lsof: FINDS_NOTHING });
    expect((await mac.listeningPorts([port])).has(port)).toBe(true);
  },
);

it('a server that lsof shows is believed, although its port takes no connection', async () => {
  const { server, port } = await listeningServer();
  await once(server.close(), 'close');
  const mac = macWith({ netstat: 'true', lsof: `printf 'p1\\nf9\\ntIPv4\\nn*:${port}\\n'` });
  expect((await mac.listeningPorts([port])).has(port)).toBe(true);
});

it('a port that neither netstat nor lsof shows is free if it refuses connections', async () => {
  const { server, port } = await listeningServer();
  await once(server.close(), 'close');
  const mac = macWith({ netstat: 'true', lsof: FINDS_NOTHING });
  expect((await mac.listeningPorts([port])).has(port)).toBe(false);
});

it('the fingerprint of the listeners is empty, which means unknown, if netstat prints nothing', async () => {
  expect(await macWith({ netstat: 'true', lsof: FINDS_NOTHING }).listenersFingerprint()).toBe('');
});
