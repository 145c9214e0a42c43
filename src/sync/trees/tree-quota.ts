import { statfsSync, type Stats } from 'node:fs';
import { DAY_MS, formatSize, KIB, MIB, type NodeId } from '../../util/index.ts';
import { serverFolderOf } from '../../commands/rules/environment/server-tools.ts';
import { freeDiskSpace } from '../../platform/files/disk-space.ts';
import { ifThere } from '../../platform/files/if-there.ts';
import { makeRoom } from '../../platform/storage/room.ts';
import type { TreeFault } from '../../protocol/sync/tree-calls.ts';
import { walkAfresh } from '../check/fresh-walk.ts';
import type { SpareTrees } from './spare-trees.ts';
import type { Tree } from './tree.ts';
import type { TreeRegistry } from './tree-registry.ts';

export const DISK_FULL = {
  code: 'no_space',
  message: 'the disk there is full: `meshwork prune --yes` on that node makes room',
} as const;
/**
 * Writing into trees must leave this much of the disk free, or a sixteenth of the disk if that is
 * less. It includes the reserve. The rest is for what the command builds and prints, which can't
 * remove spare trees.
 */
const FREE_BYTES_MIN = 64 * MIB;
const FREE_SHARE_MIN = 1 / 16;
/** A copy that is sent ahead may never be used, so it leaves these shares free. */
const QUOTA_SHARE_LEFT_AHEAD = 1 / 2;
const DISK_SHARE_LEFT_AHEAD = 1 / 5;
/** Even the smallest file or folder takes this much of a usual disk. */
const BLOCK_BYTES = 4 * KIB;
/** The projects of one origin are limited, since even a small project needs folders and records. */
const PROJECTS_MAX = 1024;
/** An origin's trees are summed up again after this many bytes, not for each call. */
const UNCOUNTED_BYTES_MAX = 64 * MIB;

/**
 * Enforces each origin's limits of bytes and of projects. It makes room for bytes by removing spare
 * trees: those that are unused and hold nothing unique.
 */
export class TreeQuota {
  readonly #trees: TreeRegistry;
  readonly #spare: SpareTrees;
  readonly #quotaBytes: number;
  /** How much more each origin may write before its trees are counted again. */
  readonly #granted = new Map<NodeId, number>();

  constructor(trees: TreeRegistry, spare: SpareTrees, quotaBytes: number) {
    this.#trees = trees;
    this.#spare = spare;
    this.#quotaBytes = quotaBytes;
  }

  /**
   * Makes room for `bytes` in a tree, by removing old output and spare trees. For a copy that is sent
   * ahead, nothing is removed.
   * @param entries how many files and folders they make up
   * @returns null, or why there is no room
   */
  async reserve(tree: Tree, bytes: number, entries = 0): Promise<TreeFault | null> {
    const diskBytes = bytes + entries * BLOCK_BYTES;
    const fault = tree.isFilledAhead
      ? await this.#findRoomAhead(tree, bytes, diskBytes)
      : await this.#makeRoomFor(tree, bytes, diskBytes);
    if (fault === null) tree.update({ bytes: tree.record.bytes + bytes, measuredMs: 0 });
    return fault;
  }

  /** The fault is neither `quota` nor `no_space`, since a command may well get that room. */
  async #findRoomAhead(tree: Tree, bytes: number, diskBytes: number): Promise<TreeFault | null> {
    const declined = (share: string): TreeFault => ({
      code: 'refused',
      message: `a copy that is sent ahead must leave ${share} there free`,
    });
    if (!leavesFree(tree.meta, diskBytes, DISK_SHARE_LEFT_AHEAD))
      return declined('a fifth of the disk');

    const bytesMax = this.#quotaBytes * (1 - QUOTA_SHARE_LEFT_AHEAD);
    if ((await this.#measuredBytesLeft(tree.origin, bytesMax - bytes)) < 0)
      return declined('half of the quota');

    this.#granted.delete(tree.origin);
    return null;
  }

  async #makeRoomFor(tree: Tree, bytes: number, diskBytes: number): Promise<TreeFault | null> {
    const { origin } = tree;
    let granted = this.#granted.get(origin) ?? 0;
    if (granted < bytes) {
      const leftAfterWriting = await this.#shrink(origin, this.#quotaBytes - bytes, tree);
      granted = Math.min(leftAfterWriting, UNCOUNTED_BYTES_MAX) + bytes;
    }
    if (granted < bytes) {
      const message = `your projects there would take more than ${formatSize(this.#quotaBytes)} (workspaces.quota_bytes on that node), and none is spare: \`meshwork workspaces\` there names what they alone hold, and \`meshwork workspaces rm NAME\` removes one`;
      return { code: 'quota', message };
    }

    const neededBytes = diskBytes + roomForCommand(tree);
    await this.#removeSentAhead(tree, () => freeDiskSpace(tree.meta).bytes < neededBytes);
    // On a disk that is still full, old output goes, and then all spare trees of the origin.
    const isDiskFull = (): boolean => !makeRoom(tree.meta, neededBytes);
    if (isDiskFull()) await this.#shrink(origin, 0, tree, isDiskFull);
    if (isDiskFull()) return DISK_FULL;

    this.#granted.set(origin, granted - bytes);
    return null;
  }

  /** All origins share the disk, so none of them may fill it with what no command has used. */
  async #removeSentAhead(exempt: Tree, isRoomShort: () => boolean): Promise<void> {
    if (!isRoomShort()) return;
    for (const tree of this.#trees.all().filter(isOnlyAhead))
      if (tree !== exempt && isRoomShort()) await this.#spare.removeIfSpare(tree);
  }

