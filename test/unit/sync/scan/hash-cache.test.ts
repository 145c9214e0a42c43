import { appendFileSync, statSync, truncateSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { HashCache } from '../../../../src/sync/scan/hash-cache.ts';
import { temporaryFolders } from '../../../fixtures/temporary-folder.ts';

const temporary = temporaryFolders();
const STAMP = { ino: 2 ** 60, size: 3, mtimeMs: 1_700_000_000_000.123, ctimeMs: -0.5 };
const HASH = 'a'.repeat(64);

test('the hash cache reads the newest row of each path again, whatever bytes the path has', () => {
  const file = join(temporary(), 'new/memory');
  const memory = new HashCache(file);
  for (let count = 0; count < 2500; count++) memory.set(`\xff\n${count}`, STAMP, count, HASH, null);
  memory.flush();
  memory.set('\xff\n0', STAMP, 7, null, true);
  memory.set('\xff\n1', STAMP, 8, HASH, false);
  memory.flush();
  const again = new HashCache(file);
  expect(again.get('\xff\n0')).toEqual({ ...STAMP, timeUs: 7, hash: null, isCode: true });
  expect(again.get('\xff\n1')).toEqual({ ...STAMP, timeUs: 8, hash: HASH, isCode: false });
  expect(again.get('\xff\n2499')).toEqual({ ...STAMP, timeUs: 2499, hash: HASH, isCode: null });
  expect(again.get('\xff\n2500')).toBeNull();
});

test.each([
  ['half a block', (file: string) => truncateSync(file, statSync(file).size - 1), null],
  ['zeros', (file: string) => appendFileSync(file, Buffer.alloc(100)), HASH],
])('the hash cache drops what a crash leaves at its end: %s', (_, crash, kept) => {
  const file = join(temporary(), 'memory');
  const note = (path: string): void => {
    const memory = new HashCache(file);
    memory.set(path, STAMP, 1, HASH, null);
    memory.flush();
  };
  for (const path of ['a', 'b']) note(path);
  crash(file);
  note('c');

  const again = new HashCache(file);
  const hashOf = (path: string) => again.get(path)?.hash ?? null;
  expect({ a: hashOf('a'), b: hashOf('b'), c: hashOf('c') }).toEqual({ a: HASH, b: kept, c: HASH });
});

test('outdated rows and files that are gone do not fill the hash cache', () => {
  const file = join(temporary(), 'memory');
  const memory = new HashCache(file);
  for (let count = 0; count < 6000; count++)
    memory.set(count % 2 === 0 ? 'a' : `${count}`, STAMP, count, HASH, null);
  memory.forgetAbsentIfMany(new Map([['a', true]]));
  memory.flush();
  expect(statSync(file).size).toBeLessThan(200);
  expect(new HashCache(file).get('a')?.timeUs).toBe(5998);
});
