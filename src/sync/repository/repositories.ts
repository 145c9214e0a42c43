import { randomUUID } from 'node:crypto';
import { mkdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { foldersAbove } from '../rules/round/path-states.ts';
import { bytesOfText, isUtf8, textOfBytes } from '../../util/index.ts';
import { isRepositoryFolder, type ObjectFormat } from '../../protocol/sync/git-calls.ts';
import { lstatOrNull, pathOf, resolveLinks } from '../files/byte-files.ts';
import { createGit } from '../git/run-git.ts';
import { gitPlacesOf } from '../git/git-folders.ts';
import { GitFailure } from './failure.ts';
import { Repository } from './repository.ts';

export interface GitEndpointOptions {
  readonly root: string;
  /** A folder in MESHWORK_HOME for this endpoint alone, which is made when needed. */
  readonly scratch: string;
  readonly env: Readonly<Record<string, string>>;
  readonly side: 'here' | 'there';
}

/** Finds, makes and removes the repositories of one endpoint by their folders. None is reached through a link. */
export class Repositories {
  readonly #options: GitEndpointOptions;
  readonly #known = new Map<string, Repository>();

  constructor(options: GitEndpointOptions) {
    this.#options = options;
  }

  /** The root has no links and one character per byte. It is null if it is missing. */
  get root(): string | null {
    return resolveLinks(bytesOfText(this.#options.root));
  }

  /** Returns null unless it is a real folder of the project. */
  pathOfFolder(folder: string): string | null {
    const root = isRepositoryFolder(folder) ? this.root : null;
    if (root === null || folder === '') return root;
    const top = `${root}/${folder}`;
    return resolveLinks(top) === top && lstatOrNull(top)?.isDirectory() === true ? top : null;
  }

  /** In a tree, a `.git` that leads out of the tree counts as none. */
  find(folder: string): Repository | null {
    const top = this.pathOfFolder(folder);
    const places = top === null ? null : gitPlacesOf(top);
    const known = this.#known.get(folder);
    if (known?.top === top && known.places.own === places?.own && known.places.shared === places.shared) return known;
    this.#known.delete(folder);
    if (top === null || places === null) return null;
    const isHere = this.#options.side === 'here';
    if (!isHere && ![places.own, places.shared].every((place) => place.startsWith(`${this.root}/`))) return null;
    const repository = new Repository(top, places, this.#options.env, isHere);
    this.#known.set(folder, repository);
    return repository;
  }

  /** Folders without a repository are left out. */
  among(folders: readonly string[]): Repository[] {
    return folders.flatMap((folder) => this.find(folder) ?? []);
  }

  around(): Repository[] {
    return foldersAbove(this.root ?? '').flatMap((top) => {
      const places = gitPlacesOf(top);
      return places === null ? [] : [new Repository(top, places, this.#options.env, true)];
    });
  }

  get(folder: string): Repository {
    const repository = this.find(folder);
    if (repository === null) throw new GitFailure('the repository is gone');
    return repository;
  }

  hasDotGit(folder: string): boolean {
    const top = this.pathOfFolder(folder);
    return top !== null && lstatOrNull(`${top}/.git`) !== null;
  }

  /** Returns null if the folder is missing. */
  async make(folder: string, format: ObjectFormat): Promise<Repository | null> {
    const top = this.pathOfFolder(folder);
    if (top === null) return null;
    if (!isUtf8(top)) throw new GitFailure('the name of its folder is not UTF-8');
    if (this.hasDotGit(folder)) throw new GitFailure('a .git that is no usable repository is in the way');
    const args = ['init', '-q', ...(this.#options.side === 'there' ? ['--template='] : [])];
    const form = { GIT_DEFAULT_HASH: format, GIT_DEFAULT_REF_FORMAT: 'files' };
    const made = await createGit(textOfBytes(top), this.#options.env).run(args, form);
    if (!made.ok) throw new GitFailure(made.error);
    this.#known.delete(folder);
    return this.get(folder);
  }

  remove(folder: string): void {
    const top = this.pathOfFolder(folder);
    if (top !== null) rmSync(pathOf(`${top}/.git`), { recursive: true, force: true });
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
