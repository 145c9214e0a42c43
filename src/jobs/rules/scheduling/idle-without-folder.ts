// Outside of a project no files are sent, so a job stays on a busy machine although another is
// idle. This file finds the nodes that have only that against them, for a notice.
import type { Candidate } from './candidate.ts';
import { type OriginJob, termsOf } from './job-table.ts';

/** An item of a batch that has waited less has lost too little for a notice. */
const NOTICED_WAIT_MS_MIN = 1000;

/**
 * Only nodes that have refused the job count. A node was asked only if the job would have gone there,
 * so none counts for a command that stays in any case.
 * @returns their names; none unless this node is overloaded, or the job has waited in a batch
 */
export function idleNodesWithoutFolder(
  job: OriginJob,
  nodes: readonly Candidate[],
  waitedMs: number,
): string[] {
  const { submission, refusals } = job;
  const isOverloadedHere = nodes.some(({ isSelf, load }) => isSelf && load?.overloaded === true);
  // A single call of an MCP tool has a batch id, too, but another target.
  const isItem = termsOf(job).isOfBatch === true && submission.placement.target.kind === 'any';
  const hasWaitedInBatch = isItem && waitedMs >= NOTICED_WAIT_MS_MIN;
  const isHeldUp = isOverloadedHere || hasWaitedInBatch;
  if (!isHeldUp || submission.placement.folderAdvice === undefined) return [];

  const lacksOnlyFolder = ({ id }: Candidate): boolean =>
    refusals.get(id)?.every(({ code }) => code === 'files') === true;
  const idle = nodes.filter(({ load }) => load?.overloaded === false);
  return idle.filter(lacksOnlyFolder).map(({ name }) => name);
}
