// Tells of which other lines a line of tests is a part. `pytest tests/test_a.py -k adds -x` runs only
// tests that `pytest` runs too, so a node that has passed `pytest` has what the shorter run needs.
//
// Whatever is not known to choose among the tests, or to change only what is printed or when the run
// stops, stays among the words: `-m slow`, a variable, a wrapper, the rest of a package script. Two
// lines that differ in any of that are therefore never taken for a part and its whole.
import { byNames } from '../../util/index.ts';
import type { TestSyntax } from '../../toolchains/forms/commands.ts';
import { fromPrograms } from '../../toolchains/tables/collect.ts';
import type { ClassLists } from './classes/class-lists.ts';
import { classifyInvocation, workIn } from './classes/invocation-class.ts';
import { isLinter, isToolchain } from './purpose.ts';
import type { Invocation } from './shell/command-walk.ts';
import { scriptCallOf } from './shell/package-scripts.ts';
import { isOuterWrapper } from './work-form.ts';

type Words = readonly string[];

interface SelectedTests {
  /** The words for the tests that the line runs, however it prints them. */
  readonly own: Words;
  /** The words of each line that runs all of those tests. `own` is among them. */
  readonly wholes: readonly Words[];
}

export interface TestSelection extends SelectedTests {
  /**
   * `own` without linters and options that only measure, if it has any. Tests need neither, so a
   * pass also holds for these words. The reverse is not true.
   */
  readonly plain?: Words | undefined;
  /** The same without the launchers and other commands of the line, which skip no test. */
  readonly ofRunner: SelectedTests & Pick<RunnerCall, 'isAlone'>;
}

const SYNTAXES = byNames(fromPrograms(({ tests }) => tests));

/** These do something else than run the tests that their operands choose. */
const OTHER_VITEST_COMMAND = /^(?:bench|dev|init|list|related|typecheck|watch)$/;

/** The package manager that starts an installed program after these words. */
const MANAGER_OF_LAUNCHER: ReadonlyMap<string, string> = new Map([
  ['npx', 'npm'],
  ['pnpm', 'pnpm'],
  ['pnpm exec', 'pnpm'],
  ['yarn', 'yarn'],
]);

/** The one call of a line whose tests are chosen. */
export interface RunnerCall {
  readonly runner: string;
  readonly call: Invocation;
  /** The words of the line's other commands, and its variables. */
  readonly around: Words;
  /** The same without the linters of its package scripts. */
  readonly aroundWithoutLinters: Words;
  /** For a line such as `npx vitest`, the `around` of an `npm test` that starts only that runner. */
  readonly aroundInScript: Words | null;
  /** The runner with its folder, and the variables of the line. */
  readonly start: Words;
  /** The line's other commands only start the runner, or handle its output. */
  readonly isAlone: boolean;
  readonly args: Words;
  readonly syntax: TestSyntax;
}

/**
 * The last call of a test runner, also behind wrappers and package scripts. A runner behind turbo or
 * nx is not among the invocations, which is right: their pass may have come from a cache.
 * @param folderOf names the folder in which a call runs
 * @returns null if there is none, or if some words are known only when the line runs
 */
export function runnerCallOf(
  invocations: readonly Invocation[],
  lists: ClassLists,
  folderOf: (call: Invocation) => string,
): RunnerCall | null {
  const calls = invocations.filter((one) => one.name !== 'cd' && !isOuterWrapper(one));
  const runnerAt = calls.findLastIndex((one) => syntaxOf(one) !== undefined);
  const call = calls[runnerAt];
  const syntax = call && syntaxOf(call);
  if (call === undefined || syntax === undefined) return null;

  // Light commands after the runner only handle its output.
  const counted = calls.filter(
    (one, at) => at <= runnerAt || classifyInvocation(one, lists)?.class !== 'light',
  );
  if (counted.some(hasUnknownWords)) return null;

  const wordsOf = (some: readonly Invocation[]): Words =>
    some.flatMap((one, at) => [
      folderOf(one),
      ...Object.entries(one.assigned).flat(),
      ...(one === call ? textsOf(call.argv).slice(0, 1) : ownWordsOf(one, some[at + 1])),
      ';',
    ]);
  const variables = counted.flatMap((one) => Object.entries(one.assigned).flat());
  return {
    runner: call.program,
    call,
    around: wordsOf(counted),
    aroundWithoutLinters: wordsOf(withoutLinters(counted, call, lists)),
    aroundInScript: aroundInTestScript(counted, folderOf(call)),
    start: ['only', call.program, folderOf(call), ...variables, ';'],
    isAlone: counted.every((one) => one === call || one.onlyRunsOthers),
    args: argsOf(call, syntax),
    syntax,
  };
}

/** A call of another script goes, too, since what that runs is among the calls. */
function withoutLinters(
  calls: readonly Invocation[],
  runner: Invocation,
  lists: ClassLists,
): readonly Invocation[] {
  // An inner script may hide the runner's exit code, and `hasPlainTestScript` would not see that.
  if (runner.scripts.length !== 1) return calls;

  const onlyLints = (call: Invocation): boolean =>
    call.onlyRunsOthers
      ? scriptCallOf(call.program, call.args) !== null
      : !isToolchain(call) && workIn([call], lists).some(isLinter);
  return calls.filter((call) => call.scripts.length === 0 || !onlyLints(call));
}

function argsOf({ program, args }: Invocation, { subcommand }: TestSyntax): Words {
  const words = textsOf(args);
  const hasSubcommand = subcommand !== undefined || (program === 'vitest' && words[0] === 'run');
  return words.slice(hasSubcommand ? 1 : 0);
}

