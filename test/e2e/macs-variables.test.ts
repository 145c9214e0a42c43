import { execFileSync } from 'node:child_process';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { type Ran, TestMesh } from '../fixtures/nodes.ts';

let mesh: TestMesh;
let cwd: string;

beforeAll(async () => {
  mesh = await TestMesh.start(['mac', 'builder'], {
    facts: { mac: { os: 'darwin', arch: 'arm64' }, builder: { os: 'linux', arch: 'x64' } },
  });
  cwd = mesh.folder('app');
  const line = 'git init -q; git config core.ignorecase true; git config core.filemode false; echo 1 > a; git add a';
  execFileSync('sh', ['-c', line], { cwd });
});
afterAll(() => mesh.stop());

const onBuilder = (line: string, env: Record<string, string> = {}, ...flags: string[]): Promise<Ran> =>
  mesh.node('mac').run(['run', '--on', 'builder', ...flags, '--', line], { cwd, env });

it('keeps variables of toolchains on their platform unless --env names them, and tells a failed command', async () => {
  const env = { CC: '/opt/homebrew/bin/gcc-14', CFLAGS: '-arch arm64', LDFLAGS: '-s', MODE: 'fast' };
  const ran = await onBuilder('echo "$CC|$CFLAGS|$LDFLAGS|$MODE"; false', env, '--env', 'LDFLAGS');
  expect(ran.stdout.toString()).toBe('||-s|fast\n');
  expect(ran.stderr.toString()).toContain('ran on another: CC, CFLAGS;');
});

it('replaces a locale that the node lacks, but not one that --env gives', async () => {
  const ran = await onBuilder('locale charmap', { LC_CTYPE: 'UTF-8', LANG: 'xx_XX.UTF-8' });
  expect([ran.stdout.toString(), ran.stderr.toString()]).toEqual(['UTF-8\n', expect.not.stringMatching(/locale:/)]);
  expect((await onBuilder('echo $LANG', {}, '--env', 'LANG=xx_XX')).stdout.toString()).toBe('xx_XX\n');
});

it.runIf(process.platform === 'linux')("leaves git's settings about the disk on each side", async () => {
  const ran = await onBuilder('git config core.ignorecase; git config core.filemode; git config core.trustctime no');
  // Modes arrive as the disk here shows them, so git there has to ignore them, too.
  expect(ran.stdout.toString()).toBe('false\n');
  const here = execFileSync('git', ['config', '--local', '--get-regexp', 'ignorecase|filemode|trustctime'], { cwd });
  expect(here.toString()).toBe('core.filemode false\ncore.ignorecase true\n');
});
