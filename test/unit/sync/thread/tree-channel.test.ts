import { describe, expect, it, vi } from 'vitest';
import { hashOf } from '../../../../src/sync/files/file-content.ts';
import { silentLogger } from '../../../../src/util/log.ts';
import { MIB } from '../../../../src/util/units.ts';
import {
  isWorthCompressing,
  type TreeLink,
  serveChannel,
  TreeChannel,
} from '../../../../src/sync/thread/tree-channel.ts';
import type { TreeMessageOf } from '../../../../src/protocol/sync/tree-session.ts';
import { JoinedMuxes, numbered } from '../../protocol/streams/joined-muxes.ts';
import { thorough } from '../../../fixtures/soak.ts';

const PATIENCE_MS = 60_000;

function opened() {
  const wire = new JoinedMuxes();
  let asked!: TreeMessageOf<'ws.channel'>;
  const channel = new TreeChannel({
    mux: wire.first,
    protocol: 3,
    isHere: false,
    ownPaths: true,
    send: (message) => {
      if (message.t === 'ws.channel') asked = message;
      return true;
    },
  });
  return { wire, channel, asked };
}

describe('the channel for calls about a tree', () => {
  it.runIf(thorough)(
    'the channel for calls about a tree keeps the bytes of calls apart',
    async () => {
      const { wire, channel, asked } = opened();
      const served = serveChannel(
        wire.second,
        asked,
        async (call) => Uint8Array.from(call),
        silentLogger,
      );
      const calls = [MIB, 3, MIB + 7, 0, MIB - 1].map((bytes, at) => numbered(at * 1000, bytes));
      const answers: Uint8Array[] = [];
      for (const some of [calls.slice(0, 3), calls.slice(3)]) {
        const count = answers.length + some.length;
        void Promise.all(some.map((call) => channel.call(call, PATIENCE_MS))).then((got) =>
          answers.push(...got),
        );
        await vi.waitFor(() => (wire.deliverAll(), expect(answers).toHaveLength(count)), {
          timeout: 60_000,
          interval: 1,
        });
      }
      expect(answers.map(hashOf)).toEqual(calls.map(hashOf));
      expect(wire.violations).toEqual([]);
      served.close();
    },
  );

  it('the channel for calls about a tree is closed if a node answers a call that it has not taken yet', async () => {
    const { wire, channel, asked } = opened();
    const answer = channel.call(new Uint8Array(MIB), PATIENCE_MS);
    wire.second.openOutgoing(asked.down, MIB, {}).write(Uint8Array.of(0, 0, 0, 1, 0, 0, 0, 1, 42));
    wire.deliverAll();
    await expect(answer).rejects.toThrow('the link is down');
    expect(channel.isClosed).toBe(true);
  });
});

it.each([
  { what: 'is on this machine', isHere: true, speed: { bytesPerS: 1e6 }, isCompressed: false },
  { what: 'has not been measured', isHere: false, speed: {}, isCompressed: true },
  { what: 'has the round trip of Wi-Fi', isHere: false, speed: { rttMs: 8 }, isCompressed: true },
  {
    what: 'has the round trip of a cable',
    isHere: false,
    speed: { rttMs: 0.5 },
    isCompressed: false,
  },
  {
    what: 'is a cable that has proved slow',
    isHere: false,
    speed: { rttMs: 0.5, bytesPerS: 12e6 },
    isCompressed: true,
  },
  {
    what: 'is far, but has proved fast',
    isHere: false,
    speed: { rttMs: 8, bytesPerS: 110e6 },
    isCompressed: false,
  },
])(
  'files are compressed for a link that $what: $isCompressed',
  ({ isHere, speed, isCompressed }) => {
    const link = { isHere, speed: () => speed };
    expect(isWorthCompressing(link as TreeLink)).toBe(isCompressed);
  },
);
