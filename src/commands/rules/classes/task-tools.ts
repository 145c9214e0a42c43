// Lists the tools that run tasks, such as make and Gradle, and says which of their arguments are tasks.
import {
  type CommandArg,
  type Operands,
  operandsOf,
} from '../../../settings/rules/command-pattern.ts';
import { splitMakeOption } from '../recipes/recipes.ts';
import { byNames, itemsBefore, wordsIn } from '../word-lists.ts';
import { saysCheckOrBuild } from './names.ts';

type Args = readonly CommandArg[];
/** Picks the tasks from a tool's words. None means its default task, and null another use of it. */
type TaskReader = (tool: string, args: Args) => readonly string[] | null;

/** The kinds of files whose tasks `src/commands/tasks` reads. */
export type TaskFormat = 'turbo' | 'nx' | 'poe' | 'task' | 'tox' | 'composer';

interface TaskTool {
  readonly tasksIn: TaskReader;
  readonly format?: TaskFormat;
  /** It knows goals such as `test` and `install`. Otherwise, only a task's name tells its class. */
  readonly isBuildTool?: boolean;
  /** It counts as a build of machine code, unless all its tasks are checks. */
  readonly makesMachineCode?: boolean;
  /** Its first operand is never a path. */
  readonly takesSubcommand?: boolean;
  /** A task's name without its project or plugin. */
  readonly plainName?: (task: string) => string;
}

const JOBS_OPTION = /^(?:-[A-Za-z]*[jl]|--jobs|--load-average)$/;
const ASSIGNMENT_OR_NUMBER = /^[\w.]+[+:?]?=|^[\d.]+$/;

