// Finds the git work trees that are gone here, and tells other nodes, so that they can delete their
// trees of them.
import { dirname, join, resolve } from 'node:path';
import { holdsPath, messageOf, type NodeId } from '../../util/index.ts';
import type { ThisNode } from '../../mesh/index.ts';
import { SmallFileReader } from '../../platform/files/small-file-reader.ts';
import { blockedPaths, userFiles } from '../../platform/files/user-files.ts';
import { MISSING, whenThere } from '../../platform/files/if-there.ts';
import type { TreeMessage } from '../../protocol/sync/tree-session.ts';
import { nodesWithTreeOf, type ProjectRegistry, type WorkTree } from './project-registry.ts';
import { projectKeyOf, type TreeJobs } from './tree-jobs.ts';

/** The times of files may be coarse, or come from a server's clock. */
const SLACK_MS = 60_000;

type Reporter = Pick<ThisNode, 'link' | 'log' | 'config'> & { readonly jobs: TreeJobs };

/**
 * - `there`: its folder exists.
 * - `kept`: its folder is gone, but no tree may go, as for a locked work tree.
 * - `missing`: its folder is gone or moved while git lists it, so it may come back.
 * - `removed`: git has dropped it.
 */
type Fate = 'there' | 'kept' | 'missing' | 'removed';
const isGone = (fate: Fate): boolean => fate === 'missing' || fate === 'removed';

/**
 * Tells connected nodes which git work trees are gone here, and what has become of the missing ones.
 * They delete their copies that hold nothing unique.
 */
export async function reportRemoved(registry: ProjectRegistry, thisNode: Reporter): Promise<void> {
  const withTrees = registry.workTrees.filter((one) => nodesToTell(one, registry).size > 0);
  for await (const found of fatesOf(withTrees, thisNode, registry)) {
    for (const node of nodesToTell(found.workTree, registry)) {
      if (!isNewsTo(node, found, registry)) continue;
      const wasSent = tell(node, found, registry, thisNode);
      if (wasSent && isGone(found.fate)) registry.noteTreeRemoved(found.workTree, node);
    }
  }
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
  if (thisNode.link(node) === null) return;
  const withTree = registry.workTrees.filter((one) => nodesToTell(one, registry).has(node));
  for await (const found of fatesOf(withTree, thisNode, registry))
    if (isNewsTo(node, found, registry))
      tell(node, { ...found, onlyNotes: true }, registry, thisNode);
}

/** A newly linked node may have missed a report. */
export async function reportRemovedAgain(
  node: NodeId,
  registry: ProjectRegistry,
  thisNode: Reporter,
): Promise<void> {
  if (thisNode.link(node) === null) return;
  for await (const found of fatesOf(registry.workTrees, thisNode, registry))
    tell(node, found, registry, thisNode);
}

export async function* removedAmong(
  workTrees: readonly WorkTree[],
  thisNode: Reporter,
): AsyncGenerator<WorkTree> {
  for await (const { workTree, fate } of fatesOf(workTrees, thisNode))
    if (isGone(fate)) yield workTree;
}

interface Report {
  readonly workTree: WorkTree;
  readonly fate: Fate;
  /** For now, the tree is to go only if its room is needed. */
  readonly onlyNotes?: true;
}

/** Yields each at once, since a new work tree may soon take its path. */
async function* fatesOf(
  workTrees: readonly WorkTree[],
  { log, jobs }: Reporter,
  registry?: ProjectRegistry,
): AsyncGenerator<Report> {
  const recordsByRepository = new Map<string, GitRecord[]>();
  const recordsOf = async (repository: string): Promise<GitRecord[]> => {
    const records = recordsByRepository.get(repository) ?? (await readGitRecords(repository));
    recordsByRepository.set(repository, records);
    return records;
  };

  for (const workTree of workTrees) {
    // A work tree on a disk that hangs is skipped. It is checked again when the next job is sent.
    if (liesOnBlockedDisk(workTree)) continue;
    const { root, repository } = workTree;
    const sighting = registry?.sightingOf(workTree) ?? { seenMs: Date.now() };
    try {
      const askedMs = Date.now();
      if ((await whenThere(userFiles.lstat(root), MISSING)) !== null) {
        sighting.seenMs = askedMs;
        yield { workTree, fate: 'there' };
      } else if (await userFiles.exists(repository)) {
        const records = await recordsOf(repository);
        yield { workTree, fate: await fateOfAbsent(workTree, records, sighting.seenMs, jobs) };
      }
    } catch (error) {
      log.warn('it is not known whether a work tree was removed', {
        root,
        error: messageOf(error),
      });
    }
  }
}

