import { expect, test } from 'vitest';
import { GATHER_MS, SignsOfLife, VALID_MS } from '../../../src/mesh/missing-links/signs-of-life.ts';

function answeredAtOnce(): SignsOfLife {
  const signs = new SignsOfLife();
  signs.begin(0);
  signs.note('laptop', 'mDNS', 1);
  return signs;
}

test.each([
  { when: 'while a link may still come', atMs: GATHER_MS - 1, sign: null },
  { when: 'after that', atMs: GATHER_MS, sign: 'mDNS' },
  { when: 'once the machine may have gone to sleep', atMs: VALID_MS, sign: null },
])('an answer by mDNS counts as $sign $when', ({ atMs, sign }) => {
  expect(answeredAtOnce().at('laptop', atMs)).toBe(sign);
});

test('an answer does not count for the next question', () => {
  const signs = answeredAtOnce();
  signs.begin(VALID_MS);
  expect(signs.at('laptop', VALID_MS + GATHER_MS)).toBeNull();
});

test('no question is sent while the last one holds', () => {
  expect(answeredAtOnce().begin(VALID_MS - 1)).toBe(false);
});
