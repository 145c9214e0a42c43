import { expect, test } from 'vitest';
import { timeHereMs } from '../../../../../src/jobs/rules/history/same-work.ts';

const work = (durationMs: number, outputBytes = 5000) => ({ durationMs, outputBytes });

test.each([
  ['the same work', work(4000), [work(9000), work(10_000)], 9500],
  [
    'the same work among runs that did less',
    work(4000),
    [work(9000), work(50, 40), work(10_000)],
    9500,
  ],
  ['one earlier run', work(4000), [work(9500)], null],
  ['make with nothing to be done', work(20, 40), [work(9000), work(10_000)], null],
  ['a silent make with nothing to be done', work(20, 0), [work(9000, 0), work(10_000, 0)], null],
  ['a part of the build', work(4000, 2000), [work(9000), work(10_000)], null],
  ['runs that differ much', work(4000), [work(5000), work(20_000)], null],
])('the time here is estimated after %s', (_, run, here, expected) => {
  expect(timeHereMs(run, here)).toBe(expected);
});
