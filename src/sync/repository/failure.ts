import { messageOf, systemCodeOf } from '../../util/index.ts';

/**
 * A failure of git for one repository. Its message becomes a notice, and the files travel all the
 * same.
 */
export class GitFailure extends Error {}

/**
 * Describes a failure of git or of the disk. It rethrows all other errors, which are bugs of this
 * program.
 */
export function describeFailure(error: unknown): string {
  const isOfDisk = error instanceof Error && 'syscall' in error && systemCodeOf(error) !== '';
  if (error instanceof GitFailure || isOfDisk) return messageOf(error);
  throw error;
}
