// What a client sends to its daemon on `MESHWORK_HOME/control.sock`, framed by `streams`.
// Stream frames there carry jobs' output and input. "Credit" is the number of bytes that a stream's
// receiver allows (stream-mux.ts).
import { z } from 'zod';
import { DECISIONS_MAX } from './sync/file-limits.ts';
import { DAY_MS } from '../util/index.ts';
import { INVITE_TTL_MS_MAX, SUBMITTER_CHARS_MAX } from './limits.ts';
import { LOG_STREAMS, watchShape } from './jobs/job-query.ts';
import { jobIdSchema, stopSignalSchema, streamIdSchema, streamsSchema } from './jobs/jobs.ts';
import {
  clientEnvironmentSchema,
  jobSpecSchema,
  PATH_CHARS_MAX,
  portSchema,
  syncSpecSchema,
  terminalSizeSchema,
} from './jobs/job-spec.ts';
import { steeringSchema } from './jobs/steering.ts';
import { WRITING_PARTS_MAX, writingPartSchema } from './sync/part-writes.ts';
import { nodeIdSchema } from './mesh/trust.ts';
import { upgradeEndSchema, upgradeStepSchema } from './mesh/upgrade.ts';

export const PEERS_MAX = 64;
export const SHELF_PATHS_MAX = 10_000;
export const ESTIMATES_MAX = 20_000;
const COMPILED_FILES_MAX = 20_000;
/**
 * The shortest term of a membership. Receivers tolerate a day of clock skew, so less would mean
 * little.
 */
const TERM_MS_MIN = DAY_MS;
const TERM_MS_MAX = 3650 * DAY_MS;
const address = z.string().min(1).max(300);
/**
 * A node's name, or the beginning of its id. The lookup validates it, and the frame size bounds its
 * length.
 */
const typedNode = z.string();

export const submitParamsSchema = z.object({
  spec: jobSpecSchema,
  /** Chosen by the client. The daemon grants credit for stdin once the job starts. */
  streams: streamsSchema,
  /** Bytes that the daemon may send on each output stream before it gets more credit. */
  window_bytes: z.int().positive(),
});

/** A job's id, or the beginning of one, as people type it. */
const jobName = z.string().min(1).max(64);

const absolutePath = z.string().max(PATH_CHARS_MAX).startsWith('/');
/**
 * The files or folders to which `apply` or `undo` is limited. Without them: all that the job
 * changed.
 */
const shelfPaths = z.array(absolutePath).min(1).max(SHELF_PATHS_MAX).optional();
/** Without `job`: the last job that changed files in the project around `cwd`. */
const jobInProject = { job: jobName.optional(), cwd: absolutePath };

const request = <M extends string, Shape extends z.ZodRawShape>(method: M, params: Shape) =>
  z.object({
    t: z.literal('request'),
    id: z.int().positive(),
    method: z.literal(method),
    params: z.object(params),
  });

