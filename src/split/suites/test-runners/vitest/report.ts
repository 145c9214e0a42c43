// Reads what the driver has seen of a run of vitest: a tree of suites and tests for each file.
import { z } from 'zod';
import { literalPattern } from '../../../../util/index.ts';
import type { Report, TestCase } from '../../test-runner.ts';

/**
 * From this major version on, `-t` is matched against names that are joined by ` > `, and not by a
 * space.
 */
const ARROWS_SINCE_MAJOR = 5;

const taskSchema = z.object({
  name: z.string(),
  /** A task that has not ended is still `queued` or `run`. */
  state: z.string(),
  isTodo: z.boolean(),
  ms: z.number(),
  errors: z.array(z.string()),
  /** A suite has these, and a test has none. */
  get tasks() {
    return z.array(taskSchema).optional();
  },
});

const fileSchema = z.object({
  id: z.string(),
  /** A file runs once in each project that includes it. */
  project: z.string(),
  loadMs: z.number(),
  namePattern: z.object({ source: z.string(), flags: z.string() }).nullable(),
  suite: taskSchema,
});

const runSchema = z.object({
  version: z.string(),
  cwd: z.string(),
  hasBailed: z.boolean(),
  hasUnhandledErrors: z.boolean(),
  hasTeardown: z.boolean(),
  optionsForOneTest: z.array(z.string()),
  files: z.array(fileSchema),
  handedBack: z.array(z.string()).optional(),
  /** What each file has added to the summary of snapshots. */
  snapshots: z.array(z.looseObject({ filepath: z.string() })),
});

type Task = z.infer<typeof taskSchema>;
type TestFile = z.infer<typeof fileSchema>;
export type ObservedRun = z.infer<typeof runSchema>;

const STATUSES: Readonly<Record<string, TestCase['status']>> = {
  pass: 'passed',
  fail: 'failed',
  skip: 'skipped',
  todo: 'skipped',
};

export const parseRun = (text: string): ObservedRun => runSchema.parse(JSON.parse(text));

/**
 * A file whose worker died is left out, so that the call runs whole: the node may be to blame, and
 * not the test.
 */
export function reportOfPart(run: ObservedRun): Report {
  if (run.hasBailed) return reportOfWhole(run);

  const unfinished = new Set(run.files.filter(({ suite }) => !hasEnded(suite)).map(({ id }) => id));
  return reportOfWhole({ ...run, files: run.files.filter(({ id }) => !unfinished.has(id)) });
}

export function reportOfWhole(run: ObservedRun): Report {
  const ran = new Map<string, number>();
  for (const { id, loadMs, suite } of run.files)
    ran.set(id, (ran.get(id) ?? 0) + loadMs + suite.ms);
  const cases = run.files.flatMap((file) => casesOf(run, file, file.suite, []));
  const teardown = run.hasTeardown ? 'the teardown of globalSetup' : undefined;
  return { ran, cases, hasStoppedEarly: run.hasBailed, handedBack: run.handedBack, teardown };
}

const hasEnded = ({ state }: Task): boolean => state in STATUSES;

/** @param names those of the suites around the task, and its own; none for the file itself */
function casesOf(
  run: ObservedRun,
  file: TestFile,
  task: Task,
  names: readonly string[],
): TestCase[] {
  if (task.tasks === undefined) return [caseOf(run, file, task, names)];
  const cases = task.tasks.flatMap((child) => casesOf(run, file, child, [...names, child.name]));
  // A suite counts only if no test explains its failure, as when it can't be loaded or one of its
  // hooks throws.
  const isUnexplained = task.state === 'fail' && cases.every(({ status }) => status !== 'failed');
  return isUnexplained ? [...cases, caseOf(run, file, task, names)] : cases;
}

function caseOf(run: ObservedRun, file: TestFile, task: Task, names: readonly string[]): TestCase {
  const status = STATUSES[task.state] ?? (run.hasBailed ? 'skipped' : 'failed');
  const name = names.join(' ');
  const test = { unit: file.id, file: file.id, name, status, ms: task.ms, message: '' };
  if (status === 'passed') return test;

  if (status === 'skipped') {
    const isFiltered = isFilteredOut(file, matchedNameOf(run, names));
    return { ...test, isSkippedEverywhere: task.isTodo || run.hasBailed || isFiltered };
  }

  const message = hasEnded(task) ? task.errors.join('\n') : 'it did not finish';
  return { ...test, selector: selectorOf(run, file, task, names), message };
}

/** The name that `-t` is matched against. */
function matchedNameOf({ version }: ObservedRun, names: readonly string[]): string {
  const hasArrows = Number.parseInt(version, 10) >= ARROWS_SINCE_MAJOR;
  return names.join(hasArrows ? ' > ' : ' ');
}

function selectorOf(
  run: ObservedRun,
  file: TestFile,
  task: Task,
  names: readonly string[],
): string[] {
  const selector = [...run.optionsForOneTest];
  if (file.project !== '') selector.push(`--project=${file.project}`);
  if (names.length === 0) return selector;

  // The name of a suite goes on in those of its tests.
  const end = task.tasks === undefined ? '$' : ' ';
  return [...selector, '-t', `^${literalPattern(matchedNameOf(run, names))}${end}`];
}

const isFilteredOut = ({ namePattern }: TestFile, fullName: string): boolean =>
  namePattern !== null && !new RegExp(namePattern.source, namePattern.flags).test(fullName);
