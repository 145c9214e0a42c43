import { expect, test } from 'vitest';
import { classify } from '../../../../src/commands/rules/classify.ts';
import { defaultClassLists } from '../../../../src/commands/rules/classes/class-lists.ts';
import { whyUnsynced } from '../../../../src/sync/origin/unsynced-paths.ts';

function whyHere(line: string, folder = ''): string | undefined {
  const { files } = classify(
    { kind: 'line', line },
    { lists: defaultClassLists, scripts: () => null },
  );
  const project = { root: '/home/ann/app', key: '1'.repeat(32), kind: 'git' } as const;
  const survey = { home: '/home/ann', workTrees: ['fix-1', '.claude/worktrees'] };
  return whyUnsynced({ project, survey, folder, files })?.text;
}

test.each([
  'make -C fix-1',
  'sort ~/app/fix-1/list',
  'wc -l fix-*/src/*.c',
  'sort */README',
  'for tree in .claude/*/*; do make -C "$tree"; done',
])('`%s` names another work tree', (line) => expect(whyHere(line)).toContain('other work trees'));

test.each([
  'chmod 700 .',
  'chmod -R a-w "$PWD"',
  'cd src && chmod 700 ..',
  'chmod 700 ~/app/',
  'chmod +x .git/hooks/pre-commit',
])('`%s` changes a mode that does not travel', (line) =>
  expect(whyHere(line)).toContain('are not copied'),
);

test.each([
  ['make', ''],
  ['cc *.c fix-10/a.c src/*', ''],
  ['cat .claude/notes', ''],
  ['chmod -R 700 src .github', ''],
  ['chmod 700 . *', 'src'],
])('rounds carry all that `%s` names', (line, folder) =>
  expect(whyHere(line, folder)).toBeUndefined(),
);
