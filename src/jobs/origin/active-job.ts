// The origin's in-memory state of an unfinished job.
import type { NamedPort } from '../../commands/rules/environment/local-ports.ts';
import type { LateServers, TakenPorts } from '../../ports/index.ts';
import type { GroupEvent, JobEvent, RunObject } from '../../protocol/control-reports.ts';
import type { JobRecord } from '../../protocol/jobs/job-record.ts';
import type { ClientEnvironment, JobContext, JobSpec } from '../../protocol/jobs/job-spec.ts';
import type { StopSignal } from '../../protocol/jobs/jobs.ts';
import type { FailedTry, OpenEntry, PlaceEntry } from '../../protocol/jobs/journal-entries.ts';
import type { StreamMux } from '../../protocol/streams/stream-mux.ts';
import type { JobId, NodeId } from '../../util/index.ts';
import type { TrustReason } from '../rules/tries/try-texts.ts';
import type { OriginStreams } from './origin-streams.ts';
import type { MissingEngines } from './missing-engines.ts';
import type { PreparedJob } from './preparation/job-preparation.ts';
import type { StepTimes } from './records/job-trace.ts';
import type { Loss } from './records/record-context.ts';
import type { SentEnvironment } from './sent-environment.ts';
import type { TestOutput } from './doubts/test-output.ts';
import type { PathInOutput } from './tree-path-notice.ts';
import { type TrackedSpec, trackedSpecOf } from '../rules/tries/first-try.ts';

/** The attempt that an executor was asked to run or to continue over the present link. */
export interface ConnectedAttempt {
  readonly node: NodeId;
  readonly attempt: number;
  readonly mux: StreamMux;
  /** The request that was sent. Stdin may flow once the executor has answered it. */
  readonly request: 'start' | 'attach';
}

/** The scheduler has the job: it waits for a slot, or an attempt is under way. */
export interface ScheduledStage {
  readonly at: 'scheduled';
  /** What the command inherits from its submitter, apart from variables. */
  readonly context: JobContext | undefined;
  /** Null if no attempt has been sent, or if the link to its node is down. */
  connectedAttempt: ConnectedAttempt | null;
  /** Notices about the files and the node of the present attempt. */
  attemptNotices: readonly string[];
  /** Those of them which say that the packages there differ from those here. */
  noticesOnPackages?: readonly string[];
  /** The link at the project's path waited for a dialog of macOS when the tree was ready. */
  isLinkPending?: boolean;
  /** Null if the command got all of the submitter's variables, or has not been sent yet. */
  sentEnvironment: SentEnvironment | null;
}

/** The command and the project are being examined. If the job is cancelled now, it ends at once. */
interface ExaminingStage {
  readonly at: 'examining';
  /** Set if a disk is slow to answer, in words for the user. */
  readonly waitsFor?: string;
}

/** The command has ended, and its changes are being brought back. */
interface ReturningStage {
  readonly at: 'returning';
  readonly shownRecord: JobRecord;
  /** The job's node has ended the command because that node is going down. */
  readonly isNodeDown: boolean;
  /** The job's attempt was given up for a second try here, so no changes are awaited from its node. */
  readonly isGivenUp?: boolean;
}

/** How far an unfinished job has come, with the facts that exist only in that stage. */
export type JobStage =
  /**
   * The job is in the journal. If it is cancelled now, it ends just before it would be examined.
   */
  { readonly at: 'accepted' } | ExaminingStage | ScheduledStage | ReturningStage;

/** What is known of any attempt that is no second try. */
interface SentAttempt {
  /** The names of the variables that this daemon has sent with it. */
  readonly variables: readonly string[];
  /** It may use a build that only its node has. That can be told only while the node has a link. */
  readonly mayNeedBuildThere: boolean;
}

/** An attempt on another node that a second try here may follow. */
export interface FirstTry extends SentAttempt {
  readonly at: 'first';
  holdsStdout: boolean;
  /** Ends the wait of its stdout. */
  readonly timer: NodeJS.Timeout;
  /** Its node has passed this very line, so only its output can bring a second try. */
  readonly isPassedLine: boolean;
  /** For any other line: why a failure without signs of lack is to count; null if it is not. */
  readonly trust: TrustReason | null;
  readonly beganOnFullDisk: boolean;
  readonly wasLinkPending: boolean;
}

/** Of a first try that an earlier daemon has made, only `failed` is known. */
export interface SecondTry {
  readonly at: 'second';
  readonly failed: FailedTry;
  /** Those of the first try. */
  readonly variables: readonly string[];
  /** The first try would have counted but for a missing module, which may not be written yet. */
  readonly mayAwaitOwnModule: boolean;
  /** What the first try has left of the time limit; null without a limit. */
  readonly leftMs: number | null;
}

/** How far a job has come with its tries, see `job-tries.ts`. */
type Tries =
  /** This daemon has neither sent the present attempt, nor had a link to its node. */
  | { readonly at: 'none' }
  /** The failure of the present attempt counts. */
  | ({ readonly at: 'only' } & SentAttempt)
  | FirstTry
  | SecondTry
  /** Its failure on another node has counted, and an unchanged repeat will run here. */
  | { readonly at: 'counted' };

