// A folder that a round removes may hold files that were never synced, such as `.env` or
// `node_modules`, so that the other endpoint has no copy. They stay, and a notice names them. A
// file is deleted along with the folder only if a tool can make it again, or the user asked for
// that.
import type { ExclusionReason } from '../../../protocol/sync/file-entry.ts';
import { folderOf, isWithin, nameOf, shownPath } from '../../../protocol/sync/tree-path.ts';
import { bytesOfText } from '../../../util/index.ts';
import { clearOn } from '../../endpoint/only-copy.ts';
import { lstatOrNull } from '../../files/byte-files.ts';
import { isRemadeByTool } from '../../rules/round/left-there.ts';
import {
  foldersAbove,
  isFileOrLink,
  pathsWhere,
  type Plan,
} from '../../rules/round/path-states.ts';
import { isMachineSpecific } from '../../rules/sent-dependencies.ts';
import type { Scan } from '../../scan/scan-types.ts';
import { DERIVED_CACHES } from '../../rules/tool-caches.ts';
import { namesOfPaths, quotedCommand } from '../notices/report.ts';
import type { Round } from '../running-round.ts';
import { firstStartMs, type Situation } from '../situation.ts';
import { RoundError } from '../tree-client.ts';

const DERIVED_FILE = /(?:^|\/)(?:\.eslintcache|\.DS_Store|\._[^/]*|[^/]*\.pyc)$/;

/** A package manager's record is about its folder, and keeps half a package alive if it stays. */
const isDerived = (path: string): boolean =>
  DERIVED_CACHES.has(nameOf(path)) || DERIVED_FILE.test(path) || isMachineSpecific(path);

interface Leftovers {
  readonly toDelete: readonly string[];
  readonly toKeep: readonly string[];
}

type MayDelete = (path: string, whyExcluded: ExclusionReason) => boolean;

/** @param mayDelete selects the paths to delete in addition to the derived caches */
function findLeftovers(
  { entries, excluded }: Pick<Scan, 'entries' | 'excluded'>,
  plan: Plan,
  mayDelete: MayDelete,
): Leftovers {
  const removedFolders = new Set(
    pathsWhere(
      plan,
      (planned, path) => planned?.kind !== 'folder' && entries.get(path)?.kind === 'folder',
    ),
  );
  if (removedFolders.size === 0) return { toDelete: [], toKeep: [] };

  const toDelete: string[] = [];
  const toKeep: string[] = [];
  for (const [path, why] of excluded) {
    if (!isWithin(folderOf(path), removedFolders)) continue;
    const isDerivedCache = why === 'cache' && isDerived(path);
    if (isDerivedCache || mayDelete(path, why)) toDelete.push(path);
    else toKeep.push(path);
  }

  const unplanned = pathsWhere(
    entries,
    (_, path) => !plan.has(path) && removedFolders.has(folderOf(path)),
  );
  return { toDelete, toKeep: [...toKeep, ...unplanned] };
}

/**
 * Clears removed folders here. Derived caches always go. Dependencies and other caches go only if a
 * job's `rm -r` names the folder, and they are older than the jobs.
 */
export async function clearRemovedHere(
  { store, report, request }: Pick<Round, 'request' | 'store' | 'report'>,
  { scans, jobs }: Situation,
  plan: Plan,
): Promise<void> {
  const root = bytesOfText(store.project.root);
  const namedByRm = new Set(jobs.flatMap((job) => job.cleared));
  const isGoneOrOlderThanJobs = (path: string): boolean => {
    const stat = lstatOrNull(`${root}/${path}`);
    return stat === null || stat.ctimeMs <= firstStartMs(jobs);
  };
  const mayDelete: MayDelete = (path, why) =>
    isRemadeByTool(why) && isWithin(path, namedByRm) && isGoneOrOlderThanJobs(path);

  const { toDelete, toKeep } = findLeftovers(scans.here, plan, mayDelete);
  await clearOn(store.endpoint, toDelete, (path) => (isDerived(path) ? 'remakeable' : 'unwanted'));

  const deletion = `a folder was deleted on ${request.nodeName}`;
  report.informIfAny(
    toKeep,
    (names) => `${deletion}, but what had not gone there is still here: ${names}`,
  );
}

/**
 * Deletes the dependencies that the node installed from folders that the round removes there. An
 * `overwrite` round deletes all but sockets, devices and the like.
 * @throws RoundError if a job would start with such a folder in the place of a file
 */
export async function clearRemovedThere(
  round: Round,
  { scans: { there } }: Situation,
  plan: Plan,
): Promise<void> {
  const { tree, report, request } = round;
  const isOverwrite = request.kind === 'overwrite';
  const mayDelete: MayDelete = (_, why) => isOverwrite && why !== 'special';
  const { toDelete, toKeep } = findLeftovers(there, plan, mayDelete);
  await clearOn(tree, toDelete, () => (isOverwrite ? 'unwanted' : 'remakeable'));

  // What commands have written into an install stays.
  const installs = toKeep.filter((path) => there.recordedDependencies.includes(path));
  const areGone = await tree.removeDependencies(installs);
  const removed = new Set(installs.filter((_, at) => areGone[at]));
  const staying = toKeep.filter((path) => !removed.has(path));

  if (request.starting.length > 0) refuseIfInTheWayOfFile(staying, plan, request.nodeName);
  const keptText = `what had not come from ${request.nodeName} is still there`;
  report.informIfAny(staying, (names) => `a folder is gone here, but ${keptText}: ${names}`);
}

function refuseIfInTheWayOfFile(leftovers: readonly string[], plan: Plan, node: string): void {
  const becomesFile = (folder: string): boolean => isFileOrLink(plan.get(folder));
  const blocking = leftovers.filter((path) => foldersAbove(path).some(becomesFile));
  const blockedFolder = blocking.flatMap(foldersAbove).find(becomesFile);
  if (blockedFolder === undefined) return;

  const problem = `${shownPath(blockedFolder)} is no folder here any more, but holds ${namesOfPaths(blocking)} on ${node}`;
  const command = quotedCommand(
    `run --on ${node} --exclude /${shownPath(blockedFolder)} -- COMMAND`,
  );
  throw new RoundError(
    'refused',
    `${problem}, of which there is no copy here; nothing was run. First move or remove it there by ${command}.`,
  );
}
