import { type JobId, MS_PER_SECOND, type NodeId } from '../../../util/index.ts';
import { limitAdvice, mayStillRunText } from '../node-away-text.ts';
import { freeSlots } from './candidate.ts';
import { type OriginJob, termsOf } from './job-table.ts';
import {
  cancelDeadlineOf,
  type DetachedState,
  type SentState,
  startOf,
  wasSent,
} from './origin-job.ts';
import type { OriginState } from './origin-state.ts';
import type { AwayForecast, ReachWatch } from './reach-watch.ts';
import { MEMBER_SILENCE_MS, silenceEndsAtMs, SUSPICION_MS } from '../../../protocol/timings.ts';

/** A check waits at least so long for this machine's own network, since it may need that here, too. */
const OWN_GAP_MS = 60 * MS_PER_SECOND;

type Silences = Pick<ReachWatch, 'silentSinceMs' | 'listensSinceMs'>;

/**
 * Says how long an origin waits for the node of a sent job that is out of reach, and why it stops
 * waiting. It changes nothing: `AttemptWatch` acts on the answers.
 */
export class AwayLimits {
  readonly #shared: OriginState;
  readonly #reach: Silences;

  constructor(shared: OriginState, reach: Silences) {
    this.#shared = shared;
    this.#reach = reach;
  }

