import { dirname, join, relative } from 'node:path';
import { isSettled } from '../../platform/files/disk-clock.ts';
import { UNREADABLE, whenThere } from '../../platform/files/if-there.ts';
import { userFiles } from '../../platform/files/user-files.ts';
import { withParents } from '../../platform/files/with-parents.ts';
import { outputOf } from '../../platform/run-program.ts';
import { MIB, RecentMap, wordsIn } from '../../util/index.ts';
import { fitsGlob, isGlob } from '../rules/task-globs.ts';
import {
  jsonOf,
  readData,
  type Table,
  tableOf,
  type TaskCall,
  type TaskStep,
  textsOf,
  valueAt,
  withWords,
} from './task-call.ts';

/** A workspace that takes more folders to search is not read. */
const FOLDERS_MAX = 4096;
const SEARCH_MS_MAX = 5000;
const FILES_KEPT_MAX = 1024;
const KEPT_BYTES_MAX = 16 * 1024;
/** The part of a glob from its first `**` on. */
const FROM_ANY_DEPTH = /(?:^|\/)[^/]*\*\*.*/;
/** A glob that leads upwards, or into hidden folders at any depth. */
const BEYOND_SEARCH = /\.\.|\*\*.*\/\./;
const DEPENDENCY_KEYS = wordsIn(
  'dependencies devDependencies optionalDependencies peerDependencies',
);

export interface Package extends Listed {
  readonly name: string;
  readonly manifest: Table;
  /** The names of the packages that it depends on. */
  readonly needs: readonly string[];
}

export interface Workspace {
  readonly root: Package;
  /** Without the root. */
  readonly packages: readonly Package[];
}

type Place = Pick<TaskCall, 'folder' | 'reader'>;

/** A folder with the names in it. They save most calls, which count with hundreds of packages. */
export interface Listed {
  readonly folder: string;
  readonly names: readonly string[];
}

export const listed = async (folder: string): Promise<Listed> => ({
  folder,
  names: (await whenThere(userFiles.readdir(folder), UNREADABLE)) ?? [],
});

const keptFiles = new RecentMap<string, { readonly stamp: string; readonly data: Table }>(
  FILES_KEPT_MAX,
);

/** The data of a JSON file in a folder; null if there is no such file. */
export async function jsonIn({ folder, names }: Listed, name: string): Promise<Table | null> {
  if (!names.includes(name)) return null;
  const path = join(folder, name);
  const startedMs = Date.now();
  const found = await whenThere(userFiles.stat(path), UNREADABLE);
  if (found === null) return null;

  const stamp = `${found.ino} ${found.size} ${found.mtimeMs} ${found.ctimeMs}`;
  const kept = keptFiles.get(path);
  if (kept?.stamp === stamp) return kept.data;

  const file = await whenThere(userFiles.readStart(path, MIB), UNREADABLE);
  const data = jsonOf(file?.bytes.toString() ?? '');
  if (found.size <= KEPT_BYTES_MAX && isSettled(found, startedMs))
    keptFiles.set(path, { stamp, data });
  return data;
}

export async function packageIn(place: Listed): Promise<Package> {
  const manifest = (await jsonIn(place, 'package.json')) ?? {};
  const needs = DEPENDENCY_KEYS.flatMap((key) => Object.entries(tableOf(manifest[key])))
    // A package may have another name here: `"ui": "workspace:@acme/ui@*"`.
    .map(([name, version]) => /^workspace:(.+)@/.exec(String(version))?.[1] ?? name);
  return { ...place, name: textsOf(manifest['name'])[0] ?? '', manifest, needs };
}

/** The nearest workspace at or above a folder; null if there is none, or if it can't be listed. */
export async function findWorkspace(place: Place): Promise<Workspace | null> {
  const folder = await findWorkspaceRoot(place);
  if (folder === null) return null;

  const globs = await workspaceGlobs({ ...place, folder });
  const [root, ...below] = await searchFolders(folder, globs);
  if (root === undefined) return null;
  const packages = below.filter((one) => isPackageOf(folder, globs, one)).map(packageIn);
  return { root: await packageIn(root), packages: await Promise.all(packages) };
}

export async function findWorkspaceRoot({ folder, reader }: Place): Promise<string | null> {
  for (const here of withParents(folder))
    if ((await workspaceGlobs({ folder: here, reader })).length > 0) return here;
  return null;
}

