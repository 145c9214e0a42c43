// What a daemon sends to a client on `MESHWORK_HOME/control.sock`: the events of jobs, and the
// answer to each request of control-requests.ts.
import type { ResultName } from './jobs/result-fields.ts';
import type { ArchName, OsName } from './mesh/facts.ts';
import type { CheckReport } from './sync/check.ts';
import type { Changes } from './sync/changes.ts';
import type { PartWrites } from './sync/part-writes.ts';
import type { Upkeep } from './mesh/upkeep.ts';
import type { DoctorReport } from './doctor.ts';
import type { LoadHistoryReport, LogRead } from './jobs/job-query.ts';
import type { NodeAway, JobPort, JobRecord } from './jobs/job-record.ts';
import type { StatsReport } from './jobs/stats-report.ts';
import type { Reason } from './jobs/jobs.ts';
import type { Load, ReportedLoadName } from './mesh/load-fields.ts';
import type { Steered } from './jobs/steering.ts';
import type { UpgradeResult } from './mesh/upgrade.ts';

export interface ApiErrorBody {
  readonly code: string;
  readonly message: string;
  /** The size of the log, if a read began past its end. */
  readonly log_bytes?: number;
}

export type ApiResponse =
  | { readonly t: 'response'; readonly id: number; readonly ok: true; readonly result: unknown }
  | {
      readonly t: 'response';
      readonly id: number;
      readonly ok: false;
      readonly error: ApiErrorBody;
    };

export type ApiDaemonMessage =
  | {
      readonly t: 'hello';
      readonly protocol: number;
      readonly pid: number;
      readonly version: string;
      readonly mesh_protocol?: number;
    }
  | { readonly t: 'event'; readonly id: number; readonly event: JobEvent | GroupEvent }
  | ApiResponse
  /** The last message of a daemon that shuts down cleanly. */
  | {
      readonly t: 'bye';
      /** Another daemon takes over its jobs at once. */
      readonly comes_back: boolean;
      /** It has acted on no request with a higher id, and will not. */
      readonly last_request: number;
    };

export type JobEvent =
  | { readonly kind: 'accepted'; readonly job: string }
  | {
      readonly kind: 'state';
      readonly state: 'queued' | 'syncing' | 'preparing' | 'running';
      readonly node: string | null;
      /** One line for people: place in the queue, reason to wait, or reason for the node. */
      readonly detail: string;
      /** `detail` says what a queued job waits for, and not just which step it takes. */
      readonly is_waiting?: true;
      /** The queued job waits for a node that is drained or away, which may take long. */
      readonly awaits_node?: true;
      /** One of the job's notices that must not wait for its end. */
      readonly notice?: string;
      /** Present if the event says that `node` is out of reach or, with null, that it is back. */
      readonly away?: NodeAway | null;
      /** With `away`: the command may have work to save, so Ctrl-C is to wait for its silent node. */
      readonly awaits_ctrl_c?: true;
      /** Present if a second try follows: how many bytes of each output belong to the first. */
      readonly starts_over?: { readonly stdout: number; readonly stderr: number };
    };

/**
 * What the client of a group is told. Events may be repeated, and all come before the group's own
 * result.
 */
export type GroupEvent =
  | {
      readonly kind: 'begun';
      /** This many items have started, and no more will. */
      readonly count: number;
      /** The bytes of stdout and of stderr, for each of these items but the last. */
      readonly sizes: readonly (readonly [number, number])[];
      /** The last item still runs. */
      readonly is_slow?: true;
    }
  | { readonly kind: 'item'; readonly index: number; readonly run: RunObject };

/**
 * A job's result (docs/reference/json.md): the fields of result-fields.ts, and these. The client
 * fills in `stdout`, `stderr`.
 */
export interface RunObject extends Readonly<
  Pick<JobRecord, Exclude<ResultName, 'notices' | 'changes'> | 'notice_facts' | 'local_cause'>
> {
  readonly notices: readonly string[];
  readonly stdout: string;
  readonly stderr: string;
  readonly changes: Changes;
  readonly success: boolean | null;
  readonly job_id: string;
  readonly error?: ApiErrorBody;
  /** For an unfinished job: what to call next. */
  readonly next?: string;
  /** For an unfinished job: what it waits for, or what it does. */
  readonly detail?: string;
  /** For an unfinished job whose node is out of reach. Users are shown `detail` instead. */
  readonly away?: NodeAway;
  /** The outcome was first reported as unknown and came later. */
  readonly late?: true;
  /**
   * How long the same work took in earlier runs on this node. Absent if it ran here, or if no runs
   * show that.
   */
  readonly here_ms?: number;
}

