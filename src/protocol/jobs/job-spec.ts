import { z } from 'zod';
import { GROUP_ITEMS_MAX, ITEM_MS_MAX } from './groups.ts';
import { isJobId, PORT_MAX } from '../../util/index.ts';
import { FUNCTION_NAME } from './inherited-variables.ts';
import { LOCK_NAME, LOCKS_MAX, PRIORITY_MAX, RETRIES_MAX, SUBMITTER_CHARS_MAX } from '../limits.ts';
import { ARCH_NAMES, OS_NAMES } from '../mesh/facts.ts';
import { MEMBERS_MAX } from '../mesh/membership.ts';
import { nodeIdSchema } from '../mesh/trust.ts';

/**
 * Longer than any real command line, but below the frame limit of 1 MiB. Linux allows 128 KiB in
 * one argument.
 */
export const COMMAND_CHARS_MAX = 120_000;
/**
 * Enough for many short words. The frame limits their total length, and so does the executor's
 * system.
 */
export const ARGV_MAX = 65_536;
export const ENV_NAMES_MAX = 4096;
export const ENV_VALUE_CHARS_MAX = 65_536;
export const PATH_CHARS_MAX = 4096;
export const CAPABILITIES_MAX = 32;
export const AVOID_MAX = 8;
export const TERMINAL_CELLS_MAX = 10_000;
/** How deep jobs may submit jobs. A job that no other job submitted is at 0. */
export const NESTING_MAX = 3;
export const PATH_FIRST_MAX = 64;
export const ENV_NAME = /^[A-Za-z_][A-Za-z0-9_]{0,254}$/;
/** Also allows the names that no shell can assign to, such as `app.mode`. */
export const ANY_ENV_NAME = /^[^=\0]{1,255}$/;

const noNul = (text: string): boolean => !text.includes('\0');
const NO_NUL = { message: 'holds a NUL byte, which no command can' };
const textUpTo = (charsMax: number, place: 'script' | 'file') =>
  z
    .string()
    .max(charsMax, `is longer than ${charsMax} characters: put it in a ${place}`)
    .refine(noNul, NO_NUL);
const path = z.string().min(1).max(PATH_CHARS_MAX).refine(noNul, NO_NUL);

/**
 * One argument is a shell line (`bash -c`, else `sh -c`). Several are an argv that no shell sees.
 */
export const commandSchema = z.discriminatedUnion('kind', [
  z.object({
    kind: z.literal('line'),
    line: textUpTo(COMMAND_CHARS_MAX, 'script').min(1),
  }),
  z.object({
    kind: z.literal('argv'),
    argv: z
      .array(textUpTo(COMMAND_CHARS_MAX, 'file'))
      .min(1)
      .max(ARGV_MAX, `has more than ${ARGV_MAX} words: put them in a file`),
  }),
]);
export type Command = z.infer<typeof commandSchema>;

/** The items of a group, see groups.ts. With `halts`, an item that fails is the last one. */
const groupSchema = z.object({
  commands: z.array(commandSchema).min(1).max(GROUP_ITEMS_MAX),
  halts: z.boolean(),
  /** How long the batch expects each item to take. */
  item_ms: z.number().min(0).max(ITEM_MS_MAX).optional(),
});
export type Group = z.infer<typeof groupSchema>;
/** If a job has a group, its own command only describes the items, and is not run. */
export const groupField = { group: groupSchema.optional() };

export const requirementsSchema = z.object({
  /** `any` allows all. Automatic routing reads null as the origin's system. */
  os: z.enum([...OS_NAMES, 'any']).nullable(),
  /** `any` allows all. Automatic routing reads null as the origin's architecture. */
  arch: z.enum([...ARCH_NAMES, 'any']).nullable(),
  /** `tool:docker`, `gpu`, `label:K=V`. */
  capabilities: z.array(z.string().min(1).max(200)).max(CAPABILITIES_MAX),
  cpus: z.number().positive().nullable(),
  memory_bytes: z.number().positive().nullable(),
});
export type Requirements = z.infer<typeof requirementsSchema>;

