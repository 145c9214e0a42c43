// The proof that has to succeed before a tree goes. A fresh walk must show of each file that the
// origin has had it, or that a tool can make it again. Whatever is not proved to be so is an only
// copy.
import { lstatSync } from 'node:fs';
import { basename } from 'node:path';
import { bytesOfText, type Variables } from '../../util/index.ts';
import { serverFolderOf } from '../../commands/rules/environment/server-tools.ts';
import type { LeftThere } from '../../protocol/sync/changes.ts';
import { folderOf, nameOf } from '../../protocol/sync/tree-path.ts';
import { type Found, type NextStep, walkAfresh } from '../check/fresh-walk.ts';
import { summedUp } from '../rules/round/left-there.ts';
import { foldersAbove } from '../rules/round/path-states.ts';
import { PNPM_STATE } from '../rules/sent-dependencies.ts';
import { isSelfChecking, recordOf } from '../rules/tool-caches.ts';
import { findAbandonedBuilds } from './abandoned-builds.ts';
import { type Evidence, evidenceOf } from './evidence.ts';
import type { Tree } from './tree.ts';

/** The walk ends when it has found this many only copies. */
const FOUND_FILES_MAX = 100_000;

/** Captures the part of a path that follows a `.git` folder. */
const IN_GIT = /(?:^|\/)\.git\/(.+)$/s;
/**
 * Git's own folders. The others, such as `hooks` and that of git-lfs, have files that no round
 * carries.
 */
const OWN_GIT_FOLDER =
  /^(?:objects|refs|reftable|logs|info|branches|modules|worktrees|rr-cache)(?:\/|$)/;
const SAMPLE_HOOK = /^hooks\/.*\.sample$/;
const NAMES_COMMITS = /(?:^|\/)(?:HEAD|packed-refs|(?:refs|reftable)\/.+)$/s;
/** pytest writes these as its first run ends, when the work tree may be removed already. */
const PYTEST_CACHE_LABEL = /(?:^|\/)\.pytest_cache\/(?:\.gitignore|CACHEDIR\.TAG|README\.md)$/;

/**
 * Lists what would be lost with this tree. It needs no link to the origin, and changes nothing.
 * Paths are bytes, relative to the tree's root. A folder that holds no copy is summed up, and
 * `.git` stands for commits, stashes or staged changes that never came home.
 * @param givesUpBuilds the large builds of a work tree that is gone don't count
 */
export async function onlyCopiesIn(
  tree: Tree,
  env: Variables,
  givesUpBuilds: boolean,
): Promise<LeftThere[]> {
  if (tree.record.isThrowaway === true) return [];
  // A job may have put a link in the place of this folder. Removing that link removes nothing else.
  if (lstatSync(tree.parentFolder, { throwIfNoEntry: false })?.isDirectory() !== true) return [];
  const proof = new Proof(await evidenceOf(tree, env));
  const isAbandonedBuild = givesUpBuilds ? await findAbandonedBuilds(tree) : () => false;
  await walkAfresh(tree.root, 'tree', (found) =>
    isAbandonedBuild(found.path) ? 'skip' : proof.visit(found),
  );
  return [...proof.sums(), ...(await besideRoot(tree))];
}

/** What jobs have written to `..`, or put in the place of the root. It would go with the tree. */
async function besideRoot({ parentFolder, root }: Tree): Promise<LeftThere[]> {
  const ownFolders = [root, serverFolderOf(root)].map((path) => bytesOfText(basename(path)));
  const proof = new Proof(NO_EVIDENCE);
  await walkAfresh(parentFolder, 'tree', (found) =>
    found.kind === 'folder' && ownFolders.includes(found.path) ? 'skip' : proof.visit(found),
  );
  return proof.sums().map((sum) => ({ ...sum, path: `../${sum.path}` }));
}

const isNever = (): Promise<boolean> => Promise.resolve(false);
const NO_EVIDENCE: Evidence = {
  isRemakeable: () => false,
  isCopy: isNever,
  isCopiedRepository: isNever,
  isCopiedRef: isNever,
};

