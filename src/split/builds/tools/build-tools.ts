// Decides how make, ninja, CMake, Meson and ccache start in a split run.
//
// A build tree must note nothing of meshwork, so CMake and Meson configure without any catcher in
// the PATH. Meson and configure note a compiler's name, by which it is caught later. CMake notes
// its path, so a new tree gets `env` as its launcher: that changes nothing without meshwork, and is
// found in the PATH. A tree that exists is never changed, since ninja would build all of it anew.
import { existsSync, readFileSync } from 'node:fs';
import { basename, delimiter, isAbsolute, join, relative, resolve } from 'node:path';
import { pathWord, quoteWord } from '../../../util/index.ts';
import { ifThere, UNREADABLE } from '../../../platform/if-there.ts';
import { setsJobCount } from '../../../commands/rules/parallel-builds.ts';
import { foldersOf, LAUNCHER, withoutCatchers } from '../../catching.ts';
import { presetWithParents, treeOfPreset } from '../../cmake-presets.ts';
import { line, shellWords } from '../../shell-lines.ts';
import type { BuildCatchers } from '../catching/build-catchers.ts';
import { type Builder, builderOfCmake, builderOfNinja } from './builders.ts';
import type { ProgramCall, StartChanges } from '../catching/caught-programs.ts';

const CMAKE_CACHE = 'CMakeCache.txt';
const CMAKE_LAUNCHERS = ['CMAKE_C_COMPILER_LAUNCHER', 'CMAKE_CXX_COMPILER_LAUNCHER'] as const;
const CAUGHT_LAUNCHER = new RegExp(
  String.raw`^CMAKE_C(?:XX)?_COMPILER_LAUNCHER:\w+=(?:${LAUNCHER}|(?:.*/)?ccache)$`,
  'm',
);
/** The tree's compiler is a link to ccache, or the project has looked for ccache by itself. */
const FOUND_CCACHE = /^\w+:(?:FILEPATH|STRING)=.*\/ccache(?:\/(?:bin\/|libexec\/)?[^/\n]+)?$/m;
const MESON_BUILDS: readonly string[] = ['compile', 'install', 'test'];

export interface ToolContext {
  readonly catchers: BuildCatchers;
  readonly canSpread: boolean;
  /** The folder in which the user has typed the command. */
  readonly commandFolder: string;
}

export interface ToolPlan extends StartChanges {
  /** Set if the call builds. A `serial` one is a make without -j. */
  readonly builds?: 'serial' | 'parallel';
  /** If the build seems to call its compilers by their paths: what the user can do about that. */
  readonly remedy?: string | null;
  /** Set if the build may get more jobs: the user has chosen no number, and its compilers are caught. */
  readonly builder?: Builder | null;
}

export function planTool(call: ProgramCall, context: ToolContext): ToolPlan {
  switch (basename(call.program)) {
    case 'cmake':
      return planCmake(call, context);
    case 'meson':
      // Meson builds by starting ninja, which is caught in its turn.
      return { env: MESON_BUILDS.includes(call.args[0] ?? '') ? {} : uncaught(call) };
    case 'ninja':
      return planNinja(call, context);
    case 'ccache':
      return planCcache(call, context.catchers);
    default:
      return planMake(call, context);
  }
}

/** ccache looks into its cache first, and starts the launcher only for what it lacks. */
export const planCcache = (call: ProgramCall, catchers: BuildCatchers): StartChanges => ({
  env: withOnlyLauncher(call, catchers),
});

const uncaught = ({ env }: ProgramCall): StartChanges['env'] => ({
  PATH: withoutCatchers(env)['PATH'] ?? '',
});

/**
 * @param compilers the catchers that replace those of compilers in the PATH. A build that may
 *   configure its tree again gets none
 * @param dropped these leave the PATH, too
 */
