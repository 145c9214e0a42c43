// Messages between an origin and an executor, on the control socket of their link.
import { z } from 'zod';
import { GROUP_ITEMS_MAX } from './groups.ts';
import { isJobId, isLeaseId } from '../../util/index.ts';
import { mapFields, MEASURED_FIELDS } from './result-fields.ts';
import { loadSchema, localesSchema } from '../mesh/facts.ts';
import {
  attemptSpecSchema,
  commandSchema,
  contextField,
  cwdEvidenceSchema,
  ENV_NAMES_MAX,
  groupField,
  locksField,
  NESTING_MAX,
  requirementsSchema,
  terminalSizeSchema,
} from './job-spec.ts';
import { STREAM_ID_MAX } from '../streams/stream-frame.ts';
import { STREAM_CREDIT_BYTES_MAX } from '../streams/stream-mux.ts';

export const ATTEMPTS_MAX = 16;
export const SLOTLESS_MAX = 64;
export const REASONS_MAX = 32;
export const REASON_CHARS_MAX = 500;
export const TOOLS_WANTED_MAX = 64;
/** The longest file name (NAME_MAX in limits.h). */
export const TOOL_CHARS_MAX = 255;

export const jobIdSchema = z.string().refine(isJobId, 'is not a job id');
export const leaseIdSchema = z.string().refine(isLeaseId, 'is not a lease id');
/** The jobs in which a job's parent is nested, the nearest first. The job shares their locks. */
export const ancestorsField = { ancestors: z.array(jobIdSchema).max(NESTING_MAX).optional() };
export const attemptShape = { job: jobIdSchema, attempt: z.int().min(1).max(ATTEMPTS_MAX) };
export const attemptMessage = <T extends string, Shape extends z.ZodRawShape>(t: T, shape: Shape) =>
  z.object({ t: z.literal(t), ...attemptShape, ...shape });
/** Names a stream on the socket that belongs to the message (stream-frame.ts). */
export const streamIdSchema = z.int().min(1).max(STREAM_ID_MAX);

const REASON_CODES = [
  'os',
  'arch',
  'capability',
  'tool_missing',
  'tool_version',
  'cpus',
  'memory',
  'overloaded',
  'full',
  /** Another job holds a lock. */
  'locked',
  'files',
  'cwd_missing',
  'cwd_not_allowed',
  'exec_off',
  'denied',
  'not_accepted',
  'state',
  'unreachable',
  'draining',
  /**
   * About the project's files: too many, secrets that nobody decided about, products that lie on
   * another node.
   */
  'too_large',
  'secrets',
  'products',
  'needs_prepare',
  'sync',
  'other',
] as const;
/** Why a node can't or won't take a job. All reasons are reported, not just the first. */
const reasonSchema = z.object({
  code: z.enum(REASON_CODES),
  text: z.string().max(REASON_CHARS_MAX),
  /**
   * Set if the text reads otherwise than most texts of its code. A `predicate` follows the node's
   * name, and a `clause` has a subject of its own.
   */
  grammar: z.enum(['predicate', 'clause']).optional(),
  /** With `tool_missing` and `tool_version`: the program. */
  tool: z.string().max(TOOL_CHARS_MAX).optional(),
});
export type Reason = z.infer<typeof reasonSchema>;

/**
 * The ids of a job's streams on the link's bulk socket, chosen by the origin. Null if unread
 * (background job).
 */
export const streamsSchema = z.object({
  stdin: streamIdSchema.nullable(),
  stdout: streamIdSchema,
  stderr: streamIdSchema,
});
const offset = z.int().nonnegative();
const exitCode = z.int().min(0).max(255);
/** The exit code or signal of a command that meshwork ended, by a time limit or a cancellation. */
const endedShape = { code: exitCode.nullable(), signal: z.string().max(16).nullable() };

