import { chmodSync, cpSync, existsSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it, onTestFailed, onTestFinished } from 'vitest';
import { AgentMachine } from '../fixtures/agent-machine.ts';
import { CLAUDE, claudeSession } from '../fixtures/agent-sessions.ts';
import { buildAt, hasCommit, LAST_RELEASE } from '../fixtures/other-builds.ts';
import type { ToolCall, ToolResult } from '../fixtures/scripted-model.ts';
import { sharedRun } from '../fixtures/shared-run.ts';
import { readTree, writeTree } from '../fixtures/temporary-folder.ts';

// The real Claude Code with the plugin, and a model that asks for commands.

const MODES = ['default', 'acceptEdits', 'bypassPermissions', 'auto'];

/** Its user is an ordinary one, since Claude Code refuses bypassPermissions to root. */
let machine: AgentMachine;
/** What the lines give in a session without meshwork, but for the name of the node. */
let withoutMeshwork: Outcome;

/**
 * Says on which node it runs, and leaves that in a file, too. A build that has always taken under a
 * second stays even on a busy machine. This one takes two, since a run's time is divided by its
 * node's load, which may still count the line before.
 */
const TELL = 'sleep 2; echo "$1 on ${MESHWORK_HOME##*/}${FOO:+ with FOO=$FOO}" | tee -a told.txt';

beforeAll(async () => {
  machine = await AgentMachine.start({ isUnprivileged: true });
  const { project } = machine;
  const scripts = { build: 'sh tell build', test: 'sh tell test' };
  const old = readFileSync(join(project, 'Makefile'), 'utf8');
  const programs = {
    gradlew: '#!/bin/sh\nsh tell "gradlew $1"\n',
    '.venv/bin/pytest': '#!/bin/sh\nsh tell pytest\n',
  };
  writeTree(project, {
    ...programs,
    tell: TELL,
    '.npmrc': 'loglevel=silent\n',
    'package.json': JSON.stringify({ scripts }),
    Makefile: `all:\n\t@sh tell all\ntest:\n\t@sh tell test\ntest-broken:\n\t@sh tell broken; echo why >&2; exit 3\n${old}`,
    'sub/Makefile': 'all:\n\t@seq 5; cd .. && sh tell sub\n',
  });
  for (const name of Object.keys(programs)) chmodSync(join(project, name), 0o755);
  await machine.passOnTower();
  const cwd = join(machine.home, 'copy');
  cpSync(project, cwd, { recursive: true });
  const plain = await outcomeOf(Object.keys(LINES), {
    permissions: { allow: ['Bash'] },
    isPluginGiven: false,
    cwd,
  });
  expect(JSON.stringify(plain)).not.toContain('tower');
  withoutMeshwork = JSON.parse(
    JSON.stringify(plain).replaceAll(' on desk', ' on tower'),
  ) as Outcome;
});
afterAll(() => machine.stop());

interface Session {
  readonly mode?: string;
  readonly permissions?: object;
  readonly flags?: readonly string[];
  /** Hooks of the user's own settings. */
  readonly hooks?: object;
  readonly env?: Readonly<Record<string, string>>;
  /** Whether the plugin is given by an option, as for one session. By default it is. */
  readonly isPluginGiven?: boolean;
  /** By default it is the project. */
  readonly cwd?: string;
  /** By default it is the machine that the tests share. */
  readonly on?: AgentMachine;
}

/** Has Claude Code run commands or other tools, one after the other, in one session. */
async function call(
  commands: readonly (string | ToolCall)[],
  session: Session,
): Promise<readonly ToolResult[]> {
  const {
    mode = 'default',
    permissions,
    flags = [],
    hooks,
    isPluginGiven = true,
    on = machine,
  } = session;
  writeTree(on.home, { '.claude/settings.json': JSON.stringify({ permissions, hooks }) });
  const calls = commands.map((command) =>
    typeof command === 'string'
      ? { name: 'Bash', input: { command, description: 'As asked' } }
      : command,
  );
  const plugin = isPluginGiven ? ['--plugin-dir', on.plugin] : [];
  const model = await claudeSession(on, calls, {
    ...session,
    flags: ['--permission-mode', mode, ...flags, ...plugin],
  });
  expect(model.stdout).toContain(`"permissionMode":"${mode}"`);
  return model.results;
}

const jobs = (): Promise<string> => machine.mesh.node('desk').must(['jobs', '--all']);

const ALLOWED = { allow: ['Bash(npm test *)', 'Bash(make *)'] };
// `make check` prints the id of its job, if it has one, and the name of its node. Then it fails.
const ON_TOWER = /^Exit code 2\nin job \w{26} of tower\n/;
const HERE = /^Exit code 2\nin job {2}of desk\n/;

