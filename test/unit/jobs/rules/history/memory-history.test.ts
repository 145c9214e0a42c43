import { expect, test } from 'vitest';
import { KEYS_MAX } from '../../../../../src/jobs/rules/history/duration-history.ts';
import { MemoryHistory, PEAKS_MAX } from '../../../../../src/jobs/rules/history/memory-history.ts';

const GIB = 2 ** 30;
const PASSED = true;
const FAILED = false;
const key = (exact: string, general = exact) => ({
  exact,
  general: `~${general}`,
  kind: `*${exact}`,
});

test('the most that a command took lately is expected of it', () => {
  const history = new MemoryHistory();
  expect(history.estimate(key('test'))).toBeNull();
  for (const bytes of [6 * GIB, GIB]) history.record(key('test'), bytes, PASSED);
  expect(history.estimate(key('test'))).toBe(6 * GIB);
  for (let run = 0; run < PEAKS_MAX; run++) history.record(key('test'), GIB, PASSED);
  expect(history.estimate(key('test'))).toBe(GIB);
});

test('a run that failed counts only where it took more', () => {
  const history = new MemoryHistory();
  history.record(key('test'), 2 * GIB, FAILED);
  for (let run = 0; run < PEAKS_MAX; run++) history.record(key('test'), GIB, FAILED);
  expect(history.estimate(key('test'))).toBe(2 * GIB);
});

test('a command that takes little memory is not remembered', () => {
  const history = new MemoryHistory();
  history.record(key('ls'), 1000, PASSED);
  expect(history.snapshot()).toEqual([]);
});

test('a command that once took much memory is forgotten when it takes little', () => {
  const history = new MemoryHistory();
  history.record(key('test'), GIB, PASSED);
  for (let run = 0; run < PEAKS_MAX; run++) history.record(key('test'), 1000, PASSED);
  expect(history.snapshot()).toEqual([]);
});

test('a new command is taken for one that differs in numbers, where those are alike', () => {
  const history = new MemoryHistory();
  history.record(key('shard 1', 'shard #'), 2 * GIB, PASSED);
  history.record(key('shard 2', 'shard #'), 3 * GIB, PASSED);
  expect(history.estimate(key('shard 3', 'shard #'))).toBe(3 * GIB);
  for (const bytes of [GIB / 2, 40 * GIB, 50 * GIB])
    history.record(key('shard 1', 'shard #'), bytes, PASSED);
  expect(history.estimate(key('shard 3', 'shard #'))).toBeNull();
});

function fullHistory(): MemoryHistory {
  const history = new MemoryHistory();
  for (let at = 0; at < KEYS_MAX; at++) history.record(key(`c${at}`), GIB + at, PASSED);
  return history;
}

test('the history of memory is bounded', () => {
  const history = fullHistory();
  expect(history.snapshot()).toHaveLength(KEYS_MAX);
  expect(history.estimate(key('c0'))).toBeNull();
});

test('the history of memory is the same after it was stored', () => {
  const stored = fullHistory().snapshot();
  expect(new MemoryHistory(stored).snapshot()).toEqual(stored);
});
