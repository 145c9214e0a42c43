// mocha. Every process gets the call's own arguments, and mocha.program.cjs asks the running mocha
// for its settings and tests. Each part prints its own report, since mocha can't replay results,
// and the counts of all parts follow.
import { z } from 'zod';
import { literalPattern, MS_PER_SECOND, withoutOptions } from '../../../../util/index.ts';
import { line, shellWords } from '../../../shell-lines.ts';
import { findInPath } from '../../../variables.ts';
import {
  CannotSplit,
  type EndedPart,
  type Merge,
  type Report,
  type Suite,
  type TestCase,
  type TestRunner,
  type TestRunnerCall,
  type ThisMachine,
  type WholeRun,
} from '../../test-runner.ts';
import { countsOf, hasFailure } from '../../verdict.ts';
import { installedScriptOf, typedScriptOf } from '../installed-script.ts';
import { askPreload, namesAbsolutePath, runSchema } from '../preload.ts';
import { type PlacedProgram, Program } from '../program-files.ts';
import PROGRAM from './mocha.program.cjs' with { type: 'text' };

const PRELOAD = new Program('preload.cjs', PROGRAM);
/** Mocha's exit code is its number of failures, up to this. */
const EXIT_CODE_MAX = 255;
/** With these, mocha runs no test, or waits for a person. */
const NO_PLAIN_RUN =
  /^(?:-[hVw]|--(?:help|version|watch|list-\w+)|(?:--)?inspect(?:-brk)?(?:=.*)?)$/;
const NAME_FILTERS = /^(?:-[gf]|--f?grep)$/;
/**
 * These of mocha's own reporters only print for people, who can read the reports of several parts
 * in a row.
 */
const FOR_PEOPLE = new Set(['spec', 'dot', 'list', 'min', 'progress', 'landing', 'nyan']);

const listingSchema = z.object({
  units: z.array(z.object({ id: z.string(), tests: z.number(), skips: z.array(z.string()) })),
  reporter: z.string(),
  /** The reporter's option `output`. */
  output: z.string().nullable(),
  isParallel: z.boolean(),
  isWatching: z.boolean(),
  bails: z.boolean(),
  hookAfterAll: z.string().nullable(),
  exitCodeIsOne: z.boolean(),
  settings: z.string(),
});
const reportSchema = runSchema.extend({
  /** The process ended in the midst of the run, or mocha gave up after an uncaught error. */
  isCutShort: z.boolean(),
  /** Names a failure that belongs to no file, such as that of a root hook. */
  failureOfAll: z.string().nullable(),
  /** Names a handler of the process's exit that the project has set while the tests ran. */
  hookAfterAll: z.string().nullable(),
});
type Listing = z.infer<typeof listingSchema>;

export const mocha: TestRunner = {
  runsTests: ({ args }) => args[0] !== 'init' && !args.some((word) => NO_PLAIN_RUN.test(word)),
  typedAs: (call) => [...typedProgramOf(call), ...call.args],
  wordsToRunAlone,
  resolve,
  runWhole,
};

/** A mocha outside of the project is called by its name, since its path may differ elsewhere. */
function isCalledByName(call: TestRunnerCall): boolean {
  const { node, script } = installedScriptOf(call);
  return node.length === 1 && findInPath('mocha', call.env) === script;
}

function portableProgramOf(call: TestRunnerCall): readonly string[] {
  const { node, script } = installedScriptOf(call);
  return isCalledByName(call) ? ['mocha'] : [...node, script];
}

const typedProgramOf = (call: TestRunnerCall): readonly string[] =>
  isCalledByName(call) ? ['mocha'] : typedScriptOf(call, 'mocha');

/**
 * The operands stay, since a test may need the hooks and globals of other files. A hook runs with
 * its suite.
 */
function wordsToRunAlone(
  call: TestRunnerCall,
  { name, selector: [suite] = [] }: TestCase,
): string[] {
  const args = withoutOptions(call.args, NAME_FILTERS).filter(
    (word) => word !== '-i' && word !== '--invert',
  );
  const pattern = suite === undefined ? `^${literalPattern(name)}$` : `^${literalPattern(suite)}`;
  // Mocha reads a pattern only up to the end of its first line.
  return [...typedProgramOf(call), '--grep', pattern.replaceAll('\n', String.raw`\n`), ...args];
}

