import * as fc from 'fast-check';
import { describe, expect, test, vi } from 'vitest';
import {
  decodeStreamFrame,
  creditPayload,
  encodeStreamHeader,
  FRAME_ABORT,
  FRAME_CREDIT,
  FRAME_DATA,
  FRAME_END,
  STREAM_CHUNK_BYTES_MAX,
  STREAM_HEADER_BYTES,
  STREAM_LARGE_CHUNK_BYTES_MAX,
} from '../../../../src/protocol/streams/stream-frame.ts';
import {
  joinStreams,
  STREAM_WINDOW_BYTES,
  StreamMux,
  STREAMS_MAX,
} from '../../../../src/protocol/streams/stream-mux.ts';
import { frameOf, JoinedMuxes, numbered } from './joined-muxes.ts';
import { thorough } from '../../../fixtures/soak.ts';

const noop = (): void => undefined;
const IGNORE = { onData: noop, onEnd: noop, onAbort: noop };

/** A stream from `first` to `second` and everything that its handlers were told. */
function rig(windowBytes: number) {
  const wire = new JoinedMuxes();
  const told: string[] = [];
  const received: number[] = [];
  const id = wire.first.nextId();
  const incoming = wire.second.openIncoming(id, windowBytes, {
    onData: (bytes) => received.push(...bytes),
    onEnd: () => told.push('receiver ended'),
    onAbort: () => told.push('receiver aborted'),
  });
  let sent = 0;
  const outgoing = wire.first.openOutgoing(id, windowBytes, {
    onSent: (bytes) => {
      sent += bytes;
    },
    onEnded: () => told.push('sender ended'),
    onAbort: () => told.push('sender aborted'),
  });
  return { wire, told, received, incoming, outgoing, id, sent: () => sent };
}

type Action =
  | { readonly kind: 'write'; readonly bytes: number }
  | { readonly kind: 'consume'; readonly bytes: number }
  | { readonly kind: 'grant'; readonly bytes: number }
  | { readonly kind: 'deliver'; readonly to: 'first' | 'second' };

const action: fc.Arbitrary<Action> = fc.oneof(
  {
    weight: 4,
    arbitrary: fc.record({
      kind: fc.constant('write' as const),
      bytes: fc.integer({ min: 0, max: 300 }),
    }),
  },
  {
    weight: 3,
    arbitrary: fc.record({
      kind: fc.constant('consume' as const),
      bytes: fc.integer({ min: 0, max: 500 }),
    }),
  },
  {
    weight: 1,
    arbitrary: fc.record({
      kind: fc.constant('grant' as const),
      bytes: fc.integer({ min: -5, max: 50 }),
    }),
  },
  {
    weight: 6,
    arbitrary: fc.record({
      kind: fc.constant('deliver' as const),
      to: fc.constantFrom('first' as const, 'second' as const),
    }),
  },
);

