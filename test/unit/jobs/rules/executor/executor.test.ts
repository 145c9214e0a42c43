import { describe, expect, test } from 'vitest';
import { base32, makeJobId, type LeaseId, type NodeId } from '../../../../../src/util/ids.ts';
import { Executor } from '../../../../../src/jobs/rules/executor/executor.ts';
import {
  CHECKS_MAX,
  CHECKS_PER_ORIGIN_MAX,
} from '../../../../../src/jobs/rules/executor/slot-requests.ts';
import type {
  ExecutorEffect,
  ExecutorInput,
} from '../../../../../src/jobs/rules/executor/executor-state.ts';
import {
  HINT_HOLD_MS,
  WaitingOrigins,
  WAITERS_MAX,
} from '../../../../../src/jobs/rules/executor/waiting-origins.ts';
import type { Requirements } from '../../../../../src/protocol/jobs/job-spec.ts';
import type { JobMessageOf } from '../../../../../src/protocol/jobs/jobs.ts';
import { FACTS, LOAD, NO_REQUIREMENTS } from '../scheduling/nodes.ts';
import { PLAIN_ATTEMPT } from '../../../../fixtures/plain-spec.ts';

const nodeId = (number: number): NodeId =>
  base32(Uint8Array.from({ length: 33 }, (_, i) => (i === 0 ? number >> 8 : number & 255))).slice(
    0,
    52,
  ) as NodeId;
const A = nodeId(1);
const B = nodeId(2);
const C = nodeId(3);
const SELF = nodeId(4);

class World {
  nowMs = 0;
  #leases = 0;
  readonly executor: Executor;

