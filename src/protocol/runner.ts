// Messages between a daemon and its runner on `runner.sock`. In StreamMux the daemon is the side
// `first`, and only it opens streams. The runner imports only types from here and checks what it gets
// by hand (src/processes/runner/orders.ts), because zod would cost memory and time at its start.
//
// All of these messages are frozen, with the schemas that they include. A runner outlives the upgrade
// of its daemon, and starts new jobs until it is idle, so it may be of another release.
import { z } from 'zod';
import { LOG_STREAMS, logReadSchema } from './jobs/job-query.ts';
import {
  commandSchema,
  executionSchema,
  groupField,
  PATH_CHARS_MAX,
  terminalSizeSchema,
} from './jobs/job-spec.ts';
import {
  attemptMessage,
  attemptShape,
  itemEndsSchema,
  runResultSchema,
  stopSignalSchema,
  streamIdSchema,
} from './jobs/jobs.ts';
import { steeredSchema, steeringSchema } from './jobs/steering.ts';

const ORDER_CHARS_MAX = 40;
const userId = z.int().min(0).max(0xffff_fffe);

/**
 * The daemon's orders to its runner. The methods of `Runner` (src/processes/runner-client.ts) explain
 * those of the same names. An order opens a stream by naming it.
 */
export const toRunnerSchema = z.discriminatedUnion('t', [
  /**
   * The first order, with the content of `runner.key` from MESHWORK_HOME. Without it the runner
   * answers nothing.
   */
  z.object({ t: z.literal('runner.connect'), key: z.string().max(256) }),
  /**
   * Runs an attempt. A durable (background) one goes on without the daemon; any other pauses for a
   * slow reader.
   */
  attemptMessage('runner.run', {
    ...executionSchema.shape,
    cwd: z.string().min(1).max(PATH_CHARS_MAX),
    /**
     * The whole environment. The runner adds MESHWORK_JOB_ID, by which it recognises the processes
     * later.
     */
    env: z.record(z.string(), z.string()),
    /** Null: stdin is empty. The stream starts without credit. */
    stdin_stream: streamIdSchema.nullable(),
    /**
     * Null if nobody reads now. Else it acts as a `runner.read` from 0 with `follow` and, unless
     * durable, `holds`.
     */
    stdout_stream: streamIdSchema.nullable(),
    stderr_stream: streamIdSchema.nullable(),
    window_bytes: z.int().positive(),
    /**
     * Limit of each output stream. What exceeds it is dropped, and the attempt is `truncated`.
     * Null: none.
     */
    output_bytes_max: z.int().nonnegative().nullable(),
    /** 0: no output is written to the disk. */
    log_bytes_max: z.int().nonnegative(),
    /** Whether the attempt gets a control group, if the runner can make one. */
    contain: z.boolean(),
    /** Processes that the command leaves running go on. */
    keeps_leftovers: z.boolean().optional(),
    /** The command starts only if each `path` leads to the folder `real`. */
    links: z.array(z.object({ path: z.string().min(1), real: z.string().min(1) })).optional(),
    user: z.object({ uid: userId, gid: userId, groups: z.array(userId).max(1024) }).nullable(),
    /** The items of a group, which run in place of `command`. */
    items: groupField.group,
    /**
     * If set, `command` and `env` above start a launcher. It runs a script in `folder` that becomes
     * the command.
     */
    launch: z
      .object({
        folder: z.string().min(1),
        command: commandSchema,
        env: z.record(z.string(), z.string()),
        /** The real path of the file that lists what has changed in the command's tree. */
        change_list: z.string().min(1).optional(),
      })
      .optional(),
  }),
  /** Ends the process tree: SIGTERM, after 5 s SIGKILL. Unknown attempts are ignored. */
  attemptMessage('runner.cancel', { signal: stopSignalSchema.optional() }),
  attemptMessage('runner.read', {
    stream: z.enum(LOG_STREAMS),
    offset: z.int().nonnegative(),
    follow: z.boolean(),
    /** The read ends at this offset, which the log has reached. */
    until: z.int().nonnegative().optional(),
    /**
     * Unread output is kept for this reader, and the command waits if it is too far ahead. If this
     * reader aborts its stream, the command's output is closed (SIGPIPE), unless `runner.park` or
     * `runner.detach` came first.
     */
    holds: z.boolean(),
    /** Opened by the daemon with `window_bytes` granted. It ends with the read. */
    stream_id: streamIdSchema,
    window_bytes: z.int().positive(),
  }),
  attemptMessage('runner.park', {}),
  attemptMessage('runner.detach', {}),
  attemptMessage('runner.acknowledge', {}),
  attemptMessage('runner.drop', {}),
  attemptMessage('runner.resume_stdin', { stream_id: streamIdSchema }),
  attemptMessage('runner.resize', { size: terminalSizeSchema }),
  attemptMessage('runner.steer', { id: z.int().positive(), steering: steeringSchema }),
  /** Ends every process tree, reports each, then ends the runner. */
  z.object({ t: z.literal('runner.stop') }),
]);
export type ToRunner = z.infer<typeof toRunnerSchema>;
export type ToRunnerOf<T extends ToRunner['t']> = Extract<ToRunner, { t: T }>;

