// A second reader of a settings file sooner or later reads it differently, and then skips a setting
// without a word.
import { readdirSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { expect, it } from 'vitest';

const ROOT = resolve(import.meta.dirname, '../../src');
const COMMENT = /^\s*(?:\/\/|\/?\*|#\s).*$/gm;
const FILES = readdirSync(ROOT, { recursive: true, encoding: 'utf8' }).filter((name) =>
  /\.\w+$/.test(name),
);
const CODE = FILES.map((name) => ({
  name,
  code: readFileSync(join(ROOT, name), 'utf8').replace(COMMENT, ''),
}));

const filesWith = (pattern: RegExp): string[] =>
  CODE.flatMap(({ name, code }) => (pattern.test(code) ? [name] : [])).toSorted();

/** The path of a settings file in code. A message that only mentions the file does not match. */
const SETTINGS_PATH =
  /['"/](?:\.meshwork|config)\.toml['"`]|\bPROJECT_SETTINGS_NAME\b|\bsettingsFileOf\b|\bhome\.config\b(?!\})/;

/**
 * Each file that has such a path, with what it does there. None may look into the text, except
 * through the parser.
 */
const USES: Readonly<Record<string, string>> = {
  'agents/codex-hook.sh': 'asks whether it exists and is not empty',
  'agents/project-settings.ts': 'has it parsed',
  'agents/setup/codex.ts': 'means the config.toml of Codex',
  'sync/executor/mise-trust.ts': 'means the config.toml of mise',
  'agents/shims/lock-notes.ts': 'compares it with a copy',
  'agents/shims/note-locks.ts': 'copies it, and has it parsed',
  'agents/shims/shim.sh': 'compares it with a copy',
  'cli/config-command.ts': 'names it',
  'cli/mesh/build-proof.ts': 'writes those of its scratch nodes and their project',
  'cli/mesh/member-commands.ts': 'gives it to saveName',
  'cli/mesh/pairing-commands.ts': 'gives it to saveName',
  'cli/mesh/platform-offer.ts': 'gives it to saveAnyOs',
  'cli/run/changes-view.ts': 'asks whether it exists',
  'cli/second-try-offer.ts': 'has it parsed, and gives it to saveIfLacking',
  'client/kept-name.ts': 'has it parsed, and gives it to saveName',
  'client/project/this-project.ts': 'has it parsed, and gives it to saveSettings',
  'client/settings/node-settings.ts': 'has it parsed, and gives it to saveSettings',
  'client/settings/start-settings.ts': 'has it parsed, and names it',
  'split/project-split.ts': 'asks whether it exists',
  'toolchains/cargo.ts': 'means the config.toml of Cargo',
  'daemon/daemon.ts': 'has it parsed',
  'daemon/own-load.ts': 'has it parsed',
  'daemon/doctor/stored-files.ts': 'has it parsed',
  'daemon/doctor/trial.ts': 'writes an empty one',
  'daemon/doctor/unproven-scripts.ts': 'names it in its advice',
  'jobs/origin/history/project-locator.ts': 'asks whether it exists',
  'jobs/origin/history/track-store.ts': 'has it parsed',
  'jobs/origin/preparation/command-in-project.ts': 'asks whether it exists, and has it parsed',
  'mcp/callers/clients.ts': 'has the config.toml of Codex parsed',
  'protocol/sync/tree-path.ts': 'lists it among the protected names',
  'settings/home-contents.ts': 'removes it only if it is exactly what saveName writes',
  'settings/home-paths.ts': 'names it',
  'sync/index.ts': 'exports its name',
  'sync/origin/project-service.ts': 'has it parsed',
  'sync/origin/project-settings.ts': 'has it parsed',
  'sync/round/deciding/check-contents.ts': 'has it parsed',
  'sync/scan/project-root.ts': 'asks whether it exists',
};

it('only known files have the path of .meshwork.toml or config.toml', () => {
  expect(filesWith(SETTINGS_PATH)).toEqual(Object.keys(USES).toSorted());
});

it('only one file parses TOML, besides those that read the settings of other programs', () => {
  const ofOthers = [
    'agents/setup/codex-config.ts',
    'commands/tasks/task-call.ts',
    'sync/packages/python.ts',
  ];
  expect(filesWith(/from 'smol-toml'/)).toEqual([...ofOthers, 'settings/toml-file.ts'].toSorted());
});

it.each([
  [
    'a regular expression',
    /\/\^?(?:\\b|\\\[|\[\\s[^\]]*\]\*)(?:locks|ship|split|prepare|route|exec)\\[b\]]/,
  ],
  ['a pattern of the shell', /\*\\?\[?(?:locks|ship|split|prepare|route)\\?\]?\*\)/],
])("no source file looks for a section of meshwork's settings by %s", (_, pattern) => {
  expect(filesWith(pattern)).toEqual([]);
});
