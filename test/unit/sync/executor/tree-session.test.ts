import { join } from 'node:path';
import { expect, it } from 'vitest';
import { programsOf } from '../../../../src/sync/executor/tree-session.ts';
import { temporaryFolders, writeTree } from '../../../fixtures/temporary-folder.ts';

const temporary = temporaryFolders();

it('an executor tells an origin whose commands are restricted of no path but the Python of the system', async () => {
  const folder = temporary();
  writeTree(folder, { 'bin/python3': '', notes: '' });
  const own = join(folder, 'bin/python3');
  const system = '/usr/bin/python3';
  const asked = [own, system, folder, join(folder, 'notes'), `/usr/bin/../..${own}`];
  const withShell = { exec: { mode: 'shell' }, user: null } as const;
  const withListedCommands = { ...withShell, exec: { mode: 'commands' } } as const;
  const asOtherUser = { ...withShell, user: { uid: 1, gid: 1 } };
  expect(await programsOf([own], withShell)).toEqual({ [own]: 'python3' });

  const onlySystemPython = await programsOf([system], withShell);
  expect(await programsOf(asked, withListedCommands)).toEqual(onlySystemPython);
  expect(await programsOf(asked, asOtherUser)).toEqual(onlySystemPython);
});
