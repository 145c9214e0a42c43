// That no two jobs hold a lock at once, whatever fails, is rule L8 of the ledger, which
// job-survival.test.ts tries.
import { expect, test } from 'vitest';
import { assert } from '../../src/util/assert.ts';
import type { JobId } from '../../src/util/ids.ts';
import { firstOf } from '../fixtures/short-run.ts';
import { type JobSetup, JobWorld } from './job-world.ts';
import { shareOfSeeds } from './seeds.ts';
import { thorough } from '../fixtures/soak.ts';

const SEEDS = shareOfSeeds(0.03);
const PLAIN: JobSetup = { durationMs: 1000, durable: true, retries: 0, cpus: null };
const LOCKED: JobSetup = { ...PLAIN, locks: ['db'] };
const LONG_MS = 600_000;

/** A node for each number of slots. Jobs are submitted at the first, unless they name an origin. */
function worldOf({ seed, slots }: { seed: number; slots: readonly number[] }) {
  const world = new JobWorld({ seed, nodes: slots.map((count) => ({ slots: count, cores: 4 })) });
  const pass = (ms: number): void => void world.clock.run(world.clock.nowMs + ms);
  pass(5000);
  return {
    world,
    pass,
    on: (index: number): JobSetup['target'] & object => ({
      kind: 'node',
      node: world.machine(index).id,
    }),
    submit: (setup: JobSetup, { origin = 0 }: { origin?: number } = {}): JobId => {
      const job = world.submit(origin, setup);
      assert(job !== null, 'no daemon runs');
      // A job joins the queue once it is prepared, which takes a random moment.
      pass(20);
      return job;
    },
    hasRun: (job: JobId): boolean => world.ledger.executionsOf(job).length > 0,
    /** No rule was broken, and every job has ended: so there was no deadlock. */
    expectSound: (): void => expect([...world.ledger.violations, ...world.leaks()]).toEqual([]),
  };
}

/** Forty jobs want one lock on a node with two slots. Two further jobs come after them. */
function queueForLock(seed: number) {
  const scene = worldOf({ seed, slots: [2] });
  const locked = Array.from({ length: 40 }, () => scene.submit(LOCKED));
  scene.pass(300);
  const withoutLock = scene.submit({ ...PLAIN, durationMs: 10 });
  const withOtherLock = scene.submit({ ...PLAIN, locks: ['gpu'] });
  scene.pass(300);
  return { ...scene, locked, withoutLock, withOtherLock };
}

test.each(SEEDS)('jobs that wait for a lock hold up no other job (seed %i)', (seed) => {
  const { hasRun, withoutLock, withOtherLock } = queueForLock(seed);
  expect(hasRun(withoutLock)).toBe(true);
  expect(hasRun(withOtherLock)).toBe(true);
});

test.each(SEEDS)('jobs that wait for a lock get it in their order (seed %i)', (seed) => {
  const { world, pass, expectSound, locked } = queueForLock(seed);
  pass(44_000);
  expectSound();
  const started = world.ledger.executions.map(({ job }) => job);
  expect(started.filter((job) => locked.includes(job))).toEqual(locked);
});

/** Three long jobs want one lock, and there are two nodes. */
function threeJobsForTwoNodes(seed: number) {
  const { world, pass, submit } = worldOf({ seed, slots: [4, 4] });
  const long = { ...LOCKED, durationMs: LONG_MS };
  const holders = [submit(long), submit(long)];
  const waiter = submit(long);
  pass(5000);
  return { world, pass, holders, waiter };
}
const SEEDS_FOR_TWO_NODES = [...SEEDS, 295_368_116];

test.each(SEEDS_FOR_TWO_NODES)('a job goes to a node whose lock is free (seed %i)', (seed) => {
  const { world } = threeJobsForTwoNodes(seed);
  expect(world.ledger.alive.map(({ node }) => node).toSorted()).toEqual([0, 1]);
});

