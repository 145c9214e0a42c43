import * as fc from 'fast-check';
import { describe, expect, test, vi } from 'vitest';
import { HeadAndTail } from '../../../src/util/head-and-tail.ts';
import { fewer } from '../../fixtures/short-run.ts';
import { thorough } from '../../fixtures/soak.ts';

function joined(parts: readonly Uint8Array[]): Uint8Array {
  return Uint8Array.from(parts.flatMap((part) => [...part]));
}

describe('HeadAndTail', () => {
  test('HeadAndTail keeps the first and the last bytes of the whole, and tells how many are missing', async () => {
    await fc.assert(
      fc.property(
        fc.nat({ max: 40 }),
        fc.nat({ max: 40 }),
        fc.array(fc.uint8Array({ maxLength: 60 }), { maxLength: 30 }),
        (headMax, tailMax, pieces) => {
          const kept = new HeadAndTail(headMax, tailMax);
          for (const piece of pieces) kept.push(piece);
          const whole = joined(pieces);
          const dropped = Math.max(0, whole.byteLength - headMax - tailMax);
          expect(kept.totalBytes).toBe(whole.byteLength);
          expect(kept.droppedBytes).toBe(dropped);
          const { head, tail } = kept.kept();
          if (dropped === 0)
            expect({ head, tail }).toEqual({ head: whole, tail: new Uint8Array(0) });
          else {
            expect(head).toEqual(whole.subarray(0, headMax));
            expect(tail).toEqual(whole.subarray(whole.byteLength - tailMax));
          }
        },
      ),
      { numRuns: fewer(300) },
    );
  });

  test('HeadAndTail keeps a copy of what it is given', () => {
    const kept = new HeadAndTail(2, 2);
    const buffer = new Uint8Array([1, 2, 3]);
    kept.push(buffer);
    buffer.fill(9);
    expect(kept.kept().head).toEqual(new Uint8Array([1, 2, 3]));
  });

  test('HeadAndTail gives copies, which later bytes do not change', () => {
    const kept = new HeadAndTail(2, 2);
    kept.push(new Uint8Array([1, 2, 3]));
    const before = kept.kept();
    kept.push(new Uint8Array([4, 5]));
    expect(before.head).toEqual(new Uint8Array([1, 2, 3]));
    expect(kept.kept()).toEqual({ head: new Uint8Array([1, 2]), tail: new Uint8Array([4, 5]) });
  });

  test.runIf(thorough)(
    'HeadAndTail copies in proportion to what is pushed, however small the pieces',
    () => {
      const kept = new HeadAndTail(1000, 50_000);
      const copyWithin = vi.spyOn(Uint8Array.prototype, 'copyWithin');
      const one = new Uint8Array(1);
      for (let i = 0; i < 500_000; i++) kept.push(one);
      const moved = copyWithin.mock.calls.reduce(
        (sum, [, from, end]) => sum + (end ?? 0) - from,
        0,
      );
      copyWithin.mockRestore();
      expect(moved).toBeLessThanOrEqual(500_000);
      expect(kept.droppedBytes).toBe(500_000 - 51_000);
    },
  );
});
