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
import { foldersOf, LAUNCHER, withoutCatchers } from '../catching.ts';
import type { BuildCatchers } from './build-catchers.ts';
import type { ProgramCall, StartChanges } from './caught-programs.ts';

const CMAKE_CACHE = 'CMakeCache.txt';
const CMAKE_LAUNCHERS = ['CMAKE_C_COMPILER_LAUNCHER', 'CMAKE_CXX_COMPILER_LAUNCHER'] as const;
const CAUGHT_LAUNCHER = new RegExp(
  String.raw`^CMAKE_C(?:XX)?_COMPILER_LAUNCHER:\w+=(?:${LAUNCHER}|(?:.*/)?ccache)$`,
  'm',
);
/** The tree's compiler is a link to ccache, or the project has looked for ccache by itself. */
const FOUND_CCACHE = /^\w+:(?:FILEPATH|STRING)=.*\/ccache(?:\/.*)?$/m;
const MESON_BUILDS: readonly string[] = ['compile', 'install', 'test'];

export interface ToolContext {
  readonly catchers: BuildCatchers;
  /** The free slots of the mesh; null if the build can't be spread. */
  readonly jobCount: number | null;
  /** The folder in which the user has typed the command. */
  readonly commandFolder: string;
}

export interface ToolPlan extends StartChanges {
  /** Set if the call builds. A `serial` one is a make without -j. */
  readonly builds?: 'serial' | 'parallel';
  /** If the build seems to call its compilers by their paths: what the user can do about that. */
  readonly remedy?: string | null;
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
  env: withLauncher(call, catchers, ['compilers', 'tools']),
});

const uncaught = ({ env }: ProgramCall): StartChanges['env'] => ({
  PATH: withoutCatchers(env)['PATH'] ?? '',
});

/** @param dropped these catchers leave the PATH, since the build may configure its tree again */
function withLauncher(
  { env }: ProgramCall,
  catchers: BuildCatchers,
  dropped: readonly (keyof BuildCatchers)[],
): StartChanges['env'] {
  const unwanted = [catchers.launcher, ...dropped.map((kind) => catchers[kind])];
  const others = foldersOf(env.PATH).filter((folder) => !unwanted.includes(folder));
  return {
    PATH: [catchers.launcher, ...others].join(delimiter),
    CCACHE_PREFIX: env.CCACHE_PREFIX || LAUNCHER,
  };
}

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
  const [mode, tree = ''] = call.args;
  // These run other programs, among which may be a build or a test runner.
  if (mode === '-E' || call.args.includes('-P')) return { env: {} };
  if (mode !== '--build') {
    const getsLauncher = context.jobCount !== null && configuresNewTree(call);
    const launchers = CMAKE_LAUNCHERS.map((name) => [name, call.env[name] || LAUNCHER]);
    return { env: { ...uncaught(call), ...(getsLauncher && Object.fromEntries(launchers)) } };
  }
  const folder = resolve(call.cwd, tree);
  const isPreset = tree.startsWith('-');
  const remedy = isPreset ? presetRemedy() : cmakeRemedy(folder, context);
  const isChosen = hasJobCount(call) || call.env.CMAKE_BUILD_PARALLEL_LEVEL !== '';
  const count = isChosen || isPreset ? null : jobCountFor(folder, remedy, context);
  const env = {
    ...withLauncher(call, context.catchers, ['compilers', 'tools']),
    ...(count !== null && { CMAKE_BUILD_PARALLEL_LEVEL: String(count) }),
  };
  return { env, builds: 'parallel', remedy };
}

/** Compilers that are not caught would all run here at once, so their build gets no more jobs. */
const jobCountFor = (tree: string, remedy: string | null, context: ToolContext): number | null =>
  remedy === null || FOUND_CCACHE.test(textOf(tree, CMAKE_CACHE)) ? context.jobCount : null;

/** Without -B, the tree is the current folder, one that an argument names, or that of a preset. */
function configuresNewTree({ args, cwd }: ProgramCall): boolean {
  const named = valuesOf(args, '-B');
  if (named.length === 0 && args.some((word) => /^--(?:preset|workflow)|CMakeCache/.test(word)))
    return false;
  const possible = named.length > 0 ? named : ['.', ...args];
  return !possible.some((folder) => existsSync(resolve(cwd, folder, CMAKE_CACHE)));
}

const launcherOptions = (names: readonly string[]): string =>
  names.map((name) => `-D${name}=${LAUNCHER}`).join(' ');

const presetRemedy = (): string =>
  `configure the preset once with \`${launcherOptions(CMAKE_LAUNCHERS)}\`, unless you have`;

function cmakeRemedy(tree: string, context: ToolContext): string | null {
  const cache = textOf(tree, CMAKE_CACHE);
  if (!cache.includes('CMAKE_CXX_FLAGS:') && !cache.includes('CMAKE_C_FLAGS:')) return null;
  if (CAUGHT_LAUNCHER.test(cache)) return null;
  return `run \`cmake ${launcherOptions(CMAKE_LAUNCHERS)} ${treeWord(tree, context)}\` once`;
}

function planNinja(call: ProgramCall, context: ToolContext): ToolPlan {
  if (call.args.some((word) => /^(?:-t|--version$|-n$)/.test(word))) return { env: uncaught(call) };
  const tree = treeOf(call);
  const isOfCmake = isCmakeTree(tree);
  const remedy = isOfCmake ? cmakeRemedy(tree, context) : mesonRemedy(tree, context);
  const count = hasJobCount(call) ? null : jobCountFor(tree, remedy, context);
  return {
    env: withLauncher(call, context.catchers, isOfCmake ? ['compilers', 'tools'] : ['tools']),
    firstArgs: count === null ? [] : [`-j${count}`],
    builds: 'parallel',
    remedy,
  };
}

/** Assignments of CC and CXX that put the launcher before each compiler which a path names. */
function behindLauncher(compilerOf: (variable: 'CC' | 'CXX') => string): string {
  const assignments = (['CC', 'CXX'] as const).flatMap((variable) => {
    const compiler = compilerOf(variable).trim();
    const isUncaught = isAbsolute(compiler) && !compiler.includes('/ccache');
    return isUncaught ? `${variable}=${quoteWord(`${LAUNCHER} ${compiler}`)}` : [];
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
  return {
    env: withLauncher(call, context.catchers, isOfCmake ? ['compilers', 'tools'] : []),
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
  return assignments === '' ? null : `use \`make ${assignments}\``;
}
