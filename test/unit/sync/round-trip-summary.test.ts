import { expect, it } from 'vitest';
import {
  type Changes,
  joinedChanges,
  NO_CHANGES,
  summaryOfChanges,
} from '../../../src/protocol/sync/changes.ts';
import { assumeFilesClosed } from '../../fixtures/closed-files.ts';
import { RoundTrips, sh } from '../../fixtures/round-trips.ts';
import { temporaryFolders } from '../../fixtures/temporary-folder.ts';

/** What people and models are told of the changes of a command. */
const temporaryFolder = temporaryFolders();
assumeFilesClosed();
const ignored = { bytesMax: 1e8, filesMax: 1000 };

async function changesOf(line: string): Promise<Changes> {
  const root = temporaryFolder();
  sh(
    root,
    String.raw`git init -q; printf 'target\n*.o\n' > .gitignore; mkdir target; touch target/old`,
  );
  return (await new RoundTrips(temporaryFolder()).run(root, line, { ignored })).applied.changes;
}

it('the summary of changes lists a source behind hundreds of products, which it counts for each folder', async () => {
  const { summary } = await changesOf(
    'mkdir -p target/debug x; for n in $(seq 210); do : > target/debug/$n; done; rm target/old; touch a.o x/b.o x/b.c',
  );
  expect(summary).toMatchObject({ returned: ['x/b.c'], deleted: [] });
  expect(summary?.ignored).toEqual({ 'target/': 211, './': 1, 'x/': 1 });
});

it('the summary of changes names a few products, but no empty folder that git ignores', async () => {
  const { summary } = await changesOf('mkdir target/.temp; touch target/app');
  expect(summary).toMatchObject({ returned: ['target/app'] });
});

it('the summary of two rounds has the sources and the products of both', () => {
  const sources = { ...NO_CHANGES, returned: ['a.c'] };
  const products = {
    ...NO_CHANGES,
    returned: ['out/a'],
    summary: summaryOfChanges(NO_CHANGES, [['out/', 5]]),
  };
  expect([products, sources, products].reduce(joinedChanges).summary).toMatchObject({
    returned: ['a.c'],
    ignored: { 'out/': 10 },
  });
});

it('the summary of changes adds up the products beyond its eight fullest folders', () => {
  const counts = [...'abcdefghij'].map((name, at) => [`${name}/`, at + 1] as const);
  expect(summaryOfChanges(NO_CHANGES, counts).ignored).toMatchObject({
    'j/': 10,
    'other folders': 3,
  });
});
