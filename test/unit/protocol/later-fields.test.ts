import { expect, test } from 'vitest';
import {
  commonProtocol,
  type LaterFields,
  messageFor,
  mismatchText,
  PROTOCOLS,
  protocolsOf,
  protocolsText,
} from '../../../src/protocol/version.ts';

const LATER: LaterFields = {
  2: { 'job.start': ['view', 'spec.colour'], 'member.records': ['items.more'] },
};
const MESSAGE = { t: 'job.start', job: 'j', view: true, spec: { env: {}, colour: 'red' } };

test('a node of the first release gets only the fields that it knows', () => {
  expect(messageFor(1, MESSAGE, LATER)).toEqual({ t: 'job.start', job: 'j', spec: { env: {} } });
  expect(messageFor(1, { t: 'job.end', view: true }, LATER)).toEqual({ t: 'job.end', view: true });
  const records = { t: 'member.records', items: [{ sig: 's', more: 1 }] };
  expect(messageFor(1, records, LATER)).toEqual({ t: 'member.records', items: [{ sig: 's' }] });
});

test('a node of the version that has brought a field gets the message as it is', () => {
  expect(messageFor(2, MESSAGE, LATER)).toBe(MESSAGE);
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
