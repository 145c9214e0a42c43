// Plans the "prepare steps": the commands, such as `npm ci`, by which an executor installs a
// project's dependencies.
import type { DependencyRecipe } from '../../toolchains/forms/dependency-recipe.ts';
import { POETRY } from '../../toolchains/poetry.ts';
import { type TypedCommands, walkCommand } from '../../commands/rules/shell/command-walk.ts';
import { toolsOf } from '../../commands/rules/tools/needed-tools.ts';
import { childPath, folderOf, nameOf } from '../../protocol/sync/tree-path.ts';
import {
  PREPARE_INPUTS_MAX,
  PREPARE_STEPS_MAX,
  type PrepareStep,
} from '../../protocol/sync/tree-session.ts';
import {
  compareTexts,
  err,
  holdsPath,
  namesOf,
  ok,
  type Result,
  textOfBytes,
} from '../../util/index.ts';
import { matchedSuffix, recipeOf, recipesFor } from './dependency-recipes.ts';

/** The dependencies of a project at its origin. Paths are bytes, relative to the root. */
export interface DependencyFacts {
  /** Ignored folders of dependencies. They exist here and are not sent. */
  readonly folders: readonly string[];
  /** Files that are sent, at least all that `isDependencyFile` accepts. */
  readonly files: readonly string[];
  /**
   * The recipe that was used here, by the lockfile's folder, as far as `markerFile` or `header` of
   * a recipe show it.
   */
  readonly used: ReadonlyMap<string, DependencyRecipe>;
  /** By folder, the hash of its `DependencyRecipe.installedListFile`, if it has one. */
  readonly listHashes: ReadonlyMap<string, string>;
}

/** `[prepare]` of .meshwork.toml, with paths as bytes. */
export interface PrepareSettings {
  /**
   * The shell lines that install the dependencies. With null the lockfiles decide; with false
   * nothing is run.
   */
  readonly run: readonly string[] | false | null;
  readonly inputs: readonly string[];
  readonly makes: readonly string[];
}

export interface PrepareRefusal {
  readonly code: 'needs_prepare';
  readonly message: string;
  /** For a virtual environment: the cause and its remedy, short enough for a notice. */
  readonly lockAdvice?: string;
}

const SHOWN_FOLDERS_MAX = 5;

/**
 * Returns the step from `[prepare] run` if that is set, and otherwise one step per install, outer
 * folders first.
 */
export function prepareSteps(
  facts: DependencyFacts,
  settings: PrepareSettings,
): Result<readonly PrepareStep[], PrepareRefusal> {
  if (settings.run === false) return ok([]);
  if (settings.run !== null) return ok([configuredStep(settings.run, facts, settings)]);
  return stepsByLockfiles(facts, settings);
}

function stepsByLockfiles(
  facts: DependencyFacts,
  settings: PrepareSettings,
): Result<readonly PrepareStep[], PrepareRefusal> {
  const namesInFolders = namesByFolder(facts.files);
  const steps = new Map<string, PrepareStep>();
  const withoutLockfile: string[] = [];

  for (const folder of [...facts.folders].sort(outerFirst)) {
    const found = stepFor(folder, namesInFolders, facts);
    if (found === null && !isProduct(folder)) withoutLockfile.push(folder);
    if (found === null) continue;

    const key = `${found.folder}\0${found.run}`;
    // The inputs from the settings come first, because the list is cut at its limit.
    const step = steps.get(key) ?? {
      ...found,
      inputs: bounded([...settings.inputs, ...found.inputs]),
    };
    // The install of the root also makes the node_modules of its packages.
    steps.set(key, { ...step, makes: bounded([...step.makes, folder]) });
  }

  if (withoutLockfile.length > 0) return refuseFoldersWithoutLock(withoutLockfile, namesInFolders);
  if (steps.size <= PREPARE_STEPS_MAX) return ok([...steps.values()]);
  const message = `${steps.size} folders have dependencies of their own; at most ${PREPARE_STEPS_MAX} are prepared. Say in .meshwork.toml what to run for all of them: [prepare] run = "COMMAND"`;
  return err({ code: 'needs_prepare', message });
}

/**
 * Leaves out the steps that the command itself begins with, such as `npm ci`. `folder` is its
 * directory.
 */
