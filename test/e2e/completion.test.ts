import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { lacks } from '../fixtures/needs.ts';
import { CLI, startProgram, TestMesh } from '../fixtures/nodes.ts';
import { until } from '../fixtures/until.ts';

/** Each shell completes a line with the script that `meshwork completion` prints for it. */
let mesh: TestMesh;
let folder: string;
let env: Record<string, string>;

beforeAll(async () => {
  mesh = await TestMesh.start(['desk', 'laptop']);
  folder = mesh.folder('ground');
  const bin = join(folder, 'bin');
  mkdirSync(bin);
  mkdirSync(join(folder, 'down'));
  writeFileSync(join(folder, 'deep.txt'), 'deep');
  symlinkSync(CLI, join(bin, 'meshwork'));
  env = { PATH: `${bin}:${process.env['PATH'] ?? ''}`, MESHWORK_HOME: mesh.node('desk').home };
  for (const shell of ['bash', 'zsh', 'fish']) {
    const { stdout } = await mesh.node('desk').run(['completion', shell]);
    writeFileSync(join(folder, shell), stdout);
  }
});
afterAll(() => mesh.stop());

const quoted = (word: string): string => `'${word}'`;

/** How each shell says what it offers for a line, without anybody who presses a key. */
const ASK: Readonly<Record<string, (words: readonly string[]) => readonly string[]>> = {
  bash: (words) => [
    '-c',
    `source ./bash; COMP_WORDS=(${words.map(quoted).join(' ')}); COMP_CWORD=${words.length - 1}; _meshwork; printf '%s\\n' "\${COMPREPLY[@]}"`,
  ],
  fish: (words) => ['-c', `source ./fish; complete -C ${quoted(words.join(' '))}`],
};

const LINES: readonly [line: string, found: readonly string[], not: string][] = [
  ['meshwork inv', ['invite'], 'run'],
  ['meshwork run --on la', ['laptop'], 'desk'],
  ['meshwork revoke ', ['desk', 'laptop'], 'ground'],
  ['meshwork join --variables s', ['send', 'skip'], 'status'],
  ['meshwork secrets s', ['send', 'skip'], 'ls'],
  ['meshwork undo 01J de', ['deep.txt'], 'desk'],
  ['meshwork run --timeo', ['--timeout'], '--tty'],
  ['meshwork run --cwd d', ['down'], 'deep.txt'],
  ['meshwork run -- cat de', ['deep.txt'], 'desk'],
  ['meshwork run ech', ['echo'], 'deep.txt'],
];

describe.each(Object.entries(ASK).map(([shell, wordsFor]) => ({ shell, wordsFor })))(
  '$shell',
  ({ shell, wordsFor }) => {
    it.skipIf(lacks(shell)).each(LINES)('the shell completes %j', async (line, found, not) => {
      const ran = await startProgram(shell, wordsFor(line.split(' ')), { cwd: folder, env }).done;
      const offered = ran.stdout
        .toString()
        .split('\n')
        .map((one) => one.split('\t')[0]?.replace(/\/$/, ''));
      expect(offered, ran.stderr.toString()).toEqual(expect.arrayContaining([...found]));
      expect(offered).not.toContain(not);
    });
  },
);

it.skipIf(lacks('zsh'))('zsh completes at a terminal', async () => {
  const typed = startProgram('script', ['-qec', 'zsh -f -i', '/dev/null'], {
    cwd: folder,
    env,
    input: 'pipe',
  });
  typed.child.stdin?.write(
    'PS1="> "; autoload -U compinit; compinit -D -u; source ./zsh; echo rea""dy\n',
  );
  const shows = (text: string) =>
    until(`the terminal shows ${text}`, () => typed.stdoutSoFar().toString().includes(text));
  await shows('ready');
  typed.child.stdin?.write('meshwork run --on la\t-- cat dee\t > out\n');
  typed.child.stdin?.write('exit\n');
  await typed.done;
  expect(readFileSync(join(folder, 'out'), 'utf8')).toBe('deep');
});
