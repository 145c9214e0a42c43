// Decides how make, ninja, CMake, Meson and ccache start in a split run.
//
// A build tree must note nothing of meshwork, so CMake and Meson configure without any catcher in
// the PATH. Meson and configure note a compiler's name, by which it is caught later. CMake notes
// its path, so a new tree gets `env` as its launcher: that changes nothing without meshwork, and is
// found in the PATH. A tree that exists is never changed, since ninja would build all of it anew.
import { existsSync } from 'node:fs';
import { basename, delimiter, resolve } from 'node:path';
import { setsJobCount } from '../../../commands/rules/parallel-builds.ts';
import { presetWithParents, treeOfPreset } from '../../../commands/tools/cmake-presets.ts';
import { textIfReadable } from '../../../platform/files/if-there.ts';
import { foldersOf } from '../../variables.ts';
import { LAUNCHER, withoutCatchers } from '../../catching.ts';
import type { BuildCatchers } from '../catching/build-catchers.ts';
import {
  CMAKE_CACHE,
  CMAKE_LAUNCHERS,
  isCmakeTree,
  textOf,
  treeOf,
  valuesOf,
} from './build-trees.ts';
import { cmakeRemedy, makeRemedy, mesonRemedy } from './path-remedies.ts';
import { mayHaveOwnLauncher } from './project-launchers.ts';
import { type Builder, builderOfCmake, builderOfNinja } from './builders.ts';
import type { ProgramCall, StartChanges } from '../catching/caught-programs.ts';

const NINJA_BUILDS_NOTHING = /^(?:-t|--version$|-n$)/;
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
      return { env: MESON_BUILDS.includes(call.args[0] ?? '') ? {} : pathWithoutCatchers(call) };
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

const pathWithoutCatchers = ({ env }: ProgramCall): StartChanges['env'] => ({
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

const runsCmakeScript = ({ args }: ProgramCall): boolean => args.includes('-P');

function planCmake(call: ProgramCall, context: ToolContext): ToolPlan {
  const [mode] = call.args;
  // `cmake -E env` and its like run other programs, which are caught in their turn.
  if (mode === '-E') return { env: {} };
  if (mode === '--workflow' || runsCmakeScript(call))
    return { env: withOnlyLauncher(call, context.catchers) };
  return mode === '--build' ? planCmakeBuild(call, context) : planConfiguring(call, context);
}

function planCmakeBuild(call: ProgramCall, { catchers, commandFolder }: ToolContext): ToolPlan {
  const plan = { env: withOnlyLauncher(call, catchers), builds: 'parallel' } as const;
  const { tree, presetMaySetJobs } = cmakeBuildOf(call);
  if (tree === null) return plan;

  const remedy = cmakeRemedy(tree, commandFolder);
  if (remedy !== null) return { ...plan, remedy };

  const hasChosenJobs =
    presetMaySetJobs || hasJobCount(call) || call.env.CMAKE_BUILD_PARALLEL_LEVEL !== '';
  if (hasChosenJobs) return plan;
  return { ...plan, builder: builderOfCmake(call, tree, textOf(tree, CMAKE_CACHE)) };
}

/** The tree of `cmake --build` if it can be told, and whether a preset may set the jobs. */
function cmakeBuildOf({ args, cwd }: ProgramCall): {
  tree: string | null;
  presetMaySetJobs: boolean;
} {
  const [name] = valuesOf(args, '--preset');
  if (name === undefined) return { tree: resolve(cwd, args[1] ?? ''), presetMaySetJobs: false };
  const presets = presetWithParents('buildPresets', name, cwd, textIfReadable) ?? [];
  const [configurePresetName = ''] = presets.flatMap(
    ({ configurePreset }) => configurePreset ?? [],
  );
  const presetMaySetJobs = presets.some(
    (preset) => (preset.jobs ?? preset.nativeToolOptions) !== undefined,
  );
  return { tree: treeOfPreset(configurePresetName, cwd, textIfReadable), presetMaySetJobs };
}

function planConfiguring(call: ProgramCall, { canSpread }: ToolContext): ToolPlan {
  const getsLauncher = canSpread && configuresNewTree(call) && !mayHaveOwnLauncher(call);
  if (!getsLauncher) return { env: pathWithoutCatchers(call) };
  const launchers = CMAKE_LAUNCHERS.map((name) => [name, call.env[name] || LAUNCHER]);
  return { env: { ...pathWithoutCatchers(call), ...Object.fromEntries(launchers) } };
}

/** Without -B or a preset, the tree is the current folder or one that an argument names. */
function configuresNewTree({ args, cwd }: ProgramCall): boolean {
  const isNew = (tree: string | null): boolean =>
    tree !== null && !tree.endsWith(CMAKE_CACHE) && !existsSync(resolve(cwd, tree, CMAKE_CACHE));
  const namedTrees = valuesOf(args, '-B');
  if (namedTrees.length > 0) return namedTrees.every(isNew);
  const [preset] = valuesOf(args, '--preset');
  if (preset === undefined) return ['.', ...args].every(isNew);
  return isNew(treeOfPreset(preset, resolve(cwd, ...valuesOf(args, '-S')), textIfReadable));
}

function planNinja(call: ProgramCall, { catchers, commandFolder }: ToolContext): ToolPlan {
  if (call.args.some((word) => NINJA_BUILDS_NOTHING.test(word)))
    return { env: pathWithoutCatchers(call) };

  const tree = treeOf(call);
  const isOfCmake = isCmakeTree(tree);
  const env = withLauncher(call, catchers, isOfCmake ? [] : catchers.toolchains, [catchers.tools]);
  const remedy = isOfCmake ? cmakeRemedy(tree, commandFolder) : mesonRemedy(tree, commandFolder);

  const mayGetJobs = remedy === null && !hasJobCount(call);
  const catchesByName = !isOfCmake;
  const builder = mayGetJobs ? builderOfNinja(call, catchesByName) : null;
  return { env, builds: 'parallel', remedy, builder };
}

function planMake(call: ProgramCall, { catchers, commandFolder }: ToolContext): ToolPlan {
  const tree = treeOf(call);
  const builds = hasJobCount(call) ? 'parallel' : 'serial';
  if (isCmakeTree(tree))
    return {
      env: withOnlyLauncher(call, catchers),
      builds,
      remedy: cmakeRemedy(tree, commandFolder),
    };

  const env = withLauncher(call, catchers, catchers.toolchains, []);
  return { env, builds, remedy: makeRemedy(call, tree) };
}
