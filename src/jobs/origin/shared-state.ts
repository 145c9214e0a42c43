// What the origin needs from the rest of the daemon, and what the files of this folder share.
import type { ThisNode } from '../../mesh/index.ts';
import type { OriginPorts, PortService } from '../../ports/index.ts';
import type { ContainerSearch, FoundContainer } from '../../protocol/jobs/containers.ts';
import type { LogRead, ReadQuestion } from '../../protocol/jobs/job-query.ts';
import type { ClientEnvironment, JobSpec } from '../../protocol/jobs/job-spec.ts';
import type { OpenEntry } from '../../protocol/jobs/journal-entries.ts';
import type { Upkeep } from '../../protocol/mesh/upkeep.ts';
import type {
  FirstCopies,
  JobEnds,
  JobStarts,
  Project,
  RepeatedNotices,
} from '../../sync/index.ts';
import type { AttemptKey, JobId, NodeId, Result } from '../../util/index.ts';
import type { FollowedContainers } from '../containers/followed-containers.ts';
import type { JobLinks } from '../job-links.ts';
import type { OriginInput } from '../rules/scheduling/origin-job.ts';
import type { Origin } from '../rules/scheduling/origin.ts';
import type { Acknowledgements } from './acknowledgements.ts';
import { type ActiveJob, connectedAttemptOf, requestEnd } from './active-job.ts';
import type { ConnectedAttempt } from './attempt.ts';
import type { CopyLeases } from './copy-leases.ts';
import type { TriesByHand } from './history/tries-by-hand.ts';
import type { HistoryStore } from './history/history-store.ts';
import type { TrackStore } from './history/track-store.ts';
import type { BackPortsFile } from './journal/back-ports-file.ts';
import type { JobStore } from './journal/job-store.ts';
import type { PreparedJob } from './preparation/job-preparation.ts';
import type { JobFacts } from './records/record-context.ts';
import type { EnvironmentFilter } from './sent-environment.ts';

export interface ProjectSync {
  readonly sync: Pick<JobStarts, 'openChannelTo' | 'begin' | 'abort'>;
  readonly firstCopies: Pick<FirstCopies, 'send'>;
  readonly returns: Pick<
    JobEnds,
    | 'nodeOf'
    | 'otherPathOf'
    | 'notStarted'
    | 'bringBack'
    | 'bringBackSoFar'
    | 'sharesTree'
    | 'isInPrivateTree'
    | 'abandon'
    | 'holdLateChanges'
    | 'noticesOnUnknownOutcome'
    | 'giveUp'
    | 'noteAbandoned'
    | 'expectEnd'
    | 'cutOffAt'
    | 'resultOfHolding'
    | 'finished'
  >;
  /** The project is examined under this id only to be sent ahead. */
  noteOnlyAhead(job: JobId): void;
  /** Finds the project whose files are sent for a job. It is null if the job sends no files. */
  projectOf(job: JobId): Project | null;
  /**
   * For each secret file that the job takes to this node, the members that may have it.
   * @throws MeshError `bad_config`
   */
  recipientsOfSentFiles(job: JobId, node: NodeId): readonly ReadonlySet<NodeId>[];
  /**
   * Called when the job has finished and its journal says so.
   * @param ranOn the node that ran it; null if none did
   */
  finished(job: JobId, ranOn: NodeId | null): void;
  /**
   * Undoes what came home before that time, by the wall clock, from this job alone. Never throws.
   * @returns the paths that are as before again
   */
  takeBack(job: JobId, beforeMs: number): Promise<readonly string[]>;
  /**
   * Makes build tools take these files for out of date, until the job has finished. Never throws.
   * @returns false if that has failed
   */
  outdateUntilEnd(job: JobId, spec: JobSpec, paths: readonly string[]): Promise<boolean>;
}

