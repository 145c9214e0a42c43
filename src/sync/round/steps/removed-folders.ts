// A folder that a round removes may hold files that were never synced, such as `.env` or
// `node_modules`, so that the other endpoint has no copy. They stay, and a notice names them. A
// file is deleted along with the folder only if a tool can make it again (`remakeable`) or the user
// asked for that (`unwanted`). The plan says what each path is to hold after the round, and a
// scan's `excluded` gives the reason for each path that it leaves out.
import { bytesOfText } from '../../../util/index.ts';
import {
  type MaybeEntry,
  foldersAbove,
  isFileOrLink,
  pathsWhere,
} from '../../rules/round/path-states.ts';
import { folderOf, isWithin, shownPath } from '../../../protocol/sync/tree-path.ts';
import { lstatOrNull } from '../../files/byte-files.ts';
import type { Scan } from '../../scan/scan-types.ts';
import { clearOn } from '../../endpoint/only-copy.ts';
import { firstStartMs, type RoundParts, type Situation } from '../situation.ts';
import { namesOfPaths, quotedCommand } from '../notices/report.ts';
import { RoundError } from '../tree-client.ts';

/**
 * Tools make these caches again from the files beside them. Other caches, such as `.tox`, may hold
 * results.
 */
const DERIVED =
  /(?:^|\/)(?:__pycache__|\.(?:mypy|ruff|pytest)_cache|\.eslintcache|\.DS_Store|\._[^/]*|[^/]*\.pyc)$/;

type Plan = ReadonlyMap<string, MaybeEntry>;
type Lists = Pick<Scan, 'entries' | 'excluded'>;

/**
 * Splits the unsynced paths in removed folders into those to delete (`going`) and those to keep
 * (`staying`).
 * @param mayDelete selects the paths to delete in addition to the DERIVED caches
 */
function leftovers(
  { entries, excluded }: Lists,
  plan: Plan,
  mayDelete: (path: string, why: string) => boolean,
) {
  const removed = new Set(
    pathsWhere(
      plan,
      (entry, path) => entry?.kind !== 'folder' && entries.get(path)?.kind === 'folder',
    ),
  );
  const going: string[] = [];
  const staying: string[] = [];
  if (removed.size === 0) return { going, staying };
  for (const [path, why] of excluded) {
    if (!isWithin(folderOf(path), removed)) continue;
    ((why === 'cache' && DERIVED.test(path)) || mayDelete(path, why) ? going : staying).push(path);
  }
  const unsynced = pathsWhere(entries, (_, path) => !plan.has(path) && removed.has(folderOf(path)));
  return { going, staying: [...staying, ...unsynced] };
}

/**
 * Clears removed folders here. Dependencies and non-DERIVED caches are deleted only if `rm -r`
 * names the folder.
 */
export async function clearRemovedHere(
  { store, report, request }: RoundParts,
  { scans, jobs }: Situation,
  plan: Plan,
) {
  const cleared = new Set(jobs.flatMap((job) => job.cleared));
  const isOld = (path: string): boolean =>
    (lstatOrNull(`${bytesOfText(store.project.root)}/${path}`)?.ctimeMs ?? 0) <= firstStartMs(jobs);
  const mayDelete = (path: string, why: string): boolean =>
    (why === 'cache' || why === 'dependency') && isWithin(path, cleared) && isOld(path);
  const { going, staying } = leftovers(scans.here, plan, mayDelete);
  await clearOn(store.endpoint, going, (path) => (DERIVED.test(path) ? 'remakeable' : 'unwanted'));
  const what = `a folder was deleted on ${request.nodeName}`;
  report.notifyOf(
    staying,
    (names) => `${what}, but what had not gone there is still here: ${names}`,
  );
}

/**
 * Deletes the dependencies that the node installed (`prepared`) from folders that the round removes
 * there. An `overwrite` round, which resets a private tree, deletes all but sockets, devices and
 * the like (`special`).
 * @throws RoundError if a job would start with such a folder in the place of a file
 */
export async function clearRemovedThere(
  { tree, syncState, report, request }: RoundParts,
  { scans }: Situation,
  plan: Plan,
) {
  const node = request.nodeName;
  const prepared = new Set([...(syncState.facts.prepared ?? []), ...request.prepared]);
  const mayDelete = (path: string, why: string): boolean =>
    request.kind === 'overwrite' ? why !== 'special' : why === 'dependency' && prepared.has(path);
  const { going, staying } = leftovers(scans.there, plan, mayDelete);
  await clearOn(tree, going, () => (request.kind === 'overwrite' ? 'unwanted' : 'remakeable'));
  const isCurrent = (path: string): boolean =>
    request.prepared.includes(path) || scans.there.excluded.has(path);
  syncState.update({ prepared: [...prepared].filter(isCurrent) });
  const blocking = staying.filter((path) =>
    foldersAbove(path).some((folder) => isFileOrLink(plan.get(folder))),
  );
  const blocked = blocking.flatMap(foldersAbove).find((folder) => isFileOrLink(plan.get(folder)));
  if (blocked !== undefined && request.starting.length > 0) {
    const what = `${shownPath(blocked)} is no folder here any more, but holds ${namesOfPaths(blocking)} on ${node}`;
    const remedy = `move or remove it there by ${quotedCommand(`run --on ${node} --exclude /${shownPath(blocked)} -- COMMAND`)}`;
    throw new RoundError(
      'refused',
      `${what}, of which there is no copy here; nothing was run. First ${remedy}.`,
    );
  }
  const kept = `what had not come from ${node} is still there`;
  report.notifyOf(staying, (names) => `a folder is gone here, but ${kept}: ${names}`);
}
