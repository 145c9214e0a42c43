import { describe, expect, test } from 'vitest';
import { LOAD } from './nodes.ts';
import { FULL, jobId, one, OriginWorld, slotless, submissionOf } from './origin-world.ts';

const MINUTE_MS = 60_000;
const HOUR_MS = 60 * MINUTE_MS;
const OF_MAP = { isOfBatch: true, map: jobId(90) };
const GONE = { reachable: false, state: 'dead' } as const;

/** `tower` is the only node with a slot, and runs a first job. `laptop` is off. */
function busyTower(kind: 'background' | 'map' | 'foreground') {
  const nodes = [slotless, one('tower'), one('laptop', { node: GONE })];
  const daemon = { isGoingDown: false };
  const world = new OriginWorld(nodes, {
    endsWithClient: () => kind !== 'background',
    isGoingDownForGood: () => daemon.isGoingDown,
  });
  const terms = kind === 'map' ? OF_MAP : {};
  world.run('tower', world.submit(1, terms));

  const goAway = (): void => {
    world.set('tower', GONE);
    world.link('tower', 'link_down');
  };
  const comeBack = (): void => {
    const load = { ...LOAD, slots_free: 1 };
    world.set('tower', { reachable: true, state: 'alive', load, loadAtMs: world.nowMs });
    world.link('tower', 'link_up');
  };
  const pass = (ms: number): void => {
    // The queue is looked at each second, which need not be played for hours.
    world.nowMs += Math.max(0, ms - MINUTE_MS);
    world.waitFor(world.nowMs + Math.min(ms, MINUTE_MS));
  };
  const submit = (number: number) => world.submit(number, terms);
  return { world, daemon, submit, goAway, comeBack, pass };
}

describe.each([
  { kind: 'background', limitMs: 12 * HOUR_MS, limit: '12 hours' },
  { kind: 'map', limitMs: 10 * MINUTE_MS, limit: '10 minutes' },
] as const)('a queued job ($kind) whose only node is away', ({ kind, limitMs, limit }) => {
  function queued() {
    const busy = busyTower(kind);
    const job = busy.submit(2);
    busy.goAway();
    return { ...busy, job };
  }

  test('the job is offered to the node once that is back', () => {
    const { world, pass, comeBack } = queued();
    pass(limitMs - MINUTE_MS);
    world.effects.length = 0;
    comeBack();
    pass(2000);
    expect(world.asked()).toContain('2@tower');
  });

  test('the job says for whom it waits, and for how long', () => {
    const { world, job, pass } = queued();
    pass(2000);
    expect(world.origin.statusOf(job, world.nowMs)?.detail).toBe(
      `waits for tower, which is unreachable, until it has been away for ${limit}`,
    );
  });

  test('the job is refused once the node has been away for too long', () => {
    const { world, job, pass } = queued();
    pass(limitMs + 2000);
    expect(world.result(job)).toMatchObject({
      kind: 'refused',
      code: 'node_unreachable',
      message: `tower has been away for ${limit}, and no other node can take it; nothing ran`,
    });
  });

  test('the job is refused once this daemon goes down for good', () => {
    const { world, daemon, job, pass } = queued();
    pass(2 * MINUTE_MS);
    daemon.isGoingDown = true;
    pass(2000);
    expect(world.result(job)).toMatchObject({ kind: 'refused' });
  });

  test('the time counts anew after the node was back', () => {
    const { world, job, pass, comeBack, goAway } = queued();
    pass(limitMs - MINUTE_MS);
    comeBack();
    goAway();
    pass(limitMs - MINUTE_MS);
    expect(world.result(job)).toBeUndefined();
  });

  test('the job is refused when the node leaves the mesh, although one that never could take it is off', () => {
    const { world, job, pass } = queued();
    world.set('tower', { state: 'left' });
    pass(MINUTE_MS);
    expect(world.result(job)).toMatchObject({ kind: 'refused' });
  });
});

