import { expect, test } from 'vitest';
import { timeHereMs } from '../../../../../src/jobs/rules/history/same-work.ts';

const work = (durationMs: number, outputBytes = 5000) => ({ durationMs, outputBytes });

test.each([
  { after: 'the same work', there: work(4000), here: [work(9000), work(10_000)], hereMs: 9500 },
  {
    after: 'the same work among shorter runs',
    there: work(4000),
    here: [work(9000), work(50, 40), work(10_000)],
    hereMs: 9500,
  },
  { after: 'one earlier run', there: work(4000), here: [work(9500)], hereMs: null },
  {
    after: 'make with nothing to be done',
    there: work(20, 40),
    here: [work(9000), work(10_000)],
    hereMs: null,
  },
  {
    after: 'a silent make with nothing to be done',
    there: work(20, 0),
    here: [work(9000, 0), work(10_000, 0)],
    hereMs: null,
  },
  {
    after: 'a part of the build',
    there: work(4000, 2000),
    here: [work(9000), work(10_000)],
    hereMs: null,
  },
  {
    after: 'runs that differ much',
    there: work(4000),
    here: [work(5000), work(20_000)],
    hereMs: null,
  },
])('after $after, the time here is estimated as $hereMs', ({ there, here, hereMs }) => {
  expect(timeHereMs(there, here)).toBe(hereMs);
});
