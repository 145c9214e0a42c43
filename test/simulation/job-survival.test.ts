import { describe, expect, test } from 'vitest';
import type { JobId } from '../../src/util/ids.ts';
import { JobWorld, type JobSetup } from './job-world.ts';
import { shareOfSeeds } from './seeds.ts';
import { thorough } from '../fixtures/soak.ts';

const FAULTS_END_MS = 60_000;
/** Grace times, kills and redials after the last fault. */
const QUIET_MS = 300_000;

/** Starts what is down and plugs in every cable. */
function repair(world: JobWorld): void {
  for (const { index: a } of world.machines) {
    world.start(a);
    for (const { index: b } of world.machines) if (a < b) world.heal(a, b);
  }
}

function expectSound(world: JobWorld, seed: number): void {
  const context = `seed ${seed}; MESHWORK_SEED=${seed} repeats it`;
  expect(world.ledger.violations, context).toEqual([]);
  expect(world.leaks(), context).toEqual([]);
}

function randomJob(world: JobWorld): JobSetup {
  const { random } = world;
  const locks = [['db'], ['gpu'], ['db', 'gpu']][Math.floor(random.next() * 12)];
  const plain = { durable: false, retries: 0, cpus: null, locks };
  const job: JobSetup = {
    locks,
    durationMs: random.next() < 0.1 ? 20_000 + random.next() * 40_000 : random.next() * 6000,
    durable: random.next() < 0.5,
    retries: random.next() < 0.3 ? 1 + Math.floor(random.next() * 2) : 0,
    cpus: random.next() < 0.3 ? 1 + Math.floor(random.next() * 2) : null,
    files: random.next() < 0.5,
    isShell: random.next() < 0.2,
    submitter: `shell-${Math.floor(random.next() * 3)}`,
    ...(random.next() < 0.1 ? { child: { durationMs: random.next() * 3000, ...plain } } : {}),
  };
  const isCheck = job.child === undefined && job.isShell !== true && random.next() < 0.4;
  return isCheck ? { ...job, check: randomCheck(world) } : job;
}

/** One of a few checks. Each time it fails on other machines, as if the project had been edited. */
function randomCheck({ random, machines }: JobWorld): JobSetup['check'] {
  return {
    name: `check-${Math.floor(random.next() * 6)}`,
    failsOn: machines.flatMap(({ index }) => (random.next() < 0.5 ? [index] : [])),
  };
}

describe('second tries', () => {
  test.each(shareOfSeeds(0.2))(
    'through cuts and restarts, a failure elsewhere counts only on a node that has passed the check (seed %i)',
    (seed) => {
      const world = new JobWorld({ seed, nodes: [1, 3, 3].map((slots) => ({ slots, cores: 4 })) });
      const { random, clock, ledger } = world;
      const anyTime = (): number => 1000 + random.next() * FAULTS_END_MS;
      for (let count = 0; count < 40; count++) {
        const job = { durationMs: random.next() * 4000, durable: true, retries: 0, cpus: null };
        const files = random.next() < 0.5;
        clock.at(anyTime(), () => world.submit(0, { ...job, files, check: randomCheck(world) }));
      }
      for (const node of [0, 0, 0, 1, 2]) {
        clock.at(anyTime(), () => {
          world.killDaemon(node);
          clock.after(500 + random.next() * 3000, () => world.start(node));
        });
      }
      for (const node of [1, 2]) {
        clock.at(anyTime(), () => {
          world.cut(0, node);
          clock.after(random.next() * 8000, () => world.heal(0, node));
        });
      }

      clock.run(FAULTS_END_MS + QUIET_MS);
      expectSound(world, seed);
      expect(ledger.failuresWithoutPass(), `seed ${seed}`).toEqual([]);
      expect(ledger.executions.length, 'some checks ran twice').toBeGreaterThan(ledger.jobs.size);
    },
  );

  test.runIf(thorough).each(shareOfSeeds(0.2))(
    'checks that left unasked get their verdicts, although their nodes stay away for minutes (seed %i)',
    (seed) => {
      const world = new JobWorld({ seed, nodes: [1, 3, 3].map((slots) => ({ slots, cores: 4 })) });
      const { random, clock, ledger } = world;
      const unasked = { durable: false, retries: 0, cpus: null, target: { kind: 'bash' } } as const;
      for (let count = 0; count < 12; count++) {
        const job = { ...unasked, durationMs: 10_000 + random.next() * 80_000 };
        const files = random.next() < 0.5;
        clock.at(1000 + count, () => world.submit(0, { ...job, files, check: randomCheck(world) }));
      }
      for (const node of [1, 2]) {
        clock.at(5000 + random.next() * 4000, () => {
          world.cut(0, node);
          clock.after(70_000 + random.next() * 100_000, () => world.heal(0, node));
        });
      }

      clock.run(6 * QUIET_MS);
      expectSound(world, seed);
      const ends = [...ledger.outcomes.values()].map((told) =>
        told.kind === 'ended' && !told.late ? told.outcome.kind : 'no verdict',
      );
      expect(new Set(ends), `seed ${seed}`).toEqual(new Set(['exited']));
    },
  );
});

