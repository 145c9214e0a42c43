import { describe, expect, it } from 'vitest';
import { runsUnasked } from '../../../src/agents/claude-hook.ts';
import { readShellCall } from '../../../src/agents/shell-call.ts';

/** What is expected here was seen of Claude Code 2.1.356, or is stricter. No line is run. */
function runs(
  line: string,
  rules: { allow?: string[]; stop?: string[] } = {},
  mode = 'default',
): boolean {
  const call = readShellCall(line, false);
  if (call === null) throw new Error(`${line} is read`);
  const { allow = ['Bash(make *)', 'Bash(npm test:*)', 'Bash(cat *)'], stop = [] } = rules;
  return runsUnasked(call, { texts: [line], cwd: '/srv/app', mode, rules: { allow, stop } });
}

it.each([
  'make',
  'make -j8 all',
  'make  all',
  'npm test -- --watch=false',
  'make 2>&1 | tail -20',
  'make >/dev/null; echo done',
  'make | grep -v note | wc -l',
  'CI=1 npm test',
  'cd sub && make || true',
])('%j runs unasked by the rules', (line) => expect(runs(line)).toBe(true));

it.each([
  'makefoo',
  'npm tests',
  'make && tsc',
  'make > log',
  'make < in',
  'make | tee log',
  'make $X',
  'make *.c',
  'FOO=1 make',
  '(make)',
  'for i in 1; do make; done',
  'make && cat /etc/hostname',
  'make | grep -r x /etc',
  'make | grep -f list',
  'make | tail -f x',
  'make | sort -o x',
  'make && rm -rf sub',
  'make ~/x',
])('%j is left to Claude Code', (line) => expect(runs(line)).toBe(false));

describe('a rule that denies or asks', () => {
  it.each([
    ['Bash(make deploy*)', 'make deploy'],
    ['Bash(make deploy:*)', 'make x && CI=1 make "deploy" now'],
    ['Bash(make deploy *)', 'bash -c "make deploy"'],
    ['Bash(* --force)', 'make --force'],
    ['Bash', 'make'],
    ['Bash(*)', 'make'],
    ['*', 'make'],
    ['Read(./.env)', 'make && cat .env'],
    ['Read(./secrets/**)', 'make -C secrets'],
    ['Read(**/*.pem)', 'make KEY=a.pem'],
    ['Edit', 'make'],
    ['Read(./.env)', 'make && cat .e*'],
  ])('the denying or asking rule %j keeps %j as typed in every mode', (rule, line) => {
    const rules = { allow: ['Bash'], stop: [rule] };
    expect([runs(line, rules), runs(line, rules, 'bypassPermissions')]).toEqual([false, false]);
  });

  it.each(['Bash(git push *)', 'Bash(rm *)', 'WebFetch', 'mcp__x__*', 'Read(./.env)'])(
    'the denying or asking rule %j lets `make farm` go',
    (rule) => expect(runs('make farm', { stop: [rule] })).toBe(true),
  );
});

describe('modes', () => {
  it('the mode bypassPermissions runs all but what removes much', () => {
    const lines = [
      'make | tee log',
      'make && rm -rf dist',
      'make && rm -rf ~',
      'make && rm -rf "/"',
      'make; rm -r $X',
    ];
    expect(lines.map((line) => runs(line, { allow: [] }, 'bypassPermissions'))).toEqual([
      true,
      true,
      false,
      false,
      false,
    ]);
  });

  it('the mode auto has no use for rules that allow any code', () => {
    const allow = ['Bash', 'Bash(npm *)', 'Bash(npm run *)', 'Bash(make *)', 'Bash(npm test)'];
    const lines = ['make all', 'npm test', 'npm test -- x', 'npm run build', 'tsc'];
    expect(lines.map((line) => runs(line, { allow }, 'auto'))).toEqual([
      true,
      true,
      false,
      false,
      false,
    ]);
  });

  it.each(['plan', 'of-a-newer-version'])('the mode %s is left to Claude Code', (mode) =>
    expect(runs('make', {}, mode)).toBe(false),
  );
});
