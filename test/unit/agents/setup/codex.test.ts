import { expect, it } from 'vitest';
import { codexClient } from '../../../../src/agents/setup/codex.ts';
import { namesForShell } from '../../../../src/agents/setup/codex-variables.ts';
import { temporaryFolders, writeTree } from '../../../fixtures/temporary-folder.ts';

const folder = temporaryFolders();

const FULL_ACCESS = 'sandbox_mode = "danger-full-access"';

/** Two hooks, with the hashes that Codex 0.177.3 lists for them. */
const PLAIN = {
  matcher: '^Bash$',
  hooks: [{ type: 'command', command: '/opt/m/dist/codex-hook' }],
};
const PLAIN_HASH = 'sha256:a896be5a164596fddf8e93113f46d22820a54808abb11c6ecf0ca48e83318c4a';
const EDITED = {
  hooks: [
    { type: 'command', command: "'/opt/ü x/dist/codex-hook'", timeout: 5, statusMessage: 'hi' },
  ],
};
const EDITED_HASH = 'sha256:7f1a7213b4e4fccc9e7bb92dd7105c69eca591b769f72d55b92012a0df818464';

it.each<{ what: string; group: object; state: string; todo: unknown }>([
  { what: 'is trusted', group: PLAIN, state: `trusted_hash = "${PLAIN_HASH}"`, todo: null },
  {
    what: 'was edited and then trusted',
    group: EDITED,
    state: `trusted_hash = "${EDITED_HASH}"\nenabled = true`,
    todo: null,
  },
  {
    what: 'is new',
    group: PLAIN,
    state: 'enabled = true',
    todo: expect.stringContaining('a new hook'),
  },
  {
    what: 'has changed since it was trusted',
    group: EDITED,
    state: `trusted_hash = "${PLAIN_HASH}"`,
    todo: expect.stringContaining('trust it again'),
  },
  {
    what: 'is switched off',
    group: PLAIN,
    state: `trusted_hash = "${PLAIN_HASH}"\nenabled = false`,
    todo: expect.stringContaining('switched off'),
  },
])('`setup` says what is left to do about a hook that $what', ({ group, state, todo }) => {
  const home = folder();
  writeTree(home, {
    'hooks.json': JSON.stringify({ hooks: { PreToolUse: [group] } }),
    'config.toml': `${FULL_ACCESS}\n[hooks.state."${home}/hooks.json:pre_tool_use:0:0"]\n${state}\n`,
  });
  expect(codexClient({ CODEX_HOME: home }, '/opt/m', ['mcp']).todo()).toEqual(todo);
});

function clientWith(config: string) {
  const home = folder();
  writeTree(home, { 'config.toml': config });
  return codexClient({ CODEX_HOME: home }, '/opt/m', ['mcp']);
}

it.each([
  { config: '', hasSandbox: true },
  { config: 'sandbox_mode = "workspace-write"', hasSandbox: true },
  { config: 'default_permissions = ":workspace"', hasSandbox: true },
  { config: FULL_ACCESS, hasSandbox: false },
  { config: 'default_permissions = ":danger-full-access"', hasSandbox: false },
])('Codex has a sandbox with `$config`: $hasSandbox', ({ config, hasSandbox }) => {
  expect(clientWith(config).sandbox() !== null).toBe(hasSandbox);
});

const SERVER = '[mcp_servers.meshwork]\ncommand = "meshwork"\n';
const NEVER = 'approval_policy = "never"\n';

it.each([
  { config: SERVER, todo: null },
  { config: '', todo: expect.stringContaining('has no [mcp_servers.meshwork]') },
  { config: `${SERVER}enabled = false`, todo: expect.stringContaining('is switched off') },
  { config: NEVER + SERVER, todo: expect.stringContaining('Codex refuses cluster_bash') },
  { config: `${NEVER}${SERVER}default_tools_approval_mode = "approve"`, todo: null },
  { config: `${NEVER}${SERVER}tools.cluster_bash.approval_mode = "approve"`, todo: null },
])('in the sandbox, what is left to do concerns the MCP tools: $config', ({ config, todo }) => {
  expect(clientWith(config).todo()).toEqual(todo);
});

it('`setup` names the variables that a server which the user wrote lacks', () => {
  expect(clientWith(SERVER).plan(false).notices).toContainEqual(
    expect.stringContaining('if its `env_vars` names them: ["CODEX_HOME"]'),
  );
});

it.each([
  { policy: {}, names: ['BAR', 'FOO', 'MY_TOKEN'] },
  { policy: { inherit: 'core' }, names: [] },
  { policy: { ignore_default_excludes: false }, names: ['BAR', 'FOO'] },
  { policy: { exclude: ['f?o', '('] }, names: ['BAR', 'MY_TOKEN'] },
  { policy: { include_only: ['*o*'] }, names: ['FOO', 'MY_TOKEN'] },
  { policy: { filters: { '*O*': 'include', FOO: 'exclude' } }, names: ['MY_TOKEN'] },
  { policy: { set: { FOO: 'fixed' } }, names: ['BAR', 'MY_TOKEN'] },
])("Codex's shell gets $names under the policy $policy", ({ policy, names }) => {
  const env = { FOO: '1', BAR: '', MY_TOKEN: 'x', PWD: '/', 'BASH_FUNC_f%%': '() { :; }' };
  expect(namesForShell(env, policy)).toEqual(names);
});
