import type { JobId, NodeId } from '../../src/util/ids.ts';
import { silentLogger } from '../../src/util/log.ts';
import type { Random } from '../../src/util/random.ts';
import type { NodeView } from '../../src/jobs/rules/scheduling/candidate.ts';
import { Origin } from '../../src/jobs/rules/scheduling/origin.ts';
import type {
  AttemptPlace,
  JobResult,
  OriginEffect,
  OriginInput,
  Submission,
  UnresolvedAttempt,
} from '../../src/jobs/rules/scheduling/origin-job.ts';
import { JobStore } from '../../src/jobs/origin/journal/job-store.ts';
import { recordOf } from '../../src/jobs/origin/records/job-records.ts';
import { isLostCheck, LOST, mayGetSecondTry } from '../../src/jobs/rules/tries/first-try.ts';
import { TrackRecord } from '../../src/jobs/rules/tries/track-record.ts';
import type { JobSpec } from '../../src/protocol/jobs/job-spec.ts';
import { hasPassed, type JobMessage, type Outcome } from '../../src/protocol/jobs/jobs.ts';
import { PLAIN_ATTEMPT } from '../fixtures/plain-spec.ts';
import type { MemoryJournalFile } from '../fixtures/memory-journal.ts';
import type { ToldOutcome } from './job-ledger.ts';
import { SimulatedOriginSync, type WorldMessage } from './simulated-sync.ts';
import type { VirtualClock } from './virtual-clock.ts';
import {
  openEntryOf,
  placeEntryOf,
  restoredOf,
  termsOf,
  unresolvedOf,
} from '../../src/jobs/origin/journal/entry-conversion.ts';
import { NOT_PLACED } from '../../src/jobs/origin/unplaced-results.ts';
import { needsSecondTry } from '../../src/jobs/verdict/verdict.ts';

export interface OriginSurroundings {
  readonly clock: VirtualClock;
  readonly random: Random;
  readonly self: NodeId;
  readonly ancestorsOf?: (job: JobId) => readonly JobId[];
  readonly nodes: () => readonly NodeView[];
  readonly prepare: (job: JobId, spec: JobSpec) => Submission;
  readonly isCheck?: (job: JobId) => boolean;
  /** A number that changes with each link to that node. */
  readonly linkTo: (peer: NodeId) => number | null;
  readonly send: (to: NodeId, message: WorldMessage) => void;
  readonly onOutcome: (job: JobId, told: ToldOutcome) => void;
  /** How many of the starts take seconds. */
  readonly slowShare: number;
}

const SLOW_MS = 14_000;
const SYNC_MS_MAX = 5;
/** So long it may take to hold the changes of a failed try. Any fault may come meanwhile. */
const TAKE_BACK_MS_MAX = 3000;
/** So long a foreground job waits for its client after a start of the daemon. */
const CLIENT_GRACE_MS = 15_000;
const RULES = { compatible: () => true, pinSatisfied: () => true, isCatalogued: () => true };

/**
 * One life of a daemon's origin: the real machine and the real book, with what the daemon does on a
 * virtual clock.
 */
export class SimulatedOrigin {
  readonly machine: Origin;
  readonly sync: SimulatedOriginSync;
  readonly #around: OriginSurroundings;
  readonly #book: JobStore;
  /** Unfinished jobs whose clients have not come back yet. */
  readonly #waiting = new Set<JobId>();
  /** Jobs of a damaged journal that may have been started although nothing says so. */
  readonly #uncertain = new Set<JobId>();
  /** Each life begins without one, which is the worst that a crash can do to its file. */
  readonly #track = new TrackRecord();
  #isOver = false;
  #wakeMs = Number.POSITIVE_INFINITY;

