// Plans the "preparation" of a tree: the commands, such as `npm ci`, by which a node installs the dependencies that are
// not sent. A "recipe" describes one package manager; its `mark` is a file that shows that this manager was used.
import { hashOf } from '../files/file-content.ts';
import { bytesOfText, MIB, namesOf, type NodeId, ok, type Result } from '../../util/index.ts';
import { UNREADABLE, whenThere } from '../../platform/if-there.ts';
import { userFiles } from '../../platform/user-files.ts';
import type { Typed } from '../../commands/rules/command-walk.ts';
import type { Classification } from '../../commands/rules/classify.ts';
import { type DependencyRecipe, makersOf, RECIPES } from '../rules/dependency-recipes.ts';
import { type PrepareRefusal, prepareSteps, withoutOwnInstall } from '../rules/prepare-steps.ts';
import type { ProjectFacts } from '../thread/executor-interface.ts';
import type { Command } from '../../protocol/job-spec.ts';
import { below, folderOf, nameOf } from '../../protocol/sync/tree-path.ts';
import type { PrepareStep } from '../../protocol/sync/tree-session.ts';
import { labelOf } from '../executor/dependency-installer.ts';
import type { ProjectSettings } from './project-settings.ts';
import type { Survey } from '../thread/origin-interface.ts';

const HEADER_BYTES_MAX = 512;
const LIST_BYTES_MAX = 4 * MIB;
const LIST_HASH_CHARS = 16;
/** How many folders with lockfiles are examined. For others, the lockfile's name alone decides. */
const MARKED_FOLDERS_MAX = 256;
const STEPS_NAMED_MAX = 3;
const STEP_CHARS_MAX = 200;
const PYTHON_PROGRAM = /^(?:python|pip)[\d.]*$/;
/** By the name of a folder of dependencies, the programs in it that have light commands, such as `pip list`. */
const LIGHT_PROGRAMS: ReadonlyMap<string, RegExp> = new Map([
  ['.venv', PYTHON_PROGRAM],
  ['venv', PYTHON_PROGRAM],
  ['node_modules', /^(?:tsc|eslint|jest)$/],
]);

/** Recipes that may be mistaken for each other, because they use the same files. */
const RIVALS = RECIPES.filter(({ isForAllBelow }) => isForAllBelow);

/** Plans what an executor must run first to have the same dependencies, except what the command itself installs. */
export async function planDependencyInstall(
  root: string,
  scan: Pick<ProjectFacts, 'dependencies' | 'lockfiles'>,
  settings: Pick<ProjectSettings, 'prepare'>,
  typed: Typed,
  folder: string,
): Promise<Result<readonly PrepareStep[], PrepareRefusal>> {
  const { run, inputs, makes } = settings.prepare;
  const files = scan.lockfiles.map(bytesOfText);
  const folders = scan.dependencies.map((dependency) => bytesOfText(dependency.folder));
  const [used, lists] = [await packageManagersOf(root, files), await installedLists(root, folders)];
  const facts = { folders, files, used, lists };
  const steps = prepareSteps(facts, { run, inputs: inputs.map(bytesOfText), makes: makes.map(bytesOfText) });
  return steps.ok ? ok(withoutOwnInstall(steps.value, typed, folder)) : steps;
}

/**
 * Whether a command waits for these steps. A light one does not, unless it runs a script or program of the project, or
 * names what the steps make: without them it would not do what it does here.
 */
