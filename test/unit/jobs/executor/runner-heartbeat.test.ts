import { afterEach, beforeEach, expect, onTestFinished, test, vi } from 'vitest';
import { RunnerHeartbeat } from '../../../../src/jobs/executor/runner-heartbeat.ts';
import type { Runner } from '../../../../src/processes/runner-client.ts';

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

/** The heartbeat of a runner that answers only when the test says so. */
function watched() {
  const openQuestions: (() => void)[] = [];
  const resumeStdin: Runner['resumeStdin'] = (_name, _stream, onOffset) =>
    void openQuestions.push(() => onOffset(null));
  const runner = { mux: { nextId: () => 1 }, resumeStdin } as unknown as Runner;

  const beats: string[] = [];
  const toldToCallers: string[] = [];
  const stateOf = (answers: boolean): string => (answers ? 'answers' : 'silent');
  const heartbeat = new RunnerHeartbeat(
    () => runner,
    (answers) => beats.push(stateOf(answers)),
  );
  onTestFinished(() => heartbeat.stop());

  return {
    heartbeat,
    openQuestions,
    beats,
    toldToCallers,
    ask: () => heartbeat.whenAnswered((answers) => toldToCallers.push(stateOf(answers))),
    answer: () => openQuestions.shift()?.(),
  };
}

test('a runner gets one question at a time, however many callers wait', () => {
  const { openQuestions, toldToCallers, ask, answer } = watched();
  ask();
  ask();
  expect(openQuestions).toHaveLength(1);
  expect(toldToCallers).toEqual([]);
  answer();
  expect(toldToCallers).toEqual(['answers', 'answers']);
});

test('a runner is silent after five seconds without an answer', () => {
  const { heartbeat, beats, toldToCallers, ask, answer } = watched();
  ask();
  answer();

  ask();
  vi.advanceTimersByTime(4900);
  expect(heartbeat.isResponsive).toBe(true);
  expect(toldToCallers).toEqual(['answers']);

  vi.advanceTimersByTime(2000);
  expect(heartbeat.isResponsive).toBe(false);
  expect(toldToCallers).toEqual(['answers', 'silent']);
  expect(beats).toEqual(['silent', 'silent']);
});

test('a silent runner stays so for every caller until its next answer', () => {
  const { heartbeat, beats, toldToCallers, ask, answer } = watched();
  ask();
  vi.advanceTimersByTime(6900);

  ask();
  expect(toldToCallers).toEqual(['silent', 'silent']);

  answer();
  expect(heartbeat.isResponsive).toBe(true);
  expect(beats.at(-1)).toBe('answers');
});
