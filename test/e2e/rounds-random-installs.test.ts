/**
 * Random sequences with installs, caches, hard links and secrets. Most play without daemons, on the
 * product's own rounds and installer. MESHWORK_SEED=N repeats one, and
 * `node scripts/sequences.mjs --installs FIRST COUNT` runs many.
 */
import { delimiter } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { barePath } from '../fixtures/bare-machine.ts';
import { lacks } from '../fixtures/needs.ts';
import { Dice } from '../fixtures/random-dice.ts';
import { Installs } from '../fixtures/random-installs.ts';
import { WITH_PACKAGES, writeManagers } from '../fixtures/random-packages.ts';
import { RoundsInProcess, RoundsMesh } from '../fixtures/rounds-mesh.ts';
import { folderOfRun } from '../fixtures/run-folder.ts';
import { removeAllTrees } from '../fixtures/sequence-trees.ts';
import { seedsOf, sized } from '../fixtures/soak.ts';

const STEPS = 30;
/** One seed in this many plays on real daemons. */
const DAEMONS_EVERY = 20;
const SEEDS = seedsOf({ first: DAEMONS_EVERY, fixed: sized(20, 8), fresh: sized(20, 2) });
const TITLE =
  'MESHWORK_SEED=%i: nothing is lost, and each job finds the packages, links and secrets that are due';

const onDaemons = SEEDS.filter((seed) => seed % DAEMONS_EVERY === 0);
const withoutDaemons = SEEDS.filter((seed) => !onDaemons.includes(seed));

async function play(mesh: RoundsInProcess | RoundsMesh, seed: number): Promise<void> {
  const project = await mesh.project(WITH_PACKAGES);
  const hasManagers = mesh instanceof RoundsInProcess;
  const { wrong } = await new Installs(mesh, project, new Dice(seed), hasManagers).play(STEPS);
  // Vitest shows the message at once, and the list only when all sequences have run.
  expect(wrong, wrong.join('; ')).toEqual([]);
}

describe.runIf(withoutDaemons.length > 0)('without daemons', () => {
  const managers = folderOfRun('managers-');
  writeManagers(managers);
  const mesh = new RoundsInProcess({ PATH: managers + delimiter + barePath });

  it.for(withoutDaemons)(TITLE, (seed) => play(mesh, seed));
});

// A virtual environment travels only to a node with views.
describe.runIf(onDaemons.length > 0 && !lacks('views'))('on real daemons', () => {
  const nodes = ['n1', 'n2'] as const;
  const mesh = new RoundsMesh(nodes);

  it.for(onDaemons)(TITLE, (seed) => {
    // What is registered first runs last: after the project has been checked and closed.
    onTestFinished(() => removeAllTrees(mesh, nodes));
    return play(mesh, seed);
  });
});