const wordsWith = ({ path }: PlacedProgram, { program, args }: TestRunnerCall): string[] => [
  ...program,
  `--require=${path}`,
  ...args,
];

async function resolve(call: TestRunnerCall, here: ThisMachine): Promise<Suite> {
  const beganMs = performance.now();
  const preload = PRELOAD.placeHere(here, { mode: 'list' });
  const listing = listingSchema.parse(await askPreload(here, preload, wordsWith(preload, call)));
  checkCanSplit(listing);

  const junit = junitFileOf(listing);
  const isSilent = junit !== undefined;
  const program = shellWords(portableProgramOf(call));
  const command = line(program, `--require="${PRELOAD.pathInPart}"`, shellWords(call.args));

  const merge: Merge['run'] = async (parts, partsExitCode) => {
    const counts = countsOf(countedCasesOf(parts, listing));
    if (!isSilent) await here.write('stdout', totalOf(counts, performance.now() - beganMs));
    if (listing.bails || listing.exitCodeIsOne) return partsExitCode;
    return Math.min(counts.failed, EXIT_CODE_MAX);
  };

  return {
    noun: 'file',
    units: listing.units,
    workers: 1,
    settings: listing.settings,
    needsOwnPath: namesAbsolutePath([...call.program.slice(1, -1), ...call.args]),
    hookAfterAll: listing.hookAfterAll ?? undefined,
    junit,
    partLine: (files) => line(PRELOAD.placeInPart({ mode: 'part', files, isSilent }), command),
    read: ({ report }) => readPart(report(), listing),
    merge: { name: 'mocha', run: merge },
  };
}

const junitFileOf = ({ reporter, output }: Listing): string | undefined =>
  reporter === 'xunit' ? (output ?? undefined) : undefined;

/** @throws CannotSplit */
function checkCanSplit(listing: Listing): void {
  const { reporter, units, isWatching, isParallel } = listing;
  if (isParallel) throw new CannotSplit('mocha is split only without --parallel');
  if (isWatching) throw new CannotSplit('it is in watch mode');
  if (junitFileOf(listing) === undefined && !FOR_PEOPLE.has(reporter))
    throw new CannotSplit(`mocha can't merge the results of parts for the reporter ${reporter}`);
  if (units.some(({ id }) => id === ''))
    throw new CannotSplit('some of its tests belong to no file');
}

/**
 * @throws if something has gone wrong that would have touched the files of other parts in the plain
 *   run
 */
function readPart(text: string, { bails }: Listing): Report {
  const { ran, cases, isCutShort, failureOfAll, hookAfterAll } = reportSchema.parse(
    JSON.parse(text),
  );
  if (failureOfAll !== null)
    throw new CannotSplit(`${failureOfAll} failed, which belongs to all files`);
  if (isCutShort) throw new Error('mocha did not come to its end');

  return {
    ran,
    cases,
    hasStoppedEarly: bails && hasFailure(cases),
    dependences: hookAfterAll === null ? [] : [{ kind: 'shared memory', hook: hookAfterAll }],
  };
}

function countedCasesOf(parts: readonly EndedPart[], listing: Listing): TestCase[] {
  return parts.flatMap(({ files, counted }) => {
    const units = new Set(counted);
    return readPart(files.report(), listing).cases.filter(({ unit }) => units.has(unit));
  });
}

/** The lines with which mocha's own reporters end. */
function totalOf({ passed, skipped, failed }: ReturnType<typeof countsOf>, tookMs: number): string {
  const took =
    tookMs < MS_PER_SECOND ? `${Math.round(tookMs)}ms` : `${Math.round(tookMs / MS_PER_SECOND)}s`;

  const counts = [`${passed} passing (${took})`];
  if (skipped > 0) counts.push(`${skipped} pending`);
  if (failed > 0) counts.push(`${failed} failing`);
  return `\n${counts.map((count) => `  ${count}\n`).join('')}\n`;
}

async function runWhole(call: TestRunnerCall, here: ThisMachine): Promise<WholeRun> {
  const preload = PRELOAD.placeHere(here, { mode: 'observe' });
  const exitCode = await here.show(wordsWith(preload, call));

  const text = preload.result('report');
  if (!text) return { exitCode, report: null };
  const { ran, cases } = reportSchema.parse(JSON.parse(text));
  return { exitCode, report: { ran, cases } };
}
