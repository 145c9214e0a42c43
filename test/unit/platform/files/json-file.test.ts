import { mkdirSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { z } from 'zod';
import { readJsonFile, writeJsonFile } from '../../../../src/platform/files/json-file.ts';
import { temporaryFolders } from '../../../fixtures/temporary-folder.ts';

const folder = temporaryFolders();
const schema = z.object({ count: z.int() });

test('a file is missing until it is written', () => {
  const path = join(folder(), 'new', 'a.json');
  expect(readJsonFile(path, schema)).toEqual({ ok: true, value: null });
  writeJsonFile(path, { count: 3 }, { makesFolder: true });
  expect(readJsonFile(path, schema)).toEqual({ ok: true, value: { count: 3 } });
});

test('only its owner may read a file that was written', () => {
  const path = join(folder(), 'new', 'a.json');
  writeJsonFile(path, { count: 3 }, { makesFolder: true });
  expect(statSync(path).mode & 0o777).toBe(0o600);
});

const BYTES_MAX = 20;
const faultWith = (what: RegExp) => ({ ok: false, error: { what: expect.stringMatching(what) } });

test.each([
  { damage: 'is cut short', text: '{"count":', what: /^is not JSON/ },
  { damage: 'has a wrong type', text: '{"count":"3"}', what: /^is malformed at "count"/ },
  { damage: 'is too large', text: ' '.repeat(BYTES_MAX + 1), what: /^is larger than 20 bytes/ },
])('a file that $damage is not taken for a missing one', ({ text, what }) => {
  const path = join(folder(), 'a.json');
  writeFileSync(path, text);
  expect(readJsonFile(path, schema, BYTES_MAX)).toMatchObject(faultWith(what));
});

test('a folder in the place of a file is not taken for a missing file', () => {
  const path = join(folder(), 'a.json');
  mkdirSync(path);
  expect(readJsonFile(path, schema, Infinity)).toMatchObject(faultWith(/^cannot be read/));
});
