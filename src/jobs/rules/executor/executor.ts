import {
  type AttemptKey,
  type JobId,
  type LeaseId,
  type NodeId,
  attemptKey,
  attemptName,
  unreachable,
} from '../../../util/index.ts';
import { Admission, type AdmissionOptions } from './admission.ts';
import {
  type Attempt,
  type AttemptOf,
  AttemptTable,
  dueMs,
  type GrantHolder,
} from './attempt-table.ts';
import { ExecutorAnswers } from './executor-answers.ts';
import type { AttemptResult, ExecutorEffect, ExecutorInput } from './executor-state.ts';
import type { LeaseInput, LeaseKey } from '../../../sync/rules/sync-events.ts';
import { newLease, startRefusal, renewedLease } from './leases.ts';
import { Locks } from './locks.ts';
import { WaitingOrigins } from './waiting-origins.ts';
import { reasonOf } from '../../../protocol/refusal-reasons.ts';
import { DEFAULT_TIMINGS, MEMBER_SILENCE_MS, silenceEndsAtMs } from '../../../protocol/timings.ts';
import {
  type JobMessage,
  type JobMessageOf,
  type Reason,
  type StopSignal,
  emptyResult,
} from '../../../protocol/jobs.ts';
import type { Load } from '../../../protocol/facts.ts';

/**
 * How often free slots are recounted while the machine's owner is busy, since no event reports the
 * end of that.
 */