export const outcomeSchema = z.discriminatedUnion('kind', [
  z.object({ kind: z.literal('exited'), code: exitCode }),
  z.object({ kind: z.literal('signaled'), signal: z.string().regex(/^SIG[A-Z0-9+-]{1,12}$/) }),
  z.object({ kind: z.literal('timeout'), ...endedShape }),
  /** `in_time`: it has ended after Ctrl-C or a hang-up, before meshwork had to kill it. */
  z.object({ kind: z.literal('cancelled'), ...endedShape, in_time: z.boolean().optional() }),
  z.object({ kind: z.literal('spawn_failed'), message: z.string().max(REASON_CHARS_MAX) }),
  /** The runner ended while the attempt ran, so nobody knows the outcome. */
  z.object({ kind: z.literal('unknown'), message: z.string().max(REASON_CHARS_MAX) }),
]);
export type Outcome = z.infer<typeof outcomeSchema>;

/**
 * Whether the command ended on its own. If not, the origin holds its changes for `apply`, except
 * ignored files.
 */
export const endedByItself = ({ kind }: Outcome): boolean =>
  kind === 'exited' || kind === 'signaled';

/** Whether meshwork has killed a cancelled command. A script that ends by `kill 0` has the same signal. */
export const wasEndedByForce = (outcome: Outcome): boolean =>
  outcome.kind === 'cancelled' &&
  outcome.in_time !== true &&
  (outcome.signal === 'SIGTERM' || outcome.signal === 'SIGKILL');

export const hasPassed = (outcome: Outcome): boolean =>
  outcome.kind === 'exited' && outcome.code === 0;

const itemEndSchema = z.object({
  outcome: outcomeSchema,
  /** Bytes that the command wrote, including dropped ones. */
  stdout_bytes: z.int().nonnegative(),
  stderr_bytes: z.int().nonnegative(),
  duration_ms: z.number().nonnegative(),
});
export type ItemEnd = z.infer<typeof itemEndSchema>;
/**
 * The ends of a group's items, in their order. Their outputs follow each other in those of the
 * group.
 */
export const itemEndsSchema = z.array(itemEndSchema).max(GROUP_ITEMS_MAX);

export const runResultSchema = itemEndSchema.extend({
  /**
   * Output was dropped: by the executor's `exec.output_max_bytes`, a full disk, or a full log not
   * read in time.
   */
  truncated: z.boolean(),
  /** Unread output was dropped because of a fault of the disk, not because of a limit. */
  lost: z.boolean().optional(),
  /**
   * Processes that the command left running and that were ended. 0 if its whole process tree was
   * ended anyway.
   */
  left_running: z.int().nonnegative(),
  /** Whether anybody has typed at the command's terminal. Absent without one, or if unknown. */
  got_keys: z.boolean().optional(),
  /**
   * The items of a group that have begun. The others have certainly not run, unless this field is
   * absent and `outcome` is unknown.
   */
  items: itemEndsSchema.optional(),
});
export type RunResult = z.infer<typeof runResultSchema>;

/** A result for attempts that never ran, or of which nothing more is known. */
export const emptyResult = (outcome: Outcome): RunResult => ({
  outcome,
  stdout_bytes: 0,
  stderr_bytes: 0,
  truncated: false,
  left_running: 0,
  duration_ms: 0,
});

export const CHECK_CODES_MAX = 1024;
export const checkCodesSchema = z.array(exitCode).max(CHECK_CODES_MAX);

export const attemptResultSchema = runResultSchema.extend({
  /** With `notes_codes`: the exit codes of the line's checks, in the order of their ends. */
  check_codes: checkCodesSchema.optional(),
  /** With `counts_skips`: the skipped tests that the output does not show. Absent if no call was caught. */
  counted_skips: z.int().nonnegative().optional(),
  ...mapFields(MEASURED_FIELDS, () => z.number().nonnegative().optional()),
  /** Present if the executor ended the command because its origin had been away for this long. */
  origin_away_ms: z.number().nonnegative().optional(),
  /**
   * A notice about changes to dependencies that the executor installed itself. Those changes are
   * not synced back.
   */
  changed_dependencies: z.string().max(REASON_CHARS_MAX).optional(),
});