function withLauncher(
  { env }: ProgramCall,
  catchers: BuildCatchers,
  compilers: readonly string[],
  dropped: readonly string[],
): StartChanges['env'] {
  const replacementOf = (folder: string): string[] => {
    const at = Math.max(catchers.compilers.indexOf(folder), catchers.toolchains.indexOf(folder));
    if (at >= 0) return compilers.slice(at, at + 1);
    return [catchers.launcher, ...dropped].includes(folder) ? [] : [folder];
  };
  return {
    PATH: [catchers.launcher, ...foldersOf(env.PATH).flatMap(replacementOf)].join(delimiter),
    CCACHE_PREFIX: env.CCACHE_PREFIX || LAUNCHER,
  };
}

const withOnlyLauncher = (call: ProgramCall, catchers: BuildCatchers): StartChanges['env'] =>
  withLauncher(call, catchers, [], [catchers.tools]);

const hasJobCount = ({ args, env }: ProgramCall): boolean =>
  [...args, ...env.MAKEFLAGS.split(' ')].some(setsJobCount);

/** The values of an option that is given as `-C dir`, `-Cdir` or `--directory=dir`. */
const valuesOf = (args: readonly string[], option: string): string[] =>
  args.flatMap((word, at) => {
    if (word === option) return args[at + 1] ?? [];
    return word.startsWith(option) ? word.slice(option.length).replace(/^=/, '') : [];
  });

const treeOf = ({ cwd, args }: ProgramCall): string =>
  resolve(cwd, ...valuesOf(args, '-C'), ...valuesOf(args, '--directory'));

const textOf = (tree: string, name: string): string =>
  ifThere(() => readFileSync(join(tree, name), 'utf8'), UNREADABLE) ?? '';

const isCmakeTree = (tree: string): boolean => existsSync(join(tree, 'CMakeFiles'));

const treeWord = (tree: string, { commandFolder }: ToolContext): string =>
  pathWord(relative(commandFolder, tree) || '.');

function planCmake(call: ProgramCall, context: ToolContext): ToolPlan {
  const [mode] = call.args;
  // `cmake -E env` and its like run other programs, which are caught in their turn.
  if (mode === '-E') return { env: {} };
  const env = withOnlyLauncher(call, context.catchers);
  if (mode === '--workflow' || call.args.includes('-P')) return { env };
  if (mode !== '--build') return planConfiguring(call, context);
  const { tree, hasJobs } = cmakeBuildOf(call);
  if (tree === null) return { env, builds: 'parallel' };
  const remedy = cmakeRemedy(tree, context);
  const isChosen = hasJobs || hasJobCount(call) || call.env.CMAKE_BUILD_PARALLEL_LEVEL !== '';
  const builder =
    isChosen || remedy !== null ? null : builderOfCmake(call, tree, textOf(tree, CMAKE_CACHE));
  return { env, builds: 'parallel', remedy, builder };
}

/** The tree of `cmake --build` if it can be told, and whether a preset may set the jobs. */
function cmakeBuildOf({ args, cwd }: ProgramCall): { tree: string | null; hasJobs: boolean } {
  const [name] = valuesOf(args, '--preset');
  if (name === undefined) return { tree: resolve(cwd, args[1] ?? ''), hasJobs: false };
  const presets = presetWithParents('buildPresets', name, cwd) ?? [];
  const [configuring = ''] = presets.flatMap(({ configurePreset }) => configurePreset ?? []);
  const hasJobs = presets.some((preset) => (preset.jobs ?? preset.nativeToolOptions) !== undefined);
  return { tree: treeOfPreset(configuring, cwd), hasJobs };
}

function planConfiguring(call: ProgramCall, { canSpread }: ToolContext): ToolPlan {
  if (!canSpread || !configuresNewTree(call)) return { env: uncaught(call) };
  const launchers = CMAKE_LAUNCHERS.map((name) => [name, call.env[name] || LAUNCHER]);
  return { env: { ...uncaught(call), ...Object.fromEntries(launchers) } };
}