export function withoutTypedInstall(
  steps: readonly PrepareStep[],
  { invocations: [first] }: TypedCommands,
  folder: string,
): readonly PrepareStep[] {
  if (first === undefined || !first.onPath) return steps;
  const subcommand = first.args.find(({ text }) => !text.startsWith('-'))?.text ?? '';
  const isDoneByCommand = (step: PrepareStep): boolean =>
    step.folder === folder &&
    step.tool === first.name &&
    recipeOf(step)?.installs?.includes(subcommand) === true;
  return steps.filter((step) => !isDoneByCommand(step));
}

/**
 * The step that makes the environment for the `poetry.lock` in a folder that has no `.venv` here.
 * @param files as in `DependencyFacts`
 * @param moreInputs those of the settings
 */
export function poetryStepOf(
  folder: string,
  files: readonly string[],
  moreInputs: readonly string[],
): PrepareStep {
  const { tool, run, makes } = POETRY;
  const beside = (name: string): string => childPath(folder, name);
  const inputs = POETRY.inputs.map(beside).filter((path) => files.includes(path));
  return {
    folder,
    run,
    tool,
    inputs: bounded([...moreInputs, ...inputs]),
    makes: makes.map(beside),
  };
}

/** A program that a command is seen to start. `folder` is relative to the root. */
export interface ProgramCall {
  readonly program: string;
  readonly operands: readonly string[];
  readonly folder: string;
}

/** These subcommands of poetry fill its environment themselves. */
const POETRY_INSTALLS = ['install', 'sync', 'add', 'remove', 'update'];
/**
 * They need only an empty one in the tree, or they would fill that of the node's own user. A whole
 * install could fail where they succeed, as with an outdated lockfile.
 */
const EMPTY_ENVIRONMENT = { run: 'poetry run true', inputs: [] };

/**
 * The steps of `poetryStepOf` whose environment a command uses. The nearest lockfile above a call
 * counts. Other commands of the project don't need poetry on their node.
 */
export function stepsCalledFor(
  steps: readonly PrepareStep[],
  calls: readonly ProgramCall[],
): readonly PrepareStep[] {
  const innerFirst = steps.toSorted((one, other) => outerFirst(other.folder, one.folder));
  const called = new Map<string, PrepareStep>();
  for (const { program, operands, folder } of calls) {
    const servesCall = (step: PrepareStep): boolean =>
      step.tool === program && holdsPath(`/${step.folder}`, `/${folder}`);
    const step = innerFirst.find(servesCall);
    if (step === undefined || called.has(step.folder)) continue;

    const [subcommand = ''] = operands;
    if (subcommand === 'run') called.set(step.folder, step);
    if (POETRY_INSTALLS.includes(subcommand))
      called.set(step.folder, { ...step, ...EMPTY_ENVIRONMENT });
  }
  return [...called.values()];
}

type Names = ReadonlyMap<string, ReadonlySet<string>>;

function namesByFolder(files: readonly string[]): Names {
  const names = new Map<string, Set<string>>();
  for (const file of files)
    names.set(folderOf(file), (names.get(folderOf(file)) ?? new Set<string>()).add(nameOf(file)));
  return names;
}

/** Whether the folder may be missing at the executor if no lockfile shows how to make it. */
const isProduct = (folder: string): boolean =>
  recipesFor(folder).some((recipe) => recipe.isProduct);

/**
 * The step that makes a folder, by a lockfile beside it or, for a recipe `isForAllBelow`, above;
 * else null.
 */
function stepFor(
  folder: string,
  namesInFolders: Names,
  { used, listHashes }: DependencyFacts,
): PrepareStep | null {
  const makers = recipesFor(folder);
  const suffix = makers[0] && matchedSuffix(makers[0], folder);
  if (suffix === undefined) return null;

  const parent = folder.slice(0, -suffix.length - 1);
  for (let lockFolder = parent; ; lockFolder = folderOf(lockFolder)) {
    const names = namesInFolders.get(lockFolder);
    const inReach = makers
      .filter(({ isForAllBelow }) => lockFolder === parent || isForAllBelow)
      .filter((recipe) => recipe.needsMarker !== true || used.get(lockFolder) === recipe);
    const withLockfile = inReach.filter(({ locks }) =>
      locks.some((lock) => names?.has(lock) === true),
    );
    if (names !== undefined && withLockfile.length > 0) {
      const recipe = recipeAmong(withLockfile, names, used.get(lockFolder));
      if (recipe === null) return null;
      return stepOf(recipe, lockFolder, folder, [...names].sort(), listHashes.get(folder));
    }
    if (lockFolder === '') return null;
  }
}

/**
 * Picks the recipe that was `used` here, else the first that fits `names`; null if several
 * JavaScript recipes fit.
 */
