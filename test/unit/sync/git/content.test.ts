import { mkdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { parseGitIndex } from '../../../../src/sync/git/index-file.ts';
import { gitEnvironment, gitRunner } from '../../../fixtures/git-repositories.ts';
import { temporaryFolders, writeTree } from '../../../fixtures/temporary-folder.ts';

const temporary = temporaryFolders();

function repository() {
  const root = join(temporary(), 'r');
  mkdirSync(root);
  const git = gitRunner(gitEnvironment(join(root, '..')));
  git(root, 'init', '-q');
  const files = Object.fromEntries(
    Array.from({ length: 40 }, (_, index) => [`d${index % 3}/${'n'.repeat(index)}x`, `${index}`]),
  );
  writeTree(root, files);
  git(root, 'add', '-A');
  const index = (): Buffer => readFileSync(join(root, '.git/index'));
  return { index };
}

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
