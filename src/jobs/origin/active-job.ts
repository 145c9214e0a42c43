// The origin's in-memory state of an unfinished job, and the options of the classes that share this
// state.
import type { JobId, NodeId } from '../../util/index.ts';
import type {
  AttemptPlace,
  JobTerms,
  UnresolvedAttempt,
  OriginInput,
} from '../rules/scheduling/origin-job.ts';
import type { Origin } from '../rules/scheduling/origin.ts';
import type { StaysHere } from '../../commands/rules/placement-request.ts';
import type { GroupEvent, JobEvent, RunObject } from '../../protocol/control-socket.ts';
import type { JobRecord } from '../../protocol/job-record.ts';
import type { ClientEnvironment, JobContext, JobSpec } from '../../protocol/job-spec.ts';
import type { StopSignal } from '../../protocol/jobs.ts';
import type { OpenEntry, PlaceEntry } from '../../protocol/journal-entries.ts';
import type { StreamMux } from '../../protocol/stream-mux.ts';
import type { UnresolvedEntry } from './journal/job-store-state.ts';
import type { EnvironmentFilter, SentEnvironment } from './sent-environment.ts';
import type { JobStore } from './journal/job-store.ts';
import type { StepTimes } from './records/job-trace.ts';
import type { PreparedJob } from './preparation/job-preparation.ts';
import type { OriginStreams } from './origin-streams.ts';
import type { JobEnds, JobStarts } from '../../sync/index.ts';
import type { NamedPort } from '../../commands/rules/environment/local-ports.ts';
import type { LateServers, OriginPorts, PortService, TakenPorts } from '../../ports/index.ts';
import type { JobLinks } from '../job-links.ts';
import type { CommandMarks } from './history/command-marks.ts';
import type { HistoryStore } from './history/history-store.ts';
import type { ThisNode } from '../../mesh/index.ts';

/** Sends projects' files to executors, and brings changes back. */
export interface ProjectSync {
  readonly sync: Pick<JobStarts, 'openChannelTo' | 'begin' | 'abort'>;
  readonly returns: Pick<
    JobEnds,
    'nodeOf' | 'notStarted' | 'bringBack' | 'bringBackPart' | 'hold' | 'lost' | 'giveUp'
  >;
  /**
   * Called when the job has finished and its journal says so.
   * @param ranOn the node that ran it; null if none did
   */
  finished(job: JobId, ranOn: NodeId | null): void;
}

export interface OriginServiceOptions extends ThisNode {
  readonly origin: Origin;
  readonly store: JobStore;
  readonly jobLinks: Pick<JobLinks, 'executor'>;
  readonly history?: Pick<HistoryStore, 'projectOf' | 'onFinished'>;
  /**
   * Finds out what placement needs to know, see `prepareJob`. Throws a MeshError if the job can't
   * be placed.
   */
  readonly prepare: (
    job: JobId,
    spec: JobSpec,
    environment: ClientEnvironment | null,
  ) => Promise<PreparedJob>;
  readonly projects?: ProjectSync;
  readonly marks?: Pick<
    CommandMarks,
    'onFailedThere' | 'onBeginsHere' | 'onEnded' | 'onLeftRunning'
  >;
  /** If missing, other nodes get only the variables that a job's spec names. */
  readonly environments?: Pick<EnvironmentFilter, 'to'>;
  readonly ports?: Pick<PortService, 'heldOn'> & {
    readonly origin: Pick<OriginPorts, 'watch' | 'forget' | 'of' | 'isForwardedTo' | 'isServedAt'>;
  };
}

/** What `OriginService` shares with its helper classes. */
export interface OriginParts extends OriginServiceOptions {
  readonly jobs: Map<JobId, ActiveJob>;
  readonly post: (input: OriginInput) => void;
  /**
   * True once this daemon is ending: whatever is not in the journal by then is left to the next
   * daemon.
   */
  readonly isReleased: () => boolean;
  readonly answerWaits: (job: JobId) => void;
}

