// Lists the tools that run tasks, such as make and turbo. A tool's row says how its words are read,
// which of them are tasks, and in which list of classes and of wrappers its calls stand. Those of a
// toolchain get their rows from `src/toolchains`.
import { byNames, itemsBefore, wordsIn } from '../../../util/index.ts';
import type { Tasks } from '../../../toolchains/forms/commands.ts';
import type { Program } from '../../../toolchains/forms/toolchain.ts';
import { fromPrograms } from '../../../toolchains/tables/collect.ts';
import { type CommandArg, sortWords } from '../../../settings/rules/command-pattern.ts';
import { splitMakeOption } from '../recipes/recipes.ts';
import { saysCheckOrBuild } from './names.ts';

type Args = readonly CommandArg[];
/** Picks the tasks from a tool's words, as `tasksIn` gives them. */
type TaskReader = (tool: string, args: Args) => readonly string[] | null;

/** The kinds of files whose tasks `src/commands/tasks` reads. */
export type TaskFormat = 'turbo' | 'nx' | 'poe' | 'task' | 'tox' | 'composer';

/**
 * A reader adds this program to a task whose commands it knows, but not all of their values. A check
 * then needs evidence, as with any unknown program. But it does not keep a task from docker's engine.
 */
export const UNREAD_VALUES = 'unread-values';
/** With an operand it does keep it, since those values may choose what docker removes there. */
export const UNREAD_CHOICES = `${UNREAD_VALUES} choices`;

interface TaskTool extends Omit<Tasks, 'are'> {
  readonly tasksIn: TaskReader;
  /** The options that take the next word, so that `make -C web` has no task `web`. */
  readonly valuedOptions?: string;
  /** A task may be named like the tool that it runs, and gets the tools that the project pins. */
  readonly isWrapper?: boolean;
  readonly format?: TaskFormat;
  /** Its first operand is never a path. */
  readonly takesSubcommand?: boolean;
}

const JOBS_OPTION = /^(?:-[A-Za-z]*[jl]|--jobs|--load-average)$/;
const ASSIGNMENT_OR_NUMBER = /^[\w.]+[+:?]?=|^[\d.]+$/;

/** The operands, without assignments such as `CC=gcc` and the number in `-j $(nproc)`. */
export function allOperands(tool: string, args: Args): readonly string[] {
  const isCount = ({ dynamic }: CommandArg, at: number): boolean =>
    dynamic && JOBS_OPTION.test(args[at - 1]?.text ?? '');
  const counts = new Set(args.filter(isCount).map(({ text }) => text));
  const valued = wordsIn(TASK_TOOLS.get(tool)?.valuedOptions ?? '');
  return sortWords(tool, valued, args).operands.filter(
    (word) => !ASSIGNMENT_OR_NUMBER.test(word) && !counts.has(word),
  );
}

/** What follows `--` is for the task. */
const beforeDashes = (args: Args): Args => itemsBefore(args, ({ text }) => text === '--');

/** Where tasks take arguments, a path or an option's value after the first task is one. */
function tasksAmongArguments(tool: string, args: Args, path = /[./]/): readonly string[] {
  const own = beforeDashes(args);
  const optionValues = own.filter((_, at) => /^-[^=]+$/.test(own[at - 1]?.text ?? ''));
  const isArgument = (word: string): boolean =>
    path.test(word) || optionValues.some(({ text }) => text === word);
  return allOperands(tool, own).filter((word, at) => at === 0 || !isArgument(word));
}

const firstOperand = (tool: string, args: Args): readonly string[] =>
  allOperands(tool, args).slice(0, 1);

/** For a tool that has many other subcommands. */
const firstIfCheckOrBuild: TaskReader = (tool, args) => {
  const first = allOperands(tool, args).find((word) => word !== 'clean') ?? '';
  return saysCheckOrBuild(first) ? [first] : null;
};

/** The words without the first of these subcommands that they begin with; null if there is none. */
function wordsAfter(subcommands: readonly string[], tool: string, args: Args): Args | null {
  const operands = allOperands(tool, args);
  const words = subcommands
    .map(wordsIn)
    .find((one) => one.every((word, at) => word === operands[at]));
  const places = words?.map((word) => args.findIndex(({ text }) => text === word));
  return places === undefined ? null : args.filter((_, at) => !places.includes(at));
}

