import { describe, expect, it } from 'vitest';
import { groupIdOf } from '../../src/protocol/jobs/groups.ts';
import { pick, type Random, seededRandom } from '../../src/util/random.ts';
import { KIB } from '../../src/util/units.ts';
import { Batch } from '../../src/client/batch/batch.ts';
import type { Halt } from '../../src/client/batch/halt.ts';
import type { BatchApi, JobOutput } from '../../src/client/batch/batch-job.ts';
import { NO_IO } from '../../src/client/job-session.ts';
import { lineSpec } from '../fixtures/plain-spec.ts';
import { sharedRun } from '../fixtures/shared-run.ts';
import { BatchLedger, HOME, type Item, type ItemKind, lineOf } from './batch-ledger.ts';
import { BatchWorld, type BatchWorldSetup } from './batch-world.ts';
import { failureOf, shareOfSeeds, simulationSeeds } from './seeds.ts';
import { VirtualClock } from './virtual-clock.ts';
import { runWithPromises, withVirtualTimers } from './virtual-timers.ts';
import { thorough } from '../fixtures/soak.ts';

/** With fewer seeds than these, not everything happens. */
const SEEDS_USUAL = 12;
const BEGIN_MS = 400;
const END_MS_MAX = 300_000;
/** Nodes may take so long to notice a fault and to meet again. */
const AFTERMATH_MS = 4000;
const ODD_KINDS = ['slow', 'slow', 'failing', 'failing', 'unstartable', 'leaving'] as const;
const FAULTS = ['cut', 'daemon', 'daemon at home', 'runner'] as const;

type Mishap = (typeof FAULTS)[number] | 'cancel one' | 'cancel all';

interface Plot {
  readonly mishaps: readonly Mishap[];
  readonly halt: Halt | null;
  /** These are drawn by the seed, unless they are given. */
  readonly setup?: BatchWorldSetup;
  readonly width?: number;
  /** The batch is a `map`, which outwaits the absences of its nodes. */
  readonly isMap?: true;
}

interface Stage {
  readonly clock: VirtualClock;
  readonly random: Random;
  readonly ledger: BatchLedger;
  readonly world: BatchWorld;
  readonly setup: BatchWorldSetup;
}

const below = (random: Random, end: number): number => Math.floor(random.next() * end);
const oneOf = <T>(random: Random, choices: readonly [T, ...T[]]): T =>
  pick(random, choices) ?? choices[0];
const someFaults = (random: Random): Mishap[] =>
  Array.from({ length: 1 + below(random, 3) }, () => oneOf(random, FAULTS));

function setupOf(random: Random): BatchWorldSetup {
  const nodes = Array.from({ length: 2 + below(random, 2) }, () => ({
    slots: 1 + below(random, 2),
    cores: 4,
    takesGroups: random.next() < 0.85,
  }));
  return { nodes, lostShare: oneOf(random, [0, 0.5]), hasRounds: random.next() < 0.5 };
}

/**
 * Most items are short. One writes much and, if two may run at once, two neighbours wait for each
 * other.
 */
function itemsOf(random: Random, width: number): Item[] {
  const length = 50 + below(random, 50);
  const wordy = below(random, 2 * length);
  const meeting = width > 1 ? below(random, length - 1) : -2;
  const partners = new Map([
    [meeting, meeting + 1],
    [meeting + 1, meeting],
  ]);
  return Array.from({ length }, (_, index) => {
    const partner = partners.get(index) ?? null;
    const usual: ItemKind = random.next() < 0.08 ? oneOf(random, ODD_KINDS) : 'short';
    const kindAlone = index === wordy ? 'wordy' : usual;
    const kind = partner === null ? kindAlone : 'meeting';
    const durationMs = kind === 'slow' ? 200 + below(random, 1500) : 1 + below(random, 20);
    const bytes = [
      kind === 'wordy' ? 1100 * KIB : 10 * below(random, 4),
      7 * below(random, 2),
    ] as const;
    return {
      index,
      kind,
      durationMs,
      exitCode: kind === 'failing' ? 1 + below(random, 100) : 0,
      bytes,
      partner,
    };
  });
}

