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

  const TWICE_ITS_ESTIMATE = { tookMs: 4000, estimateMs: 2000 };

  test('the time left corrects history by what this batch shows', () => {
    const slow = durationsOf(TWICE_ITS_ESTIMATE);
    expect(slow.remainingMs(left({ aheadKnownMs: 3000 }), 4000)).toBe(2 * 3000);
  });

  test('the time left is at least that of the longest job that runs', () => {
    const twoAtOnce = durationsOf(TWICE_ITS_ESTIMATE, TWICE_ITS_ESTIMATE);
    const running = [{ ranMs: 0, estimateMs: 50_000 }];
    expect(twoAtOnce.remainingMs(left({ running }), 4000)).toBe(2 * 50_000);
  });
});

describe('a second copy', () => {
  test.each([
    { when: 'is not due while no job has finished', expectedMs: null, finishedMs: [], dueMs: null },
    {
      when: 'is not due while only two jobs have finished',
      expectedMs: null,
      finishedMs: [1000, 2000],
      dueMs: null,
    },
    {
      when: 'is due after 1.5 times the median of the finished jobs',
      expectedMs: null,
      finishedMs: [1000, 2000, 90_000],
      dueMs: 3000,
    },
    {
      when: 'is due after a second at the earliest',
      expectedMs: null,
      finishedMs: [10, 10, 10],
      dueMs: 1000,
    },
    {
      when: 'is due after 1.5 times its estimate',
      expectedMs: 10_000,
      finishedMs: [],
      dueMs: 15_000,
    },
  ])('a second copy of a job $when', ({ expectedMs, finishedMs, dueMs }) => {
    expect(
      durationsOf(...finishedMs.map((tookMs) => ({ tookMs }))).tailCopyAfterMs(expectedMs),
    ).toBe(dueMs);
  });
});
