import { describe, expect, test } from 'vitest';
import { pick, seededRandom } from '../../../src/util/random.ts';

describe('seededRandom', () => {
  test('seededRandom gives the same numbers of the same seed, in [0, 1), and others of another', () => {
    const take = (seed: number): number[] => {
      const random = seededRandom(seed);
      return Array.from({ length: 100 }, () => random.next());
    };
    expect(take(7)).toEqual(take(7));
    expect(take(7)).not.toEqual(take(8));
    expect(take(1).every((value) => value >= 0 && value < 1)).toBe(true);
    expect(take(1)[0]).toBe(0.6270739405881613);
  });

  test('seededRandom spreads evenly enough to choose by', () => {
    const random = seededRandom(3);
    const counts = [0, 0, 0, 0];
    for (let i = 0; i < 4000; i++) {
      const chosen = pick(random, [0, 1, 2, 3]) ?? 0;
      counts[chosen] = (counts[chosen] ?? 0) + 1;
    }
    for (const count of counts) expect(count).toBeGreaterThan(900);
    expect(pick(random, [])).toBeUndefined();
  });
});
