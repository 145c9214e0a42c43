// Tells what a command is run for. That decides whether it may run on a node whose build products
// can't be brought back.
import { byNames, wordSet } from '../../util/index.ts';
import {
  type Maker,
  type Subcommands,
  USUAL_SUBCOMMANDS,
} from '../../toolchains/forms/toolchain.ts';
import { programsThat, rowsFromToolchains } from '../../toolchains/tables/collect.ts';
import { TYPESCRIPT_COMPILERS } from '../../toolchains/typescript.ts';
import { operandsOf } from './operands.ts';
import { type ClassLists, isListedAmong } from './classes/class-lists.ts';
import { CONTAINER_TOOLS, MAKES_IMAGES } from './classes/containers.ts';
import { workIn, type WorkingCommand } from './classes/invocation-class.ts';
import { FILE_RUNNERS, fileRunBy } from './classes/named-work.ts';
import { saysBuild, saysCheck, saysLint } from './classes/names.ts';
import { TASK_TOOLS, UNREAD_VALUES } from './classes/task-tools.ts';
import { tasksOf } from './classes/tasks.ts';
import { type Invocation, isCalledByPath } from './shell/command-walk.ts';
import { ANY_MANAGER, scriptCallOf } from './shell/package-scripts.ts';

export type Purpose =
  /** It is run to pass or fail, so its products don't matter. */
  | 'check'
  /** It is run for its machine code. */
  | 'build'
  /** Nothing is known. */
  | 'other';

/** What a line is run for. Unlike its `Purpose`, this counts products that are no machine code. */
export type Aim = 'verdict' | 'products' | 'unknown';

/** What a second run of a line would do. */
export type Rerun =
  /** Each of its commands is known to be a check or a build, or is light and does no damage. */
  | 'harmless'
  /** The same, if its tasks turn out to be checks or builds once their makefiles are read. */
  | 'up to its tasks'
  | 'may harm';

/** The rules of tries and verdicts treat a line by these. What is absent is not known. */
export interface LineNature {
  readonly aim?: Aim;
  readonly rerun?: Rerun;
}

/** A command that `tests` compiles nothing, and may start the programs that it finds. */
export type ProgramUse = 'compiles' | 'tests';

/**
 * What a command does about programs. `by-products`: it links them only on its way, as `cargo test`
 * and `go run` do. `for tests`: it builds them itself before it tests, also if it has nothing to do.
 */
export type ProgramMaking = 'by-products' | 'for tests' | 'unknown';

const MAKERS = byNames<Maker>({
  'nasm yasm icc icx nvcc hipcc ghc ocamlopt fpc gfortran gnatmake dmd ldc2 valac nim': 'compiler',
  'cythonize nuitka pyinstaller mypyc qmake gn node-gyp cmake-js napi prebuildify maturin':
    'build system',
  'stack cabal dune crystal odin tauri': USUAL_SUBCOMMANDS,
  ...rowsFromToolchains(({ machineCode }) => machineCode?.madeBy),
});
/**
 * These tools make machine code, or the state of a build tool, whatever their operands are called.
 */
export const COMPILERS: ReadonlySet<string> = new Set(
  [...MAKERS].flatMap(([name, maker]) => (typeof maker === 'string' ? name : [])),
);

const hasSubcommands = (tool: string): boolean => typeof MAKERS.get(tool) === 'object';

/** Whether a program such as `go` has this subcommand among those of one kind. */
export function isSubcommandTo(kind: keyof Subcommands, tool: string, subcommand = ''): boolean {
  const maker = MAKERS.get(tool);
  return typeof maker === 'object' && maker[kind]?.match(/\S+/g)?.includes(subcommand) === true;
}

const BUILD_SCRIPT = /^(?:build|compile|make|bootstrap|autogen)(?:$|[-_.])/;

/** A task may have the name of the checker that it runs, as in `make mypy`. */
const isCheckTask = (task: string): boolean => saysCheck(task) || isListedAmong('checks', task);

/** A line is a build if any of its commands is, and a check if all are. Light ones don't count. */
export function purposeOfAll(
  working: readonly WorkingCommand[],
  writesNothing?: (call: Invocation) => boolean,
): Purpose {
  const purposes = working
    .filter((one) => one.class !== 'light')
    .flatMap((one) => (writesNothing?.(one.invocation) ? 'check' : (purposeOf(one) ?? [])));
  if (purposes.includes('build')) return 'build';
  return purposes.length > 0 && purposes.every((one) => one === 'check') ? 'check' : 'other';
}

