import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { ByteRing } from '../../../src/ports/byte-ring.ts';
import { STREAM_CHUNK_BYTES_MAX } from '../../../src/protocol/streams/stream-frame.ts';
import { TUNNEL_WINDOW_BYTES } from '../../../src/protocol/ports.ts';
import { fewer } from '../../fixtures/short-run.ts';

it('a copy in the byte ring stays as it is for a whole window, and for the piece after that', async () => {
  const size = fc.oneof(
    fc.integer({ min: 1, max: STREAM_CHUNK_BYTES_MAX }),
    fc.constant(STREAM_CHUNK_BYTES_MAX),
  );
  await fc.assert(
    fc.property(fc.array(size, { minLength: 30, maxLength: 60 }), (sizes) => {
      const ring = new ByteRing(TUNNEL_WINDOW_BYTES);
      let kept: { copy: Buffer; value: number; endsAt: number }[] = [];
      let written = 0;
      for (const [value, bytes] of sizes.entries()) {
        written += bytes;
        kept.push({ copy: ring.copyOf(Buffer.alloc(bytes, value)), value, endsAt: written });
        expect(kept.every((one) => one.copy.equals(Buffer.alloc(one.copy.length, one.value)))).toBe(
          true,
        );
        kept = kept.filter(({ endsAt }) => written - endsAt <= TUNNEL_WINDOW_BYTES);
      }
    }),
    { numRuns: fewer(20) },
  );
});
