import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { fillScript, quoted } from '../../../../src/util/index.ts';
import { readTree, temporaryFolders, writeTree } from '../../../fixtures/temporary-folder.ts';

const temporaryFolder = temporaryFolders();
const INSTALL = readFileSync('src/cli/add/install.sh', 'utf8');

it("two runs of `add` keep backups of the user's scripts where its program goes, but none of its own", () => {
  const local = temporaryFolder();
  const script = fillScript(INSTALL, {
    lib: quoted(join(local, 'lib')),
    bin: quoted(join(local, 'bin/meshwork')),
  });
  writeTree(local, { 'bin/meshwork': 'mine', 'bin/meshwork.old': 'mine, too' });
  for (const version of ['1', '2']) {
    writeTree(local, { 'lib.new/version': version });
    execFileSync('sh', [
      '-c',
      `${script}\nput_in_place '# Made by \`meshwork add\`.' && forget_old`,
    ]);
  }
  expect(readTree(local)).toEqual({
    'bin/meshwork': expect.stringContaining('Made by') as string,
    'bin/meshwork.before-meshwork': 'mine, too',
    'bin/meshwork.before-meshwork~': 'mine',
    'lib/version': '2',
  });
});
