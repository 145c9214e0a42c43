import { expect, it } from 'vitest';
import { walkCommand } from '../../../../src/commands/rules/shell/command-walk.ts';
import { type LineNeeds, needsOf } from '../../../../src/commands/rules/line-needs.ts';
import type { Command } from '../../../../src/protocol/jobs/job-spec.ts';
import { LINE_TABLE, SCRIPTS, VARIABLES } from './line-table.ts';

const LETTERS = {
  search: 'r',
  read: 'r',
  name: 'n',
  write: 'w',
  remove: 'd',
  mode: 'm',
  owner: 'o',
} as const;

const needs = (command: Command): LineNeeds =>
  needsOf(walkCommand(command, { scripts: (name) => SCRIPTS[name] ?? null, env: VARIABLES }));
const ofLine = (line: string): LineNeeds => needs({ kind: 'line', line });

/** The files in the notation that LINE_TABLE explains. */
function shown({ files }: LineNeeds): string[] {
  const told = files.filter(({ access, path }) => access !== 'name' || /^[~/]|^\.\./.test(path));
  return [
    ...new Set(told.map(({ access, path }) => `${LETTERS[access]} ${path.replaceAll(' ', '␣')}`)),
  ].toSorted();
}

it('the table of what lines need has at least 200 lines', () =>
  expect(LINE_TABLE.length).toBeGreaterThanOrEqual(200));

it.each(LINE_TABLE)('the needs of $line are found', ({ line, expected }) => {
  const wanted = expected.split('; ').flatMap((group) => {
    const [letter, ...paths] = group.split(' ');
    return paths.map((path) => `${letter} ${path}`);
  });
  expect(shown(ofLine(line))).toEqual(wanted.toSorted());
  expect(ofLine(line).doubt).toBeNull();
});

it('in an argv, ~ and $HOME are not expanded, and a blank splits no word', () => {
  const argv = ['cp', '~/x', '$HOME/y', '../*', '/srv/a b'];
  expect(shown(needs({ kind: 'argv', argv }))).toEqual([
    'r $HOME/y',
    'r ../*',
    'r ./~/x',
    'w /srv/a␣b',
  ]);
});

it.each<[string, Partial<LineNeeds>]>([
  ['cat /dev/fd/63 <&3 >&4 2>&1', { files: [] }],
  ['a=1; for f in x; do $CC $a $f; done', { tools: ['gcc'] }],
  ['make -j4 install', { installer: 'make' }],
  ['cmake --install build', { installer: 'cmake' }],
  ['npm i -g x', { installer: 'npm' }],
  ['npm install; make test', { installer: null }],
  ['$(npm bin)/jest', { doubt: null }],
])('the line `%s` has the needs %j', (line, expected) =>
  expect(ofLine(line)).toMatchObject(expected),
);

it.each(['eval "$(cat steps)"', '$UNSET a', 'sh -c "$UNSET"', 'if true; then'])(
  'the needs of the line `%s` are in doubt',
  (line) => expect(ofLine(line).doubt).not.toBeNull(),
);
