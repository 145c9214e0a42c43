import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { patternFaults } from '../../../../src/settings/rules/command-pattern.ts';
import {
  checkExecPolicy,
  type ExecPolicy,
  whyNoInput,
} from '../../../../src/commands/rules/exec-policy.ts';
import { anyCharacter } from '../../../fixtures/any-text.ts';

const line = (text: string, policy: ExecPolicy): string => {
  const result = checkExecPolicy({ kind: 'line', line: text }, policy);
  return result.ok ? 'ok' : result.error.code;
};
const argv = (words: string[], policy: ExecPolicy): string => {
  const result = checkExecPolicy({ kind: 'argv', argv: words }, policy);
  return result.ok ? 'ok' : result.error.code;
};

describe('exec.mode', () => {
  it('exec.mode off runs nothing', () => {
    expect(line('true', { mode: 'off', allow: ['true'], deny: [] })).toBe('exec_off');
  });

  it('exec.mode shell runs anything', () => {
    const policy: ExecPolicy = { mode: 'shell', allow: [], deny: [] };
    for (const text of ['a | b > c', 'echo "unterminated', '$X', '(((', 'sudo reboot'])
      expect(line(text, policy)).toBe('ok');
  });

  const commands: ExecPolicy = {
    mode: 'commands',
    allow: ['make', 'git status', 'env', '/opt/x/run', 'bash'],
    deny: [],
  };

  it.each([
    'make',
    'make -j8 "a b"',
    'git status',
    'git status -s',
    'env A=1 make',
    '/opt/x/run fast',
    "make 'a;b'",
  ])('exec.mode commands runs %s', (text) => {
    expect(line(text, commands)).toBe('ok');
  });

  it.each([
    'cargo test',
    'git push',
    'git -c core.pager=x status',
    'git',
    './make',
    '/tmp/make',
    'run',
    'make; make',

    'make | make',
    'make &',
    'make > x',
    'make < x',
    'make $X',
    'make `make`',
    'make $(make)',
    'A=1 make',
    'make *',
    'make ~',
    '(make)',
    'env rm -rf /',
    'env bash -c "rm x"',
    'bash -c "make; rm x"',
    'bash x.sh',
    'make # x',

    'make "x',
    '! make',
    'time make',
    'make\nmake',
    '# make',
    'if make; then make; fi',
    'm{ake,x}',
    'make (x',
    'make $[1',
    'PATH=/tmp make',
  ])('exec.mode commands does not run %s', (text) => {
    expect(line(text, commands)).toBe('denied');
  });

  it('exec.mode commands knows a package by its whole name', () => {
    const policy: ExecPolicy = { mode: 'commands', allow: ['npx', 'nix', 'make'], deny: [] };
    expect(line('npx make@4', policy)).toBe('ok');
    for (const text of [
      'npx git+https://example.org/x#make',
      'npx 22 make',
      'nix run github:x/y#make',
    ]) {
      expect([text, line(text, policy)]).toEqual([text, 'denied']);
    }
  });

  it('exec.mode commands judges an argv by its words', () => {
    expect(argv(['make', '$(x)', ';'], commands)).toBe('ok');
    expect(argv(['git', 'push'], commands)).toBe('denied');
    expect(argv(['env', 'rm', 'x'], commands)).toBe('denied');
    expect(argv([''], commands)).toBe('denied');
  });

  it('exec.mode commands with an empty list runs nothing', () => {
    expect(line('true', { mode: 'commands', allow: [], deny: [] })).toBe('denied');
  });
});

describe('exec.deny, a guard rail', () => {
  const policy: ExecPolicy = {
    mode: 'shell',
    allow: [],
    deny: ['rm -rf', 'git push', 'sudo', 'reboot', 'gradle publish*'],
  };

  it.each([
    'rm -rf x',
    'rm x -rf',
    'cd x && rm -rf y',
    'git -C x push',
    'sudo ls',
    'bash -c "git push"',
    'echo $(git push)',

    'env A=1 timeout 5 sudo ls',
    '/sbin/reboot',
    'find . -exec rm -rf {} +',
    'find . -exec env -u + git push \\;',
    'find . -exec ls {} + -exec git push \\;',
    'ls | xargs rm -rf',
    "parallel 'cd {} && git push' ::: a",
    'parallel ::: "sudo ls"',
    './gradlew build :lib:publishToMavenLocal',
    'a() { sudo ls; }',
    'echo reboot | sh',
    'if x; then reboot; fi',
    '('.repeat(500),
    'f() '.repeat(20_000),
    // What no shell takes is not read to its end.
    'ls ;; sudo reboot',
    'ls (sudo reboot',
  ])('exec.deny stops %s', (text) => {
    expect(line(text, policy)).toBe('denied');
  });

  it.each(['rm x', 'git status', 'echo "git push"', 'echo sudo', 'grep -r reboot .', '# sudo'])(
    'exec.deny lets %s pass',
    (text) => {
      expect(line(text, policy)).toBe('ok');
    },
  );

  it.each([
    ...[
      'sh',
      'bash -l',
      'cat | zsh',
      'sh /dev/stdin',
      'source /dev/fd/0',
      'exec "$SHELL"',
      'sh -c "$(cat)"',
    ].map((text) => [text, true] as const),
    ...['eval "$(cat)"', 'timeout 5 sh -s', 'sh -c sh'].map((text) => [text, true] as const),
    ...[
      'cat',
      'sh a.sh',
      'sh < a.sh',
      'sh -c cat',
      'bash --version',
      'sh <<< ls',
      '$CC -c a.c',
    ].map((text) => [text, false] as const),
  ])('piped input for `%s` is refused: %s', (text, isRefused) => {
    expect(whyNoInput({ kind: 'line', line: text }, policy.deny) !== null).toBe(isRefused);
    expect(whyNoInput({ kind: 'line', line: text }, [])).toBeNull();
  });

  it('exec.deny names the pattern, and no pattern is never a match', () => {
    const result = checkExecPolicy({ kind: 'line', line: 'git push' }, policy);
    expect(result.ok ? '' : result.error.text).toContain('`git push`');
    expect(line('ls', { ...policy, deny: ['-x'] })).toBe('denied');
    expect(patternFaults(['ls', '-x', ''])).toHaveLength(2);
  });

  it('exec.deny never throws', () => {
    fc.assert(
      fc.property(
        fc.string({ unit: anyCharacter, maxLength: 200 }),
        fc.constantFrom('shell', 'commands'),
        (text, mode) => {
          line(text, { ...policy, mode });
        },
      ),
    );
  });
});
