import { drawSeed } from '../fixtures/seed.ts';
import { sized, thorough } from '../fixtures/soak.ts';

const SEEDS_DEFAULT = sized(100, 12);

/**
 * The seeds of a run: half fixed, so that what passed goes on passing, half new each time.
 * MESHWORK_SEEDS says how many, MESHWORK_SEED runs one alone (a failure prints it).
 */
export function simulationSeeds(): number[] {
  const one = process.env['MESHWORK_SEED'];
  if (one !== undefined && one !== '') return [Number(one)];
  const count = Number(process.env['MESHWORK_SEEDS'] ?? SEEDS_DEFAULT);
  const fixed = Math.ceil(count / 2);
  return Array.from({ length: count }, (_, i) => (i < fixed ? i + 1 : drawSeed()));
}

/**
 * A share of the run's seeds, at least two: from both ends, since the fixed ones are first and the
 * new ones last. The short run takes only the fixed ones: a new one may find a rare fault, or miss
 * a statistical bound, and neither says anything about the machine of who has just cloned this.
 */
export function shareOfSeeds(share: number): number[] {
  const all = simulationSeeds();
  const count = Math.min(all.length, Math.max(2, Math.ceil(all.length * share)));
  const fixed = all.slice(0, Math.ceil(count / 2));
  return thorough ? [...fixed, ...all.slice(all.length - Math.floor(count / 2))] : fixed;
}

/** Runs one seed, and names it in whatever it throws. */
export function runSeed(seed: number, run: (seed: number) => void): void {
  try {
    run(seed);
  } catch (error) {
    throw failureOf(seed, error);
  }
}

export const failureOf = (seed: number, error: unknown): Error =>
  new Error(`seed ${seed} failed; to repeat it alone set MESHWORK_SEED=${seed}: ${String(error)}`, {
    cause: error,
  });
