// Splits a call of Playwright Test by test files. Each part writes a blob report and has an output
// folder of its own. A browser shows a page differently on each machine, and tests often use a
// server that runs only here, so only this machine decides that a test has failed, and only it
// writes snapshots.
import { relative, resolve as resolvePath } from 'node:path';
import { divideArguments, literalPattern, optionIn, quoteWord } from '../../../../util/index.ts';
import { line, shellWords } from '../../../shell-lines.ts';
import {
  CannotSplit,
  type Merge,
  type Suite,
  type TestCase,
  type TestRunner,
  type TestRunnerCall,
  type ThisMachine,
  type WholeRun,
} from '../../test-runner.ts';
import { installedScriptOf, typedScriptOf } from '../installed-script.ts';
import { placeInPart } from '../program-files.ts';
import { REPORTER, type Settings, settingsSchema } from './call.ts';
import FREE_PORTS from './free-ports.program.cjs' with { type: 'text' };
import {
  parseReport,
  type PlaywrightReport,
  resultsOf,
  resultsOfWholeRun,
  unitsOf,
} from './report.ts';

/** From this version on, a line of `--test-list` may name a whole file. */
const OLDEST_VERSION = '1.58';
const RUNS_NO_TEST: ReadonlySet<string> = new Set(['--list', '--help', '-h']);
/**
 * These options need the user's screen, or are ones that parts need for themselves. Reporters are
 * not told of them.
 */
const NEEDS_WHOLE_RUN = /^--(?:ui|debug|headed|test-list(?!-)|last-failed|add-reporter)/;
const VARIABLES_OF_WHOLE_RUN = [
  'PWDEBUG',
  'PWTEST_WATCH',
  'PW_TEST_REPORTER',
  'PLAYWRIGHT_LAST_RUN_OUTPUT_FILE',
];

export const playwright: TestRunner = {
  runsTests: ({ args }) => args[0] === 'test' && !args.some((word) => RUNS_NO_TEST.has(word)),
  typedAs: (call) => [...typedScriptOf(call, 'playwright'), ...call.args],
  // Routing would keep the words `playwright test` here, since another node may lack the browser.
  // But a part finds that out for itself.
  lineForRouting: 'npx playwright',
  wordsToRunAlone,
  resolve,
  runWhole,
};

async function runWhole(
  { program, args, env }: TestRunnerCall,
  here: ThisMachine,
): Promise<WholeRun> {
  const reporter = REPORTER.placeHere(here, { task: 'observe' });
  const PW_TEST_REPORTER = env['PW_TEST_REPORTER'] ?? reporter.path;
  const exitCode = await here.show([...program, ...args], { env: { PW_TEST_REPORTER } });

  const report = reporter.result('report');
  return { exitCode, report: report === null ? null : resultsOfWholeRun(parseReport(report)) };
}

function wordsToRunAlone(call: TestRunnerCall, { unit, selector = [] }: TestCase): string[] {
  const [lineNumber, project = '', title = ''] = selector;
  const optionValues = {
    config: optionIn(call.args, '--config', '-c'),
    tsconfig: optionIn(call.args, '--tsconfig'),
    browser: optionIn(call.args, '--browser'),
    project,
    grep: literalPattern(title),
  };
  const options = Object.entries(optionValues).flatMap(([name, value]) =>
    value ? `--${name}=${value}` : [],
  );

  // A filter is a pattern that is searched for in the absolute path.
  const file = `${literalPattern(unit.replace(/^(?:\.\.\/)+/, ''))}$`;
  return [...typedScriptOf(call, 'playwright'), 'test', `${file}:${lineNumber}`, ...options];
}

async function resolve(call: TestRunnerCall, here: ThisMachine): Promise<Suite> {
  const beganMs = Date.now();
  const hindrance =
    divideArguments(call.args).own.find((word) => NEEDS_WHOLE_RUN.test(word)) ??
    VARIABLES_OF_WHOLE_RUN.find((name) => call.env[name]);
  if (hindrance !== undefined) throw new CannotSplit(`its parts can't keep ${hindrance}`);

  const { settings, listing } = await list(call, here);
  const why = whyWhole(settings, listing);
  if (why !== null) throw new CannotSplit(why);

  const [outputDir = ''] = settings.outputDirs;
  const merge: Merge['run'] = async (parts, partsExitCode) => {
    const whyInDoubt = partsExitCode === 0 ? null : whyFailureMayBeOfSplit(call, settings);
    if (whyInDoubt !== null)
      throw new CannotSplit(`a test failed, which may be because ${whyInDoubt}`);

    // The library for zip archives takes milliseconds to load, and no other test runner needs it.
    const { mergeParts } = await import('./merge.ts');
    return mergeParts({ call, here, settings, outputDir, beganMs }, parts);
  };

  // A globalSetup may return a teardown, of which reporters are not told.
  const teardown = settings.hasGlobalHooks ? 'globalSetup or globalTeardown' : undefined;
  return {
    noun: 'file',
    units: unitsOf(listing),
    workers: settings.workers,
    needsNodeAlone: settings.servers.length > 0,
    settings: JSON.stringify(settings),
    partLine: (ids, isHere, workers) =>
      isHere
        ? runLine(call, settings, ids, 'run here', workers)
        : lineElsewhere(call, here, settings, ids, workers),
    read: (files) => ({ ...resultsOf(parseReport(files.report())), teardown }),
    merge: { name: "Playwright's reporters", run: merge },
  };
}

