import { describe, expect, test } from 'vitest';
import type { JobId, LeaseId, NodeId } from '../../../../src/util/ids.ts';
import type {
  AttemptPlace,
  JobResult,
  JobStatus,
} from '../../../../src/jobs/rules/scheduling/origin-job.ts';
import {
  lateRecordOf,
  liveRecordOf,
  recordOf,
  returningRecordOf,
} from '../../../../src/jobs/origin/records/job-records.ts';
import { RepeatedNotices } from '../../../../src/sync/origin/start/repeated-notices.ts';
import { runObjectOf } from '../../../../src/jobs/rules/run-object.ts';
import { jobRecordSchema } from '../../../../src/protocol/jobs/job-record.ts';
import {
  attemptResultSchema,
  emptyResult,
  type JobEnded,
  type Outcome,
} from '../../../../src/protocol/jobs/jobs.ts';
import { MEASURED_FIELDS } from '../../../../src/protocol/jobs/result-fields.ts';
import { boundedRun } from '../../../../src/mcp/results/run-report.ts';
import { runSchema } from '../../../../src/mcp/results/result-schemas.ts';
import { jobFacts } from '../../../../src/mcp/results/job-facts.ts';
import type { RecordContext } from '../../../../src/jobs/origin/records/record-context.ts';
import { withRemedies } from '../../../../src/jobs/origin/records/record-notices.ts';
import { lineSpec } from '../../../fixtures/plain-spec.ts';

const JOB = '01ARZ3NDEKZZZZZZZZZZZZZZZZ' as JobId;
const PLACE: AttemptPlace = {
  node: 'b'.repeat(52) as NodeId,
  name: 'desk',
  lease: 'l'.repeat(26) as LeaseId,
  instance: 'i',
  cwd: '/w',
  route: 'the best',
  tools: { node: { here: '20.1', there: '20.2' } },
  reservedAtMs: 0,
  syncMs: 0,
};
const COMMON = {
  attempts: 1,
  queueMs: 1.4,
  dispatchMs: 2.6,
  syncMs: 3,
  route: 'the best',
  automatic: true,
  reruns: [],
} as const;
const CONTEXT: RecordContext = {
  job: JOB,
  factsOfNode: () => null,
  origin: { id: 'c'.repeat(52) as NodeId, name: 'here' },
  spec: lineSpec('make'),
  projectOf: (cwd) => cwd,
  notShownRecently: (notices) => notices,
  submittedMs: 1,
  finishedMs: 2,
  received: { stdout: 7, stderr: 0 },
  cancelAsked: true,
  lostBecause: null,
  noticesIfFailed: [],
  notices: [],
};

const ended = (outcome: Outcome, changes: Partial<JobEnded> = {}): JobResult => ({
  ...COMMON,
  kind: 'ended',
  place: PLACE,
  ended: {
    t: 'job.ended',
    job: JOB,
    attempt: 1,
    outcome,
    stdout_bytes: 7,
    stderr_bytes: 0,
    truncated: false,
    left_running: 0,
    duration_ms: 9.5,
    ...changes,
  },
});

// docs/reference/json.md: these keys in this order.
const KEYS = (
  'notices state return_code executed_on cwd stdout stderr changes success signal reason job_id executed_on_id os arch ' +
  'tools route auto_routed attempts stdout_bytes stderr_bytes truncated queue_ms dispatch_ms sync_ms duration_ms'
).split(' ');

