// `init` finds lines by their names, and a name does not say that a line is harmless. So two guards
// stand before the run here of a line that the user has not named: its recipe, and its run on the nodes.
import { lstatSync, readdirSync, rmSync, type Stats } from 'node:fs';
import { dirname, join } from 'node:path';
import type { ComparedRun } from '../../client/compare/comparison.ts';
import { removeEmptyFolders } from '../../client/project/this-project.ts';
import { lossesBy } from '../../client/recipe-losses.ts';
import { ifThere, MISSING } from '../../platform/files/if-there.ts';
import { withParents } from '../../platform/files/with-parents.ts';
import { MeshError, namesOf } from '../../util/index.ts';
import { say, type Session, specOf } from './session.ts';

/** Why the line's recipe forbids trying it, as a clause; null if it does not. */
export async function whyRecipeMayHarm(session: Session, line: string): Promise<string | null> {
  const { paths, hasUnknownPath } = await lossesBy(specOf(session, line), session.machineLists);
  if (paths.length > 0) return `it may remove or overwrite ${namesOf(paths)}`;
  return hasUnknownPath ? 'it changes a path that is known only when it runs' : null;
}

/** Lets a line run here only if it has changed no file of the user on a node, and tidies up after it. */
export class FileGuard {
  readonly #session: Session;
  /** The unignored files that a node has made, and that the run here is about to make. Null outside of such a run. */
  #expected: readonly string[] | null = null;
  /** Those that it has made, with their times. */
  readonly #made = new Map<string, number>();
  /** The folders that a node has made anew. A tool may give their files other names here, as Cargo does. */
  readonly #newFolders = new Set<string>();
  /** What somebody else has put into those. */
  #ofOthers: ReadonlySet<string> = new Set();

  constructor(session: Session) {
    this.#session = session;
  }

  /** @throws MeshError `refused` if the line must not run here */
  async beforeLocalRun(ofNodes: readonly ComparedRun[]): Promise<void> {
    for (const { node, changed } of ofNodes) {
      const own = changed.filter((path) => this.#statOf(path) !== null && !this.#isAsMade(path));
      if (own.length > 0)
        throw new MeshError('refused', `on ${node} it has changed or deleted ${namesOf(own)}`);
    }

    const faulty = ofNodes.find(({ causes }) => causes.length > 0);
    const hasPassed = ofNodes.some((run) => run.causes.length === 0 && run.return_code === 0);
    if (faulty !== undefined && !hasPassed) {
      const why = `${faulty.node} could not show what it changes: ${faulty.causes.join('; ')}`;
      throw new MeshError('refused', why);
    }
    this.#expected = ofNodes.flatMap(({ changed }) => changed);

    for (const path of this.#expected) {
      const top = withParents(dirname(path)).findLast((one) => this.#statOf(one) === null);
      if (top !== undefined) this.#newFolders.add(top);
    }
    this.#ofOthers = new Set(this.#inNewFolders().filter((path) => !this.#isAsMade(path)));
  }

  afterLocalRun(): void {
    if (this.#expected === null) return;
    const inNewFolders = this.#inNewFolders().filter((path) => !this.#ofOthers.has(path));
    for (const path of [...this.#expected, ...inNewFolders]) {
      const found = this.#statOf(path);
      if (found?.isDirectory() === false) this.#made.set(path, found.mtimeMs);
    }
    this.#expected = null;
  }

  /** Comes after the last line, since a check may need what a build has made. */
  removeMadeFiles(): void {
    const paths = [...this.#made.keys()].filter((path) => this.#isAsMade(path));
    for (const path of paths) rmSync(join(this.#session.root, path));
    const folders = [...this.#newFolders, ...this.#inNewFolders()].filter((path) =>
      this.#isFolder(path),
    );
    removeEmptyFolders(folders.map((path) => join(this.#session.root, path)));
    if (paths.length > 0)
      say(this.#session, '', `Removed what the runs have made anew: ${namesOf(paths)}.`);
  }

  /** A file that somebody has saved since is theirs. */
  #isAsMade(path: string): boolean {
    return this.#made.has(path) && this.#made.get(path) === this.#statOf(path)?.mtimeMs;
  }

  #inNewFolders(): string[] {
    return [...this.#newFolders]
      .filter((folder) => this.#isFolder(folder))
      .flatMap((folder) => this.#pathsBelow(folder));
  }

  /** Follows no link, which may lead to the user's files. */
  #pathsBelow(folder: string): string[] {
    const paths = readdirSync(join(this.#session.root, folder)).map((name) => join(folder, name));
    return paths.flatMap((path) =>
      this.#isFolder(path) ? [path, ...this.#pathsBelow(path)] : path,
    );
  }

  #isFolder(path: string): boolean {
    return this.#statOf(path)?.isDirectory() === true;
  }

  #statOf(path: string): Stats | null {
    return ifThere(() => lstatSync(join(this.#session.root, path)), MISSING);
  }
}
