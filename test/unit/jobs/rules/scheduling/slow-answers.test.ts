import { describe, expect, test } from 'vitest';
import {
  ANSWER_MS_MAX,
  ANSWER_REMEMBERED_MS,
  RESERVE_TIMEOUT_MS,
} from '../../../../../src/jobs/rules/scheduling/answer-times.ts';
import { one, OriginWorld, slotless } from './origin-world.ts';

/** Runs the origin's timers until it has asked for a slot so often. */
function waitForRequests(world: OriginWorld, count: number): void {
  for (let timers = 0; world.asked().length < count && timers < 100; timers++)
    world.waitFor(world.origin.nextDeadlineMs() ?? world.nowMs);
  expect(world.asked()).toHaveLength(count);
}

const timeLeftMs = (world: OriginWorld) => (world.origin.nextDeadlineMs() ?? 0) - world.nowMs;

/** Submits a job, whose first request is granted too late, and whose second one is open. */
function afterLateGrant() {
  const world = new OriginWorld([slotless, one('beta')]);
  const job = world.submit(1);
  world.waitFor(world.nowMs + RESERVE_TIMEOUT_MS + 500);
  world.grant('beta', job);
  waitForRequests(world, 2);
  return { world, job };
}

describe('slow answers to requests for slots', () => {
  test('a node that always answers too late still gets the job', () => {
    const { world, job } = afterLateGrant();
    world.waitFor(world.nowMs + RESERVE_TIMEOUT_MS + 500);
    world.grant('beta', job);
    expect(world.origin.statusOf(job, world.nowMs)?.state).toBe('starting');
  });

  test('a node that grants a slot at once again gets the usual time for its next answer', () => {
    const { world, job } = afterLateGrant();
    world.grant('beta', job);
    world.end('beta', job);
    world.submit(2);
    waitForRequests(world, 3);
    expect(timeLeftMs(world)).toBeCloseTo(RESERVE_TIMEOUT_MS);
  });

  test('a node that has answered slowly keeps its longer time for answers after a quick refusal', () => {
    const { world, job } = afterLateGrant();
    world.refuse('beta', job, 'full');
    waitForRequests(world, 3);
    expect(timeLeftMs(world)).toBeGreaterThan(2 * RESERVE_TIMEOUT_MS);
  });

  test('a slow answer is forgotten after a while', () => {
    const { world, job } = afterLateGrant();
    world.refuse('beta', job, 'full');
    waitForRequests(world, 3);

    world.waitFor(world.nowMs + ANSWER_REMEMBERED_MS);
    waitForRequests(world, world.asked().length + 1);
    expect(timeLeftMs(world)).toBeCloseTo(RESERVE_TIMEOUT_MS);
  });

  test('a node that never answers gets no more time than usual', () => {
    const world = new OriginWorld([slotless, one('beta')]);
    world.submit(1);
    waitForRequests(world, 5);
    expect(timeLeftMs(world)).toBeCloseTo(RESERVE_TIMEOUT_MS);
  });

  test('the time for an answer is bounded, however late the last one was', () => {
    const world = new OriginWorld([slotless, one('beta')]);
    const job = world.submit(1);
    waitForRequests(world, 20);
    world.refuse('beta', job, 'full');
    waitForRequests(world, 21);
    expect(timeLeftMs(world)).toBeCloseTo(ANSWER_MS_MAX);
  });
});