class Proof {
  readonly #evidence: Evidence;
  /** The size of each only copy, by its path. */
  readonly #onlyCopies = new Map<string, number>();
  readonly #foldersWithCopies = new Set<string>();
  /** For each file with several names that is no copy under one of them: its inode, by that name. */
  readonly #linkedOnlyCopies = new Map<string, number>();
  /** The inodes of the copies that have several names. */
  readonly #linkedCopies = new Set<number>();

  constructor(evidence: Evidence) {
    this.#evidence = evidence;
  }

  async visit(found: Found): Promise<NextStep> {
    if (this.#onlyCopies.size >= FOUND_FILES_MAX) return 'stop';
    const { path } = found;
    if (nameOf(path) === '.git') return this.#visitRepository(found);
    const inGit = IN_GIT.exec(path)?.[1];
    if (inGit !== undefined) return this.#visitInGit(found, inGit);
    // pnpm's state is in no agreed state, since rounds write it anew for the tree's own path.
    const isToolsOwn = isSelfChecking(path) || recordOf(path) !== null || path.endsWith(PNPM_STATE);
    if (isToolsOwn || PYTEST_CACHE_LABEL.test(path) || this.#evidence.isRemakeable(found))
      return 'skip';
    return this.#visitContent(found);
  }

  async #visitContent(found: Found): Promise<NextStep> {
    // Folders, FIFOs and sockets have no content. Nor has a link to a path of this machine, such as
    // Bazel makes.
    if (found.kind === 'folder' || found.kind === 'special') return 'go on';
    if (found.kind === 'link' && found.target.startsWith('/')) return 'go on';
    const isCopy = found.kind !== 'unreadable' && (await this.#evidence.isCopy(found));
    if (isCopy) this.#noteCopy(found.path);
    else this.#onlyCopies.set(found.path, found.kind === 'file' ? found.stat.size : 0);

    if (found.kind === 'file' && found.stat.nlink > 1) {
      if (isCopy) this.#linkedCopies.add(found.stat.ino);
      else this.#linkedOnlyCopies.set(found.path, found.stat.ino);
    }
    return 'go on';
  }

  async #visitRepository({ path }: Found): Promise<NextStep> {
    if (await this.#evidence.isCopiedRepository(folderOf(path))) {
      this.#noteCopy(`${path}/HEAD`);
      return 'go on';
    }
    this.#onlyCopies.set(path, 0);
    return 'skip';
  }

  /** @param inGit the path from the `.git` folder on */
  async #visitInGit(found: Found, inGit: string): Promise<NextStep> {
    if (found.kind === 'unreadable') return this.#visitContent(found);
    const isGitsOwn = !inGit.includes('/') || OWN_GIT_FOLDER.test(inGit) || SAMPLE_HOOK.test(inGit);
    if (!isGitsOwn) return this.#visitContent(found);
    if (inGit === 'objects') return 'skip';

    const namesCommits = found.kind === 'file' && NAMES_COMMITS.test(inGit);
    if (namesCommits && !(await this.#evidence.isCopiedRef(found))) {
      const gitFolder = found.path.slice(0, -`/${inGit}`.length);
      this.#onlyCopies.set(gitFolder, 0);
    }
    return 'go on';
  }

  #noteCopy(path: string): void {
    if (this.#foldersWithCopies.has(folderOf(path))) return;
    for (const folder of foldersAbove(path)) this.#foldersWithCopies.add(folder);
  }

  /** Sums up the only copies, each under the topmost folder around it that holds no copy. */
  sums(): LeftThere[] {
    // The origin has such a file under another name, as the source of a `file:` package of pnpm.
    for (const [path, inode] of this.#linkedOnlyCopies)
      if (this.#linkedCopies.has(inode)) this.#onlyCopies.delete(path);

    const sized = [...this.#onlyCopies].map(([file, bytes]) => {
      const path =
        foldersAbove(file).findLast((folder) => !this.#foldersWithCopies.has(folder)) ?? file;
      return { path, files: 1, bytes };
    });
    return summedUp(sized).toSorted((one, other) => (one.path < other.path ? -1 : 1));
  }
}