describe('one stream between two muxes', () => {
  test.runIf(thorough)(
    'one stream between two muxes delivers every byte in order, within its credit, and its end once, under any schedule',
    async () => {
      await fc.assert(
        fc.property(
          fc.integer({ min: 0, max: 400 }),
          fc.array(action, { maxLength: 120 }),
          (windowBytes, actions) => {
            const { wire, told, received, incoming, outgoing, sent } = rig(windowBytes);
            let allowed = windowBytes;
            let written = 0;
            let consumed = 0;
            const consume = (bytes: number): void => {
              const some = Math.min(bytes, received.length - consumed);
              consumed += some;
              allowed += some;
              incoming.consumed(some);
            };
            for (const one of actions) {
              if (one.kind === 'write') {
                outgoing.write(numbered(written, one.bytes));
                written += one.bytes;
              } else if (one.kind === 'deliver') wire.deliver(one.to);
              else if (one.kind === 'consume') consume(one.bytes);
              else {
                allowed += Math.max(0, one.bytes);
                incoming.grant(one.bytes);
              }
              expect(sent()).toBeLessThanOrEqual(allowed);
              expect(outgoing.queuedBytes).toBe(written - sent());
            }
            outgoing.end();
            outgoing.end();
            incoming.grant(1);
            for (let before = -1; before !== received.length || wire.underWay > 0;) {
              before = received.length;
              wire.deliverAll();
              consume(received.length);
            }
            expect(wire.violations).toEqual([]);
            expect(Uint8Array.from(received)).toEqual(numbered(0, written));
            expect(told).toEqual(['sender ended', 'receiver ended']);
            expect(wire.first.size).toBe(0);
            expect(wire.second.size).toBe(0);
          },
        ),
        { numRuns: 200 },
      );
    },
  );

  test.each(['sender', 'receiver'] as const)(
    'one stream between two muxes is aborted by its %s at any moment, which the other side hears once',
    async (who) => {
      await fc.assert(
        fc.property(fc.array(action, { maxLength: 40 }), (actions) => {
          const { wire, told, incoming, outgoing } = rig(100);
          for (const one of actions) {
            if (one.kind === 'write') outgoing.write(numbered(0, one.bytes));
            else if (one.kind === 'deliver') wire.deliver(one.to);
          }
          if (who === 'sender') outgoing.abort();
          else incoming.abort();
          wire.deliverAll();
          outgoing.write(numbered(0, 5));
          incoming.consumed(10);
          incoming.grant(10);
          outgoing.abort();
          incoming.abort();
          outgoing.end();
          wire.deliverAll();
          expect(told).toEqual([who === 'sender' ? 'receiver aborted' : 'sender aborted']);
          expect(wire.violations).toEqual([]);
          expect(wire.first.size).toBe(0);
          expect(wire.second.size).toBe(0);
          expect(outgoing.queuedBytes).toBe(0);
        }),
        { numRuns: 60 },
      );
    },
  );

  test('one stream between two muxes ends without credit where nothing was written', () => {
    const empty = rig(0);
    empty.outgoing.end();
    empty.wire.deliverAll();
    expect(empty.told).toEqual(['sender ended', 'receiver ended']);
  });

  test('one stream between two muxes ends only behind what was written', () => {
    const full = rig(0);
    full.outgoing.write(new Uint8Array(3));
    full.outgoing.write(new Uint8Array(0));
    full.outgoing.end();
    full.wire.deliverAll();
    expect(full.told).toEqual([]);
    full.incoming.grant(3);
    full.wire.deliverAll();
    expect(full.told).toEqual(['sender ended', 'receiver ended']);
  });

  test('one stream between two muxes cuts large writes into chunks', () => {
    const { wire, outgoing, received } = rig(STREAM_WINDOW_BYTES);
    outgoing.write(new Uint8Array(2 * STREAM_CHUNK_BYTES_MAX + 1));
    expect(wire.underWay).toBe(3);
    wire.deliverAll();
    expect(received).toHaveLength(2 * STREAM_CHUNK_BYTES_MAX + 1);
  });

  test('one stream between two muxes refuses a write after its end, while bytes still wait', () => {
    const { outgoing } = rig(STREAM_WINDOW_BYTES);
    outgoing.write(new Uint8Array(STREAM_WINDOW_BYTES + 1));
    outgoing.end();
    expect(() => outgoing.write(new Uint8Array(1))).toThrow('write after end');
  });

  test('one stream between two muxes keeps its bytes in order on a wire that replies at once', () => {
    // A wire without any delay: credit comes back from inside the write that used it.
    const received: number[] = [];
    const second: StreamMux = new StreamMux(
      (header, payload) => first.receive(frameOf(header, payload)),
      'second',
    );
    const first: StreamMux = new StreamMux(
      (header, payload) => second.receive(frameOf(header, payload)),
      'first',
    );
    let ended = 0;
    const incoming = second.openIncoming(1, 7, {
      ...IGNORE,
      onData: (bytes) => {
        received.push(...bytes);
        incoming.consumed(bytes.byteLength);
      },
      onEnd: () => {
        ended += 1;
      },
    });
    const outgoing = first.openOutgoing(1, 7, {});
    for (let at = 0; at < 1000; at += 50) outgoing.write(numbered(at, 50));
    outgoing.end();
    expect(Uint8Array.from(received)).toEqual(numbered(0, 1000));
    expect(ended).toBe(1);
  });
});