/** Without -B or a preset, the tree is the current folder or one that an argument names. */
function configuresNewTree({ args, cwd }: ProgramCall): boolean {
  const isNew = (tree: string | null): boolean =>
    tree !== null && !tree.endsWith(CMAKE_CACHE) && !existsSync(resolve(cwd, tree, CMAKE_CACHE));
  const named = valuesOf(args, '-B');
  if (named.length > 0) return named.every(isNew);
  const [preset] = valuesOf(args, '--preset');
  if (preset === undefined) return ['.', ...args].every(isNew);
  return isNew(treeOfPreset(preset, resolve(cwd, ...valuesOf(args, '-S'))));
}

function cmakeRemedy(tree: string, context: ToolContext): string | null {
  const cache = textOf(tree, CMAKE_CACHE);
  const hasCompiler = /^CMAKE_C(?:XX)?_FLAGS:/m.test(cache);
  if (!hasCompiler || CAUGHT_LAUNCHER.test(cache) || FOUND_CCACHE.test(cache)) return null;
  const options = CMAKE_LAUNCHERS.map((name) => `-D${name}=${LAUNCHER}`).join(' ');
  return `run \`cmake ${options} ${treeWord(tree, context)}\` once`;
}

function planNinja(call: ProgramCall, context: ToolContext): ToolPlan {
  if (call.args.some((word) => /^(?:-t|--version$|-n$)/.test(word))) return { env: uncaught(call) };
  const tree = treeOf(call);
  const isOfCmake = isCmakeTree(tree);
  const remedy = isOfCmake ? cmakeRemedy(tree, context) : mesonRemedy(tree, context);
  const { catchers } = context;
  return {
    env: withLauncher(call, catchers, isOfCmake ? [] : catchers.toolchains, [catchers.tools]),
    builds: 'parallel',
    remedy,
    builder: hasJobCount(call) || remedy !== null ? null : builderOfNinja(call, !isOfCmake),
  };
}

const isUncaughtPath = (compiler: string): boolean =>
  isAbsolute(compiler) && !compiler.includes('/ccache');

/** Assignments of CC and CXX that put the launcher before each compiler which a path names. */
function behindLauncher(compilerOf: (variable: 'CC' | 'CXX') => string): string {
  const assignments = (['CC', 'CXX'] as const).flatMap((variable) => {
    const compiler = compilerOf(variable).trim();
    return isUncaughtPath(compiler) ? `${variable}=${quoteWord(`${LAUNCHER} ${compiler}`)}` : [];
  });
  return assignments.join(' ');
}

function mesonRemedy(tree: string, context: ToolContext): string | null {
  const rules = textOf(tree, 'build.ninja');
  const commands = {
    CC: /^rule c_COMPILER\n command = (.*?) \$ARGS/m,
    CXX: /^rule cpp_COMPILER\n command = (.*?) \$ARGS/m,
  };
  const assignments = behindLauncher((variable) => commands[variable].exec(rules)?.[1] ?? '');
  if (assignments === '') return null;
  return `run \`${assignments} meson setup --wipe ${treeWord(tree, context)}\` once`;
}

function planMake(call: ProgramCall, context: ToolContext): ToolPlan {
  const tree = treeOf(call);
  const isOfCmake = isCmakeTree(tree);
  const { catchers } = context;
  return {
    env: isOfCmake
      ? withOnlyLauncher(call, catchers)
      : withLauncher(call, catchers, catchers.toolchains, []),
    builds: hasJobCount(call) ? 'parallel' : 'serial',
    remedy: isOfCmake ? cmakeRemedy(tree, context) : makeRemedy(call, tree),
  };
}

function makeRemedy({ args, env }: ProgramCall, tree: string): string | null {
  const lines = [...args, textOf(tree, 'Makefile')].join('\n');
  const assignments = behindLauncher(
    (variable) =>
      new RegExp(`^${variable}[ \t]*:?=([^#\n]*)`, 'm').exec(lines)?.[1] ?? env[variable],
  );
  if (assignments === '') return null;
  const isReplaced = (word: string): boolean =>
    isUncaughtPath(/^(?:CC|CXX)=(.*)/.exec(word)?.[1] ?? '');
  const kept = args.filter((word) => !isReplaced(word));
  return `use \`${line('make', shellWords(kept), assignments)}\``;
}
