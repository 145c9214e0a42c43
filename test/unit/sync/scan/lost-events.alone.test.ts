// Scans on macOS, whose file watcher may lose any event without a word. Here it loses all of them.
import { EventEmitter } from 'node:events';
import { afterEach, beforeEach, expect, onTestFinished, test, vi } from 'vitest';
import type { ScanDepth } from '../../../../src/sync/scan/scan-types.ts';
import { temporaryFolders } from '../../../fixtures/temporary-folder.ts';
import { Bench } from './bench.ts';

vi.mock('node:fs', async (original) => ({
  ...(await original<object>()),
  watch: () => Object.assign(new EventEmitter(), { close: () => undefined }),
}));
vi.mock('../../../../src/platform/system/this-system.ts', async (original) => {
  const { system } = await original<{ system: object }>();
  return { system: Object.assign(system, { watchesRecursively: true }) };
});

const SOURCE = 'src/main.js';
const DEPENDENCY = 'node_modules/a/index.js';
const PATHS = [SOURCE, DEPENDENCY];
/** Longer than a watcher takes to start, and shorter than any trust in it lasts. */
const MOMENT_MS = 2000;
const TRUST_OF_SMALL_PROJECT_MS = 5000;

const temporary = temporaryFolders();
// Scans check a file that has just changed in any case, so the clock is an hour ahead of the disk's.
beforeEach(
  () => void vi.useFakeTimers({ toFake: ['Date', 'performance'], now: Date.now() + 3_600_000 }),
);
afterEach(() => void vi.useRealTimers());

async function newlyWatchedProject() {
  const made = new Bench(temporary(), { [SOURCE]: '', [DEPENDENCY]: '' });
  onTestFinished(() => made.scanner.stopWatching());
  await made.scan({}, 'hinted');

  return {
    made,
    async findsChangeOf(path: string, depth: ScanDepth): Promise<boolean> {
      made.write({ [path]: 'changed' });
      const entry = (await made.scan({}, depth)).entries.get(path);
      return entry?.kind === 'file' && entry.size > 0;
    },
  };
}

async function watchedProject() {
  const project = await newlyWatchedProject();
  vi.advanceTimersByTime(MOMENT_MS);
  await project.made.scan({}, 'hinted');
  return project;
}

test.each(PATHS)('a scan before or after a command finds a change of %s', async (path) => {
  const project = await watchedProject();
  expect(await project.findsChangeOf(path, 'watched')).toBe(true);
});

test.each(PATHS)('a scan during a command leaves %s to the watcher at first', async (path) => {
  const project = await watchedProject();
  expect(await project.findsChangeOf(path, 'hinted')).toBe(false);
});

test.each(PATHS)('a scan during a command finds a change of %s within seconds', async (path) => {
  const project = await watchedProject();
  vi.advanceTimersByTime(TRUST_OF_SMALL_PROJECT_MS);
  expect(await project.findsChangeOf(path, 'hinted')).toBe(true);
});

test.each(PATHS)('a change of %s is found while the watcher starts', async (path) => {
  const project = await newlyWatchedProject();
  expect(await project.findsChangeOf(path, 'hinted')).toBe(true);
});

test.each(PATHS)('a change of %s is found while another project gets a watcher', async (path) => {
  const project = await watchedProject();
  await newlyWatchedProject();
  expect(await project.findsChangeOf(path, 'hinted')).toBe(true);
});

test.each(PATHS)('a change of %s is found while another watcher is closed', async (path) => {
  const other = await newlyWatchedProject();
  const project = await watchedProject();
  other.made.scanner.stopWatching();
  expect(await project.findsChangeOf(path, 'hinted')).toBe(true);
});

test.each<[string, (made: Bench) => unknown, boolean]>([
  ['at once', () => undefined, true],
  ['after some seconds', () => vi.advanceTimersByTime(TRUST_OF_SMALL_PROJECT_MS), false],
  ['after another scan', (made) => made.scan({}, 'hinted'), false],
  ['after a change by a round', (made) => made.scanner.forgetEarlyScan(), false],
])('whether an early scan serves a round that follows %s', async (_, between, serves) => {
  const { made } = await watchedProject();
  await made.scan({}, 'watched');
  made.scanner.noteEarlyScan();
  await between(made);
  expect(made.scanner.wasJustScannedEarly).toBe(serves);
});
