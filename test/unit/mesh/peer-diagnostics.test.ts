import { expect, test } from 'vitest';
import { PeerDiagnostics } from '../../../src/mesh/peer-diagnostics.ts';
import type { NodeId } from '../../../src/util/index.ts';

const PEER = 'a' as NodeId;
const ADDRESS = { host: '10.0.0.2', port: 47470 };
const REFUSED = { kind: 'refused', message: 'nobody listens' } as const;

test.each([null, REFUSED])(
  'how a dial ended before a link was lost (%j) says nothing about the loss',
  (before) => {
    const diagnostics = new PeerDiagnostics();
    diagnostics.dialled(PEER, ADDRESS, before);
    diagnostics.linkUp(PEER);
    diagnostics.linkDown(PEER, 'the socket closed');
    expect(diagnostics.answersOf(PEER)).toEqual([]);
    diagnostics.dialled(PEER, ADDRESS, REFUSED);
    expect(diagnostics.answersOf(PEER)).toEqual([{ address: '10.0.0.2:47470', ...REFUSED }]);
  },
);