/** The fields that all records of a job have in common. */
export function factsOfJob(node: OriginServiceOptions, entry: OpenEntry, spec: JobSpec) {
  const { job, mesh, submitted_ms: submittedMs } = entry;
  const origin = { id: node.self(), name: node.name };
  return {
    job,
    spec,
    mesh,
    submittedMs,
    origin,
    factsOf: node.factsOf,
    projectOf: node.history?.projectOf,
  };
}

/** The job that a client runs inside of, and the depth of the jobs that the client submits. */
export interface ParentJob {
  readonly job: JobId;
  readonly depth: number;
}

/** The attempt that an executor was asked to run or to continue. */
export interface SentAttempt {
  readonly node: NodeId;
  readonly attempt: number;
  readonly mux: StreamMux;
  /** Stdin may flow after `job.started` for `start`, and after `job.attached` for `attach`. */
  readonly by: 'start' | 'attach';
}

/** How far an unfinished job has come, with the facts that exist only in that stage. */
export type JobStage =
  /**
   * The job is in the journal. If it is cancelled now, it is ended just before it would be
   * examined.
   */
  | { readonly at: 'accepted' }
  /**
   * The command and the project are being examined. If the job is cancelled now, it ends at once.
   */
  | { readonly at: 'reading'; readonly waitsFor?: string }
  | {
      readonly at: 'scheduled';
      /**
       * The problem with the project's files that makes automatic routing keep the job here; null
       * if there is none.
       */
      readonly staysHere: StaysHere | null;
      readonly context: JobContext | undefined;
      /**
       * The attempt that the streams belong to; null if there is none, or if the link to its node
       * is down.
       */
      sent: SentAttempt | null;
      syncNotices: readonly string[];
      /**
       * Which of the submitter's variables the command got; null if it got all, or has not been
       * sent yet.
       */
      passed: SentEnvironment | null;
    }
  /**
   * The command has ended, and its changes are being brought back. `reported` is the record shown
   * until then.
   */
  | {
      readonly at: 'returning';
      readonly reported: JobRecord;
      /** The job's node has ended the command because that node is going down. */
      readonly isNodeDown: boolean;
    };

export type OnEvent = (event: JobEvent | GroupEvent) => void;

interface JobClient {
  readonly onEvent: OnEvent;
  readonly resolve: (result: RunObject) => void;
}

export interface ActiveJob {
  readonly job: JobId;
  /**
   * The journal entry as of the submission, or as of this daemon's start if an earlier daemon
   * accepted the job.
   */
  readonly entry: OpenEntry;
  /** `durable` becomes true when the client detaches; `terminal` has the client's present size. */
  spec: JobSpec;
  /** The submitter's environment; null if the submitter did not send it. */
  readonly environment: ClientEnvironment | null;
  /**
   * The submitter's PWD, once it is known to name the job's directory, maybe through links; else
   * null.
   */
  shownCwd: string | null;
  /** Null if nobody waits for the answer, or after it was given. */
  client: JobClient | null;
  /** Null if nobody reads the output here. */
  streams: OriginStreams | null;
  /**
   * Set once the job is to end. `lostBecause` says why this node ends it; null if its client
   * cancelled it.
   */
  end: { readonly lostBecause: string | null } | null;
  /** The first signal when the job is ended; null: SIGTERM. */
  stopSignal: StopSignal | null;
  /** For a group whose last item is still running: that item's index in the group. */
  lastItem?: number;
  /**
   * How long the executor was asked to wait if the link is lost; absent if its own
   * `jobs.reconnect_s` applies.
   */
  longWaitMs?: number | undefined;
  /**
   * The ports of localhost that the command names, and on which nothing listened here when it was
   * examined.
   */
  silentPorts?: readonly NamedPort[] | undefined;
  /** Explains the present attempt's troubles with ports; absent if no attempt is under way. */
  portAdvice?: { readonly taken: TakenPorts; readonly late: LateServers } | undefined;
  notices: readonly string[];
  /**
   * The latest notices of `notifyFollowers`. They are shown while the job is unfinished, and are
   * not in its result.
   */
  news: readonly string[];
  stage: JobStage;
  /** Null for a job of an earlier daemon, because the times of its first steps were not stored. */
  readonly steps: StepTimes | null;
}

