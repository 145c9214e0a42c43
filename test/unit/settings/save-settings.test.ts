import { readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { saveAnyOs, saveIfLacking, saveName } from '../../../src/settings/save-settings.ts';
import { temporaryFolders } from '../../fixtures/temporary-folder.ts';

const folder = temporaryFolders();

it.each([
  ['no file', null, 'name = "new"\n'],
  ['other settings', '# mine\nslots = 2\n', 'name = "new"\n# mine\nslots = 2\n'],
  ['another name', 'slots = 2\nname = "old" # mine\n[log]\n', 'slots = 2\nname = "new"\n[log]\n'],
  ['a name in a section', '[labels]\nname = "old"\n', 'name = "new"\n[labels]\nname = "old"\n'],
  ['a byte-order mark', '\uFEFFslots = 2\n', '\uFEFFname = "new"\nslots = 2\n'],
  ['a quoted key', '"name" = "old"\n', 'name = "new"\n'],
  ['line ends of Windows', 'slots = 2\r\nname = "old"\r\n', 'slots = 2\r\nname = "new"\r\n'],
  [
    'UTF-16',
    Buffer.from('\uFEFF# für mich\nname = "old"\n', 'utf16le'),
    '# für mich\nname = "new"\n',
  ],
  [
    'the same name',
    '# name = "x"\nname = "new"\n[labels]\nname = "a"\n',
    '# name = "x"\nname = "new"\n[labels]\nname = "a"\n',
  ],
])('`rename` writes the new name into settings with %s', (_what, before, after) => {
  const file = join(folder(), 'config.toml');
  if (before !== null) writeFileSync(file, before);
  saveName(file, 'new');
  expect(readFileSync(file, 'utf8')).toBe(after);
});

it.each([
  ['a fault', 'slots = = 2\n', 'line 1'],
  ['a name on two lines', 'name = """\nold"""\n', 'several lines'],
])('`rename` refuses to change settings with %s', (_what, text, fault) => {
  const file = join(folder(), 'config.toml');
  writeFileSync(file, text);
  expect(() => saveName(file, 'new')).toThrow(fault);
  expect(readFileSync(file, 'utf8')).toBe(text);
});

it.each([
  ['no file', null, '[route]\nos = "any"\n'],
  ['other settings', '# mine\n[log]\n', '# mine\n[log]\n\n[route]\nos = "any"\n'],
  ['no last line feed', 'slots = 2 # two', 'slots = 2 # two\n\n[route]\nos = "any"\n'],
  [
    'the default',
    '[route]\n  os = "same" # same\n[log]\n',
    '[route]\n  os = "any" # same\n[log]\n',
  ],
  ['a dotted key', "route.os = 'same'\n", "route.os = 'any'\n"],
  [
    'an empty section',
    '[route] # mine\n# os = "same"\n',
    '[route] # mine\nos = "any"\n# os = "same"\n',
  ],
  ['its words elsewhere', 'name = "same-route"\n', 'name = "same-route"\n\n[route]\nos = "any"\n'],
  ['line ends of Windows', '[route]\r\n[log]\r\n', '[route]\r\nos = "any"\r\n[log]\r\n'],
])(
  'other platforms are allowed in settings with %s, and all else stays',
  (_what, before, after) => {
    const file = join(folder(), 'config.toml');
    if (before !== null) writeFileSync(file, before);
    saveAnyOs(file);
    expect(readFileSync(file, 'utf8')).toBe(after);
  },
);

it.each([
  ['no file', null, '[jobs]\nsecond_try = "if_lacking"\n'],
  [
    'other settings of jobs',
    '[jobs] # mine\nkeep_days = 3 # few\n# second_try = true\n',
    '[jobs] # mine\nsecond_try = "if_lacking"\nkeep_days = 3 # few\n# second_try = true\n',
  ],
  ['line ends of Windows', '[jobs]\r\n', '[jobs]\r\nsecond_try = "if_lacking"\r\n'],
])('"if_lacking" is written into settings with %s, and all else stays', (_what, before, after) => {
  const file = join(folder(), 'config.toml');
  if (before !== null) writeFileSync(file, before);
  saveIfLacking(file);
  expect(readFileSync(file, 'utf8')).toBe(after);
});

it('a setting is saved in the file that config.toml links to', () => {
  const file = join(folder(), 'config.toml');
  const target = join(folder(), 'dotfile.toml');
  writeFileSync(target, '');
  symlinkSync(target, file);
  saveAnyOs(file);
  expect(readFileSync(target, 'utf8')).toContain('os = "any"');
});