export function needsDependencyInstall(
  command: Command,
  { class: jobClass, invocations }: Pick<Classification, 'class' | 'invocations'>,
  steps: readonly PrepareStep[],
): boolean {
  if (jobClass !== 'light') return true;
  const text = command.kind === 'line' ? command.line : command.argv.join(' ');
  const names = new Set(bytesOfText(text).split(/[\s/'"<>=;|&()]+/));
  const isUsed = (made: string): boolean =>
    names.has(made) || invocations.some(({ name }) => LIGHT_PROGRAMS.get(made)?.test(name));
  const isNamed = ({ makes, tool }: PrepareStep): boolean =>
    makes.map(nameOf).some(isUsed) || invocations.some(({ name }) => name === tool);
  return invocations.some(({ privatePath }) => privatePath) || steps.some(isNamed);
}

/** A hash of a node and its install commands. If the commands change, they are announced again. */
export const installFingerprint = (node: NodeId, steps: readonly PrepareStep[]): string =>
  hashOf(Buffer.from(JSON.stringify([node, steps.map(({ folder, run }) => [folder, run])]))).slice(0, LIST_HASH_CHARS);

/** Says beforehand what a node is going to run: the project may have come from others, and these commands with it. */
export function installNotice(nodeName: string, steps: readonly PrepareStep[], isOwnCommand: boolean): string {
  const labels = steps.map((step) => labelOf(step, STEP_CHARS_MAX));
  const why = isOwnCommand ? 'as [prepare] in .meshwork.toml says' : 'with the install scripts of the packages';
  return `${nodeName} will first run ${namesOf(labels, labels.length, STEPS_NAMED_MAX)}, ${why}`;
}

/** The notice for an interactive shell, which waits for no install, of what has not been run on its node. */
export function unpreparedNotice(nodeName: string, steps: readonly PrepareStep[]): string {
  const labels = steps.map((step) => labelOf(step, STEP_CHARS_MAX));
  return `${nodeName} has not installed the project's dependencies yet, and a shell does not wait for that: if you need them, run ${namesOf(labels, labels.length, STEPS_NAMED_MAX)}`;
}

/** By dependency folder, a hash of the file in it that lists what is installed, if its recipe names such a `list`. */
async function installedLists(root: string, folders: readonly string[]): Promise<ReadonlyMap<string, string>> {
  const lists = new Map<string, string>();
  for (const folder of folders) {
    const name = makersOf(folder).find(({ list }) => list !== undefined)?.list;
    const content = name === undefined ? null : await startOf(root, `${folder}/${name}`, LIST_BYTES_MAX);
    if (content?.isWhole === true) lists.set(folder, hashOf(content.bytes).slice(0, LIST_HASH_CHARS));
  }
  return lists;
}

/** By folder, which of the RIVALS is in use, if a file that it left there or its lockfile's header shows that. */
async function packageManagersOf(
  root: string,
  files: readonly string[],
): Promise<ReadonlyMap<string, DependencyRecipe>> {
  const used = new Map<string, DependencyRecipe>();
  const locks = files.filter((file) => RIVALS.some((recipe) => recipe.locks.includes(nameOf(file))));
  for (const folder of [...new Set(locks.map(folderOf))].slice(0, MARKED_FOLDERS_MAX)) {
    const [lock = '', ...others] = locks.filter((file) => folderOf(file) === folder).map(nameOf);
    const marks = await Promise.all(
      RIVALS.map(async ({ mark }) => mark !== undefined && userFiles.exists(placeIn(root, below(folder, mark)))),
    );
    // A header tells recipes with one lockfile name apart. It can't tell which of several lockfiles is in use.
    const headed = RIVALS.filter(({ header, locks: own }) => header !== undefined && own.includes(lock));
    const start =
      headed.length === 0 || others.length > 0 ? null : await startOf(root, below(folder, lock), HEADER_BYTES_MAX);
    const recipe = RIVALS[marks.indexOf(true)] ?? headed.find(({ header = '' }) => start?.bytes.includes(header));
    if (recipe !== undefined) used.set(folder, recipe);
  }
  return used;
}

/** Returns null if the file can't be read. If the scan saw it, sending it will fail and say why. */
const startOf = (root: string, path: string, bytesMax: number) =>
  whenThere(userFiles.readStart(placeIn(root, path), bytesMax), UNREADABLE);

/** @param path has one character per byte */
const placeIn = (root: string, path: string): Buffer => Buffer.from(`${bytesOfText(root)}/${path}`, 'latin1');

/** The tool whose build folder may come from another work tree: it checks itself what in it is up to date. */
const TOOL = { name: 'cargo', lock: 'Cargo.lock', makes: 'target' } as const;

/** A cargo command's build folder, if this work tree has none. The executor may copy that of another work tree. */
export function missingBuilds(
  { invocations }: Typed,
  folder: string,
  { lockfiles, ignoredFolders }: Pick<Survey, 'lockfiles' | 'ignoredFolders'>,
): string[] {
  if (!invocations.some(({ name }) => name === TOOL.name)) return [];
  const locks = new Set(lockfiles.map(bytesOfText));
  for (let at = folder; ; at = folderOf(at)) {
    const made = below(at, TOOL.makes);
    if (locks.has(below(at, TOOL.lock))) return ignoredFolders.includes(made) ? [] : [made];
    if (at === '') return [];
  }
}