export const activeJobOf = (
  entry: OpenEntry,
  environment: ClientEnvironment | null = entry.environment ?? null,
  steps: StepTimes | null = null,
): ActiveJob => ({
  job: entry.job,
  entry,
  spec: entry.spec,
  environment,
  shownCwd: environment?.['PWD'] === entry.spec.cwd ? entry.spec.cwd : null,
  client: null,
  streams: null,
  end: null,
  // A shell at a terminal ignores SIGTERM, and ends its own jobs at a hangup.
  stopSignal: entry.spec.shell === true ? 'SIGHUP' : null,
  notices: entry.notices,
  news: [],
  stage: { at: 'accepted' },
  steps,
});

/**
 * Marks a job to be ended; the first reason wins.
 * @param lostBecause null if its client cancelled it
 */
export function markToEnd(active: ActiveJob, lostBecause: string | null): void {
  active.end ??= { lostBecause };
}

export const attemptOf = ({ stage }: ActiveJob): SentAttempt | null =>
  stage.at === 'scheduled' ? stage.sent : null;

export function noticesOf({ notices, stage }: ActiveJob): readonly string[] {
  const ofAttempt =
    stage.at === 'scheduled' ? [...stage.syncNotices, ...(stage.passed?.notices(false) ?? [])] : [];
  return [...notices, ...ofAttempt.filter((one) => !notices.includes(one))];
}

export const JOURNAL_DAMAGED =
  "this node's journal of jobs was damaged, so that it cannot know whether the command was started: it is not started again";

export const VARIABLES_LOST =
  "the variables that it was submitted with are gone from this node's disk: it was not started. Submit it again";

export function placeEntryOf(place: AttemptPlace): PlaceEntry {
  const { node, name, lease, instance, cwd, route, tools, syncMs } = place;
  return { node, name, lease, instance, cwd, route: route.slice(0, 8192), tools, sync_ms: syncMs };
}

/**
 * Restores a place from the journal. `reservedAtMs` is 0, since it was a time on an earlier
 * daemon's clock.
 */
export const placeOf = ({ sync_ms: syncMs, ...entry }: PlaceEntry): AttemptPlace => ({
  ...entry,
  reservedAtMs: 0,
  syncMs,
});

/**
 * An attempt with an unknown end, from its journal entry. If it is `unwanted`, it is ended once its
 * node is back.
 */
export const unresolvedOf = ({
  job,
  attempt,
  place,
  unwanted,
}: UnresolvedEntry): UnresolvedAttempt => ({
  job,
  attempt,
  place: placeOf(place),
  unwanted,
});

export const termsOf = ({ spec, parent }: OpenEntry): JobTerms => ({
  retries: spec.retries,
  priority: spec.priority,
  submitter: spec.submitter,
  parent,
  timeoutMs: spec.timeout_ms,
  isOfBatch: spec.batch !== undefined,
});

export function openEntryOf(
  job: JobId,
  spec: JobSpec,
  parent: ParentJob | null,
  submittedMs: number,
): OpenEntry {
  return {
    e: 'open',
    job,
    attempt: 1,
    submitted_ms: submittedMs,
    spec,
    parent: parent?.job ?? null,
    nesting: parent?.depth ?? 0,
    place: null,
    queue_ms: 0,
    reruns: [],
    avoided: [],
    lost_at: null,
    notices: [],
    cancel_asked: false,
    stdin_bytes: null,
    stdout_before: 0,
    stderr_before: 0,
  };
}

/** The fields of the result of a job that never came to the scheduler. */
export const NOT_PLACED = {
  attempts: 0,
  queueMs: 0,
  dispatchMs: 0,
  syncMs: 0,
  route: '',
  automatic: false,
  reruns: [],
} as const;