export const VARIABLE_CHARS_MAX = 255;
export const LOGIN_NAMES_MAX = 1024;

export const SETTINGS_MAX = 64;
export const SETTING_CHARS_MAX = 128;
const settingText = z.string().max(SETTING_CHARS_MAX);
/**
 * One file with settings of a tool in the submitter's home. `words` of the command decide which
 * keys count.
 */
const toolSettingsSchema = z.object({
  file: settingText,
  words: z.array(settingText).max(SETTINGS_MAX),
  hashes: z
    .record(settingText, settingText)
    .refine((hashes) => Object.keys(hashes).length <= SETTINGS_MAX),
});
export type ToolSettings = z.infer<typeof toolSettingsSchema>;

/**
 * The first signal that ends a command, as its submitter got it. SIGTERM and SIGKILL follow for
 * what remains.
 */
export const stopSignalSchema = z.enum(['SIGINT', 'SIGHUP', 'SIGTERM']);
export type StopSignal = z.infer<typeof stopSignalSchema>;

export const jobMessageSchema = z.discriminatedUnion('t', [
  /** Origin → executor: asks for a slot. A `dry_run` takes none; `explain` uses it. */
  attemptMessage('job.reserve', {
    dry_run: z.boolean(),
    command: commandSchema,
    requires: requirementsSchema,
    /**
     * Executables that the command needs, besides those in `requires`. `node@22.1.0` chooses a
     * version.
     */
    tools: z.array(z.string().min(1).max(TOOL_CHARS_MAX)).max(TOOLS_WANTED_MAX),
    /** Names of variables that the submitter sets. An executor that does not accept one refuses. */
    variables: z.array(z.string().min(1).max(VARIABLE_CHARS_MAX)).max(ENV_NAMES_MAX).optional(),
    /**
     * An executor whose own settings differ refuses, or reports that in `differs` if the user chose
     * it by name.
     */
    settings: z.array(toolSettingsSchema).max(SETTINGS_MAX).optional(),
    /**
     * An executor refuses a context that its rules forbid, and says in `differs` which parts it
     * can't give.
     */
    ...contextField,
    ...groupField,
    cwd: cwdEvidenceSchema,
    /**
     * The user named this node, so `cwd` is translated to a directory here instead of proven to be
     * the same one.
     */
    explicit: z.boolean(),
    /**
     * The project's files will be sent (sync/tree-session.ts), so `cwd` need not exist at the
     * executor.
     */
    workspace: z.boolean(),
    /**
     * The job that submitted this one. If it runs at this executor and no slot is free, it lends
     * this one its slot.
     */
    parent: jobIdSchema.nullable(),
    ...ancestorsField,
    ...locksField,
    /**
     * How much memory earlier runs took. The executor lets the command wait while others there need
     * that memory.
     */
    memory_peak_bytes: z.number().positive().optional(),
    /** The job needs no slot, unless the executor has SLOTLESS_MAX such jobs already. */
    slotless: z.boolean().optional(),
    /**
     * The job only waits, and its origin replaces it if it ends. So it keeps no machine awake, and
     * is ended where it would be waited for.
     */
    standby: z.literal(true).optional(),
  }),
  /**
   * Executor → origin: a slot is reserved for `ttl_ms`. `instance` names the present process of its
   * runner.
   */
  attemptMessage('job.reserved', {
    lease: leaseIdSchema.nullable(),
    instance: z.string().max(64),
    ttl_ms: z.int().positive(),
    cwd: z.string().max(4096),
    /**
     * True if the user only named this node, and nothing proves that `cwd` has the same files as at
     * the origin.
     */
    other_directory: z.boolean().optional(),
    /**
     * How the executor differs from the origin for this command, as phrases to follow its name in a
     * message.
     */
    differs: z.array(z.string().max(REASON_CHARS_MAX)).max(SETTINGS_MAX).optional(),
    /** The one of these phrases that announces a tunnel to a server of the origin. */
    tunnel_phrase: z.string().max(REASON_CHARS_MAX).optional(),
    /**
     * The variables that the executor's login sets, which win over those of the origin's login. Its
     * daemon adds them to what its rules answer.
     */
    login_names: z.array(z.string().max(VARIABLE_CHARS_MAX)).max(LOGIN_NAMES_MAX).optional(),
    /** Its daemon adds these too. The command gets one of them in place of any other locale. */
    locales: localesSchema.optional(),
    load: loadSchema,
  }),
  /**
   * Executor → origin: refuses, with all reasons. `full`: a slot may come free, which
   * `job.slot_free` announces.
   */
  attemptMessage('job.refused', {
    reasons: z.array(reasonSchema).min(1).max(REASONS_MAX),
    full: z.boolean(),
    load: loadSchema,
  }),
  /** Origin → executor: the lease is not needed. */
  attemptMessage('job.release', { lease: leaseIdSchema }),
  /**
   * Origin → executor: start the attempt. Once this was sent, the job may have run
   * (docs/reference/protocol.md, "A job").
   */
  attemptMessage('job.start', {
    lease: leaseIdSchema,
    spec: attemptSpecSchema,
    cwd: z.string().max(4096),
    streams: streamsSchema.nullable(),
    /** First credit of each output stream. The executor grants credit for stdin itself. */
    window_bytes: z.int().positive().max(STREAM_CREDIT_BYTES_MAX),
  }),
  attemptMessage('job.started', {}),
  /**
   * Executor → origin, repeatedly: these items of a group have ended. The next item is the last,
   * and still runs.
   */
  attemptMessage('job.items', { ended: itemEndsSchema }),
  /** Executor → origin: the attempt will never start, so the job may be placed elsewhere. */
  attemptMessage('job.not_started', { reason: reasonSchema }),
  /**
   * Executor → origin: the whole process tree is gone, and all output was written to the bulk
   * socket.
   */
  attemptMessage('job.ended', attemptResultSchema.shape),
  /**
   * Origin → executor: end the whole process tree, then answer `job.ended`. Unknown attempts are
   * ignored.
   */
  attemptMessage('job.cancel', { signal: stopSignalSchema.optional() }),
  /** Executor → an origin that was refused as `full`: a slot may be free now, so ask again. */
  z.object({ t: z.literal('job.slot_free'), load: loadSchema }),
  /**
   * Origin → executor, after a lost link or a restart: asks for the outcome, and for output from
   * these offsets on.
   */
  attemptMessage('job.attach', {
    /**
     * The runner that granted the lease. Only that one can know that the attempt was not started.
     */
    instance: z.string().max(64),
    streams: streamsSchema.nullable(),
    stdout_offset: offset,
    stderr_offset: offset,
    window_bytes: z.int().positive().max(STREAM_CREDIT_BYTES_MAX),
  }),
  /**
   * Executor → origin: the attempt runs, or has ended. In that case `job.ended` follows after the
   * output.
   */
  attemptMessage('job.attached', {
    running: z.boolean(),
    /** Bytes of stdin that arrived. The origin continues from there. */
    stdin_offset: offset,
  }),
  /** Executor → origin: the attempt is unknown here, or its state can't be known. */
  attemptMessage('job.gone', {
    instance: z.string().max(64),
    kind: z.enum(['not_started', 'unknown']),
    message: z.string().max(REASON_CHARS_MAX),
  }),
  /**
   * Origin → executor: the submitter stopped reading. The attempt becomes a background one; its
   * streams close.
   */
  attemptMessage('job.detach', {}),
  /** Origin → executor: the outcome is on the origin's disk. */
  attemptMessage('job.ack', {}),
  attemptMessage('job.resize', { size: terminalSizeSchema }),
]);
export type JobMessage = z.infer<typeof jobMessageSchema>;
export type JobMessageOf<T extends JobMessage['t']> = Extract<JobMessage, { t: T }>;
export type JobReserve = JobMessageOf<'job.reserve'>;
export type JobEnded = JobMessageOf<'job.ended'>;
export type LoginReport = Pick<JobMessageOf<'job.reserved'>, 'login_names' | 'locales'>;
