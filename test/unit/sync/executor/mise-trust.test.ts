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

it('the setting of mise is not replaced if a file above the project may need it', async () => {
  const folder = newFolder();
  writeTree(folder, { 'mise.toml': '[env]' });
  expect((await miseTrustOf(join(folder, 'team/app')))({})).toEqual({});
});

it('a path with a colon is not trusted, since mise would trust another folder', async () => {
  expect((await miseTrustOf(join(newFolder(), 'app:2')))({})).toEqual({});
});
