import { mkdirSync, readFileSync, realpathSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { answerClaude } from '../../../src/agents/claude-hook.ts';
import { noteUnknown } from '../../../src/agents/hook-command.ts';
import { temporaryFolders, writeTree } from '../../fixtures/temporary-folder.ts';

const folder = temporaryFolders();
const ALLOWS_MAKE = JSON.stringify({ permissions: { allow: ['Bash(make *)'] } });

/** What the hook adds to the time limit of a call, for the wait for a slot. */
const SLOT_WAIT_MS = 300_000;

/** As Claude Code 2.1.356 tells its hooks, but for what no hook here reads. */
const recorded = (cwd: string, input: object) => ({
  session_id: '897a25cc-530b-4133-ac1d-cb28ef13e205',
  cwd,
  permission_mode: 'default',
  hook_event_name: 'PreToolUse',
  tool_name: 'Bash',
  tool_input: { command: 'make', description: 'Build', ...input },
  tool_use_id: 'toolu_1',
});

/** A home and a project in it, with these files. */
function machine(
  files: Readonly<Record<string, string>> = { '.claude/settings.json': ALLOWS_MAKE },
) {
  const home = realpathSync(folder());
  const project = join(home, 'app');
  mkdirSync(join(project, 'sub'), { recursive: true });
  writeTree(home, files);
  const env = { HOME: home, CLAUDE_PROJECT_DIR: project, SHELL: '/bin/bash' };
  /** Null if the hook leaves the call, by default of `make`, as it is. */
  const ask = (input: object = {}, event: object = {}): Record<string, unknown> | null => {
    const answer = answerClaude({ ...recorded(project, input), ...event }, { ...env }, process.pid);
    return answer === '' ? null : JSON.parse(answer).hookSpecificOutput;
  };
  return { home, project, ask };
}

it.each([
  { rules: { allow: ['Bash(pnpm tc)'] }, isHandedOver: true },
  { rules: { allow: ['Bash(tsc *)'] }, isHandedOver: false },
  { rules: { allow: ['Bash(pnpm *)'], ask: ['Bash(pnpm tc)'] }, isHandedOver: false },
])(
  'whether a heavy package script is handed over under the rules $rules is $isHandedOver',
  ({ rules, isHandedOver }) => {
    const { ask } = machine({
      '.claude/settings.json': JSON.stringify({ permissions: rules }),
      'app/package.json': JSON.stringify({ scripts: { tc: 'tsc --noEmit' } }),
    });
    expect(ask({ command: 'pnpm tc' }) !== null).toBe(isHandedOver);
  },
);

describe('an allowed build', () => {
  it('an allowed build is answered with its whole call, rewritten and allowed this once', () => {
    expect(machine().ask({ timeout: 1000, later_field: [1] })).toEqual({
      hookEventName: 'PreToolUse',
      permissionDecision: 'allow',
      updatedInput: {
        command: "meshwork run --auto -- 'make'",
        description: 'Build',
        timeout: 1000 + SLOT_WAIT_MS,
        later_field: [1],
      },
    });
  });

  // Claude Code gives a call 120 s by default, and 600 s at most.
  it.each([
    { timeout: undefined, withWait: 120_000 + SLOT_WAIT_MS },
    { timeout: 500_000, withWait: 600_000 },
    { timeout: 900_000, withWait: 900_000 },
  ])(
    'an allowed build with a time limit of $timeout ms gets $withWait ms, so that it can wait',
    ({ timeout, withWait }) => {
      expect(machine().ask({ timeout })).toMatchObject({ updatedInput: { timeout: withWait } });
    },
  );

  it('an allowed build may be allowed by settings with a byte order mark, which Claude Code reads', () => {
    expect(machine({ '.claude/settings.json': `\uFEFF${ALLOWS_MAKE}` }).ask()).not.toBeNull();
  });

  it('an allowed build may have its input as JSON, as hooks that call a tool get it', () => {
    const input = JSON.stringify({ command: 'cd sub && make' });
    expect(machine().ask({}, { tool_input: input })).toMatchObject({
      updatedInput: { command: "cd sub && meshwork run --auto -- 'make'" },
    });
  });
});

it.each([
  ['runs in the background', { run_in_background: true }, {}],
  ['has a command of an unknown shape', { command: ['make'] }, {}],
  ['has a time-out of an unknown shape', { timeout: '5m' }, {}],
  ['has no input', {}, { tool_input: undefined }],
  ['has no mode', {}, { permission_mode: undefined }],
  ['changes a setting of meshwork', { command: 'make && meshwork config set exec.mode shell' }, {}],
  ['leaves the project', { command: 'cd .. && make' }, {}],
  [
    'goes to a folder that is not there',
    { command: 'cd nowhere && make' },
    { permission_mode: 'bypassPermissions' },
  ],
])('a call that %s stays as it is', (_, input, event) =>
  expect(machine().ask(input, event)).toBeNull(),
);

it('a build behind a link that leads out of the project stays as it is', () => {
  const { home, project, ask } = machine();
  symlinkSync(home, join(project, 'link'));
  expect(ask({ command: 'cd link && make' })).toBeNull();
});

describe('settings', () => {
  const trust = (folderOf: string) =>
    JSON.stringify({ projects: { [folderOf]: { hasTrustDialogAccepted: true } } });

  it('a build stays as it is if there are no settings that allow it', () =>
    expect(machine({}).ask()).toBeNull());

  it.each([
    ['have a fault', '{ "permissions": // later'],
    ['run commands in a sandbox', '{"sandbox": {"enabled": true}}'],
    ['deny the command', '{"permissions": {"deny": ["Bash(make:*)"]}}'],
    ['deny meshwork', '{"permissions": {"deny": ["Bash(meshwork *)"]}}'],
    ['ask about the command', '{"permissions": {"ask": ["Bash(make)"]}}'],
  ])('settings of a project that %s leave an allowed build to Claude Code', (_, text) => {
    expect(
      machine({ '.claude/settings.json': ALLOWS_MAKE, 'app/.claude/settings.json': text }).ask(),
    ).toBeNull();
  });

  it('settings of a project allow nothing until the user trusts it', () => {
    const { home, project, ask } = machine({ 'app/.claude/settings.json': ALLOWS_MAKE });
    expect(ask()).toBeNull();
    writeTree(home, { '.claude.json': trust(project) });
    expect(ask()).not.toBeNull();
  });

  it('settings that a user made for a repository count in its linked work trees', () => {
    const { home, ask } = machine({
      'repo/.claude/settings.local.json': ALLOWS_MAKE,
      'repo/.git/HEAD': '',
    });
    writeTree(home, {
      'app/.git': `gitdir: ${home}/repo/.git/worktrees/app\n`,
      '.claude.json': trust(join(home, 'repo')),
    });
    expect(ask()).not.toBeNull();
  });
});

it('a build stays as it is if its program is a function in the copy that Claude Code made of its shell', () => {
  const copy = '# Functions\nmake () {\n\tcommand make -j3 "$@"\n}\n';
  const files = {
    '.claude/settings.json': ALLOWS_MAKE,
    '.claude/shell-snapshots/snapshot-bash-x.sh': copy,
  };
  expect(machine(files).ask()).toBeNull();
});

it('a field that Claude Code gives in an unknown shape is noted once in the log', () => {
  const home = folder();
  const file = join(home, 'agents.log');
  const tell = () =>
    answerClaude(
      { ...recorded(home, {}), cwd: 5 },
      {},
      process.pid,
      noteUnknown('Claude Code', file),
    );
  expect({ first: tell(), second: tell() }).toEqual({ first: '', second: '' });
  expect(readFileSync(file, 'utf8')).toMatch(
    /^\S+Z Claude Code gives its hook `cwd` in a shape .*\n$/,
  );
});

it('noting a field of an unknown shape is no error if the folder of the log is missing', () => {
  const home = folder();
  expect(() => noteUnknown('Codex', join(home, 'none/agents.log'))('cwd')).not.toThrow();
});

describe('a project that gives a lock to a light command', () => {
  const LOCKS = { 'app/.meshwork.toml': '[locks]\ndb = ["migrate up"]\n' };
  const UNASKED = { permission_mode: 'bypassPermissions' };

  it('a command with a lock goes through meshwork, although it is not heavy', () => {
    expect(machine(LOCKS).ask({ command: 'migrate up' }, UNASKED)).toMatchObject({
      updatedInput: { command: "meshwork run --auto -- 'migrate up'" },
    });
  });

  it('another command of a program with a lock stays as it is', () => {
    expect(machine(LOCKS).ask({ command: 'migrate status' }, UNASKED)).toBeNull();
  });

  it('a command with a lock stays as it is if Claude Code would ask about it', () => {
    expect(machine(LOCKS).ask({ command: 'migrate up' })).toBeNull();
  });
});