  constructor(slots: number, reconnectMs = 0) {
    const newLeaseId = (): LeaseId =>
      base32(Uint8Array.of(++this.#leases, 0, 0, 0, 0, 0, 0, 0, 0)) as LeaseId;
    const facts = () => FACTS;
    const load = () => LOAD;
    const instance = () => 'runner';
    const share = { onBattery: false, yieldToOwner: true };
    const self = (): NodeId => SELF;
    this.executor = new Executor({
      slots,
      facts,
      load,
      instance,
      newLeaseId,
      self,
      share,
      reconnectMs,
    });
  }

  step(input: ExecutorInput): ExecutorEffect[] {
    return this.executor.step(input, this.nowMs);
  }

  /** Asks and judges at once; what was answered to whom, `slot_free`s included. */
  reserve(
    from: NodeId,
    number: number,
    requires: Partial<Requirements> = {},
    toolsFound: string[] = [],
  ): string[] {
    const message = this.message(number, requires);
    const first = this.step({ kind: 'message', from, message });
    const { job, attempt } = message;
    const checked = {
      kind: 'checked',
      job,
      attempt,
      from,
      checkResult: { ok: true, cwd: '/', toolsFound },
    } as const;
    return [...first, ...this.step(checked)].flatMap(textOf);
  }

  message(number: number, requires: Partial<Requirements> = {}): JobMessageOf<'job.reserve'> {
    const evidence = {
      home_relative: null,
      boot_id: null,
      device: '1',
      inode: '2',
      clean_commit: null,
    };
    return {
      t: 'job.reserve',
      job: makeJobId(number, new Uint8Array(16)),
      attempt: 1,
      dry_run: false,
      command: { kind: 'line', line: 'make' },
      requires: { ...NO_REQUIREMENTS, ...requires },
      cwd: { path: '/', git_prefix: null, ...evidence },
      tools: [],
      explicit: false,
      workspace: false,
      parent: null,
    };
  }

  cancel(from: NodeId, number: number): string[] {
    const { job, attempt } = this.message(number);
    return this.step({ kind: 'message', from, message: { t: 'job.cancel', job, attempt } }).flatMap(
      textOf,
    );
  }

  timer(): string[] {
    return this.step({ kind: 'timer' }).flatMap(textOf);
  }
}

function textOf(effect: ExecutorEffect): string[] {
  if (effect.kind !== 'send') return [];
  const name = { [A]: 'A', [B]: 'B', [C]: 'C', [SELF]: 'self' }[effect.to] ?? '?';
  const { message } = effect;
  if (message.t === 'job.refused')
    return [`${name} ${message.full ? 'full' : message.reasons.map(({ code }) => code).join(' ')}`];
  return [`${name} ${message.t.slice(4)}`];
}

test('a node works for others while one of them has a job or a lease here', () => {
  const world = new World(2);
  expect(world.reserve(SELF, 1)).toEqual(['self reserved']);
  expect(world.executor.worksForOthers).toBe(false);
  expect(world.reserve(A, 2)).toEqual(['A reserved']);
  expect(world.executor.worksForOthers).toBe(true);
  world.cancel(A, 2);
  expect(world.executor.worksForOthers).toBe(false);
});

test('a job that only stands by keeps no node at work', () => {
  const world = new World(2);
  const message = { ...world.message(1), standby: true as const };
  const { job, attempt } = message;
  const checkResult = { ok: true, cwd: '/', toolsFound: [] } as const;

  world.step({ kind: 'message', from: A, message });
  world.step({ kind: 'checked', job, attempt, from: A, checkResult });

  expect(world.executor).toMatchObject({ isIdle: false, isAtWork: false, worksForOthers: false });
});

describe('slots', () => {
  test('slots are counted at the grant, not when the request came', () => {
    const world = new World(1);
    for (const number of [1, 2])
      world.step({ kind: 'message', from: A, message: world.message(number) });
    const checkResult = { ok: true, cwd: '/', toolsFound: [] } as const;
    const answers = [1, 2].flatMap((number) => {
      const { job, attempt } = world.message(number);
      return world.step({ kind: 'checked', job, attempt, from: A, checkResult }).flatMap(textOf);
    });
    expect(answers).toEqual(['A reserved', 'A full']);
    expect(world.executor.slotsFree).toBe(0);
  });

  test('a node whose slots were lowered grants none until its leases fit into them', () => {
    const world = new World(2);
    expect(world.reserve(A, 1)).toEqual(['A reserved']);
    expect(world.reserve(A, 2)).toEqual(['A reserved']);
    world.step({ kind: 'slots_changed', slots: 1 });
    world.cancel(A, 1);
    expect(world.reserve(B, 3)).toEqual(['B full']);
    expect(world.cancel(A, 2)).toEqual(['B slot_free']);
  });

  /** Sends requests of which none is judged, and gives the answers to each. */
  function flood(world: World, from: NodeId, firstJob: number, count: number): string[][] {
    return Array.from({ length: count }, (_, at) =>
      world.step({ kind: 'message', from, message: world.message(firstJob + at) }).flatMap(textOf),
    );
  }

  test("one origin's flood of requests takes no more than its share", () => {
    const world = new World(4);
    expect(flood(world, A, 0, CHECKS_PER_ORIGIN_MAX).flat()).toEqual([]);

    const [answersBeyondShare] = flood(world, A, CHECKS_PER_ORIGIN_MAX, 1);

    expect(answersBeyondShare?.[0]).toBe('A full');
    expect(world.reserve(B, CHECKS_PER_ORIGIN_MAX + 1)).toContain('B reserved');
  });

  test('the requests of all origins that are being judged are bounded', () => {
    const world = new World(4);
    let job = 0;
    for (let origin = 10; job < CHECKS_MAX; origin++, job += CHECKS_PER_ORIGIN_MAX)
      flood(world, nodeId(origin), job, CHECKS_PER_ORIGIN_MAX);

    const [answersBeyondBound] = flood(world, B, job, 1);

    expect(answersBeyondBound?.[0]).toBe('B full');
  });
});

test("a job that runs for one origin is not started for another: its end ends all processes of that job's id", () => {
  const world = new World(3);
  const start = (from: NodeId, attempt: number): string[] => {
    const reserve = { ...world.message(1), attempt };
    const { job, command } = reserve;
    world.step({ kind: 'message', from, message: reserve });
    const checkResult = { ok: true, cwd: '/', toolsFound: [] } as const;
    const [granted] = world.step({ kind: 'checked', job, attempt, from, checkResult });
    if (
      granted?.kind !== 'send' ||
      granted.message.t !== 'job.reserved' ||
      granted.message.lease === null
    )
      return [];
    const spec = { command, env: {}, umask: 0, timeout_ms: null, stdin: false, ...PLAIN_ATTEMPT };
    const streams = { stdin: null, stdout: 1, stderr: 3 };
    const { lease } = granted.message;
    const message = {
      t: 'job.start',
      job,
      attempt,
      lease,
      spec,
      cwd: '/',
      streams,
      window_bytes: 1,
    } as const;
    return world
      .step({ kind: 'message', from, message })
      .map((effect) => (effect.kind === 'send' ? effect.message.t : effect.kind));
  };
  expect(start(A, 1)).toEqual(['run']);
  expect(start(B, 2)).toEqual(['job.not_started']);
  expect(world.executor.jobsRunning).toBe(1);
  expect(world.executor.slotsFree).toBe(2);
});

describe('requirements are compared again', () => {
  test('all requirements that fail are told, whatever the slots', () => {
    const world = new World(0);
    expect(world.reserve(A, 1, { os: 'darwin', cpus: 99, memory_bytes: 2 ** 50 })).toEqual([
      'A os cpus memory',
    ]);
  });

  test('a required tool may be one that the facts do not list', () => {
    const world = new World(1);
    const requires = { capabilities: ['tool:rare'] };
    expect(world.reserve(A, 1, requires)).toEqual(['A capability']);
    expect(world.reserve(A, 2, requires, ['rare'])).toEqual(['A reserved']);
  });
});

describe('who waits for a slot', () => {
  test('an origin that waits for a slot is told in turn, one for each free slot', () => {
    const world = new World(2);
    world.reserve(A, 1);
    world.reserve(A, 2);
    for (const [from, number] of [
      [B, 3],
      [C, 4],
      [B, 5],
    ] as const) {
      world.reserve(from, number);
    }
    expect(world.cancel(A, 1)).toEqual(['B slot_free']);
    expect(world.cancel(A, 2)).toEqual(['C slot_free']);
  });

  test('an origin that waits for a slot finds the slot kept, though others ask before', () => {
    const world = new World(1);
    world.reserve(A, 1);
    world.reserve(B, 2);
    expect(world.cancel(A, 1)).toEqual(['B slot_free']);
    expect(world.reserve(A, 3)).toEqual(['A full']);
    expect(world.reserve(B, 2)).toEqual(['B reserved']);
    expect(world.cancel(B, 2)).toEqual(['A slot_free']);
  });

  test('an origin that waits for a slot loses it when it does not come: the next is told', () => {
    const world = new World(1);
    world.reserve(A, 1);
    world.reserve(B, 2);
    world.reserve(C, 3);
    expect(world.cancel(A, 1)).toEqual(['B slot_free']);
    expect(world.executor.nextDeadlineMs()).toBe(HINT_HOLD_MS);
    world.nowMs = HINT_HOLD_MS;
    expect(world.timer()).toEqual(['C slot_free']);
    expect(world.executor.nextDeadlineMs()).toBeNull();
    world.nowMs += HINT_HOLD_MS;
    expect(world.reserve(A, 4)).toEqual(['A reserved']);
  });

  test('an origin that waits for a slot is forgotten with its link', () => {
    const world = new World(1);
    world.reserve(A, 1);
    world.reserve(B, 2);
    world.step({ kind: 'link_down', peer: B });
    expect(world.cancel(A, 1)).toEqual([]);
  });

  test('an origin that waits for a slot is one of a bounded number', () => {
    const waiters = new WaitingOrigins();
    for (let number = 0; number < WAITERS_MAX + 5; number++) waiters.add(nodeId(number), 'slot');
    expect(waiters.takeToNotify(() => 10_000, 0)).toHaveLength(WAITERS_MAX);
  });
});

test('a peer that goes takes its leases with it', () => {
  const world = new World(3);
  world.reserve(A, 1);
  world.reserve(B, 2);
  world.reserve(C, 3);
  world.reserve(C, 4);
  const effects = world.step({ kind: 'link_down', peer: A });
  expect(effects.flatMap(textOf)).toEqual(['C slot_free']);
  expect(world.executor.slotsFree).toBe(1);
});

test.each([
  {
    link: 'fell silent',
    ends: 'a minute after the last byte',
    heardAtMs: 0,
    askedMs: undefined,
    endsAtMs: 60_000,
  },
  {
    link: 'was closed',
    ends: 'a minute after that',
    heardAtMs: 14_000,
    askedMs: undefined,
    endsAtMs: 15_000 + 60_000,
  },
  {
    link: 'fell silent',
    ends: 'after the time that it has asked for',
    heardAtMs: 0,
    askedMs: 43_200_000,
    endsAtMs: 43_200_000,
  },
])('a command whose link $link ends $ends', ({ heardAtMs, askedMs, endsAtMs }) => {
  const world = new World(1, 60_000);
  world.reserve(A, 1);
  const { job, attempt, command } = world.message(1);
  const lease = base32(Uint8Array.of(1, 0, 0, 0, 0, 0, 0, 0, 0)) as LeaseId;
  const spec = {
    command,
    env: {},
    umask: 18,
    timeout_ms: null,
    stdin: false,
    ...PLAIN_ATTEMPT,
    reconnect_ms: askedMs,
  };
  const streams = { stdin: null, stdout: 1, stderr: 2 };
  const message = {
    t: 'job.start',
    job,
    attempt,
    lease,
    spec,
    cwd: '/',
    streams,
    window_bytes: 1,
  } as const;
  world.step({ kind: 'message', from: A, message });
  world.nowMs = 15_000;
  world.step({ kind: 'link_down', peer: A, heardAtMs });
  expect(world.executor.nextDeadlineMs()).toBe(endsAtMs);
  world.nowMs = endsAtMs;
  expect(world.step({ kind: 'timer' })).toMatchObject([
    { kind: 'kill', awayMs: askedMs ?? 60_000 },
  ]);
});
