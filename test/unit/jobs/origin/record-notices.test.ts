import { expect, test } from 'vitest';
import {
  withNotices,
  withNoticesOfRounds,
  withoutApplyAdvice,
  withRemedies,
} from '../../../../src/jobs/origin/records/record-notices.ts';
import { runObjectOf, shownRun } from '../../../../src/jobs/rules/run-object.ts';
import { NOTICES_MAX } from '../../../../src/protocol/jobs/job-record.ts';
import { NO_CHANGES } from '../../../../src/protocol/sync/changes.ts';
import { jobRecord } from '../../../fixtures/job-record.ts';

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
