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

  it.each(['a | b > c', 'echo "unterminated', '$X', '(((', 'sudo reboot'])(
    'exec.mode shell runs even %s',
    (text) => {
      expect(line(text, { mode: 'shell', allow: [], deny: [] })).toBe('ok');
    },
  );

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

  it.each([
    { text: 'npx make@4', verdict: 'ok' },
    { text: 'npx git+https://example.org/x#make', verdict: 'denied' },
    { text: 'npx 22 make', verdict: 'denied' },
    { text: 'nix run github:x/y#make', verdict: 'denied' },
  ])(
    'exec.mode commands knows a package by its whole name: $text is $verdict',
    ({ text, verdict }) => {
      const policy: ExecPolicy = { mode: 'commands', allow: ['npx', 'nix', 'make'], deny: [] };
      expect(line(text, policy)).toBe(verdict);
    },
  );

  it.each([
    { words: ['make', '$(x)', ';'], verdict: 'ok' },
    { words: ['git', 'push'], verdict: 'denied' },
    { words: ['env', 'rm', 'x'], verdict: 'denied' },
    { words: [''], verdict: 'denied' },
  ])('exec.mode commands judges an argv by its words: $words is $verdict', ({ words, verdict }) => {
    expect(argv(words, commands)).toBe(verdict);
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
    './gradlew :lib:pTML',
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

  const RUN_THEIR_INPUT = [
    'sh',
    'bash -l',
    'cat | zsh',
    'sh /dev/stdin',
    'source /dev/fd/0',
    'exec "$SHELL"',
    'sh -c "$(cat)"',
    'eval "$(cat)"',
    'timeout 5 sh -s',
    'sh -c sh',
  ];
  const RUN_NO_INPUT = [
    'cat',
    'sh a.sh',
    'sh < a.sh',
    'sh -c cat',
    'bash --version',
    'sh <<< ls',
    '$CC -c a.c',
  ];

  it.each(RUN_THEIR_INPUT)('exec.deny refuses piped input for `%s`', (text) => {
    expect(whyNoInput({ kind: 'line', line: text }, policy.deny)).not.toBeNull();
  });

  it.each(RUN_NO_INPUT)('exec.deny allows piped input for `%s`', (text) => {
    expect(whyNoInput({ kind: 'line', line: text }, policy.deny)).toBeNull();
  });

  it.each([...RUN_THEIR_INPUT, ...RUN_NO_INPUT])(
    'a node without exec.deny allows piped input for `%s`',
    (text) => {
      expect(whyNoInput({ kind: 'line', line: text }, [])).toBeNull();
    },
  );

  it('a refusal by exec.deny names the pattern', () => {
    const result = checkExecPolicy({ kind: 'line', line: 'git push' }, policy);
    expect(result.ok ? '' : result.error.text).toContain('`git push`');
  });

  it('an entry of exec.deny that is no valid pattern stops any command', () => {
    expect(line('ls', { ...policy, deny: ['-x'] })).toBe('denied');
  });

  it('each entry of exec.deny that is no pattern is reported as a fault', () => {
    expect(patternFaults(['ls', '-x', ''])).toHaveLength(2);
  });

  it('exec.deny never throws', async () => {
    await fc.assert(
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