export type ListedPort = JobPort & {
  readonly job: string;
  readonly command: string;
  /** Present if `meshwork ports open` has opened it. Its job does nothing else then. */
  readonly by_hand?: true;
};

/** A port of this machine that leads back to the same port of the node that has sent the job. */
export interface PortOfOtherNode {
  readonly port: number;
  readonly node: string;
  readonly node_id: string;
  readonly job: string;
}

export type ListedJob = JobRecord & {
  /** The jobs that have the lock or the slots that a waiting one needs. */
  readonly waits_for?: readonly string[];
};

export interface JobsReport {
  readonly notices: readonly string[];
  readonly jobs: readonly ListedJob[];
  readonly more: number;
}

export type ReportedLoad = { readonly [K in keyof Pick<Load, ReportedLoadName>]: number | null };

/**
 * The measured speed of the link to a node. The rate is known only once the link has been
 * saturated.
 */
export interface ReportedSpeed {
  readonly rtt_ms?: number;
  readonly link_bytes_per_s?: number;
}

export interface NodeReport extends ReportedLoad, ReportedSpeed {
  readonly id: string;
  readonly name: string;
  readonly state: 'alive' | 'suspect' | 'dead' | 'left';
  readonly reachable: boolean;
  readonly age_ms: number | null;
  readonly os: OsName | null;
  readonly arch: ArchName | null;
  readonly cores: number | null;
  readonly slots: number | null;
  readonly status: 'healthy' | 'overloaded';
  readonly capabilities: readonly string[];
  /** The names of its GPUs; present only if it has some. */
  readonly gpus?: readonly string[];
  readonly labels: Readonly<Record<string, string>>;
  readonly addresses: readonly string[];
  /** Its address that the link uses; present only while there is one. */
  readonly linked_at?: string;
  /** Present only if this node dialled it through ssh: `ssh://…`. */
  readonly linked_through?: string;
  readonly version: string | null;
  /** Its protocol; present once it has answered this daemon. */
  readonly protocol?: number;
  /**
   * Present only if that is not this node's protocol, so that it gets no jobs: which of the two to
   * upgrade and how, as a phrase to follow its name.
   */
  readonly mismatch?: string;
  /** Present only if a member has a newer protocol than this one. */
  readonly needs_upgrade?: true;
  readonly roles: readonly string[];
  readonly facts?: 'overridden';
  /**
   * Present only if commands of other nodes don't see their projects at the projects' own paths
   * there.
   */
  readonly other_paths?: true;
  /** Present only if a launcher starts its commands on other machines. */
  readonly is_cluster?: true;
  /**
   * Present only if its daemon was told to stop, and said so. `state` is `suspect` or `dead` then.
   */
  readonly stopped?: true;
  /**
   * Present only while its daemon makes way for another, as at `restart` and `upgrade`, and that is
   * not overdue.
   */
  readonly restarting?: true;
  readonly away?: NodeAway;
  readonly draining?: true;
}

export interface StatusReport {
  readonly mesh_id: string;
  readonly local_node: string;
  readonly daemon_pid: number;
  readonly notices: readonly string[];
  readonly nodes: readonly NodeReport[];
  readonly nearby: readonly { readonly name: string; readonly address: string }[];
  /** Present only if nobody chose this node's name. */
  readonly named_after_host?: true;
}

export interface ExplainCandidate extends ReportedSpeed {
  readonly id: string;
  readonly name: string;
  /** Estimated time until the job is finished. The lowest score wins. */
  readonly score_s: number;
  readonly terms: Readonly<Record<string, number>>;
  /**
   * How many times longer the command takes there than here, both idle. The source is earlier runs,
   * or only the number and speed of the cores.
   */
  readonly slowness: number;
  readonly slowness_source: 'history' | 'cores';
  /** The same for one core of each. */
  readonly core_slowness: number;
  /** What has put it behind the chosen node, other than its score, such as `is overloaded`. */
  readonly handicap?: string;
  /** Bytes of the project that the node lacks; null if no files are sent. */
  readonly sync_bytes: number | null;
  /** Present if the node would copy a part of these from its tree of another work tree. */
  readonly sibling_bytes?: number;
  readonly chosen: boolean;
  /**
   * Present if the command would wait for memory there: how much the running commands leave free.
   */
  readonly memory_room_bytes?: number;
  /** Present if the node is a cluster: the CPUs that one job should ask of it at most. */
  readonly cluster_job_cpus?: number;
  /**
   * Present if the project has build folders that don't travel to that node. They are relative to
   * the job's directory.
   */
  readonly lacked_builds?: readonly string[];
}