export const apiRequestSchema = z.discriminatedUnion('method', [
  request('status', {}),
  request('settings', {}),
  request('doctor', {}),
  request('upkeep', { node: nodeIdSchema }),
  /** The client's environment, for its later jobs. Without it they get a login environment. */
  request('environment', { variables: clientEnvironmentSchema }),
  request('submit', submitParamsSchema.shape),
  request('explain', { spec: jobSpecSchema }),
  /** Reports that an agent's session has begun, whose jobs will be like this. Is answered at once. */
  request('send_ahead', { template: jobSpecSchema.omit({ command: true }) }),
  /** Asks whether a job would be refused for undecided secrets. No other node is asked. */
  request('awaited_secrets', { spec: jobSpecSchema }),
  /**
   * Asks whether automatic routing keeps a command here without a slot. Looks at no project and no
   * other node.
   */
  request('classify', { spec: jobSpecSchema }),
  /**
   * Asks whether a test suite is split automatically. With `took_ms` it has just run unsplit, and
   * may get a hint.
   */
  request('split_offer', { spec: jobSpecSchema, took_ms: z.number().nonnegative().nullable() }),
  /**
   * Reports that a command with MESHWORK=off is about to run here without a job (`exit_code` null),
   * or has ended.
   */
  request('run_in_place', { spec: jobSpecSchema, exit_code: z.int().nullable() }),
  /** Reports a long and successful run of a command that needed no job. */
  request('ran_long', {
    spec: jobSpecSchema,
    seconds: z.number().positive().max(1e9),
    busy_share: z.number().min(0).max(1),
  }),
  /**
   * Removes the mark that keeps a command on this machine (jobs/origin/history/track-store.ts),
   * and forgets its failures, so it can be sent again.
   */
  request('unmark', { id: z.string().max(64) }),
  /** Asks what `compare` has to know of a command before it runs it. */
  request('comparison_terms', { spec: jobSpecSchema }),
  /** Reports that `compare` has got another result on that node than a pass here. */
  request('node_differs', { spec: jobSpecSchema, node: nodeIdSchema, has_skipped: z.boolean() }),
  /** Asks for the tools of other nodes and a hash of the lockfiles of the job's project. */
  request('circumstances', { spec: jobSpecSchema }),
  /** Asks for a spread build which of the files of one compilation may not be sent. */
  request('kept_files', {
    build: z.string().max(64),
    cwd: absolutePath,
    sync: syncSpecSchema.nullable(),
    source: absolutePath,
    paths: z.array(absolutePath).max(COMPILED_FILES_MAX),
  }),
  /**
   * Begins a log of who changes which file of the project, for the parts of a split suite. The
   * client chooses its id.
   */
  request('writes_open', { log: jobIdSchema, cwd: absolutePath, sync: syncSpecSchema }),
  /** A part has ended in the project's own folder. The changes there since the last one are its. */
  request('writes_part_ended', { log: jobIdSchema, job: jobIdSchema }),
  request('writes_judge', {
    log: jobIdSchema,
    parts: z.array(writingPartSchema).max(WRITING_PARTS_MAX),
  }),
  /** Ends the log. What the jobs of `take_back` have changed on other nodes is undone first. */
  request('writes_close', {
    log: jobIdSchema,
    take_back: z.array(jobIdSchema).max(WRITING_PARTS_MAX),
  }),
  request('cancel', { job: jobName }),
  /** Sent before `cancel`: the first signal that the command gets. */
  request('signal', { job: jobIdSchema, signal: stopSignalSchema }),
  /**
   * Sent after a lost connection, to read on from these offsets of a foreground job. Answered like
   * `submit`.
   */
  request('attach', {
    job: jobIdSchema,
    streams: z.object({ stdout: streamIdSchema, stderr: streamIdSchema }),
    /**
     * Terminal input continues on this stream. Other stdin does so only if none of it was read yet.
     */
    stdin_stream: streamIdSchema.optional(),
    stdout_offset: z.int().nonnegative(),
    stderr_offset: z.int().nonnegative(),
    window_bytes: z.int().positive(),
  }),
  /**
   * The client stops reading. The job goes on in the background, and its `submit` is answered
   * unfinished.
   */
  request('detach', { job: jobIdSchema }),
  request('resize', { job: jobIdSchema, size: terminalSizeSchema }),
  /**
   * Types into, resizes or suspends any job of the mesh. `stop` and `continue` wait until it runs
   * and is reachable.
   */
  request('steer', { job: jobName, steering: steeringSchema }),
  request('jobs', { all: z.boolean() }),
  /** Lists the open ports of this node's jobs. With `close`, that port is closed first. */
  request('ports', { close: portSchema.optional() }),
  /** Asks one node, maybe this one, for its unfinished and recently ended jobs. */
  request('watch', { node: z.string().max(64), ...watchShape }),
  /** Counts this node's ended jobs in the repository of `cwd`; with null, in all projects. */
  request('stats', {
    period_ms: z.number().positive(),
    cwd: z.string().max(PATH_CHARS_MAX).nullable(),
  }),
  request('job', { job: jobName }),
  /** Answered when the job has finished, or after `wait_ms` with the state it has then. */
  request('wait', { job: jobName, wait_ms: z.int().min(0).nullable() }),
  /** Sends output from `offset` on into the stream, and is answered at the end of it. */
  request('logs', {
    job: jobName,
    attempt: z.int().positive().nullable(),
    stream: z.enum(LOG_STREAMS),
    offset: z.int(),
    follow: z.boolean(),
    stream_id: streamIdSchema,
    window_bytes: z.int().positive(),
  }),
  request('estimate', {
    cwd: z.string().max(4096),
    commands: z.array(z.string().max(4096)).max(ESTIMATES_MAX),
  }),
  /** The daemon ends. Its runner and jobs go on for the daemon that starts next. */
  request('restart', {}),
  /** If the job's project was renamed, the daemon finds it by `cwd`. */
  request('apply', { job: jobName, paths: shelfPaths, cwd: absolutePath.optional() }),
  request('undo', {
    ...jobInProject,
    paths: shelfPaths,
    /** Without `job`, only the jobs of this submitter count for the last one. */
    session: z.string().max(SUBMITTER_CHARS_MAX).optional(),
    /** The changes of jobs that shared its tree may go, too. Naming `paths` also allows that. */
    with_others: z.boolean().optional(),
    /** From an `UndoQuestion` that got a yes. It allows that only for the jobs that were named. */
    consent: z.hash('sha256').optional(),
  }),
  /**
   * `offset` is the index of the first file. The answer holds as many files as fit into a frame.
   */
  request('diff', { ...jobInProject, offset: z.int().nonnegative().optional() }),
  /** Lists trees that this node keeps for others, and what it remembers of its own projects. */
  request('workspaces', {
    /**
     * Also find the only copies in these trees, and in this node's trees on linked nodes. That
     * reads all their files.
     */
    proves: z.boolean().optional(),
  }),
  /**
   * `names` are those that `workspaces` shows. An empty list removes all trees that no job uses.
   */
  request('workspaces_rm', {
    names: z.array(z.string().min(1).max(300)).max(PEERS_MAX),
    /** Gives up the only copies of the named projects. Without it, those get the request `refused`. */
    force: z.boolean().optional(),
  }),
  request('prune_trees', { removes: z.boolean() }),
  /** Compares the project around `cwd` with its tree on that node, or with all its trees. */
  request('workspaces_check', { cwd: absolutePath, node: typedNode.optional() }),
  request('in_project', { cwd: absolutePath }),
  /** Where that node keeps the tree that the commands of the project around `cwd` share. */
  request('tree_root', { cwd: absolutePath, node: nodeIdSchema }),
  /**
   * The temporary project of `doctor --try` on that node. It is deleted once it `is_over` or this
   * client has gone.
   */
  request('passing_project', {
    root: z.string().max(PATH_CHARS_MAX),
    node: nodeIdSchema,
    is_over: z.boolean(),
  }),
  /**
   * Sets whether a project's secret files (absolute or relative to `cwd`) and variables are sent,
   * or lists them.
   */
  request('secrets', {
    cwd: z.string().max(4096),
    decision: z.enum(['send', 'skip', 'ask']),
    files: z.array(z.string().min(1).max(4096)).max(DECISIONS_MAX),
  }),
  /**
   * Sets the standing answer about secret variables for some nodes, by their names or ids, and lists
   * the answers of all. `ask` takes an answer back.
   */
  request('variable_answers', {
    decision: z.enum(['send', 'skip', 'ask']),
    nodes: z.array(z.string().min(1).max(256)).max(DECISIONS_MAX),
  }),
  /** `add` has installed this node, so it gets the secrets that the user has allowed to send. */
  request('installed', { node: nodeIdSchema }),
  request('invite', {
    ttl_ms: z.int().min(1000).max(INVITE_TTL_MS_MAX),
    admin: z.boolean(),
    /** For how long the newcomer is a member, unless an admin renews it. Without it: for ever. */
    term_ms: z.int().min(TERM_MS_MIN).max(TERM_MS_MAX).optional(),
  }),
  request('join', {
    token: z.string().max(4096),
    peers: z.array(address).max(PEERS_MAX),
    /**
     * Temporary addresses of the inviter, such as a tunnel's. They serve only the pairing and the
     * first link.
     */
    passing_peers: z.array(address).max(PEERS_MAX).optional(),
    submit_only: z.boolean(),
    /** The name that the node has from its next start on. */
    name: z.string().max(255).optional(),
  }),
  request('promote', { node: typedNode }),
  request('revoke', { node: typedNode }),
  /** This node, or the named one, takes no new jobs of others (`drain`), or takes them again. */
  request('drain', { node: typedNode.optional(), drain: z.boolean() }),
  request('upgrade', { node: nodeIdSchema, step: upgradeStepSchema }),
  request('upgrade_ended', upgradeEndSchema.shape),
  /**
   * Links to another member anew, by the first of these addresses that answers; it is kept for
   * later links.
   */
  request('reach', { node: nodeIdSchema, peers: z.array(address).min(1).max(PEERS_MAX) }),
  request('leave', {
    /** Leave even if the others have no admin then. */
    force: z.boolean().optional(),
    /** MESHWORK_HOME is removed next, so no new key is made. */
    purge: z.boolean().optional(),
    /** With `purge`: other nodes also remove trees that hold only copies. */
    gives_up: z.boolean().optional(),
  }),
  /** Leaves without revoking the key, which another machine has, too. */
  request('leave_as_copy', { force: z.boolean(), purge: z.boolean() }),
  request('down', { drain: z.boolean() }),
]);
export type ApiRequest = z.infer<typeof apiRequestSchema>;
export type ApiMethod = ApiRequest['method'];
export type ApiParams<M extends ApiMethod> = Extract<ApiRequest, { method: M }>['params'];

/**
 * The client's first message, which no release may change (control-hello.ts). `parent_job` is
 * MESHWORK_JOB_ID from the client's environment.
 */
export const apiHelloSchema = z.object({
  t: z.literal('hello'),
  protocol: z.int(),
  mesh_protocol: z.int().optional(),
  client: z.enum(['cli', 'mcp', 'other']),
  parent_job: z.string().max(64).nullable(),
});
export type ApiHello = z.infer<typeof apiHelloSchema>;
