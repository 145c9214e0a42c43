import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { normalisedIndex, parseGitIndex } from '../../../../src/sync/git/index-file.ts';
import { gitEnvironment, gitRunner } from '../../../fixtures/git-repositories.ts';
import { firstOf } from '../../../fixtures/short-run.ts';
import { temporaryFolders, writeTree } from '../../../fixtures/temporary-folder.ts';

const temporary = temporaryFolders();

function repository(format: 'sha1' | 'sha256' = 'sha1') {
  const root = join(temporary(), 'r');
  mkdirSync(root);
  const git = gitRunner(gitEnvironment(join(root, '..')));
  git(root, 'init', '-q', `--object-format=${format}`);
  const files = Object.fromEntries(
    Array.from({ length: 40 }, (_, index) => [`d${index % 3}/${'n'.repeat(index)}x`, `${index}`]),
  );
  writeTree(root, files);
  git(root, 'add', '-A');
  const index = (): Buffer => readFileSync(join(root, '.git/index'));
  return { root, git, index };
}

const FORMATS = firstOf(['sha1', 'sha256'] as const, 1);

/** A repository whose index is replaced by its normalised form, which has no stat data. */
function normalisedRepository(format: 'sha1' | 'sha256') {
  const { root, git, index } = repository(format);
  const stagedBefore = git(root, 'ls-files', '-s');
  const normalised = normalisedIndex(index());
  if (normalised === null) throw new Error('not understood');
  writeFileSync(join(root, '.git/index'), normalised);
  return { root, git, index, stagedBefore, normalised };
}

test.each(FORMATS)('git finds the same files staged in a normalised index of %s', (format) => {
  const { root, git, stagedBefore } = normalisedRepository(format);
  expect(git(root, 'ls-files', '--debug')).toContain('mtime: 0:0');
  expect(git(root, 'ls-files', '-s')).toBe(stagedBefore);

  const status = git(root, 'status', '--porcelain').split('\n');
  expect(status.filter((line) => !line.startsWith('A  '))).toEqual(['']);
});

test.each(FORMATS)('the normalised index of %s changes only with what is staged', (format) => {
  const { root, git, index, normalised } = normalisedRepository(format);
  expect(normalisedIndex(normalised)).toEqual(normalised);

  git(root, 'update-index', '-q', '--refresh');
  expect(index().equals(normalised), 'git has written stat data').toBe(false);
  expect(normalisedIndex(index())).toEqual(normalised);

  git(root, 'add', '--chmod=+x', 'd0/x');
  expect(normalisedIndex(index())).not.toEqual(normalised);
});

test.each(['', 'no index at all, but long enough to be one'])(
  'the text %j is not taken for an index',
  (text) => {
    expect(parseGitIndex(Buffer.from(text), 'sha1').ok).toBe(false);
  },
);

test('an index that is cut off or damaged is read without an exception', () => {
  const whole = repository().index();
  for (let cut = 0; cut < whole.length; cut += 7) parseGitIndex(whole.subarray(0, cut), 'sha1');

  for (let at = 0; at < whole.length - 20; at += 5) {
    const damaged = Buffer.from(whole);
    damaged[at] = (damaged[at] ?? 0) ^ 0xff;
    parseGitIndex(damaged, 'sha1');
  }
});
