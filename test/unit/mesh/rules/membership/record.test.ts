import { expect, test } from 'vitest';
import {
  isNewer,
  pageRecords,
  recordText,
  recordFits,
  utf8Bytes,
} from '../../../../../src/mesh/rules/membership/record.ts';
import {
  memberRecordSchema,
  MEMBER_MESSAGE_BYTES_MAX,
  RECORDS_PER_MESSAGE_MAX,
} from '../../../../../src/protocol/mesh/membership.ts';
import { B, facts, item, nodeId, record } from './fixtures.ts';

test('what is signed does not depend on the order of keys', () => {
  const one = record(B, 3, {
    facts: { ...facts('x'), tools: { b: '1', a: '2' }, labels: { é: 'ü' } },
  });
  const { facts: own, version, ...rest } = one;
  const other = { facts: { ...own, tools: { a: '2', b: '1' } }, ...rest, version };
  expect(recordText(other)).toBe(recordText(one));
});

test('what is signed survives the wire', () => {
  const sent = record(B, 3, {
    facts: { ...facts('x'), cores: 0.5, labels: { gpu: 'a "b" \n ü 😀' } },
  });
  const arrived = memberRecordSchema.parse(JSON.parse(JSON.stringify(sent)));
  expect(recordText(arrived)).toBe(recordText(sent));
});

test.each([
  ['version', { version: 2 }],
  ['leaving', { state_claim: 'left' as const }],
  ['addresses', { addresses: [] }],
  ['facts', { facts: facts('y') }],
])('a change of %s changes what is signed', (_, changes) => {
  expect(recordText(record(B, 1, changes))).not.toBe(recordText(record(B, 1)));
});

test('records are ordered by incarnation, then by version', () => {
  expect(isNewer({ incarnation: 2, version: 1 }, { incarnation: 1, version: 9 })).toBe(true);
  expect(isNewer({ incarnation: 1, version: 2 }, { incarnation: 1, version: 1 })).toBe(true);
  expect(isNewer({ incarnation: 1, version: 1 }, { incarnation: 1, version: 1 })).toBe(false);
});

test.each(['', 'abc', 'äöü', '€', '😀', 'a😀ü€'])(
  'the length of %j is counted in bytes of UTF-8',
  (text) => {
    expect(utf8Bytes(text)).toBe(new TextEncoder().encode(text).byteLength);
  },
);

test('large records fill at most eight pages, each up to the size of a message', () => {
  const tools = Object.fromEntries(
    Array.from({ length: 250 }, (_, i) => [`tool-${i}`.padEnd(60, 'x'), 'v'.repeat(60)]),
  );
  const big = item(B, 1, { facts: { ...facts('big'), tools } });
  expect(recordFits(big.record)).toBe(true);
  const pages = pageRecords(Array.from({ length: 100 }, () => big));
  expect(pages).toHaveLength(8);
  for (const items of pages) {
    const bytes = utf8Bytes(JSON.stringify({ t: 'member.records', items }));
    expect(bytes).toBeLessThanOrEqual(MEMBER_MESSAGE_BYTES_MAX);
    expect(bytes).toBeGreaterThan(MEMBER_MESSAGE_BYTES_MAX / 2);
  }
});

test('no records make no page', () => {
  expect(pageRecords([])).toEqual([]);
});

test('small records fill a page by their number', () => {
  expect(pageRecords(Array.from({ length: 300 }, () => item(nodeId('d'), 1)))[0]).toHaveLength(
    RECORDS_PER_MESSAGE_MAX,
  );
});
