/**
 * Codes for programs. An error's `message` tells people what is wrong, what changed (mostly
 * nothing), what to do.
 */
export type ErrorCode =
  // input
  | 'bad_argument'
  | 'bad_command'
  | 'bad_config'
  | 'bad_token'
  // trust
  | 'not_permitted'
  | 'token_expired'
  | 'token_used'
  | 'token_guesses_exhausted'
  | 'already_in_mesh'
  | 'identity_corrupt'
  | 'roster_corrupt'
  | 'protocol_mismatch'
  // placement
  | 'unknown_node'
  | 'ambiguous_node'
  | 'node_unreachable'
  | 'no_capable_node'
  | 'queue_full'
  | 'refused'
  | 'cwd_missing'
  | 'cwd_not_allowed'
  | 'worktree_ambiguous'
  // execution
  | 'spawn_failed'
  | 'lost'
  | 'unknown_outcome'
  | 'cancelled'
  // jobs
  | 'job_unknown'
  | 'job_ambiguous'
  | 'job_expired'
  | 'job_finished'
  | 'job_unreachable'
  | 'offset_out_of_range'
  | 'nested_too_deep'
  // workspaces
  | 'no_project'
  | 'too_large'
  | 'unreadable_file'
  | 'sync_failed'
  | 'needs_prepare'
  | 'nothing_to_apply'
  | 'shared_changes'
  // the command ran, but part of its output or changes did not arrive
  | 'incomplete'
  // this machine
  | 'daemon_not_running'
  | 'daemon_restarting'
  | 'daemon_start_failed'
  | 'already_running'
  | 'port_in_use'
  | 'home_not_writable'
  | 'io'
  | 'limit'
  | 'timeout'
  | 'internal';

/**
 * The error for expected failures that other modules handle. Bugs throw AssertionError or a plain
 * Error instead.
 */
export class MeshError extends Error {
  override readonly name = 'MeshError';
  readonly code: ErrorCode;

  constructor(code: ErrorCode, message: string, cause?: unknown) {
    super(message, cause === undefined ? undefined : { cause });
    this.code = code;
  }
}

/** The refusal of a read past the end of a job's log. It tells how long that log is. */
export class PastEndError extends MeshError {
  readonly logBytes: number;

  constructor(message: string, logBytes: number) {
    super('offset_out_of_range', message);
    this.logBytes = logBytes;
  }
}

export const hasCode = <Code extends ErrorCode>(
  error: unknown,
  ...codes: Code[]
): error is MeshError & { code: Code } =>
  error instanceof MeshError && codes.some((code) => code === error.code);

export const errorCodeOf = (error: unknown): ErrorCode =>
  error instanceof MeshError ? error.code : 'internal';

/** For the `catch` of a promise: turns an error with this code into null, and throws all others. */
export const nullOn =
  (code: ErrorCode) =>
  (error: unknown): null => {
    if (hasCode(error, code)) return null;
    throw error;
  };

export function messageOf(error: unknown): string {
  if (!(error instanceof Error)) return String(error);
  return error.message.replace(UNCODED_ERROR, () => `${systemCodeOf(error)}: `);
}

/** The error for a command that is refused before any of it has begun. */
export const nothingRun = (code: ErrorCode, why: string, cause?: unknown): MeshError =>
  new MeshError(code, `${why}; nothing was run`, cause);

/** The error for a request that is refused before it has changed anything. */
export function nothingChanged(code: ErrorCode, why: string, remedy?: string): MeshError {
  const text = `${why}; nothing was changed`;
  return new MeshError(code, remedy === undefined ? text : `${text}. ${remedy}`);
}

/** The error with a further sentence, such as one about the state that it leaves. */
export const withSequel = (error: unknown, sequel: string): MeshError =>
  new MeshError(errorCodeOf(error), `${messageOf(error).replace(/\.$/, '')}. ${sequel}`, error);

/**
 * `rmSync` of Node.js 26 has codes for only a few errors. The others have an empty code and no errno
 * of their own, and a message that begins so. The C library's words for the error follow.
 */
const UNCODED_ERROR = /^, Unknown error: /;

/** The words of glibc, macOS and musl for the errors that meshwork tells apart. */
const WORDS_OF_CODES: Readonly<Record<string, RegExp>> = {
  EBUSY: /^(Device or resource|Resource) busy/,
  EDQUOT: /^(Dis[ck] quota|Quota) exceeded/,
  EINVAL: /^Invalid argument/,
  EIO: /^(Input\/output|I\/O) error/,
  ELOOP: /^(Too many levels of symbolic links|Symbolic link loop)/,
  EMFILE: /^(Too many open files '|No file descriptors available)/,
  ENAMETOOLONG: /^File ?name too long/,
  ENFILE: /^Too many open files in system/,
  ENODEV: /^No such device '/,
  ENOSPC: /^No space left on device/,
  EOPNOTSUPP: /^(Operation not|Not) supported '/,
  EROFS: /^Read-only file system/,
  ESTALE: /^Stale (NFS )?file handle/,
};

/** @returns UNKNOWN, as libuv does, for a system error that WORDS_OF_CODES lacks */
function codeInMessage(message: string): string {
  if (!UNCODED_ERROR.test(message)) return '';
  const words = message.replace(UNCODED_ERROR, '');
  return Object.entries(WORDS_OF_CODES).find(([, known]) => known.test(words))?.[0] ?? 'UNKNOWN';
}

/** The `code` of an error, such as `ENOENT` of a Node.js system error; '' if it has none. */
export function systemCodeOf(error: unknown): string {
  if (typeof error !== 'object' || error === null || !('code' in error)) return '';
  if (error.code === '' && error instanceof Error) return codeInMessage(error.message);
  return typeof error.code === 'string' ? error.code : '';
}

export function stackOf(error: unknown): string {
  return error instanceof Error ? (error.stack ?? '') : '';
}
