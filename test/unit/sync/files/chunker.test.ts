import * as fc from 'fast-check';
import { beforeAll, describe, expect, it } from 'vitest';
import {
  CHUNK_BYTES_AVERAGE,
  CHUNK_BYTES_MIN,
  chunkEnd,
  Chunker,
} from '../../../../src/sync/files/chunker.ts';
import { CHUNK_BYTES_MAX } from '../../../../src/protocol/sync/chunks.ts';
import { thorough } from '../../../fixtures/soak.ts';

const MIB = 1024 * 1024;

function noise(size: number, seed: number): Buffer {
  const bytes = Buffer.allocUnsafe(size);
  let state = seed | 1;
  for (let at = 0; at < size; at += 4) {
    state ^= state << 13;
    state ^= state >>> 17;
    state ^= state << 5;
    bytes.writeInt32LE(state, at);
  }
  return bytes;
}

function sizesOf(bytes: Uint8Array): number[] {
  const sizes: number[] = [];
  for (let from = 0; from < bytes.length;) {
    const to = from + chunkEnd(bytes.subarray(from));
    sizes.push(to - from);
    from = to;
  }
  return sizes;
}

/** Chunks as texts that are equal where the content is. */
function chunksOf(bytes: Buffer): string[] {
  let from = 0;
  return sizesOf(bytes).map((size) => bytes.toString('latin1', from, (from += size)));
}

describe('chunkEnd', () => {
  it('chunkEnd cuts where earlier releases do, so that their chunks stay valid', () => {
    expect(sizesOf(noise(4 * MIB, 7)).join(' ')).toBe(
      '323600 147821 324892 127105 282454 455863 266457 282382 364811 265956 472343 258887 326931 271668 23134',
    );
  });

  describe.runIf(thorough)('on 64 MiB of noise', () => {
    let sizes: number[];
    beforeAll(() => {
      sizes = sizesOf(noise(64 * MIB, 7));
    });

    it('chunkEnd loses no byte', () => {
      expect(sizes.reduce((sum, size) => sum + size, 0)).toBe(64 * MIB);
    });

    it('chunkEnd keeps the sizes of chunks within their bounds', () => {
      expect(Math.max(...sizes)).toBeLessThanOrEqual(CHUNK_BYTES_MAX);
      expect(Math.min(...sizes.slice(0, -1))).toBeGreaterThan(CHUNK_BYTES_MIN);
    });

    it('chunkEnd comes near the average size of chunks that it aims at', () => {
      const average = (64 * MIB) / sizes.length;
      expect(average).toBeGreaterThan(CHUNK_BYTES_AVERAGE / 2);
      expect(average).toBeLessThan(CHUNK_BYTES_AVERAGE * 2);
    });
  });

  it.each([0, 1, 0x20, 0xff])(
    'chunkEnd bounds the chunks of a file whose bytes are all %d',
    (value) => {
      const sizes = sizesOf(Buffer.alloc(8 * MIB, value));
      expect(Math.max(...sizes)).toBeLessThanOrEqual(CHUNK_BYTES_MAX);
      expect(sizes.length).toBeLessThanOrEqual((8 * MIB) / CHUNK_BYTES_MIN);
    },
  );

  it.runIf(thorough)(
    'chunkEnd finds the same chunks again around an edit: less than 4 MiB is new',
    async () => {
      const base = noise(24 * MIB, 3);
      const known = new Set(chunksOf(base));
      const edit = fc.record({
        at: fc.nat(base.length),
        bytes: fc.uint8Array({ maxLength: 40 }),
        cut: fc.nat(40),
      });
      await fc.assert(
        fc.property(edit, ({ at, bytes, cut }) => {
          const edited = Buffer.concat([base.subarray(0, at), bytes, base.subarray(at + cut)]);
          const fresh = chunksOf(edited).filter((chunk) => !known.has(chunk));
          expect(fresh.reduce((sum, chunk) => sum + chunk.length, 0)).toBeLessThan(4 * MIB);
        }),
        { numRuns: 12 },
      );
    },
  );
});

it('the chunker cuts what comes in parts as it cuts the whole', () => {
  const bytes = noise(11 * MIB + 12, 9);
  const chunks = new Chunker();
  for (let at = 0; at < bytes.length; at += MIB) chunks.add(bytes.subarray(at, at + MIB));
  expect(chunks.finish().map(({ size }) => size)).toEqual(sizesOf(bytes));
});
