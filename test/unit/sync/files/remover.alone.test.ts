import { chmodSync, chownSync, mkdirSync, statSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { Remover } from '../../../../src/sync/files/remover.ts';
import { temporaryFolders } from '../../../fixtures/temporary-folder.ts';

const NOBODY = 65_534;
const temporary = temporaryFolders();

/** Root may write to any folder, so under root the rest of the test runs as another user. */
function folderOfOrdinaryUser(): string {
  const folder = temporary();
  if (process.geteuid?.() !== 0) return folder;

  chownSync(folder, NOBODY, NOBODY);
  process.seteuid?.(NOBODY);
  return folder;
}

it('a link in a read-only folder does not have the mode of its target changed', () => {
  const top = folderOfOrdinaryUser();
  const target = join(top, 'target');
  const readOnly = join(top, 'read-only');
  writeFileSync(target, '', { mode: 0o400 });
  mkdirSync(readOnly);
  symlinkSync(target, join(readOnly, 'link'));
  chmodSync(readOnly, 0o500);
  const remover = new Remover(join(top, 'trash'));

  try {
    expect(() => remover.moveAway(`${readOnly}/`, ['link'])).toThrow(/EACCES/);
    expect(statSync(target).mode & 0o777).toBe(0o400);
  } finally {
    chmodSync(readOnly, 0o700);
    process.seteuid?.(process.getuid?.() ?? 0);
  }
});
