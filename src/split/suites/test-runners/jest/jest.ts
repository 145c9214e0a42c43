// Splits a call of jest by test files. Parts record their results and print nothing. Here, jest
// then gets the call once more and is fed those results, so that its reporters, coverage and exit
// code are those of a whole run.
import { writeFileSync } from 'node:fs';
import { join, relative } from 'node:path';
import { z } from 'zod';
import { literalPattern } from '../../../../util/index.ts';
import { asOperand, line, linesOf, shellWords } from '../../../shell-lines.ts';
import {
  CannotSplit,
  type EndedPart,
  type Merge,
  type Suite,
  type TestCase,
  type TestRunner,
  type TestRunnerCall,
  type ThisMachine,
  type WholeRun,
} from '../../test-runner.ts';
import { installedScriptOf, typedScriptOf } from '../installed-script.ts';
import { type PlacedFiles, Program } from '../program-files.ts';
import RECORDING from './recording.program.cjs' with { type: 'text' };
import { readJestReport } from './report.ts';
import START from './start.program.cjs' with { type: 'text' };

const OLDEST_MAJOR_VERSION = 29;
const RUNS_NO_TEST =
  /^(?:-h|-v|--(?:help|version|init|show-?config|list-?tests|clear-?cache)(?:=true)?)$/i;
