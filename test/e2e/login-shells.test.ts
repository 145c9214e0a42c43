// A real sshd whose account has each of the usual login shells. Only ssh reaches these machines, so
// their links pass through that shell, too.
import { execFileSync } from 'node:child_process';
import { mkdtempSync, readdirSync, realpathSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { lacks } from '../fixtures/needs.ts';
import { startProgram, TestMesh } from '../fixtures/nodes.ts';
import { SshMachine } from '../fixtures/ssh-machine.ts';
import { writeScript, writeTree } from '../fixtures/temporary-folder.ts';

/** Bash reads .bashrc for a command through ssh only if no other shell has started it. */
const SESSION = { MESHWORK_LISTEN: '127.0.0.1:0', MESHWORK_MDNS: 'off', SHLVL: '0' };

/** It has colours, uses both streams, and lacks its last newline. Each of the shells runs it. */
const GREETING = String.raw`sh -c 'echo Hello; echo No mail >&2; printf "\033[32mWelcome\033[0m"'`;

const POSIX_PATH = 'export PATH="$HOME/tools:$PATH"\n';

/** The files by which a login gets ~/tools into its PATH, and those that are to greet. */
const LOGINS = {
  bash: { files: { '.profile': POSIX_PATH }, greeters: ['.bashrc', '.profile'] },
  zsh: { files: { '.zprofile': POSIX_PATH }, greeters: ['.zshenv'] },
  fish: {
    files: { '.config/fish/conf.d/path.fish': 'status is-login; and set -p PATH ~/tools\n' },
    greeters: ['.config/fish/config.fish'],
  },
  tcsh: { files: { '.login': 'set path = (~/tools $path)\n' }, greeters: ['.cshrc'] },
};

const ACCOUNTS = [
  ...Object.entries(LOGINS).flatMap(([shell, { files, greeters }]) => {
    const own: Readonly<Record<string, string>> = files;
    const greetings = greeters.map((file) => [file, `${own[file] ?? ''}${GREETING}\n`] as const);
    return [
      { account: `a silent ${shell}`, shell, files: own },
      {
        account: `a talkative ${shell}`,
        shell,
        files: { ...own, ...Object.fromEntries(greetings) },
      },
    ];
  }),
  {
    account: 'a profile that ends in `exec zsh -l`',
    shell: 'bash',
    files: { '.profile': 'exec zsh -l\n', '.zprofile': POSIX_PATH },
  },
];

/** A machine with this login shell and these files in its home, and a node beside it. */
async function machineWith(shell: string, files: Readonly<Record<string, string>>) {
  const box = await SshMachine.start(realpathSync(mkdtempSync(join(tmpdir(), 'mw-box-'))), {
    alone: true,
    shell: execFileSync('sh', ['-c', `command -v ${shell}`], { encoding: 'utf8' }).trim(),
    env: SESSION,
  });
  writeTree(box.home, files);
  const mesh = await TestMesh.start(['desk'], { env: { desk: { PATH: box.path } } });
  const onBox = (words: string) =>
    startProgram('ssh', ['box', `~/.local/bin/meshwork ${words}`], { env: { PATH: box.path } })
      .done;

  onTestFinished(async () => {
    try {
      await Promise.all([onBox('down'), mesh.stop()]);
    } finally {
      box.stop();
      rmSync(box.folder, { recursive: true, force: true });
    }
  });
  return { box, mesh, desk: mesh.node('desk'), onBox };
}

const NEEDS = ['sshd', 'network namespaces', 'mount namespaces', 'make', 'zsh', 'fish', 'tcsh'];

describe.skipIf(lacks(...NEEDS))('login shells', () => {
  it.each(ACCOUNTS)(
    "with $account, a machine is added, is linked after restarts, and runs make with its login's PATH",
    async ({ shell, files }) => {
      const { box, mesh, desk, onBox } = await machineWith(shell, files);
      writeScript(join(box.home, 'tools/own-tool'), 'echo built there');
      const cwd = join(mesh.root, 'project');
      writeTree(cwd, { Makefile: 'all:\n\t@own-tool\n' });
      execFileSync('git', ['init', '-q'], { cwd });

      await desk.must(['add', 'box', '--name', 'box']);
      expect((await onBox('restart')).code).toBe(0);
      await desk.must(['restart']);
      await desk.sees('the box through ssh', ({ nodes }) =>
        nodes.some((node) => node.reachable && node['linked_through'] === 'ssh://box'),
      );

      const made = await desk.run(['run', '--on', 'box', '--', 'make'], { cwd });
      expect(made.stdout.toString(), made.stderr.toString()).toBe('built there\n');
    },
  );

  it.each([
    { file: '.profile', last: 'exit 1' },
    { file: '.bashrc', last: 'exit 0' },
    { file: '.bashrc', last: 'exec zsh -l' },
  ])('`add` shows what a $file has printed that ends in `$last`', async ({ file, last }) => {
    const text = `${GREETING}\n${last}\n`;
    const { box, desk } = await machineWith('bash', { [file]: text });

    const { stderr } = await desk.run(['add', 'box']);

    expect(stderr.toString()).toMatch(/nothing was changed there.*Hello.*Welcome.*No mail/s);
    expect(readdirSync(box.home)).toEqual([file]);
  });
});
