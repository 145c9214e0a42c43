// Finds the git work trees that were removed here, and tells other nodes, so that they can delete
// their trees of them.
import { dirname, join, resolve } from 'node:path';
import { holdsPath, messageOf } from '../../util/index.ts';
import type { ThisNode } from '../../mesh/index.ts';
import { SmallFileReader } from '../../platform/files/small-file-reader.ts';
import { blockedPaths, userFiles } from '../../platform/files/user-files.ts';
import { FIRST_PROTOCOL_WITH_GONE } from './old-executors.ts';
import { nodesWithTreeOf, type ProjectRegistry, type WorkTree } from './project-registry.ts';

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
      if (await wasRemoved(workTree)) tellNodesWithTree(workTree, registry, thisNode);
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

/**
 * A work tree is also missing while its disk is unmounted, and then the folder above it is missing
 * or empty. So that folder must hold something else, or git must no longer list the work tree.
 */
async function wasRemoved({ root, repository }: WorkTree): Promise<boolean> {
  if ((await userFiles.exists(root)) || !(await userFiles.exists(repository))) return false;
  const neighbours = await new SmallFileReader().names(dirname(root));
  return neighbours.length > 0 || !(await isListedByGit(root, repository));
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