export interface OriginServiceOptions extends ThisNode {
  /** The scheduler: the pure state machine that decides where and when jobs run. */
  readonly origin: Origin;
  readonly store: JobStore;
  readonly backPorts: Pick<BackPortsFile, 'of' | 'note'>;
  /** Whether the journal has just come here in a copy of a MESHWORK_HOME. */
  readonly isNewCopy?: boolean;
  readonly jobLinks: Pick<JobLinks, 'executor'>;
  readonly history: Pick<HistoryStore, 'placeOf' | 'onFinished' | 'recordWork'>;
  /** The share of its time in which a job that has just ended here did not only wait. */
  readonly busyShareOf: (job: JobId) => number;
  /**
   * Finds out what placement needs to know, see `prepareJob`. Throws a MeshError if the job can't
   * be placed.
   */
  readonly prepare: (
    job: JobId,
    spec: JobSpec,
    environment: ClientEnvironment | null,
  ) => Promise<PreparedJob>;
  readonly projects: ProjectSync;
  readonly askForContainers: (
    node: NodeId,
    key: AttemptKey,
    search: ContainerSearch,
  ) => Promise<Result<FoundContainer[], string>>;
  readonly askForUpkeep: (node: NodeId) => Promise<Upkeep>;
  /** Reads an output from an offset on, as `logs` does. Throws a MeshError if it can't. */
  readonly readLog: (
    request: AttemptKey & Pick<ReadQuestion, 'stream' | 'offset' | 'follow'>,
    onData: (bytes: Uint8Array) => void,
    signal: AbortSignal,
  ) => Promise<LogRead>;
  readonly track: Pick<
    TrackStore,
    | 'isRuleOn'
    | 'hasPassedOn'
    | 'hasPassedChecksOn'
    | 'variablesNewToChecks'
    | 'trustsWithoutPass'
    | 'hashOfLockfiles'
    | 'skipsHere'
    | 'noteSkipsHere'
    | 'signsOfPass'
    | 'noteSignsOfPass'
    | 'notePass'
    | 'noteWrongFailure'
    | 'noteFailureOnFullDisk'
    | 'noteFailureHere'
    | 'noteStates'
    | 'statesElsewhere'
    | 'hasAgreedOn'
    | 'noteAgreement'
    | 'mark'
    | 'close'
  >;
  readonly triesByHand: Pick<
    TriesByHand,
    | 'onFailedThere'
    | 'onBeginsHere'
    | 'onEndedHere'
    | 'forget'
    | 'hasFailedOnBoth'
    | 'onFailedOnBoth'
  >;
  readonly environments: Pick<EnvironmentFilter, 'forNode' | 'noteLogin'>;
  readonly ports: Pick<PortService, 'held' | 'servers'> & {
    readonly origin: Pick<
      OriginPorts,
      'watch' | 'forget' | 'of' | 'noticeOn' | 'isForwardedTo' | 'isServedAt'
    >;
  };
}

export interface SharedState extends OriginServiceOptions {
  readonly jobs: Map<JobId, ActiveJob>;
  readonly acks: Acknowledgements;
  readonly copyLeases: CopyLeases;
  readonly toldOfInit: RepeatedNotices;
  readonly followed: FollowedContainers;
  readonly post: (input: OriginInput) => void;
  /**
   * True once this daemon is ending: whatever is not in the journal by then is left to the next
   * daemon.
   */
  readonly isDaemonEnding: () => boolean;
  readonly answerWaits: (job: JobId) => void;
}

export function factsOfJob(
  shared: OriginServiceOptions,
  entry: OpenEntry,
  spec: JobSpec,
): Omit<JobFacts, 'notices' | 'received'> {
  return {
    job: entry.job,
    spec,
    mesh: entry.mesh,
    submittedMs: entry.submitted_ms,
    origin: { id: shared.self(), name: shared.name },
    factsOfNode: shared.factsOfNode,
    projectOf: (cwd) => shared.history.placeOf(cwd).root,
  };
}

/** Ask this after every wait: the job may have been cancelled or have ended meanwhile. */
export const isUnfinished = ({ jobs }: SharedState, active: ActiveJob): boolean =>
  jobs.get(active.job) === active;

/** Whether the attempt is still the job's present one, and the link that it was sent over is up. */
export function isStillConnected(
  shared: SharedState,
  active: ActiveJob,
  attempt: ConnectedAttempt | null,
): boolean {
  if (attempt === null || attempt.mux.isDead) return false;
  return isUnfinished(shared, active) && connectedAttemptOf(active) === attempt;
}

/**
 * Has the scheduler end a job that nobody has cancelled. Its result is `lost`, with this reason.
 */
export function endAsLost({ post }: SharedState, active: ActiveJob, reason: string): void {
  requestEnd(active, { kind: 'lost', reason });
  post({ kind: 'cancel', job: active.job });
}