export interface ExplainReport {
  readonly notices: readonly string[];
  readonly class: 'bound' | 'light' | 'heavy' | 'other';
  readonly class_reason: string;
  /** Set if the command takes no slot. */
  readonly slotless?: true;
  readonly tools: readonly string[];
  readonly would_run_on: string | null;
  readonly would_run_on_id: string | null;
  readonly route: string;
  /**
   * The text of the reason by which the route says that the command stays here. Users are not shown
   * this field.
   */
  readonly kept_here_by?: string | undefined;
  /** What would let one of the rejected nodes take the command. Only `doctor` and `init` show it. */
  readonly steps?: readonly string[] | undefined;
  /** By the id of a rejected node, how to install the tools that it lacks. Only `init` shows it. */
  readonly installs?: Readonly<Record<string, readonly string[]>> | undefined;
  /** A node would take the command if `[ship] exclude` named these. Only `init` shows it. */
  readonly programs_to_exclude?: readonly string[] | undefined;
  /**
   * Expected duration on this node when idle, from earlier runs or by its class; null if no node
   * can run it.
   */
  readonly expected: {
    readonly seconds_here: number;
    readonly source: 'history' | 'class';
    readonly memory_peak_bytes?: number;
  } | null;
  readonly candidates: readonly ExplainCandidate[];
  readonly rejected: readonly {
    readonly id: string;
    readonly name: string;
    readonly reasons: readonly Reason[];
  }[];
  readonly error?: ApiErrorBody;
}

export interface SplitOffer {
  readonly auto: boolean;
  readonly hint: string | null;
}

export interface InviteReport {
  readonly token: string;
  readonly expires_in_s: number;
  readonly notices: readonly string[];
}

export interface JoinReport {
  readonly mesh_id: string;
  readonly inviter: string;
  readonly inviter_id: string;
  /** The node's new name, if a member has that of its host. Its daemon bears it after a restart. */
  readonly numbered_name?: string;
  readonly roles: readonly string[];
  readonly notices: readonly string[];
  readonly already?: true;
}

export interface LeaveReport {
  readonly left_mesh_id: string;
  readonly mesh_id: string;
  /** The node was alone in the mesh that it left. */
  readonly already?: true;
  readonly notices: readonly string[];
}

export interface RevokeReport {
  readonly node: string;
  readonly name: string;
  readonly notices: readonly string[];
}

export interface PromoteReport extends RevokeReport {
  readonly changed: boolean;
}

export interface DrainReport extends PromoteReport {
  readonly draining: boolean;
}

/** What `up` compares with its own options. */
export interface SettingsReport {
  readonly name: string;
  /** The `HOST:PORT` that was requested, so port 0 is not replaced by the real port. */
  readonly listen: string;
  readonly peers: readonly string[];
  readonly mdns: boolean;
  readonly route_os: 'same' | 'any';
  /** Whether `run` and `map` send the terminal a notification. */
  readonly notify: boolean;
  readonly slots: number;
  readonly labels: Readonly<Record<string, string>>;
  readonly detached: boolean;
  /** The options of `up` that the daemon was started with, as words. */
  readonly flags: readonly string[];
  /** Its `MESHWORK_*` variables. */
  readonly variables: Readonly<Record<string, string>>;
  /** The settings that have changed since its start, and that hold only after a restart. */
  readonly awaiting_restart: readonly string[];
  /** The PATH that the jobs of peers get here. */
  readonly path_for_peers: string;
  readonly mcp: {
    readonly timeout_s: number;
    readonly wait_s: number;
    readonly roots: readonly string[];
    readonly output_max_bytes: number;
    readonly allow_destructive: boolean;
  };
}

interface WorkspaceReport {
  readonly name: string;
  readonly origin: string;
  readonly origin_id: string;
  readonly root: string;
  readonly slots: number;
  readonly in_use: number;
  readonly bytes: number;
  /** Milliseconds since 1970. */
  readonly used_ms: number;
  /** The paths that existed only here when that was last looked for. */
  readonly only_copies: readonly string[];
}

/** What a node stores for one of its own projects: the shelf, and what rounds remember. */
export interface OwnProjectReport {
  readonly name: string;
  readonly root: string;
  readonly bytes: number;
  /** The jobs whose held changes wait on the shelf for `apply`. */
  readonly waiting: readonly string[];
  /** Present only for a git work tree that was removed. */
  readonly is_removed?: boolean;
}

