// Turns a line, with all that its scripts and recipes run, into its checks. `npm t`, `npx vitest run`
// and `make test` may all come to the same one, and the track record then knows them as one.
//
// Each heavy command is a check. A call of make or of a script is none if its commands tell all that it
// does. Otherwise it is a check of its own, beside those that were found in it.
import { basename, dirname, join, resolve } from 'node:path';
import { realPathOf, type SmallFileReader } from '../../platform/files/small-file-reader.ts';
import type { Variables } from '../../util/index.ts';
import type { ClassLists } from '../rules/classes/class-lists.ts';
import { isKnownTool } from '../rules/classes/evidence.ts';
import { classifyInvocation } from '../rules/classes/invocation-class.ts';
import { type Flow, mustReach, UNKNOWN_FLOW } from '../rules/flow.ts';
import { ALL_TESTS, type KnownCheck, onlyShapesOutput } from '../rules/known-check.ts';
import { type Invocation, isCalledByPath, type Step } from '../rules/shell/command-walk.ts';
import { scriptCallOf } from '../rules/shell/package-scripts.ts';
import { flowOfLine } from '../rules/shell/shell-flow.ts';
import { UNKNOWN_DIRECTORY } from '../rules/shell/shell-scope.ts';
import { optionsKeptBy, type WayToCall, wayToCall } from '../rules/shell/way-to-call.ts';
import { runnerWordsOf } from '../rules/test-selection.ts';
import { testRunOf } from '../rules/test-summaries.ts';
import { withoutJobs } from '../rules/work-form.ts';
import { isStandIn } from '../tasks/task-call.ts';
import { wayOfProgram } from './environment-folders.ts';
import { existingAmong, nearestWith } from './project-files.ts';
import { selectedIn } from './suite-paths.ts';
import { type Caller, directoryFrom, type ToolCall } from './tool-calls.ts';

