import { spawnSync } from 'node:child_process';
import { readFileSync, statSync, mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, beforeAll, describe } from 'vitest';
import { copyPackage } from '../../../../src/client/program-folder.ts';
import { thorough } from '../../../fixtures/soak.ts';
import { filesBelow, temporaryFolders, writeTree } from '../../../fixtures/temporary-folder.ts';
import { tmpdir } from 'node:os';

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

describe.runIf(thorough)('the real package', () => {
  let dist: string;
  beforeAll(() => {
    const copy = mkdtempSync(join(tmpdir(), 'meshwork-test-'));
    copyPackage('.', copy);
    dist = join(copy, 'dist');
    return () => rmSync(copy, { recursive: true, force: true });
  });

  const MACH_O = 'cffaedfe';
  const ELF = '7f454c46';
  const prebuilt = (platform: string, name: string): string =>
    join(dist, 'terminals/prebuilds', platform, name);
  const printed = (script: string): string =>
    spawnSync(process.execPath, ['-e', script], { cwd: dist }).stdout.toString();

  it.each([
    { platform: 'darwin-arm64', magic: MACH_O },
    { platform: 'darwin-x64', magic: MACH_O },
    { platform: 'linux-arm64', magic: ELF },
    { platform: 'linux-x64', magic: ELF },
  ])('the package that `add` sends brings terminals for $platform', ({ platform, magic }) => {
    expect(readFileSync(prebuilt(platform, 'pty.node')).toString('hex', 0, 4)).toBe(magic);
  });

  it.each(['darwin-arm64', 'darwin-x64'])(
    'the package that `add` sends has an executable helper for the terminals of %s',
    (platform) => {
      expect(statSync(prebuilt(platform, 'spawn-helper')).mode & 0o100).not.toBe(0);
    },
  );

  it('the package that `add` sends can give a command a terminal', () => {
    // The command stays, since the library waits only a moment for the output of one that has ended.
    const script =
      "require('./terminals/lib').spawn('sh', ['-c', 'tty; read line']).onData((text) => process.stdout.write(text, () => process.exit()))";
    expect(printed(script)).toMatch(/^\/dev\//);
  });

  it('the package that `add` sends brings the library that finds GPUs', () => {
    const script =
      "require('./systeminformation.cjs').gpu().then((found) => console.log(JSON.stringify(found)))";
    expect(JSON.parse(printed(script))).toBeInstanceOf(Array);
  });
});
