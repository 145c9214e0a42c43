// The proof of the reason `dependency`: that the node has this path from an install of its own.
import type { DifferenceReason, InstallState } from '../../../protocol/sync/check.ts';
import { MADE_FOLDER_MARKS, recipesFor } from '../dependency-recipes.ts';
import { rootAmong } from '../round/left-there.ts';
import { withFoldersAbove } from '../round/path-states.ts';
import type { BothDisks } from './differences.ts';

export interface InstallEvidence {
  /** The paths that the last round left to the node's installer. */
  readonly prepared: ReadonlySet<string>;
  /** The folders that the tree's record knows as made there. */
  readonly recorded: ReadonlyMap<string, InstallState>;
  /** The left-out dependencies there that the record must know by now, since no job is at work. */
  readonly dueInRecord: ReadonlySet<string>;
  /** Whether the last round's terms send the folder of dependencies that this path lies in. */
  readonly isSentAsFiles: (path: string) => boolean;
  /** Whether `[ship] ignored` names a path, and the node has another platform. */
  readonly isForThisPlatform: (path: string) => boolean;
}

export function isInstalledByNode(
  path: string,
  { here, there }: BothDisks,
  { prepared, recorded, dueInRecord, isSentAsFiles, isForThisPlatform }: InstallEvidence,
): boolean {
  const pathAndAbove = withFoldersAbove(path);
  if (pathAndAbove.some((at) => recorded.has(at))) return true;
  if (pathAndAbove.some((at) => dueInRecord.has(at))) return false;

  // Nothing lies there yet, or a job is making it. The node installs it before a command needs it.
  if (pathAndAbove.some((at) => prepared.has(at)) || isForThisPlatform(path)) return true;

  // A command may have linked to dependencies that lie elsewhere on its node.
  const isOnlyLinkedThere = there.get(path)?.kind === 'link' && !here.has(path);
  if (isSentAsFiles(path) && !isOnlyLinkedThere) return false;

  const hasMark = (folder: string): boolean =>
    MADE_FOLDER_MARKS.some(
      (mark) => here.has(`${folder}/${mark}`) || there.has(`${folder}/${mark}`),
    );
  return pathAndAbove.some((at) => recipesFor(at).length > 0 || hasMark(at));
}

const REASONS = {
  'up to date': 'dependency',
  outdated: 'install_due',
  'made by a command': 'made_there',
} as const satisfies Record<InstallState, DifferenceReason>;

/** The reason `dependency` is left for what the node has installed from the lockfile that it has. */
export function reasonOfInstall(path: string, { recorded }: InstallEvidence): DifferenceReason {
  const state = recorded.get(rootAmong(path, recorded) ?? path);
  return state === undefined ? 'dependency' : REASONS[state];
}
