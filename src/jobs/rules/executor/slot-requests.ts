// Answers each `job.reserve` with a lease or a refusal, and tells refused origins when to ask
// again. A request takes two steps, since its check needs I/O: `onReserve` orders the check, and
// `onChecked` decides.
import type { JobReserve } from '../../../protocol/jobs/jobs.ts';
import { reasonOf } from '../../../protocol/jobs/refusal-reasons.ts';
import {
  assert,
  attemptKey,
  type AttemptKey,
  attemptName,
  type LeaseId,
  type NodeId,
} from '../../../util/index.ts';
import type { Admission } from './admission.ts';
import type { AttemptOf, AttemptTable, GrantHolder, SlotRequest } from './attempt-table.ts';
import type { ExecutorAnswers } from './executor-answers.ts';
import type { FinishedCheck, Grant, Place } from './executor-state.ts';
import { newLease } from './leases.ts';
import { Locks } from './locks.ts';
import { WaitingOrigins, type WaitsFor } from './waiting-origins.ts';

export const CHECKS_MAX = 256;
/**
 * The limit for one origin, so that its flood of requests can't delay the checks for other origins.
 */
export const CHECKS_PER_ORIGIN_MAX = 64;
/**
 * How often free slots are recounted while the machine's owner is busy, since no event reports the
 * end of that.
 */
const OWNER_CHECK_MS = 1000;

interface Collaborators {
  readonly attempts: AttemptTable;
  readonly admission: Admission;
  readonly answers: ExecutorAnswers;
  readonly newLeaseId: () => LeaseId;
  readonly kill: (attempt: AttemptOf<'running'>) => void;
}

export class SlotRequests {
  readonly #collaborators: Collaborators;
  readonly #waiters = new WaitingOrigins();
  readonly #locks: Locks;
  /** The running attempts that a damaged journal has lost. They may hold any lock. */
  readonly #unjournaled = new Set<string>();
  #ownerCheckAtMs = Number.POSITIVE_INFINITY;

  constructor(collaborators: Collaborators) {
    this.#collaborators = collaborators;
    this.#locks = new Locks(collaborators.attempts);
  }

  onReserve(from: NodeId, reserve: JobReserve, nowMs: number): void {
    const { attempts, answers } = this.#collaborators;
    const request: SlotRequest = { kind: 'checking', ...attemptKey(reserve), from, reserve };
    if (attempts.get(request) !== undefined || attempts.wasGiven(request))
      return this.#answerRepeated(request, nowMs);

    const others = this.#otherAttemptsOfJob(request);
    if (others.length > 0) return this.#refuseUntilEnded(request, others, nowMs);

    if (this.#hasTooManyChecks(from)) {
      this.#noteWaiting(request, 'slot');
      const reason = reasonOf('full', 'is judging too many requests');
      return answers.refused(request, 'for now', [reason], nowMs);
    }

    if (!reserve.dry_run) this.#waiters.onAsked(from, nowMs);
    attempts.put(request);
    answers.push({ kind: 'check', from, reserve });
  }

  /**
   * Leases a slot for a checked request, or refuses it. Of several obstacles, the origin learns a
   * permanent one first, then a lock that is taken, then the lack of room.
   */
  onChecked(check: FinishedCheck, nowMs: number): void {
    const { attempts, admission, answers } = this.#collaborators;
    const { from, checkResult } = check;
    const request = attempts.get(check);
    if (request?.kind !== 'checking' || request.from !== from) return;
    attempts.forgetChecked(request);

    const slotsKept = this.#waiters.keptForOthers(from, nowMs);
    const decision = admission.decide(request, checkResult, slotsKept, nowMs);
    if (!request.reserve.dry_run) this.#waiters.onDecided(from);
    if (decision.kind === 'impossible')
      return answers.refused(request, 'for good', decision.reasons, nowMs);

    const hasRoom = decision.kind === 'admitted';
    const whyLocked = this.#whyLocked(request, hasRoom, nowMs);
    if (whyLocked !== null)
      return answers.refused(request, 'for now', [reasonOf('locked', whyLocked)], nowMs);

    if (decision.kind === 'full') {
      this.#noteWaiting(request, decision.waitsFor);
      return answers.refused(request, 'for now', decision.reasons, nowMs);
    }

    assert(checkResult.ok, 'a request was admitted although its check failed');
    this.#offerSlot(request, checkResult, decision.grant, nowMs);
  }

