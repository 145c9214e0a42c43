import { truncateSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { scriptsHolding } from '../../../../src/sync/round/notices/bundled-paths.ts';
import { bytesOfText, MIB } from '../../../../src/util/index.ts';
import { temporaryFolders, writeTree } from '../../../fixtures/temporary-folder.ts';

const TREE = '/Users/zoë/meshwork-projects/0123abcd/p3f2a/1/app';
const newFolder = temporaryFolders();

it.each([
  { path: '.next/server/app/cache/route.js', isNamed: true },
  { path: 'dist/café.mjs', isNamed: true },
  { path: 'server.cjs', isNamed: true },
  { path: 'dist/server.js.map', isNamed: false },
  { path: '.next/cache/one.js', isNamed: false },
  { path: 'node_modules/.cache/one.js', isNamed: false },
])('$path with the path of a tree counts as a bundle: $isNamed', ({ path, isNamed }) => {
  const root = newFolder();
  writeTree(root, { [path]: `read('${TREE}/page.html')`, 'plain.js': 'read()' });
  const found = scriptsHolding(TREE, root, [bytesOfText(path), 'plain.js', 'gone.js']);
  expect(found).toEqual(isNamed ? [bytesOfText(path)] : []);
});

it('the search of bundles reads 32 MiB at most, and packages last', () => {
  const root = newFolder();
  const files = { 'node_modules/one/index.js': TREE, 'out/server.js': TREE };
  writeTree(root, files);
  truncateSync(join(root, 'out/server.js'), 32 * MIB);
  expect(scriptsHolding(TREE, root, Object.keys(files))).toEqual(['out/server.js']);
});
