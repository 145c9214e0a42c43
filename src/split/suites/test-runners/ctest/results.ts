// Reads ctest's JUnit report, and joins the logs of its parts.
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { type JunitCase, readJunit } from '../../junit.ts';
import type { EndedPart, TestCase } from '../../test-runner.ts';
import { linesOf } from '../../../shell-lines.ts';

/** These files of keep-logs.sh, and those that ctest has only while it runs, must not travel. */
export const LOG_GLOBS: readonly string[] = [
  '**/Testing/Temporary/LastTest*',
  '**/Testing/Temporary/CTest*',
];

/** @throws if the report is not well-formed */
export const casesIn = (report: string | Buffer): TestCase[] => readJunit(report).map(caseOf);

/** The message then names the test's property that allows this, such as SKIP_RETURN_CODE. */
const hasSkippedItself = (message: string): boolean => message.startsWith('SKIP_');

/**
 * The report calls every test skipped that did not run, although most reasons for that fail the
 * suite.
 */
function caseOf({ name, status, ms, message }: JunitCase): TestCase {
  // ctest gives every ordinary failure the message `Failed`, before the test's own output.
  const test = {
    unit: name,
    file: name,
    name,
    status,
    ms,
    message: message.replace(/^Failed\n/, ''),
  };
  if (status !== 'skipped' || hasSkippedItself(message)) return test;
  if (message === '' || message === 'Disabled') return { ...test, isSkippedEverywhere: true };
  if (message === 'Fixture dependency failed') return { ...test, status: 'failed' };
  // Its program or a required file is missing, which may be so on that node only.
  return { ...test, status: 'failed', name: '' };
}

/**
 * Leaves the logs that a whole run would, so that `--rerun-failed` finds the failures of all parts.
 */
export function writeLogs(buildFolder: string, parts: readonly EndedPart[]): void {
  const folder = join(buildFolder, 'Testing', 'Temporary');
  mkdirSync(folder, { recursive: true });
  writeFileSync(
    join(folder, 'LastTest.log'),
    Buffer.concat(parts.flatMap(({ files }) => files.file('LastTest.log') ?? [])),
  );
  for (const name of ['LastTestsFailed.log', 'LastTestsDisabled.log']) {
    const lines = parts.flatMap((part) => countedLinesOf(name, part));
    if (lines.length > 0) writeFileSync(join(folder, name), `${lines.join('\n')}\n`);
  }
}

/** Each line of such a log is `NUMBER:NAME`. */
function countedLinesOf(log: string, { files, counted }: EndedPart): string[] {
  const names = new Set(counted);
  return linesOf(files.file(log)?.toString() ?? '').filter((line) =>
    names.has(line.slice(line.indexOf(':') + 1)),
  );
}
