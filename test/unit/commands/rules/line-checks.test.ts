import { spawnSync, type SpawnSyncOptions } from 'node:child_process';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import {
  codesIn,
  lineChecksOf,
  mayFilterOutput,
  withCodesNoted,
} from '../../../../src/commands/rules/line-checks.ts';
import { lacks } from '../../../fixtures/needs.ts';
import { temporaryFolders, writeScript } from '../../../fixtures/temporary-folder.ts';

const folder = temporaryFolders();
const checksOf = (line: string) => lineChecksOf({ kind: 'line', line });

it.each([
  'make test 2>&1 | tail -30',
  'make test |& tail -50',
  'make test; echo $?',
  'make test || true',
  'make test | tee log | tail',
  'make test | grep -v x | sort | uniq -c | wc -l',
  "make test | sed -n 1,5p | awk '{ print $1 }' | cut -c1-80 | cat",
  'make test && echo ok || echo failed',
  '(make test) 2>&1 | head',
  'make test > log 2>&1; tail log',
])('%j shares the record of `make test`', (line) => {
  expect(checksOf(line)).toMatchObject({ codes: 'noted', command: { line: 'make test' } });
});

it('what comes before a check is part of its record', () => {
  expect(checksOf('cd sub && make test 2>&1 | tail -20').command).toEqual({
    kind: 'line',
    line: 'cd sub && make test',
  });
});

it.each([
  'make test',
  'make test 2>&1',
  'cd sub; make lint && make test && echo ok',
  'cat input | (make test)',
  "bash -c 'cd sub && make test'",
])('%j shows the code of its checks, and keeps its own record', (line) => {
  expect(checksOf(line)).toMatchObject({ codes: 'shown', command: { line } });
});

it.each([
  "bash -c 'make test | tail'",
  "timeout 9 sh -c 'make test; echo $?'",
  'make a & make b & wait',
  'run() { make "$1"; }; run test | tail',
  'make test <<END | tail\nyes\nEND',
  'source scripts/fresh.sh; echo done',
  'source functions.sh && make test | tail',
  'eval make test | tail',
  '$RUNNER test | tail',
])('%j can tell no code, and runs as it is', (line) => {
  expect(checksOf(line).codes).toBe('lost');
  expect(withCodesNoted(line, '/codes')).toBe(line);
});

it.each([
  'source .venv/bin/activate && pytest | tail',
  'set -euo pipefail; export CI=1; "$HOME"/bin/check | tail',
  'command -v make && make test | tail; echo "${PIPESTATUS[0]}"',
])('%j tells its code, since it keeps the shell plain', (line) => {
  expect(checksOf(line).codes).toBe('noted');
});

it('an argv whose shell hides a code can tell none', () => {
  expect(lineChecksOf({ kind: 'argv', argv: ['sh', '-c', 'make | tail'] }).codes).toBe('lost');
});

it.each([
  { line: 'timeout 6 make test', limitMs: 6000 },
  { line: 'cd sub && timeout -s KILL 2m make test 2>&1 | tail', limitMs: 120_000 },
  { line: 'timeout 1 make lint; timeout 2 make test', limitMs: 3000 },
  { line: 'make && timeout 6 make test', limitMs: Infinity },
  { line: 'timeout 0 make test', limitMs: Infinity },
  { line: 'for x in a b; do timeout 6 make test; done', limitMs: Infinity },
])('$line may take $limitMs ms', ({ line, limitMs }) => {
  expect(checksOf(line).limitMs).toBe(limitMs);
});

/**
 * Its `make` ends with the code that it is given. For `flood` it writes until SIGPIPE ends it, and
 * for `spill` until a write fails.
 */
