import { expect, it } from 'vitest';
import {
  type Changes,
  joinedChanges,
  NO_CHANGES,
  summaryOfChanges,
} from '../../../src/protocol/sync/changes.ts';
import { Report } from '../../../src/sync/round/notices/report.ts';
import { assumeFilesClosed } from '../../fixtures/closed-files.ts';
import { RoundTrips, sh } from '../../fixtures/round-trips.ts';
import { temporaryFolders } from '../../fixtures/temporary-folder.ts';

/** What people and models are told of the changes of a command. */
const temporaryFolder = temporaryFolders();
assumeFilesClosed();
const ignored = { bytesMax: 1e8, filesMax: 1000 };

async function changesOf(line: string, setUp = ':'): Promise<Changes> {
  const root = temporaryFolder();
  sh(
    root,
    String.raw`git init -q; printf 'target\n*.o\n' > .gitignore; mkdir target; touch target/old`,
  );
  sh(root, setUp);
  return (await new RoundTrips(temporaryFolder()).run(root, line, { ignored })).applied.changes;
}

it('the summary of changes lists a source behind hundreds of products, which it counts for each folder', async () => {
  const { summary } = await changesOf(
    'mkdir -p target/debug x; for n in $(seq 210); do : > target/debug/$n; done; rm target/old; touch a.o x/b.o x/b.c',
  );
  expect(summary).toMatchObject({ returned: ['x/b.c'], deleted: [] });
  expect(summary?.ignored).toEqual({ 'target/': 210, './': 1, 'x/': 1 });
});

it('the summary of changes counts deleted products apart from written ones', async () => {
  const { summary } = await changesOf(
    'rm target/old target/1; touch target/2 a.o',
    'touch target/1',
  );
  expect([summary?.ignored, summary?.ignored_deleted]).toEqual([
    { 'target/': 1, './': 1 },
    { 'target/': 2 },
  ]);
});

it('the summary of two rounds has the deleted products of both', () => {
  const summary = summaryOfChanges(NO_CHANGES, [], [['out/', 5]]);
  const changes = { ...NO_CHANGES, deleted: ['out/a'], summary };
  expect(joinedChanges(changes, changes).summary?.ignored_deleted).toEqual({ 'out/': 10 });
});

it('an emptied folder of dependencies is not listed as returned, and its packages follow the deleted sources', () => {
  const top = 'node_modules';
  const file = { kind: 'file', size: 0, mode: 0o644, timeUs: 0, hash: null } as const;
  const report = new Report();
  report.notePlaced('z.js', file, undefined);
  for (const name of ['a', 'b']) {
    for (let at = 0; at < 20; at++)
      report.notePlaced(`${top}/${name}/${at}.js`, { ...file, top }, undefined);
    report.notePlaced(`${top}/${name}`, { kind: 'folder', mode: 0o755, top }, undefined);
  }
  expect(report.changes).toMatchObject({
    returned: [],
    deleted: ['z.js', 'node_modules/a', 'node_modules/b'],
  });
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
