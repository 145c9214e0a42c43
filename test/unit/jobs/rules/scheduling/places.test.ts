import { expect, test } from 'vitest';
import type { JobId } from '../../../../../src/util/ids.ts';
import { idOf } from './nodes.ts';
import { jobId, one, OriginWorld, slotless } from './origin-world.ts';

const ON_BETA = { target: { kind: 'node', node: 'beta' } } as const;
const WAITING = [1, 2, 3].map(jobId);

/** Three jobs of two submitters wait for beta, which has refused the first. Gamma is free. */
function worldWithQueue(): OriginWorld {
  const world = new OriginWorld([slotless, one('beta'), one('gamma')]);
  world.refuse('beta', world.submit(1, { submitter: 'a' }, ON_BETA), 'full');
  world.submit(2, { submitter: 'a' }, ON_BETA);
  world.submit(3, { submitter: 'b' }, ON_BETA);
  return world;
}

function placeOf(world: OriginWorld, job: JobId): string {
  const status = world.origin.statusOf(job, world.nowMs);
  return `#${status?.queuePosition}, ${/\w+ of \d+/.exec(status?.detail ?? '')?.[0]}`;
}

const placesOf = (world: OriginWorld): string[] => WAITING.map((job) => placeOf(world, job));
const PLACES = ['#1, 1st of 3', '#3, 3rd of 3', '#2, 2nd of 3'];

test('the places of all waiting jobs count the newest one at once', () => {
  expect(placesOf(worldWithQueue())).toEqual(PLACES);
});

test('no place changes while a node is asked again for a waiting job', () => {
  const world = worldWithQueue();
  world.waitFor(world.nowMs + 1300);
  expect(world.asked()).toEqual(['1@beta', '1@beta']);
  expect(placesOf(world)).toEqual(PLACES);
});

test('no place changes for a new job that asks a free node', () => {
  const world = worldWithQueue();
  world.submit(4, { submitter: 'c' });
  expect(world.lastAsked()).toBe('gamma');
  expect(placesOf(world)).toEqual(PLACES);
});

test('waiting jobs move up once one of them has its slot', () => {
  const world = worldWithQueue();
  world.waitFor(world.nowMs + 1300);
  world.grant('beta', jobId(1));
  expect(placesOf(world).slice(1)).toEqual(['#2, 2nd of 2', '#1, 1st of 2']);
});

test('a job that has just been queued names the nodes for which it waits', () => {
  const world = new OriginWorld([slotless, one('beta')]);
  world.refuse('beta', world.submit(1), 'full');
  const job = world.submit(2, {}, ON_BETA);
  expect(world.origin.statusOf(job, world.nowMs)?.waitsAt).toEqual([idOf('beta')]);
});
