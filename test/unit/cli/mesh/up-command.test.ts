import { join } from 'node:path';
import { beforeEach, expect, it } from 'vitest';
import { upCommand } from '../../../../src/cli/mesh/mesh-commands.ts';
import type { UpOptions } from '../../../../src/cli/mesh/up-flags.ts';
import { noteWishOfFailedCommand, noteWishOfUp } from '../../../../src/client/network-wish.ts';
import { type Home, homeAt } from '../../../../src/settings/home-paths.ts';
import { notedLimits } from '../../../../src/settings/network-wish.ts';
import { temporaryFolders } from '../../../fixtures/temporary-folder.ts';

/** A wish: flags that limit the network, which a node notes for its later starts. */
const QUIET = ['--no-mdns', '--listen', '127.0.0.1:7400'];
const QUIET_LIMITS = { listen: { host: '127.0.0.1', port: 7400 }, forbidsMdns: true };
const OPEN = { mdns: true, listen: '0.0.0.0:7400' };

const folder = temporaryFolders();
let home: Home;
beforeEach(() => void (home = homeAt(join(folder(), 'node'))));

const failToStart = () => Promise.reject(new Error('the daemon could not start'));

function up(options: UpOptions, runDaemon: () => Promise<number> = failToStart) {
  const context = { home, cliPath: '', json: false, connect: failToStart, words: [] };
  return upCommand(context, options, { runDaemon });
}

it.each([
  { earlier: 'an `up` that worked', note: noteWishOfUp },
  { earlier: 'a command that failed', note: noteWishOfFailedCommand },
])('an `up` that is refused does not take back the wish of $earlier', async ({ note }) => {
  await note(home, QUIET);
  await expect(up({ ...OPEN, slots: 'many' })).rejects.toThrow('slots');
  expect(notedLimits(home)).toEqual(QUIET_LIMITS);
});

it('an `up --foreground` whose daemon does not start takes no wish back', async () => {
  await noteWishOfUp(home, QUIET);
  await expect(up({ ...OPEN, foreground: true })).rejects.toThrow('could not start');
  expect(notedLimits(home)).toEqual(QUIET_LIMITS);
});

it('an `up` that works takes a wish back', async () => {
  await noteWishOfUp(home, QUIET);
  await up({ ...OPEN, foreground: true }, () => Promise.resolve(0));
  expect(notedLimits(home)).toEqual({ listen: null, forbidsMdns: false });
});