describe.runIf(thorough)('crashes, cuts and restarts with real journals', () => {
  test.each(shareOfSeeds(0.4))(
    'no rule of the ledger is broken through crashes, cuts and restarts (seed %i)',
    (seed) => {
      const world = new JobWorld({
        seed,
        nodes: [0, 1, 2, 3].map(() => ({ slots: 3, cores: 4 })),
        delayMsMax: 5 + (seed % 40),
        slowShare: seed % 2 === 0 ? 0.03 : 0,
      });
      const { random, clock } = world;
      const jobs: JobId[] = [];
      const any = (): number => Math.floor(random.next() * world.machines.length);
      const anyJob = (run: (job: JobId) => void): void => {
        const job = jobs[Math.floor(random.next() * jobs.length)];
        if (job !== undefined) run(job);
      };
      const sometimes = (count: number, run: () => void): void => {
        for (let i = 0; i < count; i++) clock.at(1000 + random.next() * FAULTS_END_MS, run);
      };
      const backSoon = (index: number): void =>
        clock.after(500 + random.next() * 20_000, () => world.start(index));
      sometimes(120, () => {
        const job = world.submit(any(), randomJob(world));
        if (job !== null) jobs.push(job);
      });
      sometimes(10, () => anyJob((job) => world.cancel(job)));
      sometimes(10, () => anyJob((job) => world.clientGoes(job)));
      sometimes(8, () => anyJob((job) => world.detach(job)));
      sometimes(10, () => {
        const a = any();
        const b = any();
        world.cut(a, b);
        clock.after(
          random.next() < 0.2 ? 40_000 + random.next() * 40_000 : random.next() * 8000,
          () => world.heal(a, b),
        );
      });
      sometimes(5, () => {
        const index = any();
        world.killDaemon(index);
        backSoon(index);
      });
      sometimes(2, () => world.killRunner(any()));
      sometimes(2, () => {
        const index = any();
        world.killRunner(index);
        world.killDaemon(index);
        backSoon(index);
      });
      sometimes(1, () => {
        const index = any();
        world.powerOff(index);
        backSoon(index);
      });
      clock.run(FAULTS_END_MS + 25_000);
      repair(world);
      clock.run(clock.nowMs + QUIET_MS);
      expectSound(world, seed);
      expect(world.ledger.executions.length, `seed ${seed}: most of it ran`).toBeGreaterThan(60);
    },
  );
});

