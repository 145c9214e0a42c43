import { spawnSync } from 'node:child_process';
import { readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { copyPackage } from '../../../../src/client/program-folder.ts';
import { thorough } from '../../../fixtures/soak.ts';
import { filesBelow, temporaryFolders, writeTree } from '../../../fixtures/temporary-folder.ts';

const folder = temporaryFolders();

it('the package that `add` sends takes the files of the package, and no others', () => {
  const from = folder();
  writeTree(from, {
    'package.json': JSON.stringify({ files: ['dist', 'config/example.toml'] }),
    'dist/cli.js': '',
    'config/example.toml': '',
    'config/other.toml': '',
    'node_modules/tests/package.json': '{}',
  });
  const to = folder();
  copyPackage(from, to);
  expect(filesBelow(to)).toEqual(['config/example.toml', 'dist/cli.js', 'package.json']);
});

it.runIf(thorough)(
  'the package that `add` sends brings terminals for Macs and Linux of both architectures, and the library that finds GPUs',
  () => {
    const to = folder();
    copyPackage('.', to);
    for (const platform of ['darwin-arm64', 'darwin-x64', 'linux-arm64', 'linux-x64']) {
      const built = join(to, 'dist/terminals/prebuilds', platform);
      const isMac = platform.startsWith('darwin');
      expect(readFileSync(join(built, 'pty.node')).toString('hex', 0, 4)).toBe(
        isMac ? 'cffaedfe' : '7f454c46',
      );
      if (isMac) expect(statSync(join(built, 'spawn-helper')).mode & 0o100).not.toBe(0);
    }
    const printed = (script: string): string =>
      spawnSync(process.execPath, ['-e', script], { cwd: join(to, 'dist') }).stdout.toString();
    expect(
      // The command stays, since the library waits only a moment for the output of one that has ended.
      printed(
        "require('./terminals/lib').spawn('sh', ['-c', 'tty; read line']).onData((text) => process.stdout.write(text, () => process.exit()))",
      ),
    ).toMatch(/^\/dev\//);
    expect(
      printed("require('./systeminformation.cjs').graphics().then((found) => console.log(found))"),
    ).toContain('controllers');
  },
);
