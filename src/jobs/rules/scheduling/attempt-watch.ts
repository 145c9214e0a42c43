import { type AttemptKey, type JobId, type NodeId, unreachable } from '../../../util/index.ts';
import { isPlaceable } from './job-placement.ts';
import { attemptOf, type OriginJob, termsOf, withAvoided, withRefusal } from './job-table.ts';
import { UnresolvedAttempts } from './unresolved-attempts.ts';
import {
  type AttemptPlace,
  cancelDeadlineOf,
  type DetachedState,
  type RestoredJob,
  type SentState,
  startOf,
  type UnresolvedAttempt,
  wasSent,
} from './origin-job.ts';
import type { OriginState } from './origin-state.ts';
import { isPermanent } from '../../../protocol/jobs/refusal-reasons.ts';
import type { QueueWatch } from './queue-watch.ts';
import {
  ATTEMPTS_MAX,
  type JobEnded,
  type JobMessageOf,
  type Reason,
} from '../../../protocol/jobs/jobs.ts';
import type { AwayLimits } from './away-limits.ts';

export const ATTACH_TIMEOUT_MS = 15_000;

interface SentOriginJob {
  readonly job: OriginJob;
  readonly state: SentState;
}

/**
 * Follows a job from `job.start` until its outcome is known, even if links are lost in between. An
 * attempt with an unknown end is `unresolved` once its job stops waiting. If its node later reports
 * it running, it is `resumed`: the job's outcome is no longer reported as unknown, until it ends or
 * its node is lost again.
 *
 * O1 The scheduler never runs a command twice unasked. It starts it again only if `job.start` was never written
 *    to the link, if its node says that it did not start it (over the link that carried
 *    `job.start`, or from the same runner instance), or if the submitter allowed a re-run and
 *    either nobody knows how it ended or its node ended it by going down.
 * O5 After a lost link, `job.ended` counts only once `job.attached` has come. The lost link has
 *    closed the streams of the output that was sent before.
 */
export class AttemptWatch {
  readonly #shared: OriginState;
  readonly #queue: QueueWatch;
  readonly #limits: AwayLimits;
  readonly #unresolved = new UnresolvedAttempts();
  /**
   * Nodes with a link. Some are not in `nodes()` yet, and restored jobs must not treat them as
   * unreachable.
   */
  readonly #linked = new Set<NodeId>();

  constructor(shared: OriginState, queue: QueueWatch, limits: AwayLimits) {
    this.#shared = shared;
    this.#queue = queue;
    this.#limits = limits;
  }

