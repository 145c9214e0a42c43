// Plans and announces the commands, such as `npm ci`, by which a node installs the dependencies
// that are not sent.
import { bytesOfText, MIB, namesOf, type NodeId, ok, type Result } from '../../../util/index.ts';
import type { DependencyRecipe } from '../../../toolchains/forms/dependency-recipe.ts';
import type { Classification } from '../../../commands/rules/classify.ts';
import type { TypedCommands } from '../../../commands/rules/shell/command-walk.ts';
import { UNREADABLE, whenThere } from '../../../platform/files/if-there.ts';
import { userFiles } from '../../../platform/files/user-files.ts';
import type { Command } from '../../../protocol/jobs/job-spec.ts';
import { childPath, folderOf, nameOf, shownPath } from '../../../protocol/sync/tree-path.ts';
import type { PrepareStep } from '../../../protocol/sync/tree-session.ts';
import { labelOf } from '../../executor/prepare-texts.ts';
import { hashOf } from '../../files/file-content.ts';
import { RECIPES, recipesFor } from '../../rules/dependency-recipes.ts';
import {
  type PrepareRefusal,
  prepareSteps,
  withoutTypedInstall,
} from '../../rules/prepare-steps.ts';
import type { ProjectFacts } from '../../thread/executor-interface.ts';
import type { TreeTerms } from '../../thread/origin-interface.ts';
import type { ProjectSettings } from '../project-settings.ts';

