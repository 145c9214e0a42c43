import {
  type AttemptKey,
  type ErrorCode,
  type JobId,
  type LeaseId,
  type NodeId,
  ordinal,
  type Random,
  RecentMap,
} from '../../../util/index.ts';
import type { Candidate, NodeView, UnseenMember } from './candidate.ts';
import { attemptOf, isInLine, JobTable, type OriginJob, termsOf } from './job-table.ts';
import { isAutomatic } from './node-objections.ts';
import { NodeReplies } from './node-replies.ts';
import { NONE_IN_REACH } from './wait-text.ts';
import {
  type AttemptPlace,
  type JobEnd,
  type JobResult,
  type JobStatus,
  type OriginEffect,
  type OriginJobState,
  type ReportedState,
  startOf,
  type Submission,
  wasSent,
  type WatchedJob,
} from './origin-job.ts';
import type { JobHistory, ToolRules } from '../../../commands/rules/placement-request.ts';
import { DEFAULT_TIMINGS, SYNC_SILENCE_MS, type Timings } from '../../../protocol/timings.ts';

export const START_SILENCE_MS = 30_000;
const POSITIONS_MAX = 256;
const POSITION_UPDATES_MAX = 64;

export interface OriginOptions {
  readonly nodes: () => readonly NodeView[];
  readonly unseen?: () => readonly UnseenMember[];
  /**
   * The time by which a node that has started or moved should have its links. Until then, a job
   * that no node can take waits.
   */
  readonly settledAtMs?: () => number;
  readonly rules: ToolRules;
  readonly timings?: Timings;
  readonly random: Random;
  readonly isMember?: (node: NodeId) => boolean;
  /** The jobs in which a job that runs at this node is nested. */
  readonly ancestorsOf?: (job: JobId) => readonly JobId[];
  readonly historyOf?: (submission: Submission, nodes: readonly NodeView[]) => JobHistory;
  /** False if, for instance, the job's stdin is used up. Default: true. */
  readonly canRerun?: (job: JobId) => boolean;
  /**
   * True for a foreground job: after its client got an unknown outcome, a command that still runs
   * is unwanted.
   */
  readonly endsWithClient?: (job: JobId) => boolean;
  /** This daemon stops once its jobs have ended, and no other follows. Default: false. */
  readonly isGoingDownForGood?: () => boolean;
  /**
   * How long a job's executor waits for this node, if that is not `timings.reconnectMs`. This node
   * waits as long.
   */
  readonly longWaitMs?: (job: JobId) => number | undefined;
  /**
   * Whether a job that has taken so long gets a second try here if its node stays silent, see
   * `AwayLimits.runsHereAtMs`. Default: false.
   */
  readonly mayRunHereIfSilent?: (job: JobId, place: AttemptPlace, tookMs: number) => boolean;
  /** When this machine last got a network or woke, and when it last lost one. */
  readonly ownNetwork?: () => { readonly gotAtMs: number; readonly lostAtMs: number };
  /**
   * When the last byte came over the node's link; null if there is no link. If absent, no node is
   * probed.
   */
  readonly heardAtMs?: (node: NodeId) => number | null;
  /**
   * Jobs that the origin's state machine has finished, and whose changes are still being brought
   * back.
   */
  readonly returningJobs?: () => readonly WatchedJob[];
}

export interface WaitReason {
  readonly text: string;
  readonly nodes: readonly NodeId[];
}

const WAIT_REASONS_MAX = 256;
const MAPS_MAX = 256;

/**
 * What the parts of the origin share: the jobs, what is known of nodes, and the effects of the step
 * under way.
 */
export class OriginState {
  readonly options: OriginOptions;
  readonly timings: Timings;
  readonly table = new JobTable();
  readonly replies = new NodeReplies();
  readonly #effects: OriginEffect[] = [];
  readonly #reportedDetails = new Map<JobId, string>();
  readonly #waitReasons = new Map<string, WaitReason>();
  readonly #nodesByMap = new RecentMap<JobId, ReadonlySet<NodeId>>(MAPS_MAX);

