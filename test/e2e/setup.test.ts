import {
  copyFileSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  realpathSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { join, resolve } from 'node:path';
import { beforeEach, describe, expect, it } from 'vitest';
import { barePath } from '../fixtures/bare-machine.ts';
import { CLI, type Ran, run, startProgram } from '../fixtures/nodes.ts';
import { readTree, temporaryFolders, writeTree } from '../fixtures/temporary-folder.ts';

const folder = temporaryFolders();
/** The user's. The node has its own below it, and no daemon. */
let home: string;
let env: Record<string, string>;

beforeEach(() => {
  home = realpathSync(folder());
  const bin = join(home, 'bin');
  mkdirSync(bin);
  symlinkSync(CLI, join(bin, 'meshwork'));
  const path = `${bin}:${barePath}`;
  // Codex runs its hooks in a login shell.
  writeFileSync(join(home, '.profile'), `PATH='${path}'\n`);
  env = { HOME: home, PATH: path, SHELL: '/bin/sh', MESHWORK_HOME: join(home, 'node') };
});

const setup = (...words: string[]): Promise<Ran> =>
  run(join(home, 'node'), ['setup', ...words], { env });
const said = ({ code, stdout, stderr }: Ran): string =>
  `${code}: ${stdout.toString()}${stderr.toString()}`;

describe.each(['claude', 'codex'])('setup %s', (agent) => {
  it('`setup` is refused for a node that the agent would not reach', async () => {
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

  it('`setup --yes` changes the settings and tries the hook, and all can be taken out again', async () => {
    const before = readTree(home);
    expect(said(await setup(agent, '--yes'))).toMatch(
      agent === 'claude'
        ? /^0: [^]* is set up, and a test shows that it works/
        : /^0: [^]* is set up\. It keeps its shell's commands in a sandbox.*cluster_bash[^]*\n! Codex asks you before/,
    );
    expect(said(await setup(agent))).toMatch(/^0: .* is set up already/);
    const { stdout } = await run(join(home, 'node'), ['doctor', '--json'], { env });
    const { checks } = JSON.parse(stdout.toString()) as {
      checks: { name: string; found: string }[];
    };
    const name = agent === 'claude' ? 'Claude Code' : 'Codex';
    expect(checks.filter((check) => check.name === name).map(({ found }) => found)).toEqual([
      agent === 'claude'
        ? 'has its heavy commands wait for a slot'
        : expect.stringMatching(/^keeps its shell's commands in a sandbox.*cluster_bash/),
    ]);
    // Neither of them started a node.
    expect(existsSync(join(home, 'node/identity'))).toBe(false);
    expect(said(await setup(agent, '--remove', '--yes'))).toMatch(
      /^0: [^]*no longer has anything of meshwork/,
    );
    expect(readTree(home)).toEqual(before);
    expect(existsSync(join(home, '.claude/skills'))).toBe(false);
    expect(said(await setup(agent, '--remove'))).toMatch(/^0: .* had nothing of setup/);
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
  ['antigravity', '/bin/bash', /mcp_config\.json:\n.*"args":\["--home",".*\/node","mcp"\]/],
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

it('doctor says whether the shims come first', async () => {
  const shims = async (before: string): Promise<unknown> => {
    const { stdout } = await startProgram('bash', ['-c', `${before}\nmeshwork doctor --json`], {
      env,
    }).done;
    return JSON.parse(stdout.toString()).checks.find(
      ({ name }: { name: string }) => name === 'shims',
    );
  };
  const line = 'eval "$(meshwork shims bash)"';
  expect(await shims('')).toMatchObject({ ok: true, found: expect.stringMatching(/^are not in/) });
  expect(await shims(line)).toMatchObject({
    ok: true,
    found: expect.stringMatching(/^come first/),
  });
  const late = { ok: false, found: expect.stringMatching(/^do not come first/), remedy: line };
  expect(await shims(`${line}; PATH='${barePath}':$PATH`)).toMatchObject(late);
  const node = join(home, "ann's node");
  copyFileSync(process.execPath, node);
  const removed = `eval "$("${node}" '${CLI}' shims bash)"; rm "${node}"`;
  expect(await shims(removed)).toMatchObject({
    ok: false,
    found: expect.stringContaining(node),
    remedy: line,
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

it('the link of an earlier release needs no new setup, and its hook runs when a session starts', async () => {
  const link = join(home, '.claude/skills/meshwork');
  mkdirSync(join(home, '.claude/skills'), { recursive: true });
  symlinkSync(resolve('integrations/claude'), link);
  expect(
    Object.keys(JSON.parse(readFileSync(join(link, 'hooks/hooks.json'), 'utf8')).hooks),
  ).toEqual(['SubagentStart', 'SessionStart', 'PreToolUse', 'PostToolUse', 'Stop']);
  const { stdout } = await run(join(home, 'node'), ['doctor', '--json'], { env });
  expect(JSON.parse(stdout.toString()).checks).toContainEqual(
    expect.objectContaining({ name: 'Claude Code', ok: true }),
  );
});

it('doctor says so when the package of the plugin is gone', async () => {
  mkdirSync(join(home, '.claude/skills'), { recursive: true });
  symlinkSync('/gone/meshwork/integrations/claude', join(home, '.claude/skills/meshwork'));
  const { stdout } = await run(join(home, 'node'), ['doctor', '--json'], { env });
  expect(JSON.parse(stdout.toString()).checks).toContainEqual(
    expect.objectContaining({ name: 'Claude Code', ok: false, remedy: 'meshwork setup claude' }),
  );
  expect(said(await setup('claude', '--yes'))).toMatch(/^0/);
});

it('Claude Code gets a status line on demand, and keeps its own', async () => {
  const settings = join(home, '.claude/settings.json');
  writeTree(home, { '.claude/settings.json': '{ "model":  "x" }\n' });
  expect(said(await setup('claude', '--yes', '--status-line'))).toMatch(/^0/);
  expect(readFileSync(settings, 'utf8')).toMatch(/"statusLine": \{[^]*meshwork status --short/);
  expect(said(await setup('claude', '--yes', '--remove'))).toMatch(/^0/);
  expect(readFileSync(settings, 'utf8')).toBe('{ "model":  "x" }\n');
  writeFileSync(settings, '{"statusLine": {"type": "command", "command": "mine"}}');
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

  it('settings that Claude Code can not read are named', async () => {
    writeTree(home, { '.claude/settings.json': '{ "permissions": ' });
    const before = readTree(home);
    expect(said(await setup('claude', '--yes'))).toMatch(/^125: .*is no JSON.*Nothing was changed/);
    expect(readTree(home)).toEqual(before);

    // `setup` can edit a file with comments, so it only warns that Claude Code can't read it.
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
