import { describe, expect, it } from 'vitest';
import { bytesOfText } from '../../../../src/util/byte-text.ts';
import {
  foldedPath,
  isPortableLink,
  isProtected,
  parseChangedPath,
  parseTreePath,
  type TreePath,
} from '../../../../src/protocol/sync/tree-path.ts';

const path = (text: string): TreePath => {
  const parsed = parseChangedPath(bytesOfText(text));
  if (!parsed.ok) throw new Error(parsed.error);
  return parsed.value;
};
const allowed = (text: string): boolean => parseTreePath(bytesOfText(text)).ok;

describe('paths of a tree', () => {
  it.each([
    'a',
    'src/a b.ts',
    'new\nline',
    'back\\slash',
    '...',
    '.github/x',
    '.gitignore',
    'a/.gitmodules',
    'git',
    'digit~1',
    'grün/ß',
  ])('a tree may have the path %j', (text) => {
    expect(allowed(text)).toBe(true);
  });

  it.each([
    '',
    '/etc/passwd',
    '../x',
    'a/../b',
    'a/..',
    '.',
    './a',
    'a//b',
    'a/',
    'a\0b',
    '.GIT/hooks/x',
    '.Git/HEAD',
    'GIT~1/hooks',
    'sub/.gIt',
    '.git./HEAD',
    '.git /HEAD',
    '.git::$INDEX_ALLOCATION/x',
    '.g\u200cit/hooks/x',
    '\ufeff.git/hooks',
    '.git',
    'sub/.git',
    '.git/hooks/pre-commit',
    '.git/HEAD',
    'sub/.git/hooks/x',
  ])('a tree never has the path %j', (text) => {
    expect(allowed(text)).toBe(false);
  });

  it('the check of paths refuses with the name and the reason, without control characters', () => {
    expect(parseTreePath('a/../b\x1b')).toEqual({
      ok: false,
      error: String.raw`a/../b\u001b has '..' as a part`,
    });
  });

  it('the check of paths refuses a path that is too long', () => {
    expect(parseTreePath('x'.repeat(5000))).toMatchObject({ ok: false });
  });

  it('the check of paths refuses a character that is no byte', () => {
    expect(parseTreePath('\u0100').ok).toBe(false);
  });

  it('a job may change a path within .git that does not travel', () => {
    expect(parseChangedPath('.git/hooks/pre-commit').ok).toBe(true);
  });

  it.each(['.GIT/hooks/pre-commit', '../x'])('no job may change the path %j', (text) => {
    expect(parseChangedPath(text).ok).toBe(false);
  });

  it.each([
    '.git/config',
    'a/.git/x',
    '.claude/settings.json',
    '.MCP.json',
    'pkg/.vscode/tasks.json',
    '.idea',
    '.envrc',
    '.husky/pre-commit',
    'x/.meshwork.toml',
    '.v\u200cscode/x',
    '.cursor/rules/a.mdc',
    'pkg/.devcontainer/devcontainer.json',
    '.zed/tasks.json',
    '.gemini/settings.json',
    '.codex/config.toml',
    '.opencode/x',
    'CLAUDE.md',
    'docs/Agents.md',
    'GEMINI.md',
  ])('a change to %j is held for `apply`', (text) => {
    expect(isProtected(path(text))).toBe(true);
  });

  it.each(['.env', 'mcp.json', 'src/claude/x', '.gitignore', 'envrc'])(
    'a change to %j is not held for `apply`',
    (text) => {
      expect(isProtected(path(text))).toBe(false);
    },
  );

  it('the check of paths folds case and normalisation', () => {
    expect(foldedPath(bytesOfText('Straße'))).toBe(foldedPath(bytesOfText('STRASSE')));
    expect(foldedPath(bytesOfText('caf\u00e9'))).toBe(foldedPath(bytesOfText('CAFE\u0301')));
    expect(foldedPath('README')).toBe(foldedPath('readme'));
  });

  it('the check of paths does not fold what is not UTF-8', () => {
    expect(foldedPath('a\xe9')).not.toBe(foldedPath('a\xea'));
  });

  it.each([
    ['a', 'b', true],
    ['a/b', '../c', true],
    ['a/b', '../../c', false],
    ['a', '..', false],
    ['a', '/etc/passwd', false],
    ['a/b', './/x/..', true],
    ['a', 'x/../../y', false],
    ['a', '', false],
  ])(
    'whether the link %j to %j is relative and stays in its tree is %j',
    (from, target, portable) => {
      expect(isPortableLink(path(from), target)).toBe(portable);
    },
  );
});