  /**
   * Queues a job from before a restart. If an attempt was under way, asks its node instead, once
   * that is in reach.
   */
  onRestore(restored: RestoredJob, nowMs: number): void {
    const { submission, attempt, reruns, avoided, lostPlace, place } = restored;
    const submittedAtMs = nowMs - restored.queueMs;
    const past = { attempt, reruns, avoided, lostPlace, route: place?.route ?? '', submittedAtMs };
    const patience = { patientUntilMs: nowMs + this.#shared.timings.restoreMs, wasPlaceable: true };
    const job = this.#queue.enqueue(submission, { ...past, ...patience }, nowMs);
    if (place === null) {
      if (restored.cancelAsked) this.#shared.finish(job, { kind: 'cancelled' }, nowMs);
      else this.#shared.announceWaiting(submission.job, nowMs);
      return;
    }
    const cancelDeadlineMs = restored.cancelAsked ? nowMs + this.#shared.timings.reconnectMs : null;
    this.#detach(
      job,
      { ...place, reservedAtMs: nowMs },
      { startedAtMs: nowMs, cancelDeadlineMs },
      nowMs,
    );
    if (this.#isInReach(place.node)) this.#reattach(submission.job, nowMs);
  }

  onRestoreUnresolved(unresolved: UnresolvedAttempt): void {
    this.#addUnresolved(unresolved);
    if (this.#isInReach(unresolved.place.node)) this.#reattachUnresolved(unresolved);
  }

  onStarted(from: NodeId, message: AttemptKey, nowMs: number): void {
    const sent = this.#findSent(from, message);
    if (sent?.state.kind === 'starting') {
      const { place: at } = sent.state;
      this.#shared.move(
        sent.job,
        { kind: 'running', place: at, startedAtMs: nowMs },
        `runs on ${at.name}`,
      );
    } else if (sent?.state.kind === 'cancelling' || sent?.state.kind === 'detached') {
      this.#shared.table.put({ ...sent.job, state: { ...sent.state, startedAtMs: nowMs } });
    }
  }

  onNotStarted(from: NodeId, message: JobMessageOf<'job.not_started'>, nowMs: number): void {
    const sent = this.#findSent(from, message);
    if (sent === null || sent.state.kind === 'running') return;
    this.#requeueUnstarted(sent, message.reason, nowMs);
  }

  /** The node never got `job.start`, so the job is queued again, unless it was cancelled. */
  onStartNotWritten(key: AttemptKey, text: string, nowMs: number): void {
    const job = this.#shared.table.get(key.job);
    if (job?.attempt !== key.attempt || !wasSent(job.state) || job.state.kind === 'running') return;
    this.#requeueUnstarted({ job, state: job.state }, { code: 'unreachable', text }, nowMs);
  }

  onEnded(from: NodeId, ended: JobEnded, nowMs: number): void {
    const unresolved = this.#unresolved.take(ended, from);
    if (unresolved !== null) return this.#shared.emit({ kind: 'late', unresolved, ended });
    const sent = this.#findSent(from, ended);
    if (sent === null || sent.state.kind === 'detached') return;
    const { place } = sent.state;
    this.#shared.replies.noteEnded(place, nowMs, sent.job.submission.placement.slotless);
    const loss = lossReasonOf(ended, sent.state);
    if (loss !== null && this.#runAgain(sent, loss, { hasEnded: true }, nowMs)) return;
    this.#shared.finish(sent.job, { kind: 'ended', place, ended }, nowMs);
  }

  /**
   * The node still has the attempt, so a detached job counts as running again, or as being
   * cancelled.
   */
  onAttached(from: NodeId, message: JobMessageOf<'job.attached'>, nowMs: number): void {
    if (message.running && this.#unresolved.resume(message, from)) return;
    const sent = this.#findSent(from, message);
    if (sent?.state.kind !== 'detached' || !sent.state.isAttachSent) return;
    const { place: at, cancelDeadlineMs } = sent.state;
    const startedAtMs = sent.state.startedAtMs ?? nowMs;
    if (cancelDeadlineMs === null) {
      const ifEnded = message.running ? {} : { hasEndedWhileUnreachable: true };
      return this.#shared.move(
        sent.job,
        { kind: 'running', place: at, startedAtMs, ...ifEnded },
        `runs on ${at.name}`,
      );
    }
    this.#awaitCancel(sent.job, at, startedAtMs, nowMs);
  }

  onGone(from: NodeId, message: JobMessageOf<'job.gone'>, nowMs: number): void {
    const unresolved = this.#unresolved.take(message, from);
    if (unresolved !== null) {
      const neverStarted =
        message.kind === 'not_started' && message.instance === unresolved.place.instance;
      return this.#shared.emit({ kind: 'given_up', unresolved, neverStarted });
    }
    const sent = this.#findSent(from, message);
    if (sent?.state.kind !== 'detached' || !sent.state.isAttachSent) return;
    const { place: at } = sent.state;
    if (message.kind === 'not_started' && message.instance === at.instance) {
      return this.#requeueUnstarted(sent, { code: 'unreachable', text: message.message }, nowMs);
    }
    this.#giveUp(
      sent,
      `${at.name} cannot say what became of the command: ${message.message}`,
      nowMs,
    );
  }

  /** Asks the node what became of all attempts there whose state is unknown. */
  onLinkUp(node: NodeId, nowMs: number): void {
    this.#linked.add(node);
    for (const job of this.#shared.table.at(node)) {
      if (job.state.kind === 'detached') this.#reattach(job.submission.job, nowMs);
    }
    for (const unresolved of this.#unresolved.at(node)) this.#reattachUnresolved(unresolved);
  }

  forgetLink(node: NodeId, nowMs: number): void {
    this.#linked.delete(node);
    for (const resumed of this.#unresolved.resumed) {
      if (resumed.unresolved.place.node !== node || resumed.away !== null) continue;
      this.#unresolved.setAway(resumed, nowMs, nowMs + this.#shared.timings.refusedMs);
    }
  }

  /**
   * Nobody knows now whether the job runs, so it is `detached`, or given up at once if its node
   * left the mesh.
   */
  onLinkDown(job: OriginJob, state: SentState, nowMs: number): void {
    const knownTimes = { startedAtMs: startOf(state), cancelDeadlineMs: cancelDeadlineOf(state) };
    this.#detach(job, state.place, knownTimes, nowMs);
    this.#shared.emit({ kind: 'detached', ...attemptOf(job) });
    this.#giveUpIfLost(job.submission.job, nowMs);
  }

  onNodesChanged(nowMs: number): void {
    for (const job of this.#shared.table.inState('detached'))
      this.#giveUpIfLost(job.submission.job, nowMs);
    this.checkResumed(nowMs);
  }

  /**
   * Gives up the cancelled jobs and the checks whose nodes have been silent for too long. These
   * times move with what `ReachWatch` finds, so no state has them as its deadline.
   */
  checkSilence(nowMs: number): void {
    const { table } = this.#shared;
    for (const job of [...table.inState('cancelling'), ...table.inState('detached')])
      this.giveUpIfSilent(job.submission.job, nowMs);
  }

  giveUpIfSilent(id: JobId, nowMs: number): void {
    const job = this.#shared.table.get(id);
    if (job === undefined || !wasSent(job.state)) return;
    const { state } = job;
    if (nowMs >= this.#limits.cancelEndsAtMs(id, state))
      this.#giveUp({ job, state }, this.#limits.whyCancelIsGivenUp(state, nowMs), nowMs);
    else if (nowMs >= (this.#limits.runsHereAtMs(job, nowMs) ?? Number.POSITIVE_INFINITY))
      this.#giveUpIfLost(id, nowMs);
  }

  get resumed(): readonly JobId[] {
    return this.#unresolved.resumed.map(({ unresolved }) => unresolved.job);
  }

  nextDeadlineMs(): number {
    return Math.min(
      ...this.#unresolved.resumed.map(({ away }) => away?.deadlineMs ?? Number.POSITIVE_INFINITY),
    );
  }

  /**
   * Reports resumed attempts whose nodes are lost again. They stay unresolved, so their outcome may
   * still arrive.
   */
  checkResumed(nowMs: number): void {
    for (const resumed of this.#unresolved.resumed) {
      const { unresolved, away } = resumed;
      if (away === null) continue;
      const endsAtMs = away.sinceMs + this.#shared.timings.reconnectMs;
      const asDetached: DetachedState = {
        kind: 'detached',
        place: unresolved.place,
        endsAtMs,
        startedAtMs: null,
        cancelDeadlineMs: null,
        isAttachSent: false,
        sinceMs: away.sinceMs,
        deadlineMs: away.deadlineMs,
      };
      const overdueAtMs = Number.POSITIVE_INFINITY;
      if (this.#limits.whyLost(unresolved.job, asDetached, overdueAtMs, nowMs) !== null) {
        this.#unresolved.suspend(unresolved);
        this.#shared.emit({ kind: 'lost_again', unresolved });
      } else if (nowMs >= away.deadlineMs) {
        this.#unresolved.setAway(resumed, away.sinceMs, endsAtMs);
      }
    }
  }

  /** Ends an attempt with an unknown outcome, at once or when its node is back. */
  onCancelUnresolved(job: JobId): void {
    const wanted = this.#unresolved.wantedOf(job);
    if (wanted === undefined) return;
    this.#unresolved.markUnwanted(wanted);
    this.#sendCancel(wanted, wanted.place.node);
  }

  /**
   * Tells the node to end the command, at once or when it is back, and waits some time for its
   * answer.
   */
  onCancel(job: OriginJob, state: SentState, nowMs: number): void {
    const { job: id } = job.submission;
    const { place: at } = state;
    if (isCancelled(state)) return;

    const isLinked = state.kind !== 'detached' || state.isAttachSent;
    if (isLinked) this.#sendCancel({ job: id, attempt: job.attempt }, at.node);
    if (state.kind !== 'detached') return this.#awaitCancel(job, at, startOf(state), nowMs);
    const cancelDeadlineMs = nowMs + this.#shared.timings.cancelAwayMs;
    const deadlineMs = Math.min(state.deadlineMs, cancelDeadlineMs);
    const detail = `is to be ended on ${at.name}, once it is in reach`;
    this.#shared.move(job, { ...state, cancelDeadlineMs, deadlineMs }, detail);
  }

  #awaitCancel(job: OriginJob, at: AttemptPlace, startedAtMs: number | null, nowMs: number): void {
    const deadlineMs = nowMs + this.#shared.timings.cancelMs;
    this.#shared.move(
      job,
      { kind: 'cancelling', place: at, startedAtMs, deadlineMs },
      `is being ended on ${at.name}`,
    );
  }

  onDeadline(job: OriginJob, state: SentState, nowMs: number): void {
    const { place: at } = state;
    switch (state.kind) {
      case 'starting':
        // The node is silent, although its link is up. A restart of its daemon may have lost the
        // answer.
        this.#detach(job, at, { startedAtMs: null, cancelDeadlineMs: null }, nowMs);
        return this.#reattach(job.submission.job, nowMs);
      case 'detached':
        return this.#giveUpIfLost(job.submission.job, nowMs);
      case 'cancelling':
        return this.#giveUp({ job, state }, this.#limits.whyCancelIsGivenUp(state, nowMs), nowMs);
      case 'running':
        return;
      default:
        unreachable(state);
    }
  }

  /** The job that a message is about; null unless this attempt of it was sent to that node. */
  #findSent(from: NodeId, key: AttemptKey): SentOriginJob | null {
    const job = this.#shared.table.get(key.job);
    if (job?.attempt !== key.attempt || !wasSent(job.state) || job.state.place.node !== from)
      return null;
    return { job, state: job.state };
  }

  #isInReach(node: NodeId): boolean {
    return this.#linked.has(node) || this.#shared.nodeView(node)?.reachable === true;
  }

  /** Notes that nobody knows now what became of the attempt. Sends nothing: see `#reattach`. */
  #detach(
    job: OriginJob,
    at: AttemptPlace,
    knownTimes: Pick<DetachedState, 'startedAtMs' | 'cancelDeadlineMs'>,
    nowMs: number,
  ): void {
    const endsAtMs = this.#limits.endsAtMs(job, at.node, knownTimes.startedAtMs ?? nowMs, nowMs);
    const cancelGivenUpAtMs = knownTimes.cancelDeadlineMs ?? Number.POSITIVE_INFINITY;
    const deadlineMs = Math.min(
      nowMs + this.#shared.timings.refusedMs,
      cancelGivenUpAtMs,
      endsAtMs,
    );
    const times = { ...knownTimes, sinceMs: nowMs, endsAtMs, deadlineMs };
    const state: DetachedState = { kind: 'detached', place: at, isAttachSent: false, ...times };
    const absence =
      this.#shared.nodeView(at.node)?.restarting === true ? 'restarting' : 'unreachable';
    this.#shared.move(
      job,
      state,
      `ran on ${at.name}, which is ${absence} now: waits for it to come back`,
    );
  }