/** The operands, without assignments such as `CC=gcc` and the number in `-j $(nproc)`. */
function allOperands(tool: string, args: Args): readonly string[] {
  const isCount = ({ dynamic }: CommandArg, at: number): boolean =>
    dynamic && JOBS_OPTION.test(args[at - 1]?.text ?? '');
  const counts = new Set(args.filter(isCount).map(({ text }) => text));
  return operandsOf(tool, args).operands.filter(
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

const firstOperand: TaskReader = (tool, args) => allOperands(tool, args).slice(0, 1);

/** For a tool that has many other subcommands. */
const firstIfCheckOrBuild: TaskReader = (tool, args) => {
  const first = allOperands(tool, args).find((word) => word !== 'clean') ?? '';
  return saysCheckOrBuild(first) ? [first] : null;
};

/** For a tool that runs a task only after one of these subcommands. */
const taskAfter =
  (...subcommands: readonly string[]): TaskReader =>
  (tool, args) => {
    const [first = '', ...rest] = allOperands(tool, args);
    return subcommands.includes(first) ? rest.slice(0, 1) : null;
  };

const tasksAfterRun: TaskReader = (tool, args) => {
  const rest = args.filter(({ text }) => text !== 'run');
  return allOperands(tool, args)[0] === 'run' ? tasksAmongArguments(tool, rest) : null;
};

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
  const paths = taskAfter('run')(tool, args);
  return paths?.map((path) => path.slice(path.indexOf(':') + 1)) ?? firstOperand(tool, args);
};

/** One word may hold several commands, each with versions before it: `clean; +core/publish`. */
const sbtTasks: TaskReader = (tool, args) =>
  allOperands(tool, args)
    .flatMap((line) => line.split(';'))
    .flatMap((command) => /^\s*(?:\+\+\S+\s+)?\+?\s*(\S+)/.exec(command)?.[1] ?? []);

/** `org.apache.maven.plugins:maven-deploy-plugin:3.1:deploy-file@here` is `deploy:deploy-file`. */
function mavenGoal(goal: string): string {
  const coordinates = goal.replace(/@.*/, '').split(':');
  if (coordinates.length <= 2) return coordinates.join(':');

  const [, artefact = ''] = coordinates;
  const plugin = artefact.replace(/^maven-(?=.*-plugin$)|(?:-maven)?-plugin$/g, '');
  return `${plugin}:${coordinates.at(-1) ?? ''}`;
}

const lastPart = (path: string): string => path.replace(/^.*[:/.]/, '');

/** Bound tasks that Gradle also takes in a short form, such as `iD` for installDebug. */
const ABBREVIATED_TASKS =
  wordsIn(`bootRun bootTestRun bootBuildImage quarkusDev installDebug installRelease
  uninstallAll connectedCheck connectedAndroidTest connectedDebugAndroidTest publishToMavenLocal publishPlugins
  publishToMavenCentral publishAllPublicationsToMavenRepository publishAndReleaseToMavenCentral jibDockerBuild`);

const camelWords = (task: string): readonly string[] => task.split(/(?=[A-Z])/);

function gradleTask(path: string): string {
  const typed = camelWords(lastPart(path));
  const isMeant = (words: readonly string[]): boolean =>
    words.length === typed.length && typed.every((start, at) => words[at]?.startsWith(start));
  return ABBREVIATED_TASKS.find((task) => isMeant(camelWords(task))) ?? lastPart(path);
}

const BUILD_TOOL = { tasksIn: allOperands, isBuildTool: true };
const NATIVE = { ...BUILD_TOOL, makesMachineCode: true };

export const TASK_TOOLS = byNames<TaskTool>({
  make: { ...NATIVE, tasksIn: (tool, args) => allOperands(tool, args.flatMap(splitMakeOption)) },
  'ninja samu scons waf': NATIVE,
  'b2 bjam': {
    ...NATIVE,
    tasksIn: (tool, args) =>
      allOperands(tool, args).filter((word) => word !== 'debug' && word !== 'release'),
  },
  'bazel bazelisk buck buck2 xmake': { ...NATIVE, tasksIn: firstOperand, takesSubcommand: true },
  'meson xcodebuild': { ...NATIVE, tasksIn: firstIfCheckOrBuild, takesSubcommand: true },
  cmake: { ...NATIVE, tasksIn: targetsAfter('--build') },
  pio: { ...BUILD_TOOL, tasksIn: targetsAfter('run') },
  west: { ...BUILD_TOOL, tasksIn: targetsAfter('build') },
  'ant idf.py': BUILD_TOOL,
  gradle: { ...BUILD_TOOL, plainName: gradleTask },
  mvn: { ...BUILD_TOOL, plainName: mavenGoal },
  sbt: { ...BUILD_TOOL, tasksIn: sbtTasks, plainName: lastPart },
  mill: {
    ...BUILD_TOOL,
    tasksIn: (tool, args) =>
      allOperands(tool, args).filter((_, at, all) => at === 0 || all[at - 1] === '+'),
    plainName: lastPart,
  },
  pants: { ...BUILD_TOOL, tasksIn: firstOperand },

  just: { tasksIn: tasksAmongArguments, makesMachineCode: true },
  task: { tasksIn: tasksAmongArguments, makesMachineCode: true, format: 'task' },
  'mage lage': { tasksIn: tasksAmongArguments },
  // Their tasks have dots, as in `docs.publish`.
  'invoke inv': { tasksIn: (tool, args) => tasksAmongArguments(tool, args, /\//) },
  rake: { tasksIn: allOperands },
  poe: { tasksIn: firstOperand, format: 'poe' },
  'earthly rush wireit': { tasksIn: firstOperand },
  tox: { tasksIn: sessions, format: 'tox' },
  nox: { tasksIn: sessions },
  turbo: {
    tasksIn: (tool, args) => tasksAfterRun(tool, args) ?? tasksAmongArguments(tool, args),
    format: 'turbo',
  },
  nx: { tasksIn: nxTasks, format: 'nx' },
  lerna: { tasksIn: tasksAfterRun, format: 'nx' },
  moon: { tasksIn: tasksAfterRun },
  mise: { tasksIn: taskAfter('run', 'r') },
  composer: {
    tasksIn: (tool, args) =>
      taskAfter('run', 'run-script')(tool, args) ?? firstIfCheckOrBuild(tool, args),
    format: 'composer',
  },
  deno: { tasksIn: taskAfter('task') },
  cargo: { tasksIn: taskAfter('make', 'xtask') },
});

export const taskToolsThat = (fits: (tool: TaskTool) => boolean): string[] =>
  [...TASK_TOOLS].flatMap(([name, tool]) => (fits(tool) ? name : []));

/** The tasks of a call whose classes only their names tell. */
export function namedTasksOf(tool: string, args: Args): readonly string[] {
  const entry = TASK_TOOLS.get(tool);
  return entry?.isBuildTool === true ? [] : (entry?.tasksIn(tool, args) ?? []);
}

export const plainNameOf = (tool: string, task: string): string =>
  TASK_TOOLS.get(tool)?.plainName?.(task) ?? task;

/**
 * What class patterns are held against, each in all its spellings: the whole command, and each of
 * its tasks. So `make all install` counts as `make install`, but `mise run x` not as `mise x`.
 */
export function goalsOf(tool: string, args: Args): readonly (readonly Operands[])[] {
  const command = operandsOf(tool, args);
  const entry = TASK_TOOLS.get(tool);
  const tasks = entry?.tasksIn(tool, args) ?? [];
  if (tasks.length === 0) return [[command]];

  // What looks like the argument of a task may be another task.
  const words = allOperands(tool, args);
  const possibleTasks = words[0] === tasks[0] ? words : [];
  const ofTasks = [...new Set(entry?.isBuildTool === true ? tasks : possibleTasks)].map((task) =>
    [task, plainNameOf(tool, task)].map((name) => ({ ...command, operands: [name] })),
  );
  return [[command], ...ofTasks];
}