function run(shell: string, lineFor: (file: string) => string) {
  const cwd = folder();
  const file = join(cwd, "the 'codes'");
  mkdirSync(join(cwd, 'sub'));
  writeFileSync(file, '');
  writeScript(
    join(cwd, 'make'),
    '[ "$1" = flood ] && exec yes',
    `[ "$1" = spill ] && { trap '' PIPE; yes 2>/dev/null; exit 1; }`,
    'echo "out$A"; echo err >&2; exit "$1"',
  );

  const env = { PATH: `${cwd}:${process.env['PATH']}` };
  // With a socket for stdin, bash would read ~/.bashrc.
  const options: SpawnSyncOptions = { cwd, env, encoding: 'utf8', stdio: ['ignore'] };
  const { status, stdout, stderr } = spawnSync(shell, ['-c', lineFor(file)], options);
  return {
    seen: { status, stdout, stderr },
    codes: codesIn(readFileSync(file, 'utf8')).join(' '),
  };
}

const IN_ANY_SHELL = [
  { line: 'make 2 2>&1 | tail', codes: '2' },
  { line: 'make 0 | grep -v out', codes: '0' },
  { line: 'A=1 make 3; echo $? "$A" $#', codes: '3' },
  { line: 'make 3 || true', codes: '3' },
  { line: 'make 3 | tee log | tail', codes: '3' },
  { line: 'make 3 && echo ok || echo failed', codes: '3' },
  { line: 'cd sub && make 0 && make 4 2>&1 | tail -20 # a comment', codes: '0 4' },
  { line: '(make flood) 2>&1 | head', codes: '141' },
  { line: 'make spill 2>&1 | head', codes: '141' },
  { line: 'make spill | grep -q y && echo found', codes: '141' },
  { line: 'make spill | cat | sed 5q', codes: '141' },
  { line: 'make spill | { read -r first; echo "$first"; }', codes: '141' },
  { line: 'make 2 | head', codes: '2' },
  { line: 'for goal in spill 2 spill 0; do make $goal | head; done', codes: '141 2 141 0' },
  { line: 'set -eu; (make 5; echo never) | cat', codes: '' },
  { line: 'set -e; make 0; make 5; echo never', codes: '0' },
  { line: 'set -e; ! make 6; make 5 | cat; echo on', codes: '6 5' },
  { line: 'out=$(make 7 2>&1); echo "$? $out"', codes: '7' },
  { line: 'for code in 0 8; do make $code\ndone', codes: '0 8' },
];
const IN_BASH = [
  { line: 'set -e; make 5 | cat; ! make 6; echo on', codes: '5 6' },
  { line: 'make spill | cat <<END\ntext\nEND', codes: '141' },
  { line: 'make 2 | tail; echo "${PIPESTATUS[@]}"', codes: '2' },
  { line: 'set -eo pipefail; make 2 | tail; echo never', codes: '2' },
  { line: 'set -x; make 2; echo $?', codes: '2' },
  { line: 'TIMEFORMAT=timed; time make 2 2>&1 | tail', codes: '2' },
  { line: 'no-such-make 2>&1 | tail', codes: '127' },
];
const IN_ZSH = [{ line: 'set -o pipefail; make 2 | tail; echo $? $pipestatus', codes: '2' }];

describe.each([
  { shell: 'sh', rows: IN_ANY_SHELL },
  { shell: 'bash', rows: [...IN_ANY_SHELL, ...IN_BASH] },
  { shell: 'zsh', rows: [...IN_ANY_SHELL, ...IN_ZSH] },
])('$shell', ({ shell, rows }) => {
  it.skipIf(lacks(shell)).each(rows)('$line does the same and notes $codes', ({ line, codes }) => {
    const { seen } = run(shell, () => line);
    expect(run(shell, (file) => withCodesNoted(line, file))).toEqual({ seen, codes });
  });

  it.skipIf(lacks(shell))('a line does the same if its codes cannot be written', () => {
    const line = 'set -e; make 0; make 5; echo never';
    expect(run(shell, () => withCodesNoted(line, '/none/codes'))).toEqual(run(shell, () => line));
  });
});

it.each([
  { line: 'pytest 2>&1', filters: false },
  { line: 'pytest || true; echo $?', filters: false },
  { line: 'pytest 2>&1 | tail -3', filters: true },
  { line: 'pytest 2>/dev/null', filters: true },
  { line: 'out=$(pytest); echo "${out: -80}"', filters: true },
])('that $line may hide output is $filters', ({ line, filters }) => {
  expect(mayFilterOutput({ kind: 'line', line })).toBe(filters);
});