  /**
   * A command reserves no room for what it builds, and the next work tree's build is about as large as
   * the last one's. So the tree of a work tree that is gone goes once the disk could not take its like.
   * @param usedProject its work tree is back, whatever was reported
   */
  async makeRoomForBuilds(origin: NodeId, usedProject?: string): Promise<void> {
    const others = this.#trees.projects(origin).filter((project) => project !== usedProject);
    for (const project of others) {
      for (const tree of this.#trees.of(origin, project)) {
        const hasRoomFor = (bytes: number): boolean =>
          ifThere(() => freeDiskSpace(tree.meta).bytes >= bytes + roomForCommand(tree)) ?? true;
        if (hasRoomFor(this.#quotaBytes)) return;
        if (tree.removal !== null && !hasRoomFor(await this.bytesOf(tree)))
          await this.#spare.removeForRoom(tree);
      }
    }
  }

  hasRoomForProject(origin: NodeId, project: string): boolean {
    const projects = this.#trees.projects(origin);
    return projects.includes(project) || projects.length < PROJECTS_MAX;
  }

  /**
   * Removes spare trees that were not used for `keepDays`, and those of work trees that are gone.
   * Then it removes more until each origin fits into its quota.
   */
  async sweep(keepDays: number): Promise<void> {
    for (const tree of this.#trees.all()) {
      const isOld = Date.now() - tree.record.usedMs > keepDays * DAY_MS;
      const isDue = isOld || tree.removal !== null;
      if (isDue && (await this.#spare.removeIfSpare(tree))) continue;
      // Measuring updates the recorded size, by which `#shrink` decides below.
      if (tree.leases.size === 0) await this.bytesOf(tree);
    }
    await this.#trees.emptyTrash();
    for (const origin of this.#trees.origins()) {
      await this.#shrink(origin, this.#quotaBytes, null);
      await this.makeRoomForBuilds(origin);
    }
  }

  /** The size of a tree, measured anew if it may have changed. */
  async bytesOf(tree: Tree): Promise<number> {
    const isUnchanged = tree.record.measuredMs >= tree.record.usedMs && tree.leases.size === 0;
    if (isUnchanged) return tree.record.bytes;

    const bytes = (await folderBytes(tree.root)) + (await folderBytes(serverFolderOf(tree.root)));
    tree.update({ bytes, measuredMs: Date.now() });
    if (this.#trees.find(tree.id) === tree) tree.saveIfRoom();
    return tree.record.bytes;
  }

  /**
   * Removes spare trees except `exempt`.
   * @param isStillFull whether it is still worth the large builds of a missing work tree
   * @returns the bytes left of `bytesMax`, maybe negative
   */
  async #shrink(
    origin: NodeId,
    bytesMax: number,
    exempt: Tree | null,
    isStillFull = (): boolean => true,
  ): Promise<number> {
    const bytesLeft = (): number => this.#bytesLeft(origin, bytesMax);
    if ((await this.#measuredBytesLeft(origin, bytesMax)) >= 0) return bytesLeft();

    for (const tree of this.#inOrderOfRemoval(origin)) {
      if (bytesLeft() >= 0 || tree === exempt) continue;
      if (isStillFull()) await this.#spare.removeForRoom(tree);
      else await this.#spare.removeIfSpare(tree);
    }
    return bytesLeft();
  }

  #bytesLeft(origin: NodeId, bytesMax: number): number {
    return this.#trees.all([origin]).reduce((left, { record }) => left - record.bytes, bytesMax);
  }

  /** The recorded sizes may be too high, so the trees are measured before room counts as short. */
  async #measuredBytesLeft(origin: NodeId, bytesMax: number): Promise<number> {
    if (this.#bytesLeft(origin, bytesMax) < 0)
      for (const tree of this.#trees.all([origin])) await this.bytesOf(tree);
    return this.#bytesLeft(origin, bytesMax);
  }

  /**
   * The trees that were only sent ahead, then those of removed, of missing and of live work trees,
   * each the oldest first.
   */
  #inOrderOfRemoval(origin: NodeId): Set<Tree> {
    const oldestFirst = this.#trees.all([origin]).sort((a, b) => a.record.usedMs - b.record.usedMs);
    const removed = oldestFirst.filter(({ removal }) => removal?.isCertain === true);
    const missing = oldestFirst.filter(({ removal }) => removal?.isCertain === false);
    return new Set([...oldestFirst.filter(isOnlyAhead), ...removed, ...missing, ...oldestFirst]);
  }
}

const isOnlyAhead = ({ record }: Tree): boolean => record.isOnlyAhead === true;

/** As in `df`, the blocks that are kept for root are no part of the disk. */
function leavesFree(folder: string, bytes: number, share: number): boolean {
  const { blocks, bfree, bavail, bsize } = statfsSync(folder);
  const usableBytes = (blocks - bfree + bavail) * bsize;
  return freeDiskSpace(folder).bytes - bytes >= usableBytes * share;
}

function roomForCommand({ meta }: Tree): number {
  const { blocks, bsize } = statfsSync(meta);
  const freeBytesMin = Math.min(FREE_BYTES_MIN, blocks * bsize * FREE_SHARE_MIN);
  return freeBytesMin - freeDiskSpace(meta).reserveBytes;
}

/** What can't be read counts as empty, and so does a link that a job has put in the root's place. */
export async function folderBytes(
  root: string,
  sizeOf = ({ size }: Stats) => size,
): Promise<number> {
  let bytes = 0;
  await walkAfresh(root, 'tree', (found) => {
    if (found.kind !== 'folder' && found.kind !== 'unreadable') bytes += sizeOf(found.stat);
    return 'go on';
  });
  return bytes;
}