export const targetSchema = z.discriminatedUnion('kind', [
  /**
   * Routed as by the MCP tool `cluster_bash`, which keeps commands of the classes `light` and
   * `other` here.
   */
  z.object({ kind: z.literal('bash') }),
  /**
   * On any capable node, except for commands of the class `bound`, which are tied to this machine.
   */
  z.object({ kind: z.literal('any') }),
  z.object({ kind: z.literal('local') }),
  /** The job runs on the named node or not at all. */
  z.object({ kind: z.literal('node'), node: z.string().min(1).max(256) }),
]);
export type Target = z.infer<typeof targetSchema>;

const variablesSchema = (name: RegExp) =>
  z
    .record(z.string().regex(name), textUpTo(ENV_VALUE_CHARS_MAX, 'file'))
    .refine((env) => Object.keys(env).length <= ENV_NAMES_MAX, {
      message: `more than ${ENV_NAMES_MAX} variables`,
    });
export const envSchema = variablesSchema(ENV_NAME);

/**
 * A client's whole environment without meshwork's own variables. Bash may export functions, whose
 * names are odd.
 */
export const clientEnvironmentSchema = z.record(
  z.string().min(1),
  z.string().refine(noNul, NO_NUL),
);
export type ClientEnvironment = Readonly<z.infer<typeof clientEnvironmentSchema>>;

const cells = z.int().min(1).max(TERMINAL_CELLS_MAX);
export const terminalSizeSchema = z.object({ columns: cells, rows: cells });
export type TerminalSize = z.infer<typeof terminalSizeSchema>;

/** Limit for the names and bodies of a job's functions together. */
export const FUNCTIONS_CHARS_MAX = 120_000;
const IDENTITY_CHARS_MAX = 1024;
export const ZONE_NAME = /^[\w+-]{1,64}(?:\/[\w+-]{1,64}){0,3}$/;
export const ZONE_RULE = /^[A-Za-z<][\w<>+,./:-]{2,127}$/;
export const TERMINAL_TYPE = /^\w[\w.+-]{0,127}$/;
const NO_CONTROLS = /^\P{Cc}*$/u;
const STTY_WORD = /^(?:-?[a-z][a-z0-9]{1,11}|\^[?-_-]|[!-~])$/;
const STTY_WORDS_MAX = 64;
/** Linux ends at 19, macOS at 20. */
const NICENESS_MAX = 20;

const amount = z.int().nonnegative();
const identityText = z.string().max(IDENTITY_CHARS_MAX).regex(NO_CONTROLS);
export const identitySchema = z.object({
  name: identityText.optional(),
  email: identityText.optional(),
});

export const PORTS_MAX = 32;
export const portSchema = z.int().min(1).max(PORT_MAX);

export const ENVIRONMENTS_MAX = 8;
export const ENVIRONMENT_PROGRAMS_MAX = 32;
export const ENVIRONMENT_HASH_CHARS = 32;

/** A virtualenv or a conda environment outside of the project, which a command uses. */
const outsideEnvironmentSchema = z.object({
  /** It begins with `~` if it lies below the submitter's home. */
  folder: path,
  /** Of the version of its Python, and of its packages with their versions. */
  hash: z.string().length(ENVIRONMENT_HASH_CHARS),
  /** The names and paths by which the command reaches it. */
  programs: z.array(path).min(1).max(ENVIRONMENT_PROGRAMS_MAX),
  /** False if only links and `#!` lines lead into it, as with the tools of pipx. */
  in_path: z.boolean(),
  /** The variable by which its activation has named it. */
  variable: z.enum(['VIRTUAL_ENV', 'CONDA_PREFIX']).optional(),
  /** It is active, but the command is not seen to use it. So no node is blamed for lacking it. */
  optional: z.boolean().optional(),
});
export type OutsideEnvironment = z.infer<typeof outsideEnvironmentSchema>;

/**
 * What a command inherits besides `env` and `umask`. See `ITEMS` in
 * src/commands/environment/job-context.ts.
 */