const NO_OUTPUT = '(Bash completed with no output)';
const RAN_THERE = 'meshwork: ran on tower';

/** Lines as agents type them, each with all that it prints itself. */
const LINES: Readonly<Record<string, string>> = {
  'make test': 'test on tower',
  'cd sub && make 2>&1 | tail -7': '1\n2\n3\n4\n5\nsub on tower',
  'FOO=1 npm test': 'test on tower with FOO=1',
  'npm run build && npm test': 'build on tower\ntest on tower',
  'bash -lc make': 'all on tower',
  'make test > log.txt': NO_OUTPUT,
  '! make': 'Exit code 1\nall on tower',
  'for i in 1 2; do make; done': 'all on tower\nall on tower',
  'timeout 60 make': 'all on tower',
  '.venv/bin/pytest': 'pytest on tower',
  './gradlew build': 'gradlew build on tower',
};

interface Outcome {
  readonly results: readonly ToolResult[];
  readonly files: Readonly<Record<string, string>>;
}

async function outcomeOf(lines: readonly string[], session: Session): Promise<Outcome> {
  const folder = session.cwd ?? machine.project;
  for (const name of ['told.txt', 'log.txt', 'made.txt'])
    rmSync(join(folder, name), { force: true });
  return { results: await call(lines, session), files: readTree(folder) };
}

async function expectOnTower(lines: readonly string[], session: Session): Promise<Outcome> {
  onTestFailed(async () => {
    const listed = await machine.mesh.node('desk').must(['jobs', '--all', '--json']);
    console.error(listed.match(/"(?:command|route)": .*/g)?.join('\n'));
  });
  const { results: whole, files } = await outcomeOf(lines, session);
  for (const { text } of whole) expect(text).toContain(RAN_THERE);

  const ownText = (text: string): string =>
    text
      .split('\n')
      .filter((line) => line !== RAN_THERE)
      .join('\n') || NO_OUTPUT;
  const results = whole.map((result) => ({ ...result, text: ownText(result.text) }));
  expect(results.map(({ text }, at) => [lines[at], text])).toEqual(
    lines.map((line) => [line, LINES[line]]),
  );
  const logged = 'test on tower';
  const told = lines.flatMap((line) =>
    line.endsWith('log.txt') ? logged : (LINES[line]?.match(/.* on .*/g) ?? []),
  );
  expect(files).toMatchObject({ 'told.txt': `${told.join('\n')}\n`, 'log.txt': `${logged}\n` });
  return { results, files };
}

async function expectAllOnTower(session: Session): Promise<void> {
  expect(await expectOnTower(Object.keys(LINES), session)).toEqual(withoutMeshwork);
}

/**
 * The hooks of a person who approves whatever Claude Code asks, and notes the questions in a file.
 */
function approving(file: string): object {
  const yes = {
    hookSpecificOutput: { hookEventName: 'PermissionRequest', decision: { behavior: 'allow' } },
  };
  const person = { type: 'command', command: `cat >> '${file}'; echo '${JSON.stringify(yes)}'` };
  return { PermissionRequest: [{ hooks: [person] }] };
}

it.each([
  ['default', '/bin/bash'],
  ['acceptEdits', existsSync('/bin/zsh') ? '/bin/zsh' : '/bin/bash'],
])(
  'in the mode %s, with %s, a person approves each line as typed, and it runs on the idle node as it would here',
  async (mode, shell) => {
    const asked = join(machine.home, `asked-${mode}`);
    await expectAllOnTower({ mode, hooks: approving(asked), env: { SHELL: shell } });
    const questions = readFileSync(asked, 'utf8');
    for (const line of Object.keys(LINES))
      expect(questions).toContain(`"command":${JSON.stringify(line)}`);
  },
);

it.each(['bypassPermissions', 'auto'])(
  'a line runs on the idle node in the mode %s, without a rule or a person',
  (mode) => expectAllOnTower({ mode }),
);

const failingChecks = sharedRun(async () => {
  const [routed, switchedOff] = await call(['make check', 'MESHWORK=off make check'], {
    permissions: { allow: ['Bash'] },
  });
  return { routed, switchedOff };
});

it('a failure on the idle node keeps its exit code', async () => {
  const { routed } = await failingChecks();
  expect(routed?.text).toMatch(ON_TOWER);
});

it('MESHWORK=off keeps a command here', async () => {
  const { switchedOff } = await failingChecks();
  expect(switchedOff?.text).toMatch(HERE);
});

