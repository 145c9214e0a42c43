import { expect, test } from 'vitest';
import {
  commonProtocol,
  messageFor,
  mismatchText,
  PROTOCOLS,
  protocolsOf,
  protocolsText,
} from '../../../src/protocol/version.ts';

const START = { t: 'job.start', job: 'j', spec: { env: {}, context: { limits: {}, niceness: 5 } } };

test.each([
  { protocol: 1, spec: { env: {} } },
  { protocol: 4, spec: { env: {}, context: { limits: {} } } },
  { protocol: 5, spec: START.spec },
])('a node of version $protocol gets only the fields that it knows', ({ protocol, spec }) => {
  expect(messageFor(protocol, START)).toEqual({ ...START, spec });
});

test('a later field is taken from each entry of a list', () => {
  const refusal = { t: 'job.refused', reasons: [{ code: 'missing', tool: 'make' }] };
  expect(messageFor(1, refusal)).toEqual({ t: 'job.refused', reasons: [{ code: 'missing' }] });
});

test('a field stays in a message that has had it from the start', () => {
  const ended = { t: 'job.ended', signal: 'SIGINT' };
  expect(messageFor(1, ended)).toEqual(ended);
});

test('a range of versions is read as it was written', () => {
  expect(protocolsOf(protocolsText(PROTOCOLS))).toEqual(PROTOCOLS);
});

test.each([undefined, 'nonsense'])(
  'a node whose header of versions is %s speaks version 1',
  (header) => {
    expect(commonProtocol(protocolsOf(header))).toBe(1);
  },
);

test('both sides use the newest version that both speak, if there is one', () => {
  expect(commonProtocol({ oldest: 1, newest: 99 })).toBe(PROTOCOLS.newest);
  expect(commonProtocol({ oldest: 98, newest: 99 })).toBeNull();
});

test('without a common version the older side is named', () => {
  expect(mismatchText({ oldest: 98, newest: 99 })).toMatch(
    /speaks protocol 98-99, .*this node is the older one: .* here/,
  );
  expect(mismatchText({ oldest: 0, newest: 0 })).toMatch(/it is the older one: .* there/);
});
