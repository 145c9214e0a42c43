import { expect, test } from 'vitest';
import { progressLine } from '../../../../src/cli/output/progress-bar.ts';

const QUARTER = { finished: 25, failed: 2, running: 8, arguments: 100, elapsedMs: 12_000 };

test('the line of progress has a bar and the time left once all arguments are read', () => {
  expect(progressLine({ ...QUARTER, complete: true, remainingMs: 36_000 })).toBe(
    '[######                  ] 25% 25/100, 2 failed, 8 running, 12.0 s, about 36.0 s left',
  );
});

test('the line of progress has neither a bar nor the time left while arguments are still read', () => {
  expect(progressLine({ ...QUARTER, complete: false, remainingMs: null })).toBe(
    '25 of at least 100, 2 failed, 8 running, 12.0 s, time left not known yet',
  );
});

test('the line of progress names no time left at the end', () => {
  const done = { ...QUARTER, finished: 100, running: 0, complete: true, remainingMs: 0 };
  expect(progressLine(done)).toBe(`[${'#'.repeat(24)}] 100% 100/100, 2 failed, 12.0 s`);
});
