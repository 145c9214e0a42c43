import type { LeaseKey, SyncInput, SyncPhase } from '../../../sync/rules/sync-events.ts';
import type { AttemptKey, ErrorCode, JobId, LeaseId, NodeId } from '../../../util/index.ts';
import type { LocalCause, NodeAway } from '../../../protocol/jobs/job-record.ts';
import type {
  JobEnded,
  JobMessage,
  JobMessageOf,
  JobReserve,
  Reason,
} from '../../../protocol/jobs/jobs.ts';
import type { Command, CwdEvidence } from '../../../protocol/jobs/job-spec.ts';
import type { PlacementRequest } from '../../../commands/rules/placement-request.ts';
import type { RunLoad } from './run-load.ts';
import type { Place } from '../executor/executor-state.ts';

export interface JobTerms {
  /** How often the job may be placed again after an attempt whose outcome is unknown. */
  readonly retries: number;
  readonly priority: number;
  readonly submitter: string;
  /** The job that submitted this one. The parent runs on this node and may lend its slot. */
  readonly parent: JobId | null;
  readonly timeoutMs?: number | null;
  /**
   * The job is an item of a batch, so it waits for a node that restarts instead of being refused at
   * once.
   */
  readonly isOfBatch?: boolean;
  /** The id of the `map` that the job is an item of, see `AwaitedNodes`. */
  readonly map?: JobId | undefined;
}

export const PLAIN_TERMS: JobTerms = { retries: 0, priority: 0, submitter: '', parent: null };

/** By node, the reasons why it is not to get a job. */
export type Refusals = ReadonlyMap<NodeId, readonly Reason[]>;

/** A job as its origin's scheduler sees it, without environment and streams. */
export interface Submission {
  readonly job: JobId;
  readonly command: Command;
  readonly cwd: CwdEvidence;
  /** The command only asks about the machine, so a node that lacks `cwd` may use its home. */
  readonly mayStartInHome?: true;
  readonly placement: PlacementRequest;
  readonly variables?: readonly string[];
  readonly settings?: JobReserve['settings'];
  readonly context?: JobReserve['context'];
  readonly group?: JobReserve['group'];
  readonly terms?: JobTerms;
  /** The nodes that are not even asked, because of how the command has fared there before. */
  readonly leftOut?: Refusals;
}

/** Where an attempt has got its slot. */
export interface AttemptPlace extends Place {
  readonly node: NodeId;
  readonly name: string;
  readonly lease: LeaseId;
  /**
   * The id of the node's runner process. If it has changed, the attempt was lost with the old
   * runner.
   */
  readonly instance: string;
  /** The sentence that tells the user why this node was chosen. */
  readonly route: string;
  readonly tools: Readonly<Record<string, { readonly here: string; readonly there: string }>>;
  /** What the node's load has shown so far. Absent after a restart of this daemon. */
  readonly load?: RunLoad | undefined;
  /** Present in a timing run: the node whose speed is in doubt. */
  readonly times?: NodeId | undefined;
  readonly reservedAtMs: number;
  /**
   * How long it took to send the project's files and to prepare dependencies; 0 if none were sent.
   */
  readonly syncMs: number;
}

/** A node that is to get the project of a job that stays here, and the request for its lease. */
export interface CopyRequest {
  readonly node: NodeId;
  readonly name: string;
  readonly reserve: JobReserve;
}

export type OriginJobState =
  | { readonly kind: 'queued' }
  | {
      readonly kind: 'reserving';
      readonly node: NodeId;
      readonly name: string;
      readonly route: string;
      readonly tools: AttemptPlace['tools'];
      readonly differs: readonly string[];
      readonly load: RunLoad;
      readonly times: NodeId | undefined;
      readonly runsInTree: boolean;
      /** Empty unless this node was asked, and only because those nodes lack the project. */
      readonly copies: readonly CopyRequest[];
      readonly tried: readonly NodeId[];
      readonly askedAtMs: number;
      readonly deadlineMs: number;
    }
  | {
      readonly kind: 'syncing';
      readonly place: AttemptPlace;
      readonly sinceMs: number;
      readonly phase: SyncPhase;
      readonly detail: string;
      /** When the files should have arrived, if the transfer has shown its pace. */
      readonly arrivesAtMs?: number | undefined;
      /** The transfer is given up if it reports no progress by this time. */
      readonly deadlineMs: number;
    }
  /** At `deadlineMs` a silent executor is asked what became of the attempt. */
  | { readonly kind: 'starting'; readonly place: AttemptPlace; readonly deadlineMs: number }
  | {
      readonly kind: 'running';
      readonly place: AttemptPlace;
      readonly startedAtMs: number;
      /** If so, a person at that node may have cancelled the command. */
      readonly hasEndedWhileUnreachable?: boolean;
    }
  | DetachedState
  | {
      readonly kind: 'cancelling';
      readonly place: AttemptPlace;
      readonly startedAtMs: number | null;
      readonly deadlineMs: number;
    };

