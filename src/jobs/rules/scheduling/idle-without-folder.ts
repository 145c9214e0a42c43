// Outside of a project no files are sent, so a job stays on an overloaded machine although another
// is idle. This file finds the nodes that have only that against them, for a notice.
import type { Candidate } from './candidate.ts';
import type { OriginJob } from './job-table.ts';

/**
 * Only nodes that have refused the job count. A node was asked only if the job would have gone there,
 * so none counts for a command that stays in any case.
 * @returns their names; none unless this node is overloaded
 */
export function idleNodesWithoutFolder(
  { submission, refusals }: OriginJob,
  nodes: readonly Candidate[],
): string[] {
  const isOverloadedHere = nodes.some(({ isSelf, load }) => isSelf && load?.overloaded === true);
  if (!isOverloadedHere || submission.placement.folderAdvice === undefined) return [];

  const lacksOnlyFolder = ({ id }: Candidate): boolean =>
    refusals.get(id)?.every(({ code }) => code === 'files') === true;
  const idle = nodes.filter(({ load }) => load?.overloaded === false);
  return idle.filter(lacksOnlyFolder).map(({ name }) => name);
}
