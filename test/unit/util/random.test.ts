import { describe, expect, test } from 'vitest';
import { pick, seededRandom } from '../../../src/util/random.ts';

describe('seededRandom', () => {
  function numbersOf(seed: number): number[] {
    const random = seededRandom(seed);
    return Array.from({ length: 100 }, () => random.next());
  }

  test('seededRandom gives the same numbers for the same seed, in every run', () => {
    expect(numbersOf(7)).toEqual(numbersOf(7));
    expect(numbersOf(1)[0]).toBe(0.6270739405881613);
  });

  test('seededRandom gives other numbers for another seed', () => {
    expect(numbersOf(7)).not.toEqual(numbersOf(8));
  });

  test('seededRandom gives numbers in [0, 1)', () => {
    expect(numbersOf(1).every((value) => value >= 0 && value < 1)).toBe(true);
  });

  test('seededRandom spreads evenly enough to choose by', () => {
    const random = seededRandom(3);
    const counts = [0, 0, 0, 0];
    for (let i = 0; i < 4000; i++) {
      const chosen = pick(random, [0, 1, 2, 3]) ?? 0;
      counts[chosen] = (counts[chosen] ?? 0) + 1;
    }
    for (const count of counts) expect(count).toBeGreaterThan(900);
  });

  test('nothing is picked from an empty list', () => {
    expect(pick(seededRandom(3), [])).toBeUndefined();
  });
});
