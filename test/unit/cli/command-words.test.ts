import { Command } from 'commander';
import { expect, test } from 'vitest';
import { misplacedOption, separateWords } from '../../../src/cli/command-words.ts';
import { addJobOptions } from '../../../src/cli/job-options.ts';

const program = new Command('meshwork').option('--home <dir>').option('--json');
addJobOptions(program.command('run'), 'run');
addJobOptions(program.command('map').option('-j, --jobs <n>'), 'map');
program.command('logs').argument('<job>').option('--stream <name>');

const separated = (line: string): string => {
  const { own, words } = separateWords(program, line.split(' ').filter(Boolean));
  return `${own.join(' ')} | ${words.join(' ')}`;
};

test.each([
  ['run -- make -j8', 'run | make -j8'],
  ['--json run --on b -- ls -- x', '--json run --on b | ls -- x'],
  ['run --on run ls -la', 'run --on run | ls -la'],
  ['--home logs run npm test --json', '--home logs run | npm test --json'],
  ['run --json git checkout -- file', 'run --json | git checkout -- file'],
  ['run --priority -5 --env A=1 ls --on c', 'run --priority -5 --env A=1 | ls --on c'],
  [
    'run --need tool:git label:a=b gpu make',
    'run --need tool:git --need label:a=b --need gpu | make',
  ],
  ['run --need=gpu tool:x', 'run --need=gpu | tool:x'],
  ['run --out a b --local -- c', 'run --out a b --local | c'],
  ['map -j 4 echo ::: 1', 'map -j 4 | echo ::: 1'],
  ['map -j4 echo', 'map -j4 | echo'],
  ['logs --stream stdout JOB --json', 'logs --stream stdout JOB --json | '],
  ['run --bogus x', 'run --bogus | x'],
  ['run --on', 'run --on | '],
  ['run --on -- make', 'run --on | make'],
  ['run - x', 'run | - x'],
  ['frobnicate run', 'frobnicate run | '],
  ['logs -- -weird', 'logs -- -weird | '],
  ['-- ls', ' | ls'],
])("`%s` is separated into meshwork's words and the command's: `%s`", (line, ownAndCommand) => {
  expect(separated(line)).toBe(ownAndCommand);
});

test.each([
  ['run --on logs --bogus -- x', 'run'],
  ['--home run logs JOB', 'logs'],
  ['logs run', 'logs'],
  ['frobnicate x', undefined],
])('the command of meshwork is found in `%s`', (line, name) => {
  expect(separateWords(program, line.split(' ')).command?.name()).toBe(name);
});

const hintFor = (line: string) => misplacedOption(separateWords(program, line.split(' ')));

test.each([
  ['run make --on laptop', /^--on comes after `make`.*: `meshwork run --on … -- make …`$/],
  ['map make --need=gpu', /^--need=gpu comes after/],
])('`%s` gets the hint that an option of meshwork stands behind the command', (line, hint) => {
  expect(hintFor(line)).toMatch(hint);
});

test.each([
  'run -- make --on laptop',
  'run --on laptop make --json',
  'logs JOB --on',
  'run pytest --trace',
])('`%s` gets no hint of a misplaced option', (line) => {
  expect(hintFor(line)).toBeNull();
});
