import { expect, test } from 'vitest';
import { makeJobId } from '../../../../../src/util/ids.ts';
import {
  JobQueue,
  type QueueEntry,
  AGING_MS,
  NEWCOMER_TURNS,
} from '../../../../../src/jobs/rules/scheduling/job-queue.ts';

let sequence = 0;
function waiting(submitter: string, more: Partial<QueueEntry> = {}): QueueEntry {
  sequence += 1;
  return {
    job: makeJobId(sequence, new Uint8Array(16)),
    sequence,
    priority: 0,
    submitter,
    sinceMs: 0,
    ...more,
  };
}

const names = (queue: JobQueue, count: number, nowMs = 0): string =>
  queue
    .inOrder(nowMs, count)
    .map(({ submitter }) => submitter)
    .join('');

function queueOf(...jobs: readonly QueueEntry[]): JobQueue {
  const queue = new JobQueue();
  for (const job of jobs) queue.put(job);
  return queue;
}

function takeNext(queue: JobQueue, nowMs = 0): QueueEntry {
  const [next] = queue.inOrder(nowMs, 1);
  if (next === undefined) throw new Error('the queue is empty');
  queue.take(next);
  return next;
}

test('submitters take turns, however many jobs one brought', () => {
  const queue = queueOf(...'aaaaabbc'.split('').map((name) => waiting(name)));
  expect(names(queue, 8)).toBe('abcabaaa');
  const taken: string[] = [];
  while (queue.size > 0) {
    const next = takeNext(queue);
    queue.settled(next.job);
    taken.push(next.submitter);
  }
  expect(taken.join('')).toBe('abcabaaa');
});

test('a newcomer waits for one turn, not for all that came before', () => {
  const queue = queueOf(...Array.from({ length: 50 }, () => waiting('a')));
  takeNext(queue);
  queue.put(waiting('b'));
  expect(names(queue, 3)).toBe('baa');
});

test('a submitter whose command runs has had its turn, though nothing of it waited since', () => {
  const queue = queueOf(waiting('a'));
  takeNext(queue);
  for (const name of 'aaab') queue.put(waiting(name));
  expect(names(queue, 4)).toBe('baaa');
});

test('newcomers without end keep nobody waiting for ever', () => {
  const queue = queueOf(waiting('a'));
  queue.settled(takeNext(queue).job);
  queue.put(waiting('a'));
  let turns = 0;
  for (let next = ''; next !== 'a'; turns++) {
    expect(turns).toBeLessThanOrEqual(NEWCOMER_TURNS);
    queue.put(waiting(`shell ${turns}`));
    const taken = takeNext(queue);
    queue.settled(taken.job);
    next = taken.submitter;
  }
  expect(turns).toBeGreaterThan(1);
});

test('a newcomer still goes first after many turns whose jobs have come back to the queue', () => {
  const queue = queueOf(waiting('a'), waiting('a'));
  queue.settled(takeNext(queue).job);
  for (let turn = 0; turn < 2 * NEWCOMER_TURNS; turn++) queue.put(takeNext(queue));
  queue.put(waiting('b'));
  expect(names(queue, 2)).toBe('ba');
});

test('within a submitter the first comes first', () => {
  const jobs = [waiting('a'), waiting('a'), waiting('a')];
  expect(queueOf(...jobs.toReversed()).inOrder(0, 3)).toEqual(jobs);
});

test('a job that was asked for in vain gives its submitter the turn back', () => {
  const queue = queueOf(waiting('a'), waiting('a'), waiting('b'));
  const next = takeNext(queue);
  expect(next.submitter).toBe('a');
  expect(names(queue, 2)).toBe('ba');
  queue.put(next);
  expect(queue.inOrder(0, 1)).toEqual([next]);
});

test('a higher priority goes first, until the lower one has waited long enough', () => {
  const low = waiting('a', { priority: -2 });
  const queue = queueOf(low);
  for (let i = 0; i < 10; i++) queue.put(waiting('b', { priority: 1, sinceMs: 3 * AGING_MS }));
  expect(names(queue, 3, 3 * AGING_MS - 1)).toBe('bbb');
  expect(names(queue, 3, 3 * AGING_MS)).toBe('abb');
});

test('age alone does not put one submitter before another of the same priority', () => {
  const queue = queueOf(...Array.from({ length: 5 }, () => waiting('a')));
  takeNext(queue);
  queue.put(waiting('b', { sinceMs: 100 * AGING_MS }));
  expect(names(queue, 4, 100 * AGING_MS)).toBe('baaa');
});

test('jobs leave the queue from any place', () => {
  const first = waiting('a');
  const middle = waiting('a');
  const last = waiting('a');
  const ofAnother = waiting('b');
  const queue = queueOf(first, middle, last, ofAnother);

  queue.remove(middle);
  expect(queue.inOrder(0, 5)).toEqual([first, ofAnother, last]);

  for (const job of [first, ofAnother, last]) queue.remove(job);
  expect(queue.size).toBe(0);
  expect(queue.inOrder(0, 5)).toEqual([]);
});
