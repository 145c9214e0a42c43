import type { JobId, NodeId } from '../../../util/index.ts';
import { limitAdvice } from '../node-away-text.ts';
import { type OriginJob, termsOf } from './job-table.ts';
import { type DetachedState, startOf, wasSent } from './origin-job.ts';
import type { OriginState } from './origin-state.ts';
import type { AwayForecast } from './reach-watch.ts';
import { silenceEndsAtMs, SUSPICION_MS } from '../../../protocol/timings.ts';

/**
 * Says how long an origin waits for the node of a sent job that is out of reach, and why it stops
 * waiting. It changes nothing: `AttemptWatch` acts on the answers.
 */
export class AwayLimits {
  readonly #shared: OriginState;
  readonly #silentSinceMs: (node: NodeId) => number | null;

  /**
   * @param silentSinceMs when the last byte came from a node that answers no probes; null for other
   *   nodes
   */
  constructor(shared: OriginState, silentSinceMs: (node: NodeId) => number | null) {
    this.#shared = shared;
    this.#silentSinceMs = silentSinceMs;
  }

  /**
   * What becomes of a sent job if its node stays out of reach; null if it is in reach, or is being
   * asked again.
   */
  forecastOf(job: OriginJob): AwayForecast | null {
    const { state } = job;
    if (!wasSent(state) || (state.kind === 'detached' && state.isAttachSent)) return null;
    if (state.kind === 'cancelling') return { fate: 'given_up', atMs: state.deadlineMs };
    const silentSinceMs = this.#silentSinceMs(state.place.node);
    if (silentSinceMs === null) return null;
    const startedAtMs = startOf(state) ?? silentSinceMs;
    const endsAtMs =
      state.kind === 'detached'
        ? state.endsAtMs
        : this.endsAtMs(job, state.place.node, startedAtMs, silentSinceMs);
    const atMs =
      state.kind === 'detached' ? Math.min(endsAtMs, this.#earlierEndMs(state)) : endsAtMs;
    if (this.#shared.options.endsWithClient?.(job.submission.job) !== true)
      return { fate: 'unknown', atMs };

    const isGivenUpEarly = atMs < endsAtMs || atMs >= this.overdueAtMs(job, startedAtMs);
    return { fate: isGivenUpEarly ? 'given_up' : 'ends', atMs };
  }

  /**
   * When a detached job is given up early, as it was cancelled or its node refuses connections;
   * else infinity.
   */
  #earlierEndMs({ place, sinceMs, cancelDeadlineMs }: DetachedState): number {
    const refusedSinceMs =
      this.#shared.nodeView(place.node)?.refusedSinceMs ?? Number.POSITIVE_INFINITY;
    const countsAsDownAtMs = Math.max(
      sinceMs + this.#shared.timings.refusedMs,
      refusedSinceMs + SUSPICION_MS,
    );
    return Math.min(countsAsDownAtMs, cancelDeadlineMs ?? Number.POSITIVE_INFINITY);
  }

  /** When the wait for a node ends. It begins when the link fell silent, else at `closedAtMs`. */
  endsAtMs(job: OriginJob, node: NodeId, startedAtMs: number, closedAtMs: number): number {
    const silentSinceMs = this.#silentSinceMs(node);
    const reconnectMs =
      this.#shared.options.longWaitMs?.(job.submission.job) ?? this.#shared.timings.reconnectMs;
    const overdueAtMs = this.overdueAtMs(job, startedAtMs);
    if (silentSinceMs === null) return Math.min(closedAtMs + reconnectMs, overdueAtMs);
    return silenceEndsAtMs(silentSinceMs, Math.min(reconnectMs, overdueAtMs - silentSinceMs));
  }

  /** When the command must be over, by its time limit and the time that ending it may take. */
  overdueAtMs(job: OriginJob, startedAtMs: number): number {
    // The time limit does not count while a command waits in a cluster, which may be for any time.
    const isOnCluster =
      wasSent(job.state) &&
      this.#shared.nodeView(job.state.place.node)?.load?.cluster !== undefined;
    if (isOnCluster) return Number.POSITIVE_INFINITY;
    return (
      startedAtMs +
      (termsOf(job).timeoutMs ?? Number.POSITIVE_INFINITY) +
      this.#shared.timings.cancelMs
    );
  }

  whyLost(job: JobId, state: DetachedState, overdueAtMs: number, nowMs: number): string | null {
    const { place: at, cancelDeadlineMs } = state;
    const { isMember } = this.#shared.options;
    const view = this.#shared.nodeView(at.node);
    const awayMs = nowMs - state.sinceMs;
    const howFarItRan =
      state.startedAtMs === null ? 'may have run' : 'had begun, and may have run to its end';
    if (isMember?.(at.node) === false || view?.state === 'left') {
      return `${at.name} left the mesh after the command was sent there: it may have run`;
    }
    if (cancelDeadlineMs !== null && nowMs >= cancelDeadlineMs) {
      return `${at.name} did not say that the command is gone: it may still run`;
    }
    if (state.isAttachSent) {
      if (nowMs < state.deadlineMs) return null;
      return `${at.name} does not say what became of the command: it may have run`;
    }
    const refusesConnections =
      view?.state === 'dead' && (view.refusedSinceMs ?? Number.POSITIVE_INFINITY) <= nowMs;
    if (refusesConnections && awayMs >= this.#shared.timings.refusedMs) {
      return `${at.name} went down after the command was sent there: it ${howFarItRan}`;
    }
    if (nowMs < state.endsAtMs) return null;
    if (nowMs >= overdueAtMs)
      return `${at.name} is unreachable, and the command's time is over: it ${howFarItRan}`;
    const { endsWithClient, longWaitMs } = this.#shared.options;
    const advice = limitAdvice(longWaitMs?.(job) !== undefined);
    const outlook =
      endsWithClient?.(job) === true
        ? `if it still runs, that node ends it. ${advice}`
        : 'it may run still';
    return `${at.name} has stayed unreachable: the command ${howFarItRan}; ${outlook}`;
  }
}
