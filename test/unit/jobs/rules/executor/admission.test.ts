import { describe, expect, test } from 'vitest';
import {
  base32,
  makeJobId,
  type JobId,
  type LeaseId,
  type NodeId,
} from '../../../../../src/util/ids.ts';
import { ENDED_SHOWS_MS, OwnerShare } from '../../../../../src/jobs/rules/executor/admission.ts';
import { Executor } from '../../../../../src/jobs/rules/executor/executor.ts';
import { LEASE_TTL_MS } from '../../../../../src/jobs/rules/executor/leases.ts';
import type {
  ExecutorEffect,
  ExecutorInput,
} from '../../../../../src/jobs/rules/executor/executor-state.ts';
import type { LeaseKey } from '../../../../../src/sync/rules/sync-events.ts';
import type { Facts, Load } from '../../../../../src/protocol/mesh/facts.ts';
import { type JobMessageOf, SLOTLESS_MAX } from '../../../../../src/protocol/jobs/jobs.ts';
import type { Requirements } from '../../../../../src/protocol/jobs/job-spec.ts';
import { PLAIN_ATTEMPT } from '../../../../fixtures/plain-spec.ts';
import { FACTS, LOAD, NO_REQUIREMENTS } from '../scheduling/nodes.ts';

const nodeId = (number: number): NodeId =>
  base32(new Uint8Array(33).fill(number)).slice(0, 52) as NodeId;
const SELF = nodeId(1);
const A = nodeId(2);
const B = nodeId(3);
const jobId = (number: number): JobId => makeJobId(number, new Uint8Array(16));
const GIB = 2 ** 30;
const command = { kind: 'line', line: 'make' } as const;

interface Ask {
  /** Of earlier runs. */
  readonly memoryPeakBytes?: number;
  readonly from?: NodeId;
  readonly requires?: Partial<Requirements>;
  readonly parent?: number;
  readonly workspace?: boolean;
  readonly slotless?: boolean;
}

class World {
  nowMs = 0;
  facts: Facts = FACTS;
  load: Load = LOAD;
  /** What each job takes now, by its number. */
  readonly memory = new Map<number, number>();
  #leases = 0;
  readonly executor: Executor;
  readonly #leaseOf = new Map<number, LeaseId>();