describe.runIf(thorough)('faults while files are on their way', () => {
  test.each(shareOfSeeds(0.3))(
    'no rule of the ledger is broken by faults while files are on their way (seed %i)',
    (seed) => {
      const world = new JobWorld({
        seed,
        nodes: [
          { slots: 0, cores: 4 },
          { slots: 3, cores: 4 },
          { slots: 3, cores: 4 },
        ],
        slowShare: seed % 3 === 0 ? 0.03 : 0,
      });
      const { random, clock } = world;
      const hit = { cut: 0, cancelled: 0, 'executor down': 0, 'origin down': 0, 'power off': 0 };
      const backSoon = (index: number): void =>
        clock.after(500 + random.next() * 8000, () => world.start(index));
      const strike = (): void => {
        const { syncing } = world;
        const one = syncing[Math.floor(random.next() * syncing.length)];
        if (one === undefined) return;
        const { job, origin, node } = one;
        const kinds = [
          'cut',
          'cut',
          'cut',
          'cancelled',
          'cancelled',
          'executor down',
          'origin down',
          'power off',
        ] as const;
        const kind = kinds[Math.floor(random.next() * kinds.length)] ?? 'cut';
        hit[kind] += 1;
        if (kind === 'cut') {
          world.cut(origin, node);
          clock.after(random.next() * 5000, () => world.heal(origin, node));
        } else if (kind === 'cancelled') world.cancel(job);
        else {
          const index = kind === 'origin down' ? origin : node;
          if (kind === 'power off') world.powerOff(index);
          else world.killDaemon(index);
          backSoon(index);
        }
      };
      for (let i = 0; i < 80; i++) {
        clock.at(1000 + random.next() * FAULTS_END_MS, () => {
          const origin = random.next() < 0.7 ? 0 : 1;
          world.submit(origin, {
            ...randomJob(world),
            durationMs: random.next() * 2000,
            files: true,
          });
        });
      }
      for (let i = 0; i < 40; i++) clock.at(2000 + random.next() * FAULTS_END_MS, strike);
      clock.run(FAULTS_END_MS + 25_000);
      repair(world);
      clock.run(clock.nowMs + QUIET_MS);
      expectSound(world, seed);
      // It is no empty run; of 80 jobs 35 usually, 13 where both origins lose most of their time.
      expect(world.syncedRuns, `seed ${seed}: files were sent`).toBeGreaterThan(5);
      const faults = Object.values(hit).reduce((sum, count) => sum + count, 0);
      expect(faults, `seed ${seed}: ${JSON.stringify(hit)}`).toBeGreaterThan(8);
    },
  );
});

describe.runIf(thorough)('executors that keep little', () => {
  test.each(shareOfSeeds(0.1))(
    'no job runs twice although executors keep only two ended attempts (seed %i)',
    (seed) => {
      const nodes = [0, 1, 2].map(() => ({ slots: 3, cores: 4 }));
      const world = new JobWorld({ seed, nodes, keptMax: 2 });
      const { random, clock, ledger } = world;
      for (let i = 0; i < 60; i++) {
        clock.at(5000 + random.next() * 30_000, () => {
          world.submit(Math.floor(random.next() * 3), {
            ...randomJob(world),
            durable: true,
            retries: 0,
          });
        });
      }
      for (let i = 0; i < 12; i++) {
        clock.at(6000 + random.next() * 40_000, () => {
          const index = Math.floor(random.next() * 3);
          world.killDaemon(index);
          clock.after(random.next() * 8000, () => world.start(index));
        });
      }
      clock.run(60_000);
      repair(world);
      clock.run(200_000);
      expect(ledger.violations, `seed ${seed}`).toEqual([]);
      expect(world.unfinished, `seed ${seed}`).toEqual([]);
    },
  );
});

describe('journals that are damaged while a daemon is down', () => {
  /**
   * With this seed, a job asks for the lock of an attempt that the journal has lost and that
   * ignores SIGTERM.
   */
  const LOST_LOCK_SEED = 2_061_617_470;

  test.each([LOST_LOCK_SEED, ...shareOfSeeds(0.2)])(
    'after damage to a journal nothing runs twice, and nobody else is harmed (seed %i)',
    (seed) => {
      const world = new JobWorld({ seed, nodes: [0, 1, 2].map(() => ({ slots: 3, cores: 4 })) });
      const { random, clock } = world;
      for (let i = 0; i < 60; i++) {
        clock.at(5000 + random.next() * 30_000, () => {
          world.submit(Math.floor(random.next() * 3), { ...randomJob(world), retries: 0 });
        });
      }
      for (let i = 0; i < 6; i++) {
        clock.at(6000 + random.next() * 30_000, () => {
          const index = Math.floor(random.next() * 3);
          world.killDaemon(index);
          world.damage(
            index,
            random.next() < 0.5 ? 'originFile' : 'executorFile',
            1 + Math.floor(random.next() * 4),
          );
          clock.after(random.next() * 8000, () => world.start(index));
        });
      }
      clock.run(60_000);
      repair(world);
      clock.run(clock.nowMs + QUIET_MS);
      // What the runner has and the journal lost is ended: until it is gone it has no slot.
      const violations = world.ledger.violations.filter(
        (text) => !/node \d (runs|gave)/.test(text),
      );
      expect([...violations, ...world.leaks()], `seed ${seed}`).toEqual([]);
    },
  );
});

