import { readdir, readFile, realpath, stat } from 'node:fs/promises';
import { homedir } from 'node:os';
import { basename, dirname, isAbsolute, join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { isAtOrBelow, MeshError, type ErrorCode } from '../util/index.ts';
import { UNREADABLE, whenThere } from '../platform/if-there.ts';
import { withParents } from '../platform/with-parents.ts';
import type { Caller, CallersPlace } from './callers.ts';
import type { Client } from './clients.ts';

const WORKTREES_SHOWN_MAX = 20;
const WORKTREES_MAX = 256;
const LEVELS_UP_MAX = 64;
const CLIENT_ROOTS_MAX = 64;

interface Asker {
  readonly client: Pick<Client, 'worksInOneFolder'>;
  readonly caller: Pick<Caller, 'place'>;
}

/**
 * Decides where commands may run: in the caller's project, the work trees of its repository, and
 * the folders of the setting `[mcp] roots`. This protects against the wrong checkout, and is no
 * security boundary.
 */
export class WorkingDirectory {
  readonly #serverDir: string;
  readonly #userHome: string;
  #clientRoots: Promise<readonly string[]> = Promise.resolve([]);

  /** @param own CLAUDE_PROJECT_DIR, else the directory that the server was started in; absolute */
  constructor(own: string, userHome: string = homedir()) {
    this.#serverDir = resolve(own);
    this.#userHome = userHome;
  }

  /**
   * Also allows commands in the MCP client's roots (its workspace folders).
   * @param uris must never reject
   */
  setClientRoots(uris: Promise<readonly string[]>): void {
    this.#clientRoots = uris.then(async (all) => {
      const paths = all.slice(0, CLIENT_ROOTS_MAX).flatMap(pathOf);
      const real = await Promise.all(paths.map(folderAt));
      return paths.filter((_, at) => real[at] !== null);
    });
  }

  /**
   * Checks the `cwd` of a call, or finds the default one. Commands may run in `roots`, too.
   * @throws MeshError
   */
  async resolve(cwd: string | undefined, roots: readonly string[], asker: Asker): Promise<string> {
    const clientRoots = await this.#clientRoots;
    // With several roots it is unclear which one is the project, so the server's own directory is
    // used.
    const project = (clientRoots.length === 1 ? clientRoots[0] : undefined) ?? this.#serverDir;
    const callers = await this.#directoryAt(asker.caller.place);
    if (cwd === undefined) return defaultFolder(callers ?? project, asker);
    if (!isAbsolute(cwd))
      throw refusal('bad_argument', `cwd "${cwd}" is not absolute: give a path such as ${project}`);

    const path = resolve(cwd);
    const real = await folderAt(path);
    if (real === null)
      throw refusal('cwd_missing', `cwd ${path} is not a directory of this machine`);

    const own = await realFolders([this.#serverDir, ...(callers === null ? [] : [callers])]);
    if (own.includes(real)) return path;
    const allowed = await this.#allowedFolders(own, clientRoots, roots);
    if (allowed.some((folder) => isAtOrBelow(folder, real))) return path;

    const where =
      allowed.length === 0
        ? `${project} is no project of its own`
        : `commands run in ${allowed.join(', ')}`;
    const remedy = 'add a folder to `roots` under [mcp] in config.toml to allow it';
    throw refusal('cwd_not_allowed', `cwd ${path} lies outside the project (${where}): ${remedy}`);
  }

  /** Within the caller's work tree, the server's own directory is the one where the user began. */
  async #directoryAt(place: CallersPlace | null): Promise<string | null> {
    if (place?.kind !== 'work tree') return place?.path ?? null;
    const own = await folderAt(this.#serverDir);
    const ownWorkTree = own === null ? null : (await repositoryAround(own))?.workTreeRoot;
    return ownWorkTree === (await folderAt(place.path)) ? this.#serverDir : place.path;
  }

  async #allowedFolders(
    own: readonly string[],
    clientRoots: readonly string[],
    roots: readonly string[],
  ): Promise<string[]> {
    const bases = [...own, ...(await realFolders(clientRoots))];
    const projects = await Promise.all(bases.map((base) => this.#project(base)));
    const named = await realFolders([...clientRoots, ...roots]);
    return [...new Set([...projects.flat(), ...named])];
  }

  /**
   * The folder and the work trees of its repository, but never the user's home or a folder above
   * it.
   */
  async #project(base: string): Promise<string[]> {
    const repository = await repositoryAround(base);
    const home = (await folderAt(this.#userHome)) ?? this.#userHome;
    const isProject = (folder: string): boolean => !isAtOrBelow(folder, home);
    const worktrees = repository === null ? [] : [...repository.worktrees, repository.workTreeRoot];
    return [...new Set([base, ...worktrees])].filter(isProject);
  }
}

/** The project's folder, or a refusal if the caller may work in another of its work trees. */
async function defaultFolder(project: string, { client, caller }: Asker): Promise<string> {
  const real = await folderAt(project);
  if (real === null)
    throw refusal('cwd_missing', `the project directory ${project} does not exist`);
  if (caller.place !== null || client.worksInOneFolder) return project;

  const worktrees = (await repositoryAround(real))?.worktrees ?? [];
  if (worktrees.length <= 1) return project;
  const shown = worktrees.slice(0, WORKTREES_SHOWN_MAX).join(', ');
  const more = worktrees.length - WORKTREES_SHOWN_MAX;
  const remedy = `give cwd, in one of ${shown}${more > 0 ? ` and ${more} more` : ''}`;
  throw refusal('worktree_ambiguous', `this repository has several work trees: ${remedy}`);
}

/** The path of a `file://` URI; empty if it names no path of this machine. */
function pathOf(uri: string): string[] {
  try {
    return [resolve(fileURLToPath(uri))];
  } catch {
    return [];
  }
}

const refusal = (code: ErrorCode, message: string): MeshError =>
  new MeshError(code, `${message}; nothing was run`);

async function realFolders(paths: readonly string[]): Promise<string[]> {
  const real = await Promise.all(paths.map(folderAt));
  return real.filter((path) => path !== null);
}

/**
 * The real path of a directory; null if there is none. Links are resolved, so that none can lead
 * out of a project.
 */
async function folderAt(path: string): Promise<string | null> {
  const real = await orNull(realpath(path));
  return real !== null && (await orNull(stat(real)))?.isDirectory() === true ? real : null;
}

const orNull = <T>(read: Promise<T>): Promise<T | null> => whenThere(read, UNREADABLE);

/**
 * Finds the top of a folder's repository, and the real paths of its work trees, the main one first;
 * null outside of git. It reads git's files, and does not run git (gitrepository-layout(5),
 * git-worktree(1)).
 */
export async function repositoryAround(
  folder: string,
): Promise<{ workTreeRoot: string; worktrees: string[] } | null> {
  for (const workTreeRoot of withParents(folder).slice(0, LEVELS_UP_MAX)) {
    const gitFolder = await gitFolderOf(workTreeRoot);
    if (gitFolder !== null)
      return { workTreeRoot, worktrees: await worktreesOf(workTreeRoot, gitFolder) };
  }
  return null;
}

/** `.git` itself, or the folder that the file `.git` of a linked work tree or submodule names. */
async function gitFolderOf(workTreeRoot: string): Promise<string | null> {
  const path = join(workTreeRoot, '.git');
  if ((await orNull(stat(join(path, 'HEAD')))) !== null) return path;
  const named = /^gitdir: (.+?)\r?\n?$/.exec(await textOf(path))?.[1];
  return named === undefined ? null : resolve(workTreeRoot, named);
}

/** All work trees of the repository that exist, `workTreeRoot` among them. */
async function worktreesOf(workTreeRoot: string, gitFolder: string): Promise<string[]> {
  const commonText = await textOf(join(gitFolder, 'commondir'));
  const common = resolve(gitFolder, commonText.trim());
  // A bare repository has no main work tree, and the git folder of a submodule lies elsewhere.
  const aroundCommon = basename(common) === '.git' ? [dirname(common)] : [];
  const main = commonText === '' ? [workTreeRoot] : aroundCommon;
  const names = (await orNull(readdir(join(common, 'worktrees')))) ?? [];
  const linked = names
    .sort()
    .slice(0, WORKTREES_MAX)
    .map(async (name) => {
      const entry = join(common, 'worktrees', name);
      const gitFile = await textOf(join(entry, 'gitdir'));
      return gitFile === '' ? null : dirname(resolve(entry, gitFile.trim()));
    });
  const found = [...main, ...(await Promise.all(linked))];
  // git lists removed work trees until `git worktree prune`.
  const real = await Promise.all(
    found.map((path) => (path === null ? null : orNull(realpath(path)))),
  );
  return [...new Set(real.filter((path) => path !== null))];
}

/** The text of a regular file; '' if there is none, or a FIFO, which could block for ever. */
async function textOf(path: string): Promise<string> {
  const isFile = (await orNull(stat(path)))?.isFile() === true;
  return (isFile ? await orNull(readFile(path, 'utf8')) : null) ?? '';
}
