import {
  chmodSync,
  existsSync,
  lstatSync,
  mkdirSync,
  readFileSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { parse } from 'jsonc-parser';
import { describe, expect, it } from 'vitest';
import { codexSettings, serverEntry } from '../../../../src/agents/setup/codex-config.ts';
import { backupOf, type Entry, fileChange } from '../../../../src/agents/setup/settings-file.ts';
import { temporaryFolders } from '../../../fixtures/temporary-folder.ts';
import { whyIgnored } from '../../../../src/agents/setup/json-text.ts';
import { hookEntry, otherHookNotices } from '../../../../src/agents/setup/codex-hooks-file.ts';

const folder = temporaryFolders();
const OURS = '/ours/dist/codex-hook';
const HOOK = hookEntry(OURS);
const SERVER = serverEntry(['mcp'], ['CC', 'OLD']);

/** A file with this text; '' for none. */
function fileWith(text: string): string {
  const file = join(folder(), 'settings');
  if (text !== '') writeFileSync(file, text);
  return file;
}
const read = (file: string): string => (existsSync(file) ? readFileSync(file, 'utf8') : '');

/** What `setup` and its removal would do to a file; null if there is nothing to do. */
const planAdding = (file: string, entry: Entry) => fileChange(file, entry, false);
const planRemoval = (file: string, entry: Entry) => fileChange(file, entry, true);
const add = (file: string, entry: Entry): void => planAdding(file, entry)?.make();
const remove = (file: string, entry: Entry): void => planRemoval(file, entry)?.make();
const textOf = (result: ReturnType<Entry['add']>): string =>
  result.ok ? result.value : `refused: ${result.error}`;

const JSON_TEXTS: [string, string][] = [
  ['nothing', ''],
  ['an empty object', '{}\n'],
  ['comments and tabs', '{\n\t// Mine.\n\t"hooks": {\n\t\t"Stop": [] // later\n\t}\n}\n'],
  [
    'another hook',
    '{"hooks": {"PreToolUse": [{"matcher": "Bash", "hooks": [{"type": "command", "command": "other"}]}]}}',
  ],
  ['lines of Windows', '{\r\n  "hooks": {}\r\n}\r\n'],
  ['a byte order mark', '\uFEFF{\n  "a": 1\n}\n'],
];
const TOML_TEXTS: [string, string][] = [
  ['nothing', ''],
  ['no line end', 'model = "x"'],
  [
    'comments and other servers',
    '# Mine.\n[mcp_servers.other]\ncommand = "x" # why\n\n[tui]\nnotifications = true\n',
  ],
  ['lines of Windows', 'model = "x"\r\n'],
  ['a byte order mark', '\uFEFFmodel = "x"\n'],
];

describe.each<[string, Entry, [string, string][]]>([
  ['a hook', HOOK, JSON_TEXTS],
  ['a server', SERVER, TOML_TEXTS],
])('%s', (_, entry, texts) => {
  it.each(texts)(
    'the entry of meshwork comes and goes in a file with %s, to the byte',
    (_what, before) => {
      const file = fileWith(before);
      add(file, entry);
      const after = read(file);
      expect(after).not.toBe(before);
      for (const mark of ['\r\n', '\uFEFF'])
        expect(after.includes(mark)).toBe(before.includes(mark));
      expect(planAdding(file, entry)).toBeNull();
      remove(file, entry);
      expect(read(file)).toBe(before);
      expect(planRemoval(file, entry)).toBeNull();
    },
  );
});

describe('what the user changed since stays', () => {
  it('what the user changed after `setup` stays in JSON', () => {
    const file = fileWith('{\n  // Mine.\n  "hooks": {}\n}\n');
    add(file, HOOK);
    writeFileSync(file, read(file).replace('{\n', '{\n  "later": [1, 2], // new\n'));
    remove(file, HOOK);
    expect(read(file)).toBe('{\n  "later": [1, 2] // new\n  // Mine.\n}\n');
  });

  it('what the user changed after `setup` stays in TOML, with all that belongs to the server taken out', () => {
    const file = fileWith('model = "x"\n');
    add(file, SERVER);
    const more =
      '\n[mcp_servers.meshwork.tools.cluster_bash]\napproval_mode = "approve"\n\n# Theirs.\n[tui]\nx = 1\n';
    writeFileSync(file, `a = 1\n${read(file)}startup_timeout_sec = 20\n${more}`);
    remove(file, SERVER);
    expect(read(file)).toBe('a = 1\nmodel = "x"\n\n# Theirs.\n[tui]\nx = 1\n');
  });

  it('a server that the user wrote is left alone by `setup` and by its removal', () => {
    const own = '[mcp_servers.meshwork]\ncommand = "meshwork"\nargs = ["mcp"]\n';
    expect(textOf(SERVER.add(own))).toBe(own);
    expect(textOf(SERVER.remove(own))).toBe(own);
  });
});

describe('the variables of the server', () => {
  const LATER = serverEntry(['mcp'], ['CC', 'NEW']);
  const listed = (text: string): unknown => codexSettings(text).mcp_servers?.['meshwork']?.env_vars;
  const withoutList = textOf(serverEntry(['mcp'], []).add(''));

  it('a later `setup` replaces the names of an earlier one', () => {
    expect(listed(textOf(LATER.add(textOf(SERVER.add('')))))).toEqual(['CC', 'NEW']);
  });

  const afterTwoSetups = (own: string): string =>
    textOf(LATER.add(textOf(SERVER.add(`${withoutList}${own}\n`))));
  const OF_OTHER_SERVER = '[mcp_servers.other]\nenv_vars = ["THEIRS"]';
  const LISTS_OF_USER = [
    { own: '', after: ['CC', 'NEW'] },
    { own: 'env_vars = ["MINE", "OLD"] # why', after: ['CC', 'NEW', 'MINE', 'OLD'] },
    { own: 'env_vars = [\n  "CC",\n]', after: ['NEW', 'CC'] },
    { own: 'env_vars = [{ name = "CC" }]', after: ['NEW', { name: 'CC' }] },
    // A list in a form that `setup` does not know stays as it is.
    { own: '"env_vars" = ["MINE"]', after: ['MINE'] },
    { own: OF_OTHER_SERVER, after: ['CC', 'NEW'] },
  ];

  it.each(LISTS_OF_USER)(
    'what the user has listed stays through two runs of `setup`: $own',
    ({ own, after }) => {
      expect(listed(afterTwoSetups(own))).toEqual(after);
    },
  );

  it.each(LISTS_OF_USER)('a repeated `setup` changes nothing: $own', ({ own }) => {
    const text = afterTwoSetups(own);
    expect(textOf(LATER.add(text))).toBe(text);
  });

  it('`setup` leaves the variables of another server alone', () => {
    const servers = codexSettings(afterTwoSetups(OF_OTHER_SERVER)).mcp_servers;
    expect(servers?.['other']?.env_vars).toEqual(['THEIRS']);
  });

  it('a removal from a shell with other variables restores the file from its backup, which goes', () => {
    const file = fileWith('model = "x"');
    add(file, SERVER);
    add(file, LATER);
    remove(file, serverEntry(['mcp'], []));
    expect(read(file)).toBe('model = "x"');
    expect(existsSync(backupOf(file))).toBe(false);
  });
});

it('a removal leaves a hook that is in one group with ours', () => {
  const both = { hooks: { PreToolUse: [{ hooks: [{ command: 'theirs' }, { command: OURS }] }] } };
  expect(parse(textOf(HOOK.remove(JSON.stringify(both))))).toEqual({
    hooks: { PreToolUse: [{ hooks: [{ command: 'theirs' }] }] },
  });
});

/** A file with the hook of another installation, after `setup` has run. */
function fileAfterSecondInstallation(): string {
  const other = hookEntry('/earlier/dist/codex-hook');
  const file = fileWith('{"a": 1}');
  add(file, other);
  add(file, HOOK);
  return file;
}

it('a hook of another installation is replaced', () => {
  expect(parse(read(fileAfterSecondInstallation()))).toEqual({
    a: 1,
    hooks: { PreToolUse: [{ matcher: '^Bash$', hooks: [{ type: 'command', command: OURS }] }] },
  });
});

it('a removal does not bring back the hook of another installation', () => {
  const file = fileAfterSecondInstallation();
  remove(file, HOOK);
  expect(parse(read(file))).toEqual({ a: 1 });
});

it.each([
  { entry: HOOK, text: '{ "hooks": ', message: /^refused: is no JSON: \w+ in line 1$/ },
  { entry: HOOK, text: '[]', message: /^refused: holds no JSON object$/ },
  {
    entry: HOOK,
    text: '{"hooks": {"PreToolUse": {}}}',
    message: /^refused: has `hooks` of another shape/,
  },
  { entry: SERVER, text: 'model = \n', message: /^refused: is no TOML: line 1, column \d+: / },
  {
    entry: SERVER,
    text: 'mcp_servers = { other = { command = "x" } }\n',
    message: /^refused: has `mcp_servers` in one line/,
  },
])('a file with $text is refused, since it cannot take the entry', ({ entry, text, message }) => {
  expect(textOf(entry.add(text))).toMatch(message);
  const file = fileWith(text);
  expect(() => planAdding(file, entry)).toThrow(/Nothing was changed: correct the file/);
});

/** A link to a file of settings, after `setup` has changed it. */
function changedThroughLink() {
  const home = folder();
  mkdirSync(join(home, 'dotfiles'));
  const target = join(home, 'dotfiles/hooks.json');
  writeFileSync(target, '{}');
  chmodSync(target, 0o644);
  const link = join(home, 'hooks.json');
  symlinkSync('dotfiles/hooks.json', link);
  add(link, HOOK);
  return { link, target };
}

it('`setup` writes through a link, which stays', () => {
  const { link, target } = changedThroughLink();
  expect(lstatSync(link).isSymbolicLink()).toBe(true);
  expect(readFileSync(target, 'utf8')).toContain('ours');
});

it('`setup` keeps the mode of the file behind a link', () => {
  const { target } = changedThroughLink();
  expect(statSync(target).mode & 0o777).toBe(0o644);
});

it('`setup` puts its backup beside the link', () => {
  const { link } = changedThroughLink();
  expect(readFileSync(`${link}.before-meshwork`, 'utf8')).toBe('{}');
});

it('a removal deletes the file that `setup` has made behind a dangling link, and leaves the link', () => {
  const home = folder();
  mkdirSync(join(home, 'real/codex'), { recursive: true });
  symlinkSync('real/codex', join(home, 'codex'));
  const link = join(home, 'codex/hooks.json');
  const target = join(home, 'real/hooks.json');
  symlinkSync('../hooks.json', link);
  add(link, HOOK);
  expect(read(target)).toContain('ours');
  remove(link, HOOK);
  expect(lstatSync(link).isSymbolicLink()).toBe(true);
  expect(existsSync(target)).toBe(false);
});

it.each([false, true])(
  'a change is refused if somebody has written the file since it was planned (removal: %s)',
  (isRemoval) => {
    const file = fileWith('{}');
    if (isRemoval) add(file, HOOK);
    const planned = fileChange(file, HOOK, isRemoval);
    writeFileSync(file, '{"theirs": 1}');
    expect(() => planned?.make()).toThrow(/changed by somebody else, so try again/);
    expect(read(file)).toBe('{"theirs": 1}');
  },
);

it('`setup` shows what it changes as a diff', () => {
  expect(planAdding(fileWith('model = "x"\n'), SERVER)?.diff).toEqual([
    '@@ -1,1 +1,10 @@',
    ' model = "x"',
    '+',
    expect.stringMatching(/^\+# Added by/),
    '+[mcp_servers.meshwork]',
    '+command = "meshwork"',
    '+args = ["mcp"]',
    '+env_vars = [',
    '+  "CC", # exported',
    '+  "OLD", # exported',
    '+]',
  ]);
});

it('`setup` names a file that Codex ignores for its byte order mark', () => {
  expect(whyIgnored('hooks.json', '\uFEFF{}', 'Codex')).toMatch(
    /ignores all of hooks\.json, since it begins with a byte/,
  );
});

it('`setup` has nothing against a file of plain JSON', () => {
  expect(whyIgnored('hooks.json', '{}', 'Codex')).toBeNull();
});

it('`setup` names the hooks of others that see a Bash call', () => {
  const groups = [
    { matcher: 'Edit', hooks: [{ command: 'for-edits' }] },
    { matcher: 'Bash|Edit', hooks: [{ command: OURS }] },
    { hooks: [{ command: 'for-all' }, { type: 'mcp_tool' }] },
  ];
  const named = otherHookNotices('f', JSON.stringify({ hooks: { PreToolUse: groups } }));
  expect(named.map((text) => /`(.*)`/.exec(text)?.[1])).toEqual(['for-all', 'mcp_tool']);
});

it('`setup` finds no other hooks in a file that is no JSON', () => {
  expect(otherHookNotices('f', 'no JSON')).toEqual([]);
});

describe.each([
  { what: 'config.toml', entry: SERVER, bytes: '# f\xfcr mich, \xc3\xa4\nmodel = "x"\n' },
  { what: 'hooks.json', entry: HOOK, bytes: '{\n  "note": "f\xfcr mich, \xc3\xa4"\n}\n' },
])('a $what with a byte of Latin-1', ({ entry, bytes }) => {
  function fileWithEntry(): string {
    const file = fileWith('');
    writeFileSync(file, bytes, 'latin1');
    add(file, entry);
    return file;
  }

  it('a byte that is not UTF-8 stays when the entry is added', () => {
    expect(readFileSync(fileWithEntry(), 'latin1')).toContain('f\xfcr mich, \xc3\xa4');
  });

  it('a byte that is not UTF-8 stays when the entry is removed', () => {
    const file = fileWithEntry();
    remove(file, entry);
    expect(readFileSync(file, 'latin1')).toBe(bytes);
  });
});
