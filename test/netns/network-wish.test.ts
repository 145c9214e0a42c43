// If one of these tests fails, a node listens on all addresses. So they run on a LAN of their own.
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, beforeEach, expect, it } from 'vitest';
import { connectDaemon } from '../../src/client/api-client.ts';
import { createLan, type Lan } from '../fixtures/netns.ts';
import { CLI, prepareHome, type RunOptions, startProgram } from '../fixtures/nodes.ts';
import { folderOfRun } from '../fixtures/run-folder.ts';
import { until } from '../fixtures/until.ts';

const TAKEN = '127.0.0.1:7400';
const FREE = '127.0.0.1:7401';
const ANY_ON_LOOPBACK = '127.0.0.1:0';
const ALL_ADDRESSES = '0.0.0.0:47470';

let lan: Lan;
let home: string;

beforeAll(async () => {
  lan = createLan(1);
  const program = `require('net').createServer().listen(7400, '127.0.0.1', () => console.log('up'))`;
  const holder = lan.spawn(lan.host(0), [process.execPath, '-e', program]);
  await until('the port is taken', () => holder.stdout?.read() !== null);
});
afterAll(() => lan.close());

beforeEach(async () => {
  home = folderOfRun('wish-');
  await prepareHome(home);
});
afterEach(() => meshwork('down'));

async function meshwork(line: string, env: RunOptions['env'] = {}) {
  const onHost = ['netns', 'exec', lan.host(0).namespace, process.execPath, CLI, '--home', home];
  const { code, stdout, stderr } = await startProgram('ip', [...onHost, ...line.split(' ')], {
    env,
  }).done;
  return { code, said: `${stderr.toString()}${stdout.toString()}` };
}

async function settingsOfDaemon() {
  const api = await connectDaemon(join(home, 'control.sock'));
  const { listen, mdns } = await api.call('settings', {}).finally(() => api.close());
  return { listen, mdns };
}

it.each([
  { line: `up --no-mdns --listen ${TAKEN}`, env: {}, listen: ANY_ON_LOOPBACK },
  { line: `up --no-such --no-mdns --listen=${FREE}`, env: {}, listen: FREE },
  {
    line: 'up --foreground --slots many',
    env: { MESHWORK_MDNS: 'off', MESHWORK_LISTEN: FREE },
    listen: FREE,
  },
])('after `$line` has failed, `invite` starts a node on $listen', async ({ line, env, listen }) => {
  expect(await meshwork(line, env)).toMatchObject({ code: 125 });
  await meshwork('invite');
  expect(await settingsOfDaemon()).toEqual({ listen, mdns: false });
});

it('a failed `service install` says what it has noted, and how to take that back', async () => {
  // This keeps the command from the machine's own service manager.
  writeFileSync(join(home, 'service.json'), 'damaged');
  const { said } = await meshwork('--json service install', { MESHWORK_MDNS: 'false' });
  rmSync(join(home, 'service.json'));
  expect(said).toMatch(/"message":.*is damaged.*every start of this node is without mDNS.*--mdns/);
});

it('after a `restart` has failed, no later one goes back to all addresses until it is asked to', async () => {
  await meshwork('up');
  await meshwork(`restart --no-mdns --listen ${TAKEN}`);
  await meshwork('restart');
  expect(await settingsOfDaemon()).toEqual({ listen: ANY_ON_LOOPBACK, mdns: false });

  await meshwork(`restart --mdns --listen ${ALL_ADDRESSES}`);
  expect(await settingsOfDaemon()).toEqual({ listen: ALL_ADDRESSES, mdns: true });
});

it('a variable that came too late for a running daemon holds for the next `up`', async () => {
  await meshwork('up');
  expect(await meshwork('up', { MESHWORK_MDNS: 'false' })).toEqual({
    code: 0,
    said: expect.stringContaining('! every start of this node is without mDNS') as string,
  });
  await meshwork('down');
  await meshwork('up');
  expect(await settingsOfDaemon()).toEqual({ listen: ALL_ADDRESSES, mdns: false });
});

it('the flags of an `up` that worked hold for `invite`, and not for the next `up`', async () => {
  await meshwork(`up --no-mdns --listen ${FREE}`);
  await meshwork('down');
  await meshwork('invite');
  expect(await settingsOfDaemon()).toEqual({ listen: FREE, mdns: false });

  await meshwork('down');
  await meshwork('up');
  expect(await settingsOfDaemon()).toEqual({ listen: ALL_ADDRESSES, mdns: true });
});