const OWNER_CHECK_MS = 1000;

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
  readonly #waiters = new WaitingOrigins();
  readonly #locks = new Locks(this.#attempts);
  /**
   * The attempts that a damaged journal has lost, until they have ended. They may hold any lock.
   */
  readonly #unjournaled = new Set<string>();
  readonly #admission: Admission;
  readonly #answers: ExecutorAnswers;
  readonly #reconnectMs: number;
  #ownerCheckAtMs = Number.POSITIVE_INFINITY;

  constructor(options: ExecutorOptions) {
    this.#options = options;
    this.#admission = new Admission(options, this.#attempts, options.slots);
    this.#answers = new ExecutorAnswers(options.instance, (origin, nowMs) =>
      this.#loadFor(origin, nowMs),
    );
    this.#reconnectMs = options.reconnectMs ?? DEFAULT_TIMINGS.reconnectMs;
  }

  get jobsRunning(): number {
    return this.#attempts.all('running').length;
  }

  get jobsSlotless(): number {
    return this.#attempts.all('running').filter(({ grant }) => grant.slotless).length;
  }

  get worksForOthers(): boolean {
    const self = this.#options.self();
    return this.#attempts.grantHolders().some(({ from }) => from !== self);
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

  /** The jobs in which a running job is nested, the nearest first. */
  ancestorsOf(job: JobId): JobId[] {
    const grant = this.#attempts.all('running').find((attempt) => attempt.job === job)?.grant;
    return grant?.parent == null ? [] : [grant.parent, ...(grant.ancestors ?? [])];
  }

  holdsLease(from: NodeId, key: LeaseKey, nowMs: number): boolean {
    return this.#shippedLease(key, nowMs)?.from === from;
  }

  /** When to call `step` with `timer`; null if nothing is due. */
  nextDeadlineMs(): number | null {
    const dues = this.#attempts.grantHolders().map((attempt) => dueMs(attempt, this.#reconnectMs));
    const deadlineMs = Math.min(this.#waiters.nextDeadlineMs(), this.#ownerCheckAtMs, ...dues);
    return Number.isFinite(deadlineMs) ? deadlineMs : null;
  }

  /**
   * Takes in one event, then tells waiting origins of free slots.
   * @returns what the caller has to carry out
   */
  step(input: ExecutorInput, nowMs: number): ExecutorEffect[] {
    this.#handle(input, nowMs);
    this.#notifyWaiters(nowMs);
    return this.#answers.take();
  }

  #handle(input: ExecutorInput, nowMs: number): void {
    switch (input.kind) {
      case 'message':
        return this.#onMessage(input.from, input.message, nowMs);
      case 'checked':
        return this.#onChecked(input, nowMs);
      case 'started':
        return this.#onStarted(input);
      case 'ended':
        this.#unjournaled.delete(attemptName(input));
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
        this.#unjournaled.clear();
        for (const attempt of this.#attempts.all('running')) {
          this.#onEnded(attempt, emptyResult({ kind: 'unknown', message: input.message }), nowMs);
        }
        return;
      case 'restored':
        // `given` attempts are over and must never start again. Unless the journal `isWhole`,
        // others may have run, too.
        for (const key of input.given) this.#attempts.remember(key);
        for (const key of input.unjournaled) this.#unjournaled.add(attemptName(key));
        if (!input.isWhole) this.#attempts.markIncomplete();
        for (const attempt of input.attempts) this.#attempts.restore(attempt, nowMs);
        return;
      case 'cancel':
        for (const attempt of this.#attempts.all('running'))
          if (attempt.job === input.job) this.#end(attempt, nowMs);
        return;
      case 'renew':
      case 'ready':
      case 'unlease':
        return this.#onLeaseInput(input, nowMs);
      case 'dropped':
        if (this.#attempts.get(input)?.kind === 'ended') this.#attempts.forgetEnded(input);
        return;
      case 'timer':
        for (const attempt of this.#attempts.grantHolders()) this.#onDue(attempt, nowMs);
        return;
      default:
        unreachable(input);
    }
  }

  /**
   * Messages come from origins, including this node. No origin can change another origin's attempt.
   */
  #onMessage(from: NodeId, message: JobMessage, nowMs: number): void {
    if (message.t === 'job.reserve') return this.#onReserve(from, message, nowMs);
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
        if (attempt.kind === 'leased' && attempt.lease === message.lease) this.#end(attempt, nowMs);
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

  /**
   * Starts the check of a slot request. Refuses the request if too many are being checked, or if
   * another attempt of the job still runs here. An earlier attempt is then killed.
   */
  #onReserve(from: NodeId, reserve: JobMessageOf<'job.reserve'>, nowMs: number): void {
    const known = this.#attempts.get(reserve);
    if (known?.from === from && known.kind === 'checking') return;
    if (known?.from === from && known.kind === 'leased')
      return this.#answers.reserved(known, nowMs);
    if (known !== undefined || this.#attempts.wasGiven(reserve)) {
      return this.#answers.refused(
        from,
        reserve,
        [reasonOf('other', 'has this attempt already')],
        false,
        nowMs,
      );
    }
    const earlier = this.#attempts
      .all('running')
      .filter(({ job }) => job === reserve.job && !reserve.dry_run);
    if (earlier.some((attempt) => attempt.from === from)) {
      for (const attempt of earlier)
        if (attempt.from === from && attempt.attempt < reserve.attempt) this.#end(attempt, nowMs);
      this.#waiters.add(from, 'resources');
      const reason = reasonOf('full', 'still runs another attempt of this job');
      return this.#answers.refused(from, reserve, [reason], true, nowMs);
    }
    const checks = this.#attempts.all('checking');
    if (
      checks.length >= CHECKS_MAX ||
      checks.filter((one) => one.from === from).length >= CHECKS_PER_ORIGIN_MAX
    ) {
      if (!reserve.dry_run) this.#waiters.add(from, 'slot');
      return this.#answers.refused(
        from,
        reserve,
        [reasonOf('full', 'is judging too many requests')],
        true,
        nowMs,
      );
    }
    if (!reserve.dry_run) this.#waiters.onAsked(from, nowMs);
    this.#attempts.put({
      kind: 'checking',
      job: reserve.job,
      attempt: reserve.attempt,
      from,
      reserve,
    });
    this.#answers.push({ kind: 'check', from, reserve });
  }

  /**
   * Leases a slot for a checked request, or refuses it and notes what its origin waits for. Dry
   * runs get no lease.
   */
  #onChecked(input: Extract<ExecutorInput, { kind: 'checked' }>, nowMs: number): void {
    const { from, checkResult } = input;
    const checking = this.#attempts.get(input);
    if (checking?.kind !== 'checking' || checking.from !== from) return;
    const { reserve } = checking;
    this.#attempts.forgetChecked(checking);
    const admitted = this.#admission.decide(
      checking,
      checkResult,
      this.#waiters.keptForOthers(from, nowMs),
      nowMs,
    );
    if (!reserve.dry_run) this.#waiters.onDecided(from);
    // Which refusal is reported: a permanent reason first, then a lock that is taken, then the lack
    // of a slot.
    const isPossible = admitted.ok || admitted.waitsFor !== null;
    const locked = isPossible ? this.#whyLocked(from, reserve, admitted.ok, nowMs) : null;
    if (locked !== null)
      return this.#answers.refused(from, reserve, [reasonOf('locked', locked)], true, nowMs);
    if (!admitted.ok || !checkResult.ok) {
      const waitsFor = admitted.ok ? null : admitted.waitsFor;
      if (waitsFor !== null && !reserve.dry_run) this.#waiters.add(from, waitsFor);
      return this.#answers.refused(
        from,
        reserve,
        admitted.ok ? [] : admitted.reasons,
        waitsFor !== null,
        nowMs,
      );
    }
    const { cwd } = checkResult;
    if (reserve.dry_run)
      return this.#answers.reserved({ ...checking, lease: null, place: { cwd } }, nowMs);
    const leased = newLease(
      checking,
      { lease: this.#options.newLeaseId(), place: checkResult, grant: admitted.grant },
      nowMs,
    );
    this.#attempts.put(leased);
    this.#answers.reserved(leased, nowMs);
  }

  #whyLocked(
    from: NodeId,
    reserve: JobMessageOf<'job.reserve'>,
    hasRoom: boolean,
    nowMs: number,
  ): string | null {
    const wantsLocks = (reserve.locks ?? []).length > 0;
    if (wantsLocks && this.#unjournaled.size > 0)
      return 'is still ending a job whose locks it does not know';
    return this.#locks.obstacle(from, reserve, hasRoom, nowMs);
  }

  /**
   * Starts an attempt that has a lease for this command, else answers `not_started`. Duplicates are
   * ignored.
   */
  #onStart(from: NodeId, start: JobMessageOf<'job.start'>, nowMs: number): void {
    const known = this.#attempts.get(start);
    if (known?.from === from && (known.kind === 'running' || known.kind === 'ended')) return;
    if (this.#attempts.wasGiven(start)) return;
    const leased = this.#attempts.leaseOf(start, nowMs);
    if (leased?.from !== from) {
      return this.#answers.notStarted(
        from,
        start,
        reasonOf('other', 'has no such slot lease: it came too late'),
      );
    }
    const obstacle = startRefusal(start, leased, this.#attempts);
    if (obstacle !== null) {
      this.#end(leased, nowMs);
      return this.#answers.notStarted(from, start, obstacle);
    }
    const { durable: isBackground, nesting, reconnect_ms: reconnectMs } = start.spec;
    const { place, grant } = leased;
    const fresh = { isStarted: false, link: { kind: 'up' }, killed: false, reconnectMs } as const;
    this.#attempts.put({
      ...attemptKey(start),
      kind: 'running',
      from,
      isBackground,
      nesting,
      grant,
      ...fresh,
    });
    this.#answers.push({
      kind: 'run',
      from,
      start,
      cwd: place.cwd,
      grant,
      runsInTree: leased.reserve.workspace,
    });
  }

  /**
   * Connects an origin with its attempt again, or says what is known of it. If it was not started,
   * its lease ends.
   */
  #onAttach(from: NodeId, attach: JobMessageOf<'job.attach'>, nowMs: number): void {
    const known = this.#attempts.get(attach);
    if (known !== undefined && known.from !== from)
      return this.#answers.gone(from, attach, 'unknown', 'it is of another node');
    if (known?.kind === 'running' || known?.kind === 'ended') {
      this.#attempts.put({ ...known, link: { kind: 'attaching' } });
      const isRunning = known.kind === 'running';
      return this.#answers.push({
        kind: 'attach',
        from,
        attach,
        isRunning,
        isBackground: known.isBackground,
      });
    }
    if (known !== undefined) this.#end(known, nowMs);
    const isSame = attach.instance === this.#options.instance();
    if (isSame && this.#attempts.isProvablyUnused(attach)) {
      return this.#answers.gone(from, attach, 'not_started', 'it never came here');
    }
    const why = isSame ? 'its result is no longer kept' : 'the runner that it was given to is gone';
    this.#answers.gone(from, attach, 'unknown', why);
  }

  #onAttachReady(key: AttemptKey, stdinOffset: number): void {
    const attempt = this.#attempts.get(key);
    if (
      (attempt?.kind !== 'running' && attempt?.kind !== 'ended') ||
      attempt.link.kind !== 'attaching'
    )
      return;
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

  /**
   * Frees the slot, and sends the result if the origin's link is up. Keeps the result until it is
   * acknowledged.
   */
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
    this.#onSlotFreed(attempt, nowMs);
    if (link.kind === 'up') this.#answers.ended(ended);
  }

  #onNotRun(key: AttemptKey, reason: Reason, nowMs: number): void {
    const attempt = this.#attempts.get(key);
    if (attempt?.kind !== 'running') return;
    this.#attempts.forgetUnused(attempt);
    this.#onSlotFreed(attempt, nowMs);
    if (attempt.link.kind === 'up') this.#answers.notStarted(attempt.from, attempt, reason);
    else if (attempt.link.kind === 'attaching')
      this.#answers.gone(attempt.from, attempt, 'not_started', reason.text);
  }

  /**
   * Leases end with their link. A foreground attempt waits for its origin for a while, a background
   * one goes on.
   */
  #onLinkDown(peer: NodeId, heardAtMs: number, nowMs: number): void {
    // The origin counts from the start of the silence and has shown its user that deadline, so
    // count the same way.
    const wasSilent = nowMs - heardAtMs >= MEMBER_SILENCE_MS;
    this.#waiters.drop(peer);
    for (const attempt of this.#attempts.from(peer)) {
      if (attempt.kind !== 'running' && attempt.kind !== 'ended') {
        this.#end(attempt, nowMs);
        continue;
      }
      const waitMs = attempt.reconnectMs ?? this.#reconnectMs;
      const sinceMs = wasSilent ? silenceEndsAtMs(heardAtMs, waitMs) - waitMs : nowMs;
      const link =
        attempt.link.kind === 'down' ? attempt.link : ({ kind: 'down', sinceMs } as const);
      this.#attempts.put({ ...attempt, link });
      if (attempt.kind === 'running') this.#onDue({ ...attempt, link }, nowMs);
    }
  }

  /**
   * Extends a lease while its project files are being sent, or ends it (`unlease`) if they will not
   * arrive.
   */
  #onLeaseInput(input: LeaseInput, nowMs: number): void {
    const leased = this.#shippedLease(input, nowMs);
    if (leased === null) return;
    if (input.kind !== 'unlease') return this.#attempts.put(renewedLease(leased, input, nowMs));
    if (input.wasted) this.#admission.noteWasted(leased.from, nowMs);
    this.#end(leased, nowMs);
  }

  /** The attempt with this valid lease, if files are sent for it. */
  #shippedLease(key: LeaseKey, nowMs: number): AttemptOf<'leased'> | null {
    const leased = this.#attempts.leaseOf(key, nowMs);
    return leased?.reserve.workspace === true ? leased : null;
  }

  /** Ends a lease that has expired, or an attempt whose origin has been away too long. */
  #onDue(attempt: GrantHolder, nowMs: number): void {
    if (dueMs(attempt, this.#reconnectMs) > nowMs) return;
    if (attempt.kind === 'leased' && !attempt.isRenewed)
      this.#admission.noteWasted(attempt.from, nowMs);
    const awayMs =
      attempt.kind === 'running' ? (attempt.reconnectMs ?? this.#reconnectMs) : undefined;
    this.#end(attempt, nowMs, 'SIGTERM', awayMs);
  }

  /**
   * Frees an attempt's lease, or kills its command if it runs. In that case the slot is free once
   * the command ends.
   */
  #end(attempt: Attempt, nowMs: number, signal: StopSignal = 'SIGTERM', awayMs?: number): void {
    if (attempt.kind === 'checking') this.#attempts.forgetUnused(attempt);
    else if (attempt.kind === 'leased') {
      this.#attempts.forgetUnused(attempt);
      this.#answers.leaseEnded(attempt);
      this.#onSlotFreed(attempt, nowMs);
    } else if (attempt.kind === 'running' && !attempt.killed) {
      this.#attempts.put({ ...attempt, killed: true });
      this.#answers.push({ kind: 'kill', ...attemptKey(attempt), signal, awayMs });
    }
  }

  /**
   * An attempt has given up its slot. Notifies the origins that wait for its locks, or for a slot
   * that it borrowed.
   */
  #onSlotFreed(attempt: GrantHolder, nowMs: number): void {
    const { grant } = attempt;
    if (attempt.kind === 'running') this.#admission.ended(grant, attempt, nowMs);
    this.#waiters.onReleased();
    for (const origin of this.#locks.release(grant.locks ?? [], nowMs))
      this.#answers.slotFree(origin, nowMs);
    if (grant.lender === null) return;
    for (const origin of this.#waiters.onReturned()) this.#answers.slotFree(origin, nowMs);
  }

  /**
   * Notifies waiting origins of free slots. If only the owner's load keeps slots from them, checks
   * again soon.
   */
  #notifyWaiters(nowMs: number): void {
    this.#ownerCheckAtMs = Number.POSITIVE_INFINITY;
    if (this.#waiters.isEmpty) return;
    const freeFor = this.#admission.slotsFreeByOrigin(nowMs);
    for (const origin of this.#waiters.takeToNotify(freeFor, nowMs))
      this.#answers.slotFree(origin, nowMs);
    const isYielding =
      !this.#waiters.isEmpty && this.slotsFree > 0 && this.#admission.isYielding(nowMs);
    if (isYielding) this.#ownerCheckAtMs = nowMs + OWNER_CHECK_MS;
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

export const CHECKS_MAX = 256;
/**
 * The limit for one origin, so that its flood of requests can't delay the checks for other origins.
 */
export const CHECKS_PER_ORIGIN_MAX = 64;

/**
 * The executor replaces `jobs_running`, `jobs_slotless` and `slots_free` of the load by its own
 * counts.
 */
export interface ExecutorOptions extends AdmissionOptions {
  readonly slots: number;
  /** Returns the id of the current runner process. */
  readonly instance: () => string;
  /**
   * Returns an unguessable id. The caller supplies this function, because rules may not use
   * randomness.
   */
  readonly newLeaseId: () => LeaseId;
  readonly reconnectMs?: number;
}
