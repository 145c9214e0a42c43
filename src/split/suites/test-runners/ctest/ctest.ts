// The adapter for ctest 3.21 or later. Parts select their tests by number, since ctest refuses a
// long pattern.
import { existsSync, readFileSync, statSync } from 'node:fs';
import { join, relative, resolve } from 'node:path';
import { ifThere, UNREADABLE } from '../../../../platform/files/if-there.ts';
import { withParents } from '../../../../platform/files/with-parents.ts';
import { fillScript, literalPattern, quoted } from '../../../../util/index.ts';
import { REPORT } from '../../../shell-lines.ts';
import {
  CannotSplit,
  type Report,
  reportOfCases,
  type Suite,
  type TestRunner,
  type TestRunnerCall,
  type ThisMachine,
  type WholeRun,
} from '../../test-runner.ts';
import { hasFailure } from '../../verdict.ts';
import { CtestArguments } from './arguments.ts';
import KEEP_LOGS from './keep-logs.sh' with { type: 'text' };
import { type Listing, listTests } from './listing.ts';
import { presetMayWriteFiles } from './presets.ts';
import { casesIn, LOG_GLOBS, writeLogs } from './results.ts';

const JUNIT = '--output-junit';
/** These options choose tests or reports, so the line that runs one test leaves them out. */
const NOT_FOR_ONE_TEST = {
  flags: ['-U', '--union', '--rerun-failed', '-Q', '--quiet', '--output-on-failure'],
  valued: ['-R', '--tests-regex', '-I', '--tests-information', '-L', '--label-regex', JUNIT],
};

export const ctest: TestRunner = {
  runsTests: (call) => new CtestArguments(call).runsTests,
  typedAs: ({ program, args }) => [...program, ...args],
  wordsToRunAlone: (call, { unit }) =>
    new CtestArguments(call)
      .without(NOT_FOR_ONE_TEST)
      .with('-R', `^${literalPattern(unit)}$`, '--output-on-failure'),
  ownFiles: () => Promise.resolve(LOG_GLOBS),
  resolve: resolveSuite,
  runWhole,
};

async function resolveSuite(call: TestRunnerCall, here: ThisMachine): Promise<Suite> {
  const args = new CtestArguments(call);
  if (args.optionForWholeRun !== undefined)
    throw new CannotSplit(`${args.optionForWholeRun} can't hold for parts`);
  if (presetMayWriteFiles(args, call.cwd))
    throw new CannotSplit(
      'its preset may name one file for the report or the log of the whole run',
    );

  const [version, listing] = await Promise.all([
    here.ask([...call.program, '--version']),
    listTests(args, here),
  ]);
  const { buildFolder, units } = listing;
  const junit = args.valueOf(JUNIT);

  return {
    noun: 'test',
    units,
    workers: Number(args.parallelLevel ?? call.env['CTEST_PARALLEL_LEVEL'] ?? 1) || Infinity,
    // All parts write the same logs.
    needsNodeAlone: true,
    settings: `${version.stdout}${buildFolder}`,
    partLine: (ids, _, workers) => partLineOf(args, call.cwd, listing, ids, workers),
    read: ({ report }, ids) => reportOfPart(report(), ids, args),
    merge: {
      name: 'logs',
      run(parts, exitCode) {
        writeLogs(buildFolder, parts);
        return Promise.resolve(exitCode);
      },
    },
    // A build of CMake names its programs by absolute path, so a node with other paths has at best
    // an older one of its own.
    needsOwnPath: withParents(buildFolder).some((folder) =>
      existsSync(join(folder, 'CMakeCache.txt')),
    ),
    junit: junit === undefined ? undefined : resolve(buildFolder, junit),
  };
}

function partLineOf(
  args: CtestArguments,
  cwd: string,
  listing: Listing,
  ids: readonly string[],
  workers: number | undefined,
): string {
  const numbers = ids.flatMap((id) => listing.numbers.get(id) ?? []);
  // The first three numbers are a range, which is empty. A part may have only disabled tests, which
  // ctest counts as none.
  const options = `-I 0,0,0,${numbers.join()} --no-tests=ignore ${JUNIT} ${REPORT}`;
  const build = quoted(`./${relative(cwd, listing.buildFolder)}`);
  return fillScript(KEEP_LOGS, {
    build,
    ctest: args
      .without({ valued: [JUNIT] })
      .lineWith(workers === undefined ? options : `${options} -j ${workers}`),
  });
}

function reportOfPart(text: string, ids: readonly string[], args: CtestArguments): Report {
  const report = reportOfCases(casesIn(text));
  // A preset may ask to stop, too. That shows in the tests that are missing.
  const stopsOnFailure = args.has('--stop-on-failure') || report.ran.size < ids.length;
  return { ...report, hasStoppedEarly: stopsOnFailure && hasFailure(report.cases) };
}

async function runWhole(call: TestRunnerCall, here: ThisMachine): Promise<WholeRun> {
  const args = new CtestArguments(call);
  const usersReport = args.valueOf(JUNIT);
  const cannotBeObserved =
    args.otherMode !== undefined ||
    (usersReport === undefined && presetMayWriteFiles(args, call.cwd));
  if (cannotBeObserved) return { exitCode: await here.show(args.with()), report: null };

  if (usersReport === undefined) {
    const file = join(here.scratch, 'report');
    return runAndReadReport(here, args.with(JUNIT, file), file);
  }
  return runAndReadReport(
    here,
    args.with(),
    resolve(call.cwd, args.valueOf('--test-dir') ?? '', usersReport),
  );
}

/** A report that the call has not written anew is that of an earlier run. */
async function runAndReadReport(
  here: ThisMachine,
  argv: readonly string[],
  file: string,
): Promise<WholeRun> {
  const timeOfFile = (): number | null => ifThere(() => statSync(file).mtimeMs, UNREADABLE);
  const before = timeOfFile();
  const exitCode = await here.show(argv);
  return { exitCode, report: timeOfFile() === before ? null : wholeReportIn(file) };
}

/** A report that can't be read, as after a signal, only costs the counts. */
function wholeReportIn(file: string): Report | null {
  try {
    return reportOfCases(casesIn(readFileSync(file)));
  } catch {
    return null;
  }
}
