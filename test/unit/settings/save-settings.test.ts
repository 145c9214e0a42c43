import {
  chmodSync,
  readdirSync,
  readFileSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { beforeEach, expect, it } from 'vitest';
import { saveSettings } from '../../../src/settings/save-settings.ts';
import { temporaryFolders } from '../../fixtures/temporary-folder.ts';

const folder = temporaryFolders();

let home: string;
let file: string;

beforeEach(() => {
  home = folder();
  file = join(home, 'config.toml');
});

function saved(before: string | Buffer | null, key: string, value: unknown): string {
  if (before !== null) writeFileSync(file, before);
  saveSettings(file, [{ path: key.split('.'), value }]);
  return readFileSync(file, 'utf8');
}

it.each([
  ['no file', null, 'name = "new"\n'],
  ['other settings', '# mine\nslots = 2\n[log]\n', '# mine\nslots = 2\nname = "new"\n[log]\n'],
  ['another name', 'name = "old" # mine\nslots = 2\n', 'name = "new" # mine\nslots = 2\n'],
  ['a name in a section', '[labels]\nname = "old"\n', 'name = "new"\n[labels]\nname = "old"\n'],
  ['a byte-order mark', '\uFEFF[log]\n', '\uFEFFname = "new"\n[log]\n'],
  ['a quoted key', '"name"="old"\n', '"name"="new"\n'],
  ['a name on two lines', 'name = """\nold"""\n', 'name = "new"\n'],
  ['line ends of Windows', 'slots = 2\r\nname = "old"\r\n', 'slots = 2\r\nname = "new"\r\n'],
  ['a flag as in Python', 'mdns = False', 'mdns = False\nname = "new"\n'],
  [
    'UTF-16',
    Buffer.from('\uFEFF# für mich\nname = "old"\n', 'utf16le'),
    '# für mich\nname = "new"\n',
  ],
  ['the same name', '# name = "x"\nname = \'new\'\n', '# name = "x"\nname = \'new\'\n'],
])('a name is written into settings with %s, and all else stays', (_what, before, after) => {
  expect(saved(before, 'name', 'new')).toBe(after);
});

it('a comment in Latin-1 keeps its bytes when a setting is written', () => {
  saved(Buffer.from('# für mich\n', 'latin1'), 'name', 'new');
  expect(readFileSync(file, 'latin1')).toContain('# für mich\n');
});

it.each([
  ['no file', null, '[route]\nos = "any"\n'],
  ['other settings', '# mine\n[log]\n', '# mine\n[log]\n\n[route]\nos = "any"\n'],
  ['no last line feed', 'slots = 2 # two', 'slots = 2 # two\n\n[route]\nos = "any"\n'],
  ['the default', '[route]\n  os = "same" # it\'s\n', '[route]\n  os = "any" # it\'s\n'],
  ['a dotted key', "route.os = 'same'\n", 'route.os = "any"\n'],
  ['another dotted key', 'route.a = 1\n[log]\n', 'route.a = 1\nroute.os = "any"\n[log]\n'],
  ['an inline table', 'route = { os = "same" }\n', 'route = { os = "any" }\n'],
  ['another inline key', 'route = { a = [1] }\n', 'route = { a = [1], os = "any" }\n'],
  ['an empty inline table', 'route = {}\n', 'route = { os = "any" }\n'],
  [
    'an empty section',
    '[route] # mine\n# os = "same"\n',
    '[route] # mine\nos = "any"\n# os = "same"\n',
  ],
  ['its words in a text', 'name = "os = #"\n', 'name = "os = #"\n\n[route]\nos = "any"\n'],
  ['line ends of Windows', '[route]\r\n[log]\r\n', '[route]\r\nos = "any"\r\n[log]\r\n'],
])('a setting of a section is written into settings with %s', (_what, before, after) => {
  expect(saved(before, 'route.os', 'any')).toBe(after);
});

it('a list on several lines is replaced, and its comments stay', () => {
  const before = '[exec]\ndeny = [\n  "a]", # für a\n  "b",\n] # end\nmode = "off"\n';
  const after = '[exec]\n# für a\ndeny = ["ü", "\\""] # end\nmode = "off"\n';
  expect(saved(before, 'exec.deny', ['ü', '"'])).toBe(after);
});

it.each([
  ['a line', '[exec]\r\n  deny = []\r\nuser = ""\r\n', '[exec]\r\nuser = ""\r\n'],
  ['a comment behind it', '[exec]\ndeny = [] # mine\n', '[exec]\n# mine\n'],
  ['several lines', '[exec]\ndeny = [\n"a", # mine\n]\n[log]\n', '[exec]\n# mine\n[log]\n'],
  ['a dotted key', 'exec.deny = []\nslots = 1', 'slots = 1'],
  ['the first inline key', 'exec = { deny = [], user = "" }\n', 'exec = { user = "" }\n'],
  ['the last inline key', 'exec = { user = "", deny = [] }\n', 'exec = { user = "" }\n'],
  ['no such key', '# deny = []\n', '# deny = []\n'],
])('a setting with %s is removed, and all else stays', (_what, before, after) => {
  expect(saved(before, 'exec.deny', undefined)).toBe(after);
});

it.each([
  ['a fault', 'slots = = 2\n', 'line 1'],
  ['labels in one text', 'labels = "a=1,b=2"\n', "can't be edited safely"],
])('settings with %s are not changed', (_what, text, fault) => {
  expect(() => saved(text, 'labels.a', undefined)).toThrow(fault);
  expect(readFileSync(file, 'utf8')).toBe(text);
  expect(readdirSync(home)).toEqual(['config.toml']);
});

it.each([true, false])('a setting is saved behind a link, if its file is there: %s', (isThere) => {
  const target = join(home, 'dotfile.toml');
  if (isThere) writeFileSync(target, '');
  symlinkSync('dotfile.toml', file);
  saved(null, 'slots', 2);
  expect(readFileSync(target, 'utf8')).toBe('slots = 2\n');
});

it('config.toml keeps its mode', () => {
  writeFileSync(file, '');
  chmodSync(file, 0o664);
  saved(null, 'slots', 2);
  expect(statSync(file).mode & 0o777).toBe(0o664);
});

it('no setting is saved while another command changes the file', () => {
  writeFileSync(`${file}.lock`, '');
  expect(() => saved('', 'slots', 2)).toThrow('another command is changing');
});
