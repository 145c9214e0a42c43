import { expect, it } from 'vitest';
import { REQUIRES_NOTHING } from '../../../../../src/client/job-spec.ts';
import {
  type PlacementRequest,
  NEUTRAL_TERMS,
} from '../../../../../src/commands/rules/placement-request.ts';
import {
  type EndedTry,
  mayGetSecondTry,
  needsSecondTry,
} from '../../../../../src/jobs/rules/tries/first-try.ts';
import type { JobSpec } from '../../../../../src/protocol/jobs/job-spec.ts';
import type { NodeId } from '../../../../../src/util/index.ts';
import { SHIPPED } from '../../../../fixtures/plain-spec.ts';

const PLACEMENT: PlacementRequest = {
  jobClass: 'heavy',
  classReason: '',
  target: { kind: 'any' },
  requires: REQUIRES_NOTHING,
  tools: [],
  toolsHere: [],
  pins: {},
};
const productsAt = { node: 'tower' as NodeId, what: 'target' };

it.each<{
  job: string;
  spec?: Partial<JobSpec>;
  placement?: Partial<PlacementRequest>;
  isCheckOrBuild?: boolean;
  may: boolean;
}>([
  { job: 'a check of `run`', may: true },
  { job: 'a check of a shim', placement: { target: { kind: 'bash' } }, may: true },
  { job: 'an unknown command', isCheckOrBuild: false, may: false },
  {
    job: 'a check on a named node',
    placement: { target: { kind: 'node', node: 'a' } },
    may: false,
  },
  {
    job: 'a check that needs another machine',
    placement: { mustLeave: 'requirement' },
    may: false,
  },
  { job: 'a check with --clean', spec: { sync: { ...SHIPPED, clean: true } }, may: false },
  { job: 'a check with --no-return', spec: { sync: { ...SHIPPED, returns: false } }, may: false },
  {
    job: 'a check whose build is only there',
    placement: { workspace: { ...NEUTRAL_TERMS, productsAt } },
    may: false,
  },
])('$job may get a second try: $may', ({ spec, placement, isCheckOrBuild = true, may }) => {
  expect(
    mayGetSecondTry({ sync: SHIPPED, ...spec }, { ...PLACEMENT, ...placement }, { isCheckOrBuild }),
  ).toBe(may);
});

const FAILED: EndedTry = {
  attempt: 1,
  outcome: { kind: 'exited', code: 127 },
  mayHaveTakenInput: false,
  isGivenUp: false,
  mayHaveHadSecondTry: false,
};
const STOPPED = { code: null, signal: 'SIGTERM' };

it.each<{ end: string; ended: Partial<EndedTry>; needs: boolean }>([
  { end: 'failed', ended: {}, needs: true },
  { end: 'crashed', ended: { outcome: { kind: 'signaled', signal: 'SIGILL' } }, needs: true },
  {
    end: 'could not start',
    ended: { outcome: { kind: 'spawn_failed', message: '' } },
    needs: true,
  },
  { end: 'passed', ended: { outcome: { kind: 'exited', code: 0 } }, needs: false },
  {
    end: 'passed, but lost its products,',
    ended: { outcome: { kind: 'exited', code: 0 }, lacksProducts: true },
    needs: true,
  },
  { end: 'got Ctrl-C', ended: { outcome: { kind: 'signaled', signal: 'SIGINT' } }, needs: false },
  { end: 'timed out', ended: { outcome: { kind: 'timeout', ...STOPPED } }, needs: false },
  { end: 'was cancelled', ended: { outcome: { kind: 'cancelled', ...STOPPED } }, needs: false },
  { end: 'was lost', ended: { outcome: { kind: 'unknown', message: '' } }, needs: false },
  { end: 'failed, and may have taken input,', ended: { mayHaveTakenInput: true }, needs: false },
  { end: 'failed as it was cancelled', ended: { isGivenUp: true }, needs: false },
  { end: 'is in a damaged journal', ended: { mayHaveHadSecondTry: true }, needs: false },
])('a first try that $end needs a second: $needs', ({ ended, needs }) => {
  expect(needsSecondTry({ ...FAILED, ...ended })).toBe(needs);
});
