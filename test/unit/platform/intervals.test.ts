import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { every } from '../../../src/platform/intervals.ts';

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

function startTwoTasks() {
  const calls: string[] = [];
  const stopFirst = every(1000, () => calls.push(`first ${performance.now()}`));
  vi.advanceTimersByTime(300);
  const stopSecond = every(1000, () => calls.push(`second ${performance.now()}`));
  vi.advanceTimersByTime(1800);
  return { calls, stopFirst, stopSecond };
}

test('tasks that began at different times are called together, once in each interval', () => {
  const { calls } = startTwoTasks();
  expect(calls).toEqual(['first 1000', 'second 1000', 'first 2000', 'second 2000']);
});

test('a task that was stopped is called no more', () => {
  const { calls, stopFirst, stopSecond } = startTwoTasks();
  calls.length = 0;

  stopFirst();
  vi.advanceTimersByTime(1000);
  stopSecond();
  vi.advanceTimersByTime(5000);

  expect(calls).toEqual(['second 3000']);
});

test('a timer that fires a little early does not have the next call follow at once', () => {
  const times: number[] = [];
  const stop = every(1000, () => times.push(performance.now()));
  vi.advanceTimersByTime(400);
  const now = vi.spyOn(performance, 'now').mockReturnValue(999.6);
  vi.advanceTimersByTime(600);
  now.mockRestore();
  expect(times).toEqual([999.6]);
  vi.advanceTimersByTime(990);
  expect(times).toHaveLength(1);
  vi.advanceTimersByTime(20);
  expect(times).toHaveLength(2);
  stop();
});
