import { spawnSync } from 'node:child_process';
import { readFileSync, rmSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { addTerminals, copyPackage } from '../../../../src/cli/add/own-package.ts';
import { filesBelow, temporaryFolders, writeTree } from '../../../fixtures/temporary-folder.ts';

const folder = temporaryFolders();
const needs = (...names: readonly string[]): string =>
  JSON.stringify({ dependencies: Object.fromEntries(names.map((name) => [name, '*'])) });

it('takes the files of the package, and what it needs, from wherever npm has put that', () => {
  const from = folder();
  writeTree(from, {
    'node_modules/meshwork/package.json': JSON.stringify({
      files: ['dist', 'LICENSE'],
      dependencies: { a: '1', '@s/b': '1' },
      devDependencies: { tests: '1' },
      optionalDependencies: { absent: '1' },
    }),
    'node_modules/meshwork/dist/cli.js': '',
    'node_modules/meshwork/LICENSE': '',
    'node_modules/meshwork/src/main.ts': '',
    // The package needs another version of it than everybody else.
    'node_modules/meshwork/node_modules/a/package.json': needs(),
    'node_modules/meshwork/node_modules/a/new.js': '',
    'node_modules/a/package.json': needs('c'),
    'node_modules/a/old.js': '',
    'node_modules/@s/b/package.json': needs('a'),
    'node_modules/@s/b/index.js': '',
    'node_modules/@s/b/index.js.map': '',
    'node_modules/@s/b/index.d.ts': '',
    'node_modules/c/package.json': needs('a'),
    'node_modules/tests/package.json': needs(),
  });
  const to = folder();
  copyPackage(join(from, 'node_modules/meshwork'), to);
  expect(filesBelow(to)).toEqual([
    'LICENSE',
    'dist/cli.js',
    'node_modules/@s/b/index.js',
    'node_modules/@s/b/node_modules/a/old.js',
    'node_modules/@s/b/node_modules/a/package.json',
    'node_modules/@s/b/package.json',
    'node_modules/a/new.js',
    'node_modules/a/package.json',
    'node_modules/c/node_modules/a/old.js',
    'node_modules/c/node_modules/a/package.json',
    'node_modules/c/package.json',
    'package.json',
  ]);
});

it('brings terminals for Macs and Linux of both architectures, which the library finds', () => {
  const to = folder();
  copyPackage('.', to);
  const packageOf = (platform: string): string => join(to, `node_modules/@lydell/node-pty-${platform}`);
  rmSync(packageOf(`${process.platform}-${process.arch}`), { recursive: true });
  addTerminals(to);
  for (const platform of ['darwin-arm64', 'darwin-x64', 'linux-arm64', 'linux-x64']) {
    const built = join(packageOf(platform), 'prebuilds', platform);
    const isMac = platform.startsWith('darwin');
    expect(readFileSync(join(built, 'pty.node')).toString('hex', 0, 4)).toBe(isMac ? 'cffaedfe' : '7f454c46');
    if (isMac) expect(statSync(join(built, 'spawn-helper')).mode & 0o100).not.toBe(0);
  }
  const script = "require('@lydell/node-pty').spawn('tty').onData((text) => process.stdout.write(text))";
  expect(spawnSync(process.execPath, ['-e', script], { cwd: to }).stdout.toString()).toMatch(/^\/dev\//);
});

it('says what an installation lacks', () => {
  const from = folder();
  writeTree(from, { 'package.json': needs('gone') });
  expect(() => copyPackage(from, folder())).toThrow(/lacks gone/);
});
