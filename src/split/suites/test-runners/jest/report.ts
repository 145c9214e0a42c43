// Reads the report that start.program.cjs writes: one line of JSON for each test file in each of
// jest's projects.
import { stripVTControlCharacters } from 'node:util';
import { z } from 'zod';
import { jsonLines } from '../../../shell-lines.ts';
import type { Report, TestCase } from '../../test-runner.ts';

const testSchema = z.object({
  name: z.string(),
  status: z.string(),
  ms: z.number(),
  message: z.string(),
  /** Its name does not match `-t`. */
  isFilteredOut: z.boolean(),
});

const fileSchema = z.object({
  file: z.string(),
  ms: z.number(),
  tests: z.array(testSchema),
  /** What went wrong outside of any test, as when the file can't be loaded. */
  fault: z.string().nullable(),
  /** The call's options that a line which runs one test has to keep. */
  options: z.array(z.string()),
});

const SKIPPED: ReadonlySet<string> = new Set(['pending', 'skipped', 'todo', 'disabled']);

/** @param bail the number of failed tests at which jest stops, or 0 */
export function readJestReport(text: string, bail: number): Report {
  const files = z.array(fileSchema).parse(jsonLines(text));
  const ran = new Map<string, number>();
  for (const { file, ms } of files) ran.set(file, (ran.get(file) ?? 0) + ms);

  const failedTests = files
    .flatMap(({ tests }) => tests)
    .filter(({ status }) => status === 'failed');
  return {
    ran,
    cases: files.flatMap(casesOf),
    hasStoppedEarly: bail > 0 && failedTests.length >= bail,
  };
}

function casesOf({ file, tests, fault, options }: z.infer<typeof fileSchema>): TestCase[] {
  const place = { unit: file, file };
  const failureOf = (name: string, ms: number, message: string): TestCase => ({
    ...place,
    name,
    ms,
    status: 'failed',
    message: stripVTControlCharacters(message),
    selector: options,
  });

  const cases = tests.map(({ name, status, ms, message, isFilteredOut }): TestCase => {
    if (status === 'passed') return { ...place, name, ms, status, message: '' };
    if (!SKIPPED.has(status)) return failureOf(name, ms, message);
    const isSkippedEverywhere = isFilteredOut || status === 'todo';
    return { ...place, name, ms, status: 'skipped', message: '', isSkippedEverywhere };
  });
  return fault === null ? cases : [...cases, failureOf('', 0, withoutHeading(fault))];
}

const withoutHeading = (fault: string): string =>
  stripVTControlCharacters(fault).replace(/^\s*\u25CF Test suite failed to run\s*/, '');