  constructor(slots: number, share = { onBattery: false, yieldToOwner: true }) {
    this.executor = new Executor({
      slots,
      self: () => SELF,
      share,
      facts: () => this.facts,
      load: () => this.load,
      memoryOf: ({ job }) => [...this.memory].find(([number]) => jobId(number) === job)?.[1] ?? 0,
      instance: () => 'runner',
      newLeaseId: () => base32(Uint8Array.of(++this.#leases, 0, 0, 0, 0, 0, 0, 0, 0)) as LeaseId,
    });
  }

  step(input: ExecutorInput): ExecutorEffect[] {
    return this.executor.step(input, this.nowMs);
  }

  /** @returns `yes`, or the texts of the refusal, after `full: ` where it may ask again */
  ask(
    number: number,
    { from = A, requires = {}, parent, workspace = false, memoryPeakBytes, slotless }: Ask = {},
  ): string {
    const cwd = {
      path: '/',
      home_relative: null,
      boot_id: null,
      device: '1',
      inode: '2',
      clean_commit: null,
    };
    const reserve: JobMessageOf<'job.reserve'> = {
      t: 'job.reserve',
      job: jobId(number),
      attempt: 1,
      dry_run: false,
      command,
      requires: { ...NO_REQUIREMENTS, ...requires },
      cwd: { ...cwd, git_prefix: null },
      tools: [],
      explicit: false,
      workspace,
      parent: parent === undefined ? null : jobId(parent),
      memory_peak_bytes: memoryPeakBytes,
      slotless,
    };
    const asked = this.step({ kind: 'message', from, message: reserve });
    const checkResult = { ok: true, cwd: '/', toolsFound: [] } as const;
    const checked = { kind: 'checked', job: jobId(number), attempt: 1, from, checkResult } as const;
    for (const effect of [...asked, ...this.step(checked)]) {
      if (effect.kind !== 'send') continue;
      const { message } = effect;
      if (message.t === 'job.reserved' && message.lease !== null) {
        this.#leaseOf.set(number, message.lease);
        return 'yes';
      }
      if (message.t === 'job.refused') {
        return `${message.full ? 'full: ' : ''}${message.reasons.map(({ text }) => text).join('; ')}`;
      }
    }
    throw new Error('not answered');
  }

  leaseOf(number: number): LeaseKey {
    return { job: jobId(number), attempt: 1, lease: this.#leaseOf.get(number) as LeaseId };
  }

  /** Asks, and runs it. */
  run(number: number, { nesting = 0, ...ask }: Ask & { readonly nesting?: number } = {}): void {
    expect(this.ask(number, ask)).toBe('yes');
    const lease = this.#leaseOf.get(number) as LeaseId;
    const spec = {
      command,
      env: {},
      umask: 18,
      timeout_ms: null,
      stdin: false,
      ...PLAIN_ATTEMPT,
      nesting,
    };
    const start = {
      t: 'job.start',
      job: jobId(number),
      attempt: 1,
      lease,
      spec,
      cwd: '/',
    } as const;
    const message = { ...start, streams: null, window_bytes: 1 };
    const effects = this.step({ kind: 'message', from: ask.from ?? A, message });
    expect(effects.map(({ kind }) => kind)).toEqual(['run']);
  }

  /** @returns who is told of a free slot */
  end(number: number): NodeId[] {
    const outcome = { kind: 'exited', code: 0 } as const;
    const bytes = {
      stdout_bytes: 0,
      stderr_bytes: 0,
      truncated: false,
      left_running: 0,
      duration_ms: 1,
    };
    return this.#told(
      this.step({ kind: 'ended', job: jobId(number), attempt: 1, result: { outcome, ...bytes } }),
    );
  }

  timer(): NodeId[] {
    return this.#told(this.step({ kind: 'timer' }));
  }

  #told(effects: readonly ExecutorEffect[]): NodeId[] {
    return effects.flatMap((effect) =>
      effect.kind === 'send' && effect.message.t === 'job.slot_free' ? [effect.to] : [],
    );
  }
}

describe('cpus and memory that a job asks for', () => {
  test('cpus and memory that a job asks for are reserved from the lease to the end', () => {
    const world = new World(4);
    world.run(1, { requires: { cpus: 3 } });
    expect(world.ask(2, { requires: { cpus: 2 } })).toBe(
      'full: has 4 cores, of which 3 are reserved for other jobs; 2 are required',
    );
    expect(world.ask(3, { requires: { cpus: 1 } })).toBe('yes');
    expect(world.ask(4)).toBe('yes');
    expect(world.end(1)).toEqual([A]);
    expect(world.ask(2, { requires: { cpus: 2 } })).toBe('yes');
  });

  test('cpus and memory that a job asks for hold nobody up who asks for none', () => {
    const world = new World(2);
    world.run(1, { requires: { cpus: 4 } });
    expect(world.ask(2, { from: B, requires: { cpus: 1 } })).toMatch(/^full/);
    expect(world.ask(3)).toBe('yes');
  });

  test('an origin that waits for cpus is told when a job ends, not merely because a slot is free', () => {
    const world = new World(2);
    world.run(1, { requires: { cpus: 4 } });
    expect(world.ask(2, { from: B, requires: { cpus: 1 } })).toMatch(/^full/);
    world.nowMs += 1000;
    expect(world.timer()).toEqual([]);
    world.run(3);
    expect(world.end(3)).toEqual([B]);
  });

  test('memory is reserved as cpus are, also before the job has used it', () => {
    const world = new World(4);
    world.run(1, { requires: { memory_bytes: 7 * GIB } });
    world.load = { ...LOAD, memory_available_bytes: 2 * GIB };
    expect(world.ask(2, { requires: { memory_bytes: 6 * GIB } })).toBe('yes');
    expect(world.ask(3, { requires: { memory_bytes: 4 * GIB } })).toMatch(
      /^full: has 16\.0 GiB of memory, of which 13\.0 GiB/,
    );
    expect(world.ask(4, { requires: { memory_bytes: 20 * GIB } })).toMatch(
      /^has 16\.0 GiB of memory, 20\.0 GiB required/,
    );
  });

  test('a lease that is not used gives its cpus and memory back', () => {
    const world = new World(4);
    expect(world.ask(1, { requires: { cpus: 4 } })).toBe('yes');
    expect(world.ask(2, { requires: { cpus: 1 } })).toMatch(/^full/);
    world.step({ kind: 'link_down', peer: A });
    expect(world.ask(2, { requires: { cpus: 1 } })).toBe('yes');
  });
});

describe('a command whose earlier runs took much memory', () => {
  const hungry = { memoryPeakBytes: 6 * GIB };

  test('a command whose earlier runs took much memory waits while another one is yet to take what is free', () => {
    const world = new World(4);
    world.run(1, hungry);
    expect(world.ask(2, hungry)).toBe(
      'full: has 2.0 GiB of memory free, and the command needs about 6.0 GiB',
    );
    // The first has taken all that it will take, so that what is measured as free is free.
    world.memory.set(1, 6 * GIB);
    expect(world.ask(2, hungry)).toBe('yes');
  });

  /** One hungry command runs, and the lease of a second one counts on more than is free. */
  function withoutFreeMemory(): World {
    const world = new World(4);
    world.run(1, hungry);
    world.memory.set(1, 6 * GIB);
    expect(world.ask(2, hungry)).toBe('yes');
    world.load = { ...LOAD, memory_available_bytes: 4 * GIB };
    return world;
  }

  test('a node without free memory takes only commands that are not known to need any', () => {
    const world = withoutFreeMemory();
    expect(world.ask(3, { ...hungry, from: B })).toMatch(/^full: has 0 B/);
    expect(world.ask(4, { memoryPeakBytes: GIB })).toMatch(/^full/);
    expect(world.ask(5)).toBe('yes');
  });

  test('an origin that waits for memory is told when a command has ended', () => {
    const world = withoutFreeMemory();
    world.ask(3, { ...hungry, from: B });
    world.ask(4, { memoryPeakBytes: GIB });
    world.ask(5);
    expect(world.end(1)).toContain(B);
  });

  test('a command whose earlier runs took much memory starts where nothing else of ours needs memory, however little is free', () => {
    const world = new World(4);
    world.load = { ...LOAD, memory_available_bytes: 1 };
    world.run(1);
    world.memory.set(1, GIB / 100);
    expect(world.executor.usableMemory(1)).toBeNull();
    expect(world.ask(2, hungry)).toBe('yes');
    expect(world.executor.usableMemory(1)).toBe(0);
  });

  test('a command whose earlier runs took much memory does not wait for the end of one that takes little of what is free, which may run for days', () => {
    const world = new World(4);
    world.load = { ...LOAD, memory_available_bytes: 5 * GIB };
    world.run(1);
    world.memory.set(1, GIB / 2);
    expect(world.ask(2, hungry)).toBe('yes');
  });

  test('a command whose earlier runs took much memory does not wait for the job that waits for it', () => {
    const world = new World(4);
    world.run(1, hungry);
    expect(world.ask(2, { ...hungry, parent: 1 })).toBe('yes');
  });
});

describe('a nested job', () => {
  test("a nested job borrows its parent's slot where none is free, one at a time", () => {
    const world = new World(1);
    world.run(1);
    world.run(2, { parent: 1 });
    expect(world.executor.slotsFree).toBe(0);
    expect(world.executor.jobsRunning).toBe(2);
    expect(world.ask(3, { parent: 1 })).toMatch(/^full: has no free slot: 1 of 1 taken/);
    expect(world.end(2)).toEqual([A]);
    expect(world.ask(3, { parent: 1 })).toBe('yes');
  });

  test('a nested job takes a free slot first', () => {
    const world = new World(2);
    world.run(1);
    world.run(2, { parent: 1 });
    expect(world.executor.slotsFree).toBe(0);
    world.end(2);
    expect(world.executor.slotsFree).toBe(1);
  });

  function threeLevelsInOneSlot(): World {
    const world = new World(1);
    world.run(1);
    world.run(2, { parent: 1, nesting: 1 });
    world.run(3, { parent: 2, nesting: 2 });
    return world;
  }

  test('a nested job of a nested job borrows of it in turn', () => {
    const { executor } = threeLevelsInOneSlot();
    expect(executor.jobsRunning).toBe(3);
    expect(executor.slotsFree).toBe(0);
  });

  test('a slot stays lent while a grandchild outlives the child that borrowed it', () => {
    const world = threeLevelsInOneSlot();
    world.end(2);
    expect(world.ask(4, { parent: 1 })).toMatch(/^full: has no free slot: 1 of 1 taken/);
  });

  test.each([
    { job: 'a job without a parent', number: 1, nesting: 0 },
    { job: 'its child', number: 2, nesting: 1 },
    { job: 'its grandchild', number: 3, nesting: 2 },
    { job: 'an unknown job', number: 4, nesting: null },
  ])('the executor gives the depth of $job as $nesting', ({ number, nesting }) => {
    expect(threeLevelsInOneSlot().executor.nestingOf(jobId(number))).toBe(nesting);
  });

  test('a nested job borrows three levels deep and no deeper, whatever its origin says of its depth', () => {
    const world = new World(1);
    world.run(1);
    for (const number of [2, 3, 4]) world.run(number, { parent: number - 1 });
    expect(world.ask(5, { parent: 4 })).toMatch(/^full/);
    expect(world.executor.jobsRunning).toBe(4);
  });

  test('a nested job keeps the slot when its parent ends before it', () => {
    const world = new World(1);
    world.run(1);
    world.run(2, { parent: 1 });
    world.end(1);
    expect(world.executor.slotsFree).toBe(0);
    expect(world.ask(3)).toMatch(/^full/);
    world.end(2);
    expect(world.executor.slotsFree).toBe(1);
  });

  test('a nested job needs free cpus only beyond those of its parent', () => {
    const world = new World(4);
    world.run(1, { requires: { cpus: 3 } });
    world.run(2, { parent: 1, requires: { cpus: 3 } });
    expect(world.ask(3, { requires: { cpus: 1 } })).toBe('yes');
    world.end(2);
    expect(world.ask(4, { parent: 1, requires: { cpus: 4 } })).toMatch(
      /^full: has 4 cores, of which 4 are reserved/,
    );
  });

  test('a nested job borrows a slot only if it comes from the origin of its parent or from this node', () => {
    const world = new World(1);
    world.run(1);
    expect(world.ask(2, { from: B, parent: 1 })).toMatch(/^full/);
    expect(world.ask(2, { from: SELF, parent: 1 })).toBe('yes');
  });
});

describe('another attempt of a job that still runs here', () => {
  test('another attempt of a job that still runs here ends the earlier one, and waits for its end', () => {
    const world = new World(2);
    world.run(1);
    const cwd = {
      path: '/',
      home_relative: null,
      boot_id: null,
      device: '1',
      inode: '2',
      clean_commit: null,
    };
    const effects = world.step({
      kind: 'message',
      from: A,
      message: {
        t: 'job.reserve',
        job: jobId(1),
        attempt: 2,
        dry_run: false,
        command,
        requires: NO_REQUIREMENTS,
        cwd: { ...cwd, git_prefix: null },
        tools: [],
        explicit: false,
        workspace: false,
        parent: null,
      },
    });
    expect(
      effects.map((effect) => (effect.kind === 'send' ? effect.message.t : effect.kind)),
    ).toEqual(['kill', 'job.refused']);
    expect(world.end(1)).toEqual([A]);
  });
});

test('slots that an origin has let go unused are free again once their leases have run out', () => {
  const world = new World(4);
  for (const number of [1, 2, 3]) expect(world.ask(number)).toBe('yes');
  world.nowMs += LEASE_TTL_MS;
  world.timer();
  expect(world.executor.slotsFree).toBe(4);
});

describe('a lease for which files are sent', () => {
  /** Three of four slots are leased for files, and were renewed fifty times at the last moment. */
  function afterLongSending(): World {
    const world = new World(4);
    const numbers = [1, 2, 3];
    for (const number of numbers) expect(world.ask(number, { workspace: true })).toBe('yes');
    for (let i = 0; i < 50; i++) {
      world.nowMs += LEASE_TTL_MS - 1;
      for (const number of numbers)
        world.step({ kind: 'renew', ...world.leaseOf(number), ttlMs: LEASE_TTL_MS });
      expect(world.timer()).toEqual([]);
      expect(world.executor.slotsFree).toBe(1);
    }
    return world;
  }

  test('a lease for which files are sent lasts as long as it is renewed', () => {
    const world = afterLongSending();
    world.nowMs += LEASE_TTL_MS;
    world.timer();
    expect(world.executor.slotsFree).toBe(4);
  });

  test('a lease for which files are sent is not made shorter by a renewal', () => {
    const world = new World(1);
    expect(world.ask(1, { workspace: true })).toBe('yes');
    world.step({ kind: 'renew', ...world.leaseOf(1), ttlMs: 1 });
    expect(world.executor.nextDeadlineMs()).toBe(LEASE_TTL_MS);
  });

  test('a lease that has run out is not brought back when its files are in place', () => {
    const world = new World(1);
    expect(world.ask(1, { workspace: true })).toBe('yes');
    world.nowMs = LEASE_TTL_MS;
    world.step({ kind: 'ready', ...world.leaseOf(1), cwd: '/tree', ttlMs: LEASE_TTL_MS });
    world.timer();
    expect(world.executor.slotsFree).toBe(1);
  });

  test('a lease for which no files are sent is neither renewed nor ended by what happens to files', () => {
    const world = new World(1);
    expect(world.ask(1)).toBe('yes');
    for (const kind of ['renew', 'unlease'] as const)
      world.step({
        kind,
        ...world.leaseOf(1),
        ttlMs: 10 * LEASE_TTL_MS,
      } as ExecutorInput);
    expect(world.executor.slotsFree).toBe(0);
    expect(world.executor.nextDeadlineMs()).toBe(LEASE_TTL_MS);
  });
});

describe('the owner of this machine', () => {
  const BUSY: Load = { ...LOAD, cpu_percent: 100, load_1m: 4, psi_cpu_some_avg10: 40 };

  test('a machine on battery runs only its own jobs', () => {
    const world = new World(2);
    world.facts = { ...FACTS, on_battery: true };
    expect(world.ask(1)).toBe('is on battery and takes no jobs of others then (share.on_battery)');
    expect(world.ask(2, { from: SELF })).toBe('yes');
  });

  test('with share.on_battery, a machine on battery takes jobs of others', () => {
    const sharing = new World(2, { onBattery: true, yieldToOwner: true });
    sharing.facts = { ...FACTS, on_battery: true };
    expect(sharing.ask(1)).toBe('yes');
  });

  /** The owner keeps the machine busy, `A` runs a job, and `B` has asked for a second slot. */
  function withBusyOwner() {
    const world = new World(4);
    world.load = BUSY;
    world.run(1);
    return { world, answerToB: world.ask(2, { from: B }) };
  }

  test('a machine with a busy owner lends only one slot', () => {
    expect(withBusyOwner().answerToB).toBe(
      'full: is busy with work outside of meshwork, so it gives other nodes only 1 of its 4 slots (share.yield_to_owner)',
    );
  });

  test('a busy owner keeps the other slots for jobs of this machine', () => {
    const { world } = withBusyOwner();
    expect(world.ask(3, { from: SELF })).toBe('yes');
    expect(world.executor.slotsFree).toBe(2);
    const anyOtherNode = null;
    expect(world.executor.slotsFreeFor(anyOtherNode, world.nowMs)).toBe(0);
  });

  test('a node that waits for a busy owner is told when the machine is quiet again', () => {
    const { world } = withBusyOwner();
    expect(world.executor.nextDeadlineMs()).toBe(1000);
    world.load = LOAD;
    world.nowMs = 1000;
    expect(world.timer()).toEqual([B]);
    expect(world.ask(2, { from: B })).toBe('yes');
  });

  test('without share.yield_to_owner, a machine with a busy owner lends all its slots', () => {
    const world = new World(4, { onBattery: false, yieldToOwner: false });
    world.load = BUSY;
    for (const number of [1, 2, 3, 4]) world.run(number);
    expect(world.executor.jobsRunning).toBe(4);
  });

  const MACHINE = { slots: 4, cores: 4 };

  test.each([
    { jobs: 4, slotsForOthers: 4 },
    { jobs: 2, slotsForOthers: 2 },
  ])(
    "the load of $jobs jobs of meshwork is not taken for the owner's",
    ({ jobs, slotsForOthers }) => {
      expect(new OwnerShare().slotsForOthers(MACHINE, BUSY, jobs, 0)).toBe(slotsForOthers);
    },
  );

  test("the load of jobs that have just ended is not taken for the owner's", () => {
    const share = new OwnerShare();
    const jobs = 2;
    share.ended(jobs, 0);
    expect(share.slotsForOthers(MACHINE, BUSY, jobs, 0)).toBe(4);
    expect(share.slotsForOthers(MACHINE, BUSY, jobs, ENDED_SHOWS_MS)).toBe(2);
  });

  test.each([
    { load: { psi_cpu_some_avg10: 3 }, slotsForOthers: 4 },
    { load: { load_1m: 0.4 }, slotsForOthers: 4 },
    { load: { psi_cpu_some_avg10: null }, slotsForOthers: 1 },
  ])(
    'an owner keeps slots only where something may wait for a cpu: $load',
    ({ load, slotsForOthers }) => {
      const jobs = 0;
      expect(new OwnerShare().slotsForOthers(MACHINE, { ...BUSY, ...load }, jobs, 9999)).toBe(
        slotsForOthers,
      );
    },
  );
});

describe('jobs without a slot', () => {
  const slotless = true;

  test('jobs without a slot run beside the slots up to their bound, then take a slot, then wait', () => {
    const world = new World(1);
    for (let number = 1; number <= SLOTLESS_MAX; number++) world.run(number, { slotless });
    expect(world.executor.slotsFree).toBe(1);
    expect(world.executor.jobsSlotless).toBe(SLOTLESS_MAX);
    world.run(100, { slotless });
    expect(world.ask(101, { slotless })).toBe('full: has no free slot: 1 of 1 taken');
  });

  test('jobs without a slot take a slot if they reserve cpus', () => {
    const world = new World(1);
    world.run(1, { slotless, requires: { cpus: 1 } });
    expect(world.executor.slotsFree).toBe(0);
  });

  test('jobs without a slot are refused on battery', () => {
    const world = new World(1);
    world.facts = { ...FACTS, on_battery: true };
    expect(world.ask(2, { slotless })).toContain('is on battery');
  });

  test('jobs without a slot are refused by a node that has no slots', () => {
    expect(new World(0).ask(1, { slotless })).toContain('full');
  });

  test('jobs without a slot have no slot to lend', () => {
    const world = new World(1);
    world.run(1);
    world.run(2, { from: SELF, slotless });
    expect(world.ask(3, { from: SELF, parent: 2 })).toContain('has no free slot');
  });

  test('jobs without a slot pass on the slot of the job above them, to one job at a time', () => {
    const world = new World(1);
    world.run(1);
    world.run(4, { from: SELF, slotless, parent: 1, nesting: 1 });
    expect(world.ask(5, { from: SELF, parent: 4 })).toBe('yes');
    expect(world.ask(6, { from: SELF, parent: 4 })).toContain('has no free slot');
  });
});
