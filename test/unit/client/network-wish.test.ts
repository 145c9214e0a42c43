import { existsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeEach, expect, it } from 'vitest';
import {
  noteWishOfFailedCommand,
  noteWishOfRestart,
  noteWishOfUp,
} from '../../../src/client/network-wish.ts';
import { type Home, homeAt } from '../../../src/settings/home-paths.ts';
import { notedLimits } from '../../../src/settings/network-wish.ts';
import { temporaryFolders } from '../../fixtures/temporary-folder.ts';

const QUIET = ['--no-mdns', '--listen', '127.0.0.1:7400'];
const QUIET_LIMITS = { listen: { host: '127.0.0.1', port: 7400 }, forbidsMdns: true };
const OPEN = ['--mdns', '--listen', '0.0.0.0:7400'];
const LOOPBACK = { host: '127.0.0.1', port: 0 };

const folder = temporaryFolders();
let home: Home;
beforeEach(() => void (home = homeAt(join(folder(), 'node'))));

it('the wish of `up` to stay off the network is noted', async () => {
  await noteWishOfUp(home, QUIET);
  expect(notedLimits(home)).toEqual(QUIET_LIMITS);
});

it('the wish of `restart` to stay off the network is noted', async () => {
  await noteWishOfRestart(home, QUIET);
  expect(notedLimits(home)).toEqual(QUIET_LIMITS);
});

it.each([
  { line: 'up --listen 10.0.0.1:99999', listen: LOOPBACK, forbidsMdns: false },
  { line: 'up --listen', listen: LOOPBACK, forbidsMdns: false },
  { line: 'up --slots --no-mdns', listen: null, forbidsMdns: true },
  { line: 'up --listen [::]:7400', listen: null, forbidsMdns: false },
])(
  'the failed `$line` limits the address to $listen.host, and forbids mDNS: $forbidsMdns',
  async ({ line, ...limits }) => {
    await noteWishOfFailedCommand(home, line.split(' '));
    expect(notedLimits(home)).toEqual(limits);
  },
);

it('a failure without a wish leaves no file', async () => {
  await noteWishOfUp(home, ['--slots', 'many']);
  await noteWishOfFailedCommand(home, ['up', '--slots', 'many']);
  expect(existsSync(home.path)).toBe(false);
});

it('a second try that names only another address stays without mDNS', async () => {
  await noteWishOfFailedCommand(home, QUIET);
  await noteWishOfUp(home, ['--listen', '0.0.0.0:7401']);
  expect(notedLimits(home)).toEqual({ listen: null, forbidsMdns: true });
});

it('the daemon that a service starts with its earlier flags takes no wish back', async () => {
  await noteWishOfFailedCommand(home, QUIET);
  const service = { scope: 'user', file: '/none', sum: '', flags: OPEN, env: {}, path: '' };
  writeFileSync(home.service, JSON.stringify(service));
  await noteWishOfUp(home, ['--foreground', ...OPEN]);
  expect(notedLimits(home)).toEqual(QUIET_LIMITS);
});

it('a damaged record keeps the node off the network', async () => {
  await noteWishOfUp(home, OPEN);
  writeFileSync(home.networkWish, '{');
  expect(notedLimits(home)).toEqual({ listen: LOOPBACK, forbidsMdns: true });
});

it('the error says so if the wish could not be noted', async () => {
  writeFileSync(home.path, 'a file');
  expect(await noteWishOfFailedCommand(home, QUIET)).toMatch(/could not be noted.*say that again/);
});
