import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { saveName } from '../../../src/settings/host-name.ts';
import { temporaryFolders } from '../../fixtures/temporary-folder.ts';

const folder = temporaryFolders();

it.each([
  ['no file', null, 'name = "new"\n'],
  ['other settings', '# mine\nslots = 2\n', 'name = "new"\n# mine\nslots = 2\n'],
  ['another name', 'slots = 2\nname = "old" # mine\n[log]\n', 'slots = 2\nname = "new"\n[log]\n'],
  ['a name in a section', '[labels]\nname = "old"\n', 'name = "new"\n[labels]\nname = "old"\n'],
  ['a byte-order mark', '\uFEFFslots = 2\n', '\uFEFFname = "new"\nslots = 2\n'],
])('keeps the name in settings with %s', (_what, before, after) => {
  const file = join(folder(), 'config.toml');
  if (before !== null) writeFileSync(file, before);
  saveName(file, 'new');
  expect(readFileSync(file, 'utf8')).toBe(after);
});
