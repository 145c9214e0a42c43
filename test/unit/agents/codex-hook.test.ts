import { realpathSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { answerCodex } from '../../../src/agents/codex-hook.ts';
import { temporaryFolders, writeTree } from '../../fixtures/temporary-folder.ts';

const folder = temporaryFolders();

/** As Codex 0.177.3 begins a turn in its record of a session. */
function turn({ policy, profile }: { policy?: string; profile?: string }): string {
  const typed = (type?: string) => (type === undefined ? undefined : { type });
  const payload = {
    approval_policy: 'never',
    permission_profile: typed(profile),
    sandbox_policy: typed(policy),
  };
  return `${JSON.stringify({ type: 'turn_context', payload })}\n`;
}
const FULL_ACCESS = turn({ policy: 'danger-full-access' });

interface Call {
  readonly record?: string;
  readonly files?: Readonly<Record<string, string>>;
  readonly event?: object;
  readonly env?: Readonly<Record<string, string>>;
}

/** What the hook makes of a call, and what it did not know. */
function ask(
  command: unknown,
  { record = FULL_ACCESS, files = {}, event = {}, env = {} }: Call = {},
) {
  const home = realpathSync(folder());
  writeTree(home, { 'record.jsonl': record, 'app/Makefile': '', ...files });
  const unknown: string[] = [];
  const given = {
    cwd: join(home, 'app'),
    permission_mode: 'bypassPermissions',
    tool_name: 'Bash',
    tool_input: { command },
    transcript_path: join(home, 'record.jsonl'),
    ...event,
  };
  const answer = answerCodex(given, { HOME: home, SHELL: '/bin/bash', ...env }, (field) =>
    unknown.push(field),
  );
  return { output: answer === '' ? null : JSON.parse(answer).hookSpecificOutput, unknown };
}

it('a build of a session without a sandbox goes through meshwork', () => {
  expect(ask('cd sub && make').output).toEqual({
    hookEventName: 'PreToolUse',
    permissionDecision: 'allow',
    updatedInput: { command: "cd sub && meshwork run --auto -- 'make'" },
  });
});

/** The variables of a user whose node has noted that `make check` has failed on another node. */
function afterFailedCheck(): Record<string, string> {
  const state = realpathSync(folder());
  writeTree(state, { 'shims/failed': '/app make check\n' });
  return { MESHWORK_HOME: state };
}

it('a line that has just failed on another node goes through meshwork despite MESHWORK=off', () => {
  const { output } = ask('MESHWORK=off make check', { env: afterFailedCheck() });
  expect(output.updatedInput).toEqual({
    command: "MESHWORK=off meshwork run --auto -- 'make check'",
  });
});

it('a line with MESHWORK=off that has not failed on another node stays as it is', () => {
  expect(ask('MESHWORK=off make', { env: afterFailedCheck() }).output).toBeNull();
});

it.each([{ profile: 'disabled' }, { policy: 'danger-full-access', profile: 'disabled' }])(
  'a build goes through meshwork in a turn whose sandbox is %j',
  (sandbox) => {
    expect(ask('make', { record: turn(sandbox) }).output).not.toBeNull();
  },
);

it.each<[string, unknown, Call]>([
  ['has a profile with a sandbox', 'make', { record: turn({ profile: 'managed' }) }],
  [
    'has a sandbox by its profile alone',
    'make',
    { record: turn({ policy: 'danger-full-access', profile: 'managed' }) },
  ],
  [
    'has a sandbox by its policy alone',
    'make',
    { record: turn({ policy: 'read-only', profile: 'disabled' }) },
  ],
  ['is light', 'git status', {}],
  ['runs in a sandbox', 'make', { record: turn({ policy: 'workspace-write' }) }],
  [
    'runs in a sandbox since this turn',
    'make',
    { record: FULL_ACCESS + turn({ policy: 'read-only' }) },
  ],
  ['belongs to a session without a record', 'make', { event: { transcript_path: null } }],
  [
    'has a rule of the user',
    'make',
    { files: { '.codex/rules/default.rules': 'prefix_rule(pattern=["make"])' } },
  ],
  [
    'has a rule of the project',
    'make',
    { files: { 'app/.codex/rules/x.rules': 'prefix_rule(pattern=["make"])' } },
  ],
  [
    "is a function of the session's shell",
    'make',
    { files: { '.codex/shell_snapshots/a.sh': '# Functions\nmake () \n{ :\n}\n' } },
  ],
  [
    "is an alias of the session's shell",
    'make',
    { files: { '.codex/shell_snapshots/a.sh': "# aliases\nalias make='make -j'\n" } },
  ],
])('a command that %s stays as it is', (_, command, call) => {
  expect(ask(command, call)).toEqual({ output: null, unknown: [] });
});

it.each<[string, unknown, Call]>([
  ['tool_input', ['make'], {}],
  ['cwd', 'make', { event: { cwd: undefined } }],
  ['transcript_path', 'make', { record: '{"type":"another"}\n' }],
])('the hook for Codex only notes a %s of another shape', (field, command, call) => {
  expect(ask(command, call)).toEqual({ output: null, unknown: [field] });
});

it('a command stays as it is while the record of its turn is only half written', () => {
  const record = FULL_ACCESS + FULL_ACCESS.slice(0, -10);
  expect(ask('make', { record }).output).toBeNull();
});

it.each([
  ['./migrate up', true],
  ['cd sub && ./migrate up', true],
  ['git push origin', true],
  ['git status', false],
  ['cd .. && ./migrate up', false],
])('in a project with locks, %s goes through meshwork: %s', (command, isRewritten) => {
  const files = {
    'app/.meshwork.toml': 'locks = { db = ["migrate", "git push"] }\n',
    'app/sub/file': '',
  };
  expect(ask(command, { files }).output !== null).toBe(isRewritten);
});

it.each(['[locks\n', 'locks = 3\n', '[locks]\ndb = [3, ""]\n'])(
  'the faulty settings %j leave alone the command that corrects them',
  (settings) => {
    const files = { 'app/.meshwork.toml': settings };
    expect(ask('cp good.toml .meshwork.toml', { files }).output).toBeNull();
  },
);
