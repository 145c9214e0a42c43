/** `meshwork config` says truly whether a running daemon goes by a setting. */
import { afterAll, beforeAll, expect, it } from 'vitest';
import { CLI, type Ran, TestMesh } from '../fixtures/nodes.ts';

let mesh: TestMesh;

beforeAll(async () => {
  mesh = await TestMesh.start(['desk'], {
    upFlags: { desk: ['--slots', '3'] },
    env: { desk: { MESHWORK_LOG_LEVEL: 'warn' } },
  });
});
afterAll(() => mesh.stop());

const typed = (...words: string[]): Promise<Ran> => mesh.node('desk').run(words);
const printed = async (...words: string[]): Promise<string> =>
  (await typed(...words)).stdout.toString();
const ofDaemon = () => mesh.node('desk').ask((api) => api.call('settings', {}));

it('a setting that holds at once is said to, and the daemon has it', async () => {
  expect(await printed('config', 'set', 'route.os', 'any')).toBe(
    'route.os = "any" (was "same"); it applies already\n',
  );
  expect((await ofDaemon()).route_os).toBe('any');
});

it('a setting is said to need a restart until the daemon has it', async () => {
  const needsRestart = async (...words: string[]): Promise<unknown> =>
    JSON.parse(await printed('--json', 'config', ...words)).needs_restart;
  expect(await needsRestart('set', 'notify', 'true')).toBe(true);
  expect((await ofDaemon()).notify).toBe(false);

  await typed('restart');
  expect(await needsRestart('get', 'notify')).toBe(false);
  expect((await ofDaemon()).notify).toBe(true);
});

it('the list names the flag and the variable with which the daemon was started', async () => {
  const list = await printed('config');
  expect(list).toContain('--slots 3 of the daemon wins over the file');
  expect(list).toContain('MESHWORK_LOG_LEVEL=warn of the daemon wins over the file');
});

it('`get` prints the items of a list alone, one on each line', async () => {
  await typed('config', 'set', 'exec.deny', 'sudo', 'git push');
  expect(await printed('config', 'get', 'exec.deny')).toBe('sudo\ngit push\n');
});

it('a job cannot change a setting', async () => {
  const set = [process.execPath, CLI, 'config', 'set', 'mcp.allow_destructive', 'true'];
  const { stderr } = await typed('run', '--', ...set);
  expect(stderr.toString()).toContain('a job cannot change settings');
  expect(await printed('config', 'get', 'mcp.allow_destructive')).toBe('false\n');
});

it('the keys of settings are completed', async () => {
  expect(await printed('complete', '--', 'config', 'set', 'rou')).toBe('route.os\t\n');
});
