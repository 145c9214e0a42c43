/**
 * Pure rules and simulations get their random numbers from this, not Math.random, so that a seed
 * repeats a run.
 */
export interface Random {
  /** A number in [0, 1). */
  next(): number;
}

/**
 * mulberry32, with 32 bits of state. Good for jitter, tie-breaking and simulations, never for
 * secrets.
 */
export function seededRandom(seed: number): Random {
  let state = seed >>> 0;
  return {
    next(): number {
      state = (state + 0x6d2b79f5) >>> 0;
      let t = state;
      t = Math.imul(t ^ (t >>> 15), t | 1);
      t ^= t + Math.imul(t ^ (t >>> 7), t | 61);
      return ((t ^ (t >>> 14)) >>> 0) / 4_294_967_296;
    },
  };
}

export function pick<T>(random: Random, items: readonly T[]): T | undefined {
  return items[Math.floor(random.next() * items.length)];
}
