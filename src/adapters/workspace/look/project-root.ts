import { createHash } from 'node:crypto';
import { lstatSync, readFileSync, realpathSync } from 'node:fs';
import { homedir } from 'node:os';
import { dirname, join, relative } from 'node:path';
import { err, ok, type Result } from '../../../base/result.ts';
import { isAtOrBelow } from '../../../base/path-below.ts';
import { ifThere, UNSEEN } from '../../../host/if-there.ts';
import type { Project, ScanRefusal } from '../../../ports/workspace.ts';

const LEVELS_UP_MAX = 256;
const KEY_CHARS = 32;
const FIRST_PERSON_UID = 1000;
const NO_LOGIN = /\/(nologin|false|sync)$/;
const GIT_FILE_BYTES_MAX = 8192;

/** `/` and all home directories are never projects: many people keep a repository for their settings right there. */
export function homeFolders(more: readonly string[]): ReadonlySet<string> {
  const homes = new Set<string>(['/']);
  const add = (folder: string | undefined): void => {
    // Accounts without a home have '/' or a path like /nonexistent.
    if (folder === undefined || !folder.startsWith('/')) return;
    const plain = folder.replace(/(?!^)\/+$/, '');
    homes.add(plain);
    const real = realpathOrNull(plain);
    if (real !== null) homes.add(real);
  };
  for (const folder of [...more, process.env['HOME'], homedir()]) add(folder);
  for (const line of textOrEmpty('/etc/passwd').split('\n')) {
    // passwd(5): name:password:uid:gid:gecos:home:shell. An empty shell means /bin/sh.
    const fields = line.split(':');
    const uid = Number(fields[2]);
    if (fields.length < 7 || !Number.isInteger(uid) || NO_LOGIN.test(fields[6] ?? '')) continue;
    if (uid === 0 || uid >= FIRST_PERSON_UID) add(fields[5]);
  }
  return homes;
}

/**
 * Finds the project that a directory lies in: the nearest folder upwards that is the top of a git work tree or contains
 * `.meshwork.toml`. Outside of git work trees, `.meshworkignore` marks a project, too.
 * @param named the folder of `--sync`: the project if `cwd` lies in it or has none, else added to the project of `cwd`
 */
export function findProject(
  cwd: string,
  named: string | null,
  homes: ReadonlySet<string>,
): Result<Project | null, ScanRefusal> {
  const real = realpathOrNull(named ?? cwd);
  if (named === null) {
    if (real === null) return ok(null);
    const root = projectRootAbove(real, homes);
    return ok(root === null ? null : projectAt(root, homes));
  }
  if (real === null || !isFolder(real)) return refuse(`--sync ${named} is not a directory here`);
  const reason = whyForbidden(real, homes);
  if (reason !== null) return refuse(`--sync ${named} can't be a project: it is ${reason}`);
  if (insideGitFolder(real)) return refuse(`--sync ${named} can't be a project: it is part of a .git folder`);
  const from = realpathOrNull(cwd);
  const own = from === null || isAtOrBelow(real, from) ? null : projectRootAbove(from, homes);
  if (own === null) return ok(projectAt(real, homes));
  return isAtOrBelow(own, real) ? ok(projectAt(own, homes)) : joinProjects([own, real], homes);
}

/** Makes one project of two folders. Its root is the nearest folder above both, even a home directory, but not `/`. */
function joinProjects(roots: readonly [string, string], homes: ReadonlySet<string>): Result<Project, ScanRefusal> {
  let above = dirname(roots[0]);
  while (!isAtOrBelow(above, roots[1])) above = dirname(above);
  if (above === '/') return refuse(`${roots[0]} and --sync ${roots[1]} lie in no folder together`);
  const parts = roots.map((root) => ({ folder: relative(above, root), kind: projectAt(root, homes).kind }));
  const name = [above, ...parts.map(({ folder }) => folder)].join('\0');
  return ok({ root: above, key: keyOf(name), kind: 'plain', parts });
}

const refuse = (what: string): Result<never, ScanRefusal> =>
  err({ code: 'no_project', message: `${what}. Nothing was sent. Name a project's own directory.` });

function whyForbidden(folder: string, homes: ReadonlySet<string>): string | null {
  if (folder === '/') return 'the root of the file system';
  if (homes.has(folder)) return 'a home directory';
  for (const home of homes) if (home.startsWith(`${folder}/`)) return `above a home directory (${home})`;
  return null;
}

function projectRootAbove(start: string, homes: ReadonlySet<string>): string | null {
  if (insideGitFolder(start)) return null;
  let ignoreMark: string | null = null;
  let mark: string | null = null;
  for (const folder of upwards(start, homes)) {
    const isTop = isGitTop(folder);
    mark ??= isTop || isThere(join(folder, '.meshwork.toml')) ? folder : null;
    if (isTop) return mark;
    // Whether this file marks a project is known only once a git work tree was looked for further up.
    if (mark === null && isThere(join(folder, '.meshworkignore'))) ignoreMark ??= folder;
  }
  return ignoreMark ?? mark;
}

/** Null also if the only work tree is at a home directory or above one. */
export function gitTopOf(start: string, homes: ReadonlySet<string>): string | null {
  for (const folder of upwards(start, homes)) if (isGitTop(folder)) return folder;
  return null;
}

/** The folder and those above it, up to the first that can't be a project. */
function* upwards(start: string, homes: ReadonlySet<string>): Generator<string> {
  let folder = start;
  for (let level = 0; level < LEVELS_UP_MAX && whyForbidden(folder, homes) === null; level += 1) {
    yield folder;
    folder = dirname(folder);
  }
}

function projectAt(root: string, homes: ReadonlySet<string>): Project {
  return { root, key: keyOf(root), kind: gitTopOf(root, homes) === null ? 'plain' : 'git' };
}

const keyOf = (name: string): string => createHash('sha256').update(name).digest('hex').slice(0, KEY_CHARS);

const insideGitFolder = (path: string): boolean => path.split('/').includes('.git');

/** `.git` is a folder with a HEAD, or, in linked work trees and submodules, a file that names such a folder. */
export function isGitTop(folder: string): boolean {
  const path = join(folder, '.git');
  const kind = kindOf(path);
  if (kind === 'folder') return isThere(join(path, 'HEAD'));
  return kind === 'file' && textOrEmpty(path).startsWith('gitdir:');
}

const isThere = (path: string): boolean => kindOf(path) !== null;
const isFolder = (path: string): boolean => kindOf(path) === 'folder';

/** A link counts as what it points to, but a broken link is `other`. Null if the path is missing or unreadable. */
function kindOf(path: string): 'folder' | 'file' | 'other' | null {
  return ifThere(() => {
    const real = lstatSync(path).isSymbolicLink() ? (realpathOrNull(path) ?? path) : path;
    const stats = lstatSync(real);
    return stats.isDirectory() ? 'folder' : stats.isFile() ? 'file' : 'other';
  }, UNSEEN);
}

/** Null also for a path that isn't UTF-8, since roots are handled as text. */
function realpathOrNull(path: string): string | null {
  const bytes = ifThere(() => realpathSync.native(path, { encoding: 'buffer' }), UNSEEN);
  const text = bytes?.toString('utf8') ?? '';
  return bytes !== null && Buffer.from(text, 'utf8').equals(bytes) ? text : null;
}

function textOrEmpty(path: string): string {
  const text = ifThere(() => readFileSync(path, 'utf8'), UNSEEN) ?? '';
  return path.endsWith('/.git') ? text.slice(0, GIT_FILE_BYTES_MAX) : text;
}
