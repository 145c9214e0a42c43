import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { RunnerHeartbeat } from '../../../../src/jobs/executor/runner-heartbeat.ts';
import type { Runner } from '../../../../src/processes/runner-client.ts';

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

const runnerOf = (asked: (() => void)[]): Runner => {
  const resumeStdin: Runner['resumeStdin'] = (_name, _stream, onOffset) =>
    void asked.push(() => onOffset(null));
  return { mux: { nextId: () => 1 }, resumeStdin } as unknown as Runner;
};

test('a caller that asked the runner ahead need not wait, unless the answer is missing or old', () => {
  const asked: (() => void)[] = [];
  const runner = runnerOf(asked);
  const pulse = new RunnerHeartbeat(
    () => runner,
    () => undefined,
  );
  let told = 0;
  const ask = (): void => pulse.whenAnswered(() => (told += 1));
  pulse.pingAhead();
  ask();
  expect(told).toBe(0);
  asked.shift()?.();
  expect(told).toBe(1);
  ask();
  expect([asked.length, told]).toEqual([0, 2]);
  vi.advanceTimersByTime(60);
  ask();
  expect([asked.length, told]).toEqual([1, 2]);
  pulse.stop();
});

test('a runner that has just spoken is not asked ahead', () => {
  const asked: (() => void)[] = [];
  const runner = { ...runnerOf(asked), receivedAtMs: performance.now() };
  const pulse = new RunnerHeartbeat(
    () => runner,
    () => undefined,
  );
  const told: boolean[] = [];
  pulse.pingAhead();
  pulse.whenAnswered((answers) => told.push(answers));
  expect([asked.length, told]).toEqual([0, [true]]);
  // It may have stopped since.
  vi.advanceTimersByTime(60);
  pulse.pingAhead();
  pulse.whenAnswered((answers) => told.push(answers));
  expect([asked.length, told]).toEqual([1, [true]]);
  pulse.stop();
});

test('a runner is silent after five seconds without an answer, until the next one', () => {
  const asked: (() => void)[] = [];
  const runner = runnerOf(asked);
  const beats: boolean[] = [];
  const pulse = new RunnerHeartbeat(
    () => runner,
    (answers) => beats.push(answers),
  );
  const told: boolean[] = [];
  const ask = (): void => pulse.whenAnswered((answers) => told.push(answers));
  ask();
  ask();
  // One question at a time, whoever waits for its answer.
  expect([asked.length, told]).toEqual([1, []]);
  asked.shift()?.();
  expect(told).toEqual([true, true]);
  ask();
  vi.advanceTimersByTime(4900);
  expect([pulse.isResponsive, told.length]).toEqual([true, 2]);
  vi.advanceTimersByTime(2000);
  expect([pulse.isResponsive, told, beats]).toEqual([false, [true, true, false], [false, false]]);
  ask();
  expect(told.at(-1)).toBe(false);
  asked.shift()?.();
  expect([pulse.isResponsive, beats.at(-1)]).toEqual([true, true]);
  pulse.stop();
});