describe('a mux', () => {
  test('a mux gives odd ids to the first side and even ones to the second', () => {
    const { first, second } = new JoinedMuxes();
    const ids = {
      first: [first.nextId(), first.nextId()],
      second: [second.nextId(), second.nextId()],
    };
    expect(ids).toEqual({ first: [1, 3], second: [2, 4] });
  });

  test('a mux gives no id that is open', () => {
    const { first } = new JoinedMuxes();
    first.openOutgoing(1, 0, {});
    first.openIncoming(3, 0, IGNORE);
    expect(first.nextId()).toBe(5);
  });

  test('a mux aborts every stream once when it is closed', () => {
    const mux = new StreamMux(noop, 'first');
    const onAbort = vi.fn<() => void>();
    for (const id of [1, 3, 5]) mux.openIncoming(id, 10, { ...IGNORE, onAbort });
    for (const id of [2, 4]) mux.openOutgoing(id, 10, { onAbort });
    mux.close();
    mux.close();
    expect(onAbort).toHaveBeenCalledTimes(5);
    expect(mux.size).toBe(0);
  });

  test('a closed mux aborts at once the streams that are opened later', () => {
    const mux = new StreamMux(noop, 'first');
    const onAbort = vi.fn<() => void>();
    mux.close();
    expect(mux.openIncoming(9, 10, { ...IGNORE, onAbort }).closed).toBe(true);
    expect(mux.openOutgoing(11, 10, { onAbort }).closed).toBe(true);
    expect(onAbort).toHaveBeenCalledTimes(2);
    expect(mux.size).toBe(0);
  });

  test('a mux drops frames of streams that it does not know', () => {
    const { wire, told } = rig(10);
    for (const [kind, payload] of [
      [FRAME_DATA, new Uint8Array(8)],
      [FRAME_CREDIT, creditPayload(8)],
      [FRAME_END, null],
      [FRAME_ABORT, null],
    ] as const) {
      expect(wire.second.receive(frameOf(encodeStreamHeader(kind, 77), payload))).toBeNull();
    }
    expect(told).toEqual([]);
  });

  test('a mux reports a sender beyond its credit', () => {
    const { wire, id, received } = rig(4);
    expect(
      wire.second.receive(frameOf(encodeStreamHeader(FRAME_DATA, id), new Uint8Array(5))),
    ).toMatch(/more than its credit/);
    expect(received).toEqual([]);
  });

  test('a mux reports a frame of an unknown kind', () => {
    const { wire } = rig(4);
    expect(wire.second.receive(new Uint8Array([9, 0, 0, 0, 1]))).toMatch(
      /unknown stream frame kind/,
    );
  });

  test('a mux opens no id twice', () => {
    const mux = new StreamMux(noop, 'first');
    mux.openIncoming(1, 0, IGNORE);
    expect(mux.canOpen([1])).toBe(false);
    expect(mux.canOpen([3, 3])).toBe(false);
    expect(() => mux.openOutgoing(1, 0, {})).toThrow('open already');
  });

  test('a mux opens no more streams than its bound', () => {
    const mux = new StreamMux(noop, 'first');
    for (let id = 1; id <= STREAMS_MAX - 2; id++) mux.openIncoming(id, 0, IGNORE);
    expect(mux.canOpen([STREAMS_MAX, STREAMS_MAX + 1])).toBe(true);
    expect(mux.canOpen([STREAMS_MAX, STREAMS_MAX + 1, STREAMS_MAX + 2])).toBe(false);
    mux.openOutgoing(STREAMS_MAX, 0, {});
    mux.openOutgoing(STREAMS_MAX + 1, 0, {});
    expect(() => mux.openIncoming(STREAMS_MAX + 2, 0, IGNORE)).toThrow(`more than ${STREAMS_MAX}`);
  });
});

