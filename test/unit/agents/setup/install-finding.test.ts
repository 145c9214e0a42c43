import { join } from 'node:path';
import { expect, it } from 'vitest';
import { installFinding } from '../../../../src/agents/setup/install-finding.ts';
import { temporaryFolders, writeTree } from '../../../fixtures/temporary-folder.ts';

const newFolder = temporaryFolders();

function findingIn(prefix: string, files: Readonly<Record<string, string>>) {
  const folder = join(newFolder(), prefix);
  writeTree(folder, files);
  return installFinding(join(folder, 'lib/node_modules/meshwork'), ['meshwork restart']);
}

it.each([
  '.nvm/versions/node/v26.1.0',
  'Library/Application Support/fnm/node-versions/v26.1.0/installation',
  '.local/share/mise/installs/node/26.1.0',
  '.asdf/installs/nodejs/26.1.0',
  '.volta/tools/image/packages/meshwork',
])('an install in %s is no fault, but gets the advice to move', (prefix) => {
  expect(findingIn(prefix, { 'bin/node': '' })).toMatchObject({
    ok: true,
    remedy: expect.stringMatching(
      /^npm install -g --prefix ~\/\.local .* && meshwork restart && \w+ uninstall .*meshwork$/,
    ) as string,
  });
});

it.each([
  { prefix: '.local', program: 'node' },
  { prefix: 'opt/homebrew', program: 'node' },
  { prefix: 'opt/meshwork/2.1.0', program: 'meshwork' },
])('an install in $prefix gets no advice', ({ prefix, program }) => {
  expect(findingIn(prefix, { [`bin/${program}`]: '' })).toBeNull();
});
