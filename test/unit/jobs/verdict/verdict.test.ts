import { expect, it } from 'vitest';
import {
  amongOtherJobs,
  type Doubt,
  type DoubtedJob,
  type DoubtKind,
} from '../../../../src/commands/rules/doubts.ts';
import type { LineChecks } from '../../../../src/commands/rules/line-checks.ts';
import { LOST } from '../../../../src/jobs/rules/tries/first-try.ts';
import { signsOfLackIn } from '../../../../src/jobs/rules/tries/signs-of-lack.ts';
import type {
  AttemptEnd,
  FinalFindings,
  Findings,
  FirstTry,
  SecondTry,
  Verdict,
} from '../../../../src/jobs/verdict/facts.ts';
import { verdictAfterLastRound, verdictAtExit } from '../../../../src/jobs/verdict/verdict.ts';
import type { FailedTry } from '../../../../src/protocol/jobs/journal-entries.ts';
import { NO_CHANGES } from '../../../../src/protocol/sync/changes.ts';
import type { JobId, NodeId } from '../../../../src/util/index.ts';
import { lineSpec } from '../../../fixtures/plain-spec.ts';

type Case = Partial<AttemptEnd & FinalFindings>;

const TOWER = 'tower' as NodeId;
const CHECK = { rerun: 'harmless', aim: 'verdict', checks: {} as LineChecks } as const;
const BUILD = { rerun: 'harmless', aim: 'products' } as const;
const UNASKED = lineSpec('make', { target: { kind: 'bash' } as AttemptEnd['spec']['target'] });

const exit = (code: number) => ({ exitCode: code, outcome: { kind: 'exited', code } }) as const;
const PASSED_CHECK: AttemptEnd & Findings = {
  ...exit(0),
  job: 'job' as JobId,
  spec: lineSpec('make'),
  line: CHECK,
  root: '/shop',
  node: TOWER,
  name: 'tower',
  isHere: false,
  isNodeChosen: true,
  isOtherPlatform: false,
  variables: [],
  canRunHere: true,
  mayRunHereAgain: true,
  firstTry: null,
  secondTry: null,
  attempt: 1,
  tookMs: 1000,
  mayHaveTakenInput: false,
  isGivenUp: false,
  mayHaveHadSecondTry: false,
  output: null,
};

function verdictIn(changed: Case): Verdict {
  const { round, hasDelivered = false, ...facts } = { ...PASSED_CHECK, ...changed };
  const track = { skipsHere: () => 1, signsOfPass: () => ['harmless'] };
  return round === undefined
    ? verdictAtExit(facts, facts, track)
    : verdictAfterLastRound(facts, { ...facts, round, hasDelivered }, track);
}

const first = (how: Partial<FirstTry> = {}): Case => ({
  firstTry: { isPassedLine: false, trust: null, wasLinkPending: false, ...how },
});
const printed = (skipped: number, ...hashes: string[]): Case => ({
  output: { isCut: false, skipped, signs: { hashes, areOnlyOfModules: false } },
});
const PASSED_LINE = first({ isPassedLine: true });
const PART = first({ trust: 'check' });

function second(outcome: FailedTry['outcome'], more: Partial<SecondTry> = {}): Case {
  const failed = { attempt: 1, node: TOWER, name: 'tower', outcome, lockfiles: '', kept: null };
  return { isHere: true, mayRunHereAgain: false, secondTry: { failed, ...more } };
}
const FAILED = exit(1).outcome;
const PASSED = exit(0).outcome;
const SIGPIPE = { kind: 'signaled', signal: 'SIGPIPE' } as const;
const CUT_OFF: Case = {
  line: { ...CHECK, checks: { codes: 'noted' } as LineChecks },
  outcome: SIGPIPE,
};

/** A second try that fails as the first one did, for want of this file. */
function bothMiss(path: string, outcome: FailedTry['outcome']): Case {
  const signs = signsOfLackIn(`No such file or directory: '${path}'`);
  return {
    ...second(outcome, { signs }),
    ...exit(1),
    output: { isCut: false, skipped: null, signs },
  };
}

const doubtsOf = (...kinds: DoubtKind[]): Doubt[] => kinds.map((kind) => ({ kind, text: kind }));
const round = (doubts: Doubt[], job: Partial<DoubtedJob> = {}): Case => ({
  round: { missing: null, doubts, doubted: { isCheck: false, isLive: false, accepts: [], ...job } },
});

