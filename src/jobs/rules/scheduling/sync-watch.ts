import { type NodeId, unreachable } from '../../../util/index.ts';
import type { JobMessageOf, Reason } from '../../../protocol/jobs/jobs.ts';
import { attemptOf, type OriginJob, withAvoided, withRefusal } from './job-table.ts';
import type { OriginJobState } from './origin-job.ts';
import type { SyncInput } from '../../../sync/rules/sync-events.ts';
import { SYNC_SILENCE_MS } from '../../../protocol/timings.ts';
import type { OriginState } from './origin-state.ts';
import { isPermanent, predicateOf } from '../../../protocol/jobs/refusal-reasons.ts';
import type { QueueWatch } from './queue-watch.ts';

/**
 * A node is given up after so many failures to send a job's files, or after a `final` one. Lost
 * links don't count.
 */
export const SYNC_FAILURES_MAX = 16;

export type SyncingState = Extract<OriginJobState, { kind: 'syncing' }>;
type Progress = Extract<SyncInput, { kind: 'sync_progress' }>;

/**
 * Follows a job from its lease to `job.start`, while its project's files are sent. Nothing runs
 * yet, so after a failure the job goes back to the queue with the same attempt number.
 *
 * O6 A transfer that is no longer needed is stopped (`sync_abort`), and its lease released if there
 *    is a link.
 */
export class SyncWatch {
  readonly #shared: OriginState;
  readonly #queue: QueueWatch;

  constructor(shared: OriginState, queue: QueueWatch) {
    this.#shared = shared;
    this.#queue = queue;
  }

  onInput(input: SyncInput, nowMs: number): void {
    const job = this.#shared.table.get(input.job);
    if (job?.state.kind !== 'syncing' || job.state.place.lease !== input.lease) return;
    const { state } = job;
    switch (input.kind) {
      case 'sync_progress':
        return this.#onProgress(job, state, input, nowMs);
      case 'synced': {
        const syncMs = Math.max(0, nowMs - state.sinceMs);
        return this.#shared.start(job, { ...state.place, cwd: input.cwd, syncMs }, nowMs);
      }
      case 'sync_failed':
        this.#releaseLease(job, state);
        return this.#requeueAfterFailure(
          input.isAvoided === true ? withAvoided(job, state.place.node) : job,
          state,
          { reason: input.reason, isFinal: input.final },
          nowMs,
        );
      default:
        unreachable(input);
    }
  }

  /** The executor no longer has the job's lease, so the job is queued again. */
  onNotStarted(from: NodeId, message: JobMessageOf<'job.not_started'>, nowMs: number): void {
    const job = this.#shared.table.get(message.job);
    if (
      job?.state.kind !== 'syncing' ||
      job.attempt !== message.attempt ||
      job.state.place.node !== from
    )
      return;
    const { state } = job;
    this.#stopAndRelease(job, state);
    const { reason } = message;
    this.#requeueAfterFailure(job, state, { reason, isFinal: isPermanent(reason) }, nowMs);
  }

  /**
   * Queues the job again. It may wait for the same node, which keeps the files that have arrived.
   */
  onLinkDown(job: OriginJob, state: SyncingState, nowMs: number): void {
    this.#stopTransfer(job, state);
    const patientUntilMs = Math.max(job.patientUntilMs, nowMs + this.#shared.timings.reconnectMs);
    const detail = `has lost its link to ${state.place.name} while files were sent there; nothing ran`;
    this.#shared.move({ ...job, patientUntilMs }, { kind: 'queued' }, detail);
  }

  /**
   * Queues a job again that should end sooner here. Its node keeps the files that have arrived, and
   * is not asked again while another can take the job.
   */
  takeBack(job: OriginJob, state: SyncingState): void {
    const { node, name } = state.place;
    this.#stopAndRelease(job, state);
    const detail = `no longer waits for its files to reach ${name}, since it should end sooner here`;
    this.#shared.move(withAvoided(job, node), { kind: 'queued' }, detail);
  }

  onCancel(job: OriginJob, state: SyncingState, nowMs: number): void {
    this.#stopAndRelease(job, state);
    this.#shared.finish(job, { kind: 'cancelled' }, nowMs);
  }

  onDeadline(job: OriginJob, state: SyncingState, nowMs: number): void {
    this.#stopAndRelease(job, state);
    const text = `said nothing for ${SYNC_SILENCE_MS / 1000} s while files were sent there`;
    this.#requeueAfterFailure(
      job,
      state,
      { reason: predicateOf('sync', text), isFinal: false },
      nowMs,
    );
  }

  #onProgress(
    job: OriginJob,
    state: SyncingState,
    { phase, detail, leftMs }: Progress,
    nowMs: number,
  ): void {
    const { name } = state.place;
    const arrivesAtMs = leftMs === undefined ? undefined : nowMs + leftMs;
    this.#shared.table.put({
      ...job,
      state: { ...state, phase, detail, arrivesAtMs, deadlineMs: nowMs + SYNC_SILENCE_MS },
    });
    if (phase === state.phase && detail === state.detail) return;
    const plainText =
      phase === 'preparing'
        ? `${name}: prepares dependencies`
        : `sends the project's files to ${name}`;
    const detailedText = phase === 'preparing' ? `${name}: ${detail}` : `${plainText}: ${detail}`;
    this.#shared.announce(job.submission.job, phase, detail === '' ? plainText : detailedText);
  }

  #requeueAfterFailure(
    job: OriginJob,
    state: SyncingState,
    { reason, isFinal }: { readonly reason: Reason; readonly isFinal: boolean },
    nowMs: number,
  ): void {
    const { node, name } = state.place;
    const failures = (job.syncFailures.get(node) ?? 0) + 1;
    const counted = { ...job, syncFailures: new Map(job.syncFailures).set(node, failures) };
    const isGivenUp = isFinal || failures >= SYNC_FAILURES_MAX;
    // The node counts as full for a moment, so that it is not asked again at once.
    if (!isFinal) this.#shared.replies.noteFull(node, nowMs);
    const updated = isGivenUp ? withRefusal(counted, node, [reason]) : counted;
    this.#shared.move(
      updated,
      { kind: 'queued' },
      `did not get its files to ${name}: ${reason.text}; nothing ran`,
    );
    this.#queue.reconsider(job.submission.job, nowMs);
  }

  #stopAndRelease(job: OriginJob, state: SyncingState): void {
    this.#stopTransfer(job, state);
    this.#releaseLease(job, state);
  }

  #stopTransfer(job: OriginJob, state: SyncingState): void {
    const { node, lease } = state.place;
    this.#shared.emit({ kind: 'sync_abort', ...attemptOf(job), lease, node });
  }

  #releaseLease(job: OriginJob, state: SyncingState): void {
    const { node, lease } = state.place;
    this.#shared.release(attemptOf(job), node, lease);
  }
}
