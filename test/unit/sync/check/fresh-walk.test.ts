import { execFileSync } from 'node:child_process';
import { hash } from 'node:crypto';
import { rmSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { type Found, type NextStep, walkAfresh } from '../../../../src/sync/check/fresh-walk.ts';
import { temporaryFolders, writeTree } from '../../../fixtures/temporary-folder.ts';

const temporaryFolder = temporaryFolders();

async function walked(
  root: string,
  next: (found: Found) => NextStep = () => 'go on',
): Promise<string[]> {
  const seen: string[] = [];
  await walkAfresh(root, 'tree', (found) => {
    seen.push(`${found.kind} ${found.path}`);
    return next(found);
  });
  return seen;
}

test('a fresh walk lists all that a folder holds, whatever its kind and whether or not git ignores it', async () => {
  const root = temporaryFolder();
  writeTree(root, { '.gitignore': 'out\n', '.git/HEAD': '', 'out/a': '' });
  symlinkSync('out', join(root, 'link'));
  execFileSync('mkfifo', [join(root, 'pipe')]);

  // The link is not followed, so there is no link/a.
  expect((await walked(root)).toSorted()).toEqual([
    'file .git/HEAD',
    'file .gitignore',
    'file out/a',
    'folder .git',
    'folder out',
    'link link',
    'special pipe',
  ]);
});

test('a fresh walk stays out of a folder that is skipped', async () => {
  const root = temporaryFolder();
  writeTree(root, { 'a/1': '', 'b/1': '' });
  const seen = await walked(root, ({ path }) => (path === 'a' ? 'skip' : 'go on'));
  expect(seen).toEqual(['folder a', 'folder b', 'file b/1']);
});

test('a fresh walk ends when it is stopped', async () => {
  const root = temporaryFolder();
  writeTree(root, { 'a/1': '', 'b/1': '' });
  expect(await walked(root, () => 'stop')).toEqual(['folder a']);
});

test('a fresh walk does not enter a folder that was replaced by a link after it was found', async () => {
  const root = temporaryFolder();
  const outside = temporaryFolder();
  writeTree(root, { 'a/1': '' });
  writeTree(outside, { private: '' });
  const seen = await walked(root, () => {
    rmSync(join(root, 'a'), { recursive: true });
    symlinkSync(outside, join(root, 'a'));
    return 'go on';
  });
  expect(seen).toEqual(['folder a']);
});

test('a fresh walk hashes what a file holds now', async () => {
  const root = temporaryFolder();
  writeTree(root, { a: 'text' });
  const hashes: (string | null)[] = [];
  await walkAfresh(root, 'project', async (found): Promise<NextStep> => {
    if (found.kind === 'file') hashes.push(await found.hash());
    return 'go on';
  });
  expect(hashes).toEqual([hash('sha256', 'text', 'hex')]);
});

test('a fresh walk finds nothing below a missing root', async () => {
  expect(await walked(join(temporaryFolder(), 'missing'))).toEqual([]);
});