const liesOnBlockedDisk = ({ root, repository }: WorkTree): boolean =>
  blockedPaths().some((path) => holdsPath(path, root) || holdsPath(repository, path));

const nodesToTell = (workTree: WorkTree, registry: ProjectRegistry): Set<NodeId> =>
  new Set([...nodesWithTreeOf(workTree), ...registry.sightingOf(workTree).told.keys()]);

function isNewsTo(node: NodeId, { workTree, fate }: Report, registry: ProjectRegistry): boolean {
  const wasToldMissing = registry.sightingOf(workTree).told.get(node) === 'missing';
  if (!isGone(fate)) return wasToldMissing;
  return fate === 'removed' || !wasToldMissing || nodesWithTreeOf(workTree).includes(node);
}

function tell(
  node: NodeId,
  report: Report,
  registry: ProjectRegistry,
  thisNode: Reporter,
): boolean {
  if (thisNode.link(node)?.send(messageAbout(report, thisNode)) !== true) return false;

  const { told } = registry.sightingOf(report.workTree);
  if (report.fate === 'missing') told.set(node, 'missing');
  else if (!isGone(report.fate) && told.has(node)) told.set(node, 'back');
  else if (report.onlyNotes !== true) told.delete(node);
  return true;
}

function messageAbout(
  { workTree, fate, onlyNotes }: Report,
  { config: { sync } }: Reporter,
): TreeMessage {
  const projects = [workTree.key];
  if (!isGone(fate)) return { t: 'ws.back', projects };

  const budget = { bytes_max: sync.ignored_bytes_max, files_max: sync.ignored_files_max };
  const isCertain = fate === 'removed';
  return { t: 'ws.gone', projects, budget, only_notes: onlyNotes, is_certain: isCertain };
}

/** @param seenMs when its folder was last seen */
async function fateOfAbsent(
  { key, root }: WorkTree,
  records: readonly GitRecord[],
  seenMs: number,
  jobs: TreeJobs,
): Promise<Fate> {
  const unreturned = jobs.all.find(
    (job) => projectKeyOf(job) === key && job.returns && job.stage !== 'returned',
  );
  // Git does not say from where it has moved a work tree, so any that it has moved since may be this.
  const sinceMs = (unreturned?.sinceMs ?? seenMs) - SLACK_MS;
  const atPath = records.filter((record) => record.root === null || record.root === root);
  const listing = [
    ...atPath,
    ...records.filter(({ movedMs }) => movedMs !== null && movedMs > sinceMs),
  ];
  if (listing.length === 0) return 'removed';

  // `apply` follows a moved folder, and needs its tree and store. After `mv`, git lists the old path.
  if (unreturned !== undefined) return 'kept';
  // `git worktree lock` is meant for a disk that is not always mounted.
  if (listing.some(({ isLocked }) => isLocked)) return 'kept';
  // While its disk is not mounted, the folder above a work tree is missing or empty.
  const isUnmounted =
    atPath.length > 0 && (await new SmallFileReader().names(dirname(root))).length === 0;
  return isUnmounted ? 'kept' : 'missing';
}

/** What git knows of one of its linked work trees. */
interface GitRecord {
  /** Null if that can't be read, so that it may be any work tree's. */
  readonly root: string | null;
  readonly isLocked: boolean;
  /** Null if git has never moved it. */
  readonly movedMs: number | null;
}

async function readGitRecords(repository: string): Promise<GitRecord[]> {
  const reader = new SmallFileReader();
  const records: GitRecord[] = [];
  for (const name of await reader.names(join(repository, 'worktrees'))) {
    const record = join(repository, 'worktrees', name);
    const gitFile = await reader.text(join(record, 'gitdir'));
    // git writes a new work tree's `gitdir` before its `commondir`, and again when it moves it.
    const moved = await whenThere(userFiles.stat(join(record, 'gitdir')), MISSING);
    const made = await whenThere(userFiles.stat(join(record, 'commondir')), MISSING);
    records.push({
      root: gitFile === null ? null : resolve(record, gitFile.trim(), '..'),
      isLocked: await reader.exists(join(record, 'locked')),
      movedMs: moved && made && moved.mtimeMs > made.mtimeMs ? moved.mtimeMs : null,
    });
  }
  return records;
}
