// A new work tree starts with a copy of another one's Cargo `target`. If each task has a work tree
// of its own, the last one is removed by then. So the tree of one removed work tree stays as a seed.
import { join } from 'node:path';
import { bytesOfText, GIB, MIB, systemCodeOf, textOfBytes } from '../../util/index.ts';
import { childPath, folderOf, nameOf } from '../../protocol/sync/tree-path.ts';
import { type Found, walkAfresh } from '../check/fresh-walk.ts';
import { lstatOrNull, readBytes } from '../files/byte-files.ts';
import { mayHoldSentSecret } from './sent-secrets.ts';
import type { Removal, Tree } from './tree.ts';
import type { TreeRegistry } from './tree-registry.ts';

/** `copy_build` of `copy.sh` copies no larger folder. */
const TARGET_BYTES_MAX = 2 * GIB;
const HOLDS_NO_TARGET = new Set(['.git', 'node_modules', 'target']);
/** What a build script has printed or made, and the lists of what rustc has read for a crate. */
const RESULT = /\/build\/[^/]+\/(?:output$|out\/)|\/deps\/[^/]+\.d$/;
/** A tree with a larger result, or with more in one `target`, is not searched and is no seed. */
const RESULT_BYTES_MAX = 16 * MIB;
const ALL_RESULTS_BYTES_MAX = 256 * MIB;
/** The end of any `OUT_DIR`, since the script may have run in an earlier tree. */
const OUT_DIR = /\/build\/[\w-]+-[\da-f]+\/out\b/;
const SETS_VARIABLE = /^cargo::?rustc-env=.*/gm;
const TAKEN_OUT_DIR = /^# env-dep:OUT_DIR=(.+)/m;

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

/** Whether the tree has a Cargo `target` that a new work tree could be given, and none that would break it. */
async function hasTargetIn(root: string): Promise<boolean> {
  const has = (path: string): boolean => lstatOrNull(`${bytesOfText(root)}/${path}`) !== null;
  const targets: string[] = [];
  await walkAfresh(root, 'tree', ({ kind, path }) => {
    const isTarget = kind === 'folder' && nameOf(path) === 'target' && has(`${path}/CACHEDIR.TAG`);
    if (isTarget && has(childPath(folderOf(path), 'Cargo.lock'))) targets.push(path);
    return HOLDS_NO_TARGET.has(nameOf(path)) ? 'skip' : 'go on';
  });

  const copied: string[] = [];
  for (const folder of targets.map((target) => join(root, textOfBytes(target))))
    if (await isSmallEnough(folder)) copied.push(folder);
  for (const folder of copied) if (await mayHoldItsPath(folder)) return false;
  return copied.length > 0;
}

/**
 * An `OUT_DIR` can get into a crate, or into the state of a tool such as CMake. Cargo makes neither
 * anew in a copy of `target`, so they would look for their files in a work tree that is gone.
 */
async function mayHoldItsPath(target: string): Promise<boolean> {
  const top = bytesOfText(target);
  let bytes = 0;
  let mayHold = false;
  await walkAfresh(target, 'tree', (found) => {
    if (found.kind === 'folder' || !RESULT.test(found.path)) return 'go on';
    if (found.kind === 'file') bytes += found.stat.size;
    mayHold = bytes > ALL_RESULTS_BYTES_MAX || mayReferToOutDir(top, found);
    return mayHold ? 'stop' : 'go on';
  });
  return mayHold;
}

function mayReferToOutDir(top: string, found: Found): boolean {
  if (found.kind === 'link') return OUT_DIR.test(found.target);
  const text = readBytes(`${top}/${found.path}`, RESULT_BYTES_MAX)?.toString('latin1');
  if (text === undefined) return true;
  if (found.path.endsWith('.d')) return takesOutDirForLater(text);

  // Other lines of `output`, such as `rustc-link-search`, do no harm: Cargo corrects their paths.
  const isPrinted = !found.path.includes('/out/');
  const parts = isPrinted ? (text.match(SETS_VARIABLE) ?? []) : [text];
  return parts.some((part) => OUT_DIR.test(part));
}

/** Most crates take their `OUT_DIR` only to include a file from it, which is then listed as an input. */
function takesOutDirForLater(depInfo: string): boolean {
  const [, outDir] = TAKEN_OUT_DIR.exec(depInfo) ?? [];
  return outDir !== undefined && !depInfo.includes(`\n${outDir.replaceAll(' ', '\\ ')}/`);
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
