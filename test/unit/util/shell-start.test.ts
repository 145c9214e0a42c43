import { execFileSync } from 'node:child_process';
import { expect, it } from 'vitest';
import { droppedByShell, wrapInShell } from '../../../src/util/shell-start.ts';
import { fillScript } from '../../../src/util/shell-text.ts';

const env = { DYLD_LIBRARY_PATH: "/it's/lib" };

it("a program gets the loader's variables, although the shell of a Mac starts without them", () => {
  const argv = ['printenv', 'DYLD_LIBRARY_PATH'];
  const [shell = '', ...words] = wrapInShell(
    { kind: 'argv', argv },
    { carried: droppedByShell(env) },
  );
  expect(execFileSync(shell, words, { encoding: 'utf8' })).toBe("/it's/lib\n");
});

it("a shell line sets the loader's variables itself, since its bash loses them once more", () => {
  const line = wrapInShell(
    { kind: 'line', line: 'printenv DYLD_LIBRARY_PATH' },
    { carried: droppedByShell(env) },
  ).at(-1);
  expect(execFileSync('sh', ['-c', line ?? ''], { encoding: 'utf8' })).toBe("/it's/lib\n");
});

it('fillScript fills a script once, and drops only its lines of comment', () => {
  expect(fillScript('#!/bin/sh\n  # why\necho @a@ ${#b}\n', { a: '@b@\n# kept', b: 1 })).toBe(
    '#!/bin/sh\necho @b@\n# kept ${#b}',
  );
});
