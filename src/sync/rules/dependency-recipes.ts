import type { DependencyRecipe } from '../../toolchains/forms/dependency-recipe.ts';
import { fromToolchains } from '../../toolchains/tables/collect.ts';
import { inOrderOf, RECIPE_ORDER } from '../../toolchains/tables/orders.ts';
import { nameOf } from '../../protocol/sync/tree-path.ts';
import type { PrepareStep } from '../../protocol/sync/tree-session.ts';
import { OTHER_CACHE_PATTERNS, SELF_CHECKING_PATTERNS } from './tool-caches.ts';

/** Where several recipes fit a folder, their order matters: see `recipeAmong` and `recipeOf`. */
export const RECIPES: readonly DependencyRecipe[] = inOrderOf(
  RECIPE_ORDER,
  fromToolchains(({ dependencies }) => dependencies),
  ({ tool }) => tool,
);

const INPUTS = new Set(RECIPES.flatMap(({ inputs }) => inputs));
const INPUT_PATTERNS = [...INPUTS].filter((input) => input instanceof RegExp);
const KNOWN_BY_NAME = RECIPES.filter(({ onlyBesideLock }) => !onlyBesideLock);
const FOLDER_NAMES = new Set(KNOWN_BY_NAME.flatMap(({ makes }) => makes.map(nameOf)));

/** Whether a file that is sent decides how dependencies are made. */
export function isDependencyFile(path: string): boolean {
  const name = nameOf(path);
  return INPUTS.has(name) || INPUT_PATTERNS.some((pattern) => pattern.test(name));
}

/**
 * Whether an ignored folder holds dependencies or a build, by its name alone (see also
 * `identifyingLockfiles`).
 */
export function isDependencyFolder(path: string): boolean {
  // A quick test first, because this is asked for very many paths.
  return (
    FOLDER_NAMES.has(nameOf(path)) &&
    KNOWN_BY_NAME.some((recipe) => matchedSuffix(recipe, path) !== undefined)
  );
}

/**
 * Whether a folder is the product of the project's own build, as Cargo's `target` is. No lockfile
 * makes it again.
 */
export function isBuildFolder(path: string): boolean {
  const makers = recipesFor(path);
  return makers.length > 0 && makers.every(({ run, isProduct }) => run === null && isProduct);
}

/**
 * Whether nothing but an everyday name, such as `vendor`, suggests that a tool has made this
 * folder.
 * @param has says whether the project has a file
 */
export function isOnlyNamedLikeDependencies(path: string, has: (file: string) => boolean): boolean {
  const isRuledOut = (recipe: DependencyRecipe): boolean => {
    if (recipe.hasEverydayName !== true) return false;
    const suffix = matchedSuffix(recipe, path) ?? '';
    const parentPrefix = path.slice(0, -suffix.length);
    return !recipe.inputs.some((name) => typeof name === 'string' && has(parentPrefix + name));
  };
  const recipes = recipesFor(path);
  return recipes.length > 0 && recipes.every(isRuledOut);
}

/** The lockfiles beside which an ignored folder of this name counts as dependencies. */
export function identifyingLockfiles(path: string): readonly string[] {
  return recipesFor(path).flatMap(({ onlyBesideLock, locks }) => (onlyBesideLock ? locks : []));
}

export function isInstalledFile(path: string): boolean {
  return FOLDER_NAMES.has(nameOf(path)) && recipesFor(path).some(({ makesFiles }) => makesFiles);
}

/** The recipes that can make this path, judged by its name alone. */
export function recipesFor(path: string): readonly DependencyRecipe[] {
  return RECIPES.filter((recipe) => matchedSuffix(recipe, path) !== undefined);
}

export function matchedSuffix({ makes }: DependencyRecipe, path: string): string | undefined {
  return makes.find((suffix) => path === suffix || path.endsWith(`/${suffix}`));
}

/**
 * Finds the recipe of an install step. For a command from the project's settings, the tool that it
 * runs decides.
 */
export function recipeOf({
  tool,
  makes,
}: Pick<PrepareStep, 'tool' | 'makes'>): DependencyRecipe | undefined {
  const recipesOfTool = RECIPES.filter((recipe) => recipe.tool === tool);
  // A recipe whose result does not work at another path stands later in the table, so that it
  // decides for the whole step.
  return (
    recipesOfTool.findLast((recipe) =>
      makes.some((path) => matchedSuffix(recipe, path) !== undefined),
    ) ?? recipesOfTool[0]
  );
}

/**
 * Folders of other tools that a project without git leaves out, besides caches. `dist` and `build`
 * are sent.
 */
const OTHERS_LEFT_OUT = ['.terraform/', '.svn/', '.hg/'];
const LEFT_OUT_ANYWHERE = new Set(
  RECIPES.flatMap(({ leftOut }) => (leftOut?.startsWith('/') === false ? leftOut : [])),
);

/**
 * What a project without git ignores, and what it excludes. `!NAME/` in a `.meshworkignore`
 * overrides both.
 */
export const PLAIN_IGNORED = [...LEFT_OUT_ANYWHERE, ...OTHER_CACHE_PATTERNS, ''].join('\n');
export const PLAIN_EXCLUDES = [...SELF_CHECKING_PATTERNS, ...OTHERS_LEFT_OUT, ''].join('\n');

/**
 * The pattern of files that are not sent if they lie beside a lockfile of this name. For projects
 * without git.
 */
export function excludesBeside(name: string): string | undefined {
  const recipe = RECIPES.find(
    ({ leftOut, locks }) => leftOut?.startsWith('/') === true && locks.includes(name),
  );
  return recipe && `${recipe.leftOut}\n`;
}

/**
 * Files that mark their folder as made by a tool: a virtual environment, a cache
 * (bford.info/cachedir).
 */
export const MADE_FOLDER_MARKS: readonly string[] = ['pyvenv.cfg', 'CACHEDIR.TAG'];
