// A file that was sent before it was left out stays in the tree, and later edits don't reach it. It
// is not deleted, since people leave out large data on purpose once it has arrived. But no command
// may read an old version without a notice.
import { isWithin } from '../../../protocol/sync/tree-path.ts';
import { isRemadeByTool, rootAmong } from '../../rules/round/left-there.ts';
import {
  isEquivalent,
  isFileOrLink,
  pathsWhere,
  seemsTheSame,
} from '../../rules/round/path-states.ts';
import type { Round } from '../running-round.ts';
import type { Scans, Situation } from '../situation.ts';
import type { ProjectStore } from '../state/project-store.ts';
import { secretsToWithdraw } from '../state/secrets-record.ts';
import type { SyncState } from '../state/sync-state.ts';
import type { TreeClient } from '../tree-client.ts';
import { handedOverMatcher } from './handed-over.ts';
import { pluralize, quotedCommand, Report } from './report.ts';

/**
 * How many sent and then left-out files are checked before a command. The folders of further ones
 * are named unchecked.
 */
const CHECKED_FILES_MAX = 4096;

/**
 * The notices for starting jobs about left-out files that the tree has in another version than the
 * project.
 */
export async function outdatedCopyNotices(round: Round, situation: Situation): Promise<string[]> {
  const leftOutRootByFile = sentAndLeftOut(round, situation);
  if (leftOutRootByFile.size === 0) return [];
  const checked = [...leftOutRootByFile.keys()].slice(0, CHECKED_FILES_MAX);
  const uncheckedRoots = new Set([...leftOutRootByFile.values()].slice(CHECKED_FILES_MAX));

  const changed = await changedHere(round.store, round.syncState, checked);
  const outdated = await stillInTree(round.tree, changed);
  return noticesOf(round.request.nodeName, outdated, [...uncheckedRoots]);
}

function noticesOf(
  node: string,
  outdated: readonly string[],
  unchecked: readonly string[],
): string[] {
  const report = new Report();
  const remove = quotedCommand(`run --on ${node} -- rm PATH`);
  const remedy = `--include sends what .meshworkignore names, and ${remove} removes a copy`;
  report.notifyIfAny(
    'only informs',
    outdated,
    (names) =>
      `${names} changed here and ${pluralize(outdated, 'is', 'are')} left out now, ` +
      `so ${node} has another version: ${remedy}`,
  );
  report.notifyIfAny(
    'only informs',
    unchecked,
    (names) =>
      `${node} has ${names} as it was before it was left out, maybe older than here: ${remedy}`,
  );
  return [...report.notices];
}

/**
 * The files that the tree once got and may still have, each with the left-out path at or above it.
 */
function sentAndLeftOut(
  round: Pick<Round, 'request' | 'syncState' | 'report'>,
  { states, scans }: Situation,
): Map<string, string> {
  const { syncState, request } = round;
  const leftOutRootByFile = new Map<string, string>();
  if (states.passedOver.length === 0) return leftOutRootByFile;
  const remadeByTools = new Set(
    [scans.here, scans.there].flatMap(({ excluded }) => pathsWhere(excluded, isRemadeByTool)),
  );
  const isHandedOver = handedOverMatcher(request);
  const leavingSecrets = new Set(secretsToWithdraw(round));

  for (const path of states.passedOver) {
    const wasSent = isFileOrLink(syncState.agreed.get(path));
    if (!wasSent || isWithin(path, remadeByTools) || isHandedOver(path)) continue;
    if (leavingSecrets.has(path)) continue;

    const root = findLeftOutRoot(scans, path);
    if (root !== undefined) leftOutRootByFile.set(path, root);
  }
  return leftOutRootByFile;
}

/** The path at or above a file that the tree's scan leaves out, or that only the scan here does. */
function findLeftOutRoot({ here, there }: Scans, path: string): string | undefined {
  const rootThere = rootAmong(path, there.excluded);
  if (rootThere !== undefined) return rootThere;
  return there.entries.has(path) ? rootAmong(path, here.excluded) : undefined;
}

async function changedHere(
  store: ProjectStore,
  syncState: SyncState,
  paths: readonly string[],
): Promise<string[]> {
  const onDisk = await store.endpoint.entriesAt(paths);
  return paths.filter((path) => {
    const sent = syncState.agreed.get(path);
    return sent?.kind === 'file'
      ? !seemsTheSame(sent, onDisk.get(path))
      : !isEquivalent(sent, onDisk.get(path));
  });
}

/** Asks the tree which of these left-out files it still has. Without paths it asks nothing. */
async function stillInTree(tree: TreeClient, paths: readonly string[]): Promise<string[]> {
  const sinceEverMs = 0;
  const counts = await tree.countWritten(paths, sinceEverMs);
  return paths.filter((_, at) => counts[at]?.files !== 0);
}
