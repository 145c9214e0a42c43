/** What `restart` says if the next daemon is not ready in time. The clock runs fast here. */
import { spawnSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it, onTestFinished, vi } from 'vitest';
import { restartCommand } from '../../../../src/cli/mesh/restart-command.ts';
import type { UpOptions } from '../../../../src/cli/mesh/up-flags.ts';
import { killDaemonsOf } from '../../../../src/client/daemon-control.ts';
import type { ApiClient } from '../../../../src/client/types.ts';
import { acquireLock } from '../../../../src/platform/storage/process-lock.ts';
import { PROTOCOL } from '../../../../src/protocol/version.ts';
import { ensureHome } from '../../../../src/settings/ensure-home.ts';
import { type Home, homeAt } from '../../../../src/settings/home-paths.ts';
import { MeshError, messageOf } from '../../../../src/util/index.ts';
import { temporaryFolders } from '../../../fixtures/temporary-folder.ts';

const MS_PER_LOOK_AT_CLOCK = 5000;
const STILL_STARTING = /^the new daemon \(pid \d+\) is still starting after 30 s/;

const folder = temporaryFolders();
let home: Home;
let cliPath: string;

beforeEach(() => {
  const root = folder();
  home = homeAt(join(root, 'node'));
  ensureHome(home);
  writeFileSync(home.config, 'mdns = false\nlisten = "127.0.0.1:0"\n');
  cliPath = join(root, 'never-ready.js');
  writeFileSync(cliPath, 'setTimeout(() => {}, 60_000);');

  let nowMs = 0;
  vi.spyOn(performance, 'now').mockImplementation(() => (nowMs += MS_PER_LOOK_AT_CLOCK));
});
afterEach(async () => {
  vi.restoreAllMocks();
  await killDaemonsOf(home);
});

/** Restarts a made-up daemon, and returns the message with which that fails. */
function failureOfRestart(detached: boolean, options: UpOptions = {}): Promise<string | void> {
  let hasEnded = false;
  const oldDaemon = {
    daemon: { protocol: PROTOCOL, pid: spawnSync('true').pid },
    whenClosed: Promise.resolve(''),
    close: () => {},
    call: (method: string) => {
      hasEnded ||= method === 'restart';
      return Promise.resolve({ detached, flags: [], env: {}, jobs_running: 0 });
    },
  } as unknown as ApiClient;
  const connect = (): Promise<ApiClient> =>
    hasEnded
      ? Promise.reject(new MeshError('daemon_not_running', 'no daemon runs'))
      : Promise.resolve(oldDaemon);
  const context = { home, cliPath, json: false, connect, words: [] };
  return restartCommand(context, options).catch(messageOf);
}

it.each([
  { flags: 'the same flags', options: {} },
  { flags: 'new flags', options: { name: 'tower' } },
])('`restart` with $flags says that a slow daemon is still starting', async ({ options }) => {
  expect(await failureOfRestart(true, options)).toMatch(STILL_STARTING);
});

it("`restart` says that a supervisor's slow daemon is still starting", async () => {
  const lock = await acquireLock(home.lock);
  onTestFinished(() => lock.release());
  expect(await failureOfRestart(false)).toMatch(STILL_STARTING);
});

it('`restart` says that the node is down if no supervisor has started a daemon', async () => {
  expect(await failureOfRestart(false)).toContain('This node is down now');
});