/** The values of an option that takes several: `-e a,b`, `-ea`, `--target=a`, `--target a b`. */
export function valuesOf(option: RegExp, args: Args): string[] {
  const values: string[] = [];
  let belongsToOption = false;
  for (const { text } of beforeDashes(args)) {
    if (text.startsWith('-')) belongsToOption = option.test(text);
    if (belongsToOption) values.push(...text.replace(option, '').split(','));
  }
  return values.filter((value) => value !== '');
}

const TARGET_OPTION = /^(?:--targets?(?:=|$)|-t=?)/;
const SESSION_OPTION = /^(?:--(?:sessions?|tags|keywords)(?:=|$)|-[qrRvx]*[esmftk])/;

const sessions: TaskReader = (_, args) => valuesOf(SESSION_OPTION, args);

const targetsAfter =
  (word: string): TaskReader =>
  (_, args) =>
    args.some(({ text }) => text === word) ? valuesOf(TARGET_OPTION, args) : null;

const nxTasks: TaskReader = (tool, args) => {
  // In `nx test web -t name`, the short option is for the test runner.
  const isOfMany = args.some(({ text }) => text === 'run-many' || text === 'affected');
  const targets = valuesOf(isOfMany ? TARGET_OPTION : /^--target(?:=|$)/, args);
  if (targets.length > 0) return targets;
  // `run` takes a project, its target, and maybe a configuration: `web:build:production`.
  const paths = wordsAfter(['run'], tool, args);
  if (paths === null) return firstOperand(tool, args);
  return firstOperand(tool, paths).map((path) => path.slice(path.indexOf(':') + 1));
};

/** One word may hold several commands, each with versions before it: `clean; +core/publish`. */
const sbtTasks: TaskReader = (tool, args) =>
  allOperands(tool, args)
    .flatMap((line) => line.split(';'))
    .flatMap((command) => /^\s*(?:\+\+\S+\s+)?\+?\s*(\S+)/.exec(command)?.[1] ?? []);

const lastPart = (path: string): string => path.replace(/^.*[:/.]/, '');

const READERS: Readonly<Record<Tasks['are'], Pick<TaskTool, 'tasksIn' | 'format'>>> = {
  'all operands': { tasksIn: allOperands },
  'first operand': { tasksIn: firstOperand },
  make: { tasksIn: (tool, args) => allOperands(tool, args.flatMap(splitMakeOption)) },
  cmake: { tasksIn: targetsAfter('--build') },
  composer: {
    tasksIn: (tool, args) => {
      const rest = wordsAfter(['run', 'run-script'], tool, args);
      return rest === null ? firstIfCheckOrBuild(tool, args) : firstOperand(tool, rest);
    },
    format: 'composer',
  },
};

function rowOf({ tasks, valuedOptions }: Program): TaskTool | undefined {
  if (tasks === undefined) return undefined;
  const { are, ...traits } = tasks;
  return { ...traits, ...READERS[are], ...(valuedOptions !== undefined && { valuedOptions }) };
}

const BUILD_TOOL = { tasksIn: allOperands, isBuildTool: true };
const BUILDS = { ...BUILD_TOOL, listedAmong: 'builds' } as const;
const NATIVE = { ...BUILDS, makesMachineCode: true };
const RUNNER = { tasksIn: tasksAmongArguments, listedAmong: 'builds' } as const;