  constructor(options: OriginOptions) {
    this.options = options;
    this.timings = options.timings ?? DEFAULT_TIMINGS;
  }

  candidates(): Candidate[] {
    return this.replies.candidates(this.options.nodes(), this.table);
  }

  nodeView(node: NodeId): NodeView | undefined {
    return this.options.nodes().find(({ id }) => id === node);
  }

  unseen(): readonly UnseenMember[] {
    return this.options.unseen?.() ?? [];
  }

  /** The nodes on which items of the job's `map` have begun. */
  nodesOfMap(job: OriginJob): ReadonlySet<NodeId> {
    const { map } = termsOf(job);
    return (map === undefined ? undefined : this.#nodesByMap.get(map)) ?? new Set();
  }

  takeEffects(): OriginEffect[] {
    return this.#effects.splice(0);
  }

  emit(effect: OriginEffect): void {
    this.#effects.push(effect);
  }

  move(job: OriginJob, state: OriginJobState, detail: string): void {
    this.table.put({ ...job, state });
    this.announce(job.submission.job, reportedStateOf(state), detail);
  }

  beginSync(job: OriginJob, at: AttemptPlace, nowMs: number): void {
    const detail = `sends the project's files to ${at.name}`;
    const transfer = { place: at, sinceMs: nowMs, deadlineMs: nowMs + SYNC_SILENCE_MS };
    this.move(job, { kind: 'syncing', ...transfer, phase: 'syncing', detail }, detail);
    this.emit({ kind: 'sync', ...attemptOf(job), place: at });
  }

  start(job: OriginJob, at: AttemptPlace, nowMs: number): void {
    const { map } = termsOf(job);
    if (map !== undefined) this.#nodesByMap.set(map, new Set(this.nodesOfMap(job)).add(at.node));

    this.move(
      job,
      { kind: 'starting', place: at, deadlineMs: nowMs + START_SILENCE_MS },
      `starts on ${at.name}`,
    );
    this.emit({ kind: 'start', ...attemptOf(job), place: at });
  }

  release({ job, attempt }: AttemptKey, node: NodeId, lease: LeaseId): void {
    this.emit({ kind: 'send', to: node, message: { t: 'job.release', job, attempt, lease } });
  }

  announce(job: JobId, state: ReportedState, detail: string): void {
    this.#reportedDetails.set(job, detail);
    this.emit({ kind: 'state', job, state, detail });
  }

  announceWaiting(id: JobId, nowMs: number): void {
    const job = this.table.get(id);
    if (job?.state.kind !== 'queued') return;
    const detail = this.#waitText(job, this.#positionOf(id, nowMs));
    if (this.#reportedDetails.get(id) === detail) return;

    this.#reportedDetails.set(id, detail);
    const awaits = job.awaitedText !== undefined && { awaitsNode: true as const };
    this.emit({ kind: 'state', job: id, state: 'queued', detail, isWaiting: true, ...awaits });
  }

  announceProgress(nowMs: number): void {
    for (const id of this.table.inLine(nowMs, POSITION_UPDATES_MAX))
      this.announceWaiting(id, nowMs);
  }

  noteWaitReason(job: OriginJob, why: WaitReason): void {
    if (this.#waitReasons.size >= WAIT_REASONS_MAX) this.#waitReasons.clear();
    this.#waitReasons.set(job.signature, why);
  }

  /**
   * Finishes a job that no node takes. If an earlier attempt was lost, it may have run, so the
   * outcome is unknown.
   */
  refuse(job: OriginJob, code: ErrorCode, message: string, nowMs: number): void {
    const { lostPlace } = job;
    if (lostPlace !== null) {
      const text = `${job.reruns.at(-1) ?? ''}; it was not run again: ${message}`;
      return this.finish(job, { kind: 'unknown', place: lostPlace, message: text }, nowMs);
    }
    this.finish(job, { kind: 'refused', code, message }, nowMs);
  }

  /** Removes the job and reports its result. Throws if it was finished before. */
  finish(job: OriginJob, end: JobEnd, nowMs: number): void {
    this.table.remove(job);
    this.#reportedDetails.delete(job.submission.job);
    this.emit({ kind: 'finish', job: job.submission.job, result: resultOf(job, end, nowMs) });
  }

  statusOf(id: JobId, nowMs: number): JobStatus | null {
    const job = this.table.get(id);
    if (job === undefined) return null;
    const { state } = job;
    return {
      state: reportedStateOf(state),
      detail: job.awaitedText ?? this.#reportedDetails.get(id) ?? '',
      queuePosition: null,
      attempt: job.attempt,
      place: 'place' in state ? state.place : null,
      isSent: wasSent(state),
      startedAtMs: startOf(state),
      submittedAtMs: job.submittedAtMs,
      syncMs: syncMsOf(state, nowMs),
      route: job.route,
      automatic: isAutomatic(job.submission.placement),
      reruns: job.reruns,
      ...(job.awaitedText !== undefined && { awaitsNode: true }),
      slotless: job.submission.placement.slotless,
      locks: job.submission.placement.locks,
      ...(isInLine(job) && this.#statusInLine(job, nowMs)),
    };
  }

  #statusInLine(job: OriginJob, nowMs: number): Partial<JobStatus> {
    const queuePosition = this.#positionOf(job.submission.job, nowMs);
    const waitsAt = this.#waitReasons.get(job.signature)?.nodes ?? job.firstCandidates ?? [];
    return { queuePosition, detail: this.#waitText(job, queuePosition), waitsAt };
  }

  /** The job's position in the line, from 1; null if that is beyond POSITIONS_MAX. */
  #positionOf(id: JobId, nowMs: number): number | null {
    const index = this.table.inLine(nowMs, POSITIONS_MAX).indexOf(id);
    return index === -1 ? null : index + 1;
  }

  #waitText(job: OriginJob, position: number | null): string {
    const where = position === null ? `behind ${POSITIONS_MAX} others` : ordinal(position);
    const why = this.#waitReasons.get(job.signature)?.text;
    const forSlot = `waits for a slot: ${where} of ${this.table.lineLength}${why === undefined ? '' : `; ${why}`}`;
    return job.awaitedText ?? (why === NONE_IN_REACH ? `waits: ${why}` : forSlot);
  }
}

const reportedStateOf = (state: OriginJobState): ReportedState =>
  state.kind === 'syncing' ? state.phase : state.kind;

function resultOf(job: OriginJob, end: JobEnd, nowMs: number): JobResult {
  const { state } = job;
  const at = 'place' in state ? state.place : null;
  const startedAtMs = startOf(state);
  return {
    ...end,
    attempts: wasSent(state) ? job.attempt : job.attempt - 1,
    queueMs: Math.max(0, (at === null ? nowMs : at.reservedAtMs) - job.submittedAtMs),
    dispatchMs:
      at === null || startedAtMs === null
        ? 0
        : Math.max(0, startedAtMs - at.reservedAtMs - at.syncMs),
    syncMs: syncMsOf(state, nowMs),
    route: job.route,
    localCause: job.localCause,
    keptHereBy: job.keptHereBy,
    upgradeAdvice: job.upgradeAdvice,
    lockAdvice: job.lockAdvice,
    idleWithoutFolder: job.idleWithoutFolder,
    automatic: isAutomatic(job.submission.placement),
    reruns: job.reruns,
  };
}

function syncMsOf(state: OriginJobState, nowMs: number): number {
  if (state.kind === 'syncing') return Math.max(0, nowMs - state.sinceMs);
  return 'place' in state ? state.place.syncMs : 0;
}
