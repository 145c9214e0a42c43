import { expect, test, vi } from 'vitest';
import { pause } from '../../../../src/host/pause.ts';
import { jobId } from '../../core/scheduling/origin-world.ts';
import { awaited, bringing, roundsRigs } from './rounds-rig.ts';

const newRig = roundsRigs();
const numbersTo = (count: number): number[] => Array.from({ length: count }, (_, index) => index + 1);

test('jobs that wait for the same tree share one round, and a project has one round at a time', async () => {
  const rig = newRig();
  const grants = await Promise.all(numbersTo(6).map((number) => rig.submit(number, number === 3 ? 'gamma' : 'beta')));
  await awaited(Promise.all(grants.map((grant) => grant())));
  expect(rig.requests.map(({ nodeName, starting }) => [nodeName, starting])).toEqual([
    ['beta', [jobId(1)]],
    ['beta', [2, 4, 5, 6].map(jobId)],
    ['gamma', [jobId(3)]],
  ]);
  expect(rig.mostAtOnce).toBe(1);
});

test('200 short jobs share their rounds, and only a handful of those look at every file', async () => {
  const rig = newRig();
  const waiting = numbersTo(200);
  const grants = await Promise.all(waiting.map((number) => rig.submit(number)));
  const slot = async (): Promise<void> => {
    for (let number = waiting.shift(); number !== undefined; number = waiting.shift()) {
      await grants[number - 1]?.();
      await pause(20);
      await rig.end(number);
    }
  };
  await awaited(Promise.all(numbersTo(8).map(slot)));
  await vi.advanceTimersByTimeAsync(5000);
  expect(rig.requests.length).toBeLessThan(200);
  expect(rig.requests.filter(({ isThorough }) => isThorough).length).toBeLessThanOrEqual(5);
  expect(rig.requests.at(-1)).toMatchObject({ kind: 'full', isThorough: true });
  expect(rig.jobs.all).toEqual([]);
});

test('a job that ends during a round gets a later one, and hears of all that came while it ran', async () => {
  const rig = newRig();
  await rig.start(1);
  await rig.start(2);
  rig.tell = () => bringing(`file-${rig.requests.length}`);
  const [first, second] = await awaited(Promise.all([rig.end(1), rig.end(2)]));
  expect([first.changes.returned, second.changes.returned]).toEqual([['file-3'], ['file-3', 'file-4']]);
});

test('jobs that share a tree get what any of them includes, and lack only what all of them exclude', async () => {
  const rig = newRig();
  await rig.start(1, 'beta', { include: ['data'], exclude: ['docs'] });
  await rig.start(2, 'beta', { exclude: ['docs', 'images'] });
  expect(rig.requests.at(-1)?.scan.ship).toMatchObject({ include: ['data'], exclude: ['docs'] });
});

test('a round that throws fails its own job only', async () => {
  const rig = newRig();
  rig.tell = () => {
    throw new Error('the thread was lost');
  };
  expect(await rig.start(1)).toMatchObject({ kind: 'sync_failed', final: false });
  rig.tell = () => ({});
  expect(await rig.start(2)).toMatchObject({ kind: 'synced' });
});
