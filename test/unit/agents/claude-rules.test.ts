import { describe, expect, it } from 'vitest';
import { readShellCall } from '../../../src/agents/shell-call.ts';
import { runsUnasked } from '../../../src/agents/claude-permissions.ts';

/** What is expected here was seen of Claude Code 2.1.356, or is stricter. No line is run. */
function runs(
  line: string,
  rules: { allow?: string[]; stop?: string[] } = {},
  mode = 'default',
): boolean {
  const call = readShellCall(line, false);
  if (call === null) throw new Error(`${line} can't be read as a call`);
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
])('%j runs unasked if rules allow make, npm test and cat', (line) =>
  expect(runs(line)).toBe(true),
);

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
])('%j is left to Claude Code, although rules allow make, npm test and cat', (line) =>
  expect(runs(line)).toBe(false),
);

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
  ])(
    'the denying or asking rule %j keeps %j as typed, even in the mode bypassPermissions',
    (rule, line) => {
      const rules = { allow: ['Bash'], stop: [rule] };
      expect(runs(line, rules, 'default')).toBe(false);
      expect(runs(line, rules, 'bypassPermissions')).toBe(false);
    },
  );

  it.each(['Bash(git push *)', 'Bash(rm *)', 'WebFetch', 'mcp__x__*', 'Read(./.env)'])(
    'the denying or asking rule %j lets `make farm` go',
    (rule) => expect(runs('make farm', { stop: [rule] })).toBe(true),
  );
});

describe('modes', () => {
  it.each([
    { line: 'make | tee log', isUnasked: true },
    { line: 'make && rm -rf dist', isUnasked: true },
    { line: 'make && rm -rf ~', isUnasked: false },
    { line: 'make && rm -rf "/"', isUnasked: false },
    { line: 'make; rm -r $X', isUnasked: false },
  ])('in the mode bypassPermissions, $line runs unasked: $isUnasked', ({ line, isUnasked }) => {
    expect(runs(line, { allow: [] }, 'bypassPermissions')).toBe(isUnasked);
  });

  it.each([
    { line: 'make all', isUnasked: true },
    { line: 'npm test', isUnasked: true },
    { line: 'npm test -- x', isUnasked: false },
    { line: 'npm run build', isUnasked: false },
    { line: 'tsc', isUnasked: false },
  ])(
    'in the mode auto, which ignores rules that allow any code, $line runs unasked: $isUnasked',
    ({ line, isUnasked }) => {
      const allow = ['Bash', 'Bash(npm *)', 'Bash(npm run *)', 'Bash(make *)', 'Bash(npm test)'];
      expect(runs(line, { allow }, 'auto')).toBe(isUnasked);
    },
  );

  it.each(['plan', 'of-a-newer-version'])('the mode %s is left to Claude Code', (mode) =>
    expect(runs('make', {}, mode)).toBe(false),
  );
});
