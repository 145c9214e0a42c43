// The last step of a split call of pytest: meshwork_replay.py plays the results of all parts to
// pytest's own reporters.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { append, MS_PER_SECOND, sumOf } from '../../../../util/index.ts';
import { linesOf } from '../../../shell-lines.ts';
import {
  CannotSplit,
  type EndedPart,
  type Merge,
  type TestRunnerCall,
  type ThisMachine,
} from '../../test-runner.ts';
import { checkNotRefused, makeupOf, type NoteOf, notesIn, notesOf } from './notes.ts';
import { COVERAGE_DATA, FILE_NAMES, prepareRun } from './plugins.ts';

const EXIT_TESTS_FAILED = 1;

type Listing = NoteOf<'listed'>;

export function replayOf(call: TestRunnerCall, here: ThisMachine, listing: Listing): Merge {
  const beganMs = performance.now();
  return {
    name: 'coverage',
    async run(parts, partsExitCode) {
      const run = prepareRun(call, here, 'meshwork_replay', {
        reports: reportsOf(parts, listing, partsExitCode),
        tests: sumOf(listing.units, ({ functions }) => functions.length),
        deselected: listing.deselected,
        coverage_files: listing.has_coverage ? coverageFilesOf(parts, here.scratch) : [],
        seconds: (performance.now() - beganMs) / MS_PER_SECOND,
      });
      const exitCode = await here.show(run.argv, { env: run.env });

      const notes = run.notes();
      checkNotRefused(notes);
      // A plugin has seen no test run in the replay, so an exit code that it sets proves nothing.
      const exitCodeOfReports = notesOf('replayed', notes)[0]?.exit_code;
      if (exitCode > EXIT_TESTS_FAILED || exitCode !== exitCodeOfReports)
        throw new CannotSplit(`pytest ended with exit ${exitCode} on the results of all parts`);
      return partsExitCode || exitCode;
    },
  };
}

/**
 * The reports that count, in the order of the listing.
 * @throws CannotSplit if a part has run other tests than listed
 */
function reportsOf(
  parts: readonly EndedPart[],
  listing: Listing,
  partsExitCode: number,
): unknown[] {
  const listed = new Map(listing.units.map(({ id, functions }) => [id, makeupOf(functions)]));

  const reports = new Map<string, unknown[]>();
  for (const part of parts) {
    const notes = notesIn(part.files.report());
    const counted = new Set(part.counted);
    const collected = notesOf('collected', notes)[0]?.functions ?? [];
    const differing = collected.find(
      ([id, functions]) => counted.has(id) && makeupOf(functions) !== listed.get(id),
    );
    if (differing !== undefined && partsExitCode === 0)
      throw new CannotSplit(
        `a part selects other tests of ${differing[0]} than the whole suite does`,
      );

    for (const { unit, data } of notesOf('result', notes))
      if (counted.has(unit)) append(reports, unit, data);
  }
  return listing.units.flatMap(({ id }) => reports.get(id) ?? []);
}

function coverageFilesOf(parts: readonly EndedPart[], folder: string): string[] {
  const contents = parts.filter(({ counted }) => counted.length > 0).flatMap(coverageDataOf);
  return contents.map((content, at) => {
    const file = join(folder, `${COVERAGE_DATA}-${at}`);
    writeFileSync(file, content);
    return file;
  });
}

/** @throws CannotSplit */
function coverageDataOf({ files }: EndedPart): Buffer[] {
  const allNames = linesOf(files.file(FILE_NAMES)?.toString() ?? '');
  const names = allNames.filter((name) => name.startsWith(COVERAGE_DATA));
  if (names.length === 0) throw new CannotSplit('a part has left no coverage data');
  return names.flatMap((name) => files.file(name) ?? []);
}
