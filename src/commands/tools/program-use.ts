// Tells what a command does with the project's programs: whether it may run them, and whether it
// compiles them or only tests those that it finds, which matters on a node with a build of its own.
import { asksForHelpOrVersion } from '../rules/classes/class-by-operands.ts';
import { builtInPatterns, type ClassLists } from '../rules/classes/class-lists.ts';
import { workIn, type WorkingCommand } from '../rules/classes/invocation-class.ts';
import { TASK_TOOLS, taskToolsThat } from '../rules/classes/task-tools.ts';
import { tasksOf } from '../rules/classes/tasks.ts';
import {
  COMPILERS,
  isLinter,
  isSubcommandTo,
  isToolchain,
  type ProgramMaking,
  type ProgramUse,
  type Purpose,
} from '../rules/purpose.ts';
import { isOwnFile } from '../rules/shell/command-walk.ts';
import { callsWithin } from '../rules/shell/shell-flow.ts';
import type { ToolCall } from './tool-calls.ts';

const SOURCE_OR_OBJECT = /\.(?:[co]|cc|cpp|cxx)$/;
const CTEST_BUILDS =
  /\B-(?:S|-script|-build-and-test|T Build|D ?(?:Experimental|Nightly|Continuous)\b)/;

/** CMake's target `test` only runs ctest. That of ninja may be Meson's, which builds first. */
const isTestTarget = ({ program, invocation }: ToolCall): boolean =>
  (program === 'cmake' || program === 'ninja') && tasksOf(invocation)?.join() === 'test';

const runsCtest = (call: ToolCall): boolean =>
  call.program === 'ctest' || (call.program === 'cmake' && isTestTarget(call));

function compiles(call: ToolCall): boolean {
  const { program, invocation, words, operands, goalKinds, reachedTasks = [] } = call;
  if (call.isGuess === true || asksForHelpOrVersion(invocation.args)) return false;
  if (isTestTarget(call)) return false;
  if (program === 'ctest') return CTEST_BUILDS.test(words.join(' '));
  if (program === 'cmake') return words.includes('--build') || words.includes('--workflow');
  if (isToolchain(invocation)) return isSubcommandTo('link', program, operands[0]);

  const tool = TASK_TOOLS.get(program);
  if (tool?.makesMachineCode !== true || tool.isBuildTool !== true) return COMPILERS.has(program);
  // The calls of a makefile speak for themselves, but make's built-in rules are not among them.
  return (
    call.isRead !== true ||
    call.usedVariables.has('CC') ||
    reachedTasks.some((target) => SOURCE_OR_OBJECT.test(target)) ||
    [...(goalKinds?.values() ?? [])].includes('generated')
  );
}

/** Leaves out what only other subcommands of a script run, such as the build for `./dev.sh test`. */
export function reachedAmong(
  calls: readonly ToolCall[],
  takesDefault = false,
): readonly ToolCall[] {
  const skipped = new Set<ToolCall>();
  for (const script of calls) {
    const { course, name } = script;
    if (course === undefined) continue;
    // A script's calls are listed once, however often it runs.
    const runs = calls.filter((one) => one.name === name);
    const reached = new Set(runs.flatMap(({ words }) => callsWithin(course, words, takesDefault)));
    for (const one of calls)
      if (one.caller === script && !reached.has(one.invocation)) skipped.add(one);
  }

  const rest = calls.filter((call) => !withCallers(call).some((one) => skipped.has(one)));
  // A makefile or script that a skipped branch has read is not listed again for the chosen one.
  const isShared = (read: ToolCall): boolean =>
    !rest.includes(read) &&
    rest.some((one) => one.isRead && one.isReadWhole === undefined && one.name === read.name);
  return calls.some(isShared) ? calls : rest;
}

/** Any check that is not known to be a linter may start a program, and so counts as a test. */
export function programUseOf(
  purpose: Purpose,
  allCalls: readonly ToolCall[],
  lists: ClassLists,
): ProgramUse | undefined {
  const calls = reachedAmong(allCalls);
  if (calls.some(compiles)) return 'compiles';
  if (purpose !== 'check') return undefined;

  const work = workAmong(calls, lists);
  return work.length > 0 && work.every(isLinter) ? undefined : 'tests';
}

