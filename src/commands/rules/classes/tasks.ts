// Finds the tasks that a call of make, just or one of their like asks for, and tells by a task's
// name whether it is a check or a build. A task can do anything, so every other name is unknown.
import {
  canonicalName,
  type CommandArg,
  operandsOf,
} from '../../../settings/rules/command-pattern.ts';
import { splitMakeOption } from '../recipes/recipes.ts';
import type { Invocation } from '../shell/command-walk.ts';
import { byNames, itemsBefore, wordSet } from '../word-lists.ts';
import { defaultClassLists, isListedAmong, matchClass } from './class-lists.ts';
import { saysCheckOrBuild, saysMore } from './names.ts';

/** Picks the tasks from a tool's words. None means its default task, and null another use of it. */
type TaskReader = (tool: string, args: readonly CommandArg[]) => readonly string[] | null;

const JOBS_OPTION = /^(?:-[A-Za-z]*[jl]|--jobs|--load-average)$/;
const ASSIGNMENT_OR_NUMBER = /^[\w.]+[+:?]?=|^[\d.]+$/;

/** The operands, without assignments such as `CC=gcc` and the number in `-j $(nproc)`. */
const allOperands = (tool: string, args: readonly CommandArg[]): readonly string[] => {
  const isCount = ({ dynamic }: CommandArg, at: number): boolean =>
    dynamic && JOBS_OPTION.test(args[at - 1]?.text ?? '');
  const counts = new Set(args.filter(isCount).map(({ text }) => text));
  return operandsOf(tool, args).operands.filter(
    (word) => !ASSIGNMENT_OR_NUMBER.test(word) && !counts.has(word),
  );
};

/** What follows `--` is for the task. */
const beforeDashes = (args: readonly CommandArg[]): readonly CommandArg[] =>
  itemsBefore(args, ({ text }) => text === '--');

const OPTION_WITHOUT_EQUALS = /^-[^=]+$/;

/**
 * Finds the tasks in the call of a tool whose tasks take arguments. After the first task, a path or
 * an option's value counts as an argument.
 */
function tasksAmongArguments(tool: string, args: readonly CommandArg[]): readonly string[] {
  const own = beforeDashes(args);
  const optionValues = own.filter((_, at) => OPTION_WITHOUT_EQUALS.test(own[at - 1]?.text ?? ''));
  const isArgument = (word: string): boolean =>
    /[./]/.test(word) || optionValues.some(({ text }) => text === word);
  return allOperands(tool, own).filter((word, at) => at === 0 || !isArgument(word));
}

const firstOperand: TaskReader = (tool, args) => allOperands(tool, args).slice(0, 1);

/** For a tool that runs a task only after one of these subcommands. */
const taskAfter =
  (...subcommands: readonly string[]): TaskReader =>
  (tool, args) => {
    const [first = '', ...rest] = allOperands(tool, args);
    return subcommands.includes(first) ? rest.slice(0, 1) : null;
  };

/** The values of an option that takes several: `-e a,b`, `-ea`, `--target=a`, `--target a b`. */
function valuesOf(option: RegExp, args: readonly CommandArg[]): string[] {
  const values: string[] = [];
  let belongsToOption = false;
  for (const { text } of beforeDashes(args)) {
    if (text.startsWith('-')) belongsToOption = option.test(text);
    if (belongsToOption) values.push(...text.replace(option, '').split(','));
  }
  return values.filter((value) => value !== '');
}

const CMAKE_TARGET = /^(?:--target(?:=|$)|-t)/;
const NX_TARGET = /^(?:--targets?(?:=|$)|-t)/;
const FIRST_WORD_OF_SBT_COMMAND = /(?<=(?:^|;)\s*)[^\s;]+/g;
const SESSION_OPTION = /^(?:--(?:sessions?|tags|keywords)(?:=|$)|-[rRvx]*[esmftk])/;

const TASK_READERS: ReadonlyMap<string, TaskReader> = byNames<TaskReader>({
  make: (tool, args) => allOperands(tool, args.flatMap(splitMakeOption)),
  'ninja samu rake ant gradle mvn scons waf': allOperands,
  'just task mage invoke inv lage': tasksAmongArguments,
  'poe mill earthly bazel bazelisk buck buck2 pants': firstOperand,
  'tox nox': (_, args) => valuesOf(SESSION_OPTION, args),
  sbt: (tool, args) =>
    allOperands(tool, args).flatMap((line) => line.match(FIRST_WORD_OF_SBT_COMMAND) ?? []),
  cmake: (_, args) =>
    args.some(({ text }) => text === '--build') ? valuesOf(CMAKE_TARGET, args) : null,
  turbo: (tool, args) => tasksAmongArguments(tool, args[0]?.text === 'run' ? args.slice(1) : args),
  nx: (tool, args) => {
    const targets = valuesOf(NX_TARGET, args);
    if (targets.length > 0) return targets;
    // `run` takes a project, its target, and maybe a configuration: `web:build:production`.
    const paths = taskAfter('run')(tool, args);
    return paths?.map((path) => path.slice(path.indexOf(':') + 1)) ?? firstOperand(tool, args);
  },
  'lerna moon': taskAfter('run'),
  mise: taskAfter('run', 'r'),
  composer: taskAfter('run', 'run-script'),
  deno: taskAfter('task'),
  cargo: taskAfter('make', 'xtask'),
});

/** Stands for the tasks that `xargs make` gets from its input. */
const FROM_INPUT = '…';

/** The tasks that a call asks for: none for its default task, and null if it runs no tasks. */
export function tasksOf({
  name,
  args,
  pathsFromInput,
}: Pick<Invocation, 'name' | 'args' | 'pathsFromInput'>): readonly string[] | null {
  const tool = canonicalName(name);
  const tasks = TASK_READERS.get(tool)?.(tool, args) ?? null;
  const isInputAppended = pathsFromInput?.token === null;
  return tasks?.length === 0 && isInputAppended ? [FROM_INPUT] : tasks;
}

/** Tasks that do no harm by custom, although their names don't say check or build. */
const USUAL_TASKS = wordSet('default jar classes docs doc html javadoc clean distclean');
/** The environments of tox that run the tests with one Python: `py`, `py312-django5`, `3.12`. */
const PYTHON_VERSION = /^(?:(?:py){1,2}[\d.]*|\d\.\d+)(?:-|$)/;

/** Whether the name of a task or of a package script says that it checks or builds, and no more. */
export function namesCheckOrBuild(name: string): boolean {
  const isComputed = /[$`]/.test(name);
  if (isComputed) return false;

  // Gradle puts a project before the task, as in `:app:jar`.
  const task = name.replace(/^:(?:.*:)?/, '');
  const isChecker = isListedAmong('checks', task);
  return isChecker || USUAL_TASKS.has(task) || PYTHON_VERSION.test(task) || saysCheckOrBuild(task);
}

/** `cmake --build` says itself that it builds, so its target only has to say nothing else. */
export function isKnownTask(tool: string, task: string): boolean {
  if (namesCheckOrBuild(task)) return true;
  const saysRun = /^run|[-_]run(?:$|[-_])/i.test(task);
  if (tool !== 'cmake' || !/^\w[\w.+/-]*$/.test(task) || saysRun || saysMore(task)) return false;
  const asGoal = [{ text: task, dynamic: false }];
  return matchClass(defaultClassLists.builtIn, 'make', asGoal)?.class !== 'bound';
}
