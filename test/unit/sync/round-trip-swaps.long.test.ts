import { expect, it } from 'vitest';
import { assumeFilesClosed } from '../../fixtures/closed-files.ts';
import { RoundTrips, seenIn, sh } from '../../fixtures/round-trips.ts';
import { temporaryFolders } from '../../fixtures/temporary-folder.ts';

/**
 * Commands that put a file in the place of a folder, or the other way round, while others run in
 * the same tree.
 */
const temporaryFolder = temporaryFolders();
assumeFilesClosed();
const ignored = { bytesMax: 1e8, filesMax: 1000 };

const MAKE: Readonly<Record<string, string>> = {
  file: 'echo F > $e',
  link: 'ln -s keep $e',
  empty: 'mkdir $e',
  folder: 'mkdir $e; echo G > $e/g',
  // A path through the link finds what was in the folder before.
  moved: 'mkdir $e-to; echo G > $e-to/g; ln -s $e-to $e',
  nothing: 'true',
};
const kinds = Object.keys(MAKE);
const PAIRS = kinds.flatMap((before) => kinds.map((after) => [before, after] as const));
const MAKE_ALL = PAIRS.map(([before, after]) => `e=${before}-${after}; ${MAKE[before]}`).join('\n');
const REPLACE_ALL = PAIRS.map(
  ([before, after]) => `e=${before}-${after}; rm -rf $e $e-to; ${MAKE[after]}`,
).join('\n');

function newProject(): string {
  const root = temporaryFolder();
  sh(root, 'git init -q; echo keep > keep; git add .');
  return root;
}

it('paths that came home while their command ran get the kinds here that it gives them later', async () => {
  const root = newProject();
  const mesh = new RoundTrips(temporaryFolder());
  const short = await mesh.begin(root, { ignored });
  const long = await mesh.begin(root, { ignored });
  sh(long.tree, MAKE_ALL);
  await short.end();
  expect(seenIn(root)).toEqual(seenIn(long.tree));
  sh(long.tree, REPLACE_ALL);
  expect((await long.end()).changes).toMatchObject({ conflicts: [], held_back: [] });
  expect(seenIn(root)).toEqual(seenIn(long.tree));
});

it('paths of an earlier command get the kinds here that a later one gives them, although a third one ends first', async () => {
  const root = newProject();
  const mesh = new RoundTrips(temporaryFolder());
  const running = await mesh.begin(root, { ignored });
  await mesh.run(root, MAKE_ALL, { ignored });
  const replacing = await mesh.begin(root, { ignored });
  sh(replacing.tree, REPLACE_ALL);
  const applied = [await running.end(), await replacing.end()];
  expect(applied.flatMap((one) => one.changes.conflicts)).toEqual([]);
  expect(seenIn(root)).toEqual(seenIn(replacing.tree));
});

it('the start of a command does not undo the changes of kind that a running one has made', async () => {
  const root = newProject();
  const mesh = new RoundTrips(temporaryFolder());
  const short = await mesh.begin(root, { ignored });
  const long = await mesh.begin(root, { ignored });
  sh(long.tree, MAKE_ALL);
  await short.end();
  sh(long.tree, REPLACE_ALL);
  const seen = seenIn(long.tree);
  const third = await mesh.begin(root, { ignored });
  expect(seenIn(long.tree)).toEqual(seen);
  const applied = [await third.end(), await long.end()];
  expect(applied.flatMap((one) => one.changes.conflicts)).toEqual([]);
  expect(seenIn(root)).toEqual(seen);
});
