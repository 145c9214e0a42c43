/** The screen remembers all that its process has written, so no other file shares this process. */
import { afterEach, beforeEach, expect, onTestFinished, test, vi } from 'vitest';
import { BatchWaitLine } from '../../../../src/cli/map/batch-wait-line.ts';
import type { JobNews } from '../../../../src/client/batch/batch-waits.ts';
import type { StateEvent } from '../../../../src/client/job-session.ts';

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

const job = (facts: Partial<StateEvent>, hasBegun = false): JobNews => ({
  event: { kind: 'state', state: 'running', node: 'tower', detail: '', ...facts },
  hasBegun,
});
const QUEUED = job({ state: 'queued', node: null, detail: 'waits for a slot' });
const SENDING = job({ state: 'syncing', detail: 'sends files' });
const RUNNING = job({}, true);
const RETURNING = job({ state: 'syncing', detail: 'brings changes back' }, true);
const SILENT = job({ node: 'attic', away: { node: 'attic', fate: 'ends', in_ms: 1 } }, true);

function lineFor(jobs: readonly JobNews[], isTTY = true) {
  const written: string[] = [];
  const write = (text: string): boolean => written.push(text) > 0;
  const stream = { isTTY, columns: 80, write } as unknown as NodeJS.WriteStream;
  const line = new BatchWaitLine(() => jobs, stream, write);
  onTestFinished(() => line.close());
  line.showReasons();
  return { line, written };
}

test.each([
  ['waits for a slot', [{ event: null, hasBegun: false }, SILENT, QUEUED]],
  ['sends files', [QUEUED, SENDING]],
  ['brings changes back', [RETURNING]],
])('a batch of which no command runs shows "%s"', (reason, jobs) => {
  const { written } = lineFor(jobs);
  vi.advanceTimersByTime(1000);
  expect(written.at(-1)).toContain(reason);
});

test('a batch shows no reason to wait while one of its commands runs', () => {
  const { written } = lineFor([QUEUED, RUNNING]);
  vi.advanceTimersByTime(60_000);
  expect(written).toEqual([]);
});

test('a batch shows no reason to wait while its jobs keep ending', () => {
  const { line, written } = lineFor([QUEUED]);
  for (let ended = 0; ended < 20; ended++) {
    vi.advanceTimersByTime(200);
    line.onJobEnd();
  }
  expect(written).toEqual([]);
});

test('a batch shows no reason to wait without a terminal', () => {
  const { written } = lineFor([QUEUED], false);
  vi.advanceTimersByTime(60_000);
  expect(written).toEqual([]);
});

test.each([
  ['the results of 2 jobs from tower', [RETURNING, RETURNING]],
  ['an answer from attic, and for the end of 1 job on tower', [RUNNING, SILENT]],
  ['its output to be read', []],
])('after Ctrl-C, one line says that a batch still waits for %s', (what, jobs) => {
  const { line, written } = lineFor(jobs);
  line.onSignal('SIGINT');
  vi.advanceTimersByTime(60_000);
  expect(written).toEqual([`still waits for ${what}; another Ctrl-C leaves`]);
});

test('a Ctrl-C that is over within a second prints nothing', () => {
  const { line, written } = lineFor([RETURNING]);
  line.onSignal('SIGINT');
  vi.advanceTimersByTime(900);
  line.close();
  vi.advanceTimersByTime(60_000);
  expect(written).toEqual([]);
});
