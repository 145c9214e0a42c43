import { CONTAINER_CLIENTS } from './environment/server-tools.ts';
import { canonicalName, operandsOf } from '../../settings/rules/command-pattern.ts';
import type { Invocation } from './command-walk.ts';
import { defaultClassTexts } from './default-class-patterns.ts';
import { scriptCallOf } from './package-runner.ts';
import { wordSet } from './word-lists.ts';

/**
 * What a command is run for, which decides whether it may run on a node whose build products can't
 * be brought back. A `check` is run to pass or fail, so it may. A `build` is run for its machine
 * code, so it may not. `other`: unknown.
 */
export type Purpose = 'check' | 'build' | 'other';

/**
 * These tools make machine code, or the state of a build tool, whatever their operands are called.
 */
const COMPILERS =
  wordSet(`gcc g++ cc c++ clang clang++ ld lld gold mold as nasm yasm ar icc icx nvcc hipcc rustc swiftc ghc
  ocamlopt fpc gfortran gnatmake dmd ldc2 valac nim cythonize nuitka pyinstaller mypyc cmake cpack configure qmake gn
  node-gyp cmake-js napi prebuildify maturin`);
/** These tools count as a build, unless all the goals that they are given are checks. */
const GOAL_BUILDERS = new Set(['make', 'ninja', 'samu', 'scons', 'waf', 'b2', 'just', 'task']);
/** These tools count as a build, unless their subcommand is a check. */
const BUILDERS = new Set(['meson', 'bazel', 'bazelisk', 'buck', 'buck2', 'xmake', 'xcodebuild']);
/** These tools count as a build if their subcommand is one of BUILDING. */
const TOOLCHAINS = new Set([
  'cargo',
  'cross',
  'go',
  'swift',
  'zig',
  'stack',
  'cabal',
  'dune',
  'dotnet',
  'crystal',
  'odin',
  'tauri',
]);
const BUILDING = new Set([
  'build',
  'b',
  'rustc',
  'zigbuild',
  'clean',
  'build-exe',
  'build-lib',
  'cc',
  'c++',
  'v2-build',
  'publish',
]);
const BUILD_SCRIPT = /^(?:build|compile|make|bootstrap|autogen)(?:$|[-_.])/;

const CHECK_NAME =
  /(?:^|[-_:./])(?:tests?|checks?|lint|typecheck|spec|unit|integration|e2e|verify|validate|coverage|cov|clippy|vet|nextest|runtest|analyze)(?:$|[-_:./A-Z])/;
const BUILD_NAME = /(?:^|[-_:.])(?:build|compile)(?:$|[-_:.])/;
const isCheckName = (name: string): boolean => CHECK_NAME.test(name) && !BUILD_NAME.test(name);
/** Arguments of make that are not goals: `CC=gcc`, and the number in `-j 4`. */
const NO_GOAL = /=|^\d+$/;

/**
 * `scripts` names the package scripts that the call is part of.
 * @param pattern the built-in one that fits, if any
 */
export function purposeOf(
  { name, args, argv, scripts }: Invocation,
  pattern: string | null,
): Purpose {
  const tool = canonicalName(name);
  const script = scriptCallOf(tool, args);
  if ([...scripts, script?.name ?? ''].some(isCheckName)) return 'check';
  if (COMPILERS.has(tool)) return 'build';
  const { operands, options } = operandsOf(tool, args);
  if (GOAL_BUILDERS.has(tool)) {
    const goals = operands.filter((word) => !NO_GOAL.test(word) && word !== 'clean');
    return goals.length > 0 && goals.every(isCheckName) ? 'check' : 'build';
  }
  const [first = ''] = operands;
  if (TOOLCHAINS.has(tool) && BUILDING.has(first))
    return tool === 'zig' && operands[1] === 'test' ? 'check' : 'build';
  const isFile = argv[0]?.text.includes('/') === true;
  const isCheck =
    (pattern !== null && defaultClassTexts.checks.includes(`\n${pattern}\n`)) ||
    options.has('--noEmit') ||
    (tool === 'cargo' && (first === 't' || first === 'c')) ||
    (isFile && isCheckName(name)) ||
    (takesTasks(tool) &&
      operands.some((word, at) => isCheckName(word) && (at === 0 || operands[at - 1] === 'clean')));
  if (isCheck) return 'check';
  return BUILDERS.has(tool) || (isFile && BUILD_SCRIPT.test(name)) ? 'build' : 'other';
}

/**
 * Tools whose first operand is a subcommand, a task or a script, unlike `tar` or `gzip`, where it
 * is only data.
 */
const TASK_TAKERS =
  wordSet(`node python ruby perl php deno bun tsx mvn gradle ant sbt mill lein mix rake flutter dart
  hatch rye rails turbo nx rush composer manage.py`);
const takesTasks = (tool: string): boolean =>
  TASK_TAKERS.has(tool) || TOOLCHAINS.has(tool) || BUILDERS.has(tool);

function taskWordOf(tool: string, args: Invocation['args']): string | undefined {
  const { operands } = operandsOf(tool, args);
  if (CONTAINER_TOOLS.has(tool))
    return operands.slice(0, 2).find((word) => MAKES_IMAGES.has(word) && word !== 'buildx');
  if (TOOLCHAINS.has(tool) || BUILDERS.has(tool)) return operands[0];
  return scriptCallOf(tool, args)?.name;
}

/**
 * The arguments that may be paths. In `cargo build` or `npm run build`, `build` is a task and not a
 * path.
 */
export function wordsWithoutTask({ name, args, argv }: Invocation): string[] {
  const task = taskWordOf(canonicalName(name), args);
  const at = argv.findIndex(({ text }) => text === task);
  return argv.flatMap(({ text }, index) => (index === at ? [] : [text]));
}

/**
 * A line is a build if any of its commands is, and a check if all are. The caller leaves out light
 * commands.
 */
export function purposeOfAll(parts: readonly Purpose[]): Purpose {
  if (parts.includes('build')) return 'build';
  return parts.length > 0 && parts.every((part) => part === 'check') ? 'check' : 'other';
}

const CONTAINER_TOOLS = new Set([...CONTAINER_CLIENTS, 'buildah']);
const MAKES_IMAGES = new Set([
  'build',
  'buildx',
  'bud',
  'bake',
  'pull',
  'load',
  'import',
  'commit',
  'tag',
  'up',
]);

export const isContainerTool = ({ name }: Invocation): boolean =>
  CONTAINER_TOOLS.has(canonicalName(name));

/** Whether a container command leaves images on its machine, which later commands will look for. */
export function makesImages({ name, args }: Invocation): boolean {
  const { operands } = operandsOf(name, args);
  // What follows `run` and `exec` is the command of a container.
  const end = operands.findIndex((word) => word === 'run' || word === 'exec');
  return operands.slice(0, end < 0 ? undefined : end).some((word) => MAKES_IMAGES.has(word));
}
