import { expect, it } from 'vitest';
import type { Aim, Rerun } from '../../../../../src/commands/rules/purpose.ts';
import { REQUIRES_NOTHING } from '../../../../../src/client/job-spec.ts';
import {
  type PlacementRequest,
  NEUTRAL_TERMS,
} from '../../../../../src/commands/rules/placement-request.ts';
import {
  type EndedTry,
  isLostCheck,
  LOST,
  mayGetSecondTry,
  outcomeOfChecks,
} from '../../../../../src/jobs/rules/tries/first-try.ts';
import type { JobResult } from '../../../../../src/jobs/rules/scheduling/origin-job.ts';
import { whatOutcomesShow } from '../../../../../src/jobs/verdict/two-tries.ts';
import type { JobSpec } from '../../../../../src/protocol/jobs/job-spec.ts';
import type { NodeId } from '../../../../../src/util/index.ts';
import { SHIPPED } from '../../../../fixtures/plain-spec.ts';
import { needsSecondTry } from '../../../../../src/jobs/verdict/verdict.ts';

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
  rerun?: Rerun;
  may: boolean;
}>([
  { job: 'a check of `run`', may: true },
  { job: 'a check of a shim', placement: { target: { kind: 'bash' } }, may: true },
  { job: 'an unknown command', rerun: 'may harm', may: false },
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
  {
    job: 'a check after another has left its build there',
    placement: {
      workspace: { ...NEUTRAL_TERMS, productsAt: { ...productsAt, areOfChecks: true } },
    },
    may: true,
  },
])('$job may get a second try: $may', ({ spec, placement, rerun = 'harmless', may }) => {
  expect(
    mayGetSecondTry({ sync: SHIPPED, ...spec }, { ...PLACEMENT, ...placement }, { rerun }),
  ).toBe(may);
});

it.each<{ job: string; spec?: Partial<JobSpec>; aim?: Aim; is: boolean }>([
  { job: 'a check that left unasked', is: true },
  { job: 'a build', aim: 'products', is: false },
  { job: 'a check in the background', spec: { durable: true }, is: false },
  { job: 'a check that `run` has sent', spec: { target: { kind: 'any' } }, is: false },
  { job: 'a check on a named node', spec: { target: { kind: 'node', node: 'tower' } }, is: false },
])('$job whose outcome is unknown is a lost check: $is', ({ spec, aim = 'verdict', is }) => {
  const unasked = { target: { kind: 'bash' }, durable: false } as const;
  const unknown = { kind: 'unknown' } as JobResult;
  expect(isLostCheck({ ...unasked, ...spec }, { aim }, unknown)).toBe(is);
});

const FAILED: EndedTry = {
  attempt: 1,
  outcome: { kind: 'exited', code: 127 },
  tookMs: 14_000,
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
    ended: { outcome: { kind: 'exited', code: 0 }, isInDoubt: true },
    needs: true,
  },
  { end: 'got Ctrl-C', ended: { outcome: { kind: 'signaled', signal: 'SIGINT' } }, needs: false },
  { end: 'timed out', ended: { outcome: { kind: 'timeout', ...STOPPED } }, needs: false },
  { end: 'was cancelled', ended: { outcome: { kind: 'cancelled', ...STOPPED } }, needs: false },
  { end: 'was lost', ended: { outcome: { kind: 'unknown', message: '' } }, needs: false },
  { end: 'is a lost check', ended: { outcome: LOST }, needs: true },
  {
    end: 'is a lost check without its input',
    ended: { outcome: LOST, mayHaveTakenInput: true },
    needs: false,
  },
  { end: 'failed, and may have taken input,', ended: { mayHaveTakenInput: true }, needs: false },
  { end: 'failed and left more time than it took', ended: { leftMs: 15_000 }, needs: true },
  { end: 'failed and left less time than it took', ended: { leftMs: 8000 }, needs: false },
  { end: 'failed as it was cancelled', ended: { isGivenUp: true }, needs: false },
  { end: 'is in a damaged journal', ended: { mayHaveHadSecondTry: true }, needs: false },
])('a first try that $end needs a second: $needs', ({ ended, needs }) => {
  expect(needsSecondTry({ ...FAILED, ...ended })).toBe(needs);
});

const exited = (code: number) => ({ kind: 'exited', code }) as const;

interface EndedLine {
  line: string;
  code: number;
  noted?: number[];
  count?: number;
}
function outcomeOf({ line, code, noted, count = 1 }: EndedLine) {
  const codes = /[|;]/.test(line) ? 'noted' : 'shown';
  return outcomeOfChecks({ outcome: exited(code), check_codes: noted }, { codes, count });
}

it.each<EndedLine & { end: string; needs: boolean }>([
  { line: 'make | tail', end: 'fails', code: 0, noted: [2], needs: true },
  { line: 'make | grep x', end: 'passes', code: 1, noted: [0], needs: false },
  { line: 'make | head', end: 'gets SIGPIPE', code: 0, noted: [141], needs: false },
  { line: 'a | head; b', end: 'fails at last', code: 2, noted: [141, 2], count: 2, needs: true },
  { line: 'make | tail', end: 'leaves no code', code: 0, needs: true },
  { line: 'make a; make b', end: 'fails at first', code: 0, noted: [2, 0], count: 2, needs: true },
  { line: 'make a; exit; make b', end: 'runs in part', code: 0, noted: [0], count: 2, needs: true },
  { line: 'timeout 6 make', end: 'hangs', code: 124, needs: false },
  { line: 'timeout 6 make | tail', end: 'hangs', code: 0, noted: [124], needs: false },
])('$line needs a second try if its check $end: $needs', (row) => {
  expect(needsSecondTry({ ...FAILED, outcome: outcomeOf(row) })).toBe(row.needs);
});

it('a line that `set -e` has ended before the note fails with the code of its check', () => {
  const row = { line: 'set -e; make a; make b; echo', code: 2, noted: [0], count: 2 };
  expect(outcomeOf(row)).toEqual(exited(2));
});

it.each([
  { there: [2], here: [0], verdict: 'wrong failure' },
  { there: [2], here: [2], verdict: 'fails here too' },
  { there: [2], here: [141], verdict: 'none' },
  { there: [2], here: [], verdict: 'none' },
  { there: [], here: [0], verdict: 'none' },
])('a piped check with the codes $there there and $here here: $verdict', (row) => {
  const piped = (noted: number[]) => outcomeOf({ line: 'make | tail', code: 0, noted });
  expect(whatOutcomesShow(piped(row.there), piped(row.here))).toBe(row.verdict);
});