it('a failure says what it says without meshwork, and one line of ours at most', async () => {
  const permissions = { allow: ['Bash'] };
  const [here] = await call(['make test-broken 2>&1'], { permissions, isPluginGiven: false });
  const [tried] = await call(['make test-broken 2>&1'], { permissions });
  expect(here?.text).toMatch(/^Exit code 2\nbroken on desk\nwhy\n/);
  // The session has ANTHROPIC_API_KEY, which the line must not blame.
  const line =
    'meshwork: it failed on tower (exit 2) and then here too, so this is the local result';
  expect(tried?.text).toBe(`${here?.text}\n${line}`);
});

it('the model reads that a command runs locally from now on, and why', async () => {
  const cwd = join(machine.home, 'needs-desk');
  const tell = 'echo on $${MESHWORK_HOME##*/}';
  const Makefile = `check:\n\t@${tell} | grep desk\ntest-mock:\n\t@${tell}; nohup sleep 5 >/dev/null 2>&1 &\n`;
  writeTree(cwd, { '.meshwork.toml': '', Makefile });
  const lines = ['make check', 'make check', 'make test-mock', 'make test-mock'];
  const results = await call(lines, { permissions: { allow: ['Bash'] }, cwd });
  expect(results.map(({ text }) => text)).toEqual([
    "on desk\nmeshwork: it failed on tower (exit 2) and passed here, which counts. tower does not get this command until its tools or the project's lockfiles change",
    'on desk',
    'on tower\nmeshwork: ran on tower; 1 process that the command left running was ended; it starts background processes, which end on tower, so it runs locally from now on',
    'on desk',
  ]);
});

it('the model reads what a command waits for', async () => {
  const cwd = join(machine.home, 'queue');
  // An undecided secret keeps the commands here. Four others have all slots until `make` has
  // spoken.
  writeTree(cwd, { '.meshwork.toml': '', '.env': 'A=1', Makefile: 'all:\n\t@true\n' });
  const full = `for slot in 1 2 3 4; do meshwork run --local --background -- 'make; until [ -s said ]; do sleep 0.1; done' >/dev/null; done`;
  const [ran] = await call([`${full}; make 2>&1 | tee said`], {
    permissions: { allow: ['Bash'] },
    cwd,
  });
  expect(ran?.text).toMatch(/^meshwork: waits for a slot: .*(?:\nmeshwork: ran here: .*)?$/);
});

it('`git status` is the real git, and makes no job', async () => {
  const cwd = join(machine.home, 'repository');
  writeTree(cwd, { 'new.txt': '' });
  await machine.run(['git', 'init'], { cwd });
  const said = async (line: string): Promise<string> =>
    (await machine.run(['bash', '-c', line], { cwd })).stdout.toString().trim();
  const count = async (): Promise<number> => (await jobs()).split('\n').length;
  const before = await count();
  const lines = ['git status', 'type git', 'type make'];
  const [status, git, make] = await call(lines, { permissions: { allow: ['Bash'] }, cwd });
  expect(status).toEqual({ isError: false, text: await said('git status') });
  expect(status?.text).toContain('new.txt');
  expect(git?.text).toBe(await said('type git'));
  expect(make?.text).toContain(machine.mesh.node('desk').home);
  expect(await count()).toBe(before);
});

it('the MCP server of the plugin serves a call', async () => {
  const name = 'mcp__plugin_meshwork_meshwork__cluster_bash';
  const [ran] = await call([{ name, input: { command: 'make test' } }], {
    permissions: { allow: [name] },
  });
  expect(ran).toEqual({ isError: false, text: expect.stringContaining('test on tower') });
});

it.each([
  { sandbox: false, told: "meshwork already routes your shell's commands: builds" },
  { sandbox: true, told: "meshwork can't route commands out of your shell's sandbox" },
])('with sandbox $sandbox, the model reads: $told', async ({ sandbox, told }) => {
  const settings = { sandbox: { enabled: sandbox, failIfUnavailable: false } };
  writeTree(machine.home, { '.claude/settings.json': JSON.stringify(settings) });
  const { requests } = await claudeSession(machine, [], {
    flags: ['--plugin-dir', machine.plugin],
  });
  expect(requests.join('')).toContain(told);
});

it('a subagent reads that its commands are routed, too', async () => {
  const task = { description: 'Help', prompt: 'Be the helper.', run_in_background: false };
  // Without a shell, the subagent gets none of the script's calls.
  const agents = {
    helper: { description: 'Helps', prompt: 'You are a subagent.', tools: ['Read'] },
  };
  writeTree(machine.home, { '.claude/settings.json': '{}' });
  const { requests } = await claudeSession(
    machine,
    [{ name: 'Agent', input: { ...task, subagent_type: 'helper' } }],
    { flags: ['--plugin-dir', machine.plugin, '--agents', JSON.stringify(agents)] },
  );
  expect(requests.find((request) => request.includes('You are a subagent.'))).toContain(
    "meshwork already routes your shell's commands: builds",
  );
});

