import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { EXPIRY_TOLERANCE_MS } from '../../../src/mesh/rules/trust/trust-set.ts';
import { TrustService, type TrustServiceOptions } from '../../../src/mesh/trust-service.ts';
import { MachineLoop } from '../../../src/platform/machine-loop.ts';
import type { NodeId } from '../../../src/util/ids.ts';
import { silentLogger } from '../../../src/util/log.ts';
import { seededRandom } from '../../../src/util/random.ts';
import { makeGenesis, makeGrant, nodeAt } from './rules/trust/statements.ts';

const START_WALL_MS = 1_700_000_000_000;
const FOUNDER = nodeAt(50);
const GUEST = nodeAt(1);

beforeEach(() => void vi.useFakeTimers({ now: START_WALL_MS }));
afterEach(() => void vi.useRealTimers());

/** @returns the nodes that have lost their membership so far */
function startWithGuestUntil(endWallMs: number): readonly NodeId[] {
  const { mesh, genesis } = makeGenesis(FOUNDER);
  const grant = makeGrant(mesh, FOUNDER, GUEST, { expires: endWallMs - EXPIRY_TOLERANCE_MS });
  const removed: NodeId[] = [];
  const service = new TrustService({
    loop: new MachineLoop(expect.unreachable as (error: unknown) => void),
    log: silentLogger,
    random: seededRandom(1),
    self: FOUNDER,
    // Without a linked peer nothing is signed or stored.
    identity: {} as TrustServiceOptions['identity'],
    rosterPath: '',
    meshId: mesh,
    statements: [genesis, grant],
    submitOnly: false,
    linkedPeers: () => [],
    send: () => undefined,
    onChanged: (_trust, nodes) => removed.push(...nodes),
  });
  expect(service.machine.trust.members.has(GUEST)).toBe(true);
  return removed;
}

test('a membership ends within half a minute after its time is over', () => {
  const removed = startWithGuestUntil(START_WALL_MS + 100_000);
  vi.advanceTimersByTime(99_000);
  expect(removed).toEqual([]);
  vi.advanceTimersByTime(31_000);
  expect(removed).toEqual([GUEST]);
});

test('a membership ends within half a minute after the wall clock was set past its end', () => {
  const inOneYearMs = START_WALL_MS + 365 * 86_400_000;
  const removed = startWithGuestUntil(inOneYearMs);
  vi.setSystemTime(inOneYearMs + 1);
  vi.advanceTimersByTime(30_000);
  expect(removed).toEqual([GUEST]);
});
