import { expect, it } from 'vitest';
import type { JobId } from '../../../src/util/ids.ts';
import { partTitle, WHOLE_RUN } from '../../../src/jobs/rules/part-title.ts';
import type { JobRecord } from '../../../src/protocol/jobs/job-record.ts';
import type { Row } from '../../../src/web/api-types.ts';
import { rowOf } from '../../../src/web/job-row.ts';
import { failuresOf, matches, NO_MESH, withChanges } from '../../../src/web/page/mesh.ts';
import { ended, jobRecord } from '../../fixtures/job-record.ts';

const batch = 'batch' as JobId;
const LONG = `python train.py ${'--some-option '.repeat(30)}`;

/** The rows that the page has of these ended jobs, the last one first. */
function rowsOf(...jobs: Partial<JobRecord>[]): readonly Row[] {
  const rows = jobs.map((facts, at) =>
    rowOf(jobRecord({ ...ended, job: `job${at}` as JobId, finished_ms: at + 1, ...facts }), 0),
  );
  return withChanges(NO_MESH, { ...NO_MESH, rows, gone: [], hasMore: false, isNew: true }).rows;
}

const inBanner = (...jobs: Partial<JobRecord>[]): string[] =>
  failuresOf(rowsOf(...jobs), 0).map(({ id }) => id);

const part = (what: string, code: number): Partial<JobRecord> => ({
  batch,
  command: `${partTitle('npm test', what)}\nexec script`,
  return_code: code,
});

it('the page does not call a job failed whose outcome is unknown', () => {
  expect(rowsOf({ reason: 'unknown', return_code: null })).toMatchObject([{ result: 'unknown' }]);
});

it('the banner counts each failed item of a map with a long command', () => {
  const items = [1, 1, 0].map((code, at) => ({
    batch,
    command: `${LONG}${at} ${LONG}`,
    return_code: code,
  }));
  expect(inBanner(...items)).toEqual(['job1', 'job0']);
});

it('the banner counts an item of a map that has ended with 127', () => {
  const failed = { batch, command: 'sh 1', return_code: 127 };
  expect(inBanner(failed, { batch, command: 'sh 2' })).toEqual(['job0']);
});

it("the banner leaves out an agent's mistyped command, which is a batch of one", () => {
  expect(inBanner({ batch, command: 'mkae', return_code: 127 })).toEqual([]);
});

it.each([
  { run: 'with a job for the whole', last: part(WHOLE_RUN, 1), shown: ['job2'] },
  { run: 'without such a job', last: part('3 of 3', 0), shown: ['job1'] },
  { run: 'that has passed after all', last: part(WHOLE_RUN, 0), shown: [] },
])('the banner has at most one failure of a split run $run', ({ last, shown }) => {
  expect(inBanner(part('1 of 3', 1), part('2 of 3', 1), last)).toEqual(shown);
});

it.each([
  { command: `${LONG}{} --fast`, label: 'python train.py --so… 12 --fast' },
  { command: `gzip ${'/folder'.repeat(9)}/{}.log`, label: 'gzip /folder/folder/…/12.log' },
  { command: 'gzip {}', label: undefined },
])('an item of a map has the label $label', ({ command, label }) => {
  const items = ['11', '12'].map((item) => ({ batch, command: command.replace('{}', item) }));
  expect(rowsOf(...items)[0]?.label).toBe(label);
});

it.each([
  { search: 'item.sh 7', isFound: true },
  { search: 'item.sh 11', isFound: false },
  { search: 'item.sh 01', isFound: false },
  { search: 'item.sh 22', isFound: false },
  { search: 'shop', isFound: true },
  { search: '/home/u22', isFound: true },
  { search: '01arz311', isFound: true },
])('a search for $search finds a job: $isFound', ({ search, isFound }) => {
  const job = '01ARZ311EKZZZZZZZZZZZZZZZZ' as JobId;
  const rows = rowsOf({ job, command: 'sh item.sh 7', project: '/home/u22/shop' });
  expect(rows.some((row) => matches(row, search.split(' ')))).toBe(isFound);
});
