import { execFileSync } from 'node:child_process';
import { copyFileSync, mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { ImitatedMac } from '../fixtures/imitated-mac.ts';
import { lacks } from '../fixtures/needs.ts';
import { CLI, startProgram, TestMesh } from '../fixtures/nodes.ts';
import { toolFolder } from '../fixtures/real-tools.ts';
import { folderOfRun } from '../fixtures/run-folder.ts';
import { TypedLine } from '../fixtures/same-line.ts';
import { writeScript } from '../fixtures/temporary-folder.ts';

const BUSYBOX = '/usr/bin/busybox';

/**
 * The words that start a daemon for which /usr/bin has only BusyBox's `programs`, git and Node.js,
 * and /usr/sbin nothing.
 */
function withOnly(folder: string, programs: readonly string[], path = '/usr/bin'): string[] {
  mkdirSync(folder, { recursive: true });
  for (const file of [BUSYBOX, '/usr/bin/git'])
    copyFileSync(file, join(folder, file.slice('/usr/bin/'.length)));
  for (const name of programs) symlinkSync('busybox', join(folder, name));
  writeFileSync(join(folder, 'node'), '');
  const steps = `mount --bind "$1" "$0/node"; mount -t tmpfs tmpfs /usr/sbin; mount --rbind "$0" /usr/bin; PATH=${path} exec "$@"`;
  return ['unshare', '--mount', '--propagation', 'private', 'sh', '-ec', steps, folder];
}

function launchers(root: string): Record<string, string[]> {
  const all = execFileSync(BUSYBOX, ['--list'], { encoding: 'utf8' }).trim().split('\n');
  const store = join(root, 'nix-store');
  mkdirSync(store);
  for (const name of all) symlinkSync(BUSYBOX, join(store, name));
  const closed = withOnly(
    join(root, 'closed-bin'),
    all.filter((name) => name !== 'nsenter'),
  );
  writeScript(join(root, 'closed-bin/nsenter'), 'echo "nsenter: no entry" >&2; exit 1');
  return {
    alpine: withOnly(join(root, 'alpine-bin'), all),
    nixos: withOnly(join(root, 'nixos-bin'), ['sh', 'env'], `${store}:/usr/bin`),
    closed,
  };
}

describe.skipIf(lacks('busybox'))('a node with the programs of another Linux', () => {
  let mesh: TestMesh;
  let project: TypedLine;
  beforeAll(async () => {
    const shell = { SHELL: '/bin/sh' };
    const env = { alpine: shell, nixos: shell, closed: shell };
    const launcher = launchers(folderOfRun('systems-'));
    mesh = await TestMesh.start(['desk', 'alpine', 'nixos', 'closed'], { launcher, env });
    project = new TypedLine(mesh, "it's mine", { 'sub/a.txt': 'one\n' });
  });
  afterAll(async () => mesh.stop());

  it.each(['alpine', 'nixos'])(
    'a node with the programs of another Linux runs a command at the own path of its project: %s',
    async (node) => {
      const line = `cd sub; mw 'pwd -P; echo "$PWD"; read -r a < a.txt; echo "$a" > b.txt; exit 3'`;
      expect(await project.play(line, ['--on', node])).toEqual(await project.play(line, null));
    },
  );

  it('a node with the programs of another Linux wraps a container tool under BusyBox', async () => {
    const docker = `printf '#!/bin/sh\\necho "$*"\\n' > docker; chmod +x docker; export PATH="$PWD:$PATH"`;
    const { stdout } = await project.play(`${docker}; mw 'docker run -v "$PWD:/src" image'`, [
      '--on',
      'alpine',
    ]);
    expect(stdout).toMatch(new RegExp(`^run -v ${mesh.node('alpine').home}/.*:/src image\n$`));
  });

  it('a node with the programs of another Linux does not claim views that it can make but not enter', async () => {
    const { stdout } = await mesh.node('closed').run(['doctor']);
    expect(stdout.toString()).toContain('no command can enter one: nsenter: no entry');
    expect(await project.play(`mw 'cat sub/a.txt'`, ['--on', 'closed'])).toMatchObject({
      code: 0,
      stdout: 'one\n',
    });
  });
});

const SHELLS = ['bash', 'zsh', 'fish'].filter((shell) => toolFolder(shell) !== null);

it.each(SHELLS)(
  "the shims of %s warn on a Mac that they lose the loader's variables",
  async (shell) => {
    const lines = `'${process.execPath}' '${CLI}' --home '${folderOfRun('home-')}' shims ${shell}`;
    const line = shell === 'fish' ? `${lines} | source` : `eval "$(${lines})"`;
    const said = async (env: Record<string, string>): Promise<string> =>
      (
        await startProgram(join(toolFolder(shell) ?? '', shell), ['-c', line], { env }).done
      ).stderr.toString();
    const mac = new ImitatedMac().env;
    const loader = { DYLD_LIBRARY_PATH: '/lib' };
    expect(await said({ ...mac, ...loader })).toContain('DYLD_*');
    expect(await said(mac)).toBe('');
    expect(await said(loader)).toBe('');
  },
);
