import { expect, test } from 'vitest';
import { isFrozenMessage } from '../../../src/protocol/frozen.ts';
import { commonProtocol, PROTOCOL, protocolsOf } from '../../../src/protocol/version.ts';

const KEY = { job: '01ARZ3NDEKTSV4RRFFQ69G5FAV', attempt: 1 };
const ask = (question: object): object => ({ t: 'query.ask', id: 1, question });
const UPGRADE = ask({
  kind: 'upgrade',
  step: { step: 'result', id: '3f2504e0-4f89-41d3-9a0c-0305e82c3301' },
});

test.each([
  [{ t: 'member.accuse', incarnation: 1, state: 'dead' }, true],
  [UPGRADE, true],
  [{ t: 'doubles.seen', daemons: [] }, false],
  [{ t: 'job.ack', ...KEY }, false],
  [{ t: 'job.refused', ...KEY }, false],
  [ask({ kind: 'upkeep' }), false],
])('a node of another protocol may get %j: %s', (message, isAllowed) => {
  expect(isFrozenMessage(JSON.stringify(message))).toBe(isAllowed);
});

test.each(['{', '7', 'null', '{"t":"of.a.later.protocol"}', '{"t":"job.ack"}'])(
  'its message %s is ignored',
  (json) => {
    expect(isFrozenMessage(json)).toBe(false);
  },
);

test.each([
  ['4-14', 14],
  ['14-99', PROTOCOL],
  ['1-13', null],
  [undefined, null],
])('a node with the header %s is greeted with protocol %s', (header, protocol) => {
  expect(commonProtocol(protocolsOf(header))).toBe(protocol);
});
