import { spawnSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { CLI } from '../fixtures/nodes.ts';
import { temporaryFolders } from '../fixtures/temporary-folder.ts';

const folder = temporaryFolders();

it('under a Node.js that lacks what meshwork needs, the program says which versions to install', () => {
  const likeVersion21 = join(folder(), 'like-21.cjs');
  writeFileSync(likeVersion21, "delete process.getBuiltinModule; delete require('zlib').crc32;");

  const ran = spawnSync(process.execPath, ['--require', likeVersion21, CLI, '--version'], {
    encoding: 'utf8',
  });

  expect(ran).toMatchObject({
    status: 125,
    stdout: '',
    stderr:
      `meshwork: Node.js ${process.versions.node} is too old; nothing was done. ` +
      'Install 22.3 or newer, or 20.19 or a later 20.x\n',
  });
});
