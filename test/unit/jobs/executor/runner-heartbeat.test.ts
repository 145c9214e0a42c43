import { afterEach, beforeEach, expect, onTestFinished, test, vi } from 'vitest';
import { RunnerHeartbeat } from '../../../../src/jobs/executor/runner-heartbeat.ts';
import type { Runner } from '../../../../src/processes/runner-client.ts';

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

/** After this time, what the runner has said no longer proves that it is there. */
const STALE_MS = 60;

/** The heartbeat of a runner that answers only when the test says so. */
function watched(runnerFacts: Partial<Runner> = {}) {
  const openQuestions: (() => void)[] = [];
  const resumeStdin: Runner['resumeStdin'] = (_name, _stream, onOffset) =>
    void openQuestions.push(() => onOffset(null));
  const runner = { mux: { nextId: () => 1 }, resumeStdin, ...runnerFacts } as unknown as Runner;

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

/** A runner that was asked ahead, and has answered the one caller that waited. */
function afterAnswerAhead() {
  const runner = watched();
  runner.heartbeat.pingAhead();
  runner.ask();
  runner.answer();
  return runner;
}

test('a caller that asked the runner ahead waits while the answer is missing', () => {
  const { heartbeat, toldToCallers, ask, answer } = watched();
  heartbeat.pingAhead();
  ask();
  expect(toldToCallers).toEqual([]);
  answer();
  expect(toldToCallers).toEqual(['answers']);
});

test('a caller that asked the runner ahead need not wait while the answer is fresh', () => {
  const { openQuestions, toldToCallers, ask } = afterAnswerAhead();
  ask();
  expect(openQuestions).toHaveLength(0);
  expect(toldToCallers).toEqual(['answers', 'answers']);
});

test('a caller waits for a new answer of the runner once the last one is old', () => {
  const { openQuestions, toldToCallers, ask } = afterAnswerAhead();
  vi.advanceTimersByTime(STALE_MS);
  ask();
  expect(openQuestions).toHaveLength(1);
  expect(toldToCallers).toEqual(['answers']);
});

test('a runner is not asked ahead for a moment after it has spoken', () => {
  const { heartbeat, openQuestions, toldToCallers, ask } = watched({
    receivedAtMs: performance.now(),
  });
  heartbeat.pingAhead();
  ask();
  expect(openQuestions).toHaveLength(0);
  expect(toldToCallers).toEqual(['answers']);

  vi.advanceTimersByTime(STALE_MS);
  heartbeat.pingAhead();
  ask();
  expect(openQuestions).toHaveLength(1);
  expect(toldToCallers).toEqual(['answers']);
});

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