/** These are given for what a program prints, like a check, and not for the program. */
const RUNNING_TASKS = wordSet('run bench benchmark');

/** As `make && ctest` and `make all test` do. `make run` counts, too. */
export function endsInCheck(invocations: readonly Invocation[], lists: ClassLists): boolean {
  const last = workIn(invocations, lists).at(-1);
  if (last === undefined) return false;
  const task = tasksOf(last.invocation)?.at(-1) ?? '';
  return purposeOf(last) === 'check' || isCheckTask(task) || RUNNING_TASKS.has(task);
}

interface Line {
  readonly purpose: Purpose;
  readonly invocations: readonly Invocation[];
}

const runsBuildScript = ({ invocations }: Pick<Line, 'invocations'>): boolean =>
  invocations.some((one) => [...one.scripts, fileRunBy(one) ?? ''].some(saysBuild));

/** Whether a line is a check that runs no script such as `build` on the way. */
export const onlyChecks = (line: Line): boolean =>
  line.purpose === 'check' && !runsBuildScript(line);

export function aimOf(line: Line): Aim {
  if (line.purpose === 'check') return 'verdict';
  return line.purpose === 'build' || runsBuildScript(line) ? 'products' : 'unknown';
}

const USES_FRONT_END = new RegExp(
  String.raw`\.env|dotenv|direnv|env-cmd|np[mx]|\b(?:${ANY_MANAGER}|vite)\b`,
);

/**
 * By their words, `make ci` and `tsc -b` count as builds. Yet a command makes no bundle if all its
 * work is done by checks and by `tsc`. A task or script that is named as a build is taken at its word.
 * @param calls those of the command, with all that its makefiles and scripts run
 */
export function mayMakeBundle(
  calls: readonly { readonly invocation: Invocation; readonly isReadWhole?: boolean }[],
  lists: ClassLists,
  buildRs: string,
): boolean {
  const invocations = calls.map(({ invocation }) => invocation);
  const words = invocations.flatMap(({ argv }) => argv.map(({ text }) => text));
  const onlyCompiles = workIn(invocations, lists).every(onlyCompilesSources);
  if (onlyCompiles && !USES_FRONT_END.test([buildRs, ...words].join())) return false;

  const hasBuildTask = invocations.some((one) => tasksOf(one)?.some(saysBuild) === true);
  if (hasBuildTask || runsBuildScript({ invocations })) return true;

  const unread = invocations.filter((_, at) => calls[at]?.isReadWhole !== true);
  const work = workIn(unread, lists).filter((one) => one.invocation.name !== UNREAD_VALUES);
  const makesNone = (one: WorkingCommand): boolean =>
    TYPESCRIPT_COMPILERS.includes(one.invocation.name) || (purposeOf(one) ?? 'check') === 'check';
  return work.length === 0 || !work.every(makesNone);
}

/** A back end's compiler does not read the variables of the front end beside it. */
function onlyCompilesSources({ invocation: { program, args } }: WorkingCommand): boolean {
  if (MAKERS.get(program) === 'compiler') return true;
  const [subcommand] = operandsOf(program, args).operands;
  return isSubcommandTo('onlyCompile', program, subcommand);
}

/** Their builds run the tests, too. */
export const JAVA_BUILD_TOOLS = new Set(programsThat(({ needs }) => needs === 'java'));
const GOAL_WITHOUT_TESTS =
  /^(?:clean|(?:test-)?compile\w*|classes|testClasses|assemble|jar|bootJar)$/;
const GOAL_OF_LINTER = /^(?:spotless|checkstyle|ktlint|detekt)/;
const GOALS_AFTER_TESTS = wordSet('package install build');
const SKIPS_TESTS = / (?:-D(?:skipTests|maven\.test\.skip)(?:=true)?|-x test)(?: |$)/;

/** Whether all the work is done by goals of Maven or Gradle that are known to run no tests. */
export function buildsJavaWithoutTests(
  invocations: readonly Invocation[],
  lists: ClassLists,
): boolean {
  const work = workIn(invocations, lists);
  return work.length > 0 && work.every(({ invocation }) => hasNoTestGoal(invocation));
}