const contextSchema = z
  .object({
    /** Resource limits, keyed by the option letter of `ulimit`, in the units of getrlimit(2). */
    limits: z.record(
      z.string().regex(/^[A-Za-z]$/),
      z.object({ soft: amount, hard: amount.optional() }),
    ),
    /**
     * As nice(1) counts it. Only a lowered priority goes along, since it takes root to raise one.
     */
    niceness: z.int().min(1).max(NICENESS_MAX),
    functions: z
      .record(z.string().regex(FUNCTION_NAME), z.string().startsWith('() {').refine(noNul, NO_NUL))
      .refine(
        (functions) => Object.entries(functions).flat().join('').length <= FUNCTIONS_CHARS_MAX,
      ),
    zone: z.object({
      /** Null if the zone's file has no name. */
      name: z.string().regex(ZONE_NAME).nullable(),
      /** A TZ value that needs no zone database. */
      rule: z.string().regex(ZONE_RULE),
    }),
    /** The value of TERM, if the node may replace it by a type that it knows. */
    terminal_type: z.string().regex(TERMINAL_TYPE),
    /** Arguments of stty(1) that make a new terminal like the submitter's. */
    stty: z.array(z.string().regex(STTY_WORD)).max(STTY_WORDS_MAX),
    /** Git's `user.name` and `user.email`. */
    identity: identitySchema,
    /**
     * Ports of localhost that are to lead back to the origin. If `required`, a node that can't open
     * one refuses, unless that one is `optional`. So does a node on which one of `silent` listens.
     */
    ports: z.object({
      back: z.array(portSchema).max(PORTS_MAX),
      required: z.boolean(),
      optional: z.array(portSchema).max(PORTS_MAX).optional(),
      silent: z.array(portSchema).max(PORTS_MAX).optional(),
    }),
    /** A node gives the command equal ones. If `required`, a node that lacks one refuses. */
    environments: z.object({
      used: z.array(outsideEnvironmentSchema).max(ENVIRONMENTS_MAX),
      required: z.boolean(),
    }),
  })
  .partial();
export type JobContext = z.infer<typeof contextSchema>;
export const contextField = { context: contextSchema.optional() };

/** Options of every attempt of a job. A new one must be `.optional()`, since stored jobs lack it. */
export const executionSchema = z.object({
  command: commandSchema,
  /**
   * Variables that the submitter names, which win over all others: LANG, LC_*, TZ, TERM, CI,
   * NODE_ENV and --env.
   */
  env: envSchema,
  umask: z.int().min(0).max(0o777),
  /** Limits only the command's running time, not the wait before it; null = no limit. */
  timeout_ms: z.int().positive().nullable(),
  /** stdout and stderr share one pipe, which keeps their order. All of it counts as stdout. */
  merge: z.boolean(),
  /**
   * The size of the pseudo-terminal that replaces the pipes, or null. All output is stdout then.
   */
  terminal: terminalSizeSchema.nullable(),
  /** The job goes on without its client and its origin (`--background`). */
  durable: z.boolean(),
});
export type Execution = z.infer<typeof executionSchema>;

export const executionOf = (spec: Execution): Execution => executionSchema.parse(spec);

export const SYNC_GLOBS_MAX = 64;
const globs = z.array(z.string().min(1).max(1024).refine(noNul, NO_NUL)).max(SYNC_GLOBS_MAX);

/** How a project's files are sent with a job; null with `--no-sync`. */
export const syncSpecSchema = z.object({
  /** The root that `--sync` names, absolute. Null: the project in which `cwd` lies, if any. */
  root: path.nullable(),
  /**
   * Patterns relative to the root: files to send although a rule excludes them, and files to leave
   * out.
   */
  include: globs,
  exclude: globs,
  /**
   * Those patterns of `exclude` whose files the job hands over in its output, so that no notice
   * names them.
   */
  handed_over: globs.optional(),
  /** Patterns relative to `cwd` for ignored products that come back. */
  outputs: globs,
  /** False with `--no-return`: the job's changes do not come back. */
  returns: z.boolean(),
  /** Removes ignored products that earlier jobs left at the executor. */
  clean: z.boolean(),
  /** `--live`: files move both ways while the job runs. */
  live: z.boolean().optional(),
});
export type SyncSpec = z.infer<typeof syncSpecSchema>;

