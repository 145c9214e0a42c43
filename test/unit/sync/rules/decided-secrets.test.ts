import { expect, test } from 'vitest';
import { bytesOfText } from '../../../../src/util/byte-text.ts';
import { DecidedSecrets } from '../../../../src/commands/rules/secrets/secret-files.ts';

const DECIDED = new DecidedSecrets({
  '.env': 'send',
  'conf/': 'send',
  'conf/local/': 'skip',
  'conf/local/deep/': 'send',
  'b\u00fccher/': 'skip',
});

test.each([
  { path: '.env', decision: 'send' },
  { path: 'conf/.env', decision: null },
  { path: 'toString', decision: null },
])('the decision about the secret $path by its own name is $decision', ({ path, decision }) => {
  expect(DECIDED.ofName(path)).toBe(decision);
});

test.each([
  { path: '.env', decision: null },
  { path: 'conf', decision: null },
  { path: 'config/.env', decision: null },
  { path: 'conf/.env', decision: 'send' },
  { path: 'conf/other/.env', decision: 'send' },
  { path: 'conf/local/.env', decision: 'skip' },
  { path: 'conf/local/x/.env', decision: 'skip' },
  { path: 'conf/local/deep/.env', decision: 'send' },
  { path: 'b\u00fccher/.env', decision: 'skip' },
])(
  'the decision about the secret $path by its nearest folder is $decision',
  ({ path, decision }) => {
    expect(DECIDED.ofFolders(bytesOfText(path))).toBe(decision);
  },
);

test('the decisions about secrets list the files and folders that are sent', () => {
  expect(DECIDED.sent).toEqual(['.env', 'conf/', 'conf/local/deep/']);
});

test('a secret that no decision covers is undecided', () => {
  const decided = new DecidedSecrets({});
  expect(decided.ofName('a/.env')).toBeNull();
  expect(decided.ofFolders('a/.env')).toBeNull();
});