test.each<[string, JobResult, object]>([
  [
    'success',
    ended({ kind: 'exited', code: 0 }),
    { return_code: 0, success: true, reason: 'exited', signal: null },
  ],
  [
    'failure',
    ended({ kind: 'exited', code: 3 }),
    { return_code: 3, success: false, reason: 'exited', signal: null },
  ],
  [
    'a signal',
    ended({ kind: 'signaled', signal: 'SIGKILL' }),
    { return_code: 137, success: false, reason: 'signaled', signal: 'SIGKILL' },
  ],
  [
    'a signal that has no number here',
    ended({ kind: 'signaled', signal: 'SIGEMT' }),
    { return_code: null, success: false, reason: 'signaled', signal: 'SIGEMT' },
  ],
  [
    'a time limit',
    ended({ kind: 'timeout', code: 0, signal: null }),
    { return_code: 124, success: false, reason: 'timeout', signal: null },
  ],
  [
    'a cancellation',
    ended({ kind: 'cancelled', code: null, signal: 'SIGTERM' }),
    { return_code: 130, success: false, reason: 'cancelled', signal: 'SIGTERM' },
  ],
  [
    'a process that could not be made',
    ended({ kind: 'spawn_failed', message: 'EAGAIN' }),
    {
      return_code: null,
      success: false,
      reason: 'refused',
      error: { code: 'spawn_failed', message: expect.stringContaining('EAGAIN') },
    },
  ],
  [
    'a lost runner',
    ended({ kind: 'unknown', message: 'the runner died' }),
    {
      return_code: null,
      success: false,
      reason: 'unknown',
      error: { code: 'unknown_outcome', message: expect.stringContaining('may have run') },
    },
  ],
  [
    'a lost link',
    { ...COMMON, kind: 'unknown', place: PLACE, message: 'the link was lost' },
    {
      return_code: null,
      success: false,
      reason: 'unknown',
      executed_on: 'desk',
      error: { code: 'unknown_outcome', message: 'the link was lost' },
    },
  ],
  [
    'a refusal',
    { ...COMMON, kind: 'refused', code: 'no_capable_node', message: 'none' },
    {
      return_code: null,
      success: false,
      reason: 'refused',
      executed_on: null,
      cwd: null,
      tools: {},
      error: { code: 'no_capable_node', message: 'none' },
    },
  ],
  [
    'a cancellation before it ran',
    { ...COMMON, kind: 'cancelled' },
    { return_code: 130, success: false, reason: 'cancelled', executed_on: null },
  ],
])('the run object describes %s', (_what, result, expected) => {
  const object = runObjectOf(recordOf(result, CONTEXT));
  expect(object).toMatchObject({
    state: 'finished',
    job_id: JOB,
    queue_ms: 1,
    dispatch_ms: 3,
    ...expected,
  });
  expect(Object.keys(object).filter((key) => key !== 'error')).toEqual(KEYS);
  expect('error' in object).toBe('error' in expected);
});

test.each(Object.keys(MEASURED_FIELDS))(
  'the field %s gets from the executor into every view of the result',
  (name) => {
    const measured = attemptResultSchema.parse({
      ...emptyResult({ kind: 'exited', code: 0 }),
      [name]: 5,
    });
    const record = jobRecordSchema.parse(recordOf(ended(measured.outcome, measured), CONTEXT));
    const run = runObjectOf(record);
    for (const view of [record, run, boundedRun(run), jobFacts(record)])
      expect(view).toHaveProperty(name, 5);
    expect(Object.keys(run).slice(0, KEYS.length)).toEqual(KEYS);
    expect(runSchema).toHaveProperty(['properties', name]);
  },
);

test('a node that ended a job unasked is told apart from a cancellation', () => {
  const result = ended({ kind: 'cancelled', code: null, signal: 'SIGTERM' });
  expect(runObjectOf(recordOf(result, { ...CONTEXT, cancelAsked: false }))).toMatchObject({
    reason: 'lost',
    return_code: null,
  });
});

test.each<{
  of: string;
  end?: Partial<JobEnded>;
  earlier?: string[];
  notices: RegExp[];
  truncated?: true;
}>([
  { of: 'nothing', notices: [] },
  {
    of: 'one process that was left',
    end: { left_running: 1 },
    notices: [/^1 process that .* was ended$/],
  },
  {
    of: 'several that were left',
    end: { left_running: 2 },
    notices: [/^2 processes that .* were ended$/],
  },
  {
    of: 'cut output',
    end: { truncated: true, stdout_bytes: 99 },
    notices: [/kept a part of the output only/],
    truncated: true,
  },
  { of: 'what was said before', earlier: ['before'], notices: [/^before$/] },
])('the notices of a result tell of $of', ({ end, earlier = [], notices, truncated = false }) => {
  const object = runObjectOf(
    recordOf(ended({ kind: 'exited', code: 0 }, end), { ...CONTEXT, notices: earlier }),
  );
  expect(object.notices).toEqual(notices.map((notice) => expect.stringMatching(notice)));
  expect(object.truncated).toBe(truncated);
});

/** The executor counts 7 bytes of stdout in `ended`. */
const ONE_BYTE_SHORT = { stdout: 6, stderr: 0 };

test('a command whose output was lost in part has no success, whatever its exit code says', () => {
  const context = { ...CONTEXT, received: ONE_BYTE_SHORT };
  expect(runObjectOf(recordOf(ended({ kind: 'exited', code: 0 }), context))).toMatchObject({
    return_code: 0,
    success: false,
    truncated: true,
    error: { code: 'incomplete', message: 'part of the output was lost' },
  });
});

