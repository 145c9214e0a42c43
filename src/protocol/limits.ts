// Limits of the schemas that the CLI checks, too. They have their own file because the CLI does not
// load zod.
import { DAY_MS } from '../util/index.ts';

export const RETRIES_MAX = 10;
/** Jobs with a higher priority go first. The default is 0. */
export const PRIORITY_MAX = 100;
export const SUBMITTER_CHARS_MAX = 128;
export const OUTPUT_GLOBS_MAX = 64;
export const GLOB_CHARS_MAX = 1024;
export const INVITE_TTL_MS_MAX = DAY_MS;
export const JOBS_LISTED_MAX = 500;
export const LOCKS_MAX = 32;
/** The entries in each list of a project's `[classes]`. */
export const PROJECT_CLASSES_MAX = 100;
export const LOCK_NAME = /^\w[\w.:/@+-]{0,63}$/;
export const LOCK_NAME_TEXT = 'a name of at most 64 letters, digits and _.:/@+-, such as test-db';

/** A command in no list takes a slot once it keeps this machine busy for so many seconds. */
export const LONG_WORK_S = 5;

export const LOCALES_MAX = 2048;
export const LOCALE_CHARS_MAX = 64;