export interface WorkspacesReport {
  readonly notices: readonly string[];
  readonly workspaces: readonly WorkspaceReport[];
  readonly projects: readonly OwnProjectReport[];
  /** Ended jobs whose origins have not fetched their results and changes. */
  readonly unfetched: readonly string[];
  /**
   * Only with `proves`: for each tree with only copies, a line that names them and says how to save
   * them.
   */
  readonly losses?: readonly string[];
  /** The size of all that is stored beside the trees. */
  readonly store_bytes: number;
}

export interface VariableAnswers {
  /** The standing answer about secret variables, for each other member. */
  readonly answers: readonly {
    readonly node: string;
    readonly node_id: string;
    readonly decision: 'send' | 'skip' | null;
  }[];
  /** The client's variables that such an answer covers. */
  readonly covered: readonly string[];
}

export interface SecretsReport extends Pick<VariableAnswers, 'answers'> {
  readonly root: string;
  readonly notices: readonly string[];
  readonly files: readonly { readonly path: string; readonly decision: 'send' | 'skip' | null }[];
  readonly variables: readonly {
    readonly name: string;
    readonly decision: 'send' | 'skip' | null;
    /** A coding agent may log in with it, so `send --all` passes over it. */
    readonly of_agent?: true;
    /**
     * The project leaves it to `answers`. Its `decision` is then null while a node has none, and
     * `send` only if all nodes get it.
     */
    readonly by_answer?: true;
  }[];
}

export interface AwaitedSecrets {
  /** The error message of that job. */
  readonly refusal: string;
  /** Names them, and says why each counts. */
  readonly cause: string;
  /** The folder to which the names are relative. */
  readonly root: string;
  /** The names about which each answer decides. */
  readonly send: readonly string[];
  readonly skip: readonly string[];
}

export interface ApplyReport {
  readonly job: string;
  readonly changes: Changes;
  readonly notices: readonly string[];
}

/** Nothing was undone, since other jobs may have made some of the changes. */
export interface UndoQuestion {
  /** The whole id of the job or batch that is to be undone. */
  readonly job: string;
  /** The names of what would be taken back, for people. */
  readonly changed: string;
  /** The ids of the first other jobs, and how many more there are. */
  readonly others: readonly string[];
  readonly more: number;
  /** All of the above in sentences. */
  readonly text: string;
  /** A yes is another `undo` with this. */
  readonly consent: string;
}

export interface DiffFile {
  readonly path: string;
  /** `conflict`: the job's version lost, and the patch leads from the winner to it. */
  readonly state: 'applied' | 'held' | 'conflict' | 'undone';
  readonly deleted?: true;
  /** In git's format. */
  readonly patch: string;
}

export interface DiffReport {
  readonly job: string;
  /** The project's folder, in which the paths lie. Absent if nothing of the job is kept. */
  readonly root?: string;
  readonly notices: readonly string[];
  /** Lines for people about branches and stashes. */
  readonly git: readonly string[];
  readonly files: readonly DiffFile[];
  /** `undo` has something to take back, be it only an ignored file or a commit. */
  readonly can_undo?: boolean;
  /** `apply` without paths has something to bring. */
  readonly can_apply?: boolean;
  /** The job has had held changes or losers of conflicts, and none of them waits any more. */
  readonly all_applied?: boolean;
  /**
   * For `compare`, on the first page: by path, what the held changes leave of each source. That is
   * the hash of its content, `link TARGET` or `deleted`. Null if they are too many.
   */
  readonly held_sources?: Readonly<Record<string, string>> | null;
  /** How many later files were left out for their size. `files` is not empty then. */
  readonly more: number;
}

/** A tree as `prune` has found it. `name` is that of its project in `workspaces`. */
export interface PrunedTree {
  readonly name: string;
  readonly bytes: number;
  readonly state: 'spare' | 'in use' | 'unsettled' | 'only copies';
}