/** Such a task may call a compiler, too, but is not expected to make the project's programs. */
const TASK_OF_LINTER = /lint|fmt|format|tidy|vet|typecheck|analy[sz]e/i;

export function programMakingOf(allCalls: readonly ToolCall[]): ProgramMaking {
  const calls = reachedAmong(allCalls);
  const isForPrograms = ({ invocation, program, operands }: ToolCall): boolean =>
    !isToolchain(invocation) || isSubcommandTo('build', program, operands[0]);
  if (!calls.some((call) => compiles(call) && isForPrograms(call)))
    return calls.some(({ invocation }) => isToolchain(invocation)) ? 'by-products' : 'unknown';

  const tasks = calls
    .filter(({ caller }) => caller === undefined)
    .flatMap(({ invocation }) => tasksOf(invocation) ?? invocation.scripts.slice(0, 1));
  const onlyLints = tasks.length > 0 && tasks.every((task) => TASK_OF_LINTER.test(task));
  return onlyLints ? 'unknown' : 'for tests';
}

/** The calls that do work of their own, and not only through the calls that were read from them. */
export function workAmong(calls: readonly ToolCall[], lists: ClassLists): WorkingCommand[] {
  const invocations = calls
    .filter(({ isRead, isGuess, invocation }) => !isRead && !isGuess && !invocation.onlyRunsOthers)
    .map(({ invocation }) => invocation);
  return workIn(invocations, lists);
}

/** These may start any program from a text that was not read. */
const RUNS_ANYTHING = new Set([
  ...taskToolsThat(({ runsAnything }) => runsAnything === true),
  'sh',
  'bash',
  'zsh',
]);

/**
 * A known tool of another language does not, and neither does a linter. An unknown program may.
 * @param programs the language's own
 */
export function mayRunLanguage(
  call: ToolCall,
  programs: ReadonlySet<string>,
  lists: ClassLists,
): boolean {
  const { program, invocation } = call;
  // The calls of a makefile or script speak for themselves.
  if (invocation.onlyRunsOthers || (call.isRead && call.isReadWhole !== false)) return false;

  const [work] = workIn([invocation], lists);
  if (work === undefined) return false;
  if (programs.has(program) || RUNS_ANYTHING.has(program)) return true;

  const isListed = !isOwnFile(invocation) && builtInPatterns.get(program) !== undefined;
  return work.pattern === null && !isListed;
}

interface CtestCalls {
  /** The command builds something that ctest might test. */
  readonly builds: boolean;
  readonly withBuild: readonly ToolCall[];
  readonly withoutBuild: readonly ToolCall[];
}

export function ctestCallsOf(allCalls: readonly ToolCall[]): CtestCalls {
  const calls = reachedAmong(allCalls);
  const builds = calls.filter((one) => compiles(one) && !isToolchain(one.invocation));
  const isBuiltFor = (test: ToolCall): boolean =>
    compiles(test) || builds.some((one) => isFirst(one, test, calls));
  const tests = calls.filter((one) => runsCtest(one) && one.isGuess !== true);
  return {
    builds: builds.length > 0,
    withBuild: tests.filter(isBuiltFor),
    withoutBuild: tests.filter((one) => !isBuiltFor(one)),
  };
}

/** Where ctest finds no build, it finds no tests, and passes. */
export const runsCtestWithoutBuilding = (calls: readonly ToolCall[]): boolean =>
  ctestCallsOf(calls).withoutBuild.length > 0;

const withCallers = (call: ToolCall): ToolCall[] =>
  call.caller === undefined ? [call] : [...withCallers(call.caller), call];

/** Compares two calls in the line, script or makefile in which their ways part. */
export function isFirst(build: ToolCall, test: ToolCall, calls: readonly ToolCall[]): boolean {
  const toBuild = withCallers(build);
  const toTest = withCallers(test);
  const ofBuild = toBuild.find((call) => !toTest.includes(call));
  const ofTest = toTest.find((call) => !toBuild.includes(call));
  if (ofBuild === undefined || ofTest === undefined) return false;

  // The recipes of a goal's prerequisites are listed after its own, although they run first.
  const hasPrerequisites = (ofTest.caller?.reachedTasks?.length ?? 0) > 1;
  return hasPrerequisites || calls.indexOf(ofBuild) < calls.indexOf(ofTest);
}
