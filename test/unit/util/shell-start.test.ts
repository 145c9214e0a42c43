import { execFileSync } from 'node:child_process';
import { expect, it } from 'vitest';
import { droppedByShell, wrapInShell } from '../../../src/util/shell-start.ts';
import { fillScript, quoted } from '../../../src/util/shell-text.ts';

const env = { DYLD_LIBRARY_PATH: "/it's/lib" };
/** `printenv` would not do: macOS hides these variables from all of its own programs. */
const PRINT = [process.execPath, '-p', 'process.env.DYLD_LIBRARY_PATH'];

it("a program gets the loader's variables, although the shell of a Mac starts without them", () => {
  const [shell = '', ...words] = wrapInShell(
    { kind: 'argv', argv: PRINT },
    { carried: droppedByShell(env) },
  );
  expect(execFileSync(shell, words, { encoding: 'utf8' })).toBe("/it's/lib\n");
});

it("a shell line sets the loader's variables itself, since its bash loses them once more", () => {
  const line = wrapInShell(
    { kind: 'line', line: PRINT.map(quoted).join(' ') },
    { carried: droppedByShell(env) },
  ).at(-1);
  expect(execFileSync('sh', ['-c', line ?? ''], { encoding: 'utf8' })).toBe("/it's/lib\n");
});

it('fillScript leaves a value as it is, even if it looks like a placeholder or a comment', () => {
  expect(fillScript('echo @a@', { a: '@b@\n# kept', b: 1 })).toBe('echo @b@\n# kept');
});

it('fillScript drops the lines of comment, and no other text with a #', () => {
  expect(fillScript('#!/bin/sh\n  # why\necho ${#b}\n', {})).toBe('#!/bin/sh\necho ${#b}');
});
