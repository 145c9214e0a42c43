import { describe, expect, test } from 'vitest';
import { Durations, type WorkLeft } from '../../../../src/client/batch/durations.ts';

/** A batch in which jobs took so long, and what history had said of them. */
function durationsOf(
  ...jobs: readonly { readonly tookMs: number; readonly estimateMs?: number }[]
): Durations {
  const durations = new Durations();
  for (const { tookMs, estimateMs = null } of jobs) durations.add(tookMs, estimateMs);
  return durations;
}

describe('the time left', () => {
  const left = (facts: Partial<WorkLeft>): WorkLeft => ({
    aheadKnownMs: 0,
    aheadUnknown: 0,
    running: [],
    ...facts,
  });

  test('the time left is not known before anything tells of it', () => {
    const none = durationsOf();
    expect(none.remainingMs(left({ aheadUnknown: 3 }), 1000)).toBeNull();
    expect(none.remainingMs(left({ running: [{ ranMs: 10, estimateMs: null }] }), 1000)).toBeNull();
  });

  test('the time left follows what has finished, at the concurrency so far', () => {
    // 10 jobs of 1 s in 5 s: two at once; 20 more take 10 s.
    const ten = durationsOf(...Array.from({ length: 10 }, () => ({ tookMs: 1000 })));
    expect(ten.remainingMs(left({ aheadUnknown: 20 }), 5000)).toBe(10_000);
  });

  test('the time left corrects history by what this batch shows', () => {
    const slow = durationsOf({ tookMs: 4000, estimateMs: 2000 });
    expect(slow.remainingMs(left({ aheadKnownMs: 3000 }), 4000)).toBe(6000);
  });

  test('the time left is at least that of the longest job that runs', () => {
    const slow = durationsOf({ tookMs: 4000, estimateMs: 2000 });
    expect(slow.remainingMs(left({ running: [{ ranMs: 0, estimateMs: 50_000 }] }), 4000)).toBe(
      100_000,
    );
  });
});

describe('a second copy', () => {
  test.each([
    { expectedMs: null, finishedMs: [], dueMs: null },
    { expectedMs: null, finishedMs: [1000, 2000], dueMs: null },
    { expectedMs: null, finishedMs: [1000, 2000, 90_000], dueMs: 3000 },
    { expectedMs: null, finishedMs: [10, 10, 10], dueMs: 1000 },
    { expectedMs: 10_000, finishedMs: [], dueMs: 15_000 },
  ])(
    'with $expectedMs ms expected and $finishedMs finished, a second copy starts after $dueMs ms',
    ({ expectedMs, finishedMs, dueMs }) => {
      expect(
        durationsOf(...finishedMs.map((tookMs) => ({ tookMs }))).tailCopyAfterMs(expectedMs),
      ).toBe(dueMs);
    },
  );
});
