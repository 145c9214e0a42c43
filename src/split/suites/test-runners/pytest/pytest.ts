// The adapter for pytest. Plugins of meshwork's own, in this folder, list a call's files, limit a
// part to some of them, and replay the results here. So pytest resolves all its settings itself,
// and the call's arguments are never taken apart.
import {
  CannotSplit,
  reportOfCases,
  type Suite,
  type TestRunner,
  type TestRunnerCall,
  type ThisMachine,
  type WholeRun,
} from '../../test-runner.ts';
import {
  checkNotRefused,
  makeupOf,
  type NoteOf,
  notesIn,
  notesOf,
  partReportOf,
  reportOf,
} from './notes.ts';
import { COVERAGE_DATA, partLineOf, prepareRun, programOf } from './plugins.ts';
import { replayOf } from './replay.ts';

/**
 * With these, pytest only tells something. The listing finds any other such call, which then gets a
 * notice.
 */
const TELLING_OPTIONS: ReadonlySet<string> = new Set([
  '-h',
  '--help',
  '-V',
  '--version',
  '--co',
  '--collect-only',
  '--fixtures',
  '--markers',
]);

const EXIT_USAGE_ERROR = 4;
const EXIT_NO_TESTS = 5;

export const pytest: TestRunner = {
  runsTests: ({ args }) => !args.some((word) => TELLING_OPTIONS.has(word)),
  typedAs: (call) => [...programOf(call), ...call.args],
  wordsToRunAlone: (call, { unit, name, selector = [] }) => [
    ...programOf(call),
    name === '' ? unit : `${unit}::${name}`,
    ...selector,
  ],
  resolve: async (call, here) => suiteOf(call, here, await listingOf(call, here)),
  runWhole,
};

async function runWhole(call: TestRunnerCall, here: ThisMachine): Promise<WholeRun> {
  const run = prepareRun(call, here, 'meshwork_observe');
  const exitCode = await here.show(run.argv, { env: run.env });

  const notes = run.notes();
  const hasResults = notesOf('result', notes).length > 0;
  const ranNoTest = [EXIT_USAGE_ERROR, EXIT_NO_TESTS].includes(exitCode) && !hasResults;
  if (ranNoTest) return { exitCode, report: reportOfCases([]), ranNoTest };
  const hasFailed = exitCode !== 0;
  return { exitCode, report: notes.length === 0 ? null : reportOf(notes, { hasFailed }) };
}

/** @throws CannotSplit */
async function listingOf(call: TestRunnerCall, here: ThisMachine): Promise<NoteOf<'listed'>> {
  const run = prepareRun(call, here, 'meshwork_list');
  const { exitCode } = await here.ask(run.argv, {
    env: { ...run.env, COVERAGE_FILE: run.pathOf(COVERAGE_DATA) },
  });

  const notes = run.notes();
  checkNotRefused(notes);
  const [listing] = notesOf('listed', notes);
  if (listing === undefined || exitCode !== 0)
    throw new CannotSplit(`pytest lists no test (exit ${exitCode})`);
  return listing;
}

function suiteOf(call: TestRunnerCall, here: ThisMachine, listing: NoteOf<'listed'>): Suite {
  const { units, plugins, has_coverage: hasCoverage } = listing;
  // The whole run imports the files without selected tests, too, which counts for coverage. So one
  // part does.
  const filesOf = (ids: readonly string[]): readonly string[] =>
    ids.includes(units[0]?.id ?? '') ? [...ids, ...listing.files_without_tests] : ids;
  return {
    noun: 'file',
    units: units.map(({ id, functions, skips }) => ({
      id,
      tests: functions.length,
      skips,
      makeup: makeupOf(functions),
    })),
    workers: listing.workers,
    settings: listing.settings,
    hookAfterAll: listing.hook_after_all ?? undefined,
    partLine: (ids, _, workers, schedule) =>
      partLineOf(call, { files: filesOf(ids), plugins, workers, schedule }, hasCoverage),
    read: (files, ids) => partReportOf(notesIn(files.report()), ids),
    merge: replayOf(call, here, listing),
    needsOwnPath: hasCoverage,
  };
}