describe('an origin that does not come back', () => {
  const GRACE_MS = 60_000;
  /** Until silence is noticed, and TERM, 5 s, KILL. */
  const SLACK_MS = 13_000;

  test.each(
    shareOfSeeds(0.1).flatMap((seed) =>
      ['its power goes', 'the link is cut'].map((how) => ({ seed, how })),
    ),
  )(
    'only its background job outlives the grace time of an origin that stays away because $how (seed $seed)',
    ({ seed, how }) => {
      const world = new JobWorld({
        seed,
        nodes: [
          { slots: 0, cores: 1 },
          { slots: 2, cores: 4 },
        ],
      });
      const { clock, ledger } = world;
      clock.run(5000);
      const plain = { durationMs: 200_000, retries: 0, cpus: null };
      const inForeground = world.submit(0, { ...plain, durable: false });
      const inBackground = world.submit(0, { ...plain, durable: true });
      if (inForeground === null || inBackground === null) throw new Error('no daemon');
      clock.run(10_000);
      expect(ledger.runningAt(1), `seed ${seed}`).toBe(2);
      if (how === 'the link is cut') world.cut(0, 1);
      else world.powerOff(0);
      const [run] = ledger.executionsOf(inForeground);
      clock.run(400_000);
      expect(run?.result?.outcome.kind, `seed ${seed}`).toBe('cancelled');
      const lastedMs = (run?.endMs ?? 0) - 10_000;
      expect(lastedMs, `seed ${seed}`).toBeGreaterThan(GRACE_MS);
      expect(lastedMs, `seed ${seed}`).toBeLessThan(GRACE_MS + SLACK_MS);
      expect(ledger.executionsOf(inBackground)[0]?.result?.outcome.kind, `seed ${seed}`).toBe(
        'exited',
      );
      world.start(0);
      world.heal(0, 1);
      clock.run(500_000);
      expect(ledger.outcomes.get(inBackground), `seed ${seed}`).toMatchObject({
        kind: 'ended',
        outcome: { kind: 'exited' },
      });
      expectSound(world, seed);
    },
  );
});

describe('a background job whose outcome was called unknown', () => {
  test.each(shareOfSeeds(0.1))(
    'a background job whose outcome was called unknown is taken up again with the link, and runs once (seed %i)',
    (seed) => {
      const nodes = [
        { slots: 0, cores: 1 },
        { slots: 2, cores: 4 },
      ];
      const world = new JobWorld({ seed, nodes });
      const { clock, ledger, random } = world;
      const resumed = () => new Set(world.machine(0).daemon?.origin.machine.resumedJobs);
      clock.run(5000);
      const setup = { durationMs: 400_000, durable: true, retries: 0, cpus: null };
      const kept = world.submit(0, setup);
      const cancelled = world.submit(0, setup);
      if (kept === null || cancelled === null) throw new Error('no daemon');
      clock.run(10_000);
      world.cut(0, 1);
      clock.run(100_000 + random.next() * 20_000);
      expect(ledger.outcomes.get(kept)?.kind).toBe('unknown');
      expect(ledger.outcomes.get(cancelled)?.kind).toBe('unknown');
      expect(resumed(), `seed ${seed}`).toEqual(new Set());
      world.heal(0, 1);
      clock.run(clock.nowMs + 40_000);
      expect(resumed(), `seed ${seed}`).toEqual(new Set([kept, cancelled]));
      // A lost link is waited for as that of any other job.
      world.cut(0, 1);
      clock.run(clock.nowMs + random.next() * 40_000);
      expect(resumed(), `seed ${seed}`).toEqual(new Set([kept, cancelled]));
      world.cancel(cancelled);
      world.heal(0, 1);
      clock.run(600_000);
      expect(ledger.outcomes.get(kept), `seed ${seed}`).toMatchObject({
        kind: 'ended',
        outcome: { kind: 'exited' },
      });
      expect(ledger.outcomes.get(cancelled), `seed ${seed}`).toMatchObject({
        outcome: { kind: 'cancelled' },
      });
      expect(ledger.executionsOf(kept)).toHaveLength(1);
      expect(ledger.executionsOf(cancelled)).toHaveLength(1);
      expectSound(world, seed);
    },
  );
});

