import { describe, expect, test } from 'vitest';
import type { BatchApi } from '../../../../src/client/batch/batch-job.ts';
import { estimates, WaitingItems } from '../../../../src/client/batch/waiting-items.ts';
import { thorough } from '../../../fixtures/soak.ts';

describe('the line-up', () => {
  /** Items with these estimates, numbered from 1. */
  const lineupOf = (...seconds: (number | null)[]): WaitingItems<string> => {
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
    const lineup = lineupOf(1, 5, 3, 5);
    expect(drain(() => lineup.takeLongest())).toEqual([2, 4, 3, 1]);
  });

  test('the line-up of a batch gives a long item before those of unknown duration', () => {
    const lineup = lineupOf(null, 1, 9, null, 2);
    expect(drain(() => lineup.takeLongest())[0]).toBe(3);
  });

  test('the line-up of a batch keeps the order given where no duration is known', () => {
    const lineup = lineupOf(null, null, null);
    expect(drain(() => lineup.takeLongest())).toEqual([1, 2, 3]);
  });

  test('the line-up of a batch puts an unknown duration among those of the mean length', () => {
    const lineup = lineupOf(1, 2, null, 3);
    expect(drain(() => lineup.takeLongest())).toEqual([4, 2, 3, 1]);
  });

  test.runIf(thorough)(
    'the line-up of a batch asks for estimates in requests that fit a frame of 1 MiB',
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

  test('the line-up of a batch gives each of many items once, from whichever end it is taken', () => {
    const lineup = lineupOf(
      ...Array.from({ length: 20_000 }, (_, index) => (index * 7919) % 20_000),
    );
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
