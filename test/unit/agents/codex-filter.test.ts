import { execFileSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { array, constantFrom, sample } from 'fast-check';
import { expect, it } from 'vitest';
import { ALIASES } from '../../../src/settings/rules/command-pattern.ts';
import { defaultClassPatterns } from '../../../src/commands/rules/classes/default-class-patterns.ts';
import { codexFilter } from '../../../src/agents/codex-filter.ts';
import { rewriteLine } from '../../../src/agents/shell-call.ts';
import { lacks } from '../../fixtures/needs.ts';
import { thorough } from '../../fixtures/soak.ts';
import { temporaryFolders, writeTree } from '../../fixtures/temporary-folder.ts';
import { COMMAND_TABLE } from '../commands/rules/command-table.ts';

const folder = temporaryFolders();
const isRewritten = (line: string): boolean =>
  rewriteLine(line, '/', () => ({ isZsh: false, defines: () => false })) !== null;

/**
 * Gives each line to the filter, as Codex does.
 * @returns those for which it starts Node.js
 */
function asked(
  lines: readonly string[],
  { shell = ['sh'], cwd = '/make' }: { shell?: readonly string[]; cwd?: string } = {},
): string[] {
  const [program = 'sh', ...flags] = shell;
  const filter = codexFilter(readFileSync('src/agents/codex-hook.sh', 'utf8'));
  const telling = filter.replace(
    /^ask_node\(\) \{.*?^\}/ms,
    `ask_node() { printf '%s\\n' "$call"; exit; }`,
  );
  const file = join(folder(), 'filter-each.sh');
  writeFileSync(file, `while IFS= read -r event; do (\n${telling}) <<END\n$event\nEND\ndone\n`);
  const calls = lines.map((command) =>
    JSON.stringify({ cwd, tool_input: { command }, tool_use_id: 'make' }),
  );
  const said = execFileSync(program, [...flags, file], {
    input: `${calls.join('\n')}\n`,
    encoding: 'utf8',
  });
  return said
    .split('\n')
    .filter(Boolean)
    .map((call) => JSON.parse(call).tool_input.command);
}

/** Lines that the hook would rewrite, and for which the filter does not ask it. */
function missed(lines: readonly string[]): string[] {
  const rewritten = lines.filter(isRewritten);
  expect(rewritten.length).toBeGreaterThan(50);
  const found = new Set(asked(rewritten));
  return rewritten.filter((line) => !found.has(line));
}

it.skipIf(lacks('busybox'))('the filter for Codex works under BusyBox', () => {
  const heavy = ['cd x && make', 'gcc-12 a.c', 'npm test'];
  expect(asked([...heavy, 'ls', 'echo make'], { shell: ['busybox', 'sh'] })).toEqual(heavy);
});

it('the filter for Codex matches no pattern while IFS has a wildcard, which bash 3.2 would take for a plain character', () => {
  const script = readFileSync('src/agents/codex-hook.sh', 'utf8');
  const untilNextIfs = [...script.matchAll(/IFS='[^'\n]*[*?[][^'\n]*'(.*?)(?=IFS=|$)/gs)].map(
    ([, lines]) => lines,
  );
  expect(untilNextIfs).toEqual([expect.not.stringContaining('case ')]);
});

it.runIf(thorough)(
  'the filter for Codex passes over no command of the table of heavy programs, by any of its names',
  () => {
    const heavy = defaultClassPatterns.heavy.map((pattern) => pattern.replace(/ \$$/, ''));
    const others = [...ALIASES].flatMap(([other, name]) =>
      heavy.filter((line) => line.split(' ')[0] === name).map((line) => line.replace(name, other)),
    );
    expect(missed([...heavy, ...others, ...COMMAND_TABLE.map(({ line }) => line)])).toEqual([]);
  },
);

it.runIf(thorough)(
  'the filter for Codex passes over no heavy command that is quoted, wrapped or joined in another way',
  async () => {
    const words = `make ma ke gcc-12 aarch64-linux-gnu-gcc python3.12 -m build pytest npm run test node --test cat echo git rg
    cd x FOO=1 bash -c time env`;
    const signs = [
      ' ',
      ' ',
      ' ',
      '"',
      "'",
      '\\',
      '\\\n',
      '\n',
      '\t',
      ';',
      '|',
      '&&',
      '$(',
      ')',
      '(',
      '`',
      '{',
      '}',
      '/',
      'é',
    ];
    const piece = constantFrom(
      ...words.split(/\s+/).flatMap((word) => [word, `${word} `]),
      ...signs,
    );
    const drawn = await sample(array(piece, { minLength: 1, maxLength: 9 }), { numRuns: 2_000 });
    const lines = drawn.map((pieces) => pieces.join(''));
    const known = [
      'node\techo --test',
      'node rg }echo --test',
      'node $(ls) echo --test',
      'bash python3-test',
    ];
    expect(missed([...new Set(lines), ...known, 'build |-m\\\\\nmake test'])).toEqual([]);
  },
);

it('the hook and its filter hand over what a name calls a check or a build', () => {
  const lines = [
    'node scripts/build.js',
    'scripts/test',
    './runTests.sh | tail',
    'bash script/ci.sh',
    'npm run build:dev',
    'npx nest build',
  ];
  expect(asked(lines.filter(isRewritten))).toEqual(lines);
});

it('the filter for Codex does not start Node.js for light commands', () => {
  const light = [
    'git status',
    'git log --oneline -- make',
    'cat Makefile | head -50',
    "rg -n 'make test' src | head",
    "sed -n '1,200p' src/test/build.ts",
    'cd /src/go && ls -la && wc -l package.json',
    "python3 - <<'EOF'\nprint(1)\nEOF",
    'node x.js',
  ];
  expect(asked(light)).toEqual([]);
});

it('the filter for Codex leaves a command that is no string to Node.js', () => {
  expect(asked([['make'], { text: 'make' }] as never)).toHaveLength(2);
});

const LIGHT_LINES = ['./migrate', 'git push'];

/** A project with settings, which has a folder `sub` and another repository `clone` in it. */
function projectWithSettings(): string {
  const root = join(folder(), 'an app');
  writeTree(root, {
    '.meshwork.toml': 'locks.db = ["migrate"]\n',
    'sub/file': '',
    'clone/.git/HEAD': '',
  });
  return root;
}

it('the filter for Codex asks about every line in a project with settings, which may give it a lock', () => {
  const cwd = join(projectWithSettings(), 'sub');
  expect(asked(LIGHT_LINES, { cwd })).toEqual(LIGHT_LINES);
});

it('the filter for Codex heeds no settings above the root of the repository', () => {
  const cwd = join(projectWithSettings(), 'clone');
  expect(asked(LIGHT_LINES, { cwd })).toEqual([]);
});