/** A client has cancelled the job, or this node ends it of its own accord. */
export type EndRequest = { readonly kind: 'cancelled' } | Loss;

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
  /** The spec changes when the job goes to the background, and when its terminal is resized. */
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
  /** Null as long as nobody wants the job to end. */
  endRequest: EndRequest | null;
  /** The first signal when the job is ended; null: SIGTERM. */
  stopSignal: StopSignal | null;
  /** For a group whose last item is still running: that item's index in the group. */
  runningLastItem?: number;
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
  portAdvice?: { readonly takenPorts: TakenPorts; readonly lateServers: LateServers } | undefined;
  /** Absent unless an attempt runs here, and another node has an engine that this one lacks. */
  missingEngines?: MissingEngines | undefined;
  /** Set if the present attempt runs in a tree without a view. */
  treePathInOutput?: PathInOutput | null;
  /** One of these is found once ctest has run tests in the present attempt. */
  signsOfCtest?: readonly PathInOutput[];
  /** What the present attempt has printed, if it is a check or a build. See also `logged-output.ts`. */
  testOutput?: TestOutput | undefined;
  /** The notices that the job's result will have, whichever attempt ends it. */
  resultNotices: readonly string[];
  /** The latest notices for those who follow the unfinished job. They are not in its result. */
  liveNotices: readonly string[];
  /** Why the job has left its last node. If it gets no other, its error tells that instead. */
  noticeIfPlacedAgain?: string | undefined;
  stage: JobStage;
  /** What was found out for placement; null until the job has been examined. */
  prepared: PreparedJob | null;
  tries: Tries;
  /** Null for a job of an earlier daemon, because the times of its first steps were not stored. */
  readonly stepTimes: StepTimes | null;
}

const triesOf = ({ failed_try: failed }: OpenEntry): Tries =>
  failed === undefined
    ? { at: 'none' }
    : { at: 'second', failed, variables: [], mayAwaitOwnModule: false, leftMs: null };

export const activeJobOf = (
  entry: OpenEntry,
  environment: ClientEnvironment | null = entry.environment ?? null,
  stepTimes: StepTimes | null = null,
): ActiveJob => ({
  job: entry.job,
  entry,
  spec: entry.spec,
  environment,
  shownCwd: environment?.['PWD'] === entry.spec.cwd ? entry.spec.cwd : null,
  client: null,
  streams: null,
  endRequest: null,
  // A shell at a terminal ignores SIGTERM, and ends its own jobs at a hangup.
  stopSignal: entry.spec.shell === true ? 'SIGHUP' : null,
  resultNotices: entry.notices,
  liveNotices: [],
  stage: { at: 'accepted' },
  prepared: null,
  tries: triesOf(entry),
  stepTimes,
});

export function newScheduledStage(context: JobContext | undefined): ScheduledStage {
  return {
    at: 'scheduled',
    context,
    connectedAttempt: null,
    attemptNotices: [],
    sentEnvironment: null,
  };
}

/** Notes that a job is to end. The first request wins. */
export function requestEnd(active: ActiveJob, request: EndRequest): void {
  active.endRequest ??= request;
}

export const scheduledStageOf = ({ stage }: ActiveJob): ScheduledStage | null =>
  stage.at === 'scheduled' ? stage : null;

export const connectedAttemptOf = (active: ActiveJob): ConnectedAttempt | null =>
  scheduledStageOf(active)?.connectedAttempt ?? null;

export const firstTryOf = ({ tries }: ActiveJob): FirstTry | null =>
  tries.at === 'first' ? tries : null;

export const secondTryOf = ({ tries }: ActiveJob): SecondTry | null =>
  tries.at === 'second' ? tries : null;

export const trackedOf = ({ spec, prepared }: ActiveJob): TrackedSpec =>
  trackedSpecOf(spec, prepared?.checks);

export const isFromEarlierDaemon = ({ stepTimes }: ActiveJob): boolean => stepTimes === null;

/** The ports of this machine that the command is to reach through tunnels from another node. */
export const portsTunnelledBack = (active: ActiveJob): readonly number[] =>
  scheduledStageOf(active)?.context?.ports?.back ?? [];

export function hadPipedInput({ spec, streams, entry }: ActiveJob): boolean {
  if (spec.terminal !== null) return false;
  if (streams?.hasStdin === true) return streams.hasReceivedInput;
  // Without a client, as after a restart, only the journal can tell that the input was empty.
  return spec.stdin && entry.stdin_bytes !== 0;
}

/** Whether an earlier daemon has started the attempt at this place. */
export const isTakenOver = ({ entry }: ActiveJob, { lease }: Pick<PlaceEntry, 'lease'>): boolean =>
  entry.place?.lease === lease;

export function addResultNotice(active: ActiveJob, notice: string): void {
  active.resultNotices = [...active.resultNotices, notice];
}

export function noticesOf({ resultNotices, stage }: ActiveJob): readonly string[] {
  if (stage.at !== 'scheduled') return resultNotices;

  const aboutVariables = stage.sentEnvironment?.notices({ hasFailed: false }) ?? [];
  const aboutAttempt = [...stage.attemptNotices, ...aboutVariables];
  return [...resultNotices, ...aboutAttempt.filter((notice) => !resultNotices.includes(notice))];
}
