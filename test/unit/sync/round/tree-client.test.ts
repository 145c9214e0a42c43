import { expect, it } from 'vitest';
import type { TreeAnswer, TreeCall } from '../../../../src/protocol/sync/tree-calls.ts';
import { decodeCallFrame, encodeCallFrame } from '../../../../src/sync/endpoint/call-frame.ts';
import { hashOf } from '../../../../src/sync/files/file-content.ts';
import { type ScanCall, TreeClient } from '../../../../src/sync/round/tree-client.ts';
import type { CallTree, RoundRequest } from '../../../../src/sync/thread/origin-interface.ts';

const REWRITTEN = hashOf(Buffer.from('BBBB'));
const LOOK: TreeAnswer<'look'> = {
  identity: 'tree',
  version: 'first',
  isWhole: true,
  entries: [],
  out: [],
  repositories: [],
  foldsNames: false,
  marks: {},
  isSteady: true,
  nowMs: 0,
  running: [],
  isUnsettled: true,
  newer: [],
  ahead: { files: [['a.log', 4]], closed: [] },
};

/** A node on which `a.log` is rewritten just after the scan. */
const ask: CallTree = async (frame) => {
  const { call } = decodeCallFrame(frame).value as { call: TreeCall };
  const answer = (value: unknown, body: string) =>
    encodeCallFrame({ value: { value }, body: Buffer.from(body), isFar: false });
  if (call.op === 'look') return answer(LOOK, 'AAAA');
  if (call.op === 'read') return answer([true, true], 'BBx');
  return answer([{ hash: REWRITTEN, prefixHash: REWRITTEN, isSteady: false }], '');
};

it('a round checks an end that was read from the node against the file there, not the one that came with the scan', async () => {
  const request = {
    scan: { project: { key: 'key' } },
    tree: '1',
    nodeName: 'b',
    isFar: false,
  } as RoundRequest;
  const tree = new TreeClient(ask, request, { list: null });
  const hashOfLog = async () =>
    (await tree.hash([{ path: 'a.log', size: 4, timeUs: 0, prefixBytes: 0 }]))[0]?.hash;
  await tree.scan({} as ScanCall);
  expect(await hashOfLog()).toBe(hashOf(Buffer.from('AAAA')));
  await tree.read([
    { path: 'a.log', offset: 2, size: 2 },
    { path: 'other', offset: 0, size: 1 },
  ]);
  expect(await hashOfLog()).toBe(REWRITTEN);
});
