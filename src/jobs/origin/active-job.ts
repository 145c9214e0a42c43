import type { GroupEvent, JobEvent, RunObject } from '../../protocol/control-reports.ts';
import type { JobRecord } from '../../protocol/jobs/job-record.ts';
import type { ClientEnvironment, JobContext, JobSpec } from '../../protocol/jobs/job-spec.ts';
import type { StopSignal } from '../../protocol/jobs/jobs.ts';
import type { OpenEntry, PlaceEntry } from '../../protocol/jobs/journal-entries.ts';
import type { JobId } from '../../util/index.ts';
import { type TrackedSpec, trackedSpecOf } from '../rules/tries/first-try.ts';
import type { SecondTry } from '../verdict/facts.ts';
import { type Attempt, type ConnectedAttempt, stopWatchers } from './attempt.ts';
import type { OriginStreams } from './origin-streams.ts';
import type { PreparedJob } from './preparation/job-preparation.ts';
import type { StepTimes } from './records/job-trace.ts';
import type { Loss } from './records/record-context.ts';

/** The scheduler has the job: it waits for a slot, or an attempt is under way. */
export interface ScheduledStage {
  readonly at: 'scheduled';
  /** What the command inherits from its submitter, apart from variables. */
  readonly context: JobContext | undefined;
  /** Set once a tree is ready for the next attempt. */
  tree?: {
    readonly notices: readonly string[];
    /** Those of them which say that the packages there differ from those here. */
    readonly onPackages: readonly string[];
    /** The link at the project's path waits for a dialog of macOS. */
    readonly isLinkPending: boolean;
  };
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

export type JobStage =
  /**
   * The job is in the journal. If it is cancelled now, it ends just before it would be examined.
   */
  { readonly at: 'accepted' } | ExaminingStage | ScheduledStage | ReturningStage;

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
  /** The notices that the job's result will have, whichever attempt ends it. */
  resultNotices: readonly string[];
  /** The latest notices for those who follow the unfinished job. They are not in its result. */
  liveNotices: readonly string[];
  /** Why the job has left its last node. If it gets no other, its error tells that instead. */
  noticeIfPlacedAgain?: string | undefined;
  stage: JobStage;
  /** What was found out for placement; null until the job has been examined. */
  prepared: PreparedJob | null;
  /** Null until an attempt is sent or taken over, and between two attempts. */
  attempt: Attempt | null;
  /** Set from the end of the first try on. */
  secondTry: SecondTry | null;
  /** Null for a job of an earlier daemon, because the times of its first steps were not stored. */
  readonly stepTimes: StepTimes | null;
}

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
  attempt: null,
  secondTry: entry.failed_try === undefined ? null : { failed: entry.failed_try },
  stepTimes,
});

export function dropAttempt(active: ActiveJob): void {
  stopWatchers(active.attempt);
  clearTimeout(active.attempt?.stdoutWait?.timer);
  active.attempt = null;
}

/** Notes that a job is to end. The first request wins. */
export function requestEnd(active: ActiveJob, request: EndRequest): void {
  active.endRequest ??= request;
}

export const scheduledStageOf = ({ stage }: ActiveJob): ScheduledStage | null =>
  stage.at === 'scheduled' ? stage : null;

export const connectedAttemptOf = ({ stage, attempt }: ActiveJob): ConnectedAttempt | null =>
  stage.at === 'scheduled' ? (attempt?.connection ?? null) : null;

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

export function noticesOf({ resultNotices, stage, attempt }: ActiveJob): readonly string[] {
  if (stage.at !== 'scheduled') return resultNotices;

  const aboutVariables = attempt?.sent?.notices({ hasFailed: false }) ?? [];
  const aboutAttempt = [...(attempt?.notices ?? stage.tree?.notices ?? []), ...aboutVariables];
  return [...resultNotices, ...aboutAttempt.filter((notice) => !resultNotices.includes(notice))];
}
