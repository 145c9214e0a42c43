// Reads what run-units.sh has noted of a part, and finds the unit of each test.
import { basename, normalize } from 'node:path';
import { NEWLINE } from '../../../../util/index.ts';
import { type JunitCase, readJunit } from '../../junit.ts';
import type { ResultFiles, TestCase } from '../../test-runner.ts';
import { hasFailure } from '../../verdict.ts';

/**
 * A shell ends with these if it can't find or start a program, which may be so on one node only.
 */
const NOT_STARTED: ReadonlySet<number> = new Set([126, 127]);

interface WrittenFile {
  /** It is relative to the project's root. */
  readonly path: string;
  readonly content: Buffer;
}

export interface JunitFile extends WrittenFile {
  readonly cases: readonly TestCase[];
}

interface LineRun {
  readonly ids: readonly string[];
  readonly exitCode: number;
  readonly written: readonly WrittenFile[];
}

/** The results of units that ran one by one, and have no reports. */
export function casesByExitCode(files: ResultFiles): TestCase[] {
  return runsIn(files).map(({ ids: [unit = ''], exitCode }) => {
    const name = NOT_STARTED.has(exitCode) ? '' : unit;
    if (exitCode === 0) return { unit, file: unit, name, status: 'passed', ms: 0, message: '' };
    return { unit, file: unit, name, status: 'failed', ms: 0, message: `exit ${exitCode}` };
  });
}

/**
 * @throws if a report can't be read, has a test of no known unit, or does not explain why its run
 *   has failed
 */
export function junitFilesOf(files: ResultFiles): JunitFile[] {
  return runsIn(files).flatMap(({ ids, exitCode, written }) => {
    const unitOf = unitFinder(ids, files.relative);
    const caseOf = (test: JunitCase): TestCase => {
      const { name, status, ms, message } = test;
      const unit = unitOf(test);
      return { unit, file: unit, name, status, ms, message };
    };
    const reports = written.map((file) => ({
      ...file,
      cases: readJunit(file.content).map(caseOf),
    }));

    if (reports.length === 0) throw new Error('`run` of [split] wrote none where `junit` says');
    if (exitCode !== 0 && !reports.some(({ cases }) => hasFailure(cases)))
      throw new Error(`none has a failed test for exit ${exitCode}`);
    return reports;
  });
}

/** run-units.sh describes the form of its notes. */
function runsIn(files: ResultFiles): LineRun[] {
  const runs: LineRun[] = [];
  let ids: string[] = [];
  let written: WrittenFile[] = [];
  let rest = files.file('report') ?? Buffer.alloc(0);
  while (rest.length > 0) {
    const end = rest.indexOf(NEWLINE);
    const [, kind, value = ''] =
      /^(unit|file|exit) (.+)$/s.exec(rest.toString('utf8', 0, end)) ?? [];
    rest = rest.subarray(end + 1);

    if (kind === 'unit') ids.push(value);
    else if (kind === 'file') {
      const bytes = Number.parseInt(value, 10);
      written.push({
        path: normalize(value.slice(value.indexOf(' ') + 1)),
        content: rest.subarray(0, bytes),
      });
      rest = rest.subarray(bytes);
    } else if (kind === 'exit') {
      runs.push({ ids, written, exitCode: Number(value) });
      ids = [];
      written = [];
    } else throw new Error('its notes are cut short');
  }
  return runs;
}

const LAST_PART_OF_NAME = /(?:^|[.:]+)[^.:]*$/;

const stemOf = (path: string): string => path.replace(/\.\w+$/, '');

/** The ways in which a report may name the unit `spec/a.rb`, the most exact last. */
const SPELLINGS: readonly ((path: string) => string)[] = [
  (path) => basename(stemOf(path)),
  (path) => basename(path),
  (path) => stemOf(path).replaceAll('/', '.'),
  stemOf,
  (path) => path,
];

/**
 * @returns a function that finds a test's unit by its file, class, suite or name, and throws if
 *   there is none
 */
function unitFinder(
  ids: readonly string[],
  relative: ResultFiles['relative'],
): (test: JunitCase) => string {
  const [only] = ids;
  if (only !== undefined && ids.length === 1) return () => only;
  const unitBySpelling = new Map(
    SPELLINGS.flatMap((spell) => ids.map((id) => [spell(relative(id)), id] as const)),
  );
  return ({ places, name: title }) => {
    for (const place of places) {
      // A class may lie within a module, as `tests.test_a.Case` does in `tests/test_a.py`.
      for (let name = relative(place); name !== ''; name = name.replace(LAST_PART_OF_NAME, '')) {
        const unit = unitBySpelling.get(name);
        if (unit !== undefined) return unit;
      }
    }
    throw new Error(`neither file, class nor suite of "${title}" names a unit`);
  };
}
