import { describe, expect, it } from 'vitest';
import {
  type Report,
  reportOfCases,
  type TestCase,
} from '../../../src/split/suites/test-runner.ts';
import { failureLinesOf } from '../../../src/split/summary.ts';
import { judgePart } from '../../../src/split/suites/verdict.ts';
import { err, ok } from '../../../src/util/result.ts';

const caseOf = (unit: string, status: TestCase['status']): TestCase => ({
  unit,
  file: unit,
  name: 't',
  status,
  ms: 1,
  message: '',
});
const reportOf = (statuses: Readonly<Record<string, TestCase['status']>>): Report =>
  reportOfCases(Object.entries(statuses).map(([unit, status]) => caseOf(unit, status)));

describe('the report of a part with the units a and b', () => {
  it.each([
    ['counts if both pass and it ends with 0', 0, reportOf({ a: 'passed', b: 'skipped' })],
    ['counts if one fails and it ends with 1', 1, reportOf({ a: 'passed', b: 'failed' })],
    [
      'counts without b if a failure stopped it',
      1,
      { ...reportOf({ a: 'failed' }), hasStoppedEarly: true },
    ],
  ])('the report of a part %s', (_, exitCode, report) => {
    expect(judgePart(['a', 'b'], exitCode, ok(report))).toEqual(ok(report));
  });

  it.each([
    ['is missing', 0, err('none was written'), 'without a report (none was written)'],
    [
      'has no failure for its exit code',
      1,
      ok(reportOf({ a: 'passed', b: 'passed' })),
      'none of its tests failed',
    ],
    [
      'has a failure despite exit 0',
      0,
      ok(reportOf({ a: 'passed', b: 'failed' })),
      'one of its tests failed',
    ],
    ['lacks a unit', 1, ok(reportOf({ a: 'failed' })), 'no result for b'],
    [
      'stops early without a failure',
      0,
      ok({ ...reportOf({ a: 'passed' }), hasStoppedEarly: true }),
      'no result for b',
    ],
    ['has a further unit', 0, ok(reportOf({ a: 'passed', b: 'passed', c: 'passed' })), 'ran c'],
  ])('the report of a part gives no verdict if it %s', (_, exitCode, report, why) => {
    expect(judgePart(['a', 'b'], exitCode, report)).toEqual(err(expect.stringContaining(why)));
  });
});

it('twenty failures with one message take four lines', () => {
  const failures = Array.from({ length: 20 }, (_, at) => {
    return {
      name: `t${at}`,
      file: 'a.js',
      node: 'tower',
      message: `no database\n  at ${at}`,
      rerun: `run t${at}`,
    };
  });
  expect(failureLinesOf({ passed: 0, failed: 20, skipped: 0, failures })).toEqual([
    expect.stringMatching(
      /^failed on tower: a.js: t0\n +no database\n +to run it here: run t0\n +19 more failed .*$/,
    ),
  ]);
});