it.each<[string, Case[], Verdict['follows'], string[], string?]>([
  ['a pass', [first()], 'stands', ['pass']],
  ['a build that has changed nothing', [{ line: BUILD, changes: NO_CHANGES }], 'stands', []],
  ['the failure of an only try', [exit(1)], 'stands', []],
  ['a failed first try', [first(), exit(1)], 'again here', []],
  ['a failed first try without time', [first(), exit(1), { leftMs: 10 }], 'stands', []],
  ['a failed first try that is given up', [first(), exit(1), { isGivenUp: true }], 'stands', []],
  ['a failed part', [PART, exit(1), printed(0)], 'stands', [], 'this check has passed'],
  ['a failed part with a sign of lack', [PART, exit(1), printed(0, 'new')], 'again here', []],
  [
    'a failed part with a known sign',
    [PART, exit(1), printed(0, 'harmless')],
    'stands',
    [],
    'this check has passed',
  ],
  ['a passed line with a known sign', [PASSED_LINE, exit(1), printed(0, 'harmless')], 'stands', []],
  ['a passed line with a new sign', [PASSED_LINE, exit(1), printed(0, 'new')], 'again here', []],
  ['a first try that is cut off', [first(), CUT_OFF], 'again here', []],
  ['a passed line that is cut off', [PASSED_LINE, CUT_OFF, printed(0, 'new')], 'stands', []],
  ['a part that is cut off', [PART, CUT_OFF, printed(0, 'new')], 'stands', []],
  ['a cut-off try without time', [first(), CUT_OFF, { leftMs: 10 }], 'stands', []],
  ['a try whose client has stopped reading', [first(), CUT_OFF, { isGivenUp: true }], 'stands', []],
  ['SIGPIPE in a line without a pipe', [first(), { outcome: SIGPIPE }], 'stands', []],
  ['a pass after a cut-off try', [second(SIGPIPE)], 'stands', [], 'a pipe cut it off on tower'],
  [
    'two cut-off tries',
    [second(SIGPIPE), CUT_OFF],
    'stands',
    ['confirming try', 'failure here'],
    'a pipe cut it off on tower and then here too',
  ],
  [
    'two cut-off tries after a full disk',
    [second({ ...SIGPIPE, mishap: 'disk' }), CUT_OFF],
    'stands',
    [],
    'only the local rerun',
  ],
  ['a counted failure', [exit(1), { isRepeatedHere: true }], 'stands', [], 'rerun it unchanged'],
  ['a pass with the known skips', [first(), printed(1)], 'stands', ['signs of pass', 'pass']],
  ['a pass with more skips', [first(), printed(2)], 'again here', ['signs of pass']],
  [
    'more skips on another platform',
    [first(), printed(2), { isOtherPlatform: true }],
    'stands',
    ['signs of pass', 'pass'],
  ],
  ['a lost check', [{ outcome: LOST, exitCode: null }], 'again here', []],
  [
    'a lost check that only its node can run',
    [{ outcome: LOST, exitCode: null, mayRunHereAgain: false }],
    'stands',
    [],
  ],
  ['a pass without its changes', [{ line: {}, round: { missing: 'they are lost' } }], 'fails', []],
  [
    'an unasked check with a held change',
    [{ spec: UNASKED }, round(doubtsOf('held change'), { isCheck: true })],
    'again here',
    ['mark'],
    'runs locally from now on',
  ],
  [
    'a held change after delivered output',
    [{ spec: UNASKED, line: {}, hasDelivered: true }, round(doubtsOf('held change'))],
    'fails',
    ['mark'],
    'run it again',
  ],
  [
    'a script with an unfit build',
    [{ line: {}, mayRunHereAgain: false }, round(doubtsOf('unfit build'))],
    'fails',
    ['wrong failure'],
  ],
  [
    'a build with an unfit build and no second try',
    [{ line: BUILD, mayRunHereAgain: false }, round(doubtsOf('unfit build'))],
    'fails',
    ['wrong failure'],
  ],
  [
    'a pass after a failure',
    [second(FAILED)],
    'stands',
    ['wrong failure'],
    'passed here, which counts',
  ],
  [
    'a pass after a full disk',
    [second({ ...FAILED, mishap: 'disk' })],
    'stands',
    ['failure on full disk'],
    'until it has room',
  ],
  ['a pass after a dialog', [second({ ...FAILED, dialog: true })], 'stands', [], 'Allow it'],
  [
    'a pass after a loss',
    [second({ ...LOST, mishap: 'lost' })],
    'stands',
    [],
    'only that run counts',
  ],
  [
    'a pass after an unfit build',
    [second({ ...PASSED, doubt: 'unfit build' })],
    'stands',
    ['wrong failure'],
    'does not get this command',
  ],
  [
    'a pass after a held change',
    [second({ ...PASSED, doubt: 'held change' }), { spec: UNASKED }],
    'stands',
    [],
    'from now on',
  ],
  [
    'the first failure of both tries',
    [second(FAILED, { mayLeaveAfterEdit: true }), exit(1)],
    'stands',
    ['confirming try', 'first failure here'],
    'and then here too',
  ],
  [
    'a failure of both tries that a conftest.py has caused',
    [second(FAILED, { isDoubtedForConftest: true }), exit(1)],
    'stands',
    ['confirming try', 'failure here'],
    'a conftest.py may leave this path out',
  ],
  [
    'a second failure',
    [second(FAILED), exit(1)],
    'stands',
    ['confirming try', 'failure here'],
    'and then here too',
  ],
  [
    'a second failure for a module',
    [second(FAILED, { mayAwaitOwnModule: true }), exit(1)],
    'stands',
    ['confirming try'],
    'only the local rerun',
  ],
  [
    'a second failure after a sign',
    [second({ ...FAILED, may_lack: true }), exit(1)],
    'stands',
    [],
    'may lack something',
  ],
  [
    'a passed line that misses its own file here too',
    [bothMiss('/shop/a.csv', { ...FAILED, may_lack: true })],
    'stands',
    ['signs of pass'],
    'only the local rerun',
  ],
  [
    'a part that misses its own file here too',
    [bothMiss('/shop/a.csv', FAILED)],
    'stands',
    ['signs of pass'],
    'only the local rerun',
  ],
  [
    'a part that misses a program here too',
    [bothMiss('ffmpeg', FAILED)],
    'stands',
    ['confirming try', 'failure here'],
    'and then here too',
  ],
  [
    'a second try that is cut short',
    [second(FAILED), { outcome: null, hasFirstEnding: true }],
    'stands',
    [],
    'did not finish here',
  ],
  [
    'fewer skips here',
    [second({ ...PASSED, skipped: 2 }), printed(0)],
    'stands',
    ['skips here', 'more skips'],
    'skipped more tests',
  ],
  [
    'as many skips here',
    [second({ ...PASSED, skipped: 2 }), printed(2)],
    'stands',
    ['skips here', 'skips here', 'pass'],
    'At least as many are skipped here',
  ],
])('the verdict on %s', (_, parts, follows, lessons, notice) => {
  const verdict = verdictIn(Object.assign({}, ...parts) as Case);
  expect({ ...verdict, lessons: verdict.lessons.map(({ kind }) => kind) }).toMatchObject({
    follows,
    lessons,
    notices: notice === undefined ? [] : [expect.stringContaining(notice)],
  });
});

