import { expect, test } from 'vitest';
import {
  NEUTRAL_TERMS,
  noHistoryOf,
  type PlacementRequest,
} from '../../../../../src/commands/rules/placement-request.ts';
import { ONE_CORE } from '../../../../../src/commands/rules/core-use.ts';
import type { Submission } from '../../../../../src/jobs/rules/scheduling/origin-job.ts';
import type { Load } from '../../../../../src/protocol/mesh/facts.ts';
import type { JobId } from '../../../../../src/util/ids.ts';
import { candidate, FACTS, idOf, LOAD, NO_REQUIREMENTS, self } from './nodes.ts';
import { FULL, jobId, LEASE, OriginWorld, submissionOf } from './origin-world.ts';

const PROJECT_BYTES = 60e6;
/** 5 Mbit/s, at which the project takes 96 s. */
const SLOW_BYTES_PER_S = 625_000;
const SOON_MS = 1000;

interface Scene {
  readonly items?: number;
  readonly itemS?: number;
  /** How many times longer an item takes on tower than here. */
  readonly slowness?: number;
  readonly bytesPerS?: number;
  readonly asked?: Partial<PlacementRequest>;
  readonly isOfBatch?: boolean;
  readonly group?: Submission['group'];
}

/** The only slot here is taken, and the items wait for the project to reach tower. */
function waitingForTower(scene: Scene = {}): OriginWorld {
  const { items = 1, itemS = 1, slowness = 1, bytesPerS = SLOW_BYTES_PER_S, group } = scene;
  const here = self({ facts: { slots: 1 }, load: { slots_free: 0, jobs_running: 1 } });
  const tower = candidate('tower', {
    facts: { tools: { ...FACTS.tools, cargo: '1.80.0' } },
    node: { bytesPerS },
  });
  const world = new OriginWorld([here, tower], {
    historyOf: ({ placement }) => ({
      ...noHistoryOf(placement),
      durationS: itemS,
      coreUse: ONE_CORE,
      coreSlownessOf: (node) => ({ factor: node === tower.id ? slowness : 1, isCorrected: true }),
    }),
  });

  const workspace = { ...NEUTRAL_TERMS, bytesTo: () => PROJECT_BYTES, lacksCopy: () => true };
  const asked = { target: { kind: 'any' }, workspace, ...scene.asked } as const;
  for (let number = 1; number <= items; number++) {
    const submission = submissionOf(number, asked, { isOfBatch: scene.isOfBatch ?? true });
    world.step({ kind: 'submit', submission: { ...submission, ...(group && { group }) } });
    world.grant('tower', jobId(number), 1, { slots_free: 4 - number, jobs_running: number });
  }
  expect(statesOf(world, items)).toEqual(Array(items).fill('syncing'));
  world.effects.length = 0;
  return world;
}

const statesOf = (world: OriginWorld, items = 1): unknown[] =>
  Array.from(
    { length: items },
    (_, at) => world.origin.statusOf(jobId(at + 1), world.nowMs)?.state,
  );

const setLoadHere = (world: OriginWorld, load: Partial<Load>): void =>
  world.set('here', { load: { ...LOAD, slots_free: 1, ...load } });

function idleHere(world: OriginWorld, load: Partial<Load> = {}): void {
  setLoadHere(world, load);
  world.waitFor(world.nowMs + SOON_MS);
}

function reportLeft(world: OriginWorld, job: JobId, leftMs: number): void {
  const key = { job, attempt: 1, lease: LEASE };
  world.step({ kind: 'sync_progress', ...key, phase: 'syncing', detail: '', leftMs });
}

test('an item that waits for a slow copy asks for a slot here once this machine idles', () => {
  const world = waitingForTower();
  idleHere(world);
  expect(world.asked()).toEqual(['1@here']);
});

test('an item that is taken back stops its transfer and releases its lease', () => {
  const world = waitingForTower();
  idleHere(world);
  expect(world.effects).toContainEqual(expect.objectContaining({ kind: 'sync_abort' }));
  expect(world.sent(world.effects)).toEqual(['job.release tower', 'job.reserve here']);
});

