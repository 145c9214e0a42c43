import { expect, it } from 'vitest';
import { codexClient } from '../../../../src/agents/setup/codex.ts';
import { temporaryFolders, writeTree } from '../../../fixtures/temporary-folder.ts';

const folder = temporaryFolders();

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

it.each<[string, object, string, unknown]>([
  ['is trusted', PLAIN, `trusted_hash = "${PLAIN_HASH}"`, null],
  ['was edited and then trusted', EDITED, `trusted_hash = "${EDITED_HASH}"\nenabled = true`, null],
  ['is new', PLAIN, 'enabled = true', expect.stringContaining('a new hook')],
  [
    'has changed since',
    EDITED,
    `trusted_hash = "${PLAIN_HASH}"`,
    expect.stringContaining('trust it again'),
  ],
  [
    'is switched off',
    PLAIN,
    `trusted_hash = "${PLAIN_HASH}"\nenabled = false`,
    expect.stringContaining('switched off'),
  ],
])('`setup` says what is left to do about a hook that %s', (_, group, state, todo) => {
  const home = folder();
  writeTree(home, {
    'hooks.json': JSON.stringify({ hooks: { PreToolUse: [group] } }),
    'config.toml': `[hooks.state."${home}/hooks.json:pre_tool_use:0:0"]\n${state}\n`,
  });
  expect(codexClient({ CODEX_HOME: home }, '/opt/m', ['mcp']).todo()).toEqual(todo);
});