export const TASK_TOOLS: ReadonlyMap<string, TaskTool> = byNames<TaskTool>({
  'samu scons waf': NATIVE,
  'b2 bjam': {
    ...NATIVE,
    tasksIn: (tool, args) =>
      allOperands(tool, args).filter((word) => word !== 'debug' && word !== 'release'),
  },
  'bazel bazelisk buck buck2 xmake': { ...NATIVE, tasksIn: firstOperand, takesSubcommand: true },
  'meson xcodebuild': { ...NATIVE, tasksIn: firstIfCheckOrBuild, takesSubcommand: true },
  pio: { ...BUILD_TOOL, tasksIn: targetsAfter('run') },
  west: { ...BUILD_TOOL, tasksIn: targetsAfter('build'), valuedOptions: '-z --zephyr-base' },
  'idf.py': {
    ...BUILD_TOOL,
    valuedOptions: '-C --project-dir -B --build-dir -p --port -b --baud -D -G',
  },
  ant: BUILDS,
  sbt: {
    ...BUILDS,
    tasksIn: sbtTasks,
    plainName: lastPart,
    valuedOptions: `-mem -jvm-debug -java-home --java-home -sbt-version
      --sbt-version -sbt-dir -ivy`,
  },
  mill: {
    ...BUILDS,
    tasksIn: (tool, args) =>
      allOperands(tool, args).filter((_, at, all) => at === 0 || all[at - 1] === '+'),
    plainName: lastPart,
    valuedOptions: '-j --jobs',
  },
  pants: { ...BUILDS, tasksIn: firstOperand },

  just: {
    runsAnything: true,
    tasksIn: tasksAmongArguments,
    makesMachineCode: true,
    valuedOptions: '-f --justfile -d --working-directory',
  },
  task: {
    runsAnything: true,
    tasksIn: tasksAmongArguments,
    makesMachineCode: true,
    format: 'task',
    valuedOptions: '-t --taskfile -d --dir',
  },
  'mage lage': RUNNER,
  // Their tasks have dots, as in `docs.publish`.
  'invoke inv': { tasksIn: (tool, args) => tasksAmongArguments(tool, args, /\//) },
  rake: { tasksIn: allOperands, valuedOptions: '-f --rakefile' },
  poe: { tasksIn: firstOperand, format: 'poe' },
  'earthly wireit': { ...RUNNER, tasksIn: firstOperand },
  rush: { tasksIn: firstOperand },
  tox: { tasksIn: sessions, listedAmong: 'checks', format: 'tox' },
  nox: { tasksIn: sessions, listedAmong: 'checks' },
  turbo: {
    ...RUNNER,
    tasksIn: (tool, args) => tasksAmongArguments(tool, wordsAfter(['run'], tool, args) ?? args),
    format: 'turbo',
    valuedOptions: '--filter -F --concurrency --cache-dir --cwd',
  },
  nx: { ...RUNNER, tasksIn: nxTasks, format: 'nx' },
  lerna: { ...RUNNER, subcommands: ['run'], format: 'nx' },
  moon: { ...RUNNER, subcommands: ['run'] },
  mise: {
    runsAnything: true,
    tasksIn: firstOperand,
    subcommands: ['run', 'r', 'tasks run'],
    listedAmong: 'other',
    isWrapper: true,
    valuedOptions: '-C --cd -E --env -j --jobs',
  },
  ...fromPrograms(rowOf),
});

/** None means the tool's default task, and null that the call runs no tasks. */
export function tasksIn(tool: string, args: Args): readonly string[] | null {
  const entry = TASK_TOOLS.get(tool);
  const rest = entry?.subcommands === undefined ? args : wordsAfter(entry.subcommands, tool, args);
  return entry === undefined || rest === null ? null : entry.tasksIn(tool, rest);
}

/** The words with which the calls of some tools begin if they run tasks: `make`, `mise run`. */
export const taskCallsThat = (fits: (tool: TaskTool) => boolean): string[] =>
  taskToolsThat(fits).flatMap(
    (name) => TASK_TOOLS.get(name)?.subcommands?.map((one) => `${name} ${one}`) ?? name,
  );

export const taskToolsThat = (fits: (tool: TaskTool) => boolean): string[] =>
  [...TASK_TOOLS].flatMap(([name, tool]) => (fits(tool) ? name : []));

/** The tasks of a call whose classes only their names tell. */
export function namedTasksOf(tool: string, args: Args): readonly string[] {
  return TASK_TOOLS.get(tool)?.isBuildTool === true ? [] : (tasksIn(tool, args) ?? []);
}

export const plainNameOf = (tool: string, task: string): string =>
  TASK_TOOLS.get(tool)?.plainName?.(task) ?? task;
