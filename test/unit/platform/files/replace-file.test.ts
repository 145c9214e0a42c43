import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { replaceFile, replaceFileAsync } from '../../../../src/platform/files/replace-file.ts';

let folder = '';
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'meshwork-replace-'));
});
afterEach(() => rmSync(folder, { recursive: true, force: true }));

const WAYS = [
  { how: 'at once', replace: async (path: string, content: string) => replaceFile(path, content) },
  {
    how: 'forced to the disk',
    replace: async (path: string, content: string) => replaceFile(path, content, { flush: true }),
  },
  { how: 'asynchronously', replace: replaceFileAsync },
];

it.each(WAYS)('replaceFile puts a private file in place whole: $how', async ({ replace }) => {
  const path = join(folder, 'file');
  await replace(path, 'a first, longer text');
  await replace(path, 'a second text');
  expect(readFileSync(path, 'utf8')).toBe('a second text');
  expect(statSync(path).mode & 0o777).toBe(0o600);
  expect(readdirSync(folder)).toEqual(['file']);
});

it.each(WAYS)('replaceFile leaves all as it was if it fails: $how', async ({ replace }) => {
  const taken = join(folder, 'taken');
  mkdirSync(taken);
  await expect(replace(taken, 'text')).rejects.toThrow(/EISDIR/);
  await expect(replace(join(folder, 'missing/file'), 'text')).rejects.toThrow(/ENOENT/);
  expect(readdirSync(folder)).toEqual(['taken']);
});

it('replaceFile writes the pieces of a file one after the other', () => {
  const path = join(folder, 'file');
  replaceFile(path, [Buffer.from('ab'), new Uint8Array(), Buffer.from('c')]);
  expect(readFileSync(path, 'utf8')).toBe('abc');
});
