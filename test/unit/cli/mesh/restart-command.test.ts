import { join } from 'node:path';
import { beforeEach, expect, it } from 'vitest';
import { restartCommand } from '../../../../src/cli/mesh/restart-command.ts';
import type { UpOptions } from '../../../../src/cli/mesh/up-flags.ts';
import { noteWishOfFailedCommand, noteWishOfUp } from '../../../../src/client/network-wish.ts';
import { type Home, homeAt } from '../../../../src/settings/home-paths.ts';
import { notedLimits } from '../../../../src/settings/network-wish.ts';
import { MeshError } from '../../../../src/util/index.ts';
import { temporaryFolders } from '../../../fixtures/temporary-folder.ts';

/** A wish: flags that limit the network, which a node notes for its later starts. */
const QUIET = ['--no-mdns', '--listen', '127.0.0.1:7400'];
const QUIET_LIMITS = { listen: { host: '127.0.0.1', port: 7400 }, forbidsMdns: true };

const folder = temporaryFolders();
let home: Home;
beforeEach(() => void (home = homeAt(join(folder(), 'node'))));

async function restartWithoutDaemon(options: UpOptions): Promise<void> {
  const connect = () => Promise.reject(new MeshError('daemon_not_running', 'no daemon runs'));
  const context = { home, cliPath: '', json: false, connect, words: [] };
  await expect(restartCommand(context, options)).rejects.toThrow('no daemon runs');
}

it.each([
  { earlier: 'an `up` that worked', note: noteWishOfUp },
  { earlier: 'a command that failed', note: noteWishOfFailedCommand },
])('a `restart` that fails does not take back the wish of $earlier', async ({ note }) => {
  await note(home, QUIET);
  await restartWithoutDaemon({ mdns: true, listen: '0.0.0.0:7400' });
  expect(notedLimits(home)).toEqual(QUIET_LIMITS);
});

it('a `restart` that fails still notes its own wish for loopback and no mDNS', async () => {
  await restartWithoutDaemon({ mdns: false, listen: '127.0.0.1:7400' });
  expect(notedLimits(home)).toEqual(QUIET_LIMITS);
});
