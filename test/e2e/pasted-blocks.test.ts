/**
 * Feeds the first pages of the manual to an interactive zsh, the shell of a Mac. The other tests of
 * the manual run its blocks as scripts of bash, which reads `#`, `!`, `=` and globs in another way.
 */
import { mkdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { blocksOf, commandsOf } from '../fixtures/manual-pages.ts';
import { lacks } from '../fixtures/needs.ts';
import { startProgram } from '../fixtures/nodes.ts';
import { readTree, temporaryFolders, writeScript } from '../fixtures/temporary-folder.ts';

/** The programs that the pages start, below the home. */
const STAND_INS = [
  'bin/git',
  'bin/meshwork',
  'bin/mkdir',
  'bin/npm',
  'hello/hello',
  'scripts/demo',
  'scripts/test',
];
const RECORD_CALL = `printf '%s\\n' "$(printf '<%s>' "\${0##*/}" "$@")" >> "$HOME/calls"`;

const folder = temporaryFolders();

/** Returns the programs that the lines have started with their arguments, and the files they left. */
async function feed(lines: string, shell: string, options: readonly string[]) {
  const home = folder();
  mkdirSync(join(home, 'app'));
  for (const path of STAND_INS) writeScript(join(home, path), RECORD_CALL);

  const { code, stderr } = await startProgram(shell, options, {
    cwd: home,
    env: { HOME: home },
    // With only the stand-ins in its PATH, a page can't start a real program.
    input: `PATH=~/bin\n${lines}\n`,
    // In a session of its own, zsh can't take the terminal of whoever runs the tests.
    ownGroup: true,
  }).done;
  expect(code, `${shell}: ${stderr.toString()}`).toBe(0);

  const calls = readFileSync(join(home, 'calls'), 'utf8').replaceAll(home, '~');
  // The programs of a pipeline start in any order.
  return { ...readTree(home), calls: calls.split('\n').toSorted() };
}

it.skipIf(lacks('zsh')).each(['README.md', 'docs/getting-started.md'])(
  'the blocks of %s do in an interactive zsh what they do in a script of bash',
  async (page) => {
    const commands = blocksOf(page).flatMap(commandsOf);
    const lines = commands.map(({ command }) => command).join('\n');

    const inBash = await feed(lines, 'bash', ['-e', '-o', 'pipefail']);
    const inZsh = await feed(lines, 'zsh', ['-f', '-i']);

    expect(inZsh).toEqual(inBash);
  },
);
