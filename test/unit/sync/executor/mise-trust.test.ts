import { join } from 'node:path';
import { expect, it } from 'vitest';
import { miseTrustOf } from '../../../../src/sync/executor/mise-trust.ts';
import { temporaryFolders, writeTree } from '../../../fixtures/temporary-folder.ts';

const newFolder = temporaryFolders();

it('the paths that mise trusts on a node stay trusted beside the project', async () => {
  const root = newFolder();
  const trust = await miseTrustOf(root);
  expect(trust({ MISE_TRUSTED_CONFIG_PATHS: '/srv:/opt' })).toEqual({
    MISE_TRUSTED_CONFIG_PATHS: `/srv:/opt:${root}`,
  });
});

it.each(['mise.toml', '.mise/config.toml', 'mise/config.toml', '.config/mise.toml'])(
  'the setting of mise is not replaced if %s above the project may need it',
  async (file) => {
    const folder = newFolder();
    writeTree(folder, { [file]: '[env]' });
    expect((await miseTrustOf(join(folder, 'team/app')))({})).toEqual({});
  },
);

it.each(['app', '.config/app'])('the global settings of mise leave %s trusted', async (path) => {
  const home = newFolder();
  writeTree(home, { '.config/mise/config.toml': '[env]' });
  expect((await miseTrustOf(join(home, path)))({})).toHaveProperty('MISE_TRUSTED_CONFIG_PATHS');
});

it('a path with a colon is not trusted, since mise would trust another folder', async () => {
  expect((await miseTrustOf(join(newFolder(), 'app:2')))({})).toEqual({});
});
