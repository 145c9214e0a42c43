import { describe, expect, it } from 'vitest';
import { blobForMerge } from '../../../src/split/suites/test-runners/playwright/blob.ts';
import { valueOf } from '../../../src/split/suites/test-runners/playwright/call.ts';
import {
  type PlaywrightReport,
  type ReportedTest,
  resultsOf,
  unitsOf,
} from '../../../src/split/suites/test-runners/playwright/report.ts';
import { readZip, writeZip } from '../../../src/split/suites/test-runners/playwright/zip.ts';
import { jsonLines } from '../../../src/split/shell-lines.ts';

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
  it('the arguments of Playwright Test give an option its last value before `--`, in any spelling', () => {
    expect(valueOf(['test', '--workers', '4', '-j1', '--', '--workers=3'], '--workers', '-j')).toBe(
      '1',
    );
    expect(valueOf(['test', '--workers=2'], '--workers', '-j')).toBe('2');
    expect(valueOf(['test'], '--workers', '-j')).toBeUndefined();
  });
});

describe('a report of Playwright Test', () => {
  it('a report of Playwright Test ties the files whose tests hold locks', () => {
    const units = unitsOf(
      reportOf([testOf('a', { hasLocks: true }), testOf('b'), testOf('c', { hasLocks: true })]),
    );
    expect(units.map(({ tie }) => tie)).toEqual(['locks', undefined, 'locks']);
  });

  it('a report of Playwright Test counts a flaky test as failed only if the settings say so', () => {
    const tests = [testOf('a', { outcome: 'flaky' })];
    expect(resultsOf(reportOf(tests)).cases).toMatchObject([{ status: 'passed' }]);
    expect(resultsOf(reportOf(tests, { failsOnFlaky: true })).cases).toMatchObject([
      { status: 'failed' },
    ]);
  });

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
  it('the blob report of a part loses the failure of a test that ran here again, and names attachments within the output folder', () => {
    const kept = testOf('a', { attachments: ['/there/output/a-works/page.png'] });
    const report = reportOf([kept, testOf('b', { outcome: 'unexpected' })]);
    const events = [
      { method: 'onConfigure', params: { config: { rootDir: '/there' } } },
      { method: 'onAttach', params: { testId: 'a', attachments: [{ path: 'resources/1.png' }] } },
      { method: 'onTestEnd', params: { test: { testId: 'b' } } },
      { method: 'onEnd', params: { result: { status: 'failed' } } },
    ];
    const text = events.map((event) => JSON.stringify(event)).join('\n');
    const blob = writeZip(new Map([['report.jsonl', Buffer.from(text)]]));
    const files = readZip(blobForMerge(blob, { report, counted: [kept], rootDir: '/here' }));
    expect(jsonLines(String(files.get('report.jsonl')))).toEqual([
      { method: 'onConfigure', params: { config: { rootDir: '/here' } } },
      { method: 'onAttach', params: { testId: 'a', attachments: [{ path: 'a-works/page.png' }] } },
      { method: 'onEnd', params: { result: { status: 'passed' } } },
    ]);
  });
});