test('a queued job in the foreground is refused soon after its only node has gone', () => {
  const { world, submit, goAway, pass } = busyTower('foreground');
  const job = submit(2);
  goAway();
  pass(15_000);
  expect(world.result(job)).toMatchObject({ kind: 'refused' });
});

test.each([
  { kind: 'map', how: '`down`', view: { isDownOnRequest: true }, result: 'refused' },
  { kind: 'map', how: 'a reboot', view: {}, result: undefined },
  { kind: 'background', how: '`down`', view: { isDownOnRequest: true }, result: undefined },
] as const)(
  'a queued job ($kind) whose only node was stopped by $how ends as $result',
  ({ kind, view, result }) => {
    const { world, submit, goAway, pass } = busyTower(kind);
    const job = submit(2);
    goAway();
    world.set('tower', { stopped: true, ...view });
    pass(MINUTE_MS);
    expect(world.result(job)?.kind).toBe(result);
  },
);

test('a background job that no node can take when it is submitted is refused at once', () => {
  const { world, submit, goAway } = busyTower('background');
  goAway();
  expect(world.result(submit(2))).toMatchObject({ kind: 'refused' });
});

test.each([
  { when: 'was queued before', queuedMs: 2000, result: undefined },
  { when: 'is submitted meanwhile', queuedMs: 0, result: 'refused' },
])(
  'a background job that $when its only node goes down ends as $result',
  ({ queuedMs, result }) => {
    const world = new OriginWorld([slotless, one('tower')], { endsWithClient: () => false });
    const job = world.submit(1);
    if (queuedMs > 0) world.refuse('tower', job, 'full', { slots_free: 1 });
    world.waitFor(world.nowMs + queuedMs);
    world.refuse('tower', job, 'draining');
    world.waitFor(world.nowMs + MINUTE_MS);
    expect(world.result(job)?.kind).toBe(result);
  },
);

test('a background job of an earlier daemon waits for a member that has not been heard since', () => {
  const tower = { id: one('tower').id, name: 'tower' };
  const world = new OriginWorld([slotless], { endsWithClient: () => false, unseen: () => [tower] });
  const past = { attempt: 1, place: null, lostPlace: null, cancelAsked: false, queueMs: 0 };
  const job = { submission: submissionOf(1), reruns: [], avoided: [], ...past };
  world.step({ kind: 'restore', job });
  world.waitFor(5 * MINUTE_MS);
  expect(world.origin.statusOf(jobId(1), world.nowMs)?.detail).toContain('waits for tower');
});

describe('an item that is submitted after its map has begun', () => {
  test('the item waits for a drained node without a limit', () => {
    const { world, submit, pass } = busyTower('map');
    world.set('tower', { load: { ...LOAD, ...FULL, draining: true }, loadAtMs: world.nowMs + 1 });
    const job = submit(2);
    pass(24 * HOUR_MS);
    expect(world.origin.statusOf(job, world.nowMs)?.detail).toContain('tower, which is drained');
  });

  test('the item waits only for what is left of the ten minutes', () => {
    const { world, submit, goAway, pass } = busyTower('map');
    goAway();
    pass(9 * MINUTE_MS);
    const job = submit(2);
    pass(MINUTE_MS / 2);
    const before = world.result(job);
    pass(MINUTE_MS);
    expect([before, world.result(job)?.kind]).toEqual([undefined, 'refused']);
  });

  test('the item is refused at once, with the same message, when the ten minutes are over', () => {
    const { world, submit, goAway, pass } = busyTower('map');
    goAway();
    pass(11 * MINUTE_MS);
    expect(world.result(submit(2))).toMatchObject({
      message: expect.stringContaining('has been away for 10 minutes'),
    });
  });

  test('an item of another map, of which nothing has begun, is refused at once by a drained node', () => {
    const { world } = busyTower('map');
    world.set('tower', { load: { ...LOAD, ...FULL, draining: true }, loadAtMs: world.nowMs + 1 });
    const job = world.submit(2, { ...OF_MAP, map: jobId(91) });
    expect(world.result(job)).toMatchObject({ kind: 'refused' });
  });
});
