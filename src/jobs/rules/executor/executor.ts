// The state machine of a node as executor. It takes in every event, and follows each attempt from
// its lease to its acknowledged end. `slot-requests.ts` decides who gets a lease.
import type { Load } from '../../../protocol/mesh/facts.ts';
import {
  emptyResult,
  type JobMessage,
  type JobMessageOf,
  type Reason,
  type StopSignal,
} from '../../../protocol/jobs/jobs.ts';
import { reasonOf } from '../../../protocol/jobs/refusal-reasons.ts';
import { DEFAULT_TIMINGS, MEMBER_SILENCE_MS, silenceEndsAtMs } from '../../../protocol/timings.ts';
import type { LeaseInput, LeaseKey } from '../../../sync/rules/sync-events.ts';
import {
  attemptKey,
  type AttemptKey,
  type JobId,
  type LeaseId,
  type NodeId,
  unreachable,
} from '../../../util/index.ts';
import { Admission, type AdmissionOptions } from './admission.ts';
import {
  type Attempt,
  type AttemptOf,
  AttemptTable,
  dueMs,
  type GrantHolder,
  type OriginLink,
} from './attempt-table.ts';
import { ExecutorAnswers } from './executor-answers.ts';
import type {
  AttemptResult,
  EarlierAttempts,
  ExecutorEffect,
  ExecutorInput,
} from './executor-state.ts';
import { renewedLease, startRefusal } from './leases.ts';
import { SlotRequests } from './slot-requests.ts';

export interface ExecutorOptions extends AdmissionOptions {
  readonly slots: number;
  readonly instance: () => string;
  /**
   * Returns an unguessable id. The caller supplies this function, because rules may not use
   * randomness.
   */
  readonly newLeaseId: () => LeaseId;
  /** How long a foreground attempt survives a lost link, unless its origin says otherwise. */
  readonly reconnectMs?: number;
}

/**
 * Gives slots of this node to origins, itself included, and follows each attempt to its
 * acknowledged end.
 *
 * ```
 * (reserve) → checking → leased → running → ended → (acknowledged)
 *                 ↘ refused  ↘ expired, released
 * ```
 * E1 No grant makes leases and running attempts exceed the slots, nor reservations the cpus and
 *    memory. What a nested job borrows from its parent is counted once. At most SLOTLESS_MAX
 *    attempts run without a slot.
 * E2 The runner gets an attempt at most once: `start` uses up its lease, and ended attempts are
 *    remembered. After `not_started` only a new lease can start an attempt.
 * E3 Only what was checked runs. A `start` is refused if its command is not the reserved one, or if
 *    files that have to be sent are missing.
 * E4 A job runs here for one origin at a time, because its processes are found and ended by the
 *    job's id.
 * E5 No slot leaks. A lease ends when it expires, at the latest. A running attempt ends by `ended`.
 *    If its origin is gone for too long and it runs in the foreground, it is killed.
 * E6 An origin that attaches gets the result again, until it acknowledges it. If too many results
 *    wait for that, the oldest are dropped.
 * E7 Of two attempts that hold the same lock, one is nested in the other.
 */
export class Executor {
  readonly #options: ExecutorOptions;
  readonly #attempts = new AttemptTable();
  readonly #admission: Admission;
  readonly #answers: ExecutorAnswers;
  readonly #requests: SlotRequests;
  readonly #reconnectMs: number;

