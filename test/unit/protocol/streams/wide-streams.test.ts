import { expect, test } from 'vitest';
import {
  STREAM_CHUNK_BYTES_MAX,
  STREAM_LARGE_CHUNK_BYTES_MAX,
} from '../../../../src/protocol/streams/stream-frame.ts';
import {
  STREAM_WINDOW_BYTES,
  WIDENS_AFTER_BYTES,
} from '../../../../src/protocol/streams/stream-mux.ts';
import { JoinedMuxes } from './joined-muxes.ts';

const noop = (): void => undefined;

test.each([
  { widens: true, frameBytes: STREAM_LARGE_CHUNK_BYTES_MAX, windows: 2 },
  { widens: false, frameBytes: STREAM_CHUNK_BYTES_MAX, windows: 1 },
])(
  'a long stream gets large frames and a second window only if its receiver asks: $widens',
  (expected) => {
    const wire = new JoinedMuxes();
    const sizes: number[] = [];
    let isReading = true;
    const incoming = wire.second.openIncoming(1, STREAM_WINDOW_BYTES, {
      widens: expected.widens,
      onData: ({ byteLength }) => {
        sizes.push(byteLength);
        if (isReading) incoming.consumed(byteLength);
      },
      onEnd: noop,
      onAbort: noop,
    });
    const outgoing = wire.first.openOutgoing(1, STREAM_WINDOW_BYTES, {});
    outgoing.write(new Uint8Array(WIDENS_AFTER_BYTES));
    wire.deliverAll();
    expect(Math.max(...sizes)).toBe(STREAM_CHUNK_BYTES_MAX);
    isReading = false;
    outgoing.write(new Uint8Array(3 * STREAM_WINDOW_BYTES));
    wire.deliverAll();
    expect(Math.max(...sizes)).toBe(expected.frameBytes);
    expect(outgoing.queuedBytes).toBe((3 - expected.windows) * STREAM_WINDOW_BYTES);
    expect(wire.violations).toEqual([]);
  },
);