  constructor(around: OriginSurroundings, file: MemoryJournalFile) {
    this.#around = around;
    const endsWithClient = (job: JobId): boolean =>
      this.#book.open.get(job)?.spec.durable === false;
    this.machine = new Origin({
      nodes: around.nodes,
      rules: RULES,
      random: around.random,
      endsWithClient,
      ancestorsOf: around.ancestorsOf ?? (() => []),
    });
    this.sync = new SimulatedOriginSync({
      ...around,
      step: (input) => this.step(input),
      later: (delayMs, run) => this.#later(delayMs, run),
    });
    const bounds = { keepMax: 10_000, keepDays: 1000, wallMs: () => this.#wallMs };
    this.#book = new JobStore(file.open(), file.values, { log: silentLogger, ...bounds });
    this.#restore();
  }

  crash(): void {
    this.#isOver = true;
  }

  /** Unfinished, as its book says. */
  get openJobs(): readonly JobId[] {
    return [...this.#book.open.keys()];
  }

  /** Foreground jobs of an earlier daemon, which wait for their clients. */
  get waitingForClients(): readonly JobId[] {
    return [...this.#waiting];
  }

  /**
   * @param onAccepted the job's id goes to the client: for a durable job once the journal has it
   */
  submit(job: JobId, spec: JobSpec, parent: JobId | null, onAccepted: () => void): void {
    const entry = openEntryOf(
      job,
      spec,
      parent === null ? null : { job: parent, depth: 1 },
      this.#wallMs,
    );
    this.#book.note(entry);
    const accept = (): void => {
      onAccepted();
      this.step({
        kind: 'submit',
        submission: { ...this.#around.prepare(job, spec), terms: termsOf(entry) },
      });
    };
    if (spec.durable) this.#synced(accept);
    else accept();
  }

  cancel(job: JobId): void {
    // The machine still knows a job that was called unknown and runs on.
    if (!this.#book.open.has(job)) return this.step({ kind: 'cancel', job });
    this.#book.note({ e: 'cancel', job });
    if (this.#waiting.has(job)) this.#resume(job);
    else this.step({ kind: 'cancel', job });
  }

  clientGone(job: JobId): void {
    if (this.#book.open.get(job)?.spec.durable === false) this.cancel(job);
  }

  /** The client of a job of an earlier daemon is back. */
  clientIsBack(job: JobId): void {
    if (this.#waiting.has(job)) this.#resume(job);
  }

  /** @returns false where it is finished */
  detach(job: JobId): boolean {
    const open = this.#book.open.get(job);
    if (open === undefined || this.#waiting.has(job)) return false;
    this.#book.note({ e: 'detached', job });
    if (open.place !== null)
      this.#around.send(open.place.node, { t: 'job.detach', job, attempt: open.attempt });
    return true;
  }

  /**
   * A job that waits to be sent until its book is on the disk may have been detached, cancelled or
   * lost meanwhile.
   */
  step(input: OriginInput): void {
    if (this.#isOver) return;
    for (const effect of this.machine.step(input, this.#around.clock.nowMs)) this.#perform(effect);
    this.#arm();
  }

  receive(from: NodeId, message: JobMessage): void {
    if (message.t === 'job.ended') {
      const { job, attempt } = message;
      const { open, finished } = this.#book;
      const isOver = !open.has(job) && finished.has(job);
      const isRecorded = isOver || open.get(job)?.failed_try?.attempt === attempt;
      // It did not hear that its end is known.
      if (isRecorded && !this.#book.isUnresolved(job, attempt))
        return this.#around.send(from, { t: 'job.ack', job, attempt });
    }
    this.step({ kind: 'message', from, message });
  }

  #perform(effect: OriginEffect): void {
    switch (effect.kind) {
      case 'send':
        return this.#around.send(effect.to, effect.message);
      case 'sync':
        return this.sync.begin(effect.job, effect.attempt, effect.place);
      case 'sync_abort':
        return this.sync.abort(effect);
      case 'start':
        return this.#start(effect);
      case 'attach':
        return this.#attach(effect);
      case 'detached':
      case 'lost_again':
      case 'state':
        return;
      case 'requeued': {
        const { job, attempt } = effect;
        this.#book.note({ e: 'requeued', job, attempt });
        if (this.#uncertain.has(job)) this.#later(0, () => this.cancel(job));
        return;
      }
      case 'rerun': {
        const { unresolved, text, over } = effect;
        const { job, attempt } = unresolved;
        this.#book.note({
          e: 'rerun',
          job,
          attempt,
          over,
          text,
          stdout_before: 0,
          stderr_before: 0,
        });
        if (over) this.#acknowledge(unresolved);
        return;
      }
      case 'late':
        return this.#late(effect);
      case 'given_up':
        this.#book.note({
          e: 'settled',
          job: effect.unresolved.job,
          attempt: effect.unresolved.attempt,
        });
        return;
      case 'finish':
        return this.#finishOrTryHere(effect.job, effect.result);
    }
  }

  #finishOrTryHere(job: JobId, result: JobResult): void {
    if (!('place' in result)) return this.#finish(job, result);
    const outcome = this.#outcomeToRepeat(job, result);
    if (outcome === null) return this.#finish(job, result);

    const { attempts: attempt, place } = result;
    if (result.kind === 'unknown')
      this.#book.note({ e: 'loose', job, attempt, place: placeEntryOf(place), unwanted: true });
    this.#later(this.#around.random.next() * TAKE_BACK_MS_MAX, () => {
      if (this.#book.open.get(job)?.cancel_asked === true) this.#finish(job, result);
      else this.#queueSecondTry(job, result, outcome);
    });
  }

  /** The outcome of an attempt that a second try is to follow; null if none does. */
  #outcomeToRepeat(job: JobId, result: PlacedResult): Outcome | null {
    const { self, prepare, isCheck } = this.#around;
    const { attempts: attempt, place } = result;
    const open = this.#book.open.get(job);
    if (open === undefined || open.failed_try !== undefined || place.node === self) return null;

    const { placement } = prepare(job, open.spec);
    const mayRunHereAgain =
      mayGetSecondTry(open.spec, placement, { rerun: isCheck?.(job) ? 'harmless' : 'may harm' }) &&
      this.machine.canRunHere(placement);
    const isLost = isLostCheck(open.spec, { aim: 'verdict' }, result);
    const isTrusted = this.#track.hasPassedOn(keyOf(open.spec), place.node, '');
    const ofFirstTry = result.kind === 'ended' && !isTrusted ? result.ended.outcome : null;
    const outcome = isLost ? LOST : ofFirstTry;
    if (!mayRunHereAgain || outcome === null) return null;

    const circumstances = {
      tookMs: 0,
      mayHaveTakenInput: false,
      isGivenUp: open.cancel_asked,
      mayHaveHadSecondTry: this.#book.mayHaveLostStart(job),
    };
    return needsSecondTry({ attempt, outcome, ...circumstances }) ? outcome : null;
  }

  #queueSecondTry(job: JobId, { place, attempts: attempt }: PlacedResult, outcome: Outcome): void {
    const { node, name } = place;
    const failed_try = { attempt, node, name, outcome, lockfiles: '', kept: null };
    this.#book.note({ e: 'tried', job, failed_try, stdout_before: 0, stderr_before: 0 });
    if (!this.#book.isUnresolved(job, attempt)) this.#acknowledge({ job, attempt, place });

    const open = this.#book.open.get(job);
    if (open !== undefined)
      this.step({ kind: 'restore', job: restoredOf(open, this.#around.prepare(job, open.spec)) });
  }

  /**
   * A slow one is as if the origin had been suspended just then; where the link went meanwhile it
   * is never sent.
   */
  #start({ job, attempt, place }: Extract<OriginEffect, { kind: 'start' }>): void {
    const { random, slowShare, linkTo, send } = this.#around;
    const link = linkTo(place.node);
    const notWritten = (): void =>
      this.step({ kind: 'start_not_written', job, attempt, reason: 'the link went down' });
    if (link === null) return notWritten();
    this.#book.note({ e: 'started', job, attempt, place: placeEntryOf(place), queue_ms: 0 });
    const write = (): void => {
      const open = this.#book.open.get(job);
      if (open?.attempt !== attempt) return;
      if (linkTo(place.node) === link)
        send(place.node, startMessage(job, attempt, place, open.spec));
      else notWritten();
    };
    if (this.#book.open.get(job)?.spec.durable === true) this.#synced(write);
    else if (random.next() < slowShare) this.#later(random.next() * SLOW_MS, write);
    else write();
  }

  #attach({ job, attempt, place, unresolved }: Extract<OriginEffect, { kind: 'attach' }>): void {
    const open = unresolved ? undefined : this.#book.open.get(job);
    if (open?.spec.durable === true)
      this.#around.send(place.node, { t: 'job.detach', job, attempt });
    const isRead = open?.spec.durable === false;
    const streams = isRead ? { stdin: null, stdout: 1, stderr: 2 } : null;
    const offsets = { stdout_offset: 0, stderr_offset: 0, window_bytes: 1 };
    const { instance } = place;
    this.#around.send(place.node, { t: 'job.attach', job, attempt, instance, streams, ...offsets });
  }

  #late({ unresolved, ended }: Extract<OriginEffect, { kind: 'late' }>): void {
    const { job, attempt } = unresolved;
    const record = this.#book.finished.get(job);
    const isNews = ended.outcome.kind !== 'unknown';
    if (
      isNews &&
      record !== undefined &&
      record.attempts === attempt &&
      record.reason === 'unknown'
    ) {
      this.#book.note({ e: 'late', record: { ...record, late: true, reason: 'exited' } });
      this.#around.onOutcome(job, { kind: 'ended', attempt, outcome: ended.outcome, late: true });
    }
    this.#book.note({ e: 'settled', job, attempt });
    this.#acknowledge(unresolved);
  }

  #finish(job: JobId, result: JobResult): void {
    const open = this.#book.open.get(job);
    if (open === undefined) return;
    const record = recordOf(result, {
      job,
      spec: open.spec,
      submittedMs: open.submitted_ms,
      finishedMs: this.#wallMs,
      origin: { id: this.#around.self, name: 'origin' },
      factsOfNode: () => null,
      notices: [],
      received: null,
      cancelAsked: open.cancel_asked,
      lostBecause: null,
      noticesIfFailed: [],
      projectOf: (cwd) => cwd,
      notShownRecently: (notices) => notices,
    });
    if (result.kind === 'unknown') {
      const { attempts: attempt, place } = result;
      const unwanted = open.cancel_asked || !open.spec.durable;
      this.#book.note({ e: 'loose', job, attempt, place: placeEntryOf(place), unwanted });
    }
    if (result.kind === 'ended' && hasPassed(result.ended.outcome))
      this.#track.notePassThere(keyOf(open.spec), result.place.node, '');
    this.#book.note({ e: 'finished', record });
    this.#around.onOutcome(job, toldOf(result));
    if (result.kind === 'ended')
      this.#acknowledge({ job, attempt: result.attempts, place: result.place });
  }

  #acknowledge({
    job,
    attempt,
    place,
  }: Pick<UnresolvedAttempt, 'job' | 'attempt' | 'place'>): void {
    this.#synced(() => this.#around.send(place.node, { t: 'job.ack', job, attempt }));
  }

  #restore(): void {
    for (const unresolved of this.#book.unresolved)
      this.step({ kind: 'restore_unresolved', unresolved: unresolvedOf(unresolved) });
    const left = [...this.#book.open];
    for (const [job, open] of left) {
      const { spec } = open;
      this.#waiting.add(job);
      if (spec.durable || (open.place === null && this.#book.mayHaveLostStart(job)))
        this.#resume(job);
    }
    this.#later(CLIENT_GRACE_MS, () => {
      for (const job of this.#waiting) this.cancel(job);
    });
  }

  /** Gives it to the scheduler, as it was. */
  #resume(job: JobId): void {
    const open = this.#book.open.get(job);
    if (!this.#waiting.delete(job) || open === undefined) return;
    const isUncertain = this.#book.mayHaveLostStart(job);
    if (isUncertain) this.#uncertain.add(job);
    if (open.place === null && (open.cancel_asked || isUncertain))
      return this.#finish(job, { kind: 'cancelled', ...NOT_PLACED });
    this.step({ kind: 'restore', job: restoredOf(open, this.#around.prepare(job, open.spec)) });
  }

  get #wallMs(): number {
    return Math.floor(this.#around.clock.nowMs);
  }

  #synced(run: () => void): void {
    this.#later(this.#around.random.next() * SYNC_MS_MAX, () => {
      void this.#book.sync();
      run();
    });
  }

  #arm(): void {
    const wakeMs = this.machine.nextDeadlineMs() ?? Number.POSITIVE_INFINITY;
    if (wakeMs >= this.#wakeMs) return;
    this.#wakeMs = wakeMs;
    this.#later(Math.max(0, wakeMs - this.#around.clock.nowMs), () => {
      this.#wakeMs = Number.POSITIVE_INFINITY;
      this.step({ kind: 'timer' });
    });
  }

  #later(delayMs: number, run: () => void): void {
    this.#around.clock.after(delayMs, () => {
      if (!this.#isOver) run();
    });
  }
}

type PlacedResult = Extract<JobResult, { kind: 'ended' | 'unknown' }>;

const keyOf = ({ command }: JobSpec): string => JSON.stringify(command);

function toldOf(result: JobResult): ToldOutcome {
  switch (result.kind) {
    case 'ended': {
      const { attempts: attempt, ended } = result;
      return { kind: 'ended', attempt, outcome: ended.outcome, late: false };
    }
    case 'unknown':
      return { kind: 'unknown', attempts: result.attempts };
    case 'refused':
    case 'cancelled':
      return { kind: result.kind };
  }
}

function startMessage(
  job: JobId,
  attempt: number,
  place: AttemptPlace,
  { command, durable }: JobSpec,
): JobMessage {
  return {
    t: 'job.start',
    job,
    attempt,
    lease: place.lease,
    spec: {
      command,
      env: {},
      umask: 18,
      timeout_ms: null,
      stdin: false,
      ...PLAIN_ATTEMPT,
      durable,
    },
    cwd: place.cwd,
    streams: durable ? null : { stdin: null, stdout: 1, stderr: 2 },
    window_bytes: 1,
  };
}
