import { describe, expect, test } from 'vitest';
import type { JobId } from '../../src/util/ids.ts';
import type { PlacementRequest } from '../../src/commands/rules/placement-request.ts';
import { seededRandom } from '../../src/util/random.ts';
import { JobWorld } from './job-world.ts';
import { SchedulingSimulator } from './scheduling-simulator.ts';
import { shareOfSeeds } from './seeds.ts';
import { thorough } from '../fixtures/soak.ts';

const HEAVY: PlacementRequest = {
  jobClass: 'heavy',
  classReason: 'make',
  target: { kind: 'any' },
  requires: { os: null, arch: null, capabilities: [], cpus: null, memory_bytes: null },
  tools: ['make'],
  toolsHere: ['make'],
  pins: {},
};

/** When the last of these ended. */
function lastMs(simulator: SchedulingSimulator, jobs: readonly JobId[]): number {
  return Math.max(
    ...jobs.map((job) => simulator.outcomes.get(job)?.atMs ?? Number.POSITIVE_INFINITY),
  );
}

function expectIdle(simulator: SchedulingSimulator, seed: number): void {
  expect(simulator.violations, `seed ${seed}`).toEqual([]);
  expect(simulator.unfinished, `seed ${seed}`).toBe(0);
  for (const node of simulator.nodes) {
    if (node.up)
      expect(node.executor.slotsFree, `seed ${seed}: node ${node.index}`).toBe(node.setup.slots);
  }
}

describe.runIf(thorough)('three origins, 100 one-second jobs from each at once', () => {
  test.each(shareOfSeeds(0.1))(
    'of three origins, none finishes more than a fifth later than another (seed %i)',
    (seed) => {
      const simulator = new SchedulingSimulator({
        seed,
        nodes: Array.from({ length: 3 }, () => ({ slots: 4 })),
      });
      simulator.run(100);
      const jobs = [0, 1, 2].map((origin) =>
        Array.from({ length: 100 }, () => simulator.submit(origin, 1000, HEAVY)),
      );
      simulator.run(600_000, () => simulator.unfinished === 0);
      const ends = jobs.map((own) => lastMs(simulator, own) - 100);
      const context = `seed ${seed}: ${ends.map(Math.round).join(', ')} ms`;
      expect(Math.max(...ends), context).toBeLessThanOrEqual(Math.min(...ends) * 1.2);
      expect(Math.max(...ends), `${context}: 300 s of work on 12 slots`).toBeLessThan(25_000 * 1.3);
      simulator.run(simulator.nowMs + 30_000);
      expectIdle(simulator, seed);
    },
  );

  test.each(shareOfSeeds(0.1))(
    'nothing leaks, and the others finish, if one of three origins dies midway (seed %i)',
    (seed) => {
      const simulator = new SchedulingSimulator({
        seed,
        nodes: Array.from({ length: 3 }, () => ({ slots: 4 })),
      });
      simulator.run(100);
      for (const origin of [0, 1, 2])
        for (let i = 0; i < 100; i++) simulator.submit(origin, 1000, HEAVY);
      simulator.run(10_000);
      simulator.crash(2);
      simulator.run(600_000, () => simulator.unfinished === 0);
      simulator.run(simulator.nowMs + 90_000);
      expectIdle(simulator, seed);
    },
  );
});

