import { stripVTControlCharacters } from 'node:util';
import { z } from 'zod';
import { append } from '../../../../util/index.ts';
import { type Report, reportOfCases, type TestCase, type Unit } from '../../test-runner.ts';

const testSchema = z.object({
  id: z.string(),
  /** The test file, relative to the call's folder. */
  file: z.string(),
  /** A module that the test file loads has declared the test. */
  isDeclaredElsewhere: z.boolean(),
  line: z.number(),
  project: z.string(),
  titles: z.array(z.string()),
  hasLocks: z.boolean(),
  /** False for a test that is skipped because an earlier one has failed. */
  isMeantToSkip: z.boolean(),
  hasEnded: z.boolean(),
  outcome: z.enum(['skipped', 'expected', 'unexpected', 'flaky']),
  ms: z.number(),
  message: z.string(),
  /** The absolute paths of the attached files of all its attempts, in order. */
  attachments: z.array(z.string()),
});
export type ReportedTest = z.infer<typeof testSchema>;

const reportSchema = z.object({
  tests: z.array(testSchema),
  /** What went wrong outside of any test. */
  errors: z.array(z.string()),
  maxFailures: z.number(),
  failsOnFlaky: z.boolean(),
  /** Where the tests of a part have left their files, on its node. */
  outputDir: z.string(),
});
export type PlaywrightReport = z.infer<typeof reportSchema>;

export const parseReport = (text: string): PlaywrightReport => reportSchema.parse(JSON.parse(text));

const nameOf = ({ project, titles }: ReportedTest): string =>
  (project === '' ? titles : [`[${project}]`, ...titles]).join(' › ');

export const hasFailed = ({ outcome }: ReportedTest, { failsOnFlaky }: PlaywrightReport): boolean =>
  outcome === 'unexpected' || (outcome === 'flaky' && failsOnFlaky);

export function unitsOf({ tests }: PlaywrightReport): Unit[] {
  const testsByFile = new Map<string, ReportedTest[]>();
  for (const test of tests) append(testsByFile, test.file, test);
  return [...testsByFile].map(([id, testsOfFile]) => ({
    id,
    tests: testsOfFile.length,
    skips: testsOfFile.filter(({ isMeantToSkip }) => isMeantToSkip).map(nameOf),
    // Playwright keeps tests with one lock from running at once, but only within one call.
    ...(testsOfFile.some(({ hasLocks }) => hasLocks) && { tie: 'locks' }),
  }));
}

/** A case's selector is its line, its project and its own title. */
function caseOf(test: ReportedTest, report: PlaywrightReport): TestCase {
  const { file, ms, line, project, titles } = test;
  const common = { unit: file, file, name: nameOf(test), ms, message: '' };
  if (test.outcome === 'skipped')
    return { ...common, status: 'skipped', isSkippedEverywhere: !test.isMeantToSkip };
  if (!hasFailed(test, report)) return { ...common, status: 'passed' };
  const message =
    stripVTControlCharacters(test.message) || 'it has passed, but was expected to fail';
  return {
    ...common,
    status: 'failed',
    message,
    selector: [String(line), project, titles.at(-1) ?? ''],
  };
}

export function resultsOf(report: PlaywrightReport): Report {
  const { tests, maxFailures } = report;
  const failures = tests.filter(({ outcome }) => outcome === 'unexpected').length;
  const cases = tests.filter(({ hasEnded }) => hasEnded).map((test) => caseOf(test, report));
  return { ...reportOfCases(cases), hasStoppedEarly: maxFailures > 0 && failures >= maxFailures };
}

/**
 * In a whole run, an error outside of the tests is a failure, too. In a part, it makes the call run
 * whole.
 */
export function resultsOfWholeRun(report: PlaywrightReport): Report {
  const results = resultsOf(report);
  if (results.hasStoppedEarly === true) return results;

  const ofNoTest = { unit: '', file: '', name: '', status: 'failed', ms: 0 } as const;
  const errors = report.errors.map((error) => ({
    ...ofNoTest,
    message: stripVTControlCharacters(error),
  }));
  return { ...results, cases: [...results.cases, ...errors] };
}