test('output that its reader did not want is not lost', () => {
  const context = { ...CONTEXT, received: ONE_BYTE_SHORT, unread: ['stdout'] as const };
  expect(recordOf(ended({ kind: 'exited', code: 0 }), context)).toMatchObject({
    error: null,
    truncated: false,
  });
});

function recordOfBackgroundArgv() {
  const command: RecordContext['spec']['command'] = {
    kind: 'argv',
    argv: ['echo', "it's", 'a b', 'c'],
  };
  return recordOf(ended({ kind: 'exited', code: 0 }), {
    ...CONTEXT,
    spec: { ...CONTEXT.spec, command, durable: true },
  });
}

test('a command that was given as an argv is shown as quoted words', () => {
  expect(recordOfBackgroundArgv().command).toBe(`echo 'it'\\''s' 'a b' c`);
});

test('the record of a durable job says that it ran in the background', () => {
  expect(recordOfBackgroundArgv()).toMatchObject({
    background: true,
    attempt: 1,
    state: 'finished',
  });
});

test('the record of a finished job passes its schema unchanged', () => {
  const record = recordOfBackgroundArgv();
  expect(jobRecordSchema.parse(record)).toEqual(record);
});

test('attempts that were run again are told in the notices', () => {
  const result = {
    ...ended({ kind: 'exited', code: 0 }),
    reruns: ['attempt 1 on lap: the runner died'],
  };
  expect(runObjectOf(recordOf(result, CONTEXT)).notices).toEqual([
    'attempt 1 on lap: the runner died; it was run again',
  ]);
});

test('an unfinished job says what to call, in place of an outcome', () => {
  const object = runObjectOf(liveRecordOf(null, { ...CONTEXT, received: null }, 0));
  expect(object).toMatchObject({
    state: 'preparing',
    return_code: null,
    success: null,
    reason: null,
  });
  expect(object.next).toContain(`meshwork logs -f ${JOB}`);
  expect(
    jobRecordSchema.parse(liveRecordOf(null, { ...CONTEXT, received: null }, 0)),
  ).toBeDefined();
});

test('a job that has just been submitted says in plain words what happens', () => {
  const { detail } = liveRecordOf(null, { ...CONTEXT, received: null }, 0);
  expect(detail).toBe('finds out where it can run');
});

describe('a job whose files are on their way', () => {
  const view: JobStatus = {
    state: 'syncing',
    detail: "sends the project's files to desk: 3 of 9 files",
    queuePosition: null,
    attempt: 2,
    place: PLACE,
    isSent: false,
    startedAtMs: null,
    submittedAtMs: -5,
    syncMs: 12.4,
    route: 'the best',
    automatic: true,
    reruns: [],
  };
  const record = (state: JobStatus['state']) =>
    jobRecordSchema.parse(liveRecordOf({ ...view, state }, { ...CONTEXT, received: null }, 20));

  test('a job whose files are on their way for a second attempt shows their node, but counts only the first attempt', () => {
    const told = {
      state: 'syncing',
      executed_on: 'desk',
      cwd: null,
      attempt: 1,
      attempts: 1,
      sync_ms: 12,
      queue_ms: 5,
    };
    expect(record('syncing')).toMatchObject({ ...told, detail: view.detail, duration_ms: 0 });
  });

  test('the record of a job whose dependencies are being prepared says so', () => {
    expect(record('preparing').state).toBe('preparing');
  });

  test('a running job keeps the time that its files took', () => {
    const running = liveRecordOf(
      { ...view, state: 'running', isSent: true, startedAtMs: 15 },
      { ...CONTEXT, received: null },
      20,
    );
    expect(running).toMatchObject({
      state: 'running',
      cwd: '/w',
      attempts: 2,
      sync_ms: 12,
      duration_ms: 5,
    });
  });

  test('the result of a job tells the time that its files took', () => {
    expect(runObjectOf(recordOf(ended({ kind: 'exited', code: 0 }), CONTEXT))).toMatchObject({
      sync_ms: 3,
    });
  });
});

test('a late outcome takes the place of the unknown one', () => {
  const record = recordOf(
    { ...COMMON, kind: 'unknown', place: PLACE, message: 'the link was lost' },
    CONTEXT,
  );
  const result = ended({ kind: 'exited', code: 4 }, { stdout_bytes: 9 });
  if (result.kind !== 'ended') throw new Error('not an end');
  const told = withRemedies(record, [
    `once desk is back, \`meshwork apply ${JOB} --home /h\` applies it`,
  ]);
  const late = lateRecordOf(told, PLACE, result.ended, { finishedMs: 9, cancelAsked: false });
  // How its changes come home is told anew.
  expect(late.notices.join()).not.toContain('apply');
  expect(jobRecordSchema.parse(late)).toMatchObject({
    late: true,
    return_code: 4,
    error: null,
    stdout_bytes: 9,
  });
  expect(runObjectOf(late)).toMatchObject({ late: true, reason: 'exited' });
});

