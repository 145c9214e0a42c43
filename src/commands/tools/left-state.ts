// Some commands read what an earlier one has left: ctest a build, and `c8 report` the data of
// coverage. Without it they find nothing, and pass. This tells what a command leaves and reads.
import { dirname, join, resolve } from 'node:path';
import type { Changes } from '../../protocol/sync/changes.ts';
import { holdsPath, wordSet } from '../../util/index.ts';
import { asksForHelpOrVersion } from '../rules/classes/class-by-operands.ts';
import type { NamedFile } from '../rules/line-needs.ts';
import { treeOfTestPreset } from './cmake-presets.ts';
import { ctestCallsOf, isFirst, reachedAmong } from './program-use.ts';
import { type Caller, plainOptionValue, type ToolCall } from './tool-calls.ts';

interface State {
  /** Tells the states of one kind in a project apart. */
  readonly key: string;
  /** Absolute paths, of which one gets a new time when this state is made here. None if unknown. */
  readonly signs: readonly string[];
}

export interface StateUse {
  readonly kind: 'build' | 'coverage';
  /** The keys of the states that the command reads without having made them. */
  readonly reads: readonly string[];
  /** The folders in which the command runs c8 or nyc to read coverage data. */
  readonly folders?: readonly string[];
  /** Null if it neither builds nor measures. A build without ctest has an empty list. */
  readonly leaves: readonly State[] | null;
  /** The options by which its calls of ctest choose among the tests; empty if they run all. */
  readonly selection?: string;
  /** It writes a report or a log, which would stay in another node's build. */
  readonly writesReport?: boolean;
}

/** Ninja adds to its log, and CMake's makefiles keep their progress in a folder of `CMakeFiles`. */
const SIGNS_OF_BUILD = ['.ninja_log', 'CMakeFiles'];
const SELECTING_OPTION = /^-[REIL]|^--(?:preset|tests-|exclude-|label-)/;
const REPORT_OPTION = /^(?:--output-(?:junit|log)|--test-action|-[OT])/;
/** Matches the words of jest or vitest that turn coverage on. */
const COVERAGE_OPTION = / --(?:coverage(?:\.enabled)?|collect-?[cC]overage)(?:=true)? (?!false )/;
const COVERAGE_TOOLS = wordSet('c8 nyc');
const COVERAGE_READERS = wordSet('report check-coverage merge');
const COVERAGE_FOLDERS = { c8: 'coverage/tmp', nyc: '.nyc_output' };
const V8_DATA = /(?:^|\/)coverage-\d+-\d+-\d+\.json$/;
const ISTANBUL_DATA = /(?:^|\/)(?:coverage-final|\.nyc_output\/[^/]+)\.json$/;
const USUAL_FOLDER = /(?:^|\/)(?:coverage|\.nyc_output)(?:\/|$)/;

export interface StateUser extends Pick<Caller, 'calls' | 'reader'> {
  readonly cwd: string;
  /** What the line itself names. Relative paths begin at `cwd`. */
  readonly files: readonly NamedFile[];
}

export async function stateUsesOf(user: StateUser): Promise<StateUse[]> {
  const { calls } = user;
  const { builds, withBuild, withoutBuild } = ctestCallsOf(calls);
  const buildsOf = (tests: readonly ToolCall[]): Promise<State[]> =>
    Promise.all(tests.map((test) => buildOf(test, user)));
  const reads = (await buildsOf(withoutBuild)).map(({ key }) => key);
  const leaves = builds ? await buildsOf(withBuild) : null;
  const selection = [...withBuild, ...withoutBuild].flatMap(selectionOf).join(' ');
  const writesReport =
    withoutBuild.some(({ words }) => words.some((word) => REPORT_OPTION.test(word))) ||
    reads.some((build) => writesInto(build, user));

  const uses: StateUse[] = [
    { kind: 'build', reads, leaves, selection, writesReport },
    coverageUseOf(reachedAmong(calls)),
  ];
  return uses.filter((use) => use.reads.length > 0 || use.leaves !== null);
}

/** The folder itself does not count: `mkdir -p build` leaves nothing to read. */
function writesInto(build: string, { calls, cwd, files }: StateUser): boolean {
  return [{ folder: cwd, changes: files }, ...calls].some(({ folder, changes = [] }) =>
    changes.some(
      ({ path, access }) => access === 'write' && holdsPath(build, dirname(resolve(folder, path))),
    ),
  );
}