function batchOf(
  { world, ledger }: Stage,
  items: Item[],
  width: number,
  { halt, isMap }: Plot,
  onEnd: () => void,
) {
  const api: BatchApi = {
    call: (method, params) => world.api.call(method, params),
    get closed() {
      return world.api.closed;
    },
    submit: (spec, io = NO_IO) => {
      const sent = ledger.onSubmitted(spec);
      const onEvent: typeof io.onEvent = (event) => {
        if (event.kind === 'accepted') sent.id = event.job;
        io.onEvent?.(event);
      };
      return world.api.submit(spec, { ...io, onEvent });
    },
  };
  // A job asks for its output first, and at once for its spec.
  let owner: { item?: Item } = {};
  return new Batch<Item, JobOutput>(api, {
    items,
    width,
    halt,
    cwd: '/work',
    groups: true,
    outputOf: () => {
      const own: typeof owner = (owner = {});
      const to = (at: 0 | 1) => (bytes: Uint8Array) =>
        own.item && ledger.onOutput(own.item, at, bytes);
      return { onStdout: to(0), onStderr: to(1) };
    },
    specOf: (item) => lineSpec(lineOf((owner.item = item)), { cwd: '/work', of_map: isMap }),
    onHalt: () => {
      ledger.isStopped = true;
      ledger.seen.add('halt');
    },
    onEnd: ({ item }, run) => {
      ledger.onResult(item, run);
      onEnd();
    },
    print: async ({ ended }) => void (await ended),
  });
}

function strike(
  { clock, random, ledger, world, setup }: Stage,
  mishap: Mishap,
  stop: () => void,
): void {
  if (mishap === 'cancel all') {
    ledger.isStopped = true;
    return stop();
  }
  if (mishap === 'cancel one') {
    // Until an item has proved slow, only its group has an id that the daemon knows.
    const id = pick(random, ledger.runningIds);
    if (id !== undefined && (world.cancel(id) || world.cancel(groupIdOf(id))))
      ledger.cancelled.add(id).add(groupIdOf(id));
    return;
  }
  const busy =
    pick(
      random,
      ledger.runningIds.flatMap((id) => ledger.nodes.get(groupIdOf(id)) ?? []),
    ) ?? HOME;
  const peer = busy === HOME ? 1 + below(random, setup.nodes.length - 1) : busy;
  let node = peer;
  if (mishap === 'daemon at home') node = HOME;
  else if (mishap === 'runner') node = busy;
  const lastsMs = random.next() * oneOf(random, node === HOME ? [100, 3000] : [100, 3000, 90_000]);
  ledger.faults.push({ node, fromMs: clock.nowMs, untilMs: clock.nowMs + lastsMs + AFTERMATH_MS });
  if (mishap === 'runner') return world.killRunner(node);
  if (mishap === 'cut') world.cut(node);
  else world.killDaemon(node);
  clock.after(lastsMs, () => (mishap === 'cut' ? world.heal(node) : world.start(node)));
}

/**
 * Plays one batch to its end. Each mishap comes soon after a certain number of results, so that it
 * hits work.
 */
async function play(clock: VirtualClock, random: Random, plot: Plot): Promise<BatchLedger> {
  const { mishaps, setup = setupOf(random), width = oneOf(random, [1, 2, 4, 16]) } = plot;
  const items = itemsOf(random, width);
  const ledger = new BatchLedger(items, width, () => clock.nowMs);
  const world = new BatchWorld(clock, random, ledger, setup);
  const stage = { clock, random, ledger, world, setup };
  const due = mishaps.map((mishap) => ({ mishap, after: 4 + below(random, items.length / 2) }));
  let results = 0;
  const batch = batchOf(stage, items, width, plot, () => {
    results += 1;
    for (const { mishap } of due.filter(({ after }) => after === results))
      clock.after(random.next() * oneOf(random, [30, 300]), () =>
        strike(stage, mishap, () => batch.stop()),
      );
  });
  await runWithPromises(clock, BEGIN_MS, () => false);
  let hasEnded = false;
  const ended = batch.run().finally(() => (hasEnded = true));
  await runWithPromises(clock, END_MS_MAX, () => hasEnded && world.isIdle);
  if (hasEnded) await ended;
  if (!hasEnded || !world.isIdle)
    ledger.violations.push(hasEnded ? 'jobs are left' : 'the batch does not end');
  ledger.checkEnd(setup.nodes.map(({ slots }) => slots));
  if (plot.isMap && ledger.seen.has('refused after a fault'))
    ledger.violations.push('an item of a map was refused for an outage');
  return ledger;
}

