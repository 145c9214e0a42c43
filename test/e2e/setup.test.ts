import {
  cpSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  realpathSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { beforeEach, describe, expect, it } from 'vitest';
import { atTerminal } from '../fixtures/at-terminal.ts';
import { barePath } from '../fixtures/bare-machine.ts';
import { CLI, type Ran, run, startProgram } from '../fixtures/nodes.ts';
import { sharedRun } from '../fixtures/shared-run.ts';
import {
  readTree,
  temporaryFolders,
  writeScript,
  writeTree,
} from '../fixtures/temporary-folder.ts';

const hasRealClaude = barePath.split(':').some((one) => existsSync(join(one, 'claude')));

const folder = temporaryFolders();
/** The user's. The node has its own below it, and no daemon. */
let home: string;
let env: Record<string, string>;

beforeEach(() => {
  home = realpathSync(folder());
  const bin = join(home, 'bin');
  mkdirSync(bin);
  symlinkSync(CLI, join(bin, 'meshwork'));
  writeScript(join(bin, 'claude'), 'exit 1');
  const path = `${bin}:${barePath}`;
  // Codex runs its hooks in a login shell.
  writeFileSync(join(home, '.profile'), `PATH='${path}'\n`);
  env = { HOME: home, PATH: path, SHELL: '/bin/sh', MESHWORK_HOME: join(home, 'node') };
});

const setup = (...words: string[]): Promise<Ran> =>
  run(join(home, 'node'), ['setup', ...words], { env });
const said = ({ code, stdout, stderr }: Ran): string =>
  `${code}: ${stdout.toString()}${stderr.toString()}`;

it('`setup claude` is not stopped by a half-written ~/.claude.json', async () => {
  writeFileSync(join(home, '.claude.json'), '{"mcpServers":');
  expect(said(await setup('claude', '--yes'))).toMatch(/^0: [^]* is set up/);
});

describe.skipIf(hasRealClaude)('without `claude` in the PATH', () => {
  beforeEach(() => rmSync(join(home, 'bin/claude')));

  it('`setup claude` says that Claude Code was not found, and not that it works', async () => {
    expect(said(await setup('claude', '--yes'))).toMatch(
      /^0: [^]*, but a step is left.*\n! Claude Code was not found on this machine/,
    );
  });

  it('`setup claude` finds a Claude Code that only an editor starts, by the file that it has written', async () => {
    writeFileSync(join(home, '.claude.json'), '{}');
    expect(said(await setup('claude', '--yes'))).toMatch(/^0: [^]*a test shows that it works/);
  });
});

describe.each(['claude', 'codex'])('setup %s', (agent) => {
  it('`setup` is refused for a node that only --home names, which the agent would not reach', async () => {
    const before = readTree(home);
    const { MESHWORK_HOME: _, ...others } = env;
    const ran = await run(join(home, 'node'), ['setup', agent, '--yes'], { env: others });
    expect(said(ran)).toMatch(/^125: .*without --home.*nothing was changed. Set MESHWORK_HOME=/);
    expect(readTree(home)).toEqual(before);
  });

  it('`setup` shows what it would change, and changes nothing without a yes', async () => {
    const before = readTree(home);
    expect(said(await setup(agent))).toMatch(
      /^125: [^]*\n\+[^]*nothing was changed, since there is no terminal/,
    );
    expect(readTree(home)).toEqual(before);
  });

  const setUpAndRemoved = sharedRun(async () => {
    const before = readTree(home);
    const firstSetup = said(await setup(agent, '--yes'));
    const secondSetup = said(await setup(agent));
    const { stdout } = await run(join(home, 'node'), ['doctor', '--json'], { env });
    const { checks } = JSON.parse(stdout.toString()) as {
      checks: { name: string; found: string }[];
    };
    const hasStartedNode = existsSync(join(home, 'node/identity'));

    const removal = {
      text: said(await setup(agent, '--remove', '--yes')),
      files: readTree(home),
      hasSkillsFolder: existsSync(join(home, '.claude/skills')),
    };
    const secondRemoval = said(await setup(agent, '--remove'));
    return { before, firstSetup, secondSetup, checks, hasStartedNode, removal, secondRemoval };
  });

  it('`setup --yes` sets the agent up, and says what works', async () => {
    expect((await setUpAndRemoved()).firstSetup).toMatch(
      agent === 'claude'
        ? /^0: [^]* is set up, and a test shows that it works/
        : /^0: [^]* is set up\. It keeps its shell's commands in a sandbox.*cluster_bash[^]*\n! Codex asks you before/,
    );
  });

  it('a second `setup` says that the agent is set up already', async () => {
    expect((await setUpAndRemoved()).secondSetup).toMatch(/^0: .* is set up already/);
  });

  it('doctor says what works for an agent that is set up', async () => {
    const { checks } = await setUpAndRemoved();
    const name = agent === 'claude' ? 'Claude Code' : 'Codex';
    expect(checks.filter((check) => check.name === name).map(({ found }) => found)).toEqual([
      agent === 'claude'
        ? 'has its heavy commands wait for a slot'
        : expect.stringMatching(/^keeps its shell's commands in a sandbox.*cluster_bash/),
    ]);
  });

  it('neither `setup` nor doctor starts a node', async () => {
    expect((await setUpAndRemoved()).hasStartedNode).toBe(false);
  });

  it("`setup --remove` leaves the user's home as it was before `setup`", async () => {
    const { before, removal } = await setUpAndRemoved();
    expect(removal).toEqual({
      text: expect.stringMatching(/^0: [^]*no longer has anything of meshwork/),
      files: before,
      hasSkillsFolder: false,
    });
  });

  it('a second `setup --remove` says that there was nothing to remove', async () => {
    expect((await setUpAndRemoved()).secondRemoval).toMatch(/^0: .* had no meshwork entries/);
  });
});

it.each([
  [
    'cursor',
    '/bin/zsh',
    /~\/\.zshrc[^]*eval "\$\(meshwork shims zsh\)"[^]*~\/\.cursor\/mcp\.json[^]*"mcpServers"/,
  ],
  [
    'gemini',
    '/bin/sh',
    /~\/\.bashrc[^]*eval "\$\(meshwork shims bash\)"[^]*~\/\.gemini\/settings\.json/,
  ],
  [
    'antigravity',
    '/bin/bash',
    /mcp_config\.json:\n.*cli\.js","args":\["--home",".*\/node","mcp"\]/,
  ],
  [
    'opencode',
    '/usr/bin/fish',
    /meshwork shims fish \| source[^]*\{"mcp":\{"servers":\{"meshwork"/,
  ],
])('setup %s says what to put where, and changes nothing', async (agent, shell, steps) => {
  const before = readTree(home);
  env['SHELL'] = shell;
  const text = said(await setup(agent));
  expect(text).toMatch(/^0: setup changes no settings of /);
  expect(text).toMatch(steps);
  expect(readTree(home)).toEqual(before);
});

it('without a sandbox, `setup codex` says that the hook needs trust, and not that it works', async () => {
  writeTree(home, { '.codex/config.toml': 'sandbox_mode = "danger-full-access"\n' });
  expect(said(await setup('codex', '--yes'))).toMatch(
    /^0: [^]*\nCodex is set up, but a step is left.*\n! Codex runs a new hook only once you trust it.*\n$/,
  );
});

it('`setup codex` lists the names of exported variables, and never their values', async () => {
  env['FLAVOUR'] = 'peppermint';
  await setup('codex', '--yes');
  const config = readFileSync(join(home, '.codex/config.toml'), 'utf8');
  expect(config).toContain('"FLAVOUR"');
  expect(config).not.toContain('peppermint');
});

it.each([
  { exempt: [], works: /It keeps its shell's commands in a sandbox, so .* cluster_bash/ },
  { exempt: ['meshwork *', 'make *'], works: /that its sandbox exempts \(meshwork \*, make \*\)/ },
])(
  '`setup claude` says what works in a sandbox that exempts $exempt',
  async ({ exempt, works }) => {
    const sandbox = { enabled: true, excludedCommands: exempt };
    writeTree(home, { '.claude/settings.json': JSON.stringify({ sandbox }) });
    const text = said(await setup('claude', '--yes'));
    expect(text).toMatch(/^0: [^]*Claude Code is set up\. /);
    expect(text).toMatch(works);
  },
);

it('the test of `setup claude` leaves no shims behind if its settings lie at a path with a space', async () => {
  env['CLAUDE_CONFIG_DIR'] = join(home, 'Claude Code');
  expect(said(await setup('claude', '--yes'))).toMatch(/^0: [^]*a test shows that it works/);
  expect(readdirSync(home).filter((name) => name.startsWith('.meshwork-path-'))).toEqual([]);
});

describe('the offer of second_try = "if_lacking"', () => {
  const QUESTION = 'given on this machine? [y/N]';
  const SETTING = '[jobs]\nsecond_try = "if_lacking"\n';
  const settings = (): string => join(home, 'node/config.toml');
  const setupAtTerminal = (words: string, ...dialogue: (readonly [string, string])[]) =>
    atTerminal({ home: join(home, 'node') }, ['setup', ...words.split(' ')], dialogue, {
      env,
      cwd: home,
    });

  it('a yes to the offer of `setup claude` sets "if_lacking", and keeps the comments', async () => {
    writeTree(home, { 'node/config.toml': '# mine\n' });
    await setupAtTerminal('claude', ['Make these changes? [y/N]', 'y\r'], [QUESTION, 'y\r']);
    expect(readFileSync(settings(), 'utf8')).toBe(`# mine\n\n${SETTING}`);
  });

  it('a yes to the offer of `setup` is saved before the node has a home', async () => {
    await setupAtTerminal('gemini', [QUESTION, 'y\r']);
    expect(readFileSync(settings(), 'utf8')).toBe(SETTING);
  });

  it('Enter at the offer of `setup` changes nothing, and is no failure', async () => {
    const before = readTree(home);
    const { code } = await setupAtTerminal('gemini', [QUESTION, '\r']);
    expect({ code, files: readTree(home) }).toEqual({ code: 0, files: before });
  });

  it('`setup` says what to write if the offered setting cannot be saved, and succeeds', async () => {
    writeTree(home, { 'node/config.toml': 'jobs = 3\n' });
    expect(await setupAtTerminal('gemini', [QUESTION, 'y\r'])).toEqual({
      code: 0,
      shown: expect.stringContaining(
        'not changed: set jobs.second_try = "if_lacking" in an editor',
      ),
    });
  });

  it.each([
    { when: 'with --yes', words: 'claude --yes' },
    { when: 'with --remove', words: 'claude --remove' },
    { when: 'with --json', words: 'gemini --json' },
    { when: 'if the file has the default', text: '[jobs]\nsecond_try = true\n' },
    { when: 'if the file has a fault', text: 'slots = = 2\n' },
    { when: 'if a variable sets it', variables: { MESHWORK_JOBS_SECOND_TRY: 'exact' } },
  ])('`setup` offers nothing $when', async ({ words = 'gemini', text = '', variables }) => {
    writeTree(home, { 'node/config.toml': text });
    env = { ...env, ...variables };
    const ran = await setupAtTerminal(words);
    expect({ ...ran, text: readFileSync(settings(), 'utf8') }).toEqual({
      code: 0,
      shown: expect.not.stringContaining('if_lacking'),
      text,
    });
  });

  it('`setup` offers nothing without a terminal', async () => {
    expect(said(await setup('gemini'))).not.toContain('if_lacking');
  });
});

describe('what doctor says of the shims', () => {
  const shimsCheckAfter = async (before: string): Promise<unknown> => {
    const { stdout } = await startProgram('bash', ['-c', `${before}\nmeshwork doctor --json`], {
      env,
    }).done;
    return JSON.parse(stdout.toString()).checks.find(
      ({ name }: { name: string }) => name === 'shims',
    );
  };
  const line = 'eval "$(meshwork shims bash)"';

  it('doctor takes a PATH without shims for no fault', async () => {
    expect(await shimsCheckAfter('')).toMatchObject({
      ok: true,
      found: expect.stringMatching(/^are not in/),
    });
  });

  it('doctor says that the shims come first after the line for a start file', async () => {
    expect(await shimsCheckAfter(line)).toMatchObject({
      ok: true,
      found: expect.stringMatching(/^come first/),
    });
  });

  it('doctor advises the line for a start file again if other folders come before the shims', async () => {
    const late = { ok: false, found: expect.stringMatching(/^do not come first/), remedy: line };
    expect(await shimsCheckAfter(`${line}; PATH='${barePath}':$PATH`)).toMatchObject(late);
  });

  it('doctor names the meshwork that made the shims if that is gone', async () => {
    const copy = join(home, "ann's meshwork");
    cpSync(dirname(CLI), copy, { recursive: true });
    const removed = `eval "$("${copy}/cli.js" shims bash)"; rm -r "${copy}"`;
    expect(await shimsCheckAfter(removed)).toMatchObject({
      ok: false,
      found: expect.stringContaining(copy),
      remedy: line,
    });
  });
});

it('the plugin is linked by a path that an upgrade keeps', async () => {
  const modules = join(home, 'lib/node_modules');
  mkdirSync(modules, { recursive: true });
  symlinkSync(resolve('.'), join(modules, 'meshwork'));
  const bin = join(home, 'npm');
  mkdirSync(bin);
  symlinkSync('../lib/node_modules/meshwork/dist/cli.js', join(bin, 'meshwork'));
  env['PATH'] = `${bin}:${env['PATH']}`;
  expect(said(await setup('claude', '--yes'))).toMatch(/^0/);
  expect(readlinkSync(join(home, '.claude/skills/meshwork'))).toBe(
    join(modules, 'meshwork/integrations/claude'),
  );
});

it("the plugin has hooks for the start of a session or subagent, for a tool's use and for the stop", () => {
  const { hooks } = JSON.parse(readFileSync('integrations/claude/hooks/hooks.json', 'utf8'));
  expect(Object.keys(hooks)).toEqual([
    'SubagentStart',
    'SessionStart',
    'PreToolUse',
    'PostToolUse',
    'Stop',
  ]);
});

it('doctor asks for no new setup if only the plugin is linked, as by an earlier release', async () => {
  mkdirSync(join(home, '.claude/skills'), { recursive: true });
  symlinkSync(resolve('integrations/claude'), join(home, '.claude/skills/meshwork'));
  const { stdout } = await run(join(home, 'node'), ['doctor', '--json'], { env });
  expect(JSON.parse(stdout.toString()).checks).toContainEqual(
    expect.objectContaining({ name: 'Claude Code', ok: true }),
  );
});

it('doctor advises a `setup` that succeeds when the package of the plugin is gone', async () => {
  mkdirSync(join(home, '.claude/skills'), { recursive: true });
  symlinkSync('/gone/meshwork/integrations/claude', join(home, '.claude/skills/meshwork'));
  const { stdout } = await run(join(home, 'node'), ['doctor', '--json'], { env });
  expect(JSON.parse(stdout.toString()).checks).toContainEqual(
    expect.objectContaining({ name: 'Claude Code', ok: false, remedy: 'meshwork setup claude' }),
  );
  expect(said(await setup('claude', '--yes'))).toMatch(/^0/);
});

it('`setup claude --status-line` gives Claude Code a status line until `--remove`', async () => {
  const settings = join(home, '.claude/settings.json');
  writeTree(home, { '.claude/settings.json': '{ "model":  "x" }\n' });
  expect(said(await setup('claude', '--yes', '--status-line'))).toMatch(/^0/);
  expect(readFileSync(settings, 'utf8')).toMatch(/"statusLine": \{[^]*meshwork status --short/);
  expect(said(await setup('claude', '--yes', '--remove'))).toMatch(/^0/);
  expect(readFileSync(settings, 'utf8')).toBe('{ "model":  "x" }\n');
});

it("`setup claude --status-line` leaves the user's own status line alone", async () => {
  const settings = join(home, '.claude/settings.json');
  writeTree(home, {
    '.claude/settings.json': '{"statusLine": {"type": "command", "command": "mine"}}',
  });
  expect(said(await setup('claude', '--yes', '--status-line'))).toMatch(
    /has a status line already: it stays/,
  );
  expect(readFileSync(settings, 'utf8')).toContain('"mine"');
});

describe('bad input', () => {
  it('`setup` is refused where an agent could not start meshwork', async () => {
    env['PATH'] = barePath;
    expect(said(await setup('claude', '--yes'))).toMatch(
      /^125: .*no `meshwork` on your PATH.*nothing was changed/,
    );
  });

  it('bad input in settings keeps setup from changing any file', async () => {
    writeTree(home, { '.codex/config.toml': 'model = \n' });
    const before = readTree(home);
    expect(said(await setup('codex', '--yes'))).toMatch(/^125: .*config\.toml is no TOML: line 1/);
    expect(readTree(home)).toEqual(before);
  });

  it('a folder in the place of the plugin stays', async () => {
    writeTree(home, { '.claude/skills/meshwork/SKILL.md': 'mine' });
    expect(said(await setup('claude', '--yes'))).toMatch(
      /^125: .*is there already, and setup did not make it; nothing/,
    );
    expect(readFileSync(join(home, '.claude/skills/meshwork/SKILL.md'), 'utf8')).toBe('mine');
  });

  it('`setup` is refused for settings of Claude Code that are no JSON, and changes nothing', async () => {
    writeTree(home, { '.claude/settings.json': '{ "permissions": ' });
    const before = readTree(home);
    expect(said(await setup('claude', '--yes'))).toMatch(/^125: .*is no JSON.*Nothing was changed/);
    expect(readTree(home)).toEqual(before);
  });

  it("`setup` only warns of settings with comments, which it can edit but Claude Code can't read", async () => {
    writeTree(home, { '.claude/settings.json': '{ /* mine */ }' });
    expect(said(await setup('claude', '--yes'))).toMatch(
      /^0: [^]*! Claude Code ignores all of .*settings\.json, since/,
    );
  });

  it.each([
    [
      'a switch in a start file',
      { '.bashrc': 'export MESHWORK=off' },
      /MESHWORK=off is set in bash/,
    ],
    [
      'a function in place of the program',
      { '.bashrc': 'ninja() { :; }' },
      /still run without meshwork/,
    ],
  ])('%s fails the test of `setup`', async (_, files, why) => {
    writeTree(home, files);
    const tried = said(await setup('claude', '--yes'));
    expect(tried).toMatch(/^125: [^]*is set up, but /);
    expect(tried).toMatch(why);
    expect(tried).toContain(
      `\`meshwork setup claude --remove --home ${join(home, 'node')}\` takes it out again`,
    );
  });

  it('hooks that are switched off are named', async () => {
    writeTree(home, { '.claude/settings.json': '{ "disableAllHooks": true }' });
    expect(said(await setup('claude', '--yes'))).toMatch(
      /^0: [^]*! disableAllHooks in .* switches its hooks off/,
    );
  });

  it('another hook that may change commands is named', async () => {
    const hooks = {
      PreToolUse: [
        { matcher: 'Bash', hooks: [{ type: 'command', command: 'other-tool rewrite' }] },
      ],
    };
    writeTree(home, { '.codex/hooks.json': JSON.stringify({ hooks }) });
    expect(said(await setup('codex', '--yes'))).toMatch(
      /^0: [^]*another hook for Bash, `other-tool rewrite`/,
    );
  });
});