describe('joined streams', () => {
  /** source → (left wire) → middle → (right wire) → reader. */
  function chain(windowBytes: number) {
    const left = new JoinedMuxes();
    const right = new JoinedMuxes();
    const received: number[] = [];
    const ends: string[] = [];
    const reader = right.second.openIncoming(1, windowBytes, {
      onData: (bytes) => received.push(...bytes),
      onEnd: () => ends.push('reader end'),
      onAbort: () => ends.push('reader abort'),
    });
    const source = left.first.openOutgoing(1, windowBytes, {
      onAbort: () => ends.push('source abort'),
    });
    const join = () =>
      joinStreams(
        { mux: left.second, id: 1, grantedBytes: windowBytes },
        { mux: right.first, id: 1, creditBytes: windowBytes },
        (how) => ends.push(how),
      );
    const settle = (): void => {
      while (left.underWay + right.underWay > 0) {
        left.deliverAll();
        right.deliverAll();
      }
    };
    return { left, right, received, ends, reader, source, join, settle };
  }

  test("joined streams hand on every byte at the reader's pace, holding no more than a window", () => {
    const { left, right, received, ends, reader, source, join, settle } = chain(1000);
    const { outgoing } = join();
    source.write(numbered(0, 5000));
    source.end();
    for (let consumed = 0; consumed < 5000;) {
      settle();
      expect(outgoing.queuedBytes).toBeLessThanOrEqual(1000);
      expect(received.length - consumed).toBeGreaterThan(0);
      expect(received.length - consumed).toBeLessThanOrEqual(1000);
      reader.consumed(received.length - consumed);
      consumed = received.length;
    }
    settle();
    expect(Uint8Array.from(received)).toEqual(numbered(0, 5000));
    expect(ends).toEqual(['ended', 'reader end']);
    expect(left.violations).toEqual([]);
    expect(right.violations).toEqual([]);
  });

  test.each([
    [
      'the source aborts',
      ({ source }: ReturnType<typeof chain>) => source.abort(),
      ['source_lost', 'reader abort'],
    ],
    [
      'the reader aborts',
      ({ reader }: ReturnType<typeof chain>) => reader.abort(),
      ['sink_lost', 'source abort'],
    ],
    [
      'the source is cut off',
      ({ left }: ReturnType<typeof chain>) => left.second.close(),
      ['source_lost', 'reader abort'],
    ],
    [
      'the reader is cut off',
      ({ right }: ReturnType<typeof chain>) => right.first.close(),
      ['sink_lost', 'source abort'],
    ],
  ])('joined streams end once where %s', (_what, act, expected) => {
    const rigged = chain(10);
    rigged.join();
    rigged.source.write(numbered(0, 50));
    rigged.settle();
    act(rigged);
    rigged.settle();
    rigged.left.second.close();
    rigged.right.first.close();
    expect(rigged.ends).toEqual(expected);
  });

  test.each([
    { dead: ['source'], how: 'source_lost' },
    { dead: ['sink'], how: 'sink_lost' },
    { dead: ['source', 'sink'], how: 'source_lost' },
  ])('joined streams close at once where the mux of $dead is dead', ({ dead, how }) => {
    const { left, right, ends, join } = chain(10);
    if (dead.includes('source')) left.second.close();
    if (dead.includes('sink')) right.first.close();

    const { incoming, outgoing } = join();

    expect(ends).toEqual([how]);
    expect(incoming.closed).toBe(true);
    expect(outgoing.closed).toBe(true);
    expect(left.second.size).toBe(0);
    expect(right.first.size).toBe(0);
  });
});

describe('a stream frame', () => {
  test.each([
    ['too short', [1, 0, 0, 0]],
    ['of no kind', [0, 0, 0, 0, 1]],
    ['of stream 0', [FRAME_END, 0, 0, 0, 0]],
    ['of a stream beyond the bound', [FRAME_END, 0x80, 0, 0, 0]],
    ['of data without any', [FRAME_DATA, 0, 0, 0, 1]],
    ['of short credit', [FRAME_CREDIT, 0, 0, 0, 1, 0, 0, 1]],
    ['of long credit', [FRAME_CREDIT, 0, 0, 0, 1, 0, 0, 0, 0, 1]],
    ['of an end with a payload', [FRAME_END, 0, 0, 0, 1, 0]],
    ['of an abort with a payload', [FRAME_ABORT, 0, 0, 0, 1, 0]],
  ])('a stream frame %s is refused', (_what, bytes) => {
    expect(decodeStreamFrame(Uint8Array.from(bytes))).toBeTypeOf('string');
  });

  test('a stream frame of more data than a chunk is refused, wherever it lies in its buffer', () => {
    const buffer = new Uint8Array(STREAM_LARGE_CHUNK_BYTES_MAX + 20);
    const start = 10;
    const endOfLargest = start + STREAM_HEADER_BYTES + STREAM_LARGE_CHUNK_BYTES_MAX;
    buffer.set(encodeStreamHeader(FRAME_DATA, 0x7fff_ffff), start);
    const largest = decodeStreamFrame(buffer.subarray(start, endOfLargest));
    expect(largest).toMatchObject({ kind: FRAME_DATA, streamId: 0x7fff_ffff });
    expect(decodeStreamFrame(buffer.subarray(start, endOfLargest + 1))).toBeTypeOf('string');
  });
});

test('a reader that lags and takes small pieces gets no small frames', () => {
  const wire = new JoinedMuxes();
  const id = wire.first.nextId();
  const sizes: number[] = [];
  const onData = (bytes: Uint8Array): void => void sizes.push(bytes.length);
  const incoming = wire.second.openIncoming(id, STREAM_WINDOW_BYTES, { ...IGNORE, onData });
  wire.first
    .openOutgoing(id, STREAM_WINDOW_BYTES, {})
    .write(new Uint8Array(2 * STREAM_WINDOW_BYTES));
  for (let read = 0; read <= STREAM_WINDOW_BYTES; read += 4096) {
    wire.deliverAll();
    incoming.consumed(4096);
  }
  const wholeChunks = (2 * STREAM_WINDOW_BYTES) / STREAM_CHUNK_BYTES_MAX;
  expect(sizes).toEqual(Array.from({ length: wholeChunks }, () => STREAM_CHUNK_BYTES_MAX));
});
