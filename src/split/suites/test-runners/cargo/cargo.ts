// The adapter for `cargo test`. Its units are the test programs, and the doctests of each package.
// Selecting them by `-p` would change the features of dependencies, so each part makes the user's
// whole call, and stand-in.sh passes over the units of other parts.
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fillScript, quoteWord } from '../../../../util/index.ts';
import { line, shellWords } from '../../../shell-lines.ts';
import {
  CannotSplit,
  type Report,
  type Suite,
  type TestCase,
  type TestRunner,
  type TestRunnerCall,
  type ThisMachine,
} from '../../test-runner.ts';
import { hasFailure } from '../../verdict.ts';
import { placeInPart } from '../program-files.ts';
import {
  type CargoArguments,
  cargoArgumentsOf,
  FILTER,
  hasOption,
  wordsWithout,
} from './arguments.ts';
import { outcomesIn, type Started, startedIn } from './report.ts';
import { askAndCheckSettings } from './settings.ts';
import STAND_IN from './stand-in.sh' with { type: 'text' };
import { type CargoUnit, identityOf, makeupOf, unitsOf } from './units.ts';

/**
 * Ends the arguments of the tests. If cargo ever bypassed the stand-in, the harness would refuse
 * it, and run nothing.
 */
const END_MARKER = '--meshwork-end-of-arguments';
/** This holds for every target, and is unlike any key in the user's own settings. */
const EVERY_TARGET = 'cfg(any(all(), meshwork))';
/** Cargo is always made quiet, since it would announce the units of other parts, too. */
const VERBOSITY_OPTIONS = ['-q', '--quiet', '-v', '-vv', '--verbose'];
const TARGET_OPTIONS = [
  '--all-targets',
  '--bench',
  '--benches',
  '--bin',
  '--bins',
  '--doc',
  '--example',
  '--examples',
  '--lib',
  '--test',
  '--tests',
];
/** Bash reports the death of a program by a signal as a higher exit code. */
const OWN_EXIT_CODE_MAX = 125;

export const cargo: TestRunner = {
  runsTests({ args }) {
    const typed = cargoArgumentsOf(args);
    if (typed === null || hasOption(typed, '--no-run', '-h', '--help')) return false;
    return !typed.forTests.some((word) => ['--list', '-h', '--help'].includes(word));
  },
  typedAs: ({ program, args }) => [...program, ...args],
  wordsToRunAlone,
  resolve,
};

function wordsToRunAlone(call: TestRunnerCall, { selector }: TestCase): string[] {
  if (selector === undefined) return [...call.program, ...call.args];

  const typed = argumentsOf(call);
  const options = wordsWithout(typed, [FILTER, ...TARGET_OPTIONS]);
  return [...call.program, ...typed.toolchain, 'test', ...options, ...selector];
}

async function resolve(call: TestRunnerCall, here: ThisMachine): Promise<Suite> {
  const typed = argumentsOf(call);
  if (hasOption(typed, '--message-format'))
    throw new CannotSplit("`--message-format` can't hold for parts");
  if (typed.forTests.some((word) => word.startsWith('--logfile')))
    throw new CannotSplit("`--logfile` can't hold for parts");

  const { version, isQuiet } = await askAndCheckSettings(call, typed, here);
  const units = await listUnits(call, typed, here);

  const partLine = (ids: readonly string[]): string =>
    line(
      `command -v bash >/dev/null || { echo 'it has no bash' >"$mw/out/unfit"; exit 1; };`,
      placeInPart({ part: unitListOf(units, new Set(ids)), ...(isQuiet && { quiet: '' }) }),
      lineWithStandIn(call, typed, []),
    );

  return {
    noun: 'program',
    units,
    // Cargo runs one program after the other.
    workers: 1,
    // Each part builds in the same folder.
    needsNodeAlone: true,
    buildsOnEachNode: true,
    settings: version,
    partLine,
    read: (files) => reportOf(startedIn(files.report()), units, typed),
  };
}

/** By this list, stand-in.sh knows the units of its part. */
function unitListOf(units: readonly CargoUnit[], ids: ReadonlySet<string>): string {
  const wanted = units.filter(({ id }) => ids.has(id));
  return wanted.map(({ number, heading }) => `${number} ${heading}\n`).join('');
}

function argumentsOf({ args }: TestRunnerCall): CargoArguments {
  const typed = cargoArgumentsOf(args);
  if (typed === null) throw new CannotSplit('it is no call of `cargo test`');
  return typed;
}

