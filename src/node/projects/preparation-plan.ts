import { closeSync, constants, existsSync, openSync } from 'node:fs';
import { pathOf, readBytes } from '../../adapters/workspace/files/byte-files.ts';
import { hashOf, readAt } from '../../adapters/workspace/files/file-content.ts';
import { bytesOfText } from '../../base/byte-text.ts';
import { systemCodeOf } from '../../base/errors.ts';
import { ok, type Result } from '../../base/result.ts';
import { MIB } from '../../base/units.ts';
import { type DependencyRecipe, makersOf, RECIPES } from '../../core/workspace/dependency-recipes.ts';
import { type PrepareRefusal, prepareSteps, withoutOwnInstall } from '../../core/workspace/prepare-steps.ts';
import type { ProjectFacts } from '../../ports/workspace.ts';
import type { Command } from '../../wire/job-spec.ts';
import { below, folderOf, nameOf } from '../../wire/tree-path.ts';
import type { PrepareStep } from '../../wire/workspace.ts';
import type { ProjectSettings } from './settings.ts';

const HEADER_BYTES_MAX = 512;
const LIST_BYTES_MAX = 4 * MIB;
const LIST_HASH_CHARS = 16;
/** How many folders with lockfiles are examined. For others, the lockfile's name alone decides. */
const MARKED_FOLDERS_MAX = 256;

/** Recipes that may be mistaken for each other, because they use the same files. */
const RIVALS = RECIPES.filter(({ isForAllBelow }) => isForAllBelow);

/** Plans what an executor must run first to have the same dependencies, except what the command itself installs. */
export function planPreparation(
  root: string,
  scan: Pick<ProjectFacts, 'dependencies' | 'lockfiles'>,
  settings: Pick<ProjectSettings, 'prepare'>,
  command: Command,
  folder: string,
): Result<readonly PrepareStep[], PrepareRefusal> {
  const { run, inputs, makes } = settings.prepare;
  const files = scan.lockfiles.map(bytesOfText);
  const folders = scan.dependencies.map((dependency) => bytesOfText(dependency.folder));
  const facts = { folders, files, used: packageManagersOf(root, files), lists: installedLists(root, folders) };
  const steps = prepareSteps(facts, { run, inputs: inputs.map(bytesOfText), makes: makes.map(bytesOfText) });
  return steps.ok ? ok(withoutOwnInstall(steps.value, command, folder)) : steps;
}

/** By dependency folder, a hash of the file in it that lists what is installed, if its recipe names such a `list`. */
function installedLists(root: string, folders: readonly string[]): ReadonlyMap<string, string> {
  const lists = new Map<string, string>();
  for (const folder of folders) {
    const name = makersOf(folder).find(({ list }) => list !== undefined)?.list;
    const content = name === undefined ? null : readBytes(`${bytesOfText(root)}/${folder}/${name}`, LIST_BYTES_MAX);
    if (content !== null) lists.set(folder, hashOf(content).slice(0, LIST_HASH_CHARS));
  }
  return lists;
}

/** By folder, which of the RIVALS is in use, if a file that it left there or the header of its lockfile tells. */
function packageManagersOf(root: string, files: readonly string[]): ReadonlyMap<string, DependencyRecipe> {
  const used = new Map<string, DependencyRecipe>();
  const locks = files.filter((file) => RIVALS.some((recipe) => recipe.locks.includes(nameOf(file))));
  for (const folder of [...new Set(locks.map(folderOf))].slice(0, MARKED_FOLDERS_MAX)) {
    const at = (name: string): Buffer => pathOf(`${bytesOfText(root)}/${below(folder, name)}`);
    const [lock = '', ...others] = locks.filter((file) => folderOf(file) === folder).map(nameOf);
    const isHeaded = ({ header, locks: own }: DependencyRecipe): boolean =>
      header !== undefined && own.includes(lock) && headerOf(at(lock)).includes(header);
    const marked = RIVALS.find(({ mark }) => mark !== undefined && existsSync(at(mark)));
    // A header tells recipes with one lockfile name apart. It can't tell which of several lockfiles is in use.
    const recipe = marked ?? (others.length === 0 ? RIVALS.find(isHeaded) : undefined);
    if (recipe !== undefined) used.set(folder, recipe);
  }
  return used;
}

/** The beginning of a lockfile, which may tell its package manager. Empty if the file can't be read. */
function headerOf(path: Buffer): string {
  try {
    // Without O_NONBLOCK, a FIFO in the place of the file would block the daemon for ever.
    const fd = openSync(path, constants.O_RDONLY | constants.O_NONBLOCK);
    try {
      return readAt(fd, 0, HEADER_BYTES_MAX).toString('latin1');
    } finally {
      closeSync(fd);
    }
  } catch (error) {
    // The file was there during the scan. Sending it will fail and say that it is gone.
    if (systemCodeOf(error) === '') throw error;
    return '';
  }
}
