import { join } from 'node:path';
import { afterEach, expect, it, vi } from 'vitest';
import { killsAtLogout, maySleepByItself } from '../../../../src/platform/machine/logind.ts';
import { temporaryFolders, writeScript } from '../../../fixtures/temporary-folder.ts';

const folder = temporaryFolders();
afterEach(() => {
  vi.unstubAllEnvs();
});

/** Leaves only these programs in the PATH, each a line of shell. */
function machineWith(programs: Readonly<Record<string, string>>): void {
  const bin = folder();
  for (const [name, line] of Object.entries(programs)) writeScript(join(bin, name), line);
  vi.stubEnv('PATH', bin);
}

it.each([
  ['KillUserProcesses=no', 'ada', false],
  ['KillUserProcesses=yes', 'ada', true],
  ['KillUserProcesses=yes', 'root', false],
  ['KillExcludeUsers=bob ada\nKillUserProcesses=yes', 'ada', false],
  ['KillOnlyUsers=bob\nKillUserProcesses=yes', 'ada', false],
  ['KillOnlyUsers=ada\nKillUserProcesses=no', 'ada', true],
])('with %j, whether logind kills at a logout of %s is %s', async (settings, account, kills) => {
  machineWith({ loginctl: `echo '${settings}'` });
  expect(await killsAtLogout(account)).toBe(kills);
});

const CAN_SLEEP = { busctl: `echo 's "challenge"'` };

it.each([
  ['a desktop', { ...CAN_SLEEP, systemctl: 'echo active' }],
  ['a machine whose logind suspends it', { ...CAN_SLEEP, loginctl: 'echo IdleAction=suspend' }],
])('%s may fall asleep by itself', async (_, programs) => {
  machineWith(programs);
  expect(await maySleepByItself()).toBe(true);
});

it.each([
  ['a server', { ...CAN_SLEEP, loginctl: 'echo IdleAction=ignore', systemctl: 'exit 3' }],
  ['a desktop that cannot sleep', { busctl: `echo 's "na"'`, systemctl: 'echo active' }],
  ['a container', {}],
])('%s does not fall asleep by itself', async (_, programs) => {
  machineWith(programs);
  expect(await maySleepByItself()).toBe(false);
});
