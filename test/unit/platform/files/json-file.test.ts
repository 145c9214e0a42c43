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

test.each([
  ['{"count":', /^is not JSON/],
  ['{"count":"3"}', /^is malformed at "count"/],
  [' '.repeat(21), /^is larger than 20 bytes/],
  [null, /^cannot be read/],
])('a damaged file is not taken for a missing one: %j', (text, what) => {
  const path = join(folder(), 'a.json');
  if (text === null) mkdirSync(path);
  else writeFileSync(path, text);
  const read = readJsonFile(path, schema, text === null ? Infinity : 20);
  expect(read).toMatchObject({ ok: false, error: { what: expect.stringMatching(what) } });
});
