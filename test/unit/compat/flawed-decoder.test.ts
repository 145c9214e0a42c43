import { expect, it, vi } from 'vitest';
import { decoderRefusal } from '../../../src/compat/flawed-decoder.ts';
import { OldOrigins } from '../../../src/compat/origins/old-origins.ts';
import { PROTOCOLS } from '../../../src/protocol/version.ts';
import type { NodeId } from '../../../src/util/ids.ts';
import { silentLogger } from '../../../src/util/log.ts';
import { temporaryFolders } from '../../fixtures/temporary-folder.ts';
import { fakeNode } from '../../fixtures/this-node.ts';

const PEER = 'b'.repeat(52) as NodeId;
const folder = temporaryFolders();

function isRefused(version: string, { hasShell = false, hasExecUser = false } = {}): boolean {
  const user = hasExecUser ? { uid: 1001 } : null;
  const node = fakeNode({ name: 'desk', user, nameIfKnown: () => 'old' });
  return decoderRefusal(node, PEER, hasShell, version) !== null;
}

it.each(['20.20.2', '22.9.0', '22.23.3', '23.11.0', '24.22.0', '25.30.0', '26.2.0', '26.12.0'])(
  'on Node.js %s, the packs of a member without a shell here are refused',
  (version) => expect(isRefused(version)).toBe(true),
);

it.each(['22.23.4', '22.23.10', '22.24.0', '24.22.1', '26.12.1', '27.0.0', '100.0.0'])(
  'on Node.js %s, the packs of any member are taken',
  (version) => expect(isRefused(version, { hasExecUser: true })).toBe(false),
);

it('a node with exec.user and a flawed Node.js refuses the packs of a member whose commands it runs', () => {
  expect(isRefused('20.20.2', { hasShell: true, hasExecUser: true })).toBe(true);
});

it("a node that runs a member's commands as its own account takes its packs on any Node.js", () => {
  expect(isRefused('20.20.2', { hasShell: true })).toBe(false);
});

it('a refused member that announces a new protocol gets no stream for a manifest', async () => {
  const mux = { openIncoming: vi.fn() };
  const link = { protocol: PROTOCOLS.newest, mux } as never;
  const origins = new OldOrigins({
    folder: folder(),
    files: {} as never,
    link: () => link,
    log: silentLogger,
    decoderRefusal: () => 'why',
  });
  const filled = await origins.filler(PEER, { up: 1 } as never, link).fill('tree', () => undefined);
  expect(filled).toEqual({ ok: false, error: { code: 'refused', message: 'why' } });
  expect(mux.openIncoming).not.toHaveBeenCalled();
});
