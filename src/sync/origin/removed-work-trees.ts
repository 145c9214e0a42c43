// Finds the git work trees that were removed here, and tells other nodes, so that they can delete
// their trees of them.
import { dirname, join, resolve } from 'node:path';
import { holdsPath, messageOf } from '../../util/index.ts';
import type { ThisNode } from '../../mesh/index.ts';
import { UNREADABLE, whenThere } from '../../platform/files/if-there.ts';
import { SmallFileReader } from '../../platform/files/small-file-reader.ts';
import { blockedPaths, userFiles } from '../../platform/files/user-files.ts';
import { FIRST_PROTOCOL_WITH_GONE } from './old-executors.ts';
import {
  type DiskIdentity,
  nodesWithTreeOf,
  type ProjectRegistry,
  type WorkTree,
} from './project-registry.ts';

/**
 * Tells connected nodes which git work trees were removed here. They delete their copies that hold
 * nothing unique.
 */
export async function reportRemoved(
  registry: ProjectRegistry,
  thisNode: Pick<ThisNode, 'link' | 'log'>,
): Promise<void> {
  for (const workTree of registry.workTrees) {
    // A work tree on a disk that hangs is skipped. It is checked again when the next job is sent.
    if (liesOnBlockedDisk(workTree)) continue;
    try {
      const found = await lookFor(workTree);
      if (found.kind === 'present') registry.noteDiskIdentity(workTree, found.diskIdentity);
      if (found.kind === 'removed') tellNodesWithTree(workTree, registry, thisNode);
    } catch (error) {
      const details = { root: workTree.root, error: messageOf(error) };
      thisNode.log.warn('it is not known whether a work tree was removed', details);
    }
  }
}

const liesOnBlockedDisk = ({ root, repository }: WorkTree): boolean =>
  blockedPaths().some((path) => holdsPath(path, root) || holdsPath(repository, path));

function tellNodesWithTree(
  removed: WorkTree,
  registry: ProjectRegistry,
  thisNode: Pick<ThisNode, 'link'>,
): void {
  for (const node of nodesWithTreeOf(removed)) {
    const link = thisNode.link(node);
    if (link === null || link.protocol < FIRST_PROTOCOL_WITH_GONE) continue;
    const wasSent = link.send({ t: 'ws.gone', projects: [removed.key] });
    if (wasSent) registry.noteTreeRemoved(removed, node);
  }
}

type Finding =
  | { readonly kind: 'present'; readonly diskIdentity: DiskIdentity }
  | { readonly kind: 'removed' | 'unknown' };

type SoughtWorkTree = Pick<WorkTree, 'root' | 'repository' | 'place'>;

const statOf = (path: string) => whenThere(userFiles.stat(path), UNREADABLE);

export async function lookFor(workTree: SoughtWorkTree): Promise<Finding> {
  const { root } = workTree;
  const rootStat = await statOf(root);
  if (rootStat === null) return { kind: (await wasDeleted(workTree)) ? 'removed' : 'unknown' };

  const parent = await statOf(dirname(root));
  if (parent === null || !(await userFiles.exists(join(root, '.git')))) return { kind: 'unknown' };
  return { kind: 'present', diskIdentity: { device: rootStat.dev, parent: parent.ino } };
}

/**
 * Whether a missing work tree was really deleted. It is also missing while its disk is unmounted,
 * and git may even prune it then. So its disk must be mounted, and either its parent folder is
 * still the same one, or git no longer lists it.
 */
async function wasDeleted({ root, repository, place: lastSeen }: SoughtWorkTree): Promise<boolean> {
  let nearestFolder = dirname(root);
  while (nearestFolder !== '/' && !(await userFiles.exists(nearestFolder)))
    nearestFolder = dirname(nearestFolder);
  const nearestStat = await statOf(nearestFolder);
  const isDiskMounted = nearestStat !== null && nearestStat.dev === lastSeen?.device;
  if (!isDiskMounted || !(await userFiles.exists(repository))) return false;

  const hasSameParent = nearestFolder === dirname(root) && nearestStat.ino === lastSeen.parent;
  return hasSameParent || !(await isListedByGit(root, repository));
}

/** A record that can't be read may be this work tree's, so it counts as listing it. */
async function isListedByGit(root: string, repository: string): Promise<boolean> {
  const reader = new SmallFileReader();
  const records = join(repository, 'worktrees');
  for (const name of await reader.names(records)) {
    const gitFile = await reader.text(join(records, name, 'gitdir'));
    if (gitFile === null || resolve(records, name, gitFile.trim(), '..') === root) return true;
  }
  return false;
}
