import { z } from 'zod';
import {
  type ResultField,
  type ResultFields,
  type ResultName,
  JOB_REASONS,
  JOB_STATES,
  mapFields,
  RESULT_FIELDS,
} from './result-fields.ts';
import { ARCH_NAMES, OS_NAMES } from '../mesh/facts.ts';
import { changesSchema, LEFT_THERE_MAX, leftThereSchema } from '../sync/changes.ts';
import { GROUP_ITEMS_MAX } from './groups.ts';
import { ATTEMPTS_MAX, jobIdSchema, REASON_CHARS_MAX } from './jobs.ts';
import { locksField, PATH_CHARS_MAX, PORTS_MAX, portSchema } from './job-spec.ts';
import { SUBMITTER_CHARS_MAX } from '../limits.ts';
import { meshIdSchema, nodeIdSchema } from '../mesh/trust.ts';

export const SHOWN_COMMAND_CHARS_MAX = 2000;
export const NOTICES_MAX = 32;
export const NOTICE_CHARS_MAX = 1000;
export const ROUTE_CHARS_MAX = 4 * NOTICE_CHARS_MAX;
export const ERROR_CHARS_MAX = 8 * REASON_CHARS_MAX;
export const TOOLS_MAX = 64;
export const WAITS_AT_MAX = 16;
/**
 * The variables by which venv and conda name the active environment. A venv within conda comes
 * first in the PATH.
 */
export const VENV_VARIABLES = ['VIRTUAL_ENV', 'CONDA_PREFIX'] as const;
/** The last moment that a Date can hold (ECMA-262 §21.4.1.1). */
const WALL_MS_MAX = 8.64e15;

const text = z.string().max(NOTICE_CHARS_MAX);
const count = z.int().nonnegative();
const ms = z.number().min(0).max(WALL_MS_MAX);
/** Milliseconds since 1970. */
export const wallMsSchema = ms;

const spentMs = ms.optional();

/**
 * How long a job was in each step, all attempts together, on its origin's clock. Steps that it
 * skipped are absent.
 */
export const jobTraceSchema = z.object({
  /** Time to inspect the command and its project. */
  reading_ms: spentMs,
  /** Time to ask nodes for a slot. */
  choosing_ms: spentMs,
  waiting_ms: spentMs,
  sending_ms: spentMs,
  sent_files: count.optional(),
  sent_bytes: count.optional(),
  preparing_ms: spentMs,
  starting_ms: spentMs,
  /** Time until the command's end and all of its output had arrived. */
  running_ms: spentMs,
  returning_ms: spentMs,
});
export type JobTrace = z.infer<typeof jobTraceSchema>;
type StepKey<K> = K extends `${infer Step}_ms` ? Step : never;
export type TracedStep = StepKey<keyof JobTrace>;

/** A tunnel between a port on the origin's localhost and one at another node. */
const jobPortSchema = z.object({
  port: portSchema,
  port_there: portSchema,
  node: z.string().max(63),
  /** The side on which the server is. */
  leads: z.enum(['there', 'here']),
});
export type JobPort = z.infer<typeof jobPortSchema>;

const awaySchema = z.object({
  node: z.string().max(63),
  /**
   * What happens after `in_ms` if the node stays away:
   * - `ends`: the foreground command is ended on that node;
   * - `given_up`: the origin stops waiting for the foreground command;
   * - `unknown`: the outcome of the background command counts as unknown;
   * - `not_begun`: the command is queued again, maybe sooner;
   * - `changes_wait`: the job is finished without the changes that wait on that node, maybe sooner.
   */
  fate: z.enum(['ends', 'given_up', 'unknown', 'not_begun', 'changes_wait']),
  in_ms: ms,
  /**
   * Its daemon has said that another one follows, as at `restart` and `upgrade`, and that is not
   * overdue yet.
   */
  restarting: z.literal(true).optional(),
  /** For how long the node has been silent. */
  silent_ms: ms.optional(),
  /** After `in_ms`, the job runs again on its origin. */
  runs_here: z.literal(true).optional(),
});
export type NodeAway = z.infer<typeof awaySchema>;

