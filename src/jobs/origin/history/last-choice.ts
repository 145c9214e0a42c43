// The node that meshwork has last chosen for a repository is the best guess for the next command in
// any of its work trees. The records of finished jobs tell it, also after a restart.
import { join, relative } from 'node:path';
import type { JobRecord } from '../../../protocol/jobs/job-record.ts';
import { DAY_MS, type NodeId } from '../../../util/index.ts';
import type { ProjectLocation } from '../../rules/history/command-key.ts';

const CHOICE_HOLDS_MS = DAY_MS;

export interface LastChoice {
  readonly node: NodeId;
  readonly line: string;
  /** The folder in which the command would run in the work tree that was asked for. */
  readonly cwd: string;
}

/**
 * Only a job counts that its record can repeat, so that the node can be asked for it again.
 * @param finished this node's jobs, in the order in which they finished
 */
export function lastChoiceFor(
  { id, root }: ProjectLocation,
  finished: readonly JobRecord[],
  wallMs: number,
): LastChoice | null {
  for (const record of finished.toReversed()) {
    const { executed_on_id: node, project, repository = project, again } = record;
    const isRecent = wallMs - (record.finished_ms ?? 0) < CHOICE_HOLDS_MS;
    const isChosen = record.auto_routed && node !== null && node !== record.origin_id;
    const isRepeatable = again !== undefined && project !== undefined;
    if (repository === id && isRecent && isChosen && isRepeatable)
      return { node, line: record.command, cwd: join(root, relative(project, again.cwd)) };
  }
  return null;
}