function hasNoTestGoal(invocation: Invocation): boolean {
  const tasks = tasksOf(invocation) ?? [];
  if (!JAVA_BUILD_TOOLS.has(invocation.program) || tasks.length === 0) return false;

  // Gradle puts a project before the colon. Maven puts a plugin there, as in `flyway:clean`.
  const goals =
    invocation.program === 'gradle' ? tasks.map((task) => task.replace(/.*:/, '')) : tasks;
  const skipsTests = SKIPS_TESTS.test(invocation.argv.map(({ text }) => text).join(' '));
  return goals
    .filter((goal) => !GOAL_OF_LINTER.test(goal))
    .every((goal) => GOAL_WITHOUT_TESTS.test(goal) || (skipsTests && GOALS_AFTER_TESTS.has(goal)));
}

/** Whether a program builds what it needs before it does anything else, as `cargo run` does. */
export const isToolchain = ({ program }: Invocation): boolean => hasSubcommands(program);

/** Of a check that links no program: whether it only reads sources, as `cargo clippy` does. */
export const isLinter = ({ invocation, pattern }: WorkingCommand): boolean =>
  isToolchain(invocation) ||
  TYPESCRIPT_COMPILERS.includes(invocation.name) ||
  (pattern !== null && isListedAmong('linters', pattern));

/** Whether all the work of a line is done by tasks and scripts with names such as `lint`. */
export function isNamedAsLinter(line: Line, lists: ClassLists): boolean {
  return workIn(line.invocations, lists).every(({ invocation }) => {
    const { program, args, scripts } = invocation;
    const called = scriptCallOf(program, args)?.name ?? fileRunBy(invocation) ?? [];
    const names = scripts.length > 0 ? scripts : [tasksOf(invocation) ?? called].flat();
    return names.length > 0 && names.every(saysLint);
  });
}

/** Null for the call of a package script whose commands decide. */
function purposeOf(command: WorkingCommand): Purpose | null {
  const { name, program, args, scripts, onlyRunsOthers } = command.invocation;

  const calledScript = scriptCallOf(program, args)?.name ?? '';
  if ([...scripts, calledScript].some(saysCheck)) return 'check';
  if (calledScript !== '' && onlyRunsOthers) return null;
  if (COMPILERS.has(program)) return 'build';

  const { operands } = operandsOf(program, args);
  const goals = (tasksOf(command.invocation) ?? []).filter((task) => task !== 'clean');
  if (goals.length > 0 && goals.every(isCheckTask)) return 'check';
  if (TASK_TOOLS.get(program)?.makesMachineCode === true) return 'build';
  if (isSubcommandTo('build', program, operands[0]))
    return program === 'zig' && operands[1] === 'test' ? 'check' : 'build';

  if (looksLikeCheck(command)) return 'check';
  const isBuildScript = isCalledByPath(command.invocation) && BUILD_SCRIPT.test(name);
  return isBuildScript ? 'build' : 'other';
}

function looksLikeCheck({ invocation, pattern }: WorkingCommand): boolean {
  if (pattern !== null && isCheckTask(pattern)) return true;
  if (saysCheck(fileRunBy(invocation) ?? '')) return true;

  const { program, args } = invocation;
  const { operands, options } = operandsOf(program, args);
  if (options.has('--noEmit')) return true;
  if (isSubcommandTo('check', program, operands[0])) return true;

  // For other programs, such as `gzip`, the first operand is only data.
  return (FILE_RUNNERS.has(program) || hasSubcommands(program)) && saysCheck(operands[0] ?? '');
}

function taskWordOf(tool: string, args: Invocation['args']): string | undefined {
  const { operands } = operandsOf(tool, args);
  if (CONTAINER_TOOLS.has(tool))
    return operands.slice(0, 2).find((word) => MAKES_IMAGES.has(word) && word !== 'buildx');
  if (hasSubcommands(tool) || TASK_TOOLS.get(tool)?.takesSubcommand === true) return operands[0];
  return scriptCallOf(tool, args)?.name;
}

/**
 * The arguments that may be paths. In `cargo build` or `npm run build`, `build` is a task and not a
 * path.
 */
export function wordsWithoutTask({ program, args, argv }: Invocation): string[] {
  const task = taskWordOf(program, args);
  const at = argv.findIndex(({ text }) => text === task);
  return argv.flatMap(({ text }, index) => (index === at ? [] : [text]));
}