export async function workspaceGlobs({ folder, reader }: Place): Promise<string[]> {
  const [ofPnpm, manifest, ofLerna] = await Promise.all(
    ['pnpm-workspace.yaml', 'package.json', 'lerna.json'].map((name) =>
      readData(join(folder, name), reader),
    ),
  );
  return [ofPnpm, manifest?.['workspaces'], ofLerna]
    .flatMap((data) => textsOf(valueAt(data, 'packages') ?? data))
    .map((glob) => glob.replace(/(?<=^!?)\.\/|\/(?:package\.json)?$/g, ''));
}

export function isPackageOf(root: string, globs: readonly string[], place: Listed): boolean {
  const path = relative(root, place.folder);
  const fitting = globs.filter((glob) => fitsGlob(glob.replace(/^!/, ''), path));
  // A later glob may take back an exclusion.
  return place.names.includes('package.json') && fitting.at(-1)?.startsWith('!') === false;
}

/** The root, and the folders below it that the globs may mean. Empty if they can't be listed. */
export async function searchFolders(root: string, globs: readonly string[]): Promise<Listed[]> {
  const wanted = globs.filter((glob) => !glob.startsWith('!'));
  if (!wanted.every((glob) => isGlob(glob) && !BEYOND_SEARCH.test(glob))) return [];

  const starts = wanted.map((glob) => glob.replace(FROM_ANY_DEPTH, ''));
  let foldersLeft = FOLDERS_MAX;
  const search = async (path: string): Promise<Listed[]> => {
    foldersLeft -= 1;
    if (foldersLeft < 0) return [];
    const here = await listed(join(root, path));
    const below = here.names
      .filter((name) => name !== 'node_modules')
      .map((name) => join(path, name))
      .filter((one) => starts.some((glob) => leadsTo(glob, one)));
    return [here, ...(await Promise.all(below.map(search))).flat()];
  };
  const near = await search('');

  const openStarts = starts.filter((start, at) => start !== wanted[at]);
  const nearFolders = near.map(({ folder }) => folder);
  const deep = await foldersWithManifests(
    nearFolders.filter((one) => openStarts.some((glob) => fitsGlob(glob, relative(root, one)))),
  );
  if (deep === null || deep.length > foldersLeft) return [];
  const others = deep.filter((one) => !nearFolders.includes(one));
  return [...near, ...(await Promise.all(others.map(listed)))];
}

/** Whether a path fits a glob without `**`, or lies above one that does. */
const leadsTo = (glob: string, path: string): boolean =>
  fitsGlob(glob.split('/').slice(0, path.split('/').length).join('/'), path);

/**
 * Searches at any depth; null if that fails. A package may lie among the sources of another, and
 * listing all of those folder by folder would take too long.
 */
async function foldersWithManifests(starts: readonly string[]): Promise<string[] | null> {
  if (starts.length === 0) return [];
  const skipped = wordsIn('( -name node_modules -o -name .* ) -prune');
  const printed = wordsIn('( -name package.json -o -name project.json ) -print0');
  const output = await outputOf({
    file: 'find',
    args: ['-L', ...starts, '-mindepth', '1', ...skipped, '-o', ...printed],
    env: { PATH: '/usr/bin:/bin' },
    timeoutMs: SEARCH_MS_MAX,
    outputBytesMax: MIB,
    isUrgent: true,
  });
  if (output === null) return null;
  return [...new Set(output.split('\0').slice(0, -1).map(dirname))].toSorted();
}

export const packageAround = <T extends Package>(
  packages: readonly T[],
  folder: string,
): T | undefined =>
  packages
    .filter((one) => !relative(one.folder, folder).startsWith('..'))
    .toSorted((one, other) => other.folder.length - one.folder.length)[0];

/** A package's script with its pre and post scripts; nothing if it has no such script. */
export function scriptSteps(owner: Package, name: string, args: readonly string[]): TaskStep[] {
  const textOf = (script: string): string[] => textsOf(valueAt(owner.manifest, 'scripts', script));
  return textOf(name).map((text) => ({
    name,
    folder: owner.folder,
    lines: [...textOf(`pre${name}`), withWords(text, args), ...textOf(`post${name}`)],
    isPackageScript: true,
  }));
}

export const asGuesses = (steps: readonly TaskStep[], isGuess: boolean): TaskStep[] =>
  steps.map((step) => ({ ...step, isGuess: isGuess || step.isGuess === true }));
