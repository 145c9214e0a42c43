import { describe, expect, it } from 'vitest';
import {
  type Report,
  reportOfCases,
  type TestCase,
} from '../../../src/split/suites/test-runner.ts';
import { failureLinesOf } from '../../../src/split/suites/failure-lines.ts';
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
    {
      what: 'no test fails and it ends with 0',
      exitCode: 0,
      report: reportOf({ a: 'passed', b: 'skipped' }),
    },
    {
      what: 'a test fails and it ends with 1',
      exitCode: 1,
      report: reportOf({ a: 'passed', b: 'failed' }),
    },
    {
      what: 'a failure has kept a unit from running',
      exitCode: 1,
      report: { ...reportOf({ a: 'failed' }), hasStoppedEarly: true },
    },
    {
      what: 'it has handed a unit back',
      exitCode: 0,
      report: { ...reportOf({ a: 'passed' }), handedBack: ['b'] },
    },
  ])('the report of a part counts if $what', ({ exitCode, report }) => {
    expect(judgePart(['a', 'b'], exitCode, ok(report))).toEqual(ok(report));
  });

  it.each([
    {
      what: 'is missing',
      exitCode: 0,
      report: err('none was written'),
      why: 'without a report (none was written)',
    },
    {
      what: 'has no failure for its exit code',
      exitCode: 1,
      report: ok(reportOf({ a: 'passed', b: 'passed' })),
      why: 'none of its tests failed',
    },
    {
      what: 'has a failure despite exit 0',
      exitCode: 0,
      report: ok(reportOf({ a: 'passed', b: 'failed' })),
      why: 'one of its tests failed',
    },
    {
      what: 'lacks a unit',
      exitCode: 1,
      report: ok(reportOf({ a: 'failed' })),
      why: 'no result for b',
    },
    {
      what: 'stops early without a failure',
      exitCode: 0,
      report: ok({ ...reportOf({ a: 'passed' }), hasStoppedEarly: true }),
      why: 'no result for b',
    },
    {
      what: 'has a further unit',
      exitCode: 0,
      report: ok(reportOf({ a: 'passed', b: 'passed', c: 'passed' })),
      why: 'ran c',
    },
  ])('the report of a part gives no verdict if it $what', ({ exitCode, report, why }) => {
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
