import { spawnSync } from 'node:child_process';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { withoutKey } from '../../../../src/cli/add/add-machine.ts';
import { temporaryFolders } from '../../../fixtures/temporary-folder.ts';

const folder = temporaryFolders();
const KEY = 'ssh-ed25519 AAAA/b+c meshwork';
const OTHER = 'ssh-ed25519 AAAA/bcc ada@desk\n';

test('removing a key keeps all others, also where the rest cannot be written', () => {
  const file = join(folder(), 'authorized_keys');
  const whole = `${OTHER}restrict,command="x" ${KEY}\n`;
  writeFileSync(file, whole);
  const remove = (): number | null => spawnSync('sh', ['-c', withoutKey(KEY, file)]).status;
  mkdirSync(`${file}.new`);
  expect(remove()).not.toBe(0);
  expect(readFileSync(file, 'utf8')).toBe(whole);
  spawnSync('rmdir', [`${file}.new`]);
  expect([remove(), readFileSync(file, 'utf8')]).toEqual([0, OTHER]);
});