export const fromRunnerSchema = z.discriminatedUnion('t', [
  /** The first report. The runner's attempts follow, then `runner.ready`. */
  z.object({
    t: z.literal('runner.hello'),
    protocol: z.int(),
    instance: z.string().regex(/^[0-9a-f]{32}$/),
    pid: z.int().positive(),
  }),
  /**
   * Sent between `runner.hello` and `runner.ready`: this attempt of an earlier connection still
   * runs.
   */
  attemptMessage('runner.kept', { durable: z.boolean(), stdin_bytes: z.int().nonnegative() }),
  /** All attempts of earlier connections were reported, by `runner.kept` or `runner.ended`. */
  z.object({ t: z.literal('runner.ready') }),
  /** The process was started. Not sent if that failed (126, 127, spawn_failed). */
  attemptMessage('runner.started', { pid: z.int().positive() }),
  /**
   * The search for the program hangs, and the output says so. This counts as a start, so that the
   * output is read.
   */
  attemptMessage('runner.waits', {}),
  /** See `job.items`. */
  attemptMessage('runner.items', { pid: z.int().positive().optional(), ended: itemEndsSchema }),
  /** How much of stdin had arrived; null if it is closed. */
  z.object({
    t: z.literal('runner.stdin_at'),
    stream_id: streamIdSchema,
    bytes: z.int().nonnegative().nullable(),
  }),
  /** Answers `runner.steer`; null if the attempt does not run. */
  z.object({
    t: z.literal('runner.steered'),
    id: z.int().positive(),
    steered: steeredSchema.nullable(),
  }),
  /** A read is over. Its stream was ended before this or, if the read failed, aborted. */
  z.object({
    t: z.literal('runner.read_end'),
    stream_id: streamIdSchema,
    end: z.discriminatedUnion('ok', [
      z.object({ ok: z.literal(true), ...logReadSchema.shape }),
      z.object({
        ok: z.literal(false),
        /**
         * `unknown`: there is no log of that attempt. `past_end`: the log ends at `end`, before the
         * offset.
         */
        kind: z.enum(['unknown', 'past_end', 'io']),
        end: z.int().nonnegative(),
        message: z.string(),
      }),
    ]),
  }),
  /**
   * The process tree is gone, and all output is in the log. Repeated until `runner.acknowledge`.
   */
  attemptMessage('runner.ended', runResultSchema.shape),
  z.object({
    t: z.literal('runner.refused'),
    order: z.string().max(ORDER_CHARS_MAX),
    job: attemptShape.job.nullable(),
    attempt: attemptShape.attempt.nullable(),
    stream_id: streamIdSchema.nullable(),
  }),
]);
export type FromRunner = z.infer<typeof fromRunnerSchema>;
export type FromRunnerOf<T extends FromRunner['t']> = Extract<FromRunner, { t: T }>;
export type RunnerRun = ToRunnerOf<'runner.run'>;
export type RunnerRead = ToRunnerOf<'runner.read'>;
export type RunnerRefused = FromRunnerOf<'runner.refused'>;
export type ReadEnd = FromRunnerOf<'runner.read_end'>['end'];
