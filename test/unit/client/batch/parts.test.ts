import { describe, expect, test } from 'vitest';
import { Durations, type WorkLeft } from '../../../../src/client/batch/durations.ts';
import type { BatchApi } from '../../../../src/client/batch/batch-job.ts';
import { estimates, WaitingItems } from '../../../../src/client/batch/waiting-items.ts';
import { thorough } from '../../../fixtures/soak.ts';

describe('the line-up', () => {
  const of = (...seconds: (number | null)[]): WaitingItems<string> => {
    const lineup = new WaitingItems<string>();
    for (const [index, estimateS] of seconds.entries())
      lineup.add({ seq: index + 1, item: '', estimateS });
    return lineup;
  };
  const drain = (take: () => { seq: number } | null): number[] => {
    const seqs: number[] = [];
    for (let next = take(); next !== null; next = take()) seqs.push(next.seq);
    return seqs;
  };

  test('the line-up of a batch gives the longest first, equals in their order', () => {
    const lineup = of(1, 5, 3, 5);
    expect(drain(() => lineup.takeLongest())).toEqual([2, 4, 3, 1]);
  });

  test('the line-up of a batch takes what is not known for as long as the usual one', () => {
    const lineup = of(null, 1, 9, null, 2);
    expect(drain(() => lineup.takeLongest())[0]).toBe(3);
  });

  test('the line-up of a batch gives them as given where nobody knows, and what is not known among those of the mean length', () => {
    const none = of(null, null, null);
    const some = of(1, 2, null, 3);
    expect(drain(() => none.takeLongest())).toEqual([1, 2, 3]);
    expect(drain(() => some.takeLongest())).toEqual([4, 2, 3, 1]);
  });

  test.runIf(thorough)(
    'the line-up of a batch asks for estimates in questions that fit',
    async () => {
      const asked: number[] = [];
      const call = ((_: string, { commands }: { commands: string[] }) => {
        asked.push(JSON.stringify(commands).length);
        return Promise.resolve({ seconds: commands.map(() => 1) });
      }) as BatchApi['call'];
      const commands = Array.from({ length: 2000 }, () => '\u0001'.repeat(4000));
      expect(await estimates({ call }, '/', commands)).toHaveLength(2000);
      expect(Math.max(...asked)).toBeLessThan(900_000);
      expect(asked.length).toBeGreaterThan(10);
    },
  );

  test('the line-up of a batch gives each once from both ends, in the time of a few thousand', () => {
    const lineup = of(...Array.from({ length: 20_000 }, (_, index) => (index * 7919) % 20_000));
    const seen = new Set<number>();
    for (let turn = 0; lineup.size > 0; turn++) {
      const next = turn % 2 === 0 ? lineup.takeLongest() : lineup.takeFirst();
      seen.add(next?.seq ?? 0);
    }
    expect(seen.size).toBe(20_000);
    expect(lineup.takeFirst()).toBeNull();
    expect(lineup.takeLongest()).toBeNull();
    expect(lineup.ahead).toEqual({ aheadKnownMs: 0, aheadUnknown: 0 });
  });
});

/** A batch in which jobs took so long, and what history had said of them. */
function durationsOf(
  ...jobs: readonly (readonly [tookMs: number, estimateMs: number | null])[]
): Durations {
  const durations = new Durations();
  for (const [tookMs, estimateMs] of jobs) durations.add(tookMs, estimateMs);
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
    const ten = durationsOf(...Array.from({ length: 10 }, () => [1000, null] as const));
    expect(ten.remainingMs(left({ aheadUnknown: 20 }), 5000)).toBe(10_000);
  });

  test('the time left corrects history by what this batch shows, and is at least the longest that runs', () => {
    const slow = durationsOf([4000, 2000]);
    expect(slow.remainingMs(left({ aheadKnownMs: 3000 }), 4000)).toBe(6000);
    expect(slow.remainingMs(left({ running: [{ ranMs: 0, estimateMs: 50_000 }] }), 4000)).toBe(
      100_000,
    );
  });
});

describe('a second copy', () => {
  test.each([
    [null, [], null],
    [null, [1000, 2000], null],
    [null, [1000, 2000, 90_000], 3000],
    [null, [10, 10, 10], 1000],
    [10_000, [], 15_000],
  ])(
    'with %j ms expected and %j finished, a second copy starts after %j ms',
    (expectedMs, finishedMs, dueMs) => {
      expect(
        durationsOf(...finishedMs.map((ms) => [ms, null] as const)).tailCopyAfterMs(expectedMs),
      ).toBe(dueMs);
    },
  );
});
