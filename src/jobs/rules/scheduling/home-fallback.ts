// A line that only asks about the machine needs no folder. If the nodes that could run it refuse
// only because they lack the job's folder, they are asked again for their home folders.
import type { Refusals, Submission } from './origin-job.ts';

interface Request {
  readonly submission: Submission;
  readonly refusals: Refusals;
}

/**
 * The request to make in place of a refusal, so that a node which has the folder is always preferred.
 * @returns null if the refusal stands
 */
export function requestInHome({ submission, refusals }: Request): Request | null {
  const { mayStartInHome, ...rest } = submission;
  if (mayStartInHome !== true) return null;

  const standing = [...refusals].filter(
    ([, reasons]) => !reasons.some(({ code }) => code === 'cwd_missing'),
  );
  if (standing.length === refusals.size) return null;

  // An empty path relative to the home directory names the home directory itself.
  const cwd = { ...submission.cwd, home_relative: '' };
  return { submission: { ...rest, cwd }, refusals: new Map(standing) };
}
