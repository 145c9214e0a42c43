import { expect, test } from 'vitest';
import { partTitle } from '../../../../../src/jobs/rules/part-title.ts';
import { whyFailingStays } from '../../../../../src/jobs/rules/tries/try-texts.ts';
import type { JobRecord } from '../../../../../src/protocol/jobs/job-record.ts';
import { DAY_MS, HOUR_MS } from '../../../../../src/util/index.ts';
import { ago, counted, keptBy, NOW_MS, ON_TOWER, ran } from '../../../../fixtures/counted-jobs.ts';

test('commands and their times are added up by where they ran', () => {
  const secondTry = ran('c', 7, { first_try_on: 'tower' });
  expect(counted([ran('a', 30, ON_TOWER), ran('b', 10), secondTry])).toMatchObject({
    commands: 3,
    offloaded: 1,
    local: 2,
    ran_twice: 1,
    offloaded_ms: 30_000,
    local_ms: 17_000,
    second_tries_ms: 7000,
    nodes: [
      { node: 'tower', local: false, commands: 1, ms: 30_000 },
      { node: 'a', local: true, commands: 2, ms: 17_000 },
    ],
  });
});

test.each<{ what: string; job: Partial<JobRecord>; commands: number }>([
  { what: 'is light', job: { class: 'light' }, commands: 0 },
  { what: 'is bound', job: { class: 'bound' }, commands: 0 },
  { what: 'has no class', job: { class: undefined }, commands: 0 },
  { what: 'never started', job: { attempts: 0 }, commands: 0 },
  { what: 'still runs', job: { finished_ms: null }, commands: 0 },
  { what: 'ended before the period', job: ago(8 * DAY_MS), commands: 0 },
  { what: 'is of another project', job: { project: '/other' }, commands: 0 },
  { what: 'is of a linked work tree', job: { project: '/wt', repository: '/app' }, commands: 1 },
  { what: 'is unknown and short', job: { class: 'other', duration_ms: 900 }, commands: 0 },
  { what: 'is unknown and long', job: { class: 'other' }, commands: 1 },
  {
    what: 'is unknown and short, and was offloaded',
    job: { class: 'other', duration_ms: 900, ...ON_TOWER },
    commands: 0,
  },
])('a command that $what counts as $commands in its repository', ({ job, commands }) => {
  expect(counted([ran('a', 60, job)], { repository: '/app' }).commands).toBe(commands);
});

test.each([
  { what: 'a command with --local', line: 'a', code: 'asked' },
  { what: 'a part of a split run', line: `${partTitle('a', 'part 1')}\na`, code: 'split' },
])('$what has a cause', ({ line, code }) => {
  expect(counted([ran(line, 60, keptBy('asked'))]).causes).toMatchObject([{ code, commands: 1 }]);
});

const compared = (line: string, more: Partial<JobRecord>): JobRecord =>
  ran(line, 9, { ...keptBy('compared'), class: undefined, ...more });

test.each([
  { code: 'second_try', what: 'another line', job: compared('b', ago(1)), step: 'compare -- a' },
  { code: 'second_try', what: 'it earlier', job: compared('a', ago(DAY_MS)), step: 'compare -- a' },
  { code: 'second_try', what: 'it since', job: compared('a', ago(1)), step: 'explain' },
  {
    code: 'second_try',
    what: 'another project',
    job: compared('a', { project: '/b' }),
    step: 'init',
  },
  { code: 'only_a_name', what: 'it since', job: compared('a', ago(1)), step: 'explain' },
  { code: 'only_a_name', what: 'another line', job: compared('b', ago(1)), step: 'init a' },
])('after a comparison of $what, the remedy for $code is `$step`', ({ code, job, step }) => {
  const { causes } = counted([ran('a', 9, keptBy(code)), job]);
  expect(causes[0]?.remedy).toContain(`\`meshwork ${step}`);
});