/**
 * Plays a batch for each seed, and fails if one does not end or breaks a rule of `BatchLedger`.
 * @returns what has happened with the fixed seeds
 */
async function playSeeds(
  plotOf: (random: Random, seed: number) => Plot,
  share = 0.5,
): Promise<ReadonlySet<string>> {
  const seen = new Set<string>();
  const seeds = shareOfSeeds(share);
  for (const [at, seed] of seeds.entries()) {
    const clock = new VirtualClock();
    const random = seededRandom(seed);
    try {
      const ledger = await withVirtualTimers(clock, () =>
        play(clock, random, plotOf(random, seed)),
      );
      if (ledger.violations.length > 0) throw new Error(ledger.violations.slice(0, 5).join('\n'));
      if (at < seeds.length / 2) for (const what of ledger.seen) seen.add(what);
    } catch (error) {
      throw failureOf(seed, error);
    }
  }
  return seen;
}

const RUNS = {
  calm: sharedRun(() => playSeeds(() => ({ mishaps: [], halt: null }))),
  oneSlotForGroups: sharedRun(() => {
    const nodes = [true, false].map((takesGroups) => ({ slots: 1, cores: 4, takesGroups }));
    const setup = { nodes, lostShare: 0, hasRounds: false };
    return playSeeds(() => ({ mishaps: [], halt: null, width: 2, setup }), 0.25);
  }),
  stopped: sharedRun(() =>
    playSeeds((_random, seed) => {
      const how = (['cancel all', 'now', 'soon', 'cancel one'] as const)[seed % 4] ?? 'now';
      if (how === 'now' || how === 'soon')
        return { mishaps: [], halt: { when: how, failures: 1, unit: 'jobs' } };
      return { mishaps: [how, 'cancel one'], halt: null };
    }),
  ),
  withFaults: sharedRun(() =>
    playSeeds((random, seed) => ({
      mishaps: [FAULTS[seed % FAULTS.length] ?? 'cut', ...someFaults(random)],
      halt: null,
    })),
  ),
  mapOnOneNode: sharedRun(() => {
    const nodes = [0, 2].map((slots) => ({ slots, cores: 4, takesGroups: true }));
    const setup = { nodes, lostShare: 0, hasRounds: true };
    return playSeeds((random) => ({
      mishaps: ['cut', 'daemon', oneOf(random, ['cut', 'daemon'])],
      halt: null,
      setup,
      isMap: true,
    }));
  }),
  cancelledAmidFaults: sharedRun(() =>
    playSeeds((random) => ({
      mishaps: ['runner', ...someFaults(random), oneOf(random, ['cancel one', 'cancel all'])],
      halt: oneOf<Halt | null>(random, [null, { when: 'soon', failures: 3, unit: 'jobs' }]),
    })),
  ),
};

describe('a batch with groups', () => {
  it.runIf(thorough)(
    'a batch with groups runs every item once, with its own result and output',
    () => RUNS.calm(),
  );

  it.runIf(thorough)(
    'a batch ends although two items wait for each other, and only one of its two slots takes groups',
    () => RUNS.oneSlotForGroups(),
  );

  it.runIf(thorough)('a batch with groups gives no wrong result if it halts or is cancelled', () =>
    RUNS.stopped(),
  );

  it.runIf(thorough)(
    'a batch with groups lives through cut links and killed daemons and runners',
    () => RUNS.withFaults(),
  );

  it.runIf(thorough)('no item of a map is refused because its only node is away for a while', () =>
    RUNS.mapOnOneNode(),
  );

  it('a batch with groups gives no wrong result if it is cancelled in the midst of faults', () =>
    RUNS.cancelledAmidFaults());

  it.skipIf(!thorough || simulationSeeds().length < SEEDS_USUAL)(
    'the simulated batches have met the situations that they are meant to test',
    async () => {
      const seen = new Set<string>();
      for (const run of Object.values(RUNS)) for (const what of await run()) seen.add(what);

      const inGroups = [
        'slow item',
        'failing item',
        'wordy item',
        'meeting item',
        'cancelled',
        'unknown',
      ];
      const others = ['given back', 'last item goes on', 'lost message', 'halt'];
      const wanted = [...inGroups.map((what) => `${what} in a group`), ...others];
      expect(wanted.filter((what) => !seen.has(what))).toEqual([]);
    },
  );
});