test('an item that is taken back starts only here, even if its copy has just arrived', () => {
  const world = waitingForTower();
  idleHere(world);
  world.step({ kind: 'synced', job: jobId(1), attempt: 1, lease: LEASE, cwd: '/there' });
  world.grant('here', jobId(1));

  const starts = world.effects.filter((effect) => effect.kind === 'start');
  expect(starts.map(({ place }) => place.node)).toEqual([idOf('here')]);
});

test('no more items are taken back than there are free slots here, so the copy goes on', () => {
  const world = waitingForTower({ items: 3 });
  idleHere(world);
  expect(statesOf(world, 3)).toEqual(['syncing', 'syncing', 'reserving']);
});

test('40 items with a slow copy take at most 1.2 times as long as here alone', () => {
  const items = 40;
  const waiting = 4;
  const itemMs = 1000;
  const world = waitingForTower({ items: waiting });
  const beganMs = world.nowMs;
  world.waitFor(beganMs + (items - waiting) * itemMs);

  for (let number = waiting; number > 0; number--) {
    setLoadHere(world, {});
    const mayWait = (): boolean => world.nowMs - beganMs < 2 * items * itemMs;
    while (!world.asked().includes(`${number}@here`) && mayWait()) world.waitFor(world.nowMs + 10);
    world.run('here', jobId(number));
    setLoadHere(world, FULL);
    world.waitFor(world.nowMs + itemMs);
    world.end('here', jobId(number));
  }
  expect(world.nowMs - beganMs).toBeLessThan(1.2 * items * itemMs);
});

test('a slot that is free only between two items takes nothing back', () => {
  const world = waitingForTower();
  for (let gap = 0; gap < 20; gap++) {
    setLoadHere(world, {});
    world.waitFor(world.nowMs + 100);
    setLoadHere(world, FULL);
    world.waitFor(world.nowMs + 100);
  }
  expect(statesOf(world)).toEqual(['syncing']);
});

const COMMAND = { kind: 'line', line: 'make' } as const;
const groupOf = (count: number): Submission['group'] => ({
  commands: Array.from({ length: count }, () => COMMAND),
  halts: false,
  item_ms: 1000,
});

test('a group of short items is taken back as a whole', () => {
  const world = waitingForTower({ group: groupOf(5) });
  idleHere(world);
  expect(world.asked()).toEqual(['1@here']);
});

test.each<Scene & { readonly when: string; readonly load?: Partial<Load> }>([
  { when: 'it names its node', asked: { target: { kind: 'node', node: 'tower' } } },
  {
    when: 'only that node meets its requirements',
    asked: { requires: { ...NO_REQUIREMENTS, capabilities: ['tool:cargo'] } },
  },
  { when: 'it needs a lock, which may be taken here', asked: { locks: ['db'] } },
  { when: 'it is long, and that node is faster', itemS: 600, slowness: 0.5 },
  { when: 'it is a long group, and that node is faster', group: groupOf(200), slowness: 0.25 },
  { when: 'it is no item of a batch', isOfBatch: false },
  { when: 'this machine has no free slot', load: FULL },
  { when: 'this machine is to be kept free', load: { keep_free: 'always' } },
  { when: 'this machine is spared', load: { keep_free: 'when_overloaded', overloaded: true } },
  {
    when: 'this machine is short of memory',
    load: { memory_critical: true, memory_available_bytes: 1e8 },
  },
])('a job goes on waiting for its copy if $when', ({ load, ...scene }) => {
  const world = waitingForTower(scene);
  idleHere(world, load);
  expect(statesOf(world)).toEqual(['syncing']);
});

test('an item goes on waiting for a copy on a fast link that is nearly done', () => {
  const world = waitingForTower({ bytesPerS: 100e6 });
  world.waitFor(world.nowMs + 1500);
  idleHere(world);
  expect(statesOf(world)).toEqual(['syncing']);
});

test('an item goes on waiting if its copy reports that it is nearly done, as one of text may', () => {
  const world = waitingForTower();
  reportLeft(world, jobId(1), 1200);
  idleHere(world);
  expect(statesOf(world)).toEqual(['syncing']);
});

test('an item is taken back if its copy reports that it takes longer than the link promised', () => {
  const world = waitingForTower({ bytesPerS: 100e6, itemS: 20 });
  reportLeft(world, jobId(1), 60_000);
  idleHere(world);
  expect(world.asked()).toEqual(['1@here']);
});
