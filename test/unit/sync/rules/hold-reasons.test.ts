import { expect, test } from 'vitest';
import { whyAllHeld } from '../../../../src/sync/rules/round/held-changes.ts';

const CUT_OFF = { stage: 'interrupted', isLive: false } as const;

test.each([
  {
    job: { ...CUT_OFF, purpose: 'check', isAbandoned: true, isFailedTry: true },
    reason: 'failed try',
  },
  { job: { ...CUT_OFF, purpose: 'check', isAbandoned: true }, reason: 'abandoned' },
  { job: { ...CUT_OFF, purpose: 'build' }, reason: 'cut off' },
  { job: { ...CUT_OFF, isAbandoned: true }, reason: 'cut off' },
] as const)('the changes of $job are held as $reason', ({ job, reason }) => {
  expect(whyAllHeld([job])).toBe(reason);
});