const selectionOf = ({ words }: ToolCall): string[] =>
  words.filter((word, at) =>
    SELECTING_OPTION.test(word.startsWith('-') ? word : (words[at - 1] ?? '')),
  );

/** A build is known by its folder, or else by a preset whose folder can't be told. */
async function buildOf({ words, folder }: ToolCall, { reader, cwd }: StateUser): Promise<State> {
  const preset = plainOptionValue(words, /^--preset$/);
  const tree =
    preset === undefined
      ? resolve(folder, plainOptionValue(words, /^--(?:test-dir|build)$/) ?? '.')
      : await treeOfTestPreset(preset, folder, reader);
  if (tree === null) return { key: `${folder} ${preset}`, signs: [] };
  return { key: tree, signs: signsOfBuild(tree, cwd) };
}

/** ctest may run in a subfolder of a build, whereas the signs change only at its top. */
function signsOfBuild(tree: string, cwd: string): string[] {
  const above = tree !== cwd && holdsPath(cwd, tree) ? signsOfBuild(dirname(tree), cwd) : [];
  return [...SIGNS_OF_BUILD.map((name) => join(tree, name)), ...above];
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

  // A test runner's own data may serve nyc in the same command. c8 can't read it.
  const runners = calls.filter(({ words }) => COVERAGE_OPTION.test(` ${words.join(' ')} `));
  const hasOwnData = (call: ToolCall): boolean =>
    [...measuring, ...(call.program === 'nyc' ? runners : [])].some((one) =>
      isFirst(one, call, calls),
    );
  const readers = reading.every(hasOwnData) ? [] : reading;
  const leaves = measuring.map((call) => ({ key: dataFolderOf(call), signs: signsOf(call) }));
  return {
    kind: 'coverage',
    reads: readers.map(dataFolderOf),
    folders: readers.map(({ folder }) => folder),
    leaves: leaves.length === 0 ? null : leaves,
  };
}

/** Only options and their values stand before a subcommand, unlike in `c8 npm run report`. */
function readsCoverage({ words }: ToolCall): boolean {
  const mayBeOption = (word: string, at: number): boolean =>
    word.startsWith('-') || /^-[^=]+$/.test(words[at - 1] ?? '');
  const at = words.findIndex((word) => COVERAGE_READERS.has(word));
  return at >= 0 && words.slice(0, at).every(mayBeOption);
}

function dataFolderOf({ program, words, folder }: ToolCall): string {
  const isNyc = program === 'nyc';
  const option = isNyc ? /^(?:-t|--temp-dir(?:ectory)?)$/ : /^--temp-directory$/;
  const usual = COVERAGE_FOLDERS[isNyc ? 'nyc' : 'c8'];
  return resolve(folder, plainOptionValue(words, option) ?? usual);
}

/** A run by hand of the other tool counts too. */
function signsOf(call: ToolCall): string[] {
  const usual = Object.values(COVERAGE_FOLDERS).map((path) => resolve(call.folder, path));
  const own = dataFolderOf(call);
  return usual.includes(own) ? usual : [own];
}

/**
 * The data of coverage among what a job has changed, whichever program has measured it. The key of
 * each state is its folder. V8 names its files anew in each run, so that their folder is the sign.
 */
export function coverageAmong(changes: Changes, root: string): State[] {
  const states = new Map<string, State>();
  for (const path of changes.returned) {
    const file = join(root, path);
    const key = dirname(file);
    if (V8_DATA.test(path)) states.set(key, { key, signs: [key] });
    else if (ISTANBUL_DATA.test(path)) states.set(key, { key, signs: [file] });
  }
  if (states.size > 0) return [...states.values()];

  // The data may have stayed there, or have been cut from the list.
  const isCut = (changes.more?.returned ?? 0) > 0;
  const counted = isCut ? Object.keys(changes.summary?.ignored ?? {}) : [];
  return [...changes.left_there.map(({ path }) => path), ...counted]
    .filter((path) => USUAL_FOLDER.test(path))
    .map((path) => ({ key: resolve(root, path), signs: [] }));
}
