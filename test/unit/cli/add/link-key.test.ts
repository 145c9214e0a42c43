import { spawnSync } from 'node:child_process';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { temporaryFolders } from '../../../fixtures/temporary-folder.ts';
import { withoutKey } from '../../../../src/cli/add/shared-steps.ts';

const folder = temporaryFolders();
const KEY = 'ssh-ed25519 AAAA/b+c meshwork';
const OTHER = 'ssh-ed25519 AAAA/bcc ada@desk\n';

const BOTH = `${OTHER}restrict,command="x" ${KEY}\n`;

function fileWithBothKeys(): string {
  const file = join(folder(), 'authorized_keys');
  writeFileSync(file, BOTH);
  return file;
}

const removeKey = (file: string): number | null =>
  spawnSync('sh', ['-c', withoutKey(KEY, file)]).status;

test('removing a key keeps all others', () => {
  const file = fileWithBothKeys();
  expect(removeKey(file)).toBe(0);
  expect(readFileSync(file, 'utf8')).toBe(OTHER);
});

test('removing a key fails and leaves the file whole if the rest cannot be written', () => {
  const file = fileWithBothKeys();
  // A folder is in the way of the file that would take the other keys.
  mkdirSync(`${file}.new`);
  expect(removeKey(file)).not.toBe(0);
  expect(readFileSync(file, 'utf8')).toBe(BOTH);
});
