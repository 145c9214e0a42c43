import { expect, test } from 'vitest';
import {
  noticesFromExecutor,
  withNotices,
  withNoticesOfRounds,
  withoutApplyAdvice,
  withRemedies,
} from '../../../../src/jobs/origin/records/record-notices.ts';
import { runObjectOf, shownRun } from '../../../../src/jobs/rules/run-object.ts';
import { NOTICES_MAX } from '../../../../src/protocol/jobs/job-record.ts';
import type { JobSpec } from '../../../../src/protocol/jobs/job-spec.ts';
import { emptyResult, type JobEnded } from '../../../../src/protocol/jobs/jobs.ts';
import { NO_CHANGES } from '../../../../src/protocol/sync/changes.ts';
import { jobRecord } from '../../../fixtures/job-record.ts';
import { lineSpec } from '../../../fixtures/plain-spec.ts';

const RECORD = jobRecord();

test('the last line of too many notices counts all that had no room, also later ones', () => {
  const oneTooMany = Array.from({ length: NOTICES_MAX + 1 }, (_, at) => `notice ${at}`);

  const { notices } = withNotices(withNotices(RECORD, oneTooMany), ['a later one']);

  expect(notices).toEqual([...oneTooMany.slice(0, NOTICES_MAX - 1), 'and 3 more notices']);
});

test('a notice that is too long for a record keeps the remedy at its end', () => {
  const { notices } = withNotices(RECORD, [`a cause ${'long '.repeat(500)}: \`fix\` mends it`]);

  expect(notices).toEqual([expect.stringMatching(/^a cause .*….*: `fix` mends it$/)]);
});

test("after apply a record loses its own job's remedies, however they are worded", () => {
  const told = withNoticesOfRounds(RECORD, {
    notices: ['own remedy', 'remedy of another job', 'no remedy'],
    noticeFacts: [
      { notice: 'own remedy', remedyFor: RECORD.job },
      { notice: 'remedy of another job', remedyFor: 'another' },
    ],
  });

  expect(withoutApplyAdvice(told).notices).toEqual(['remedy of another job', 'no remedy']);
});

test('a path counts as explained only if the record has its notice', () => {
  const left = ['told', 'untold'].map((path) => ({ path, files: 1, bytes: 1 }));
  const record = jobRecord({ changes: { ...NO_CHANGES, left_there: left } });

  const told = withNoticesOfRounds(record, {
    notices: ['kept'],
    noticeFacts: [
      { notice: 'kept', explainedPaths: ['told'] },
      { notice: 'dropped', explainedPaths: ['untold'] },
    ],
  });

  expect(told.notice_facts).toEqual({ explained_paths: ['told'] });
});

test('users are not shown the facts of notices', () => {
  const run = runObjectOf(withRemedies(RECORD, ['a remedy']));

  expect(shownRun(run)).not.toHaveProperty('notice_facts');
});

const LEFT_ONE: JobEnded = {
  t: 'job.ended',
  job: RECORD.job,
  attempt: 1,
  ...emptyResult({ kind: 'exited', code: 0 }),
  left_running: 1,
};
const WAS_ENDED = '1 process that the command left running was ended';
const HABIT = 'nohup ./work.sh > log 2>&1 &';
const BY_FLAG = 'To keep a command running, drop its `&` and use --background';
const BY_DROPPING = 'To keep a command running, drop its `&`';

test.each<[string, JobSpec, string]>([
  ['`run`', lineSpec(HABIT), BY_FLAG],
  ['a line that goes on after the `&`', lineSpec('(./work.sh &); echo started'), BY_FLAG],
  [
    'a line within `sh -c`',
    lineSpec('', { command: { kind: 'argv', argv: ['sh', '-c', HABIT] } }),
    BY_FLAG,
  ],
  [
    'an MCP tool',
    lineSpec(HABIT, { from_mcp: true, batch: RECORD.job }),
    'To keep a command running, drop its `&` and pass `background: true`',
  ],
  ['`run --background`', lineSpec(HABIT, { durable: true }), BY_DROPPING],
  ['`background: true`', lineSpec(HABIT, { from_mcp: true, durable: true }), BY_DROPPING],
  ['a line that disowns its process', lineSpec('./work.sh & pid=$!; disown; echo $pid'), BY_FLAG],
  ['a line with work before its `&`', lineSpec('make; ./a & ./b &'), BY_FLAG],
  ['`map`', lineSpec(HABIT, { batch: RECORD.job }), BY_DROPPING],
  [
    '`shell`',
    lineSpec('bash', { shell: true }),
    'To keep a command running, start it from this machine with `meshwork run --background`',
  ],
])('the notice on ended processes has the advice that fits %s', (_, spec, advice) => {
  expect(noticesFromExecutor(LEFT_ONE, 'tower', spec)).toEqual([`${WAS_ENDED}. ${advice}`]);
});

test.each<[string, JobSpec]>([
  ['a line without `&`', lineSpec('make && npm test 2>&1 |& tee log &> /dev/null')],
  ['a server that later tests need', lineSpec('./server & sleep 1; env CI=1 npm test')],
  ['a server that is asked later', lineSpec('(./server &); curl localhost:3000')],
  ['an `&` in quotes', lineSpec('./fetch.sh "a=1&b=2" # this & that')],
  ['an `&` that no shell reads', lineSpec('', { command: { kind: 'argv', argv: ['./a', '&'] } })],
  [
    'a line behind a shim, which stays here from now on',
    lineSpec(HABIT, { keeps_leftovers: true }),
  ],
])('the notice on ended processes has no advice for %s', (_, spec) => {
  expect(noticesFromExecutor(LEFT_ONE, 'tower', spec)).toEqual([WAS_ENDED]);
});
