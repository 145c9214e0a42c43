import { messageOf, systemCodeOf } from '../../util/index.ts';

/**
 * A failure of git for one repository. Its message becomes a notice, and the files travel all the
 * same.
 */
export class GitFailure extends Error {}

/** One of the two nodes has no git, so that all repositories fail alike. */
export class MissingGit extends GitFailure {}

export const failureOfRun = (run: { error: string; isGitMissing?: true }): GitFailure =>
  run.isGitMissing === true ? new MissingGit(run.error) : new GitFailure(run.error);

/**
 * Describes a failure of git or of the disk. It rethrows all other errors, which are bugs of this
 * program.
 */
export function describeFailure(error: unknown): string {
  const isOfDisk = error instanceof Error && 'syscall' in error && systemCodeOf(error) !== '';
  if (error instanceof GitFailure || isOfDisk) return messageOf(error);
  throw error;
}

/** Drops a failure of git or of the disk. Like `describeFailure`, it rethrows all other errors. */
export function ignoreGitOrDiskFailure(error: unknown): undefined {
  describeFailure(error);
}