const locksSchema = z.array(z.string().regex(LOCK_NAME)).max(2 * LOCKS_MAX);
/**
 * Names of locks. On each node, one job holds a lock at a time. A job and its project may name
 * LOCKS_MAX each.
 */
export const locksField = { locks: locksSchema.optional() };

export const jobSpecSchema = z.object({
  ...locksField,
  ...executionSchema.shape,
  ...contextField,
  ...groupField,
  cwd: path.refine((text) => text.startsWith('/'), { message: 'is not absolute' }),
  /** Of the variables that every job inherits, such as LANG, those that `--env` named. */
  named_env: z.array(z.string().regex(ENV_NAME)).max(ENV_NAMES_MAX).optional(),
  requires: requirementsSchema,
  target: targetSchema,
  /** Whether the client will send stdin. Otherwise the command reads an empty one. */
  stdin: z.boolean(),
  /**
   * How often the job may run again elsewhere after an attempt with unknown outcome. Only for
   * repeatable commands.
   */
  retries: z.int().min(0).max(RETRIES_MAX),
  /** Whether the job may run twice at once. The last job of a batch may then get a second copy. */
  idempotent: z.boolean(),
  priority: z.int().min(-PRIORITY_MAX).max(PRIORITY_MAX),
  /** Jobs of one submitter (a shell, a script, an MCP client) share a turn in the queue. */
  submitter: z.string().min(1).max(SUBMITTER_CHARS_MAX),
  sync: syncSpecSchema.nullable(),
  /** Nodes that automatic routing avoids, because another copy of the job runs there. */
  avoid: z.array(nodeIdSchema).max(AVOID_MAX),
  /**
   * The `map` or `parallel_execute` that the job is an item of. `diff`, `undo` and `apply` accept
   * this id, too.
   */
  batch: z.string().refine(isJobId).optional(),
  /** The job is the only command of its call, and has its `batch` only as a name. */
  sole: z.literal(true).optional(),
  /** Its `batch` is a `map`, which outwaits a drain or an absence of its nodes once it has begun. */
  of_map: z.literal(true).optional(),
  /** It is a run of `compare` on another node. It has its tree to itself, and all its changes are held. */
  compared: z.literal(true).optional(),
  /** It is the local run of `compare`, whose changes are the project's. */
  compared_here: z.literal(true).optional(),
  /** It may call plain `go test`, whose skipped tests are to be counted by a catcher. */
  counts_skips: z.literal(true).optional(),
  /**
   * Which ports are tunnelled: none, or only those that lead back to the origin. Absent: both
   * directions.
   */
  ports: z.enum(['none', 'back']).optional(),
  /**
   * The command is the user's shell. It syncs as with `--live`, and needs no slot or preparation.
   * If no project is sent, it starts in the home directory.
   */
  shell: z.boolean().optional(),
  /** If no project is sent, the command starts in the home directory of its node. */
  in_home: z.literal(true).optional(),
  /** The job is a call of an MCP tool, so advice names tools and their arguments in place of flags. */
  from_mcp: z.literal(true).optional(),
  /**
   * The meshwork command whose work the job does, such as `cp a tower:`. Lists show it, and the job
   * needs no slot.
   */
  serves: z.string().max(COMMAND_CHARS_MAX).optional(),
  /**
   * `ports open`: while the job runs, `port` here leads to `port_there`. Without `port`, a free one
   * is chosen.
   */
  forward: z.object({ port_there: portSchema, port: portSchema.optional() }).optional(),
  /**
   * The command was typed without meshwork. Processes that it leaves running on the origin are not
   * ended. If it leaves some on another node, it is marked to stay on the origin in future
   * (jobs/origin/history/track-store.ts).
   */
  keeps_leftovers: z.boolean().optional(),
  /**
   * A person typed the command at a terminal, so it survives a lost link for as long as
   * `meshwork shell` does.
   */
  typed: z.boolean().optional(),
  /** The client writes stdout into a file, as after `> out.txt`. */
  stdout_is_file: z.literal(true).optional(),
  /**
   * The job may have secrets of another node. So what it submits stays on its node, unless it names
   * one of these, which may have them all. The daemon copies this from a job's parent.
   */
  secret_recipients: z.array(nodeIdSchema).max(MEMBERS_MAX).optional(),
  /** `shell --no-record`: the output is passed on to the origin, and written to no disk. */
  unrecorded: z.boolean().optional(),
});
export type JobSpec = z.infer<typeof jobSpecSchema>;