const HEADER_BYTES_MAX = 512;
const LIST_BYTES_MAX = 4 * MIB;
const SHORT_HASH_CHARS = 16;
/** How many folders with lockfiles are examined. For others, the lockfile's name alone decides. */
const MARKED_FOLDERS_MAX = 256;
const STEPS_NAMED_MAX = 3;
const STEP_CHARS_MAX = 200;
const WORD_SEPARATORS = /[\s/'"<>=;|&()]+/;

/** Package managers that may be mistaken for each other, because they use the same files. */
const SIMILAR_MANAGERS = RECIPES.filter(({ isForAllBelow }) => isForAllBelow);

/**
 * Plans what an executor must run first to have the same dependencies, except what the command
 * itself installs.
 */
export async function planDependencyInstall(
  root: string,
  scan: Pick<ProjectFacts, 'dependencies' | 'lockfiles'>,
  settings: Pick<ProjectSettings, 'prepare'>,
  typed: TypedCommands,
  commandFolder: string,
): Promise<Result<readonly PrepareStep[], PrepareRefusal>> {
  const { run, inputs, makes } = settings.prepare;
  const lockfiles = scan.lockfiles.map(bytesOfText);
  const folders = scan.dependencies.map(bytesOfText);
  const managers = await findPackageManagers(root, lockfiles);
  const listHashes = await hashInstalledLists(root, folders);

  const facts = { folders, files: lockfiles, used: managers, listHashes };
  const steps = prepareSteps(facts, {
    run,
    inputs: inputs.map(bytesOfText),
    makes: makes.map(bytesOfText),
  });
  return steps.ok ? ok(withoutTypedInstall(steps.value, typed, commandFolder)) : steps;
}

/**
 * Whether a command must wait for these install steps. One of class `light` need not, unless it
 * runs a script or program of the project, or names what the steps install: without them it would
 * behave differently than here. Nor need `docker ps` and its like.
 */
export function needsDependencyInstall(
  command: Command,
  {
    class: jobClass,
    invocations,
    containers,
  }: Pick<Classification, 'class' | 'invocations' | 'containers'>,
  steps: readonly PrepareStep[],
): boolean {
  if (containers?.onlyManages === true) return false;
  if (jobClass !== 'light') return true;

  const text = command.kind === 'line' ? command.line : command.argv.join(' ');
  const words = new Set(bytesOfText(text).split(WORD_SEPARATORS));
  const isUsed = (made: string): boolean =>
    words.has(made) ||
    recipesFor(made).some(({ lightPrograms }) =>
      invocations.some(({ name }) => lightPrograms?.test(name)),
    );
  const isNeeded = ({ makes, tool }: PrepareStep): boolean =>
    makes.map(nameOf).some(isUsed) || invocations.some(({ name }) => name === tool);
  return invocations.some(({ hasOwnSearchPath }) => hasOwnSearchPath) || steps.some(isNeeded);
}

/** A hash of a node and its install commands. If the commands change, they are announced again. */
export function installFingerprint(node: NodeId, steps: readonly PrepareStep[]): string {
  const commands = steps.map(({ folder, run }) => [folder, run]);
  return hashOf(Buffer.from(JSON.stringify([node, commands]))).slice(0, SHORT_HASH_CHARS);
}

/**
 * Announces the install commands that a node will run, since they may come from a project that
 * others wrote.
 */
export function installNotice(
  nodeName: string,
  steps: readonly PrepareStep[],
  isOwnCommand: boolean,
): string {
  const labels = steps.map((step) => labelOf(step, STEP_CHARS_MAX));
  const why = isOwnCommand
    ? 'as [prepare] in .meshwork.toml says'
    : 'with the install scripts of the packages';
  return `${nodeName} will first run ${namesOf(labels, labels.length, STEPS_NAMED_MAX)}, ${why}`;
}

/**
 * Tells the user of an interactive shell, which does not wait for an install, which commands its
 * node has not run.
 */
export function unpreparedNotice(nodeName: string, steps: readonly PrepareStep[]): string {
  const labels = steps.map((step) => labelOf(step, STEP_CHARS_MAX));
  return `${nodeName} has not installed the project's dependencies yet, and a shell does not wait for that: if you need them, run ${namesOf(labels, labels.length, STEPS_NAMED_MAX)}`;
}

/**
 * Tells a starting job which of its dependencies were not sent, since the node keeps its own install
 * of them for the jobs that run there.
 */
export function keptInstallNotices(
  { nodeName, prepared, installed: namesThatTravel = [] }: TreeTerms,
  others: readonly { readonly terms: TreeTerms }[],
): string[] {
  const keptForOthers = new Set(others.flatMap(({ terms }) => terms.prepared));
  const unsent = [...keptForOthers].filter(
    (folder) => namesThatTravel.includes(nameOf(folder)) && !prepared.includes(folder),
  );
  if (unsent.length === 0) return [];

  const names = namesOf(unsent.map(shownPath));
  return [
    `${nodeName} keeps its own install of ${names} while an earlier command uses it: commands that start after that one has ended get yours`,
  ];
}

/** By dependency folder, the hash of its `installedListFile`, if its recipe names one. */
async function hashInstalledLists(
  root: string,
  folders: readonly string[],
): Promise<ReadonlyMap<string, string>> {
  const hashes = new Map<string, string>();
  for (const folder of folders) {
    const [listFile] = recipesFor(folder).flatMap((recipe) => recipe.installedListFile ?? []);
    if (listFile === undefined) continue;

    const content = await readHead(root, `${folder}/${listFile}`, LIST_BYTES_MAX);
    if (content?.isWhole === true)
      hashes.set(folder, hashOf(content.bytes).slice(0, SHORT_HASH_CHARS));
  }
  return hashes;
}

/**
 * By folder, which of the SIMILAR_MANAGERS is in use, if a file that it left there or its
 * lockfile's header shows that.
 */
async function findPackageManagers(
  root: string,
  files: readonly string[],
): Promise<ReadonlyMap<string, DependencyRecipe>> {
  const managers = new Map<string, DependencyRecipe>();
  const locks = files.filter((file) =>
    SIMILAR_MANAGERS.some((recipe) => recipe.locks.includes(nameOf(file))),
  );
  const folders = [...new Set(locks.map(folderOf))].slice(0, MARKED_FOLDERS_MAX);

  for (const folder of folders) {
    const lockNames = locks.filter((file) => folderOf(file) === folder).map(nameOf);
    const byMarker = await managerByMarkerFile(root, folder);
    const byHeader = await managerByLockHeader(root, folder, lockNames);
    const recipe = byMarker ?? byHeader;
    if (recipe !== undefined) managers.set(folder, recipe);
  }
  return managers;
}

async function managerByMarkerFile(
  root: string,
  folder: string,
): Promise<DependencyRecipe | undefined> {
  const hasMarker = async ({ markerFile }: DependencyRecipe): Promise<boolean> =>
    markerFile !== undefined && userFiles.exists(pathIn(root, childPath(folder, markerFile)));
  const found = await Promise.all(SIMILAR_MANAGERS.map(hasMarker));
  return SIMILAR_MANAGERS.find((_, at) => found[at]);
}

/**
 * A header tells managers with one lockfile name apart. It can't tell which of several lockfiles is
 * in use.
 */
async function managerByLockHeader(
  root: string,
  folder: string,
  [lock = '', ...otherLocks]: readonly string[],
): Promise<DependencyRecipe | undefined> {
  const candidates = SIMILAR_MANAGERS.filter(
    ({ header, locks }) => header !== undefined && locks.includes(lock),
  );
  if (candidates.length === 0 || otherLocks.length > 0) return undefined;

  const start = await readHead(root, childPath(folder, lock), HEADER_BYTES_MAX);
  return candidates.find(({ header = '' }) => start?.bytes.includes(header));
}

/**
 * Returns null if the file can't be read. If the scan listed the file, sending it will fail and
 * report why.
 */
const readHead = (root: string, path: string, bytesMax: number) =>
  whenThere(userFiles.readStart(pathIn(root, path), bytesMax), UNREADABLE);

/** @param path has one character per byte */
const pathIn = (root: string, path: string): Buffer =>
  Buffer.from(`${bytesOfText(root)}/${path}`, 'latin1');