test.each(SEEDS_FOR_TWO_NODES)(
  'a job whose lock is taken on every node names the jobs that hold it (seed %i)',
  (seed) => {
    const { world, pass, holders, waiter } = threeJobsForTwoNodes(seed);
    const view = () => world.machine(0).daemon?.origin.machine.statusOf(waiter, world.clock.nowMs);
    // A waiting job asks the nodes again about once a second.
    for (let steps = 0; steps < 50 && view()?.state === 'reserving'; steps++) pass(10);
    for (const holder of holders)
      expect(view()?.detail).toContain(`has given the lock db to job ${holder}`);
  },
);

test.each(SEEDS)(
  "another origin gets its turn at a lock among a node's own jobs (seed %i)",
  (seed) => {
    const { pass, submit, hasRun } = worldOf({ seed, slots: [4, 0] });
    for (let count = 0; count < 30; count++) submit(LOCKED);
    pass(500);
    const other = submit(LOCKED, { origin: 1 });
    pass(5000);
    expect(hasRun(other)).toBe(true);
  },
);

const ENDS: Readonly<Record<string, (world: JobWorld, holder: JobId) => void>> = {
  'is cancelled': (world, holder) => world.cancel(holder),
  'loses its client': (world, holder) => world.clientGoes(holder),
  'loses its origin': (world) => world.powerOff(1),
  'loses its runner': (world) => world.killRunner(0),
};

test.runIf(thorough).each(Object.entries(ENDS))(
  'a lock holds, also over a restart, until its job %s',
  (_, end) => {
    const { world, pass, submit, hasRun } = worldOf({ seed: 1, slots: [4, 0] });
    const holder = submit({ ...LOCKED, durable: false, durationMs: LONG_MS }, { origin: 1 });
    pass(1000);
    const waiter = submit(LOCKED);
    pass(1000);
    world.killDaemon(0);
    world.start(0);
    pass(20_000);
    expect(world.ledger.alive.map(({ job }) => job)).toEqual([holder]);
    expect(hasRun(waiter)).toBe(false);
    end(world, holder);
    world.clock.run(world.clock.nowMs + LONG_MS / 2, () => hasRun(waiter));
    expect(hasRun(waiter)).toBe(true);
    expect(world.ledger.violations).toEqual([]);
  },
);

test.each(SEEDS)(
  'a nested job shares the lock, behind many that wait and by way of another node (seed %i)',
  (seed) => {
    const { pass, submit, on, expectSound } = worldOf({ seed, slots: [3, 1] });
    const here = { ...LOCKED, target: on(0) };
    submit({ ...here, child: { ...here, child: { ...PLAIN, target: on(1), child: here } } });
    for (let count = 0; count < 40; count++) submit({ ...here, durationMs: 10 });
    pass(60_000);
    expectSound();
  },
);

test.each(SEEDS)(
  "a nested job borrows its parent's slot if the free one is behind a lock (seed %i)",
  (seed) => {
    const { world, pass, submit, on } = worldOf({ seed, slots: [1, 4] });
    submit({ ...LOCKED, target: on(1), durationMs: LONG_MS });
    const parent = submit({ ...LOCKED, target: on(0), child: LOCKED });
    submit({ ...PLAIN, target: on(0) });
    pass(20_000);
    expect(world.ledger.outcomes.get(parent)?.kind).toBe('ended');
  },
);

const withLocks = (...locks: string[]): JobSetup => ({ ...PLAIN, locks });

/** How jobs with one lock come: from which origin, and whether another job submits them. */
const STREAMS: readonly {
  readonly which: string;
  readonly origin: number;
  readonly wrapped: (setup: JobSetup) => JobSetup;
}[] = [
  { which: 'of its own origin', origin: 0, wrapped: (setup) => setup },
  { which: 'of another origin', origin: 1, wrapped: (setup) => setup },
  { which: 'that are nested', origin: 0, wrapped: (setup) => ({ ...PLAIN, child: setup }) },
  {
    which: 'that are nested and run longer than the 10 s that such jobs yield at least',
    origin: 0,
    wrapped: (setup) => ({ ...PLAIN, child: { ...setup, durationMs: 45_000 } }),
  },
];

