import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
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

function opened(signsOfLife: Pick<TreeLink, 'heardAtMs' | 'ping' | 'speed'> = {}) {
  const wire = new JoinedMuxes();
  let asked!: TreeMessageOf<'ws.channel'>;
  const channel = new TreeChannel({
    mux: wire.first,
    isHere: false,
    ownPaths: true,
    ...signsOfLife,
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

describe('on a link that delivers no whole frame', () => {
  const SHORT_PATIENCE_MS = 2000;
  const call = (channel: TreeChannel) =>
    outcomeOf(channel.call(Uint8Array.of(1), SHORT_PATIENCE_MS));

  function outcomeOf(answer: Promise<Uint8Array> | undefined): () => string {
    let outcome = 'open';
    answer?.then(
      () => (outcome = 'answered'),
      (error: Error) => (outcome = error.message),
    );
    return () => outcome;
  }

  beforeEach(() => void vi.useFakeTimers());
  afterEach(() => void vi.useRealTimers());

  it('a call is waited for while bytes come from its node', async () => {
    const outcome = call(opened({ heardAtMs: () => performance.now() }).channel);
    await vi.advanceTimersByTimeAsync(60_000);
    expect(outcome()).toBe('open');
  });

  it('a call is waited for while its node answers pings', async () => {
    let heardAtMs = 0;
    const ping = (): void => void (heardAtMs = performance.now());
    const outcome = call(opened({ heardAtMs: () => heardAtMs, ping }).channel);
    await vi.advanceTimersByTimeAsync(60_000);
    expect(outcome()).toBe('open');
  });

  it('a call fails two seconds after the last byte from its node', async () => {
    const frozenAtMs = performance.now() + 10_000;
    const heardAtMs = (): number => Math.min(frozenAtMs, performance.now());
    const outcome = call(opened({ heardAtMs }).channel);
    await vi.advanceTimersByTimeAsync(11_900);
    expect(outcome()).toBe('open');
    await vi.advanceTimersByTimeAsync(500);
    expect(outcome()).toBe('it has not answered for 2.0 s');
  });

  it('a call waits three round trips longer on a link with a long queue', async () => {
    const outcome = call(opened({ speed: () => ({ lagMs: 2000 }) }).channel);
    await vi.advanceTimersByTimeAsync(7900);
    expect(outcome()).toBe('open');
    await vi.advanceTimersByTimeAsync(500);
    expect(outcome()).toBe('it has not answered for 8.0 s');
  });

  it('a node is no longer silent once a byte has come from it', async () => {
    let heardAtMs = 0;
    const { channel } = opened({ heardAtMs: () => heardAtMs });
    call(channel);
    await vi.advanceTimersByTimeAsync(3000);
    expect(channel.isSilent).toBe(true);
    heardAtMs = performance.now();
    expect(channel.isSilent).toBe(false);
  });

  it('a scan that a live node never sends ahead is given up, and the node is not silent', async () => {
    const { channel } = opened({ heardAtMs: () => performance.now() });
    channel.expect('job');
    const outcome = outcomeOf(channel.takeExpected('job', SHORT_PATIENCE_MS)?.());
    await vi.advanceTimersByTimeAsync(31_000);
    expect(outcome()).toMatch(/^it has not answered for 30/);
    expect(channel.isSilent).toBe(false);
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
