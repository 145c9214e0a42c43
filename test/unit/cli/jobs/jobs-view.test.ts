import { afterEach, describe, expect, test } from 'vitest';
import { setCommandHome } from '../../../../src/util/meshwork-command.ts';
import { executorDownText, originDownText } from '../../../../src/jobs/rules/node-away-text.ts';
import { partTitle } from '../../../../src/jobs/rules/part-title.ts';
import { runObjectOf } from '../../../../src/jobs/rules/run-object.ts';
import { summaryOf } from '../../../../src/cli/run/run-report.ts';
import type { JobRecord } from '../../../../src/client/types.ts';
import { runObject } from '../../../fixtures/fake-batch-api.ts';
import { jobRecord } from '../../../fixtures/job-record.ts';
import { idCharsOf, jobsView, notYetText } from '../../../../src/cli/jobs/jobs-view.ts';
import { rowOf } from '../../../../src/web/job-row.ts';

const NOW_MS = 1_800_000_000_000;

const record = (facts: Partial<JobRecord>): JobRecord =>
  jobRecord({
    job: '01JD8Z3KAAAAAAAAAAAAAAAAAA' as JobRecord['job'],
    origin: 'desk',
    command: 'npm test',
    submitted_ms: NOW_MS - 65_000,
    executed_on: 'laptop',
    executed_on_id: null,
    auto_routed: true,
    stdout_bytes: 3,
    stderr_bytes: 4,
    queue_ms: 1,
    dispatch_ms: 2,
    ...facts,
  });

const ended = (facts: Partial<JobRecord>): JobRecord =>
  record({
    state: 'finished',
    finished_ms: NOW_MS,
    reason: 'exited',
    return_code: 0,
    duration_ms: 12_300,
    ...facts,
  });

const lost = (message: string, kind?: 'node_down'): JobRecord =>
  ended({ reason: 'lost', return_code: null, error: { code: 'lost', message, kind } });

/** The table without colours. Without `columns`, there is no terminal. */
const tableOf = (
  report: Parameters<typeof jobsView>[0],
  { columns = null, nowMs = NOW_MS }: { columns?: number | null; nowMs?: number } = {},
): string => jobsView(report, nowMs, columns, false);

afterEach(() => setCommandHome(null));

describe('a job in a word or two', () => {
  test.each<{ facts: Partial<JobRecord>; words: string }>([
    { facts: { state: 'queued', queue_position: 3 }, words: 'queued #3' },
    { facts: { state: 'preparing' }, words: 'preparing' },
    { facts: {}, words: 'running' },
    { facts: ended({}), words: 'exit 0' },
    { facts: ended({ return_code: 2, late: true }), words: 'exit 2 (late)' },
    {
      facts: ended({ reason: 'signaled', signal: 'SIGKILL', return_code: null }),
      words: 'SIGKILL',
    },
    { facts: ended({ reason: 'timeout', return_code: null }), words: 'timeout' },
    { facts: ended({ reason: 'unknown', return_code: null }), words: 'unknown' },
    { facts: lost(originDownText('desk'), 'node_down'), words: 'node went down' },
    { facts: lost(executorDownText('laptop'), 'node_down'), words: 'node went down' },
    { facts: lost('its client did not come back'), words: 'lost' },
    {
      facts: ended({ error: { code: 'incomplete', message: 'its changes wait on laptop' } }),
      words: 'exit 0, but incomplete',
    },
  ])('`jobs` and the page say the state of a job as $words', ({ facts, words }) => {
    expect(tableOf({ jobs: [record(facts)], more: 0, notices: [] })).toContain(`  ${words}  `);
    expect(rowOf(record(facts), NOW_MS).text).toBe(words);
  });
});

