// Reads the events that `go test -json` prints (`go doc test2json`), and finds the result of each
// test in them.
import { z } from 'zod';
import { append, MS_PER_SECOND } from '../../../../util/index.ts';
import { linesOf } from '../../../shell-lines.ts';
import type { TestCase } from '../../test-runner.ts';

const eventSchema = z.object({
  Action: z.string(),
  Package: z.string().default(''),
  /** In events of a build, this is what was built. `FailedBuild` refers to it. */
  ImportPath: z.string().default(''),
  FailedBuild: z.string().default(''),
  Test: z.string().default(''),
  Elapsed: z.number().default(0),
  Output: z.string().default(''),
});
export type GoEvent = z.infer<typeof eventSchema> & { readonly line: string };

/** A package that go has brought to an end. */
export interface PackageRun {
  readonly id: string;
  readonly hasFailed: boolean;
  readonly ms: number;
  readonly events: readonly GoEvent[];
  /** The events of the build that has kept it from running, if any. */
  readonly failedBuild: readonly GoEvent[];
}

const STATUS_BY_ACTION: Readonly<Record<string, TestCase['status']>> = {
  pass: 'passed',
  fail: 'failed',
  skip: 'skipped',
};
export const PROGRESS_LINE = /^=== (?:RUN|PAUSE|CONT|NAME|ATTR) /;
export const RESULT_LINE = /^ *--- (PASS|FAIL|SKIP): /;
const PACKAGE_RESULT_LINE = /^(?:PASS\n|FAIL\s|ok {2}\t)/;

/**
 * Versions before 1.24 print a line of plain text for a package that can't be built, which then has
 * no result.
 */
export function eventsOf(report: string): GoEvent[] {
  const lines = linesOf(report).filter((line) => line.startsWith('{'));
  return lines.map((line) => ({ ...eventSchema.parse(JSON.parse(line)), line }));
}

export const endsPackage = ({ Test, Action }: GoEvent): boolean =>
  Test === '' && Action in STATUS_BY_ACTION;

/** @returns them in the order in which go has begun them */
export function packageRunsOf(all: readonly GoEvent[]): PackageRun[] {
  const byPackage = new Map<string, GoEvent[]>();
  const byBuild = new Map<string, GoEvent[]>();
  for (const event of all) {
    if (event.Package === '') append(byBuild, event.ImportPath, event);
    else append(byPackage, event.Package, event);
  }

  return [...byPackage].flatMap(([id, events]) => {
    const end = events.findLast(endsPackage);
    if (end === undefined) return [];
    const failedBuild = byBuild.get(end.FailedBuild) ?? [];
    return {
      id,
      hasFailed: end.Action === 'fail',
      ms: end.Elapsed * MS_PER_SECOND,
      events,
      failedBuild,
    };
  });
}

interface RunningTest {
  readonly output: string[];
  isPaused: boolean;
}

/** With `-count`, each run of a test is a case. */
export function casesOf(run: PackageRun): TestCase[] {
  const cases: TestCase[] = [];
  const running = new Map<string, RunningTest>();
  for (const { Action, Test, Output, Elapsed } of run.events) {
    if (Action === 'run') running.set(Test, { output: [], isPaused: false });
    const test = running.get(Test);
    if (test === undefined) continue;
    if (Action === 'output') test.output.push(Output);
    if (Action === 'pause' || Action === 'cont') test.isPaused = Action === 'pause';

    const status = STATUS_BY_ACTION[Action];
    if (status === undefined) continue;
    running.delete(Test);
    // A test that fails without a word mostly does so because of a subtest.
    const message =
      status === 'failed' ? messageOf(test.output) || messageOfSubtest(cases, Test) : '';
    cases.push({ ...caseOf(run, Test, status, message), ms: Elapsed * MS_PER_SECOND });
  }

  const unended = [...running].map(([name, test]) => unendedCaseOf(run, name, test));
  const all = [...cases, ...unended];
  return [...all, ...casesOfWholePackage(run, all)];
}

function caseOf(
  { id }: PackageRun,
  name: string,
  status: TestCase['status'],
  message = '',
): TestCase {
  return { unit: id, file: id, name, status, ms: 0, message };
}

function messageOfSubtest(ended: readonly TestCase[], parent: string): string {
  return (
    ended.findLast(({ name, status }) => status === 'failed' && name.startsWith(`${parent}/`))
      ?.message ?? ''
  );
}

/** The exit code of the package's program decides on a test whose own result is missing. */
function unendedCaseOf(run: PackageRun, name: string, { output, isPaused }: RunningTest): TestCase {
  if (!run.hasFailed) return caseOf(run, name, 'passed');
  if (isPaused) return { ...caseOf(run, name, 'skipped'), isSkippedEverywhere: true };

  const message = messageOf([...output, ...packageOutputOf(run)]) || 'its program ended within it';
  return caseOf(run, name, 'failed', message);
}

function casesOfWholePackage(run: PackageRun, tests: readonly TestCase[]): TestCase[] {
  const packageOutput = packageOutputOf(run);
  if (run.hasFailed) {
    if (tests.some(({ status }) => status === 'failed')) return [];
    const buildOutput = run.failedBuild
      .map(({ Output }) => Output)
      .filter((text) => !text.startsWith('# '));
    const message = messageOf([...buildOutput, ...packageOutput]) || packageOutput.join('');
    return [caseOf(run, '', 'failed', message)];
  }

  // A `TestMain` that ends without running the tests, as when a key is missing, has skipped them
  // all.
  const hasRunNothing =
    tests.length === 0 &&
    packageOutput.at(-1)?.startsWith('ok') === true &&
    !packageOutput.includes('PASS\n');
  return hasRunNothing ? [caseOf(run, '', 'skipped')] : [];
}

const packageOutputOf = ({ events }: PackageRun): string[] =>
  events
    .filter(({ Test, Action }) => Test === '' && Action === 'output')
    .map(({ Output }) => Output);

function messageOf(output: readonly string[]): string {
  const isFrame = (text: string): boolean =>
    [PROGRESS_LINE, RESULT_LINE, PACKAGE_RESULT_LINE].some((pattern) => pattern.test(text));
  const text = output.filter((one) => !isFrame(one)).join('');
  return text.replaceAll(/^ {4}/gm, '').trim();
}
