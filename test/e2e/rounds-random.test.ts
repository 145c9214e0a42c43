/**
 * Random sequences, judged against one folder or by a ledger of all that was written.
 * MESHWORK_SEED=N repeats one, and `node scripts/sequences.mjs FIRST COUNT` runs many. A seed does
 * not fix the moments at which rounds run, so a fault may take several runs to show.
 */
import { afterAll, expect, it, onTestFinished } from 'vitest';
import { lacks } from '../fixtures/needs.ts';
import { Accounts } from '../fixtures/random-accounts.ts';
import { Dice, times } from '../fixtures/random-dice.ts';
import { Draw, PROFILES, type Profile } from '../fixtures/random-lines.ts';
import { InARow, Overlapping } from '../fixtures/random-sequences.ts';
import { ACCOUNTED } from '../fixtures/random-writes.ts';
import { RoundsMesh } from '../fixtures/rounds-mesh.ts';
import type { Verdict } from '../fixtures/sequence-judge.ts';
import { removeAllTrees } from '../fixtures/sequence-trees.ts';
import { BUILT } from '../fixtures/small-projects.ts';
import { seedsOf, sized } from '../fixtures/soak.ts';

type Kind = Profile | 'accounts';

const STEPS = 25;
/** A step of these takes a job of its own and a comparison. */
const STEPS_IN_A_ROW = 15;
/** Most of these steps only write a line. */
const STEPS_OF_ACCOUNTS = 35;
/** Seeds take these in turn. */
const KINDS: readonly Kind[] = [...PROFILES, ...times<Kind>(4, 'accounts')];
/** Builds travel only between nodes with views, and are judged by their times. */
const TO_BUILD = ['views', 'make'];
const NEEDS: Readonly<Record<Kind, readonly string[]>> = {
  'in a row': TO_BUILD,
  files: ['make'],
  make: TO_BUILD,
  git: ['make'],
  mixed: TO_BUILD,
  places: TO_BUILD,
  // These move and remove work trees, whose paths a node without a disk of its own would see.
  accounts: ['mount namespaces', 'python3'],
};
const SEEDS = seedsOf({ first: 1, fixed: sized(60, 16), fresh: sized(60, 4) });
const NODES = ['n1', 'n2', 'mac'] as const;

const mesh = new RoundsMesh(NODES);
const counts: Record<string, number> = {};

afterAll(() =>
  console.log(`Sequences by what happened in them and is allowed: ${JSON.stringify(counts)}`),
);

async function play(seed: number, kind: Kind): Promise<Verdict> {
  if (kind === 'accounts')
    return new Accounts(mesh, await mesh.project(ACCOUNTED), new Dice(seed)).play(
      STEPS_OF_ACCOUNTS,
    );
  const project = await mesh.project(BUILT);
  const draw = new Draw(project, seed, kind);
  if (kind === 'in a row') return new InARow(mesh, project, draw).play(STEPS_IN_A_ROW);
  return new Overlapping(mesh, project, draw).play(STEPS);
}

it.for(SEEDS.map((seed) => [seed, KINDS[seed % KINDS.length] ?? 'mixed'] as const))(
  'MESHWORK_SEED=%i, %s: no content is lost, no product is stale or foreign, and every difference has a name',
  async ([seed, kind], { skip }) => {
    skip(lacks(...NEEDS[kind]));
    // What is registered first runs last: after the project has been checked and closed.
    onTestFinished(() => removeAllTrees(mesh, NODES));
    const { wrong, allowed } = await play(seed, kind);
    // Vitest shows the message at once, and the list only when all sequences have run.
    expect(wrong, wrong.join('; ')).toEqual([]);
    for (const what of new Set(allowed.length === 0 ? ['none'] : allowed))
      counts[what] = (counts[what] ?? 0) + 1;
  },
);