describe('background jobs that only one node can take', () => {
  test.each(shareOfSeeds(0.1))(
    'no queued background job is refused through cuts, reboots and restarts of its origin (seed %i)',
    (seed) => {
      const world = new JobWorld({ seed, nodes: [0, 2].map((slots) => ({ slots, cores: 4 })) });
      const { clock, ledger, random } = world;
      clock.run(5000);
      const job = { durationMs: 30_000, durable: true, retries: 0, cpus: null, locks: ['gpu'] };
      // They have no files, since a simulated transfer may fail for good, which is a reason to refuse.
      for (let count = 0; count < 8; count++) world.submit(0, job);

      const outages = [
        () => world.cut(0, 1),
        () => world.powerOff(1),
        () => world.killDaemon(1),
        () => world.killDaemon(0),
      ];
      for (let count = 0; count < 5; count++) {
        clock.run(clock.nowMs + 5000 + random.next() * 40_000);
        outages[Math.floor(random.next() * outages.length)]?.();
        clock.run(clock.nowMs + random.next() * 200_000);
        repair(world);
      }

      clock.run(clock.nowMs + 2 * QUIET_MS);
      expectSound(world, seed);
      const kinds = [...ledger.outcomes.values()].map(({ kind }) => kind);
      expect(kinds, `seed ${seed}`).not.toContain('refused');
    },
  );
});

describe('no process is left where only the client went', () => {
  test.each(shareOfSeeds(0.1))(
    'no process is left after a client has gone, also where its link or its daemon is away just then (seed %i)',
    (seed) => {
      const world = new JobWorld({ seed, nodes: [0, 1, 2].map(() => ({ slots: 4, cores: 4 })) });
      const { clock, random, ledger } = world;
      clock.run(5000);
      const jobs: JobId[] = [];
      for (const origin of [0, 1, 2]) {
        for (let i = 0; i < 4; i++) {
          const job = world.submit(origin, {
            durationMs: 400_000,
            durable: false,
            retries: 0,
            cpus: null,
          });
          if (job !== null) jobs.push(job);
        }
      }
      clock.run(10_000);
      world.cut(0, 1);
      world.killDaemon(2);
      for (const job of jobs) clock.after(random.next() * 10_000, () => world.clientGoes(job));
      clock.after(12_000, () => world.start(2));
      clock.after(30_000, () => world.heal(0, 1));
      clock.run(120_000);
      expect(ledger.alive, `seed ${seed}`).toEqual([]);
      expectSound(world, seed);
    },
  );
});

describe.runIf(thorough)('a job that submits jobs', () => {
  test.each(shareOfSeeds(0.2))(
    'a job that submits jobs finishes although every slot is taken, three levels deep (seed %i)',
    (seed) => {
      const world = new JobWorld({ seed, nodes: [0, 1, 2].map(() => ({ slots: 2, cores: 4 })) });
      const { clock, ledger } = world;
      clock.run(5000);
      const leaf = { durationMs: 500, durable: false, retries: 0, cpus: null };
      const deep = {
        ...leaf,
        child: { ...leaf, isShell: seed % 2 === 0, child: { ...leaf, child: leaf } },
      };
      for (const origin of [0, 1, 2]) for (let i = 0; i < 6; i++) world.submit(origin, deep);
      // Each submitted job has three levels below it.
      const allJobs = 3 * 6 * 4;
      clock.run(200_000, () => world.unfinished.length === 0 && ledger.jobs.size === allJobs);
      expect(ledger.jobs.size, `seed ${seed}`).toBe(allJobs);
      for (const [job, told] of ledger.outcomes)
        expect(told.kind, `seed ${seed}: ${job}`).toBe('ended');
      clock.run(clock.nowMs + 30_000);
      expectSound(world, seed);
    },
  );
});