  constructor(options: ExecutorOptions) {
    this.#options = options;
    this.#admission = new Admission(options, this.#attempts, options.slots);
    this.#answers = new ExecutorAnswers(options.instance, (origin, nowMs) =>
      this.#loadFor(origin, nowMs),
    );
    this.#requests = new SlotRequests({
      attempts: this.#attempts,
      admission: this.#admission,
      answers: this.#answers,
      newLeaseId: () => options.newLeaseId(),
      kill: (attempt) => this.#kill(attempt, 'SIGTERM'),
    });
    this.#reconnectMs = options.reconnectMs ?? DEFAULT_TIMINGS.reconnectMs;
  }

  get jobsRunning(): number {
    return this.#attempts.all('running').length;
  }

  get jobsSlotless(): number {
    return this.#attempts.all('running').filter(({ grant }) => grant.slotless).length;
  }

  /** True if no attempt runs, or has a lease. */
  get isIdle(): boolean {
    return this.#attempts.grantHolders().length === 0;
  }

  /** True if an attempt that does more than stand by runs, or has a lease. */
  get isAtWork(): boolean {
    return this.#attempts.grantHolders().some(({ grant }) => !grant.standby);
  }

  get worksForOthers(): boolean {
    const self = this.#options.self();
    return this.#attempts.grantHolders().some(({ from, grant }) => from !== self && !grant.standby);
  }

  get runnerAnswers(): boolean {
    return this.#admission.runnerAnswers;
  }

  get slotsFree(): number {
    return this.#admission.slotsFree;
  }

  slotsFreeFor(origin: NodeId | null, nowMs: number): number {
    return this.#admission.slotsFreeFor(origin, nowMs);
  }

  usableMemory(availableBytes: number): number | null {
    return this.#admission.usableMemory(availableBytes);
  }

  nestingOf(job: JobId): number | null {
    return this.#attempts.all('running').find((attempt) => attempt.job === job)?.nesting ?? null;
  }

  secretRecipientsOf(job: JobId): NodeId[] | undefined {
    return this.#attempts.all('running').find((attempt) => attempt.job === job)?.secretRecipients;
  }

  /** The jobs in which a running job is nested, the nearest first. */
  ancestorsOf(job: JobId): JobId[] {
    const grant = this.#attempts.all('running').find((attempt) => attempt.job === job)?.grant;
    return grant?.parent == null ? [] : [grant.parent, ...(grant.ancestors ?? [])];
  }

  holdsLease(from: NodeId, key: LeaseKey, nowMs: number): boolean {
    return this.#leaseWithFiles(key, nowMs)?.from === from;
  }

  /** When to call `step` with `timer`; null if nothing is due. */
  nextDeadlineMs(): number | null {
    const dueTimesMs = this.#attempts
      .grantHolders()
      .map((attempt) => dueMs(attempt, this.#reconnectMs));
    const deadlineMs = Math.min(this.#requests.nextDeadlineMs(), ...dueTimesMs);
    return Number.isFinite(deadlineMs) ? deadlineMs : null;
  }

  /**
   * Takes in one event, then tells waiting origins of free slots.
   * @returns what the caller has to carry out
   */
  step(input: ExecutorInput, nowMs: number): ExecutorEffect[] {
    this.#handle(input, nowMs);
    this.#requests.notifyWaiters(nowMs);
    return this.#answers.take();
  }

  #handle(input: ExecutorInput, nowMs: number): void {
    switch (input.kind) {
      case 'message':
        return this.#onMessage(input.from, input.message, nowMs);
      case 'checked':
        return this.#requests.onChecked(input, nowMs);
      case 'started':
        return this.#onStarted(input);
      case 'ended':
        this.#requests.onCommandEnded(input);
        return this.#onEnded(input, input.result, nowMs);
      case 'not_run':
        return this.#onNotRun(input, input.reason, nowMs);
      case 'attach_ready':
        return this.#onAttachReady(input, input.stdinOffset);
      case 'link_down':
        return this.#onLinkDown(input.peer, input.heardAtMs ?? nowMs, nowMs);
      case 'slots_changed':
        this.#admission.slots = input.slots;
        return;
      case 'runner_answers':
        this.#admission.runnerAnswers = input.answers;
        return;
      case 'runner_lost':
        return this.#onRunnerLost(input.message, nowMs);
      case 'restored':
        return this.#onRestored(input, nowMs);
      case 'cancel':
        return this.#onCancel(input.job);
      case 'renew':
      case 'ready':
      case 'unlease':
        return this.#onLeaseInput(input, nowMs);
      case 'dropped':
        if (this.#attempts.get(input)?.kind === 'ended') this.#attempts.forgetEnded(input);
        return;
      case 'timer':
        for (const attempt of this.#attempts.grantHolders()) this.#endIfDue(attempt, nowMs);
        return;
      default:
        unreachable(input);
    }
  }

  /**
   * Messages come from origins, including this node. No origin can change another origin's attempt.
   */
  #onMessage(from: NodeId, message: JobMessage, nowMs: number): void {
    if (message.t === 'job.reserve') return this.#requests.onReserve(from, message, nowMs);
    if (message.t === 'job.start') return this.#onStart(from, message, nowMs);
    if (message.t === 'job.attach') return this.#onAttach(from, message, nowMs);
    const attempt = 'job' in message ? this.#attempts.get(message) : undefined;
    if (attempt?.from === from) this.#onNotice(attempt, message, nowMs);
  }

  /**
   * Handles a message from the attempt's origin that needs no answer. Ignores it if it does not fit
   * the state.
   */
  #onNotice(attempt: Attempt, message: JobMessage, nowMs: number): void {
    const key = attemptKey(attempt);
    switch (message.t) {
      case 'job.release':
        if (attempt.kind === 'leased' && attempt.lease === message.lease)
          this.#endLease(attempt, nowMs);
        return;
      case 'job.cancel':
        return this.#end(attempt, nowMs, message.signal);
      case 'job.detach':
        if (attempt.kind !== 'running' || attempt.isBackground) return;
        this.#attempts.put({ ...attempt, isBackground: true });
        this.#answers.push({ kind: 'detach', ...key });
        return;
      case 'job.ack':
        if (attempt.kind !== 'ended') return;
        this.#attempts.forgetEnded(attempt);
        this.#answers.push({ kind: 'acked', ...key });
        return;
      case 'job.resize':
        if (attempt.kind === 'running')
          this.#answers.push({ kind: 'resize', ...key, size: message.size });
    }
  }

  #onStart(from: NodeId, start: JobMessageOf<'job.start'>, nowMs: number): void {
    const known = this.#attempts.get(start);
    if (hasGoneToRunner(known) && known.from === from) return;
    if (this.#attempts.wasGiven(start)) return;

    const leased = this.#attempts.leaseOf(start, nowMs);
    if (leased?.from !== from) {
      const reason = reasonOf('other', 'has no such slot lease: it came too late');
      return this.#answers.notStarted(from, start, reason);
    }

    const obstacle = startRefusal(start, leased, this.#attempts);
    if (obstacle !== null) {
      this.#endLease(leased, nowMs);
      return this.#answers.notStarted(from, start, obstacle);
    }

    this.#run(leased, start);
  }

  /** Uses up the lease, so that the runner gets the attempt only once. */
  #run(leased: AttemptOf<'leased'>, start: JobMessageOf<'job.start'>): void {
    const { from, place, grant, reserve } = leased;
    this.#attempts.put({
      ...attemptKey(start),
      kind: 'running',
      from,
      isBackground: start.spec.durable,
      nesting: start.spec.nesting,
      secretRecipients: start.spec.secret_recipients,
      grant,
      isStarted: false,
      link: { kind: 'up' },
      killed: false,
      reconnectMs: start.spec.reconnect_ms,
    });
    this.#answers.push({
      kind: 'run',
      from,
      start,
      cwd: place.cwd,
      grant,
      runsInTree: reserve.workspace,
      isPlacedByUser: reserve.explicit,
    });
  }

  #onAttach(from: NodeId, attach: JobMessageOf<'job.attach'>, nowMs: number): void {
    const known = this.#attempts.get(attach);
    if (known !== undefined && known.from !== from)
      return this.#answers.gone(from, attach, 'unknown', 'it is of another node');

    if (hasGoneToRunner(known)) {
      this.#attempts.put({ ...known, link: { kind: 'attaching' } });
      return this.#answers.push({
        kind: 'attach',
        from,
        attach,
        isRunning: known.kind === 'running',
        isBackground: known.isBackground,
      });
    }

    if (known !== undefined) this.#end(known, nowMs);
    this.#answerGone(from, attach);
  }

  /** After `not_started` the origin places the job again, so that is said only if it is certain. */
  #answerGone(from: NodeId, attach: JobMessageOf<'job.attach'>): void {
    if (attach.instance !== this.#options.instance())
      return this.#answers.gone(from, attach, 'unknown', 'the runner that it was given to is gone');
    if (this.#attempts.isProvablyUnused(attach))
      return this.#answers.gone(from, attach, 'not_started', 'it never came here');
    this.#answers.gone(from, attach, 'unknown', 'its result is no longer kept');
  }

  #onAttachReady(key: AttemptKey, stdinOffset: number): void {
    const attempt = this.#attempts.get(key);
    if (!hasGoneToRunner(attempt) || attempt.link.kind !== 'attaching') return;

    const running = attempt.kind === 'running';
    this.#attempts.put({ ...attempt, link: { kind: 'up' } });
    this.#answers.send(attempt.from, {
      t: 'job.attached',
      ...attemptKey(attempt),
      running,
      stdin_offset: stdinOffset,
    });
    if (!running) this.#answers.ended(attempt);
  }

  /**
   * The command was spawned. Tells the origin if its link is up; otherwise the origin learns it
   * when it attaches.
   */
  #onStarted(key: AttemptKey): void {
    const attempt = this.#attempts.get(key);
    if (attempt?.kind !== 'running' || attempt.isStarted) return;
    this.#attempts.put({ ...attempt, isStarted: true });
    if (attempt.link.kind === 'up')
      this.#answers.send(attempt.from, { t: 'job.started', ...attemptKey(attempt) });
  }

  #onEnded(key: AttemptKey, result: AttemptResult, nowMs: number): void {
    const attempt = this.#attempts.get(key);
    if (attempt?.kind !== 'running') return;
    const { from, isBackground, nesting, grant, link } = attempt;
    const ended = {
      ...attemptKey(attempt),
      kind: 'ended',
      from,
      isBackground,
      nesting,
      grant,
      link,
      result,
    } as const;
    this.#attempts.put(ended);
    this.#requests.onSlotFreed(attempt, nowMs);
    if (link.kind === 'up') this.#answers.ended(ended);
  }

  #onNotRun(key: AttemptKey, reason: Reason, nowMs: number): void {
    const attempt = this.#attempts.get(key);
    if (attempt?.kind !== 'running') return;
    this.#attempts.forgetUnused(attempt);
    this.#requests.onSlotFreed(attempt, nowMs);
    if (attempt.link.kind === 'up') this.#answers.notStarted(attempt.from, attempt, reason);
    else if (attempt.link.kind === 'attaching')
      this.#answers.gone(attempt.from, attempt, 'not_started', reason.text);
  }

  #onRunnerLost(message: string, nowMs: number): void {
    this.#requests.onRunnerLost();
    for (const attempt of this.#attempts.all('running'))
      this.#onEnded(attempt, emptyResult({ kind: 'unknown', message }), nowMs);
  }

  #onRestored(restored: EarlierAttempts, nowMs: number): void {
    for (const key of restored.given) this.#attempts.remember(key);
    for (const key of restored.unjournaled) this.#requests.onUnjournaledFound(key);
    if (!restored.isWhole) this.#attempts.markIncomplete();
    for (const attempt of restored.attempts) this.#attempts.restore(attempt, nowMs);
  }

  #onCancel(job: JobId): void {
    for (const attempt of this.#attempts.all('running')) {
      if (attempt.job === job) this.#kill(attempt, 'SIGTERM');
    }
  }

  /**
   * Leases end with their link. A foreground attempt waits for its origin for a while, a background
   * one goes on.
   */
  #onLinkDown(peer: NodeId, heardAtMs: number, nowMs: number): void {
    this.#requests.onLinkDown(peer);
    for (const attempt of this.#attempts.from(peer)) {
      if (!hasGoneToRunner(attempt)) {
        this.#end(attempt, nowMs);
        continue;
      }
      const cutOff = { ...attempt, link: this.#lostLink(attempt, heardAtMs, nowMs) };
      this.#attempts.put(cutOff);
      if (cutOff.kind === 'running') this.#endIfDue(cutOff, nowMs);
    }
  }

  #lostLink(attempt: AttemptOf<'running' | 'ended'>, heardAtMs: number, nowMs: number): OriginLink {
    if (attempt.link.kind === 'down') return attempt.link;
    const wasSilent = nowMs - heardAtMs >= MEMBER_SILENCE_MS;
    if (!wasSilent) return { kind: 'down', sinceMs: nowMs };

    // The origin counts from the start of the silence and has shown its user that deadline, so
    // count the same way.
    const waitMs = attempt.reconnectMs ?? this.#reconnectMs;
    return { kind: 'down', sinceMs: silenceEndsAtMs(heardAtMs, waitMs) - waitMs };
  }

  #onLeaseInput(input: LeaseInput, nowMs: number): void {
    const leased = this.#leaseWithFiles(input, nowMs);
    if (leased === null) return;
    if (input.kind !== 'unlease') return this.#attempts.put(renewedLease(leased, input, nowMs));
    this.#endLease(leased, nowMs);
  }

  #leaseWithFiles(key: LeaseKey, nowMs: number): AttemptOf<'leased'> | null {
    const leased = this.#attempts.leaseOf(key, nowMs);
    return leased?.reserve.workspace === true ? leased : null;
  }

  #endIfDue(attempt: GrantHolder, nowMs: number): void {
    if (dueMs(attempt, this.#reconnectMs) > nowMs) return;
    if (attempt.kind === 'running') {
      const awayMs = attempt.reconnectMs ?? this.#reconnectMs;
      return this.#kill(attempt, 'SIGTERM', awayMs);
    }
    this.#endLease(attempt, nowMs);
  }

  #end(attempt: Attempt, nowMs: number, signal: StopSignal = 'SIGTERM'): void {
    switch (attempt.kind) {
      case 'checking':
        return this.#attempts.forgetUnused(attempt);
      case 'leased':
        return this.#endLease(attempt, nowMs);
      case 'running':
        return this.#kill(attempt, signal);
      case 'ended':
        return;
      default:
        unreachable(attempt);
    }
  }

  #endLease(leased: AttemptOf<'leased'>, nowMs: number): void {
    this.#attempts.forgetUnused(leased);
    this.#answers.leaseEnded(leased);
    this.#requests.onSlotFreed(leased, nowMs);
  }

  /** The attempt keeps its slot until its command has ended. */
  #kill(attempt: AttemptOf<'running'>, signal: StopSignal, awayMs?: number): void {
    if (attempt.killed) return;
    this.#attempts.put({ ...attempt, killed: true });
    this.#answers.push({ kind: 'kill', ...attemptKey(attempt), signal, awayMs });
  }

  /**
   * This node's load as reported to one origin: `slots_free` counts only the slots that this origin
   * may have.
   */
  #loadFor(origin: NodeId, nowMs: number): Load {
    const jobs = { jobs_running: this.jobsRunning, jobs_slotless: this.jobsSlotless };
    const slotsFree = this.slotsFreeFor(origin, nowMs);
    return { ...this.#options.load(), ...jobs, slots_free: slotsFree };
  }
}

function hasGoneToRunner(attempt: Attempt | undefined): attempt is AttemptOf<'running' | 'ended'> {
  return attempt?.kind === 'running' || attempt?.kind === 'ended';
}