/** Unlike a variable, `--config` does not reach a cargo that a test starts. */
function lineWithStandIn(
  { program }: TestRunnerCall,
  typed: CargoArguments,
  moreOptions: readonly string[],
): string {
  return line(
    placeInPart({ 'stand-in': fillScript(STAND_IN, { marker: END_MARKER }) }),
    'chmod +x "$mw/stand-in" &&',
    shellWords([...program, ...typed.toolchain, 'test', '--quiet', ...moreOptions]),
    `--config "target.'${EVERY_TARGET}'.runner=['$mw/stand-in', 'program']"`,
    `--config "build.rustdoc='$mw/stand-in'"`,
    shellWords([...wordsWithout(typed, VERBOSITY_OPTIONS), '--', ...typed.forTests, END_MARKER]),
  );
}

/** Cargo builds the test programs for this, as the call itself would. */
async function listUnits(
  call: TestRunnerCall,
  typed: CargoArguments,
  here: ThisMachine,
): Promise<CargoUnit[]> {
  const prepare = `mw=${quoteWord(here.scratch)} && mkdir "$mw/out" && : >"$mw/out/report" &&`;
  const listing = line(prepare, lineWithStandIn(call, typed, ['--message-format=json']));
  const { exitCode, stdout } = await here.ask(['bash', '-c', listing]);
  if (exitCode !== 0)
    throw new CannotSplit(`cargo could not build and list its tests (exit ${exitCode})`);

  const started = startedIn(readFileSync(join(here.scratch, 'out/report'), 'utf8'));
  return unitsOf(started, stdout, call.cwd);
}

function reportOf(
  started: readonly Started[],
  units: readonly CargoUnit[],
  typed: CargoArguments,
): Report {
  const ran = new Map<string, number>();
  const makeups = new Map<string, string>();
  const cases = started.flatMap((one, number) => {
    const unit = units[number];
    if (unit?.identity !== identityOf(one))
      throw new Error('cargo has started other programs than it listed');
    if (one.run === null) return [];
    ran.set(unit.id, one.run.ms);
    makeups.set(unit.id, makeupOf(one) ?? '');
    return casesOf(one, one.run, unit, typed);
  });

  const hasStoppedEarly = hasFailure(cases) && !hasOption(typed, '--no-fail-fast');
  return { ran, cases, makeups, hasStoppedEarly };
}

/** @throws if the unit's exit code and its tests disagree, as when it has crashed */
function casesOf(
  { kind }: Started,
  { output, exitCode }: NonNullable<Started['run']>,
  unit: CargoUnit,
  typed: CargoArguments,
): TestCase[] {
  const outcomes = outcomesIn(output);
  const isPlainProgram = outcomes === null && kind === 'program';
  if (isPlainProgram && exitCode <= OWN_EXIT_CODE_MAX)
    return [caseOfPlainProgram(unit, exitCode, output, typed)];

  if (outcomes === null || hasFailure(outcomes) !== (exitCode !== 0))
    throw new Error(`${unit.id} ended with exit ${exitCode}, which its output does not explain`);

  const flagsForIgnoredTests = typed.forTests.filter(
    (word) => word === '--ignored' || word === '--include-ignored',
  );
  return outcomes.map((outcome) => {
    const filter =
      kind === 'doctests' ? [doctestFilterOf(outcome.name)] : ['--exact', outcome.name];
    const selector = [...unit.targetWords, '--', ...filter, ...flagsForIgnoredTests];
    return { unit: unit.id, file: unit.id, ms: 0, ...outcome, selector };
  });
}

/** A program without a harness is one test. */
function caseOfPlainProgram(
  { id, targetWords }: CargoUnit,
  exitCode: number,
  output: string,
  typed: CargoArguments,
): TestCase {
  const filters = typed.options.filter(({ name }) => name === FILTER).flatMap(({ words }) => words);
  return {
    unit: id,
    file: id,
    ms: 0,
    name: id,
    status: exitCode === 0 ? 'passed' : 'failed',
    message: `it ended with exit ${exitCode}\n${output}`,
    selector: [...targetWords, '--', ...filters, ...typed.forTests],
  };
}

/**
 * Rustdoc splits a filter at its spaces, so of `FILE - ITEM (line N)` only the item can be named,
 * or else the file.
 */
function doctestFilterOf(name: string): string {
  const [, file = name, item] = /^(\S+) - (\S+ )?\(line \d+\)$/.exec(name) ?? [];
  return item?.trim() ?? file;
}
