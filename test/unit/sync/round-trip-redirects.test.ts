/** A file of lines that is new on both sides, and how the command's line names it. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { redirectedPaths } from '../../../src/sync/origin/named-paths.ts';
import { assumeFilesClosed } from '../../fixtures/closed-files.ts';
import { RoundTrips, sh } from '../../fixtures/round-trips.ts';
import { temporaryFolders } from '../../fixtures/temporary-folder.ts';
import { typed } from '../../fixtures/typed.ts';

const temporaryFolder = temporaryFolders();
assumeFilesClosed();
const PATH = 'sub/my report.csv';

async function writtenOnBothSides(line: string, { isInterrupted = false } = {}) {
  const root = temporaryFolder();
  sh(root, 'git init -q; mkdir sub; touch sub/a');
  const mesh = new RoundTrips(temporaryFolder());
  const redirected = redirectedPaths(typed(line), root, '');
  const { job, tree, end } = await mesh.begin(root, { redirected });
  sh(tree, line);
  sh(root, `echo here > '${PATH}'`);
  const { changes } = await end({ isInterrupted });
  return {
    changes,
    text: () => readFileSync(join(root, PATH), 'utf8'),
    apply: (paths?: string[]) => mesh.take(root, 'apply', job, paths),
  };
}

it.each([
  `echo there > '${PATH}'`,
  'cd sub && echo there >"./my report.csv"',
  'cd sub; name=report; echo there > "$PWD/my $name.csv"',
  String.raw`sh -c 'echo there >| sub/my\ report.csv'`,
  `bash -c "echo there >& '${PATH}'"`,
])('a new file conflicts, and is not joined, if the line is %s', async (line) => {
  const { changes, text, apply } = await writtenOnBothSides(line);
  expect([changes.conflicts, text()]).toEqual([[PATH], 'here\n']);
  await apply([PATH]);
  expect(text()).toBe('there\n');
});

it.each([`echo there >> '${PATH}'`, `echo there | tee '${PATH}' > other.csv`])(
  'a new file is joined if the line is %s',
  async (line) => {
    expect((await writtenOnBothSides(line)).text()).toBe('here\nthere\n');
  },
);

it.each([
  { operator: '>', expected: 'here\n' },
  { operator: '>>', expected: 'here\nthere\n' },
])('`apply` treats a held new file after $operator as a round does', async (one) => {
  const line = `echo there ${one.operator} '${PATH}'`;
  const { text, apply } = await writtenOnBothSides(line, { isInterrupted: true });
  await apply();
  expect(text()).toBe(one.expected);
});
