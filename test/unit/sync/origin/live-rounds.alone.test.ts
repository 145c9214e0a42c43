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

test.each([
  { sync: {}, kinds: Array<string>(10).fill('outward') },
  { sync: { live: true }, kinds: Array<string>(10).fill('full') },
  { sync: { returns: false }, kinds: [] },
])(
  'the round of every second goes outward, and both ways for a live job: $sync',
  async ({ sync, kinds }) => {
    const rig = newRig();
    await rig.start(1, 'beta', sync);
    expect(await roundsWithin(rig, 10_500)).toEqual(kinds);
    await awaited(rig.end(1));
    expect([await roundsWithin(rig, 10_000), vi.getTimerCount()]).toEqual([[], 0]);
  },
);

test('rounds without changes come less often while they are slow, but at least twice a minute', async () => {
  const rig = newRig();
  await rig.start(1);
  rig.roundMs = 2000;
  expect(await roundsWithin(rig, 10_000)).toHaveLength(3);
  expect(await roundsWithin(rig, 65_000)).toHaveLength(2);
  rig.roundMs = 10;
  await roundsWithin(rig, 33_000);
  expect(await roundsWithin(rig, 10_000)).toHaveLength(10);
});

test('rounds that are slow since they carry files do not put off the next', async () => {
  const rig = newRig();
  await rig.start(1, 'beta', { live: true });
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