/** A state in which `job.start` was, or may have been, written. */
export type SentState = Exclude<
  Extract<OriginJobState, { place: AttemptPlace }>,
  { kind: 'syncing' }
>;

export const wasSent = (state: OriginJobState): state is SentState =>
  state.kind !== 'queued' && state.kind !== 'reserving' && state.kind !== 'syncing';

/** When the command has started; null if it has not, or if that is not known. */
export const startOf = (state: OriginJobState): number | null =>
  'startedAtMs' in state ? state.startedAtMs : null;

/** Until when a cancelled job waits for its node; null if it is not cancelled. */
export function cancelDeadlineOf(state: SentState): number | null {
  if (state.kind === 'cancelling') return state.deadlineMs;
  return state.kind === 'detached' ? state.cancelDeadlineMs : null;
}

export type ReportedState = OriginJobState['kind'] | 'preparing';

/** The job was sent to a node whose link is lost, so nobody knows now what became of it. */
export interface DetachedState {
  readonly kind: 'detached';
  readonly place: AttemptPlace;
  readonly startedAtMs: number | null;
  readonly sinceMs: number;
  /** When the job is given up if its node stays silent and refuses no connection. */
  readonly endsAtMs: number;
  /** `job.attach` was sent over the present link. */
  readonly isAttachSent: boolean;
  /**
   * Set once the job is cancelled: at this time the client is told that nobody knows whether the
   * command has ended.
   */
  readonly cancelDeadlineMs: number | null;
  readonly deadlineMs: number;
}

/** An attempt whose outcome is unknown, and for which its job no longer waits. */
export interface UnresolvedAttempt extends AttemptKey {
  readonly place: AttemptPlace;
  /**
   * The attempt is ended when its node is back, because its job runs elsewhere or was cancelled.
   */
  readonly mustBeEnded: boolean;
}

export interface WatchedJob {
  readonly job: JobId;
  readonly node: NodeId;
  readonly name: string;
}

export interface RestoredJob {
  readonly submission: Submission;
  readonly attempt: number;
  /** Null if no attempt is under way. */
  readonly place: AttemptPlace | null;
  readonly cancelAsked: boolean;
  readonly reruns: readonly string[];
  readonly avoided: readonly NodeId[];
  readonly lostPlace: AttemptPlace | null;
  readonly queueMs: number;
}

export type OriginInput =
  | { readonly kind: 'submit'; readonly submission: Submission }
  | { readonly kind: 'restore'; readonly job: RestoredJob }
  | { readonly kind: 'restore_unresolved'; readonly unresolved: UnresolvedAttempt }
  | { readonly kind: 'message'; readonly from: NodeId; readonly message: JobMessage }
  | { readonly kind: 'link_up'; readonly node: NodeId }
  | { readonly kind: 'link_down'; readonly node: NodeId }
  | { readonly kind: 'nodes_changed' }
  | { readonly kind: 'cancel'; readonly job: JobId }
  /** No byte of `job.start` was written to the link, so the job may be placed elsewhere. */
  | (AttemptKey & { readonly kind: 'start_not_written'; readonly reason: string })
  | SyncInput
  | { readonly kind: 'timer' };

export type JobEnd =
  | { readonly kind: 'refused'; readonly code: ErrorCode; readonly message: string }
  | { readonly kind: 'ended'; readonly place: AttemptPlace; readonly ended: JobEnded }
  | {
      readonly kind: 'unknown';
      readonly place: AttemptPlace;
      readonly message: string;
      /** How long the attempt has taken. Present only if `mayRunHereIfSilent` holds for that time. */
      readonly tookMs?: number;
    }
  /** The job was cancelled before it ran. */
  | { readonly kind: 'cancelled' };

export interface WhyHere {
  /** Set if the job was placed on this node. */
  readonly localCause?: LocalCause | undefined;
  /** Set if the route names the job's reason to stay. */
  readonly keptHereBy?: PlacementRequest['reasonToStay'];
  /** Set if the job has stayed only because its dependencies have no lockfile. */
  readonly lockAdvice?: string | undefined;
  /** Set if it has stayed because the node that could take it has another protocol. */
  readonly upgradeAdvice?: string | undefined;
  /** The names of idle nodes that would have relieved this overloaded one, if they had the folder. */
  readonly idleWithoutFolder?: readonly string[] | undefined;
}