const errorSchema = z.object({
  code: z.string().max(64),
  message: z.string().max(ERROR_CHARS_MAX),
  /**
   * What meshwork itself needs to know beyond the code. Users are not shown it.
   * - `node_down`: the job is `lost`, because its origin or its executor was shut down;
   * - `changes_wait`: it is `incomplete`, and `apply` with its id can still bring its changes;
   * - `changes_missing`: it is `incomplete` for changes that are lost, or that wait under the id of
   *   its group.
   */
  kind: z.enum(['node_down', 'changes_wait', 'changes_missing']).optional(),
});
export type JobError = z.infer<typeof errorSchema>;

/** What meshwork itself needs to know of a job's notices. Users are not shown it. */
const noticeFactsSchema = z.object({
  /** The notices that tell the user to run `apply` or `wait` for this job. */
  remedies: z.array(text).max(NOTICES_MAX).optional(),
  /** The paths of `changes.left_there` of which a notice says why they stayed, and how they come. */
  explained_paths: z.array(leftThereSchema.shape.path).max(LEFT_THERE_MAX).optional(),
  /** Some of those paths have no notice here, since the session got it with an earlier job. */
  explained_before: z.literal(true).optional(),
  /** Which files have lost work of the job's batch. That fails the batch, and none of its items. */
  lost_update: text.optional(),
  /** How many notices had no room. The last line of the list then only says this number. */
  omitted: z.int().positive().optional(),
});
export type NoticeFacts = z.infer<typeof noticeFactsSchema>;

/** The one cause for which a job ran on its origin. */
const localCauseSchema = z.object({
  /** The kind of cause, such as `tool_missing`, `secret_file` or `second_try`. */
  code: z.string().max(64),
  /** A clause, such as "tower has no pnpm". Further sentences may follow it. */
  text,
  /** What the user can do about it. Absent if no step is known for this job. */
  remedy: text.optional(),
});
export type LocalCause = z.infer<typeof localCauseSchema>;

/** The schemas that the `type` of each row in RESULT_FIELDS refers to. */
const TYPES = {
  flag: z.boolean(),
  integer: z.int(),
  count,
  bytes: z.number().nonnegative(),
  ms,
  message: z.string().max(ROUTE_CHARS_MAX),
  path: z.string().max(PATH_CHARS_MAX),
  notices: z.array(text).max(NOTICES_MAX),
  state: z.enum(JOB_STATES),
  reason: z.enum(JOB_REASONS),
  signal: z.string().max(32),
  nodeName: z.string().max(63),
  nodeId: nodeIdSchema,
  os: z.enum(OS_NAMES),
  arch: z.enum(ARCH_NAMES),
  changes: changesSchema,
  ports: z.array(jobPortSchema).max(2 * PORTS_MAX),
  tools: z
    .record(
      z.string().max(255),
      z.object({ here: z.string().max(200), there: z.string().max(200) }),
    )
    .refine((tools) => Object.keys(tools).length <= TOOLS_MAX, {
      message: `more than ${TOOLS_MAX} tools`,
    }),
};

type SchemaOf<Field, Schema extends z.ZodType> = Field extends { initial: infer Initial }
  ? Initial extends null
    ? z.ZodNullable<Schema>
    : Schema
  : z.ZodOptional<Schema>;

export function fieldSchema({ initial }: ResultField, type: z.ZodType): z.ZodType {
  if (initial === undefined) return type.optional();
  return initial === null ? type.nullable() : type;
}

const resultShape = mapFields(RESULT_FIELDS, (field) => fieldSchema(field, TYPES[field.type])) as {
  [Name in ResultName]: SchemaOf<ResultFields[Name], (typeof TYPES)[ResultFields[Name]['type']]>;
};

/**
 * What a node reports of a job: the run object without output. The executor answers if the origin
 * is out of reach.
 */