function whyFailureMayBeOfSplit({ args }: TestRunnerCall, settings: Settings): string | null {
  if (settings.hasGlobalHooks) return 'each part ran globalSetup and globalTeardown';

  const hasOneWorker = settings.asksForOneWorker || optionIn(args, '--workers', '-j') === '1';
  return hasOneWorker ? 'one worker was to run all files in their order' : null;
}

async function list(
  call: TestRunnerCall,
  here: ThisMachine,
): Promise<{ settings: Settings; listing: PlaywrightReport }> {
  const reporter = REPORTER.placeHere(here, { task: 'list' });
  const { own, rest } = divideArguments(call.args);
  // A listing ignores `test.only`, which in a run keeps the tests of all other files from running.
  const listOptions = ['--list', '--forbid-only', `--reporter=${reporter.path}`];
  const { exitCode } = await here.ask([...call.program, ...own, ...listOptions, ...rest]);

  const text = reporter.result('report');
  if (text === null) throw new CannotSplit(`Playwright does not list its tests (exit ${exitCode})`);
  const report = parseReport(text);
  if (exitCode !== 0) throw new CannotSplit(objectionIn(report, exitCode));

  const settings = settingsSchema.parse(JSON.parse(reporter.result('settings') ?? ''));
  return { settings, listing: report };
}

function objectionIn({ errors }: PlaywrightReport, exitCode: number): string {
  const [firstLine = `exit ${exitCode}`] = errors.flatMap((error) => error.split('\n'));
  if (firstLine.includes('--forbid-only')) return 'it has a test.only, which holds across files';
  return `Playwright has an objection when it lists the tests (${firstLine})`;
}

function whyWhole(settings: Settings, { tests }: PlaywrightReport): string | null {
  if (settings.version.localeCompare(OLDEST_VERSION, 'en', { numeric: true }) < 0)
    return `Playwright is older than version ${OLDEST_VERSION}`;
  if (settings.hasDependencies) return 'its projects depend on each other';
  if (settings.isSharded) return 'it is a shard already';
  if (settings.updatesSnapshots)
    return 'it updates snapshots, which have to show the pages as this machine does';
  if (settings.outputDirs.length > 1) return 'its projects have different output folders';

  const declaredElsewhere = tests.find(({ isDeclaredElsewhere }) => isDeclaredElsewhere);
  return declaredElsewhere === undefined
    ? null
    : `${declaredElsewhere.file} takes tests from another file, so it can't be chosen alone`;
}

/**
 * The line of another node first finds out whether the project's web servers can have their ports
 * there.
 */
function lineElsewhere(
  call: TestRunnerCall,
  here: ThisMachine,
  settings: Settings,
  ids: readonly string[],
  workers: number | undefined,
): string {
  const run = runLine(call, settings, ids, 'run elsewhere', workers);
  if (settings.servers.length === 0) return run;

  const urls = settings.servers.filter((url) => url !== null);
  return line(
    `if [ -d ${quoteWord(here.scratch)} ]; then`,
    `echo 'it is on this machine, where only one part can run the webServer' >"$mw/out/unfit"; exit 1; fi;`,
    placeInPart({ 'free-ports.cjs': FREE_PORTS }),
    `${quoteWord(call.program[0] ?? '')} "$mw/free-ports.cjs" "$mw/out/unfit" ${shellWords(urls)} || exit 1;`,
    run,
  );
}

function runLine(
  call: TestRunnerCall,
  { rootDir }: Settings,
  ids: readonly string[],
  task: 'run here' | 'run elsewhere',
  workers: number | undefined,
): string {
  const { node, script } = installedScriptOf(call);
  const { own, rest } = divideArguments(call.args);
  const testList = ids.map((id) => relative(rootDir, resolvePath(call.cwd, id))).join('\n');

  return line(
    REPORTER.placeInPart({ task }),
    placeInPart({ tests: testList }),
    'PLAYWRIGHT_BLOB_OUTPUT_FILE="$mw/out/blob.zip"',
    shellWords([...node, script, ...own]),
    `--test-list="$mw/tests" --output="$mw/output" --reporter="blob,${REPORTER.pathInPart}"`,
    task === 'run here' ? '' : '--update-snapshots=none',
    workers === undefined ? '' : `--workers=${workers}`,
    `${shellWords(rest)}; mw_code=$?;`,
    // On a Mac, tar would add a file with the attributes of each.
    'mkdir -p "$mw/output" && COPYFILE_DISABLE=1 tar -cf "$mw/out/output.tar" -C "$mw/output" .; exit $mw_code',
  );
}
