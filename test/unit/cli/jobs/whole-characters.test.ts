import { expect, test } from 'vitest';
import { wholeCharsBytes } from '../../../../src/cli/jobs/log-printers.ts';

test.each([
  { length: 0, whole: 0 },
  { length: 1, whole: 1 },
  { length: 2, whole: 1 },
  { length: 3, whole: 3 },
  { length: 4, whole: 3 },
  { length: 5, whole: 3 },
  { length: 6, whole: 6 },
  { length: 7, whole: 6 },
  { length: 8, whole: 6 },
  { length: 9, whole: 6 },
  { length: 10, whole: 10 },
])('of the first $length bytes of `aü€😀`, $whole are whole characters', ({ length, whole }) => {
  expect(wholeCharsBytes(Buffer.from('aü€😀').subarray(0, length))).toBe(whole);
});

test('bytes that begin no character are not held back', () => {
  expect(wholeCharsBytes(Buffer.from([0x80, 0x80, 0x80, 0x80]))).toBe(4);
});