/** False for a program without a `TestSyntax`. */
export function picksTestsByName(call: Invocation): boolean {
  const syntax = syntaxOf(call);
  if (syntax === undefined) return false;
  return sortWords({ args: argsOf(call, syntax), syntax }, true).names.length > 0;
}

/** A script with a `pretest` or a variable has further words, so its pass does not fit these. */
function aroundInTestScript(calls: readonly Invocation[], folder: string): Words | null {
  const [launcher, call, ...others] = calls;
  if (launcher === undefined || call === undefined || others.length > 0) return null;
  if (call.scripts.length > 0 || Object.keys(call.assigned).length > 0) return null;

  const words = ownWordsOf(launcher, call);
  const manager = MANAGER_OF_LAUNCHER.get(words.slice(0, -1).join(' '));
  if (manager === undefined || words.at(-1) !== call.name) return null;
  return [folder, manager, 'test', ';', folder, call.name, ';'];
}

function syntaxOf({ program, args }: Invocation): TestSyntax | undefined {
  const syntax = SYNTAXES.get(program);
  if (program === 'vitest' && args.some(({ text }) => OTHER_VITEST_COMMAND.test(text)))
    return undefined;
  return syntax?.subcommand === undefined || syntax.subcommand === args[0]?.text
    ? syntax
    : undefined;
}

const hasUnknownWords = ({ argv, pathsFromInput }: Invocation): boolean =>
  pathsFromInput !== null || argv.some(({ dynamic }) => dynamic);

/** A call without the words that it hands on, since those are read where they arrive. */
function ownWordsOf(call: Invocation, inner: Invocation | undefined): Words {
  const words = textsOf(call.argv);
  if (!call.onlyRunsOthers) return words;

  const handedOn = (scriptCallOf(call.program, call.args) ?? inner)?.args ?? [];
  const own = words.slice(0, Math.max(1, words.length - handedOn.length));
  // `npm run test --` is `npm test`.
  return own.filter((word) => word !== '--' && word !== 'run');
}

interface SortedWords {
  readonly others: string[];
  readonly paths: string[];
  readonly names: string[];
}

/** @param takesValue whether an unknown option is read as one that takes the next word */
function sortWords(
  { args, syntax }: Pick<RunnerCall, 'args' | 'syntax'>,
  takesValue: boolean,
): SortedWords {
  const { prints, namesTests, namesTargets } = syntax;
  const sorted: SortedWords = { others: [], paths: [], names: [] };
  let isValue = false;
  for (let at = 0; at < args.length; at++) {
    const word = args[at] ?? '';
    if (!word.startsWith('-')) {
      sorted[isValue ? 'others' : syntax.operands].push(word);
      isValue &&= syntax.hasListOptions === true;
      continue;
    }

    const known = [word, args.slice(at, at + 2).join(' ')].find((option) =>
      [prints, namesTests, namesTargets].some((pattern) => pattern?.test(option)),
    );
    isValue = known === undefined && takesValue && !word.includes('=');
    if (known === undefined) sorted.others.push(word);
    else if (namesTests.test(known)) sorted.names.push(known);
    else if (namesTargets?.test(known)) sorted.paths.push(known);
    if (known !== undefined && known !== word) at += 1;
  }
  return sorted;
}

/** Takes the name of a test off its path, as in `test_a.py::test_adds`. */
export const fileOf = (path: string): string => path.replace(/::.*/s, '');

/**
 * @param isInSuite whether the runner would come to this path if it were given none
 * @param foldersOf the words for each folder that the runner would search for this path
 */
export function selectionOf(
  call: RunnerCall,
  isInSuite: (path: string) => boolean,
  foldersOf: (path: string) => Words = () => [],
): TestSelection {
  const { around, aroundInScript, syntax } = call;
  // Only the runner knows whether the word after an unknown option is its value, as in `-m slow`, or
  // a path, as in `-race ./store`. Both readings are tried. The wrong one does no harm: it takes the
  // value from an option that needs one, and such a line has never passed.
  const withValues = sortWords(call, true);
  const readings = [withValues, sortWords(call, false)];

  // Each further path or name adds tests. So all of them are removed or none: if only `b` were, a
  // pass of `pytest a` would vouch for `pytest a b`, which runs more.
  const widerArgs = readings.flatMap((reading) => {
    const { others, paths, names } = reading;
    const files = paths.map(fileOf);
    // A folder in place of an option's value may well have passed, as in `--deselect e2e`. Go has no
    // option that leaves out a path.
    const arePaths = reading === withValues || call.runner === 'go';
    const folders = arePaths ? commonWords(files.map(foldersOf)).map((folder) => [folder]) : [];
    const all = files.every(isInSuite) ? [...folders, syntax.allPaths ?? []] : [];
    return [paths, files, ...all].flatMap((wider) => [
      [...others, ...wider, ...names],
      [...others, ...wider],
    ]);
  });
  const starts = aroundInScript === null ? [around] : [around, aroundInScript];
  const ownArgs = [...withValues.others, ...withValues.paths, ...withValues.names];
  const wholesAfter = (start: Words): Words[] => widerArgs.map((args) => [...start, ...args]);
  const own = [...around, ...ownArgs];
  const plain = [
    ...call.aroundWithoutLinters,
    ...ownArgs.filter((word) => syntax.measures?.test(word) !== true),
  ];
  return {
    own,
    plain: plain.length < own.length ? plain : undefined,
    wholes: starts.flatMap(wholesAfter),
    ofRunner: {
      own: [...call.start, ...ownArgs],
      wholes: wholesAfter(call.start),
      isAlone: call.isAlone,
    },
  };
}

const commonWords = ([first = [], ...others]: readonly Words[]): Words =>
  first.filter((word) => others.every((words) => words.includes(word)));

const textsOf = (words: Invocation['args']): string[] => words.map(({ text }) => text);
