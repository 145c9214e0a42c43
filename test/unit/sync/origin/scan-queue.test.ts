import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { ok } from '../../../../src/util/result.ts';
import type { SurveyRequest } from '../../../../src/sync/thread/origin-interface.ts';
import { ScanQueue } from '../../../../src/sync/origin/scan-queue.ts';
import { nowMs } from '../../../../src/platform/machine-loop.ts';
import { SURVEY } from './plain-survey.ts';

const request = (root: string): SurveyRequest => ({
  isBusy: false,
  budget: null,
  nodesWithTree: [],
  scan: {
    project: { root, key: '0'.repeat(32), kind: 'git' },
    ship: { include: [], exclude: [], ignored: [], git: true },
    secrets: {},
    filesMax: 10,
    bytesMax: 10,
  },
});

/** A queue in which a scan of /p is under way. Each scan lasts until the test finishes it. */
async function busyQueue() {
  const begun: { readonly root: string; readonly finish: () => void }[] = [];
  const queue = new ScanQueue({
    survey: ({ scan: { project } }) =>
      new Promise((resolve) =>
        begun.push({ root: project.root, finish: () => resolve(ok(SURVEY)) }),
      ),
  });
  void queue.scan(request('/p'), nowMs());
  await nextTurn();

  const finishLatest = async (): Promise<void> => {
    begun.at(-1)?.finish();
    await nextTurn();
  };
  return { queue, finishLatest, scannedRoots: () => begun.map(({ root }) => root) };
}

test('all who ask while a scan is under way share the next one', async () => {
  const { queue, finishLatest, scannedRoots } = await busyQueue();
  const second = queue.scan(request('/p'), nowMs());
  const third = queue.scan(request('/p'), nowMs());
  await nextTurn();
  expect(scannedRoots()).toEqual(['/p']);

  await finishLatest();
  expect(scannedRoots()).toEqual(['/p', '/p']);

  await finishLatest();
  expect(await second).toBe(await third);
});

test('the scan of one project does not wait for that of another', async () => {
  const { queue, scannedRoots } = await busyQueue();
  void queue.scan(request('/q'), nowMs());
  await nextTurn();
  expect(scannedRoots()).toEqual(['/p', '/q']);
});

test('whoever is content with an older scan gets the latest one', async () => {
  const { queue, finishLatest } = await busyQueue();
  const latest = queue.scan(request('/p'), nowMs());
  await finishLatest();
  await finishLatest();
  const longAgoMs = 0;
  expect(await queue.scan(request('/p'), longAgoMs)).toBe(await latest);
});

test('whoever needs a scan from now on gets a new one', async () => {
  const { queue, finishLatest, scannedRoots } = await busyQueue();
  await finishLatest();
  void queue.scan(request('/p'), nowMs());
  await nextTurn();
  expect(scannedRoots()).toEqual(['/p', '/p']);
});

test('a scan that fails is reported to those who wait for it, not to those after it', async () => {
  let fails = true;
  const queue = new ScanQueue({
    survey: () => (fails ? Promise.reject(new Error('broken')) : Promise.resolve(ok(SURVEY))),
  });
  const first = queue.scan(request('/p'), nowMs());
  await Promise.resolve();
  const second = queue.scan(request('/p'), nowMs());
  fails = false;
  await expect(first).rejects.toThrow('broken');
  expect(await second).toMatchObject({ ok: true });
});