  onSlotFreed(attempt: GrantHolder, nowMs: number): void {
    const { admission, answers } = this.#collaborators;
    const { grant } = attempt;
    if (attempt.kind === 'running') admission.ended(grant, attempt, nowMs);
    this.#waiters.onResourcesFreed();

    for (const origin of this.#locks.release(grant.locks ?? [], nowMs))
      answers.slotFree(origin, nowMs);
    if (grant.lender === null) return;
    for (const origin of this.#waiters.onLentSlotReturned()) answers.slotFree(origin, nowMs);
  }

  onLinkDown(origin: NodeId): void {
    this.#waiters.drop(origin);
  }

  /** No job gets a lock until this attempt has ended. */
  onUnjournaledFound(key: AttemptKey): void {
    this.#unjournaled.add(attemptName(key));
  }

  onCommandEnded(key: AttemptKey): void {
    this.#unjournaled.delete(attemptName(key));
  }

  onRunnerLost(): void {
    this.#unjournaled.clear();
  }

  notifyWaiters(nowMs: number): void {
    const { admission, answers } = this.#collaborators;
    this.#ownerCheckAtMs = Number.POSITIVE_INFINITY;
    if (this.#waiters.isEmpty) return;

    const freeFor = admission.slotsFreeByOrigin(nowMs);
    for (const origin of this.#waiters.takeToNotify(freeFor, nowMs))
      answers.slotFree(origin, nowMs);

    const isYielding =
      !this.#waiters.isEmpty && admission.slotsFree > 0 && admission.isYielding(nowMs);
    if (isYielding) this.#ownerCheckAtMs = nowMs + OWNER_CHECK_MS;
  }

  /** When `notifyWaiters` is due although nothing has happened; infinite if never. */
  nextDeadlineMs(): number {
    return Math.min(this.#waiters.nextDeadlineMs(), this.#ownerCheckAtMs);
  }

  /** An origin may repeat its own request until the start, and then gets the same lease. */
  #answerRepeated(request: SlotRequest, nowMs: number): void {
    const { attempts, answers } = this.#collaborators;
    const known = attempts.get(request);
    if (known?.from === request.from) {
      // The check that is under way will answer both requests.
      if (known.kind === 'checking') return;
      if (known.kind === 'leased') return answers.reserved(known, nowMs);
    }
    answers.refused(request, 'for good', [reasonOf('other', 'has this attempt already')], nowMs);
  }

  /** The attempts of the same job and origin that still run. They don't hinder a dry run. */
  #otherAttemptsOfJob({ job, from, reserve }: SlotRequest): AttemptOf<'running'>[] {
    if (reserve.dry_run) return [];
    const running = this.#collaborators.attempts.all('running');
    return running.filter((other) => other.job === job && other.from === from);
  }

  /** An origin that asks for a later attempt has given up the earlier ones, so these are killed. */
  #refuseUntilEnded(
    request: SlotRequest,
    others: readonly AttemptOf<'running'>[],
    nowMs: number,
  ): void {
    const { answers, kill } = this.#collaborators;
    for (const other of others) {
      if (other.attempt < request.attempt) kill(other);
    }
    this.#noteWaiting(request, 'resources');
    const reason = reasonOf('full', 'still runs another attempt of this job');
    answers.refused(request, 'for now', [reason], nowMs);
  }

  #hasTooManyChecks(origin: NodeId): boolean {
    const checks = this.#collaborators.attempts.all('checking');
    const ofOrigin = checks.filter(({ from }) => from === origin);
    return checks.length >= CHECKS_MAX || ofOrigin.length >= CHECKS_PER_ORIGIN_MAX;
  }

  #noteWaiting({ from, reserve }: SlotRequest, waitsFor: WaitsFor): void {
    if (!reserve.dry_run) this.#waiters.add(from, waitsFor);
  }

  #whyLocked({ from, reserve }: SlotRequest, hasRoom: boolean, nowMs: number): string | null {
    const wantsLocks = (reserve.locks ?? []).length > 0;
    if (wantsLocks && this.#unjournaled.size > 0)
      return 'is still ending a job whose locks it does not know';
    return this.#locks.obstacle(from, reserve, hasRoom, nowMs);
  }

  /** A dry run learns where it would run, and gets no lease. */
  #offerSlot(request: SlotRequest, place: Place, grant: Grant, nowMs: number): void {
    const { attempts, answers, newLeaseId } = this.#collaborators;
    if (request.reserve.dry_run)
      return answers.reserved({ ...request, lease: null, place: { cwd: place.cwd } }, nowMs);

    const leased = newLease(request, { lease: newLeaseId(), place, grant }, nowMs);
    attempts.put(leased);
    answers.reserved(leased, nowMs);
  }
}
