import { expect, test } from 'vitest';
import { bytesOfText } from '../../../../src/util/byte-text.ts';
import { DecidedSecrets } from '../../../../src/commands/rules/secret-files.ts';

test('a decision about a secret holds by its own name, or else by the nearest folder', () => {
  const decided = new DecidedSecrets({
    '.env': 'send',
    'conf/': 'send',
    'conf/local/': 'skip',
    'conf/local/deep/': 'send',
    'b\u00fccher/': 'skip',
  });
  expect(decided.ofName('.env')).toBe('send');
  expect(decided.ofName('conf/.env')).toBeNull();
  expect(decided.ofName('toString')).toBeNull();
  expect(decided.ofFolders('.env')).toBeNull();
  expect(decided.ofFolders('conf')).toBeNull();
  expect(decided.ofFolders('config/.env')).toBeNull();
  expect(decided.ofFolders('conf/.env')).toBe('send');
  expect(decided.ofFolders('conf/other/.env')).toBe('send');
  expect(decided.ofFolders('conf/local/.env')).toBe('skip');
  expect(decided.ofFolders('conf/local/x/.env')).toBe('skip');
  expect(decided.ofFolders('conf/local/deep/.env')).toBe('send');
  expect(decided.ofFolders(bytesOfText('b\u00fccher/.env'))).toBe('skip');
  expect(decided.sent).toEqual(['.env', 'conf/', 'conf/local/deep/']);
});

test('a secret that no decision covers is undecided', () => {
  const decided = new DecidedSecrets({});
  expect([decided.ofName('a/.env'), decided.ofFolders('a/.env')]).toEqual([null, null]);
});