export interface ApiResults {
  readonly status: StatusReport;
  readonly settings: SettingsReport;
  readonly doctor: DoctorReport;
  readonly upkeep: Upkeep;
  readonly environment: { readonly taken: true };
  readonly submit: RunObject;
  readonly explain: ExplainReport;
  readonly awaited_secrets: { readonly awaited: AwaitedSecrets | null };
  readonly split_offer: SplitOffer;
  readonly classify: {
    readonly class: ExplainReport['class'];
    readonly reason: string;
    readonly stays: boolean;
    /** The command is a known server or watcher. */
    readonly serves?: true;
    /** The command's words or package scripts name a test runner that `run --split` catches. */
    readonly names_runner?: true;
    /** They name a build tool that runs several compilers at once. */
    readonly names_build?: true;
    /** They name a command that the project's `[classes]` bind. */
    readonly names_bound?: true;
    readonly locks?: readonly string[];
  };
  readonly cancel: {
    /** The executor was asked to end the job. */
    readonly cancelled: boolean;
    /** The whole id. */
    readonly job: string;
  };
  readonly send_ahead: Record<string, never>;
  readonly run_in_place: { readonly notices: readonly string[] };
  readonly comparison_terms: {
    /** Why the command can't be compared; null if it can. */
    readonly refusal: string | null;
    /** Why automatic routing would not offload it; null if it may. */
    readonly why_local: string | null;
    readonly is_build: boolean;
    /** Runs on two nodes could meet in a lock or a database. */
    readonly may_meet: boolean;
    /** Some of the programs that the command calls. */
    readonly programs: readonly string[];
  };
  /** `avoided` is false if `jobs.second_try` is off. */
  readonly node_differs: { readonly avoided: boolean };
  readonly ran_long: Readonly<Record<string, never>>;
  /** By the id of each other node; null if `jobs.second_try` is off. */
  readonly circumstances: {
    readonly by_node: Readonly<
      Record<string, { readonly tools: Record<string, string>; readonly lockfiles: string }>
    > | null;
  };
  readonly kept_files: { readonly paths: readonly string[] };
  /** The root is null outside of a project, and no log is open then. */
  readonly writes_open: { readonly root: string | null };
  readonly writes_part_ended: Readonly<Record<string, never>>;
  readonly writes_judge: PartWrites;
  readonly writes_close: { readonly taken_back: boolean };
  readonly unmark: { readonly unmarked: string };
  readonly attach: RunObject;
  readonly detach: { readonly detached: boolean };
  readonly signal: { readonly noted: boolean };
  readonly resize: { readonly resized: boolean };
  readonly steer: Steered;
  readonly jobs: JobsReport;
  readonly ports: {
    readonly ports: readonly ListedPort[];
    readonly closed?: readonly ListedPort[];
    readonly held_by_others: readonly PortOfOtherNode[];
  };
  /** `now_ms` is the time on that node's clock. */
  readonly watch: {
    readonly records: readonly JobRecord[];
    readonly more: number;
    readonly now_ms: number;
    readonly load?: LoadHistoryReport;
  };
  readonly stats: StatsReport;
  readonly job: JobRecord;
  readonly wait: JobRecord;
  readonly logs: LogRead & {
    /** The whole id. */
    readonly job: string;
    readonly attempt: number;
    /** A new attempt began while this one was followed. Read that one from 0. */
    readonly run_again: number | null;
  };
  readonly estimate: { readonly seconds: readonly (number | null)[] };
  readonly restart: {
    readonly jobs_running: number;
    /** The options of `up` that the daemon had. */
    readonly flags: readonly string[];
    /** The `MESHWORK_*` settings from its environment. */
    readonly env: Readonly<Record<string, string>>;
    /** If false, its caller must start the next daemon. */
    readonly detached: boolean;
  };
  readonly apply: ApplyReport;
  /**
   * In `changes`, `returned` lists restored paths, `deleted` removed ones, and `conflicts` those
   * not undone.
   */
  readonly undo: ApplyReport | UndoQuestion;
  readonly diff: DiffReport;
  readonly workspaces: WorkspacesReport;
  readonly workspaces_rm: {
    readonly removed: readonly string[];
    readonly bytes: number;
    readonly notices: readonly string[];
  };
  readonly prune_trees: { readonly trees: readonly PrunedTree[] };
  readonly workspaces_check: CheckReport;
  /**
   * The real paths of the project and of its tree. Null without a project or a tree, or if the node
   * does not say.
   */
  readonly in_project: { readonly is_inside: boolean };
  readonly tree_root: { readonly roots: { readonly here: string; readonly there: string } | null };
  readonly passing_project: Readonly<Record<string, never>>;
  readonly secrets: SecretsReport;
  readonly variable_answers: VariableAnswers;
  readonly installed: Record<string, never>;
  readonly invite: InviteReport;
  readonly join: JoinReport;
  readonly leave: LeaveReport;
  readonly leave_as_copy: LeaveReport;
  readonly promote: PromoteReport;
  readonly revoke: RevokeReport;
  readonly drain: DrainReport;
  readonly upgrade: UpgradeResult;
  readonly upgrade_ended: Readonly<Record<string, never>>;
  readonly reach: { readonly address: string };
  readonly down: { readonly jobs_ended: number };
}
