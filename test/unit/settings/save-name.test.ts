import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { saveName } from '../../../src/settings/save-name.ts';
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