  /**
   * What becomes of a sent job if its node stays out of reach; null if it is in reach, or is being
   * asked again.
   */
  forecastOf(job: OriginJob, nowMs: number): AwayForecast | null {
    const { state } = job;
    if (!wasSent(state) || (state.kind === 'detached' && state.isAttachSent)) return null;
    const cancelEndsAtMs = this.cancelEndsAtMs(job.submission.job, state);
    if (state.kind === 'cancelling') return { fate: 'given_up', atMs: cancelEndsAtMs };
    const silentSinceMs = this.#reach.silentSinceMs(state.place.node);
    if (silentSinceMs === null) return null;

    const earlierEndMs =
      state.kind === 'detached'
        ? Math.min(this.#countsAsDownAtMs(state), cancelEndsAtMs)
        : Number.POSITIVE_INFINITY;
    const runsHereAtMs = this.runsHereAtMs(job, nowMs);
    if (runsHereAtMs !== null)
      return { fate: 'given_up', atMs: Math.min(runsHereAtMs, earlierEndMs), runsHere: true };

    const startedAtMs = startOf(state) ?? silentSinceMs;
    const endsAtMs =
      state.kind === 'detached'
        ? state.endsAtMs
        : this.endsAtMs(job, state.place.node, startedAtMs, silentSinceMs);
    const atMs = Math.min(endsAtMs, earlierEndMs);
    if (this.#shared.options.endsWithClient?.(job.submission.job) !== true)
      return { fate: 'unknown', atMs };

    const isGivenUpEarly = atMs < endsAtMs || atMs >= this.overdueAtMs(job, startedAtMs);
    return { fate: isGivenUpEarly ? 'given_up' : 'ends', atMs };
  }

  /**
   * When a check is given up for a second try here; null for a job that gets none. Its node may be
   * silent for as long as the check had run there, since no more than that is lost by starting anew,
   * but not for longer than the node itself waits before it ends the command.
   * This time replaces `endsAtMs`, but only while a slot is free here: in a queue, the second try
   * might wait longer than the node is away.
   */
  runsHereAtMs(job: OriginJob, nowMs: number): number | null {
    const { state } = job;
    if (!wasSent(state) || this.tookMsIfRunsHere(job, state, nowMs) === null) return null;
    if (!this.#shared.candidates().some((one) => one.isSelf && freeSlots(one) > 0)) return null;

    const { node } = state.place;
    const silentSinceMs = this.#reach.silentSinceMs(node) ?? nowMs;
    const ranMs = silentSinceMs - (startOf(state) ?? silentSinceMs);
    // While the node restarts, this is the time at which it becomes overdue.
    const refusedSinceMs = this.#shared.nodeView(node)?.refusedSinceMs ?? silentSinceMs;
    const countsFromMs = Math.max(silentSinceMs, refusedSinceMs, this.#reach.listensSinceMs(nowMs));
    const lostAtMs = this.#shared.options.ownNetwork?.().lostAtMs ?? Number.NEGATIVE_INFINITY;
    const waitMs = Math.max(ranMs, lostAtMs + OWN_GAP_MS - countsFromMs);
    const atMs = silenceEndsAtMs(countsFromMs, Math.min(waitMs, this.#reconnectMsOf(job)));
    return this.tookMsIfRunsHere(job, state, atMs) === null ? null : atMs;
  }

  /** How long an attempt has taken by then, if a second try here would follow its loss; else null. */
  tookMsIfRunsHere({ submission }: OriginJob, state: SentState, atMs: number): number | null {
    if (cancelDeadlineOf(state) !== null) return null;
    const { place } = state;
    const tookMs = Math.max(0, atMs - (startOf(state) ?? place.reservedAtMs + place.syncMs));
    const mayRunHere = this.#shared.options.mayRunHereIfSilent?.(submission.job, place, tookMs);
    return mayRunHere === true ? tookMs : null;
  }

  /**
   * When a cancelled job stops waiting for its node; infinity if it is not cancelled. The client of a
   * job in the foreground wants to leave, so its node is not waited for once it is suspect.
   */
  cancelEndsAtMs(job: JobId, state: SentState): number {
    const deadlineMs = cancelDeadlineOf(state);
    if (deadlineMs === null) return Number.POSITIVE_INFINITY;
    if (this.#shared.options.endsWithClient?.(job) === false) return deadlineMs;

    const { node } = state.place;
    const silentSinceMs = this.#reach.silentSinceMs(node);
    if (silentSinceMs === null || this.#shared.nodeView(node)?.restarting === true)
      return deadlineMs;
    return Math.min(deadlineMs, silentSinceMs + MEMBER_SILENCE_MS);
  }

  whyCancelIsGivenUp({ place }: SentState, nowMs: number): string {
    const silentSinceMs = this.#reach.silentSinceMs(place.node);
    return mayStillRunText(place.name, silentSinceMs === null ? null : nowMs - silentSinceMs);
  }

  /** When a detached job is given up since its node refuses connections; else infinity. */
  #countsAsDownAtMs({ place, sinceMs }: DetachedState): number {
    const refusedSinceMs =
      this.#shared.nodeView(place.node)?.refusedSinceMs ?? Number.POSITIVE_INFINITY;
    return Math.max(sinceMs + this.#shared.timings.refusedMs, refusedSinceMs + SUSPICION_MS);
  }

  /** When the wait for a node ends. It begins when the link fell silent, else at `closedAtMs`. */
  endsAtMs(job: OriginJob, node: NodeId, startedAtMs: number, closedAtMs: number): number {
    const silentSinceMs = this.#reach.silentSinceMs(node);
    const reconnectMs = this.#reconnectMsOf(job);
    const overdueAtMs = this.overdueAtMs(job, startedAtMs);
    if (silentSinceMs === null) return Math.min(closedAtMs + reconnectMs, overdueAtMs);
    return silenceEndsAtMs(silentSinceMs, Math.min(reconnectMs, overdueAtMs - silentSinceMs));
  }

  #reconnectMsOf({ submission: { job } }: OriginJob): number {
    return this.#shared.options.longWaitMs?.(job) ?? this.#shared.timings.reconnectMs;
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

  /** A background job runs on while its node is linked, but has another protocol. */
  awaitsUpgrade(job: JobId, state: DetachedState): boolean {
    const isInBackground = this.#shared.options.endsWithClient?.(job) !== true;
    return (
      isInBackground && state.cancelDeadlineMs === null && this.#linkedMismatch(state) !== null
    );
  }

  #linkedMismatch({ place: { node } }: DetachedState): string | null {
    const isLinked = (this.#shared.options.heardAtMs?.(node) ?? null) !== null;
    return isLinked ? (this.#shared.nodeView(node)?.mismatch ?? null) : null;
  }

  whyLost(job: JobId, state: DetachedState, overdueAtMs: number, nowMs: number): string | null {
    const { place: at } = state;
    const { isMember } = this.#shared.options;
    const view = this.#shared.nodeView(at.node);
    const awayMs = nowMs - state.sinceMs;
    const howFarItRan =
      state.startedAtMs === null ? 'may have run' : 'had begun, and may have run to its end';
    if (isMember?.(at.node) === false || view?.state === 'left') {
      return `${at.name} left the mesh after the command was sent there: it may have run`;
    }
    const mismatch = this.#linkedMismatch(state);
    if (mismatch !== null) return `the command ${howFarItRan} on ${at.name}, which ${mismatch}`;
    if (nowMs >= this.cancelEndsAtMs(job, state)) return this.whyCancelIsGivenUp(state, nowMs);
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
