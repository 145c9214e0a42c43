import { realpath, stat } from 'node:fs/promises';
import { homedir } from 'node:os';
import { isAbsolute, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { cliCommand, holdsPath, nothingRun, quoteWord } from '../../util/index.ts';
import { projectRootAround } from '../../client/project-root.ts';
import { UNREADABLE, whenThere } from '../../platform/files/if-there.ts';
import type { Caller, CallersPlace } from './callers.ts';
import type { Client } from './clients.ts';
import { repositoryAround } from './work-trees.ts';

const WORKTREES_SHOWN_MAX = 20;
const CLIENT_ROOTS_MAX = 64;

interface Asker {
  readonly client: Pick<Client, 'worksInOneFolder'>;
  readonly caller: Pick<Caller, 'place'>;
}

/**
 * Decides where commands may run: in the caller's project, the work trees of its repository, and
 * the folders of the setting `[mcp] roots`. A server that has none of these allows any project. This
 * protects against the wrong checkout, and is no security boundary.
 */
export class WorkingDirectory {
  readonly #serverDir: string;
  readonly #readRoots: () => Promise<readonly string[]>;
  readonly #userHome: string;
  #clientRoots: Promise<readonly string[]> = Promise.resolve([]);

  /**
   * @param serverDir CLAUDE_PROJECT_DIR, else the directory that the server was started in
   * @param readRoots gives the setting `[mcp] roots`
   */
  constructor(
    serverDir: string,
    readRoots: () => Promise<readonly string[]>,
    userHome: string = homedir(),
  ) {
    this.#serverDir = resolve(serverDir);
    this.#readRoots = readRoots;
    this.#userHome = userHome;
  }

  /**
   * Also allows commands in the MCP client's roots (its workspace folders).
   * @param uris must never reject
   */
  setClientRoots(uris: Promise<readonly string[]>): void {
    this.#clientRoots = uris.then(async (all) => {
      const paths = all.slice(0, CLIENT_ROOTS_MAX).flatMap(pathOf);
      const real = await Promise.all(paths.map(realFolderAt));
      return paths.filter((_, at) => real[at] !== null);
    });
  }

  /**
   * Checks the `cwd` of a call, or finds the default one.
   * @throws MeshError
   */
  async resolve(cwd: string | undefined, asker: Asker): Promise<string> {
    const clientRoots = await this.#clientRoots;
    const project = await this.project();
    const callersDir = await this.#directoryAt(asker.caller.place);
    if (cwd === undefined) return defaultFolder(callersDir ?? project, asker);
    if (!isAbsolute(cwd))
      throw nothingRun(
        'bad_argument',
        `cwd "${cwd}" is not absolute: give a path such as ${project}`,
      );

    const path = resolve(cwd);
    const real = await realFolderAt(path);
    if (real === null)
      throw nothingRun(
        'cwd_missing',
        `cwd ${path} is not a directory of this machine: give a local one, such as ${project}`,
      );

    const ownFolders = await realFolders([
      this.#serverDir,
      ...(callersDir === null ? [] : [callersDir]),
    ]);
    if (ownFolders.includes(real)) return path;
    const ofCaller = await this.#foldersOfCaller(ownFolders, clientRoots);
    if (!ofCaller.some((folder) => holdsPath(folder, real)))
      await this.#checkElsewhere(path, real, ofCaller);
    return path;
  }

  /** @throws MeshError unless commands may run in this folder, which lies in none of the caller's */
  async #checkElsewhere(path: string, real: string, ofCaller: readonly string[]): Promise<void> {
    const roots = await this.#readRoots();
    const realRoots = await realFolders(roots);
    if (realRoots.some((folder) => holdsPath(folder, real))) return;

    const project = projectRootAround(real, this.#userHome);
    const allowsAnyProject = ofCaller.length === 0 && roots.length === 0;
    if (allowsAnyProject && project !== null) return;

    const cause = allowsAnyProject
      ? 'lies in no project, which would have .git or .meshwork.toml'
      : `lies outside the project (commands run in ${[...ofCaller, ...roots].join(', ')})`;
    const effect = allowsAnyProject ? 'allow it in place of all projects' : 'allow it';
    const remedy = `to ${effect}, ask your user to run \`${commandForRoots([...roots, project ?? real])}\``;
    throw nothingRun('cwd_not_allowed', `cwd ${path} ${cause}: ${remedy}`);
  }

  /** Where a call without `cwd` is expected, without asking whether it may run there. */
  async usualFolder({ caller }: Asker): Promise<string> {
    return (await this.#directoryAt(caller.place)) ?? this.project();
  }

  /** With several roots it is unclear which is the project, so the server's directory is used. */
  async project(): Promise<string> {
    const clientRoots = await this.#clientRoots;
    const onlyRoot = clientRoots.length === 1 ? clientRoots[0] : undefined;
    return onlyRoot ?? this.#serverDir;
  }

  /**
   * The directory in which the caller works. If only its work tree is known, and the server was
   * started in that one, it is the server's directory, where the user began.
   */
  async #directoryAt(place: CallersPlace | null): Promise<string | null> {
    if (place?.kind !== 'work tree') return place?.path ?? null;

    const realServerDir = await realFolderAt(this.#serverDir);
    const serversWorkTree =
      realServerDir === null ? null : (await repositoryAround(realServerDir))?.workTreeRoot;
    return serversWorkTree === (await realFolderAt(place.path)) ? this.#serverDir : place.path;
  }

  async #foldersOfCaller(
    ownFolders: readonly string[],
    clientRoots: readonly string[],
  ): Promise<string[]> {
    const roots = await realFolders(clientRoots);
    const bases = [...ownFolders, ...roots];
    const projects = await Promise.all(bases.map((base) => this.#projectFoldersOf(base)));
    return [...new Set([...projects.flat(), ...roots])];
  }

  /**
   * The folder and the work trees of its repository, but never the user's home or a folder above
   * it.
   */
  async #projectFoldersOf(base: string): Promise<string[]> {
    const repository = await repositoryAround(base);
    const home = (await realFolderAt(this.#userHome)) ?? this.#userHome;
    const isProject = (folder: string): boolean => !holdsPath(folder, home);
    const worktrees = repository === null ? [] : [...repository.worktrees, repository.workTreeRoot];
    return [...new Set([base, ...worktrees])].filter(isProject);
  }
}

function commandForRoots(roots: readonly string[]): string {
  // `config set` would split a single word at its commas.
  const words = roots.some((root) => root.includes(',')) ? [JSON.stringify(roots)] : roots;
  return cliCommand(`config set mcp.roots ${words.map(quoteWord).join(' ')}`);
}

/** The project's folder, or a refusal if the caller may work in another of its work trees. */
async function defaultFolder(project: string, { client, caller }: Asker): Promise<string> {
  const real = await realFolderAt(project);
  if (real === null)
    throw nothingRun('cwd_missing', `the project directory ${project} does not exist`);
  if (caller.place !== null || client.worksInOneFolder) return project;

  // A session in the main work tree may have agents in the others. One that began in a linked work
  // tree was started for that one.
  const { worktrees = [], isLinked = false } = (await repositoryAround(real)) ?? {};
  if (isLinked || worktrees.length <= 1) return project;

  const shown = worktrees.slice(0, WORKTREES_SHOWN_MAX).join(', ');
  const more = worktrees.length - WORKTREES_SHOWN_MAX;
  const remedy = `give cwd, in one of ${shown}${more > 0 ? ` and ${more} more` : ''}`;
  throw nothingRun('worktree_ambiguous', `this repository has several work trees: ${remedy}`);
}

/** The path of a `file://` URI; empty if it names no path of this machine. */
function pathOf(uri: string): string[] {
  try {
    return [resolve(fileURLToPath(uri))];
  } catch {
    return [];
  }
}

async function realFolders(paths: readonly string[]): Promise<string[]> {
  const real = await Promise.all(paths.map(realFolderAt));
  return real.filter((path) => path !== null);
}

/**
 * The real path of a directory; null if there is none. Links are resolved, so that none can lead
 * out of a project.
 */
export async function realFolderAt(path: string): Promise<string | null> {
  const real = await whenThere(realpath(path), UNREADABLE);
  if (real === null) return null;
  const stats = await whenThere(stat(real), UNREADABLE);
  return stats?.isDirectory() === true ? real : null;
}
