// Some commands read what an earlier one has left: ctest a build, and `c8 report` the data of
// coverage. Without it they find nothing, and pass. This tells what a command leaves and reads.
import { join, resolve } from 'node:path';
import { asksForHelpOrVersion } from '../rules/classes/class-by-operands.ts';
import { wordSet } from '../rules/word-lists.ts';
import { treeOfTestPreset } from './cmake-presets.ts';
import { ctestCallsOf, isFirst, reachedAmong } from './program-use.ts';
import { type Caller, plainOptionValue, type ToolCall } from './tool-calls.ts';

interface State {
  /** Tells the states of one kind in a project apart. */
  readonly key: string;
  /** Absolute paths, of which one gets a new time whenever this state is made here. */
  readonly signs: readonly string[];
}

export interface StateUse {
  readonly kind: 'build' | 'coverage';
  /** The keys of the states that the command reads without having made them. */
  readonly reads: readonly string[];
  /** Null if it neither builds nor measures. A build without ctest has an empty list. */
  readonly leaves: readonly State[] | null;
}

/** Ninja adds to its log, and CMake's makefiles keep their progress in a folder of `CMakeFiles`. */
const SIGNS_OF_BUILD = ['.ninja_log', 'CMakeFiles'];
const COVERAGE_TOOLS = wordSet('c8 nyc');
const COVERAGE_READERS = wordSet('report check-coverage merge');
const COVERAGE_FOLDERS = ['coverage/tmp', '.nyc_output'];
/** A report may join the data of all packages, so a project has only one state of coverage. */
const WHOLE_PROJECT = '';

export async function stateUsesOf({
  calls,
  reader,
}: Pick<Caller, 'calls' | 'reader'>): Promise<StateUse[]> {
  const { builds, withBuild, withoutBuild } = ctestCallsOf(calls);
  const buildsOf = (tests: readonly ToolCall[]): Promise<State[]> =>
    Promise.all(tests.map((test) => buildOf(test, reader)));
  const reads = (await buildsOf(withoutBuild)).map(({ key }) => key);
  const leaves = builds ? await buildsOf(withBuild) : null;

  const uses: StateUse[] = [{ kind: 'build', reads, leaves }, coverageUseOf(reachedAmong(calls))];
  return uses.filter((use) => use.reads.length > 0 || use.leaves !== null);
}

/** A build is known by its folder, or else by a preset whose folder can't be told. */
async function buildOf({ words, folder }: ToolCall, reader: Caller['reader']): Promise<State> {
  const preset = plainOptionValue(words, /^--preset$/);
  const tree =
    preset === undefined
      ? resolve(folder, plainOptionValue(words, /^--(?:test-dir|build)$/) ?? '.')
      : await treeOfTestPreset(preset, folder, reader);
  if (tree === null) return { key: `${folder} ${preset}`, signs: [] };
  return { key: tree, signs: SIGNS_OF_BUILD.map((name) => join(tree, name)) };
}

function coverageUseOf(calls: readonly ToolCall[]): StateUse {
  const ofTools = calls.filter(
    ({ program, isGuess, invocation }) =>
      COVERAGE_TOOLS.has(program) && isGuess !== true && !asksForHelpOrVersion(invocation.args),
  );
  const reading = ofTools.filter(readsCoverage);
  const measuring = [
    ...ofTools.filter((call) => !reading.includes(call) && call.operands[0] !== 'instrument'),
    ...calls.filter(({ variables }) => 'NODE_V8_COVERAGE' in variables),
  ];

  // A test runner's own data may serve a report in the same command, but replaces none of c8.
  const makingData = [...measuring, ...calls.filter(({ words }) => words.includes('--coverage'))];
  const hasOwnData = (call: ToolCall): boolean =>
    makingData.some((one) => isFirst(one, call, calls));
  const signs = measuring.flatMap(dataFoldersOf);
  return {
    kind: 'coverage',
    reads: reading.every(hasOwnData) ? [] : [WHOLE_PROJECT],
    leaves: measuring.length === 0 ? null : [{ key: WHOLE_PROJECT, signs }],
  };
}

/** Only options and their values stand before a subcommand, unlike in `c8 npm run report`. */
function readsCoverage({ words }: ToolCall): boolean {
  const mayBeOption = (word: string, at: number): boolean =>
    word.startsWith('-') || /^-[^=]+$/.test(words[at - 1] ?? '');
  const at = words.findIndex((word) => COVERAGE_READERS.has(word));
  return at >= 0 && words.slice(0, at).every(mayBeOption);
}

function dataFoldersOf({ words, folder }: ToolCall): string[] {
  const named = plainOptionValue(words, /^--temp-dir(?:ectory)?$/);
  return (named === undefined ? COVERAGE_FOLDERS : [named]).map((path) => resolve(folder, path));
}
