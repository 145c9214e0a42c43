import { messageOf, systemCodeOf } from '../../util/errors.ts';

/** Git's part of a round can't be done for one repository. Its message is for people; files travel all the same. */
export class GitFailure extends Error {}

/** Puts a failure of git or of the disk into words. It throws all other errors, which are faults of this program. */
export function describeFailure(error: unknown): string {
  if (error instanceof GitFailure || (error instanceof Error && 'syscall' in error && systemCodeOf(error) !== ''))
    return messageOf(error);
  throw error;
}