export const runsInBackground = (spec: Pick<JobSpec, 'durable'>): boolean => spec.durable;

/** Whether the job is one of those of a `map`, a `parallel_execute` or a split run. */
export const isItemOfBatch = ({ batch, sole }: Pick<JobSpec, 'batch' | 'sole'>): boolean =>
  batch !== undefined && sole !== true;

export const isOfComparison = ({ compared, compared_here: here }: JobSpec): boolean =>
  compared === true || here === true;

/**
 * Whether meshwork chooses among all nodes for a job that needs no files. It then runs in the home
 * of another node, and at its `cwd` on this machine.
 */
export const spreadsToHomes = ({ in_home, target }: Pick<JobSpec, 'in_home' | 'target'>): boolean =>
  in_home === true && target.kind === 'any';

export const asBackgroundJob = (spec: JobSpec): JobSpec => ({ ...spec, durable: true });

/** Whether meshwork chooses the job's node, and keeps a command here that is not worth sending. */
export const leavesOnlyIfWorthIt = ({ target }: Pick<JobSpec, 'target'>): boolean =>
  target.kind === 'bash';

const COMMIT = /^[0-9a-f]{40,64}$/;
/**
 * The origin's evidence that a directory is the same at both nodes (docs/reference/placement.md).
 * The executor checks it.
 */
export const cwdEvidenceSchema = z.object({
  path,
  /** The path relative to the submitter's home; '' is the home, null a path outside. */
  home_relative: z.string().max(PATH_CHARS_MAX).refine(noNul, NO_NUL).nullable(),
  boot_id: z.string().max(128).nullable(),
  /** Decimal strings, because device and inode numbers exceed 2^53 on some file systems. */
  device: z.string().max(32),
  inode: z.string().max(32),
  /**
   * Null if `cwd` is in no git work tree, or in one with uncommitted changes or new files that are
   * not ignored.
   */
  clean_commit: z.string().regex(COMMIT).nullable(),
  git_prefix: z.string().max(PATH_CHARS_MAX).nullable(),
});
export type CwdEvidence = z.infer<typeof cwdEvidenceSchema>;

/** What the executor needs to run an attempt. Sent only after it has granted a slot. */
export const attemptSpecSchema = z.object({
  ...executionSchema.shape,
  ...contextField,
  ...groupField,
  stdin: z.boolean(),
  nesting: z.int().min(0).max(NESTING_MAX),
  /**
   * Entries to put before the PATH of the executor's login environment: relative, or paths at the
   * executor.
   */
  path_first: z.array(path).max(PATH_FIRST_MAX).optional(),
  /** Variables with names that `env` does not allow, such as `app.mode`. */
  odd_env: variablesSchema(ANY_ENV_NAME).optional(),
  /**
   * Variables of the submitter's login that name places of the system, such as JAVA_HOME. The
   * executor sets those whose places it has.
   */
  env_if_found: envSchema.optional(),
  /**
   * How long the command outlives the loss of its link, in place of the executor's own
   * `jobs.reconnect_s`.
   */
  reconnect_ms: z.number().positive().optional(),
  ...jobSpecSchema.pick({ shell: true, unrecorded: true, serves: true, secret_recipients: true })
    .shape,
  /**
   * Locale variables that were set by `--env`. The executor keeps these even if it lacks the
   * locale.
   */
  named_locales: z.array(z.string().regex(ENV_NAME)).max(ENV_NAMES_MAX).optional(),
  /** The line hides the exit codes of its checks, so `job.ended` is to have `check_codes`. */
  notes_codes: z.boolean().optional(),
  counts_skips: jobSpecSchema.shape.counts_skips,
});
export type AttemptSpec = z.infer<typeof attemptSpecSchema>;
