// Judges the report of one part. Only a failed test may fail a split run, so a part that ends badly
// in any other way has no verdict, and its call has to run whole.
import { err, namesOf, ok, type Result } from '../../util/index.ts';
import type { JudgedCase } from './call-result.ts';
import type { Report, TestCase } from './test-runner.ts';

const NAMED_MAX = 3;

/** A failure that no test has reported, such as that of a whole call. */
export function failureOf(name: string, node: string, message: string): JudgedCase {
  return { unit: '', file: '', name, node, message, status: 'failed', ms: 0 };
}

export function countsOf(cases: readonly TestCase[]): Record<TestCase['status'], number> {
  const counts = { passed: 0, failed: 0, skipped: 0 };
  for (const { status } of cases) counts[status] += 1;
  return counts;
}

export const hasFailure = (cases: readonly Pick<TestCase, 'status'>[]): boolean =>
  cases.some(({ status }) => status === 'failed');

/**
 * Accepts a report only if it accounts for exactly the units of its part, and agrees with the exit
 * code.
 * @param report the reason why it can't be read, if so
 * @returns the report, or words that complete "a part …"
 */
export function judgePart(
  ids: readonly string[],
  exitCode: number,
  report: Result<Report, string>,
): Result<Report, string> {
  if (!report.ok) return err(`ended with exit ${exitCode} and without a report (${report.error})`);

  const { ran, cases, hasStoppedEarly, handedBack = [] } = report.value;
  const hasFailed = hasFailure(cases);
  if (exitCode !== 0 && !hasFailed)
    return err(`ended with exit ${exitCode}, although none of its tests failed`);
  if (exitCode === 0 && hasFailed)
    return err('ended with exit 0, although one of its tests failed');

  const given = new Set(ids);
  // A part that has run nothing would hand its units back for ever.
  if (ran.size > 0) for (const id of handedBack) given.delete(id);
  const strays = [...ran.keys()].filter((id) => !given.has(id));
  if (strays.length > 0) return err(`ran ${named(strays)}, which it was not given`);

  const mayLackUnits = hasFailed && hasStoppedEarly === true;
  const missing = [...given].filter((id) => !ran.has(id));
  if (missing.length > 0 && !mayLackUnits) return err(`has no result for ${named(missing)}`);
  return ok(report.value);
}

const named = (ids: readonly string[]): string => namesOf(ids, ids.length, NAMED_MAX);
