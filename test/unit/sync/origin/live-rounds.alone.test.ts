import { expect, test, vi } from 'vitest';
import { awaited, bringing, type RoundsRig, roundsRigs } from './rounds-rig.ts';

// These tests have a process of their own, since they count its timers.
const newRig = roundsRigs();

/** The kinds of the rounds that begin within that time. */
async function roundsWithin(rig: RoundsRig, ms: number): Promise<string[]> {
  const before = rig.requests.length;
  await vi.advanceTimersByTimeAsync(ms);
  return rig.requests.slice(before).map(({ kind }) => kind);
}

const JOBS = [
  {
    job: 'a plain job',
    sync: {},
    gets: 'an outward round',
    kinds: Array<string>(10).fill('outward'),
  },
  {
    job: 'a live job',
    sync: { live: true },
    gets: 'a full round',
    kinds: Array<string>(10).fill('full'),
  },
  { job: 'a job on a snapshot', sync: { returns: false }, gets: 'no round', kinds: [] },
];

test.each(JOBS)('$job gets $gets every second', async ({ sync, kinds }) => {
  const rig = newRig();
  await rig.start(1, 'beta', sync);
  expect(await roundsWithin(rig, 10_500)).toEqual(kinds);
});

test.each(JOBS)('no round and no timer is left after the end of $job', async ({ sync }) => {
  const rig = newRig();
  await rig.start(1, 'beta', sync);
  await vi.advanceTimersByTimeAsync(10_500);
  await awaited(rig.end(1));

  expect(await roundsWithin(rig, 10_000)).toEqual([]);
  expect(vi.getTimerCount()).toBe(0);
});

/** A running job, whose last three rounds have each taken 2 s and found no change. */
async function afterThreeSlowRounds(): Promise<RoundsRig> {
  const rig = newRig();
  await rig.start(1);
  rig.roundMs = 2000;
  expect(await roundsWithin(rig, 10_000)).toHaveLength(3);
  return rig;
}

test('after three slow rounds without changes, rounds come only twice a minute', async () => {
  const rig = await afterThreeSlowRounds();
  expect(await roundsWithin(rig, 65_000)).toHaveLength(2);
});

test('rounds come every second again once they are no longer slow', async () => {
  const rig = await afterThreeSlowRounds();
  await vi.advanceTimersByTimeAsync(65_000);
  rig.roundMs = 10;
  await vi.advanceTimersByTimeAsync(33_000);
  expect(await roundsWithin(rig, 10_000)).toHaveLength(10);
});

test('rounds that are slow since they carry files do not put off the next', async () => {
  const rig = newRig();
  await rig.start(1, 'beta', { live: true });
  // With the shortest pause, of 800 ms, a round begins every 3 s.
  rig.roundMs = 2200;
  rig.tell = () => bringing('a');
  expect(await roundsWithin(rig, 30_000)).toHaveLength(10);
});

test('a silent node holds up one round, and none after that', async () => {
  const rig = newRig();
  await rig.start(1);
  rig.silent.add('beta');
  expect(await roundsWithin(rig, 60_000)).toHaveLength(1);
});

test('rounds go on when the link is back', async () => {
  const rig = newRig();
  await rig.start(1);
  rig.away.add('beta');
  expect(await roundsWithin(rig, 10_000)).toEqual([]);
  rig.away.clear();
  expect(await roundsWithin(rig, 1000)).toEqual(['outward']);
});