export type JobResult = JobEnd & Course;

interface Course extends WhyHere {
  readonly attempts: number;
  /** From submission until the job's slot was asked for, or until the end if it got none. */
  readonly queueMs: number;
  /**
   * From the slot request until the command was spawned, without `syncMs`; 0 if it was never
   * spawned.
   */
  readonly dispatchMs: number;
  readonly syncMs: number;
  readonly route: string;

  readonly automatic: boolean;
  readonly reruns: readonly string[];
}

export type OriginEffect =
  | {
      readonly kind: 'send';
      /** May be this node itself. Its own executor then gets the message. */
      readonly to: NodeId;
      readonly message: JobMessageOf<'job.reserve' | 'job.release' | 'job.cancel'>;
    }
  /**
   * Send the project's files to the node, then answer `synced` or `sync_failed`. `place.cwd` is not
   * valid yet.
   */
  | (AttemptKey & { readonly kind: 'sync'; readonly place: AttemptPlace })
  | (LeaseKey & { readonly kind: 'sync_abort'; readonly node: NodeId })
  /** The job starts here. Send its project to one of these nodes meanwhile; the best comes first. */
  | { readonly kind: 'send_ahead'; readonly job: JobId; readonly copies: readonly CopyRequest[] }
  /** Write the attempt to the journal, open the streams and send `job.start`. */
  | (AttemptKey & { readonly kind: 'start'; readonly place: AttemptPlace })
  /**
   * Send `job.attach`: with streams if a client reads the job, without them for an unresolved or
   * background one.
   */
  | (AttemptKey & {
      readonly kind: 'attach';
      readonly place: AttemptPlace;
      readonly unresolved: boolean;
    })
  /** The attempt's node is out of reach, so its streams are closed. */
  | (AttemptKey & { readonly kind: 'detached' })
  /** Ping the node, or dial it at once if it has no link. */
  | { readonly kind: 'probe'; readonly node: NodeId }
  /** Tell the job's client that the node `name` is out of reach or, with null, back. */
  | {
      readonly kind: 'reach';
      readonly job: JobId;
      readonly name: string;
      readonly away: NodeAway | null;
    }
  /** The attempt was not started, and the job waits for the next one. Journal it. */
  | (AttemptKey & { readonly kind: 'requeued' })
  /** The attempt's outcome is unknown, and the job waits for the next one. Journal it. */
  | {
      readonly kind: 'rerun';
      readonly unresolved: UnresolvedAttempt;
      /**
       * The executor itself reported the unknown outcome, so the attempt is over and must be
       * acknowledged.
       */
      readonly over: boolean;
      readonly text: string;
    }
  /** The outcome of an unresolved attempt came late. Journal it, then acknowledge it. */
  | { readonly kind: 'late'; readonly unresolved: UnresolvedAttempt; readonly ended: JobEnded }
  /** An unresolved attempt was known to be running, but its node is out of reach again. */
  | { readonly kind: 'lost_again'; readonly unresolved: UnresolvedAttempt }
  /** The outcome of an unresolved attempt will never come. Journal it. */
  | {
      readonly kind: 'given_up';
      readonly unresolved: UnresolvedAttempt;
      readonly neverStarted?: boolean;
    }
  | {
      readonly kind: 'state';
      readonly job: JobId;
      readonly state: ReportedState;
      readonly detail: string;
      /** `detail` gives the job's place in the queue, and why it waits. */
      readonly isWaiting?: true;
      /** It waits for a node that is drained or away, which may take long. */
      readonly awaitsNode?: true;
    }
  | { readonly kind: 'finish'; readonly job: JobId; readonly result: JobResult };

export interface JobStatus {
  readonly state: ReportedState;
  readonly detail: string;
  readonly queuePosition: number | null;
  readonly attempt: number;
  /** Where the job or its files were sent; null while it waits for a slot. */
  readonly place: AttemptPlace | null;
  readonly isSent: boolean;
  readonly startedAtMs: number | null;
  readonly submittedAtMs: number;
  readonly syncMs: number;
  readonly route: string;
  readonly automatic: boolean;
  readonly reruns: readonly string[];
  readonly waitsAt?: readonly NodeId[];
  readonly awaitsNode?: true;
  readonly slotless?: true | undefined;
  readonly locks?: readonly string[] | undefined;
}
