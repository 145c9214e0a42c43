// Finds the git work trees that were removed here, and tells other nodes, so that they can delete
// their trees of them.
import { dirname, join, resolve } from 'node:path';
import { holdsPath, messageOf, type NodeId } from '../../util/index.ts';
import type { ThisNode } from '../../mesh/index.ts';
import { SmallFileReader } from '../../platform/files/small-file-reader.ts';
import { blockedPaths, userFiles } from '../../platform/files/user-files.ts';
import { MISSING, whenThere } from '../../platform/files/if-there.ts';
import type { TreeMessageOf } from '../../protocol/sync/tree-session.ts';
import { FIRST_PROTOCOL_WITH_GONE } from './old-executors.ts';
import { nodesWithTreeOf, type ProjectRegistry, type WorkTree } from './project-registry.ts';
import { projectKeyOf, type TreeJobs } from './tree-jobs.ts';

/** From this protocol on, a node remembers which work trees were removed. */
const REMOVALS_PROTOCOL = 11;
/** The times of files may be coarse, or come from a server's clock. */
const SLACK_MS = 60_000;

type Reporter = Pick<ThisNode, 'link' | 'log' | 'config'> & { readonly jobs: TreeJobs };

/**
 * Tells connected nodes which git work trees were removed here. They delete their copies that hold
 * nothing unique.
 */
export async function reportRemoved(registry: ProjectRegistry, thisNode: Reporter): Promise<void> {
  const withTrees = registry.workTrees.filter(({ warm }) => warm.length > 0);
  for await (const removed of removedAmong(withTrees, thisNode))
    tellNodesWithTree(removed, registry, thisNode);
}

/**
 * Before a node gets files, tells it which trees to give up first if it needs room. It keeps them
 * otherwise, since the new tree may be filled from them.
 */
export async function reportRemovedAhead(
  node: NodeId,
  registry: ProjectRegistry,
  thisNode: Reporter,
): Promise<void> {
  const link = thisNode.link(node);
  if (link === null || link.protocol < REMOVALS_PROTOCOL) return;
  const withTree = registry.workTrees.filter((one) => nodesWithTreeOf(one).includes(node));
  for await (const removed of removedAmong(withTree, thisNode))
    link.send({ ...goneMessage(removed, thisNode), only_notes: true });
}

/** A newly linked node may have missed a report, or have had a release that forgot it. */
export async function reportRemovedAgain(
  node: NodeId,
  registry: ProjectRegistry,
  thisNode: Reporter,
): Promise<void> {
  const link = thisNode.link(node);
  if (link === null || link.protocol < REMOVALS_PROTOCOL) return;
  for await (const removed of removedAmong(registry.workTrees, thisNode))
    link.send(goneMessage(removed, thisNode));
}

/** Yields each at once, since a new work tree may soon take its path. */
export async function* removedAmong(
  workTrees: readonly WorkTree[],
  { log, jobs }: Reporter,
): AsyncGenerator<WorkTree> {
  for (const workTree of workTrees) {
    // A work tree on a disk that hangs is skipped. It is checked again when the next job is sent.
    if (liesOnBlockedDisk(workTree)) continue;
    try {
      if (await wasRemoved(workTree, jobs)) yield workTree;
    } catch (error) {
      const details = { root: workTree.root, error: messageOf(error) };
      log.warn('it is not known whether a work tree was removed', details);
    }
  }
}

function goneMessage({ key }: WorkTree, { config: { sync } }: Reporter): TreeMessageOf<'ws.gone'> {
  const budget = { bytes_max: sync.ignored_bytes_max, files_max: sync.ignored_files_max };
  return { t: 'ws.gone', projects: [key], budget };
}

const liesOnBlockedDisk = ({ root, repository }: WorkTree): boolean =>
  blockedPaths().some((path) => holdsPath(path, root) || holdsPath(repository, path));

function tellNodesWithTree(removed: WorkTree, registry: ProjectRegistry, thisNode: Reporter): void {
  for (const node of nodesWithTreeOf(removed)) {
    const link = thisNode.link(node);
    if (link === null || link.protocol < FIRST_PROTOCOL_WITH_GONE) continue;
    const wasSent = link.send(goneMessage(removed, thisNode));
    if (wasSent) registry.noteTreeRemoved(removed, node);
  }
}

/**
 * A work tree is also missing while its disk is unmounted, and then the folder above it is missing
 * or empty. So that folder must hold something else, or git must no longer list the work tree.
 * @throws the system's error if the path can't be looked at
 */
async function wasRemoved({ key, root, repository }: WorkTree, jobs: TreeJobs): Promise<boolean> {
  const isMissing = (await whenThere(userFiles.lstat(root), MISSING)) === null;
  if (!isMissing || !(await userFiles.exists(repository))) return false;

  const reader = new SmallFileReader();
  const record = await gitRecordOf(root, repository, reader);
  // `apply` follows a moved folder, and needs its tree and store. After `mv`, git lists the old path.
  const unreturned = jobs.all.find(
    (job) => projectKeyOf(job) === key && job.returns && job.stage !== 'returned',
  );
  if (unreturned !== undefined)
    return record === null && !(await wasAnyMoved(repository, unreturned.sinceMs));

  if (record === null) return true;
  // `git worktree lock` is meant for a disk that is not always mounted.
  if (await reader.exists(join(record, 'locked'))) return false;
  return (await reader.names(dirname(root))).length > 0;
}

/** git writes a new work tree's `gitdir` before its `commondir`, and again when it moves it. */
async function wasAnyMoved(repository: string, sinceMs: number): Promise<boolean> {
  const records = join(repository, 'worktrees');
  for (const name of await new SmallFileReader().names(records)) {
    const moved = await whenThere(userFiles.stat(join(records, name, 'gitdir')), MISSING);
    const made = await whenThere(userFiles.stat(join(records, name, 'commondir')), MISSING);
    if (moved && made && moved.mtimeMs > Math.max(made.mtimeMs, sinceMs - SLACK_MS)) return true;
  }
  return false;
}

/** A record that can't be read may be this work tree's, so it counts as that. */
async function gitRecordOf(
  root: string,
  repository: string,
  reader: SmallFileReader,
): Promise<string | null> {
  const records = join(repository, 'worktrees');
  for (const name of await reader.names(records)) {
    const record = join(records, name);
    const gitFile = await reader.text(join(record, 'gitdir'));
    if (gitFile === null || resolve(record, gitFile.trim(), '..') === root) return record;
  }
  return null;
}