test.each([
  { what: 'its peak of memory', told: { memory_peak_bytes: 5 }, has: { memory_peak_bytes: 5 } },
  { what: 'a loss of output', told: { lost: true }, has: { error: { code: 'incomplete' } } },
  {
    what: 'the processes that were ended',
    told: { left_running: 2 },
    has: { notices: expect.arrayContaining([expect.stringMatching(/^2 processes/)]) },
  },
] as const)('a late outcome tells $what, as a timely one does', ({ told, has }) => {
  const record = recordOf({ ...COMMON, kind: 'unknown', place: PLACE, message: 'lost' }, CONTEXT);
  const result = ended({ kind: 'exited', code: 0 }, told);
  if (result.kind !== 'ended') throw new Error('not an end');

  const late = lateRecordOf(record, PLACE, result.ended, { finishedMs: 9, cancelAsked: false });

  expect(late).toMatchObject(has);
});

test.each([
  ['that it went down', { cancelAsked: false, awayMs: undefined }, /as it went down/],
  // The origin wants every foreground attempt ended that it has given up.
  ['that the origin was away', { cancelAsked: true, awayMs: 90_000 }, /^here was away .* 90 s/],
])('the late end of a command that its executor has cancelled says %s', (_, facts, message) => {
  const { cancelAsked, awayMs } = facts;
  const record = recordOf({ ...COMMON, kind: 'unknown', place: PLACE, message: 'lost' }, CONTEXT);
  const outcome = { kind: 'cancelled', code: null, signal: 'SIGTERM' } as const;
  const result = ended(outcome, { origin_away_ms: awayMs });
  if (result.kind !== 'ended') throw new Error('not an end');

  const late = lateRecordOf(record, PLACE, result.ended, { finishedMs: 9, cancelAsked });

  expect(late.reason).toBe('lost');
  expect(late.error?.message).toMatch(message);
});

test('a notice says what of the project kept a job here, if that alone did', () => {
  const keptHereBy = {
    kind: 'project too large',
    text: 'the project has 9 files. Its largest folders: a (8)',
  } as const;
  const noticesFor = (route: { readonly keptHereBy?: typeof keptHereBy }): readonly string[] =>
    recordOf({ ...ended({ kind: 'exited', code: 0 }), ...route }, CONTEXT).notices;
  expect(noticesFor({ keptHereBy })).toEqual([`ran here: ${keptHereBy.text}`]);
  expect(noticesFor({})).toEqual([]);
});

test.each([
  { next: 'passes', exitCode: 0, size: '300.0 MiB' },
  { next: 'fails', exitCode: 1, size: '300.0 MiB' },
  { next: 'finds the folder larger', exitCode: 0, size: '310.5 MiB' },
])('what keeps jobs here is not said again to a job that $next', ({ exitCode, size }) => {
  const repeated = new RepeatedNotices();
  const spec = { ...CONTEXT.spec, submitter: 'claude:one' };
  const noticesOf = (job: string, code: number, text: string): readonly string[] =>
    recordOf(
      { ...ended({ kind: 'exited', code }), keptHereBy: { kind: 'large ignored files', text } },
      {
        ...CONTEXT,
        notShownRecently: (notices) => repeated.takeDue(job as JobId, spec, 'app', notices, 0),
      },
    ).notices;

  expect(noticesOf('first', 0, 'cache (300.0 MiB) is too large')).toHaveLength(1);
  expect(noticesOf('next', exitCode, `cache (${size}) is too large`)).toEqual([]);
});

test('only a notice on differing packages gets the remedy of installing anew', () => {
  const onPackages = 'left-pad differs';
  const other = 'another notice';
  const context = { ...CONTEXT, notices: [onPackages, other], noticesOnPackages: [onPackages] };

  const { notices } = recordOf(ended({ kind: 'exited', code: 0 }), context);

  expect(notices).toEqual([expect.stringMatching(/^left-pad differs\. To make them alike/), other]);
});

test('a late result is not up for telling while its changes are on their way', () => {
  const record = recordOf(ended({ kind: 'exited', code: 0 }), CONTEXT);
  expect(returningRecordOf({ ...record, untold: true }, 'brings changes').untold).toBeUndefined();
});
