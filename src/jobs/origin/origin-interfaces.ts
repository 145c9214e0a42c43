// The origin serves several users, each of which needs a few of its members. `OriginService`
// implements them all.
import type { ApiResults } from '../../protocol/control-reports.ts';
import type { JobRecord } from '../../protocol/jobs/job-record.ts';
import type { ClientEnvironment, JobSpec, TerminalSize } from '../../protocol/jobs/job-spec.ts';
import type { JobMessage, StopSignal } from '../../protocol/jobs/jobs.ts';
import type { SentFiles } from '../../sync/index.ts';
import type { JobId, MeshId, NodeId } from '../../util/index.ts';
import type { OriginInput, WatchedJob } from '../rules/scheduling/origin-job.ts';
import type { OnEvent } from './active-job.ts';
import type { ParentJob } from './journal/entry-conversion.ts';
import type { ClientStreams, OutputBytes } from './origin-streams.ts';

export interface SubmittedJob {
  readonly job: JobId;
  readonly result: Promise<ApiResults['submit']>;
}

/** What the daemon needs to begin, to report its state, and to end. */
export interface OriginLifetime {
  readonly notices: readonly string[];
  /**
   * The unfinished jobs, including restored ones that wait for their clients, and "unknown" ones
   * that still run.
   */
  readonly openJobs: readonly JobId[];
  /**
   * Takes over an earlier daemon's jobs. Call it once, after the local executor's restore; links
   * may be up or not.
   */
  restore(): void;
  compact(): void;
  whenIdle(): Promise<void>;
  /** Ends every job of this origin for `down`. Nobody cancelled them, so their result is `lost`. */
  cancelAll(): void;
  /**
   * Called when the daemon ends, with or without its jobs: from now on nothing is cancelled or
   * written here.
   */
  release(): Promise<void>;
}

/** What clients ask on the control socket about the jobs that they submit. */
export interface OriginForClients {
  /**
   * Submits a job. A background job is answered once it is on the disk and the first nodes have
   * answered.
   */
  submit(
    requestedSpec: JobSpec,
    client: ClientStreams,
    onEvent: OnEvent,
    parent?: ParentJob | null,
    environment?: ClientEnvironment | null,
  ): SubmittedJob;
  /**
   * Connects a client again after this daemon restarted.
   * @param received how much of both outputs the client has
   */
  attach(
    job: JobId,
    client: ClientStreams,
    received: OutputBytes,
    onEvent: OnEvent,
    environment?: ClientEnvironment | null,
  ): SubmittedJob;
  /**
   * Leaves a foreground job in the background. Its `submit` is answered with the unfinished job.
   * @returns false if the job is unknown or has finished
   * @throws MeshError `io`; it then stays in the foreground
   */
  detach(job: JobId): Promise<boolean>;
  /**
   * Ends a foreground job whose client is gone. A shell that has been sent goes to the background
   * instead.
   */
  clientGone(job: JobId): void;
  /**
   * Keeps the new size of the submitter's terminal, and passes it on.
   * @returns false if no attempt could be told
   */
  resize(job: JobId, size: TerminalSize): boolean;
  /**
   * Cancels the job. The id of a group's running last item cancels that group.
   * @returns false if it is unknown or has finished
   */
  cancel(job: JobId): boolean;
  /**
   * Sets the signal that a later `cancel` sends first. The job keeps running.
   * @returns false if it has ended
   */
  setStopSignal(job: JobId, signal: StopSignal): boolean;
}

/** What is known of the jobs that were submitted here, including ended ones that are still kept. */
export interface OriginRecords {
  record(job: JobId): JobRecord | null;
  /**
   * Newest first.
   * @param isWanted by default, groups that have ended are left out
   */
  records(isWanted?: (record: JobRecord) => boolean): readonly JobRecord[];
  /** The jobs whose ids begin like this. A group that has ended is found only by its whole id. */
  find(prefix: string): readonly JobRecord[];
  /** When the record of a job with this id prefix was deleted (wall clock), if that is known. */
  droppedAt(prefix: string, onlyInMesh?: MeshId | null): number | null;
  /** Resolves with the job's record once it has finished, and after `waitMs` at the latest. */
  wait(job: JobId, waitMs: number, signal?: AbortSignal): Promise<JobRecord | null>;
  /**
   * Removes the advice to run `meshwork apply` from the job's record, since all held changes were
   * applied.
   */
  noteApplied(job: JobId): void;
  /** The nesting depth of an unfinished job; null if the job is unknown or has finished. */
  nestingOf(job: JobId): number | null;
  parentOf(job: JobId): JobId | null;
  /** Whether an id, or the beginning of one, means a job that `parent` itself has submitted. */
  isChildOf(idOrPrefix: string, parent: string): boolean;
}

/** What the scheduler, which is pure, has to ask about a job. */
export interface OriginForScheduler {
  /** Why a job can't be run again: its variables or part of its stdin are gone. Null if it can. */
  rerunObstacle(job: JobId): string | null;
  endsWithClient(job: JobId): boolean;
  /** How long the job's executor waits if the link is lost; undefined if for its usual time. */
  longWaitMs(job: JobId): number | undefined;
  /** The jobs whose changes are being brought back, with the nodes that they come from. */
  readonly returningJobs: WatchedJob[];
}

/** What the sync of a project's files asks about a job, and tells its client and the scheduler. */
export interface OriginForSync {
  /** Gives an input to the scheduler. */
  readonly post: (input: OriginInput) => void;
  /** Whether the job is unfinished, or has ended as "unknown" and still runs. */
  isOpen(job: JobId): boolean;
  /** Whether the job has its slot, and waits only for its files or for its start. */
  isAboutToStart(job: JobId): boolean;
  /**
   * Sets the notices about the files that were sent for an attempt, and notes how many these were.
   * @param onPackages those of the notices which say that the packages there differ
   */
  noteSync(
    job: JobId,
    notices: readonly string[],
    sent: SentFiles,
    onPackages?: readonly string[],
  ): void;
  /** Like `showNotice`, but only once for each text, and the job's result has the notice, too. */
  announce(job: JobId, notice: string): void;
  /**
   * Tells all who follow the job at once, see `notifyFollowers`. Does nothing if the job has
   * finished.
   */
  showNotice(job: JobId, notice: string): void;
}

/** What this node's executor learns of a job that was submitted here, and no other node does. */
export interface OriginForOwnExecutor {
  /** The submitter's environment. It has PWD only if that names the job's directory. */
  environmentOf(job: JobId): ClientEnvironment | null;
  /** Whether processes that the job's command leaves running on this machine may go on. */
  keepsLeftovers(job: JobId): boolean;
}

/** How messages and news of other nodes reach the origin, and how it sends its own. */
export interface OriginForLinks {
  receive(from: NodeId, message: JobMessage): void;
  /**
   * Sends a message as the scheduler does. `explain` uses it, so that a dry run asks what a real
   * job would ask.
   */
  readonly send: (to: NodeId, message: JobMessage) => boolean;
  /**
   * Tells the scheduler, and repeats acknowledgements that may have been lost with the earlier
   * link.
   */
  linkUp(node: NodeId): void;
  linkDown(node: NodeId): void;
  nodesChanged(): void;
}

/** What queries about the mesh's jobs need of those that were submitted at this node. */
export type OriginJobs = Pick<OriginRecords, 'records' | 'find' | 'droppedAt' | 'wait'> &
  Pick<OriginForClients, 'cancel'>;
