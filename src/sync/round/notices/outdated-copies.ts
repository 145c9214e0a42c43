// A file that was sent before it was left out stays in the tree, since people leave out large data
// on purpose once it has arrived. Later edits don't reach it. This finds the copies that they have
// outdated, for `steps/remove-outdated-copies.ts`.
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
import { quotedCommand, Report } from './report.ts';

/**
 * How many sent and then left-out files are checked before a command. The folders of further ones
 * are named unchecked.
 */
const CHECKED_FILES_MAX = 4096;

/**
 * Finds the left-out files that the tree still has, and whose size or time has changed here.
 * @returns also a notice for the files that were too many to be checked
 */
export async function findOutdatedCopies(
  round: Round,
  situation: Situation,
): Promise<Record<'outdated' | 'notices', readonly string[]>> {
  const leftOutRootByFile = sentAndLeftOut(round, situation);
  if (leftOutRootByFile.size === 0) return { outdated: [], notices: [] };
  const checked = [...leftOutRootByFile.keys()].slice(0, CHECKED_FILES_MAX);
  const uncheckedRoots = new Set([...leftOutRootByFile.values()].slice(CHECKED_FILES_MAX));

  const node = round.request.nodeName;
  const report = new Report();
  report.informIfAny(
    [...uncheckedRoots],
    (names) =>
      `${node} has ${names} as it was before it was left out, maybe older than here: ${remedyForCopy(node)}`,
  );

  const changed = await changedHere(round.store, round.syncState, checked);
  return { outdated: await stillInTree(round.tree, changed), notices: [...report.notices] };
}

export const remedyForCopy = (node: string): string =>
  `--include sends what .meshworkignore names, and ${quotedCommand(`run --on ${node} -- rm PATH`)} removes a copy`;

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
