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

test('who asks while a scan is under way shares the next one; other projects do not wait', async () => {
  const begun: { readonly root: string; readonly finish: () => void }[] = [];
  const queue = new ScanQueue({
    survey: ({ scan: { project } }) =>
      new Promise((resolve) =>
        begun.push({ root: project.root, finish: () => resolve(ok(SURVEY)) }),
      ),
  });
  const first = queue.scan(request('/p'), nowMs());
  await nextTurn();
  const second = queue.scan(request('/p'), nowMs());
  const third = queue.scan(request('/p'), nowMs());
  const other = queue.scan(request('/q'), nowMs());
  await nextTurn();
  expect(begun.map(({ root }) => root)).toEqual(['/p', '/q']);
  begun[0]?.finish();
  await first;
  await nextTurn();
  expect(begun.map(({ root }) => root)).toEqual(['/p', '/q', '/p']);
  begun[2]?.finish();
  expect(await second).toBe(await third);
  begun[1]?.finish();
  await other;
  expect(await queue.scan(request('/p'), 0)).toBe(await second);
  void queue.scan(request('/p'), nowMs());
  await nextTurn();
  expect(begun).toHaveLength(4);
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
