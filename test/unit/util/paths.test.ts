import { expect, test } from 'vitest';
import { OutputGlobs } from '../../../src/sync/patterns/output-globs.ts';
import { literalGlob } from '../../../src/util/paths.ts';

const PATHS = [
  'a/b.o',
  'app/[slug]/x',
  's/a[1]*.o',
  '!x',
  String.raw`back\slash`,
  'what?',
  'b{1,2}/x',
  '[',
  'ü',
];

const bytesOf = (path: string): string => Buffer.from(path).toString('latin1');

test.each(PATHS)('the glob for %s fits it alone', (path) => {
  const glob = new OutputGlobs([literalGlob(path)]);
  expect(glob.matches(bytesOf(path))).toBe(true);
  for (const other of ['s/a1x.o', 'app/s/x', 'x', 'whatx', 'backslash', 'b1/x']) {
    if (other !== path) expect(glob.matches(other)).toBe(false);
  }
});

test.each(PATHS)('the glob for %s can be the beginning of a longer one', (path) => {
  const glob = new OutputGlobs([`${literalGlob(path)}/**`]);
  expect(glob.matches(`${bytesOf(path)}/deep/file`)).toBe(true);
});