for (const { which, origin, wrapped } of firstOf(STREAMS, 3)) {
  test.each(SEEDS)(
    `jobs ${which}, with one lock each, do not pass a job with two locks for ever (seed %i)`,
    (seed) => {
      const { world, pass, submit, hasRun } = worldOf({ seed, slots: [8, 0] });
      const open = new Map<string, JobId[]>();
      /** Two jobs want each lock at any time, so no lock is ever free unless it is kept. */
      const refill = (name: string): void => {
        const jobs = (open.get(name) ?? []).filter((job) => !world.ledger.outcomes.has(job));
        while (jobs.length < 2)
          jobs.push(submit(wrapped({ ...withLocks(name), durationMs: 3000 }), { origin }));
        open.set(name, jobs);
      };
      refill('a');
      pass(1500);
      refill('b');
      pass(500);
      const both = submit(withLocks('a', 'b'));
      for (let turn = 0; turn < 2000 && !hasRun(both); turn++) {
        for (const name of ['a', 'b']) refill(name);
        pass(300);
      }
      expect(hasRun(both)).toBe(true);
      expect(world.ledger.violations).toEqual([]);
    },
  );
}

test.each(SEEDS)(
  'a free lock is kept for a job that waits, until that job is cancelled (seed %i)',
  (seed) => {
    const { world, pass, submit, hasRun } = worldOf({ seed, slots: [4, 0] });
    submit({ ...withLocks('b'), durationMs: LONG_MS });
    const both = submit(withLocks('a', 'b'), { origin: 1 });
    pass(500);
    const later = submit(withLocks('a'));
    pass(60_000);
    const view = world.machine(0).daemon?.origin.machine.statusOf(later, world.clock.nowMs);
    expect(view?.detail).toContain(`keeps the lock a for job ${both}`);
    world.cancel(both);
    pass(5000);
    expect(hasRun(later)).toBe(true);
  },
);

test.each(SEEDS)(
  "a nested job passes the jobs that wait for its parent's lock, and those behind them (seed %i)",
  (seed) => {
    const { pass, submit, on, hasRun, world, expectSound } = worldOf({ seed, slots: [4, 1] });
    const here = (...locks: string[]): JobSetup => ({ ...withLocks(...locks), target: on(0) });
    // The child in the middle waits for the slot of the other node, so the queue has formed when
    // the last one asks.
    submit({ ...PLAIN, target: on(1), durationMs: 2000 });
    const parent = submit({ ...here('a'), child: { ...PLAIN, target: on(1), child: here('c') } });
    const waitsForParent = submit(here('a', 'b'));
    const waitsBehindIt = submit(here('b', 'c'));
    pass(8000);
    expect(world.ledger.outcomes.get(parent)?.kind).toBe('ended');
    pass(10_000);
    expect(hasRun(waitsForParent)).toBe(true);
    expect(hasRun(waitsBehindIt)).toBe(true);
    expectSound();
  },
);

test.each(SEEDS)(
  'the order of waiting makes no deadlock by way of another node (seed %i)',
  (seed) => {
    const { pass, submit, on, hasRun, expectSound } = worldOf({ seed, slots: [4, 4, 1] });
    const at = (node: number, ...locks: string[]): JobSetup => ({
      ...withLocks(...locks),
      target: on(node),
    });
    submit({ ...PLAIN, target: on(2), durationMs: 2000 });
    // The holder of x needs a, which is kept for `both`. That waits for the holder of b, which
    // needs x.
    submit({ ...at(1, 'x'), child: { ...PLAIN, target: on(2), child: at(0, 'a') } });
    pass(200);
    submit({ ...at(0, 'b'), child: at(1, 'x') });
    const both = submit(at(0, 'a', 'b'));
    pass(40_000);
    expect(hasRun(both)).toBe(true);
    expectSound();
  },
);
