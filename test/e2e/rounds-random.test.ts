/**
 * Random sequences against one folder. MESHWORK_SEED=N repeats one; MESHWORK_FIRST_SEED=N with MESHWORK_SEEDS=COUNT runs
 * COUNT seeds from N on. A seed does not fix the moments at which rounds run, so a fault may take several runs to show.
 */
import { afterAll, expect, it } from 'vitest';
import { Draw, PROFILES } from '../fixtures/random-lines.ts';
import { InARow, Overlapping } from '../fixtures/random-sequences.ts';
import { RoundsMesh } from '../fixtures/rounds-mesh.ts';
import { BUILT } from '../fixtures/small-projects.ts';
import { seedsOf, sized, thorough } from '../fixtures/soak.ts';

const STEPS = 25;
/** A step of these takes a job of its own and a comparison. */
const STEPS_IN_A_ROW = 15;
/** The first two fixed seeds are one with another platform and one with commands in a row. */
const SEEDS = seedsOf({ first: 5, fixed: sized(60, 2), fresh: sized(60, 1) });

const mesh = new RoundsMesh(['n1', 'n2', 'mac']);
const counts: Record<string, number> = {};

afterAll(() => console.log(`Sequences by their allowed differences from one folder: ${JSON.stringify(counts)}`));

it.runIf(thorough).each(SEEDS.map((seed) => [seed, PROFILES[seed % PROFILES.length] ?? 'mixed'] as const))(
  'MESHWORK_SEED=%i, %s: no content is lost, no product is stale or foreign, and all sides end alike',
  async (seed, profile) => {
    const project = await mesh.project(BUILT);
    const draw = new Draw(project, seed, profile);
    const { wrong, allowed } = await (profile === 'in a row'
      ? new InARow(project, draw).play(STEPS_IN_A_ROW)
      : new Overlapping(mesh, project, draw).play(STEPS));
    expect(wrong).toEqual([]);
    for (const kind of new Set(allowed.length === 0 ? ['none'] : allowed)) counts[kind] = (counts[kind] ?? 0) + 1;
  },
);
