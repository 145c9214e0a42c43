// The one gate through which trees are removed or overwritten. A tree is spare if it is idle, and a
// fresh proof finds no only copy in it. Any other tree goes only if its user has given it up.
import { DAY_MS, systemCodeOf, type Variables } from '../../util/index.ts';
import type { LeftThere } from '../../protocol/sync/changes.ts';
import { ONLY_COPY_PATHS_MAX } from '../../protocol/sync/only-copies.ts';
import { shownPath } from '../../protocol/sync/tree-path.ts';
import { onlyCopiesIn } from './only-copies.ts';
import type { Tree } from './tree.ts';
import type { TreeRegistry } from './tree-registry.ts';

/**
 * A proof reads the whole tree. So once it has found only copies in an unused tree, cleanups pass
 * over that tree for this long.
 */
const PASSED_OVER_MS = DAY_MS;
const WHOLE_TREE: LeftThere = { path: '.', files: 0, bytes: 0 };

export class SpareTrees {
  readonly #trees: TreeRegistry;
  readonly #env: Variables;
  /** The notes of only copies among which `removeForRoom` has found more than large builds. */
  readonly #withMoreThanBuilds = new WeakSet<object>();

  /** @param env the environment for git */
  constructor(trees: TreeRegistry, env: Variables) {
    this.#trees = trees;
    this.#env = env;
  }

  /**
   * Walks the tree, and notes its only copies in its record as `kept`.
   * @returns whether it has none
   */
  async prove(tree: Tree): Promise<boolean> {
    const found = await this.#onlyCopiesIn(tree, tree.removal?.isCertain === true);
    const kept = found.length === 0 ? undefined : keptNoteOf(found);
    const hasNews = kept !== tree.record.kept;
    tree.update({ kept });
    if (hasNews && this.#exists(tree)) tree.saveIfRoom();
    return found.length === 0;
  }

  /**
   * Calls `use` if the tree is spare, before any command can take it.
   * @returns null if it is not
   */
  async ifSpare<T>(tree: Tree, use: () => T | Promise<T>): Promise<T | null> {
    const wasKeptLately = Date.now() - (tree.record.kept?.atMs ?? 0) < PASSED_OVER_MS;
    return tree.isIdle && !wasKeptLately ? this.#ifProved(tree, use) : null;
  }

  /**
   * For cleanups that nobody has asked for.
   * @returns whether it has removed the tree
   */
  async removeIfSpare(tree: Tree): Promise<boolean> {
    return (await this.ifSpare(tree, () => this.giveUp(tree))) ?? false;
  }

  /** Like `removeIfSpare`, but a work tree that is only missing loses its large builds, too. */
  async removeForRoom(tree: Tree): Promise<void> {
    if (await this.removeIfSpare(tree)) return;
    const { kept } = tree.record;
    const isMissing = tree.removal?.isCertain === false;
    if (!isMissing || kept === undefined || this.#withMoreThanBuilds.has(kept)) return;

    const hasOnlyBuilds = async (): Promise<boolean> => {
      const givesUpBuilds = true;
      const others = await this.#onlyCopiesIn(tree, givesUpBuilds);
      if (others.length > 0) this.#withMoreThanBuilds.add(kept);
      return others.length === 0;
    };
    await this.#ifProved(tree, () => this.giveUp(tree), hasOnlyBuilds);
  }

  /**
   * Removes an unused tree without only copies, even if a round had yet to fetch something, such as
   * a deletion.
   */
  async removeIfProved(tree: Tree): Promise<boolean> {
    return (await this.#ifProved(tree, () => this.giveUp(tree))) ?? false;
  }

  /**
   * Removes a tree whatever it holds.
   * @returns false if it is gone by now, or if a command uses it
   */
  async giveUp(tree: Tree): Promise<boolean> {
    if (!this.#exists(tree) || tree.leases.size > 0) return false;
    await this.#trees.discard(tree);
    return true;
  }

  #onlyCopiesIn(tree: Tree, givesUpBuilds: boolean): Promise<LeftThere[]> {
    return onlyCopiesIn(tree, this.#env, givesUpBuilds).catch((error: unknown) => {
      if (systemCodeOf(error) === '') throw error;
      // A tree that can't be read stays, and must not stop the cleanup of the others.
      return [WHOLE_TREE];
    });
  }

  async #ifProved<T>(
    tree: Tree,
    use: () => T | Promise<T>,
    prove = () => this.prove(tree),
  ): Promise<T | null> {
    const { removal } = tree;
    const { usedMs } = tree.record;
    if (tree.leases.size > 0 || !(await prove())) return null;
    // A command may have come, and even gone, during the walk.
    const isUntouched =
      this.#exists(tree) && tree.leases.size === 0 && tree.record.usedMs === usedMs;
    const isPathInUseAgain = removal !== null && tree.removal === null;
    return isUntouched && !isPathInUseAgain ? use() : null;
  }

  #exists(tree: Tree): boolean {
    return this.#trees.find(tree.id) === tree;
  }
}

/** The record names the first only copies, and counts the others. */
function keptNoteOf(onlyCopies: readonly LeftThere[]): Tree['record']['kept'] {
  const paths = onlyCopies
    .slice(0, ONLY_COPY_PATHS_MAX)
    .map((one) => ({ ...one, path: shownPath(one.path) }));
  return { paths, more: onlyCopies.length - paths.length, atMs: Date.now() };
}
