import { linkSync, lstatSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { closingAsync } from '../../../src/platform/files/descriptors.ts';
import { InstalledNames } from '../../../src/sync/endpoint/installed-names.ts';
import { TreeFolders } from '../../../src/sync/files/tree-folders.ts';
import { temporaryFolders, writeTree } from '../../fixtures/temporary-folder.ts';

const temporary = temporaryFolders();

it.each([
  { path: 'a.js', others: ['node_modules/p/a.js'], isFound: true },
  { path: 'a.js', others: ['node_modules/p/a.js', '../stored'], isFound: false },
  { path: 'a.js', others: ['.env'], isFound: false },
  { path: 'node_modules/p/a.js', others: ['../stored'], isFound: false },
])(
  '$path with the hard links $others is a file of the project that only an install shares: $isFound',
  async ({ path, others, isFound }) => {
    const root = join(temporary(), 'project');
    writeTree(root, { [path]: 'text', 'node_modules/p/package.json': '{}' });
    for (const other of others) linkSync(join(root, path), join(root, other));
    const stat = lstatSync(join(root, path));

    const found = await closingAsync(new TreeFolders(root, null), (folders) =>
      new InstalledNames().withAllOtherNamesIn(folders, ['node_modules'], new Map([[path, stat]])),
    );
    expect(found.has(stat.ino)).toBe(isFound);
  },
);
