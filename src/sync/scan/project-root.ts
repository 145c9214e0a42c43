// Finds the project that a command's directory belongs to, and refuses folders that must never be
// synced whole.
import { hash } from 'node:crypto';
import { homedir } from 'node:os';
import { dirname, join, relative } from 'node:path';
import {
  bytesOfText,
  err,
  holdsPath,
  isUtf8,
  ok,
  type Result,
  textOfBytes,
} from '../../util/index.ts';
import type { Project, ScanRefusal } from '../thread/executor-interface.ts';
import { lstatOrNull, statOrNull, readByteText, resolveLinks } from '../files/byte-files.ts';

const KEY_CHARS = 32;
const FIRST_PERSON_UID = 1000;
const NO_LOGIN = /\/(nologin|false|sync)$/;
/** The slash of `/` itself does not count. */
const TRAILING_SLASHES = /(?!^)\/+$/;

/**
 * Lists `/` and all home directories. They are never projects, though many people keep a dotfiles
 * repository there.
 */
export function homeFolders(furtherHomes: readonly string[]): ReadonlySet<string> {
  const homes = new Set(['/']);
  for (const folder of [...furtherHomes, process.env['HOME'], homedir(), ...homesOfPeople()]) {
    if (folder === undefined || !folder.startsWith('/')) continue;
    homes.add(folder.replace(TRAILING_SLASHES, ''));
    const realFolder = realpathOrNull(folder);
    if (realFolder !== null) homes.add(realFolder);
  }
  return homes;
}

function homesOfPeople(): (string | undefined)[] {
  // passwd(5): name:password:uid:gid:gecos:home:shell. An empty shell means /bin/sh.
  const accounts = textOfBytes(readByteText('/etc/passwd') ?? '')
    .split('\n')
    .map((line) => line.split(':'));
  return accounts.flatMap(([, , uid, , , home, shell = '']) => {
    const isPerson = uid === '0' || Number(uid) >= FIRST_PERSON_UID;
    return isPerson && !NO_LOGIN.test(shell) ? [home] : [];
  });
}

/**
 * Finds the project that a directory lies in: the nearest folder upwards that is the top of a git
 * work tree or contains `.meshwork.toml`. Outside of git work trees, `.meshworkignore` marks a
 * project, too.
 * @param syncFolder the folder of `--sync`: the project if `cwd` lies in it or has none, else
 *   added to the project of `cwd`
 */
export function findProject(
  cwd: string,
  syncFolder: string | null,
  homes: ReadonlySet<string>,
): Result<Project | null, ScanRefusal> {
  if (syncFolder !== null) return projectWithSyncFolder(cwd, syncFolder, homes);

  const realCwd = realpathOrNull(cwd);
  const root = realCwd === null ? null : projectRootAbove(realCwd, homes);
  return ok(root === null ? null : projectAt(root, homes));
}

function projectWithSyncFolder(
  cwd: string,
  syncFolder: string,
  homes: ReadonlySet<string>,
): Result<Project, ScanRefusal> {
  const realSyncFolder = realpathOrNull(syncFolder);
  if (realSyncFolder === null || lstatOrNull(bytesOfText(realSyncFolder))?.isDirectory() !== true)
    return refuse(`--sync ${syncFolder} is not a directory here`);
  const reason = whyForbidden(realSyncFolder, homes);
  if (reason !== null) return refuse(`--sync ${syncFolder} can't be a project: it is ${reason}`);
  if (insideGitFolder(realSyncFolder))
    return refuse(`--sync ${syncFolder} can't be a project: it is part of a .git folder`);

  const realCwd = realpathOrNull(cwd);
  const isCwdOutside = realCwd !== null && !holdsPath(realSyncFolder, realCwd);
  const rootOfCwd = isCwdOutside ? projectRootAbove(realCwd, homes) : null;
  if (rootOfCwd === null) return ok(projectAt(realSyncFolder, homes));

  const holdsSyncFolder = holdsPath(rootOfCwd, realSyncFolder);
  return holdsSyncFolder
    ? ok(projectAt(rootOfCwd, homes))
    : joinProjects([rootOfCwd, realSyncFolder], homes);
}

/**
 * Makes one project of two folders. Its root is the nearest folder above both, even a home
 * directory, but not `/`.
 */
function joinProjects(
  roots: readonly [string, string],
  homes: ReadonlySet<string>,
): Result<Project, ScanRefusal> {
  let above = dirname(roots[0]);
  while (!holdsPath(above, roots[1])) above = dirname(above);
  if (above === '/') return refuse(`${roots[0]} and --sync ${roots[1]} lie in no folder together`);

  const joined = roots.map((root) => ({
    folder: relative(above, root),
    kind: projectAt(root, homes).kind,
  }));
  const name = [above, ...joined.map(({ folder }) => folder)].join('\0');
  return ok({ root: above, key: keyOf(name), kind: 'plain', parts: joined });
}

const refuse = (problem: string): Result<never, ScanRefusal> =>
  err({
    code: 'no_project',
    message: `${problem}. Nothing was sent. Name a project's own directory.`,
  });

function whyForbidden(folder: string, homes: ReadonlySet<string>): string | null {
  if (folder === '/') return 'the root of the file system';
  if (homes.has(folder)) return 'a home directory';
  for (const home of homes)
    if (home.startsWith(`${folder}/`)) return `above a home directory (${home})`;
  return null;
}

function projectRootAbove(start: string, homes: ReadonlySet<string>): string | null {
  if (insideGitFolder(start)) return null;
  const folders = withAncestors(start, homes);
  const isInGit = folders.some(isWorkTreeRoot);
  const marks = isInGit ? ['.meshwork.toml'] : ['.meshwork.toml', '.meshworkignore'];
  const isMarked = (folder: string): boolean =>
    marks.some((name) => lstatOrNull(bytesOfText(join(folder, name))) !== null);
  return folders.find((folder) => isWorkTreeRoot(folder) || isMarked(folder)) ?? null;
}

/** The folder and those above it. The list ends before the first that can't be a project. */
const withAncestors = (folder: string, homes: ReadonlySet<string>): string[] =>
  whyForbidden(folder, homes) === null ? [folder, ...withAncestors(dirname(folder), homes)] : [];

function projectAt(root: string, homes: ReadonlySet<string>): Project {
  return {
    root,
    key: keyOf(root),
    kind: withAncestors(root, homes).some(isWorkTreeRoot) ? 'git' : 'plain',
  };
}

const keyOf = (name: string): string => hash('sha256', name, 'hex').slice(0, KEY_CHARS);

const insideGitFolder = (path: string): boolean => path.split('/').includes('.git');

/**
 * `.git` is a folder with a HEAD, or, in linked work trees and submodules, a file that names such a
 * folder.
 */
function isWorkTreeRoot(folder: string): boolean {
  const dotGit = bytesOfText(join(folder, '.git'));
  if (statOrNull(dotGit)?.isDirectory() === true) return lstatOrNull(`${dotGit}/HEAD`) !== null;
  return readByteText(dotGit)?.startsWith('gitdir:') === true;
}

/**
 * Resolves symbolic links. Returns null if that fails or the result isn't UTF-8, since roots are
 * handled as text.
 */
function realpathOrNull(path: string): string | null {
  const bytes = resolveLinks(bytesOfText(path));
  return bytes !== null && isUtf8(bytes) ? textOfBytes(bytes) : null;
}
