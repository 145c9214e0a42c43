import { strFromU8, unzipSync, zipSync } from 'fflate';
import { describe, expect, it } from 'vitest';
import { blobForMerge } from '../../../src/split/suites/test-runners/playwright/blob.ts';
import {
  type PlaywrightReport,
  type ReportedTest,
  resultsOf,
  unitsOf,
} from '../../../src/split/suites/test-runners/playwright/report.ts';
import { jsonLines } from '../../../src/split/shell-lines.ts';
import { optionIn } from '../../../src/util/index.ts';

const testOf = (id: string, more: Partial<ReportedTest> = {}): ReportedTest => ({
  id,
  file: `${id}.spec.js`,
  isDeclaredElsewhere: false,
  line: 1,
  project: '',
  titles: ['works'],
  hasLocks: false,
  isMeantToSkip: false,
  hasEnded: true,
  outcome: 'expected',
  ms: 1,
  message: '',
  attachments: [],
  ...more,
});

const reportOf = (
  tests: ReportedTest[],
  more: Partial<PlaywrightReport> = {},
): PlaywrightReport => ({
  tests,
  errors: [],
  maxFailures: 0,
  failsOnFlaky: false,
  outputDir: '/there/output',
  ...more,
});

describe('the arguments of Playwright Test', () => {
  it.each([
    { args: ['test', '--workers', '4', '-j1', '--', '--workers=3'], workers: '1' },
    { args: ['test', '--workers=2'], workers: '2' },
    { args: ['test'], workers: undefined },
  ])('in the arguments $args of Playwright Test, --workers is $workers', ({ args, workers }) => {
    expect(optionIn(args, '--workers', '-j')).toBe(workers);
  });
});

describe('a report of Playwright Test', () => {
  it('a report of Playwright Test ties the files whose tests hold locks', () => {
    const units = unitsOf(
      reportOf([testOf('a', { hasLocks: true }), testOf('b'), testOf('c', { hasLocks: true })]),
    );
    expect(units.map(({ id, tie }) => ({ id, tie }))).toEqual([
      { id: 'a.spec.js', tie: 'locks' },
      { id: 'b.spec.js', tie: undefined },
      { id: 'c.spec.js', tie: 'locks' },
    ]);
  });

  it.each([
    { failsOnFlaky: false, status: 'passed' },
    { failsOnFlaky: true, status: 'failed' },
  ])(
    'a flaky test of Playwright Test counts as $status if failOnFlakyTests is $failsOnFlaky',
    ({ failsOnFlaky, status }) => {
      const report = reportOf([testOf('a', { outcome: 'flaky' })], { failsOnFlaky });
      expect(resultsOf(report).cases).toMatchObject([{ status }]);
    },
  );

  it('a report of Playwright Test has no case for a test that --max-failures kept from running', () => {
    const tests = [
      testOf('a', { outcome: 'unexpected' }),
      testOf('b', { outcome: 'skipped', hasEnded: false }),
    ];
    expect(resultsOf(reportOf(tests, { maxFailures: 1 }))).toMatchObject({
      cases: [{ unit: 'a.spec.js', status: 'failed' }],
      hasStoppedEarly: true,
    });
  });
});

describe('the blob report of a part', () => {
  const kept = testOf('a', { attachments: ['/there/output/a-works/page.png'] });
  const report = reportOf([kept, testOf('b', { outcome: 'unexpected' })]);

  /** The events as they go into the merge, if the failed test `b` has run here again. */
  function forMerge(...events: readonly object[]): unknown[] {
    const text = events.map((event) => JSON.stringify(event)).join('\n');
    const blob = zipSync({ 'report.jsonl': Buffer.from(text) });
    const files = unzipSync(blobForMerge(blob, { report, counted: [kept], rootDir: '/here' }));
    return jsonLines(strFromU8(files['report.jsonl'] ?? new Uint8Array()));
  }

  it("the blob report of a part names this machine's folder of tests", () => {
    expect(forMerge({ method: 'onConfigure', params: { config: { rootDir: '/there' } } })).toEqual([
      { method: 'onConfigure', params: { config: { rootDir: '/here' } } },
    ]);
  });

  it('the blob report of a part names attachments within the output folder', () => {
    const inBlob = { testId: 'a', attachments: [{ path: 'resources/1.png' }] };
    expect(forMerge({ method: 'onAttach', params: inBlob })).toEqual([
      { method: 'onAttach', params: { testId: 'a', attachments: [{ path: 'a-works/page.png' }] } },
    ]);
  });

  it('the blob report of a part loses the failure of a test that ran here again', () => {
    const events = forMerge(
      { method: 'onTestEnd', params: { test: { testId: 'b' } } },
      { method: 'onEnd', params: { result: { status: 'failed' } } },
    );
    expect(events).toEqual([{ method: 'onEnd', params: { result: { status: 'passed' } } }]);
  });

  it('a part with an error outside of its tests does not pass once its failed test has run here again', () => {
    const blob = zipSync({ 'report.jsonl': Buffer.from('{"method":"onEnd"}') });
    const withError = { ...report, errors: ['the teardown of a worker has thrown'] };
    expect(() =>
      blobForMerge(blob, { report: withError, counted: [kept], rootDir: '/here' }),
    ).toThrow('a part had errors outside of its tests');
  });
});