const JOBS = {
  'a build': [{ line: BUILD }, {}],
  'a named build': [{ line: BUILD, isNodeChosen: false, mayRunHereAgain: false }, {}],
  'a build with --out': [{ line: BUILD }, { accepts: ['--out'] }],
  'a script': [{ line: {}, mayRunHereAgain: false }, {}],
  'a check': [{ spec: UNASKED }, { isCheck: true }],
  'a check that only another node can run': [{ mayRunHereAgain: false }, { isCheck: true }],
  'a shell': [{ line: {} }, { isLive: true }],
} satisfies Record<string, [Case, Partial<DoubtedJob>]>;

function verdictAmid(doubts: Doubt[], job: keyof typeof JOBS): Verdict {
  const [end, doubted] = JOBS[job];
  return verdictIn({ ...end, ...round(doubts, doubted) });
}

it.each<[keyof typeof JOBS, DoubtKind[], Verdict['follows']]>([
  ['a build', ['only informs'], 'stands'],
  ['a build', ['unfit build'], 'again here'],
  ['a build', ['conflict'], 'fails'],
  ['a build', ['unfit build', 'conflict'], 'fails'],
  ['a named build', ['unfit build'], 'fails'],
  ['a build with --out', ['unfit build'], 'stands'],
  ['a build with --out', ['conflict'], 'fails'],
  ['a build', ['written outside'], 'again here'],
  ['a script', ['written outside'], 'fails'],
  ['a check', ['renewed secret'], 'stands'],
  ['a script', ['held change'], 'fails'],
  ['a check', ['conflict'], 'stands'],
  ['a check', ['held change'], 'again here'],
  ['a check', ['held change', 'conflict'], 'stands'],
  ['a check that only another node can run', ['held change'], 'stands'],
  ['a shell', ['conflict'], 'stands'],
  ['a script', ['lost update'], 'stands'],
  ['a build', ['lost update', 'unfit build'], 'again here'],
])('%s with the doubts %j: %s', (job, kinds, follows) => {
  expect(verdictAmid(doubtsOf(...kinds), job).follows).toBe(follows);
});

it.each<[string, Case, Partial<DoubtedJob>]>([
  ['a check', {}, { isCheck: true }],
  ['a shell', {}, { isLive: true }],
  ['a failed command', exit(1), {}],
])("%s whose file was redone here fails, also if that may be another job's", (_, end, job) => {
  const doubts = amongOtherJobs(doubtsOf('conflict', 'redone here'), true);
  const verdict = verdictIn({ ...end, ...round(doubts, job) });
  expect(verdict).toMatchObject({ follows: 'fails', why: 'redone here' });
});

it("a conflict that may be another job's fails no build", () => {
  expect(verdictAmid(amongOtherJobs(doubtsOf('conflict'), true), 'a build').follows).toBe('stands');
});

it("a conflict that may be another job's still bars a second try", () => {
  const doubts = amongOtherJobs(doubtsOf('conflict', 'unfit build'), true);
  expect(verdictAmid(doubts, 'a build')).toMatchObject({ follows: 'fails', why: 'unfit build' });
});