export const jobRecordSchema = z.object({
  job: jobIdSchema,
  origin_id: nodeIdSchema,
  origin: z.string().max(63),
  command: z.string().max(SHOWN_COMMAND_CHARS_MAX),
  background: z.boolean(),
  /** Milliseconds since 1970 on the origin's clock, for display only. */
  submitted_ms: wallMsSchema,
  finished_ms: wallMsSchema.nullable(),
  ...resultShape,
  /** One line for people: why the job waits, or what it does. */
  detail: text,
  /** Place in the origin's queue, from 1; null if the job doesn't wait. */
  queue_position: z.int().positive().nullable(),
  /** The outcome was first reported as unknown, and came later. */
  late: z.boolean(),
  error: errorSchema.nullable(),
  /** The number of the job's last attempt, as messages between nodes name it. */
  attempt: z.int().min(0).max(ATTEMPTS_MAX),
  /** Who submitted it: a coding agent's session, a terminal or a process. */
  session: z.string().max(SUBMITTER_CHARS_MAX).optional(),
  /** The work tree, or the directory, in which it was submitted. */
  project: z.string().max(PATH_CHARS_MAX).optional(),
  /** For an ended job in a linked work tree: the top of its repository's main work tree. */
  repository: z.string().max(PATH_CHARS_MAX).optional(),
  /** The class of an ended command. Absent for servers, shells, groups and meshwork's own work. */
  class: z.enum(['heavy', 'other', 'light', 'bound']).optional(),
  /** Why an ended job ran on its origin. Absent for light commands, and after a restart. */
  local_cause: localCauseSchema.optional(),
  /** For a job that has ended with a second try: the name of the node of its first. */
  first_try_on: z.string().max(63).optional(),
  /** That second try has only confirmed a failure, and `jobs.second_try` could have spared it. */
  confirms_failure: z.literal(true).optional(),
  /** The exit code of a line's checks, if the line has another one, as `pytest | tail` may. */
  check_code: z.int().optional(),
  /** The skipped tests that a catcher has counted, and that the output does not show. */
  counted_skips: z.int().nonnegative().optional(),
  /** This run of `compare` could not have the shared tree, so nothing was learned from it. */
  in_snapshot: z.literal(true).optional(),
  /** The nodes that could run a job that waits. */
  waits_at: z.array(nodeIdSchema).max(WAITS_AT_MAX).optional(),
  /** The queued job waits for a node that is drained or away, which `detail` names. */
  awaits_node: z.literal(true).optional(),
  /** An unfinished job that takes no slot, so that no other job waits for it. */
  slotless: z.literal(true).optional(),
  /** The locks that an unfinished job holds, or waits for. */
  ...locksField,
  /**
   * Why a job that its node has started still waits in that node's cluster. Only that node knows
   * it.
   */
  cluster_wait: text.optional(),
  /** The mesh in which it was submitted, if that is known. */
  mesh: meshIdSchema.optional(),
  /** Absent until the job has finished, and if its origin's daemon restarted meanwhile. */
  trace: jobTraceSchema.optional(),
  /** The `map` or call of an agent's tool that it is an item of. */
  batch: jobIdSchema.optional(),
  /** The group in which it ran. A group's own record names itself. */
  group: jobIdSchema.optional(),
  /** For a group whose end came late: whether each item that has begun has passed. */
  items_passed: z.array(z.boolean()).max(GROUP_ITEMS_MAX).optional(),
  /**
   * What is needed to repeat `command`. Absent if the job had input, or options that the record
   * does not keep.
   */
  again: z
    .object({
      cwd: z.string().max(PATH_CHARS_MAX),
      node: z.string().max(256).nullable(),
      timeout_ms: ms.nullable(),
      /** The virtual environment that was active: the variable that named it, and its folder. */
      activated: z
        .object({ variable: z.enum(VENV_VARIABLES), folder: z.string().max(PATH_CHARS_MAX) })
        .optional(),
    })
    .optional(),
  /**
   * For a job of `ports open`: the one of its notices that says where its port leads, or why it is
   * not open. Users are not shown this field.
   */
  port_notice: text.optional(),
  notice_facts: noticeFactsSchema.optional(),
  /** Ctrl-Z has stopped its command. Only its executor knows that. */
  stopped: z.literal(true).optional(),
  /**
   * Present while the job is or may become a first try, which another attempt follows if it fails.
   * With `holds_stdout`, only a terminal is to be shown the stdout of its log.
   */
  first_try: z.object({ holds_stdout: z.boolean() }).optional(),
  /** Absent while its node is in reach. */
  away: awaySchema.optional(),
  /**
   * The job's result came late, and no later command of its project has reported that to the user
   * yet.
   */
  untold: z.literal(true).optional(),
  /** None of the held changes and losers of conflicts that `changes` lists waits any more. */
  all_applied: z.literal(true).optional(),
  /** When the record was last changed after the job's end, so that watchers get it again. */
  revised_ms: wallMsSchema.optional(),
});
export type JobRecord = z.infer<typeof jobRecordSchema>;