const BEGINS_JSON_LIST_OF_PATHS = /^\[["\]]/;

const settingsSchema = z.object({
  version: z.string(),
  /** jest draws one for each call, and `--randomize` orders tests by it. */
  seed: z.number().optional(),
  watches: z.boolean(),
  onlyCollects: z.boolean(),
  hasOwnSequencer: z.boolean(),
  hasOwnRunner: z.boolean(),
  hasGlobalHooks: z.boolean(),
  hasTeardown: z.boolean(),
  coversByV8: z.boolean(),
  bail: z.number(),
  workers: z.number(),
  resolved: z.string(),
});
type Settings = z.infer<typeof settingsSchema>;

/** What start.program.cjs is to do. */
interface Orders {
  readonly task: 'list' | 'record' | 'replay' | 'observe';
  readonly [detail: string]: unknown;
}

const STARTER = new Program<Orders>('start.program.cjs', START, {
  'recording.program.cjs': RECORDING,
});

/** A task of start.program.cjs on this machine. */
interface Task extends PlacedFiles {
  /** The words that take the place of the call's program. */
  readonly program: readonly string[];
}

export const jest: TestRunner = {
  runsTests: ({ args }) => !args.some((word) => RUNS_NO_TEST.test(word)),
  typedAs: (call) => [...starterOf(call), ...call.args],
  wordsToRunAlone,
  resolve,
  runWhole,
};

/** npx would lose the options that Node.js was given. */
function starterOf(call: TestRunnerCall): string[] {
  const hasNodeOptions = call.program.length > 2;
  return hasNodeOptions ? typedScriptOf(call, 'jest') : ['npx', 'jest'];
}

function wordsToRunAlone(call: TestRunnerCall, { unit, name, selector = [] }: TestCase): string[] {
  const filter = name === '' ? [] : ['-t', `^${literalPattern(name)}$`];
  return [
    ...typedScriptOf(call, 'jest'),
    '--runTestsByPath',
    asOperand(unit),
    ...selector,
    ...filter,
  ];
}

async function runWhole(call: TestRunnerCall, here: ThisMachine): Promise<WholeRun> {
  const task = prepareTask(call, here, { task: 'observe' });
  const exitCode = await here.show([...task.program, ...call.args]);
  const report = task.result('report');
  const noBail = 0;
  return { exitCode, report: report === null ? null : readJestReport(report, noBail) };
}

async function resolve(call: TestRunnerCall, here: ThisMachine): Promise<Suite> {
  const beganMs = Date.now();
  const { settings, units } = await list(call, here);
  const { seed, bail } = settings;
  const teardown = settings.hasTeardown ? 'globalTeardown' : undefined;

  const merge: Merge['run'] = (parts, partsExitCode) => {
    const hasFailed = partsExitCode !== 0;
    // The hooks of one part may have reset or stopped something that the tests of another still
    // used.
    if (hasFailed && settings.hasGlobalHooks)
      throw new CannotSplit(
        'a test failed, which may be because each part ran globalSetup and globalTeardown',
      );

    const mayLackResults = hasFailed && bail > 0;
    return replay(call, here, parts, { task: 'replay', units, seed, beganMs, mayLackResults });
  };

  return {
    noun: 'file',
    units: units.map((id) => ({ id })),
    workers: settings.workers,
    settings: `${settings.version} ${settings.resolved}`,
    // V8 counts by offsets in transformed code, which may contain the file's absolute path.
    needsOwnPath: settings.coversByV8,
    partLine: (ids, _, workers) => partLine(call, { task: 'record', units: ids, seed, workers }),
    read: (files) => ({ ...readJestReport(files.report(), bail), teardown }),
    merge: { name: "jest's coverage or reporters", run: merge },
  };
}

async function list(
  call: TestRunnerCall,
  here: ThisMachine,
): Promise<{ settings: Settings; units: string[] }> {
  const task = prepareTask(call, here, { task: 'list' });
  const { exitCode, stdout } = await here.ask([...task.program, '--listTests=true', ...call.args]);
  const answer = task.result('settings');
  if (exitCode !== 0 || answer === null)
    throw new CannotSplit(`jest does not list its tests (exit ${exitCode})`);

  const settings = settingsSchema.parse(JSON.parse(answer));
  const why = whyWhole(settings);
  if (why !== null) throw new CannotSplit(why);

  // start.program.cjs has jest print the list as JSON. The project's settings may print lines of
  // their own.
  const listing = linesOf(stdout).findLast((one) => BEGINS_JSON_LIST_OF_PATHS.test(one));
  const paths = z.array(z.string()).parse(JSON.parse(listing ?? ''));
  return { settings, units: paths.map((path) => relative(call.cwd, path)) };
}

function whyWhole({
  version,
  watches,
  onlyCollects,
  hasOwnSequencer,
  hasOwnRunner,
}: Settings): string | null {
  if (Number.parseInt(version, 10) < OLDEST_MAJOR_VERSION)
    return `jest is older than version ${OLDEST_MAJOR_VERSION}`;
  if (watches) return 'it is in watch mode';
  if (onlyCollects) return 'it only collects tests';
  if (hasOwnSequencer)
    return 'its testSequencer orders the files, so they may depend on each other';
  if (hasOwnRunner) return "its `runner` is not jest's own, so its files may depend on each other";
  return null;
}

function partLine(call: TestRunnerCall, orders: Orders): string {
  const { node, script } = installedScriptOf(call);
  return line(
    STARTER.placeInPart(orders),
    shellWords(node),
    `"${STARTER.pathInPart}"`,
    shellWords([script, ...call.args]),
  );
}

async function replay(
  call: TestRunnerCall,
  here: ThisMachine,
  ended: readonly EndedPart[],
  orders: Orders,
): Promise<number> {
  const parts = ended.map(({ files, counted }, at) => {
    const file = join(here.scratch, `recording-${at}`);
    writeFileSync(file, files.file('recording') ?? '');
    return { file, counted };
  });

  const task = prepareTask(call, here, { ...orders, parts });
  const exitCode = await here.show([...task.program, ...call.args]);
  if (task.result('replayed') === null)
    throw new CannotSplit('jest did not take the results of the parts');
  return exitCode;
}

function prepareTask(call: TestRunnerCall, here: ThisMachine, orders: Orders): Task {
  const placed = STARTER.placeHere(here, orders);
  const { node, script } = installedScriptOf(call);
  return { ...placed, program: [...node, placed.path, script] };
}
