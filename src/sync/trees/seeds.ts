// A new work tree starts with a copy of another one's Cargo `target`. If each task has a work tree
// of its own, the last one is removed by then. So the tree of one removed work tree stays as a seed.
import { join } from 'node:path';
import { bytesOfText, GIB, systemCodeOf, textOfBytes } from '../../util/index.ts';
import { childPath, folderOf, nameOf } from '../../protocol/sync/tree-path.ts';
import { walkAfresh } from '../check/fresh-walk.ts';
import { lstatOrNull } from '../files/byte-files.ts';
import { mayHoldSentSecret } from './sent-secrets.ts';
import type { Removal, Tree } from './tree.ts';
import type { TreeRegistry } from './tree-registry.ts';

/** `copy_build` of `copy.sh` copies no larger folder. */
const TARGET_BYTES_MAX = 2 * GIB;
const HOLDS_NO_TARGET = new Set(['.git', 'node_modules', 'target']);

export class Seeds {
  readonly #trees: TreeRegistry;
  /** A tree does not change while its removal holds and no command uses it, so one walk is enough. */
  readonly #verdicts = new WeakMap<Removal, boolean>();

  constructor(trees: TreeRegistry) {
    this.#trees = trees;
  }

  /** The unused trees that compete with this one to be its repository's seed, the newest first. */
  rivalsOf(tree: Tree): Tree[] {
    return this.#trees
      .ofRepository(tree)
      .filter(({ removal, leases }) => removal?.isCertain === true && leases.size === 0);
  }

  async includes(tree: Tree): Promise<boolean> {
    if (tree.removal?.isCertain !== true) return false;
    for (const rival of this.rivalsOf(tree))
      if (await this.#qualifies(rival)) return rival === tree;
    return false;
  }

  async #qualifies(tree: Tree): Promise<boolean> {
    const { removal } = tree;
    if (removal === null) return false;
    const verdict = this.#verdicts.get(removal) ?? (await canBeSeed(tree).catch(asUnreadable));
    this.#verdicts.set(removal, verdict);
    return verdict;
  }
}

/** A sent secret must not outlive its work tree. */
async function canBeSeed(tree: Tree): Promise<boolean> {
  return !mayHoldSentSecret(tree) && (await hasTargetIn(tree.root));
}

function asUnreadable(error: unknown): false {
  if (systemCodeOf(error) === '') throw error;
  return false;
}

/** Whether the tree has a Cargo `target` that a new work tree could be given. */
async function hasTargetIn(root: string): Promise<boolean> {
  const has = (path: string): boolean => lstatOrNull(`${bytesOfText(root)}/${path}`) !== null;
  const targets: string[] = [];
  await walkAfresh(root, 'tree', ({ kind, path }) => {
    const isTarget = kind === 'folder' && nameOf(path) === 'target' && has(`${path}/CACHEDIR.TAG`);
    if (isTarget && has(childPath(folderOf(path), 'Cargo.lock'))) targets.push(path);
    return HOLDS_NO_TARGET.has(nameOf(path)) ? 'skip' : 'go on';
  });

  for (const target of targets)
    if (await isSmallEnough(join(root, textOfBytes(target)))) return true;
  return false;
}

/** Cargo gives many files a second name. Each counts once, as for `du`. */
async function isSmallEnough(folder: string): Promise<boolean> {
  const counted = new Set<number>();
  let bytes = 0;
  await walkAfresh(folder, 'tree', (found) => {
    if (found.kind !== 'file' || counted.has(found.stat.ino)) return 'go on';
    counted.add(found.stat.ino);
    bytes += found.stat.size;
    return bytes > TARGET_BYTES_MAX ? 'stop' : 'go on';
  });
  return bytes <= TARGET_BYTES_MAX;
}
