// Runs lines in bash as they were typed and as `withCodesNoted` rewrites them, and compares all that
// they leave behind.
import { spawnSync } from 'node:child_process';
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { withCodesNoted } from '../../../../src/commands/rules/line-checks.ts';
import { lacks } from '../../../fixtures/needs.ts';
import { sized, thorough } from '../../../fixtures/soak.ts';
import { temporaryFolders, writeScript } from '../../../fixtures/temporary-folder.ts';

const folder = temporaryFolders();

/** Without its `set -e`, this would remove the files of the wrong folder. */
const CLEAN_UP = 'set -e; cd missing 2>/dev/null; rm -f ./*.txt';
const SOURCED_FILES = {
  'fresh.sh': CLEAN_UP,
  'functions.sh': `fresh() { ${CLEAN_UP}; }; make() { false; echo "past $1"; }`,
  'options.sh': 'shopt -s lastpipe; trap \'echo "failed: $BASH_COMMAND"\' ERR',
  'venv/bin/activate': `lint() { ${CLEAN_UP}; }`,
  'start-up.sh': `started() { ${CLEAN_UP}; }`,
};

function outcomeOf(lineFor: (codesFile: string) => string) {
  const tools = folder();
  // Nothing may depend on which end of a pipe is faster, so `make` ignores a closed one.
  writeScript(
    join(tools, 'make'),
    `trap '' PIPE; echo "make $* $A" 2>/dev/null; : >"made-$1"; exit "$1"`,
  );
  writeScript(join(tools, 'pytest'), 'exec cat');

  const cwd = folder();
  mkdirSync(join(cwd, 'venv/bin'), { recursive: true });
  for (const [name, text] of Object.entries({ ...SOURCED_FILES, 'mine.txt': '' }))
    writeFileSync(join(cwd, name), text);

  const env = {
    PATH: `${tools}:${process.env['PATH']}`,
    BASH_ENV: 'start-up.sh',
    'BASH_FUNC_exported%%': `() { ${CLEAN_UP}; }`,
  };
  const { status, stdout, stderr } = spawnSync('bash', ['-c', lineFor(join(tools, 'codes'))], {
    cwd,
    env,
    encoding: 'utf8',
    stdio: ['ignore'],
  });
  const files = readdirSync(cwd).filter((name) => name !== 'venv');
  const texts = files.map((name) => [name, readFileSync(join(cwd, name), 'utf8')]);
  // The line number in bash's own messages depends on how it has stored a compound command.
  return { status, stdout, stderr: stderr.replaceAll(/ line \d+:/g, ''), texts };
}

function expectSameOutcome(line: string): void {
  expect(outcomeOf((file) => withCodesNoted(line, file))).toEqual(outcomeOf(() => line));
}

/** These leave the rewrite possible, so most generated lines consist of them alone. */
const PLAIN = [
  'make 0',
  'make 2',
  'A=1 make 3',
  'make 4 >log 2>&1',
  'make $?',
  'make "${N:=5}"',
  'exported',
  'started',
  'lint',
  'source venv/bin/activate',
  'pytest <<<"$?"',
  'set -e',
  'set -euo pipefail',
  'set -o pipefail',
  'set +e',
  'export A=2',
  'false',
  'exit 6',
  'echo "code $?"',
  'echo "codes ${PIPESTATUS[*]}"',
  'echo "${N-} ${word-} $#"',
];
const TRICKY = [
  'source fresh.sh',
  '. ./functions.sh',
  'source options.sh',
  'command source fresh.sh',
  'fresh',
  'eval "false; echo past"',
  'S=source; $S fresh.sh',
  'shopt -s lastpipe',
  'make() { false; echo past; }',
  'echo "last $_"',
  'make 2 "${PIPESTATUS[*]}"',
  'trap \'echo "ended $?"\' EXIT',
  'set -E; trap \'echo "failed $?"\' ERR',
  'set -v',
  '{ pytest <<END\ntext $?\nEND\n}',
  'exec make 7',
  'command make 8',
  'declare -F',
];
const READERS = [
  'cat',
  'pytest',
  '{ read -r word; cat; }',
  '{ cat; false; echo past; }',
  'while read -r word; do echo "read $word"; done',
  'cat - <(echo "$?")',
];

const simple = fc.oneof(
  { arbitrary: fc.constantFrom(...PLAIN), weight: 9 },
  { arbitrary: fc.constantFrom(...TRICKY), weight: 1 },
);

const { list } = fc.letrec<{ list: string; command: string }>((tie) => {
  const around = (wrap: (inner: string) => string) => tie('list').map(wrap);
  const piped = (writer: fc.Arbitrary<string>) =>
    fc.tuple(writer, fc.constantFrom(...READERS)).map((ends) => ends.join(' | '));
  return {
    list: fc
      .tuple(tie('command'), fc.constantFrom('; ', '\n', ' && ', ' || '), tie('command'))
      .map((parts) => parts.join('')),
    command: fc.oneof(
      { maxDepth: 2 },
      { arbitrary: simple, weight: 8 },
      { arbitrary: piped(simple), weight: 3 },
      piped(around((inner) => `( ${inner} )`)),
      simple.map((inner) => `! ${inner}`),
      around((inner) => `( ${inner} )`),
      around((inner) => `{ ${inner}; }`),
      around((inner) => `if ${inner}; then echo yes; else echo "no $?"; fi`),
      around((inner) => `for word in a b; do ${inner}; done`),
      around((inner) => `word=$( ${inner} )`),
    ),
  };
});
const lines = fc.array(list, { minLength: 1, maxLength: 3 }).map((lists) => lists.join('; '));

describe.skipIf(lacks('bash'))('with its codes noted', () => {
  it.each([
    'source fresh.sh; echo done',
    'set -euo pipefail; source functions.sh; fresh; echo done',
    'source functions.sh; set -e; make 0 | cat',
    'exported; echo done',
    'started | cat',
    'source venv/bin/activate; lint; echo done',
    'make 0 last; echo "$_"',
    'shopt -s lastpipe; make 0 | read -r word; echo "$word"',
    'source options.sh; make 0 | read -r word; make 2; echo "$word"',
    'false; make 0 | cat - <(echo "$?")',
  ])('%j does what bash does', expectSameOutcome);

  it('a random line does what bash does', async () => {
    const rewritten = lines.filter((line) => withCodesNoted(line, 'codes') !== line);
    await fc.assert(fc.property(rewritten, expectSameOutcome), {
      numRuns: sized(2000, thorough ? 300 : 20),
    });
  });
});