describe.runIf(thorough)(
  'three submitters at one origin, 100 one-second jobs from each at once',
  () => {
    const SUBMITTERS = ['one', 'two', 'three'] as const;
    const submitAll = (world: JobWorld): JobId[][] =>
      SUBMITTERS.map((submitter) =>
        Array.from({ length: 100 }, () => {
          const job = world.submit(0, {
            durationMs: 1000,
            durable: false,
            retries: 0,
            cpus: null,
            submitter,
          });
          if (job === null) throw new Error('no daemon');
          return job;
        }),
      );
    const makeWorld = (seed: number): JobWorld => {
      const world = new JobWorld({ seed, nodes: [0, 1, 2].map(() => ({ slots: 4, cores: 4 })) });
      world.clock.run(5000);
      return world;
    };

    test.each(shareOfSeeds(0.1))(
      'of three submitters, none finishes more than a fifth later than another (seed %i)',
      (seed) => {
        const world = makeWorld(seed);
        const jobs = submitAll(world);
        const ends = jobs.map(() => 0);
        world.clock.run(600_000, () => {
          for (const [index, own] of jobs.entries()) {
            if (ends[index] === 0 && own.every((job) => world.ledger.outcomes.has(job))) {
              ends[index] = world.clock.nowMs - 5000;
            }
          }
          return !ends.includes(0);
        });
        const context = `seed ${seed}: ${ends.map(Math.round).join(', ')} ms`;
        expect(Math.max(...ends), context).toBeLessThanOrEqual(Math.min(...ends) * 1.2);
        expect(Math.max(...ends), `${context}: 300 s of work on 12 slots`).toBeLessThan(
          25_000 * 1.3,
        );
        world.clock.run(world.clock.nowMs + 30_000);
        expect([...world.ledger.violations, ...world.leaks()], context).toEqual([]);
      },
    );

    test.each(shareOfSeeds(0.1))(
      'nothing leaks, and the others finish, if one of three submitters dies midway (seed %i)',
      (seed) => {
        const world = makeWorld(seed);
        const [first = [], dying = [], third = []] = submitAll(world);
        world.clock.run(15_000);
        for (const job of dying) world.clientGoes(job);
        world.clock.run(16_000);
        const alive = new Set(world.ledger.alive.map(({ job }) => job));
        world.clock.run(60_000);
        expect(
          dying.filter((job) => world.ledger.executionsOf(job).some(({ endMs }) => endMs === null)),
        ).toEqual([]);
        expect(alive.size, `seed ${seed}: its slots went to the others`).toBeGreaterThan(8);
        for (const job of [...first, ...third]) {
          const told = { kind: 'ended', outcome: { kind: 'exited' } };
          expect(world.ledger.outcomes.get(job), `seed ${seed}: ${job}`).toMatchObject(told);
        }
        expect([...world.ledger.violations, ...world.leaks()], `seed ${seed}`).toEqual([]);
      },
    );
  },
);

describe('a session with ten commands in the queue', () => {
  test.each(shareOfSeeds(0.1))(
    'a session with ten commands in the queue lets one command of another session be next (seed %i)',
    (seed) => {
      const world = new JobWorld({ seed, nodes: [{ slots: 1, cores: 4 }] });
      world.clock.run(5000);
      const submit = (submitter: string): JobId | null =>
        world.submit(0, { durationMs: 1000, durable: false, retries: 0, cpus: null, submitter });
      // One runs, and ten wait.
      for (let command = 0; command < 11; command++) submit('claude:one');
      world.clock.run(world.clock.nowMs + 300);
      const other = submit('claude:two');
      world.clock.run(world.clock.nowMs + 60_000, () => world.ledger.outcomes.size === 12);
      const order = world.ledger.executions.map(({ job }) => job);
      expect(order, `seed ${seed}`).toHaveLength(12);
      expect(order[1], `seed ${seed}`).toBe(other);
      expect(world.ledger.violations).toEqual([]);
    },
  );
});

describe('a batch on three nodes of which one is secretly five times slower', () => {
  test.each(shareOfSeeds(0.2))(
    'the time of a batch with one secretly slow node is at most 1.8 times its lower bound, and 0.7 times that of round-robin (seed %i)',
    (seed) => {
      const slots = 2;
      const speeds = [1, 1, 0.2];
      const random = seededRandom(seed);
      const durations = Array.from({ length: 60 }, () => 500 + random.next() * 1500);
      const simulator = new SchedulingSimulator({
        seed,
        nodes: speeds.map((speed) => ({ slots, speed })),
      });
      simulator.run(100);
      const jobs = durations.map((durationMs) => simulator.submit(0, durationMs, HEAVY));
      simulator.run(600_000, () => simulator.unfinished === 0);
      const makespanMs = lastMs(simulator, jobs) - 100;
      const workMs = durations.reduce((sum, ms) => sum + ms, 0);
      const capacity = speeds.reduce((sum, speed) => sum + speed * slots, 0);
      const boundMs = Math.max(workMs / capacity, Math.max(...durations));
      const context = `seed ${seed}: makespan ${Math.round(makespanMs)} ms, bound ${Math.round(boundMs)} ms`;
      expect(makespanMs, context).toBeLessThanOrEqual(1.8 * boundMs);
      expect(makespanMs, context).toBeLessThanOrEqual(0.7 * roundRobinMs(durations, speeds, slots));
      expect([...simulator.runs.values()], context).toEqual(durations.map(() => 1));
      expectIdle(simulator, seed);
    },
  );
});

/** Job i to node i mod n, there in order on the first slot that is free. */
function roundRobinMs(
  durations: readonly number[],
  speeds: readonly number[],
  slots: number,
): number {
  const ends = speeds.map((speed, node) => {
    const free = Array.from({ length: slots }, () => 0);
    for (const durationMs of durations.filter((_, index) => index % speeds.length === node)) {
      const next = free.indexOf(Math.min(...free));
      free[next] = (free[next] ?? 0) + durationMs / speed;
    }
    return Math.max(...free);
  });
  return Math.max(...ends);
}
