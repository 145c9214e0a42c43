// How the processes of an attempt are recognised, wherever they have gone: they all inherit
// variables that name the attempt, its "cookie".
import { groupIdOf } from '../protocol/jobs/groups.ts';
import { type AttemptKey, attemptName, isJobId } from '../util/index.ts';

export const JOB_VARIABLE = 'MESHWORK_JOB_ID';
/**
 * Second and later attempts of a job also have this variable, since two attempts may run on nodes
 * of one machine.
 */
const ATTEMPT_VARIABLE = 'MW_ATTEMPT';
/**
 * macOS hides the environment of Apple's own programs. So a command there also inherits this
 * descriptor, of a file that is named after its attempt. Scripts don't use descriptors above 9 by
 * themselves.
 */
export const COOKIE_DESCRIPTOR = 19;

const JOB_ENTRY = new RegExp(`\\0${JOB_VARIABLE}=(\\w+)\\0`);

export function cookieOf({ job, attempt }: AttemptKey): Readonly<Record<string, string>> {
  const cookie = { [JOB_VARIABLE]: job };
  return attempt === 1 ? cookie : { ...cookie, [ATTEMPT_VARIABLE]: attemptName({ job, attempt }) };
}

/** The id of the job or item in a process's environment; '' if it has none. */
export const jobIn = (environment: string): string => JOB_ENTRY.exec(environment)?.[1] ?? '';

/** @param environment that of a process, with a NUL before and after each entry */
export function carriesCookie(environment: string, { job, attempt }: AttemptKey): boolean {
  if (attempt > 1)
    return environment.includes(`\0${ATTEMPT_VARIABLE}=${attemptName({ job, attempt })}\0`);

  // In a group (batch items that travel as one job), each item has its own id in the cookie.
  const id = jobIn(environment);
  const isOfJob = id === job || (isJobId(id) && groupIdOf(id) === job);
  const signOfLaterAttempt = `\0${ATTEMPT_VARIABLE}=${job}.`;
  return isOfJob && !environment.includes(signOfLaterAttempt);
}
