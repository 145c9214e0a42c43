import { availableParallelism } from 'node:os';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { CHECK_MS, MACHINE_SHARE, ThreadRest } from '../../../../src/sync/files/thread-rest.ts';

const STEP_MS = 30;
let cpuMs = 0;

beforeEach(() => {
  vi.useFakeTimers();
  vi.spyOn(process, 'threadCpuUsage').mockImplementation(() => ({ user: cpuMs * 1000, system: 0 }));
});
afterEach(() => {
  vi.useRealTimers();
  vi.restoreAllMocks();
});

function newRest(isWanted = true): ThreadRest {
  const rest = new ThreadRest();
  rest.isWanted = async () => isWanted;
  return rest;
}

/** @returns how long an operation has rested after a step of this length */
async function restAfter(rest: ThreadRest, stepMs: number, isAhead = true): Promise<number> {
  const rested = rest.during(isAhead, async () => {
    const beganMs = performance.now();
    cpuMs += stepMs;
    await rest.takeIfDue();
    return performance.now() - beganMs;
  });
  await vi.runAllTimersAsync();
  return rested;
}

it('a copy that is sent ahead takes only its share of the machine', async () => {
  const restedMs = await restAfter(newRest(), STEP_MS);
  const coresUsed = STEP_MS / (STEP_MS + restedMs);
  expect(coresUsed).toBeCloseTo(Math.min(1, MACHINE_SHARE * availableParallelism()), 1);
});

it('it does not rest while the daemon wants no rest', async () => {
  expect(await restAfter(newRest(false), STEP_MS)).toBe(0);
});

it('an operation that somebody waits for never rests', async () => {
  expect(await restAfter(newRest(), STEP_MS, false)).toBe(0);
});

it('a rest ends soon once an operation comes that somebody waits for', async () => {
  const rest = newRest();
  const neverEnds = (): Promise<void> => Promise.withResolvers<void>().promise;
  setTimeout(() => void rest.during(false, neverEnds), 1);
  expect(await restAfter(rest, 1000)).toBeLessThanOrEqual(CHECK_MS);
});