test.each([
  { code: 'earlier_run', exit: 1, isNamed: true },
  { code: 'earlier_run', exit: 0, isNamed: false },
  { code: 'marked_line', exit: 0, isNamed: true },
])('for $code, `unmark` is named after exit $exit: $isNamed', ({ code, exit, isNamed }) => {
  const cause = { code, text: whyFailingStays('3f'), remedy: 'meshwork unmark 3f' };
  const { causes } = counted([ran('a', 9, { local_cause: cause, return_code: exit })]);
  expect(JSON.stringify(causes).includes('unmark')).toBe(isNamed);
});

test('a cause is told without the hints that its remedy would repeat', () => {
  const cause = { code: 'secret_file', text: 'nobody has decided about .env. Ask your user' };
  expect(counted([ran('a', 9, { local_cause: cause })]).causes).toMatchObject([
    { text: 'nobody has decided about .env' },
  ]);
});

test.each([
  { oldestMs: HOUR_MS, coveredMs: HOUR_MS },
  { oldestMs: 9 * DAY_MS, coveredMs: 7 * DAY_MS },
])('with a record that is $oldestMs ms old, the period is $coveredMs ms', (row) => {
  expect(counted([ran('a', 1, ago(row.oldestMs))]).from_ms).toBe(NOW_MS - row.coveredMs);
});

test('causes are ordered by their time, and two missing tools are two causes', () => {
  const { causes } = counted([
    ran('a', 10, keptBy('tool_missing', 'install ffmpeg')),
    ran('b', 20, keptBy('tool_missing', 'install pnpm')),
    ran('c', 15, keptBy('tool_missing', 'install pnpm')),
    ran('c', 15, keptBy('tool_missing', 'install pnpm')),
    ran('d', 5),
  ]);
  expect(causes).toMatchObject([
    { code: 'tool_missing', commands: 3, ms: 50_000, remedy: 'install pnpm', command: 'c' },
    { code: 'tool_missing', commands: 1, ms: 10_000, remedy: 'install ffmpeg' },
    { code: 'unknown', commands: 1, ms: 5000 },
  ]);
});

test.each([
  { code: 'second_try', remedy: '`meshwork init`' },
  { code: 'only_a_name', remedy: "`meshwork init 'bin/ci -q'`" },
  { code: 'secret_file', remedy: '`meshwork secrets`' },
  { code: 'no_copy', remedy: '`meshwork run --on NODE -- true`' },
  { code: 'asked', remedy: '`--local`' },
  { code: 'draining', remedy: '`meshwork status`' },
  { code: 'file_lock', remedy: "`meshwork explain --auto -- 'bin/ci -q'`" },
])('the remedy for $code names $remedy', ({ code, remedy }) => {
  expect(counted([ran('bin/ci -q', 9, keptBy(code))]).causes[0]?.remedy).toContain(remedy);
});

test.each<{ what: string; there: Partial<JobRecord>; isOver: boolean }>([
  { what: 'later', there: ago(1000), isOver: true },
  { what: 'earlier', there: ago(DAY_MS), isOver: false },
  { what: 'later by --on', there: { ...ago(1000), auto_routed: false }, isOver: false },
  { what: 'in another project', there: { ...ago(1000), project: '/other' }, isOver: false },
])('a cause whose line was offloaded $what is over: $isOver', ({ there, isOver }) => {
  const { causes } = counted([ran('a', 9, keptBy('os')), ran('a', 9, { ...ON_TOWER, ...there })]);
  expect(causes).toMatchObject([{ offloaded_since: isOver }]);
});

test('the second tries that have confirmed a failure are summed up since the last that passed', () => {
  const confirms = { first_try_on: 'tower', return_code: 1, confirms_failure: true } as const;
  const stats = counted([
    ran('a', 1, { ...confirms, ...ago(4000) }),
    ran('a', 9, { first_try_on: 'tower', ...ago(3000) }),
    ran('a', 2, { ...confirms, ...ago(2000) }),
    ran('a | tail', 3, { ...confirms, return_code: 0, check_code: 1, ...ago(1000) }),
  ]);
  expect(stats.confirming_tries).toEqual({ commands: 2, ms: 5000 });
});