/** A line with more heavy commands is known only by its words. */
const CHECKS_MAX = 64;
/** More paths count as unknown ones. */
const PATHS_MAX = 64;
/** With any other option, make may skip a recipe or put up with its failure. */
const PLAIN_OPTION = /^(?:-[CfsBk]|-j.*|--(?:silent|quiet|no-print-directory|keep-going|jobs\S*))$/;
/** A makefile that reaches more targets is a build, and not worth a look at each of its files. */
const TARGETS_MAX = 256;
const FILTER_OPTION = /^(?:-[Fw]|--filter(?:-prod)?|--workspace)(?:=|$)/;
const ACTIVATE = /(?:^|\/)bin\/activate$/;
/** A glob leaves a word's text as it is, and these don't. */
const IS_COMPUTED = /[$`{~\u2026]/;
const ALL_PARAMETERS = /^\$(?:@|\{@\})$/;

export interface ExpandedLine extends Pick<Caller, 'calls' | 'env' | 'reader'> {
  /** That of the line as it was typed. */
  readonly course: Step;
  readonly lists: ClassLists;
  /** The variables of `--env`, which count like those on the line. */
  readonly given: Variables;
}

/** Undefined if the line starts no test runner and no other known tool. */
export async function knownChecksOf(line: ExpandedLine): Promise<KnownCheck[] | undefined> {
  const work = line.calls.filter((call) => isWork(call, line.lists));
  const counted = work.filter(
    (call) => isCounted(call) && !isToldByItsCommands(call, work, line.lists),
  );
  const isKnown = (call: ToolCall): boolean => kindOf(call, line.lists) !== 'unknown';
  const checks = counted.flatMap(inEachFolder);
  if (checks.length > CHECKS_MAX || !counted.some(isKnown)) return undefined;
  return Promise.all(checks.map(({ call, folder }) => checkOf(call, folder, line)));
}

function kindOf({ invocation }: ToolCall, lists: ClassLists): KnownCheck['kind'] {
  if (runsTests(invocation)) return 'tests';
  return isKnownTool(invocation, lists) ? 'tool' : 'unknown';
}

const runsTests = (invocation: Invocation): boolean =>
  runnerWordsOf(invocation) !== null || testRunOf([invocation]) !== undefined;

const callersOf = ({ caller }: ToolCall): ToolCall[] =>
  caller === undefined ? [] : [...callersOf(caller), caller];

const isSourcing = ({ name }: Pick<Invocation, 'name'>): boolean =>
  name === 'source' || name === '.';

const activates = (call: Invocation): boolean =>
  isSourcing(call) && ACTIVATE.test(call.args[0]?.text ?? '');

/** A known tool may itself be a script, whose commands are a part of its work. */
function isWork(call: ToolCall, lists: ClassLists): boolean {
  const { invocation, isRead } = call;
  // The user's settings may make a known tool of a task that runs tests.
  const hides = (caller: ToolCall): boolean =>
    runsTests(invocation) ? runsTests(caller.invocation) : kindOf(caller, lists) !== 'unknown';
  const isInner = callersOf(call).some((one) => activates(one.invocation) || hides(one));
  if (isInner || activates(invocation) || (invocation.onlyRunsOthers && !isRead)) return false;
  return classifyInvocation(invocation, lists)?.class !== 'light';
}

const isOfRecipe = ({ isGuess, isOfTask }: ToolCall): boolean =>
  isGuess !== true && isOfTask !== false;

/** What makes a file, or only may run, is left to the call of make. */
const isCounted = (call: ToolCall): boolean =>
  runsTests(call.invocation) || [...callersOf(call), call].every(isOfRecipe);

/** The options of a script are its own, and its branches are read. */
function hasPlainOptions({ program, words }: ToolCall): boolean {
  const options = words.filter((word) => word.startsWith('-'));
  if (program === 'make') return options.every((option) => PLAIN_OPTION.test(option));
  return program !== 'just' || options.length === 0;
}

/** Unlike turbo and its like, a package manager takes no result from a cache. */
const callsPackageScripts = ({ program, invocation }: ToolCall): boolean =>
  scriptCallOf(program, invocation.args) !== null;

/** Nobody knows what a shell script makes of the words that it does not hand on. */
const keepsItsWords = ({ course, words }: ToolCall, inner: readonly ToolCall[]): boolean =>
  course !== undefined &&
  words.length > 0 &&
  !inner.some((one) => one.words.some((word) => ALL_PARAMETERS.test(word)));

function isToldByItsCommands(
  call: ToolCall,
  work: readonly ToolCall[],
  lists: ClassLists,
): boolean {
  const isPlain = call.heededFlow === undefined ? callsPackageScripts(call) : hasPlainOptions(call);
  if (!isPlain || call.isReadWhole !== true || kindOf(call, lists) !== 'unknown') return false;
  const inner = work.filter(({ caller }) => caller === call);
  if (keepsItsWords(call, inner)) return false;
  return inner.length > 0 && inner.every((one) => isOfRecipe(one) && !isStandIn(one.name));
}

/** One call stands for those of all packages that are alike. */
function inEachFolder(call: ToolCall): { call: ToolCall; folder: string }[] {
  const { caller, directories = [] } = call;
  if (caller === undefined || directories.length < 2) return [{ call, folder: call.folder }];
  return directories.map((one) => ({ call, folder: directoryFrom(caller.folder, one) }));
}

async function checkOf(call: ToolCall, start: string, line: ExpandedLine): Promise<KnownCheck> {
  const chain = [...callersOf(call), call];
  const ways = chain.map((one) => wayTo(one, line));
  const known = ways.filter((way) => way !== null);
  const ownLaunchers = ways.at(-1)?.launchers ?? [];

  const folder = await folderOfRun(call, start, ownLaunchers, line);
  const args = argsOf(call, ways.at(-1));
  const plainArgs = args.filter(({ dynamic, text }) => !dynamic || !IS_COMPUTED.test(text));
  const words = runnerWordsOf({ program: call.program, args: plainArgs });
  const isComputed =
    plainArgs.length < args.length ||
    call.invocation.pathsFromInput !== null ||
    chain.some(({ invocation }) => invocation.directory?.includes(UNKNOWN_DIRECTORY)) ||
    (words?.paths.length ?? 0) > PATHS_MAX;
  const plain = words && (isComputed ? { ...words, paths: [] } : words);
  const selected = plain && (await selectedIn(call.program, plain, folder, line.reader));

  const variables = Object.entries({ ...line.given, ...call.variables })
    .filter(([name]) => !onlyShapesOutput(name))
    .map(([name, value]) => `${name}=${value}`)
    .filter((one) => words?.syntax.defaultVariable !== one);
  const sureties = await Promise.all(chain.map((one, at) => isSure(one, ways[at], folder, line)));
  return {
    identity: [
      call.program,
      ...(await environmentOf(call, known, folder, line)),
      selected?.top ?? folder,
      ...variables.toSorted(),
      ...(words?.others ?? withoutJobs(args).map(({ text }) => text)),
    ],
    kind: kindOf(call, line.lists),
    paths: isComputed ? null : (selected?.paths ?? [ALL_TESTS]),
    names: words?.names ?? [],
    extras: selected?.extras ?? [],
    isSure: !isComputed && sureties.every(Boolean),
  };
}

function wayTo({ invocation, caller, written }: ToolCall, { course }: ExpandedLine) {
  if (caller === undefined) return wayToCall(invocation, course, true);
  return written === undefined ? null : wayToCall(written.call, written.line, false);
}

/** Whether the call runs and passes whenever its caller, or else the typed line, passes. */
async function isSure(
  call: ToolCall,
  way: WayToCall | null | undefined,
  folder: string,
  line: ExpandedLine,
): Promise<boolean> {
  if (way == null || way.isCodeHidden) return false;
  const flow = await sureFlowAround(call, folder, line);
  const wanted = call.written?.call ?? call.invocation;
  return mustReach(flow, (one) => one.kind === 'call' && one.call === wanted);
}

async function sureFlowAround(
  { caller, written, isGuess }: ToolCall,
  folder: string,
  { course, reader }: ExpandedLine,
): Promise<Flow> {
  if (caller === undefined) return flowOfLine(course);
  const { heededFlow, reachedTasks: targets = [], words } = caller;
  if (heededFlow === undefined) {
    const mayBeSure = written !== undefined && isGuess !== true && callsPackageScripts(caller);
    const isChosen = mayBeSure && (await surelyChooses(words, folder, reader));
    return isChosen ? flowOfLine(written.line) : UNKNOWN_FLOW;
  }
  if (!hasPlainOptions(caller) || targets.length > TARGETS_MAX) return UNKNOWN_FLOW;

  const pathOf = (target: string): string => resolve(caller.folder, target);
  const existing = await existingAmong(targets.map(pathOf), reader);
  return heededFlow(words[0], (target) => existing.includes(pathOf(target)));
}

/** A filter is read generously, and pnpm passes if it fits no package. So only a full name is sure. */
async function surelyChooses(words: readonly string[], folder: string, reader: SmallFileReader) {
  if (!words.some((word) => FILTER_OPTION.test(word))) return true;
  const manifest = (await reader.text(join(folder, 'package.json'))) ?? '';
  const [, name] = /"name"\s*:\s*"([^"]+)"/.exec(manifest) ?? [];
  return words.some((word) => word.replace(FILTER_OPTION, '') === name);
}

/** A package script runs at the top of its package, wherever in that it was called. */
async function folderOfRun(
  { invocation }: ToolCall,
  folder: string,
  launchers: WayToCall['launchers'],
  { reader }: ExpandedLine,
): Promise<string> {
  const manager = launchers.findLast(({ script }) => script !== undefined)?.call;
  if (invocation.scripts.length === 0 || manager?.directory !== invocation.directory) return folder;
  return (await nearestWith('package.json', folder, reader)) ?? folder;
}

/** The words that really reach the program. */
function argsOf({ invocation, caller }: ToolCall, way?: WayToCall | null): Invocation['args'] {
  const kept = (way?.launchers ?? []).flatMap(({ call }) => optionsKeptBy(call));
  const args = kept.reduce((left, option) => {
    const at = left.findLastIndex(({ text }) => text === option);
    return at < 0 ? left : left.toSpliced(at, 1);
  }, invocation.args);

  const changesParameters = ({ name, args: [first] }: Invocation): boolean =>
    name === 'shift' || (name === 'set' && first?.text === '--');
  if (caller?.course === undefined || way?.earlier.some(changesParameters) !== false) return args;
  return args.flatMap((arg) => (ALL_PARAMETERS.test(arg.text) ? caller.invocation.args : arg));
}

/** Where the program comes from, and what its launchers and the files sourced before it may change. */
async function environmentOf(
  { invocation, name }: ToolCall,
  ways: readonly WayToCall[],
  folder: string,
  { env, reader, calls }: ExpandedLine,
): Promise<string[]> {
  const pathIn = (call: Invocation, word = ''): string =>
    resolve(calls.find((one) => one.invocation === call)?.folder ?? folder, word);
  const words: string[] = [];
  const bins = [env['PATH'] ?? ''];
  for (const { earlier, launchers } of ways) {
    for (const call of earlier) {
      if (activates(call)) bins.unshift(dirname(pathIn(call, call.args[0]?.text)));
      else if (isSourcing(call) || call.name === 'unset')
        words.push(...call.argv.map(({ text }) => text));
    }
    for (const { call, wrapper, words: own } of launchers) {
      words.push(...own);
      if (wrapper?.environmentBy === undefined) continue;
      const project = await nearestWith('.venv', folder, reader);
      const environment = env[wrapper.environmentBy] ?? (project && join(project, '.venv'));
      if (environment === null) words.push(call.name);
      else bins.unshift(resolve(folder, environment, 'bin'));
    }
  }

  const last = ways.at(-1)?.launchers.at(-1)?.call;
  const starter = last?.program === 'python' ? last : invocation;
  const typed = starter.argv[0]?.text ?? name;
  if (typed.includes('node_modules/')) return words;

  const program = isCalledByPath(starter) ? resolve(folder, typed) : typed;
  const search = { path: bins.join(':'), reader, pyenv: { env, cwd: folder } };
  const { environment, steps } = await wayOfProgram(program, search);
  const lastFile = steps.at(-1)?.file ?? '';
  const found = environment ?? (basename(lastFile).startsWith('python') ? lastFile : null);
  if (found !== null) return [...words, await realPathOf(found)];
  return program === name ? words : [...words, program];
}
