import { expect, test } from 'vitest';
import { whyAllHeld } from '../../../../src/sync/rules/round/held-changes.ts';

const FAILED_TRY = { stage: 'done', isLive: false, isFailedTry: true } as const;

// A full shelf evicts the changes of a failed try without a warning.
test.each([
  { jobs: [FAILED_TRY], reason: 'failed try' },
  { jobs: [{ ...FAILED_TRY, isRepeated: true }], reason: 'repeated' },
  { jobs: [FAILED_TRY, { ...FAILED_TRY, isRepeated: true }], reason: 'repeated' },
])('the changes of $jobs are held as $reason', ({ jobs, reason }) => {
  expect(whyAllHeld(jobs)).toBe(reason);
});
