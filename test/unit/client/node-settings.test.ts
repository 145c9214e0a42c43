import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { changeSetting, readSettings } from '../../../src/client/settings/node-settings.ts';
import { type Home, homeAt } from '../../../src/settings/home-paths.ts';
import { noteUnmet } from '../../../src/settings/network-wish.ts';
import { temporaryFolders } from '../../fixtures/temporary-folder.ts';

const folder = temporaryFolders();
let home: Home;

beforeEach(() => {
  home = homeAt(join(folder(), 'home'));
});
afterEach(() => vi.unstubAllEnvs());

function writeInHome(file: string, text: string): void {
  mkdirSync(home.path, { recursive: true });
  writeFileSync(file, text);
}

const winnerOf = async (key: string): Promise<string | null> =>
  (await readSettings(home)).stateOf(key).overridden_by;

it('a setting is changed without a home, and names the default that follows from it', async () => {
  expect(await changeSetting(home, 'overloaded.cpu_percent', ['60'])).toEqual({
    previous: 40,
    followers: ['overloaded.keep_free'],
  });
});

it('no setting is changed in a file that the schema refuses', async () => {
  writeInHome(home.config, 'slot = 2\n');
  await expect(changeSetting(home, 'mdns', ['off'])).rejects.toThrow('Nothing was changed');
  expect(readFileSync(home.config, 'utf8')).toBe('slot = 2\n');
});

it('a job changes no setting while the daemon is down', async () => {
  vi.stubEnv('MESHWORK_JOB_ID', 'some');
  await expect(changeSetting(home, 'slots', ['2'])).rejects.toThrow('ask your user');
});

it("without a daemon, this shell's variable wins over the file", async () => {
  vi.stubEnv('MESHWORK_SLOTS', '2');
  expect(await winnerOf('slots')).toBe('MESHWORK_SLOTS=2');
});

it.each([
  ['slots', '--slots 3'],
  ['log.level', 'MESHWORK_LOG_LEVEL=warn'],
  ['peers', null],
])('without a daemon, what the service has for %s wins: %s', async (key, winner) => {
  const flags = ['--slots', '3', '--peer', 'tower'];
  const record = {
    scope: 'user',
    file: 'unit',
    sum: '',
    flags,
    env: { MESHWORK_LOG_LEVEL: 'warn' },
  };
  writeInHome(home.service, JSON.stringify(record));
  expect(await winnerOf(key)).toBe(winner);
});

it('the wish to stay off the network wins over the file', async () => {
  noteUnmet(home, { mdns: false });
  expect(await winnerOf('mdns')).toBe('--no-mdns');
});