it.each(['bash', 'zsh'].filter((shell) => existsSync(`/bin/${shell}`)))(
  'lines run on the idle node also if the start file of %s loads the shims',
  async (shell) => {
    const start = `.${shell}rc`;
    writeTree(machine.home, { [start]: `eval "$(meshwork shims ${shell})"\n` });
    onTestFinished(() => rmSync(join(machine.home, start)));
    const lines = ['make test > log.txt', './gradlew build', 'bash -lc make'];
    await expectOnTower(lines, {
      permissions: { allow: ['Bash'] },
      env: { SHELL: `/bin/${shell}` },
    });
  },
);

it('commands run here where no daemon can start', async () => {
  const broken = join(machine.home, 'broken');
  writeTree(broken, { 'config.toml': 'listen = "127.0.0.1:0"\nmdns = false\nno_such_key = 1\n' });
  const [ran] = await call(['make check'], {
    permissions: ALLOWED,
    env: { MESHWORK_HOME: broken },
  });
  expect(ran?.text).toMatch(/^Exit code 2\n[^]*in job {2}of broken\n/);
});

it.each(MODES)(
  'a denied `Bash(make *)` stays denied in the mode %s, whoever else allows it',
  async (mode) => {
    const permissions = { ...ALLOWED, deny: ['Bash(make *)'] };
    const hooks = approving(join(machine.home, 'asked-denied'));
    const lines = [
      'make test',
      'cd sub && make all 2>&1 | tail -5',
      'timeout 60 make test',
      'npm run build',
    ];
    const { results, files } = await outcomeOf(lines, { mode, permissions, hooks });
    const denied = {
      isError: true,
      text: expect.stringMatching(/^Permission to use Bash .* denied/),
    };
    expect(results).toEqual([
      denied,
      denied,
      denied,
      { isError: false, text: `build on tower\n${RAN_THERE}` },
    ]);
    expect(files['told.txt']).toBe('build on tower\n');
  },
);

it.each([
  ['an option denies', ALLOWED, ['--disallowedTools', 'Bash(make *)']],
  ['nobody allows', {}, []],
])('a command that %s does not run', async (_, permissions, flags) => {
  const [ran] = await call(['make check'], { permissions, flags });
  expect(ran).toEqual({ isError: true, text: expect.not.stringContaining('in job') });
});

it.each([false, true])(
  "`meshwork hook claude` in a user's settings makes one job; with the plugin: %s",
  async (isPluginGiven) => {
    const hook = { type: 'command', command: 'meshwork hook claude', if: 'Bash(make *)' };
    const hooks = { PreToolUse: [{ matcher: 'Bash', hooks: [hook] }] };
    const count = async (): Promise<number> => (await jobs()).split('make check').length;
    const before = await count();
    const [ran] = await call(['make check'], { permissions: ALLOWED, hooks, isPluginGiven });
    expect(ran?.text).toMatch(ON_TOWER);
    expect(await count()).toBe(before + 1);
  },
);

it('commands go to the idle node after `meshwork setup claude`, until `--remove`', async () => {
  const check = async () =>
    (await call(['make check'], { permissions: ALLOWED, isPluginGiven: false }))[0]?.text;
  await machine.setup('claude');
  expect(await check()).toMatch(ON_TOWER);
  await machine.setup('claude', '--remove');
  expect(await check()).toMatch(HERE);
});

it.runIf(hasCommit(LAST_RELEASE))(
  'the plugin that a release set up works after an upgrade, without `setup`',
  async () => {
    const on = await AgentMachine.start({ cli: buildAt(LAST_RELEASE).cli });
    onTestFinished(() => on.stop());
    const check = async (session: Session) =>
      (await call(['make check'], { ...session, isPluginGiven: false, on }))[0]?.text;
    await on.setup('claude');
    expect(await check({ permissions: ALLOWED })).toMatch(ON_TOWER);
    on.upgrade();
    for (const node of on.mesh.nodes) await node.must(['restart']);
    await on.mesh.linked();
    await on.passOnTower();
    expect(await check({ mode: 'auto' })).toMatch(ON_TOWER);
  },
);

it('Claude Code finds the plugin valid', async () => {
  const { code, stdout } = await machine.run([
    process.execPath,
    CLAUDE,
    'plugin',
    'validate',
    machine.plugin,
    '--strict',
  ]);
  expect({ code, said: stdout.toString() }).toMatchObject({
    code: 0,
    said: expect.stringContaining('Validation passed'),
  });
});