function recipeAmong(
  withLockfile: readonly DependencyRecipe[],
  names: ReadonlySet<string>,
  used: DependencyRecipe | undefined,
): DependencyRecipe | null {
  if (used !== undefined && withLockfile.includes(used)) return used;

  const meant = withLockfile.filter(
    ({ isMeant }) => isMeant === undefined || isMeant((file) => names.has(file)),
  );
  const isAmbiguous = meant.length > 1 && meant.some(({ isForAllBelow }) => isForAllBelow);
  return isAmbiguous ? null : (meant[0] ?? null);
}

/**
 * The step that makes `folder`; null if the recipe has no command. The names must be sorted.
 */
function stepOf(
  { tool, run, inputs, installedListFile = '' }: DependencyRecipe,
  lockFolder: string,
  folder: string,
  names: readonly string[],
  listHash: string | undefined,
): PrepareStep | null {
  if (run === null) return null;

  // Only inputs that are sent count, since an executor would find the others missing.
  const decisive = inputs.flatMap((input) =>
    names.filter((name) => (typeof input === 'string' ? name === input : input.test(name))),
  );

  // The list is not sent. Its hash becomes part of an input's name, so executors of any release
  // notice a change.
  const listAsInput =
    listHash === undefined ? [] : [`${childPath(folder, installedListFile)}#${listHash}`];
  return {
    folder: lockFolder,
    run: typeof run === 'string' ? run : run(nameOf(folder), names),
    tool,
    inputs: [...decisive.map((name) => childPath(lockFolder, name)), ...listAsInput],
    makes: [folder],
  };
}

function configuredStep(
  lines: readonly string[],
  facts: DependencyFacts,
  settings: PrepareSettings,
): PrepareStep {
  const run = lines.length === 1 ? (lines[0] ?? '') : ['set -e', ...lines].join('\n');
  const walk = walkCommand({ kind: 'line', line: run }, { scripts: () => null });
  const tool = toolsOf(walk.invocations)[0] ?? '';
  const ofPoetry = tool === POETRY.tool && facts.files.includes('poetry.lock') ? POETRY.makes : [];
  const found = new Set([...ofPoetry, ...facts.folders.filter((folder) => !isProduct(folder))]);
  const makes = settings.makes.length > 0 ? settings.makes : [...found];
  const inputs = settings.inputs.length > 0 ? settings.inputs : facts.files;
  return {
    folder: '',
    run,
    tool,
    inputs: inputs.toSorted(outerFirst).slice(0, PREPARE_INPUTS_MAX),
    makes: makes.toSorted(outerFirst).slice(0, PREPARE_INPUTS_MAX),
    is_configured: true,
  };
}

const bounded = (paths: readonly string[]): string[] =>
  [...new Set(paths)].slice(0, PREPARE_INPUTS_MAX);

function refuseFoldersWithoutLock(
  folders: readonly string[],
  namesInFolders: Names,
): Result<never, PrepareRefusal> {
  const [first = ''] = folders;
  const beside = namesInFolders.get(folderOf(first));
  const locks = new Set(recipesFor(first).flatMap((one) => (one.isForAllBelow ? one.locks : [])));
  const rivals = [...locks].filter((lock) => beside?.has(lock) === true);
  const lack =
    rivals.length > 1
      ? `it is not clear which of ${rivals.join(' and ')}`
      : 'no lockfile beside or above';

  const names = folders.map(textOfBytes);
  const are = names.length === 1 ? 'is' : 'are';
  const them = names.length === 1 ? 'it' : 'them';
  const example = JSON.stringify(names.slice(0, SHOWN_FOLDERS_MAX));
  const environment = names.find((name) => recipesFor(name).some(({ tool }) => tool === 'uv'));
  const sayIt = environment === undefined ? 'Say it' : 'Run `uv lock`, or say it';
  return err({
    code: 'needs_prepare',
    ...(environment !== undefined && {
      lockAdvice: `${environment} has no lockfile from which other machines could install it. Run \`uv lock\`, or set [prepare] run = "COMMAND" in .meshwork.toml`,
    }),
    message: `${namesOf(names, names.length, SHOWN_FOLDERS_MAX)} ${are} ignored, so not sent, and ${lack} tells how to make ${them} on another node. ${sayIt} in .meshwork.toml: [prepare] run = "COMMAND" makes ${them}, run = false does without; [ship] ignored = ${example} sends ${them} to nodes of this platform`,
  });
}

function outerFirst(a: string, b: string): number {
  const depth = a.split('/').length - b.split('/').length;
  return depth || compareTexts(a, b);
}