  /**
   * Asks a detached job's node what became of it, once for each link. If the job is cancelled, has
   * the node end it.
   */
  #reattach(id: JobId, nowMs: number): void {
    const job = this.#shared.table.get(id);
    if (job?.state.kind !== 'detached' || job.state.isAttachSent) return;
    const { state, attempt } = job;
    if (state.cancelDeadlineMs !== null) this.#sendCancel({ job: id, attempt }, state.place.node);
    // The node may be a laptop that goes to sleep again before it answers, so a job with a long
    // wait keeps that wait.
    const longWaitMs =
      state.cancelDeadlineMs === null ? this.#shared.options.longWaitMs?.(id) : undefined;
    const deadlineMs = nowMs + Math.max(ATTACH_TIMEOUT_MS, longWaitMs ?? 0);
    this.#shared.table.put({ ...job, state: { ...state, isAttachSent: true, deadlineMs } });
    this.#shared.emit({ kind: 'attach', job: id, attempt, place: state.place, unresolved: false });
  }

  #reattachUnresolved(unresolved: UnresolvedAttempt): void {
    const { job, attempt, place } = unresolved;
    if (unresolved.mustBeEnded) this.#sendCancel({ job, attempt }, place.node);
    this.#shared.emit({ kind: 'attach', job, attempt, place, unresolved: true });
  }

  #giveUpIfLost(id: JobId, nowMs: number): void {
    const job = this.#shared.table.get(id);
    if (job?.state.kind !== 'detached') return;
    const { state } = job;
    if (this.#limits.awaitsUpgrade(id, state)) return this.#waitAnew(job, state, nowMs);
    const overdueAtMs = this.#limits.overdueAtMs(job, state.startedAtMs ?? state.sinceMs);
    const endsAtMs = this.#limits.runsHereAtMs(job, nowMs) ?? state.endsAtMs;
    const whyLost = this.#limits.whyLost(id, { ...state, endsAtMs }, overdueAtMs, nowMs);
    if (whyLost !== null) return this.#giveUp({ job, state }, whyLost, nowMs);
    if (nowMs < state.deadlineMs) return;
    const finalDeadlineMs = Math.min(endsAtMs, state.cancelDeadlineMs ?? Number.POSITIVE_INFINITY);
    this.#shared.table.put({ ...job, state: { ...state, deadlineMs: finalDeadlineMs } });
  }

  /** Counts the node's absence from now on, so that the restart of its upgrade has the usual time. */
  #waitAnew(job: OriginJob, state: DetachedState, nowMs: number): void {
    const endsAtMs = nowMs + this.#shared.timings.reconnectMs;
    const times = { sinceMs: nowMs, endsAtMs, deadlineMs: nowMs + this.#shared.timings.refusedMs };
    const { node, name } = state.place;
    const detail = `runs on ${name}, which ${this.#shared.nodeView(node)?.mismatch}`;
    this.#shared.move(job, { ...state, ...times }, detail);
  }

  #requeueUnstarted({ job, state }: SentOriginJob, reason: Reason, nowMs: number): void {
    const { place: at } = state;
    if (isCancelled(state)) return this.#shared.finish(job, { kind: 'cancelled' }, nowMs);
    if (job.attempt >= ATTEMPTS_MAX) {
      const message = `it was not started in ${job.attempt} attempts, last on ${at.name}: ${reason.text}; nothing ran`;
      return this.#shared.refuse(job, 'refused', message, nowMs);
    }
    const updated = isPermanent(reason) ? withRefusal(job, at.node, [reason]) : job;
    this.#shared.emit({ kind: 'requeued', ...attemptOf(job) });
    const detail = `was not started on ${at.name}: ${reason.text}`;
    this.#shared.move({ ...updated, attempt: job.attempt + 1 }, { kind: 'queued' }, detail);
  }

  /**
   * Runs the job again if that is allowed, else finishes it with an unknown outcome. The attempt
   * may still run.
   */
  #giveUp(sent: SentOriginJob, message: string, nowMs: number): void {
    const { job, state } = sent;
    const { job: id } = job.submission;
    const wasCancelled = isCancelled(state);
    if (!wasCancelled && this.#runAgain(sent, message, { hasEnded: false }, nowMs)) return;
    // These must be read first, because the job's client is forgotten once `finish` was reported.
    const tookMs = this.#limits.tookMsIfRunsHere(job, state, nowMs);
    const mustBeEnded =
      wasCancelled || tookMs !== null || this.#shared.options.endsWithClient?.(id) === true;
    const end = { kind: 'unknown', place: state.place, message } as const;
    this.#shared.finish(job, tookMs === null ? end : { ...end, tookMs }, nowMs);
    this.#addUnresolved({ job: id, attempt: job.attempt, place: state.place, mustBeEnded });
  }

  /**
   * Queues a retry, on another node if possible.
   * @returns false if none is possible
   */
  #runAgain(
    { job, state }: SentOriginJob,
    message: string,
    { hasEnded }: { readonly hasEnded: boolean },
    nowMs: number,
  ): boolean {
    const { place: at } = state;
    const { job: id } = job.submission;
    if (job.reruns.length >= termsOf(job).retries || job.attempt >= ATTEMPTS_MAX) return false;
    if (this.#shared.options.canRerun?.(id) === false) return false;
    const text = `attempt ${job.attempt} on ${at.name}: ${message}`;
    const next = withAvoided(
      { ...job, reruns: [...job.reruns, text], lostPlace: at, attempt: job.attempt + 1 },
      at.node,
    );
    if (!isPlaceable(this.#shared, next)) return false;
    const unresolved = { job: id, attempt: job.attempt, place: at, mustBeEnded: true };
    if (!hasEnded) this.#addUnresolved(unresolved);
    this.#shared.emit({ kind: 'rerun', unresolved, over: hasEnded, text });
    this.#shared.move(
      { ...next, impossibleSinceMs: null },
      { kind: 'queued' },
      `is run again: ${text}`,
    );
    this.#shared.announceWaiting(id, nowMs);
    return true;
  }

  #addUnresolved(unresolved: UnresolvedAttempt): void {
    const dropped = this.#unresolved.add(unresolved);
    if (dropped !== null) this.#shared.emit({ kind: 'given_up', unresolved: dropped });
  }

  #sendCancel({ job, attempt }: AttemptKey, to: NodeId): void {
    this.#shared.emit({ kind: 'send', to, message: { t: 'job.cancel', job, attempt } });
  }
}

/**
 * How an attempt was lost through a fault of its node; null if it ended by itself or on somebody's
 * request.
 */
function lossReasonOf({ outcome }: JobEnded, state: SentState): string | null {
  if (state.kind === 'cancelling') return null;
  if (outcome.kind === 'unknown') return `${outcome.message} on ${state.place.name}`;
  // While a link is up, every cancel passes through the origin. So any other cancel means that the
  // node shut down.
  const hasEndedWithoutLink = state.kind === 'running' && state.hasEndedWhileUnreachable === true;
  const wasShutDown = outcome.kind === 'cancelled' && !hasEndedWithoutLink;
  return wasShutDown ? `${state.place.name} ended the command as it went down` : null;
}

const isCancelled = (state: SentState): boolean => cancelDeadlineOf(state) !== null;
