import { randomUUID } from 'node:crypto';
import { mkdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { isRepositoryFolder, type ObjectFormat } from '../../protocol/sync/git-calls.ts';
import { bytesOfText, isUtf8, textOfBytes, type Variables } from '../../util/index.ts';
import { bufferOf, lstatOrNull, resolveLinks } from '../files/byte-files.ts';
import { type GitDirs, gitDirsOf } from '../git/git-folders.ts';
import { createGit } from '../git/run-git.ts';
import { foldersAbove } from '../rules/round/path-states.ts';
import { failureOfRun, GitFailure } from './failure.ts';
import { Repository } from './repository.ts';

export interface GitEndpointOptions {
  readonly root: string;
  /** A folder in MESHWORK_HOME for this endpoint alone, which is made when needed. */
  readonly scratch: string;
  readonly env: Variables;
  readonly side: 'here' | 'there';
}

/**
 * Finds, makes and removes the repositories of one endpoint by their folders. None is reached
 * through a link.
 */
export class Repositories {
  readonly #options: GitEndpointOptions;
  readonly #known = new Map<string, Repository>();

  constructor(options: GitEndpointOptions) {
    this.#options = options;
  }

  /**
   * The endpoint's root folder with links resolved, one character per byte; null if the folder is
   * missing.
   */
  get root(): string | null {
    return resolveLinks(bytesOfText(this.#options.root));
  }

  /**
   * The folder's absolute path; null unless it is a real folder of the project, reached through no
   * link.
   */
  pathOfFolder(folder: string): string | null {
    const root = isRepositoryFolder(folder) ? this.root : null;
    if (root === null || folder === '') return root;

    const path = `${root}/${folder}`;
    const isRealFolder = resolveLinks(path) === path && lstatOrNull(path)?.isDirectory() === true;
    return isRealFolder ? path : null;
  }

  /** In a tree, a `.git` that leads out of the tree counts as none. */
  find(folder: string): Repository | null {
    const workTree = this.pathOfFolder(folder);
    const gitDirs = workTree === null ? null : gitDirsOf(workTree);
    const known = this.#known.get(folder);
    const isAsKnown =
      known?.workTree === workTree &&
      known.gitDirs.own === gitDirs?.own &&
      known.gitDirs.shared === gitDirs.shared;
    if (isAsKnown) return known;

    this.#known.delete(folder);
    if (workTree === null || gitDirs === null) return null;
    const isHere = this.#options.side === 'here';
    if (!isHere && !this.#liesInside(gitDirs)) return null;

    const repository = new Repository(workTree, gitDirs, this.#options.env, isHere);
    this.#known.set(folder, repository);
    return repository;
  }

  #liesInside({ own, shared }: GitDirs): boolean {
    return [own, shared].every((folder) => folder.startsWith(`${this.root}/`));
  }

  among(folders: readonly string[]): Repository[] {
    return folders.flatMap((folder) => this.find(folder) ?? []);
  }

  /** The repositories in the folders above the root. */
  enclosing(): Repository[] {
    const isHere = true;
    return foldersAbove(this.root ?? '').flatMap((workTree) => {
      const gitDirs = gitDirsOf(workTree);
      return gitDirs === null ? [] : [new Repository(workTree, gitDirs, this.#options.env, isHere)];
    });
  }

  /** @throws GitFailure if the folder has no repository */
  get(folder: string): Repository {
    const repository = this.find(folder);
    if (repository === null) throw new GitFailure('the repository is gone');
    return repository;
  }

  hasDotGit(folder: string): boolean {
    const workTree = this.pathOfFolder(folder);
    return workTree !== null && lstatOrNull(`${workTree}/.git`) !== null;
  }

  /** Returns null if the folder is missing. */
  async make(folder: string, format: ObjectFormat): Promise<Repository | null> {
    const workTree = this.pathOfFolder(folder);
    if (workTree === null) return null;
    if (!isUtf8(workTree)) throw new GitFailure('the name of its folder is not UTF-8');
    if (this.hasDotGit(folder))
      throw new GitFailure('a .git that is no usable repository is in the way');

    const { side, env } = this.#options;
    const init = side === 'there' ? ['init', '-q', '--template='] : ['init', '-q'];
    const formats = { GIT_DEFAULT_HASH: format, GIT_DEFAULT_REF_FORMAT: 'files' };
    const made = await createGit(textOfBytes(workTree), env).run(init, formats);
    if (!made.ok) throw failureOfRun(made);

    this.#known.delete(folder);
    return this.get(folder);
  }

  remove(folder: string): void {
    const workTree = this.pathOfFolder(folder);
    if (workTree !== null) rmSync(bufferOf(`${workTree}/.git`), { recursive: true, force: true });
    this.#known.delete(folder);
  }

  scratchFile(name: string): string {
    mkdirSync(this.#options.scratch, { recursive: true, mode: 0o700 });
    return join(this.#options.scratch, name);
  }

  async withScratchFile<T>(use: (file: string) => Promise<T>): Promise<T> {
    const file = this.scratchFile(`git-${randomUUID()}`);
    try {
      return await use(file);
    } finally {
      rmSync(file, { force: true });
    }
  }
}