describe('the table of jobs', () => {
  test('the table of jobs keeps its usual columns when jobs have waited', () => {
    const jobs = [
      record({
        state: 'queued',
        queue_position: 2,
        executed_on: null,
        command: 'make\n-j8',
        queue_ms: 65_000,
      }),
      ended({
        job: '01JD8Z3KBBBBBBBBBBBBBBBBBB' as JobRecord['job'],
        origin: 'tower',
        queue_ms: 20_000,
      }),
    ];
    expect(tableOf({ jobs, more: 3, notices: ['attic did not answer'] })).toBe(
      [
        'JOB        STATE      NODE          AGE    TOOK  FROM   COMMAND',
        '01JD8Z3KA  queued #2  -       1 min 5 s       -  desk   make -j8',
        '01JD8Z3KB  exit 0     laptop     45.0 s  12.3 s  tower  npm test',
        'and 3 more (`meshwork jobs --all`)',
        '! attic did not answer',
      ].join('\n'),
    );
  });

  /** The table of two jobs of different owners, of which one waits for the other. */
  function contendedView(columns: number | null): string[] {
    const jobs = [
      {
        ...record({ state: 'queued', queue_position: 1, executed_on: null }),
        waits_for: ['01JD8Z3KB', '01JD8Z3KC'],
      },
      record({ job: '01JD8Z3KBBBBBBBBBBBBBBBBBB' as JobRecord['job'] }),
    ].map((job, at) => ({
      ...job,
      project: ['/w/web', '/'][at],
      session: ['claude:3f2a19c0-1', 'pts/3'][at],
    }));
    return tableOf({ jobs, more: 0, notices: [] }, { columns }).split('\n');
  }

  test('the table of jobs shows whose jobs wait for whose', () => {
    expect(contendedView(null)).toEqual([
      'JOB        STATE      NODE                      AGE  TOOK  FROM  PROJECT  SESSION        COMMAND',
      '01JD8Z3KA  queued #1  after 01JD8Z3KB +1       1 ms     -  desk  web      claude 3f2a19  npm test',
      '01JD8Z3KB  running    laptop              1 min 5 s     -  desk  /        pts/3          npm test',
    ]);
  });

  test('a narrow table of jobs keeps the owners of waiting jobs rather than their times', () => {
    expect(contendedView(80)[0]).toBe(
      'JOB        STATE      NODE                FROM  PROJECT  SESSION        COMMAND',
    );
  });

  function rowOfLongHostileCommand(): string {
    const jobs = [record({ command: `echo \u001B[2J${'x'.repeat(500)}` })];
    return tableOf({ jobs, more: 0, notices: [] }, { columns: 100 }).split('\n')[1] ?? '';
  }

  test('the table of jobs cuts the command to the terminal', () => {
    expect(rowOfLongHostileCommand()).toHaveLength(100);
  });

  test('the table of jobs escapes what a terminal would obey in a command', () => {
    expect(rowOfLongHostileCommand()).toMatch(/echo \\u001b\[2Jx+…$/);
  });

  test('the table of jobs is no wider than a narrow terminal, however long its states', () => {
    const jobs = [
      {
        ...record({ state: 'queued', queue_position: 56, executed_on: null }),
        waits_for: ['01JD8Z3KBBBBB', 'x'],
      },
      ended({
        return_code: 127,
        late: true,
        executed_on: 'a-long-name-of-a-node',
        command: 'x'.repeat(500),
      }),
    ];
    const lines = tableOf({ jobs, more: 0, notices: [] }, { columns: 60 }).split('\n');
    expect(Math.max(...lines.map((line) => line.length))).toBe(60);
  });

  test('the table of jobs shows a part of a split suite by its title, not by its script', () => {
    const jobs = [
      record({ command: `${partTitle('npm test', 'part 1, 2 files')}\nmw=$(mktemp -d)` }),
    ];
    expect(tableOf({ jobs, more: 0, notices: [] })).toMatch(/ npm test \(part 1, 2 files\)$/m);
  });

  test('the table of jobs says how to see the others at a node whose home is elsewhere', () => {
    setCommandHome('/srv/second');
    expect(tableOf({ jobs: [], more: 3, notices: [] })).toContain(
      '`meshwork jobs --all --home /srv/second`',
    );
  });

  test('the table of jobs names for a while a job whose changes did not come home', () => {
    const { job } = record({});
    const jobs = [
      ended({
        return_code: 4,
        error: { code: 'incomplete', message: `\`meshwork apply ${job}\``, kind: 'changes_wait' },
      }),
    ];
    const shownAt = (nowMs: number): string => tableOf({ jobs, more: 0, notices: [] }, { nowMs });
    expect(shownAt(NOW_MS)).toContain(
      `exit 4; its changes were not copied back: \`meshwork apply ${job.slice(0, 14)}\``,
    );
    expect(shownAt(NOW_MS + 86_400_000)).not.toContain('apply');
  });

  test('the table of jobs says when there are none', () => {
    expect(tableOf({ jobs: [], more: 0, notices: [] })).toBe('no jobs');
  });

  test.each([
    [[], 8],
    [['01JD8Z3KAAAA'], 8],
    [['01JD8Z3KAAAA', '01JD8Z3KABAA', '01JD9'], 10],
    [['01JD8Z3KAAAA', '01JD8Z3KAAAA'], 8],
  ])(
    'the ids %j are shown with %i characters: enough to tell them apart, and at least 8',
    (ids, chars) => {
      expect(idCharsOf(ids)).toBe(chars);
    },
  );
});

describe('the run object of a record', () => {
  test('the run object of an unfinished job has no outcome', () => {
    const object = runObjectOf(record({}));
    expect(object).toMatchObject({
      state: 'running',
      return_code: null,
      success: null,
      reason: null,
    });
    expect(object).not.toHaveProperty('error');
  });

  test('the run object of an unfinished job says what to call next', () => {
    expect(runObjectOf(record({})).next).toMatch(/meshwork wait 01JD8Z3K/);
  });

  test('the run object of a record has its first keys in the order of docs/reference/json.md', () => {
    expect(Object.keys(runObjectOf(record({}))).slice(0, 8)).toEqual([
      'notices',
      'state',
      'return_code',
      'executed_on',
      'cwd',
      'stdout',
      'stderr',
      'changes',
    ]);
  });

  test('the run object of a job that has ended tells how', () => {
    const object = runObjectOf(
      ended({ return_code: 3, late: true, error: { code: 'x', message: 'y' } }),
    );
    expect(object).toMatchObject({
      return_code: 3,
      success: false,
      reason: 'exited',
      late: true,
      error: { code: 'x' },
    });
    expect(object).not.toHaveProperty('next');
  });
});

describe('the last line of a run on a terminal', () => {
  const ran = (facts: object) =>
    runObject({ executed_on: 'laptop', duration_ms: 12_300, ...facts });

  test.each<{ facts: object; thisNode?: string; line: string }>([
    { facts: {}, line: 'ran on laptop in 12.3 s' },
    { facts: {}, thisNode: 'laptop', line: 'ran here in 12.3 s' },
    {
      facts: { here_ms: 60_000 },
      thisNode: 'desk',
      line: 'ran on laptop in 12.3 s; here it takes about 1 min: saved 47.7 s',
    },
    { facts: { here_ms: 13_000 }, thisNode: 'desk', line: 'ran on laptop in 12.3 s' },
    { facts: {}, thisNode: 'desk', line: 'ran on laptop in 12.3 s' },
    { facts: { reason: 'timeout' }, thisNode: 'desk', line: 'timed out on laptop after 12.3 s' },
    { facts: { return_code: 2 }, line: 'exit 2 on laptop in 12.3 s' },
    { facts: { reason: 'signaled', signal: 'SIGSEGV' }, line: 'SIGSEGV on laptop after 12.3 s' },
    { facts: { reason: 'cancelled', return_code: 130 }, line: 'cancelled on laptop after 12.3 s' },
    {
      facts: { queue_ms: 4000, attempts: 2 },
      line: 'ran on laptop in 12.3 s, after 4.0 s in the queue, at the second attempt',
    },
  ])('the last line of a run with $facts on a terminal is $line', ({ facts, thisNode, line }) => {
    expect(summaryOf(ran(facts), thisNode ?? null)).toBe(line);
  });

  const LACKS = { code: 'tool_version', text: 'tower has no Node.js 20' };

  test.each([
    { local_cause: LACKS, line: 'ran here in 12.3 s: tower has no Node.js 20' },
    {
      local_cause: { code: 'unknown_program', text: 'a.py might change this machine. Name a node' },
      line: 'ran here in 12.3 s: a.py might change this machine',
    },
  ])('the last line of a command that had to stay is "$line"', ({ line, ...facts }) => {
    expect(summaryOf(ran(facts), 'laptop')).toBe(line);
  });

  test.each([
    { what: 'the user has asked for it', local_cause: { code: 'asked', text: 'you asked' } },
    { what: 'it took no time', local_cause: LACKS, duration_ms: 200 },
  ])('the last line does not say why a command ran here if $what', (facts) => {
    expect(summaryOf(ran(facts), 'laptop')).toMatch(/^ran here in [\d.]+ m?s$/);
  });

  test.each([
    { executed_on: null },
    { reason: 'exited', error: { code: 'incomplete', message: '' } },
    { reason: 'unknown', duration_ms: 0 },
    { reason: 'refused', duration_ms: 0 },
  ])('a run with %j gets no last line on a terminal', (facts) => {
    expect(summaryOf(ran(facts), null)).toBeNull();
  });
});

test('the line on a queued job has one position', () => {
  const detail = 'waits for a slot: 1st of 1';
  expect(notYetText(record({ state: 'queued', queue_position: 2, detail }))).toBe(
    `queued (${detail})`,
  );
});

test('`jobs` shows a failed check that its line hides, and a second try', () => {
  const job = ended({
    command: 'pytest | tail',
    executed_on: 'desk',
    first_try_on: 'tower',
    check_code: 1,
  });
  expect(tableOf({ jobs: [job], more: 0, notices: [] })).toMatch(
    / exit 0 \(check failed\) +desk \(second try\) /,
  );
});
