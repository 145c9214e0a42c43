// A `durable` job runs in the background, and the journal entry `detached` makes it so. A `loose`
// entry is an attempt that was given up but may still run; if `unwanted`, its node is told to end
// it. `late` replaces a finished job's record, which is `untold` until the user has heard of it. A
// job's `stage` is `reading` while its command and project are examined, `scheduled` once the
// scheduler has it, and `returning` while its changes come home.
import { randomBytes } from 'node:crypto';
import {
  isJobId,
  type JobId,
  makeJobId,
  MeshError,
  type MeshId,
  messageOf,
  type NodeId,
} from '../../util/index.ts';
import { groupIdOf, isListed, itemIndexOf } from '../../protocol/groups.ts';
import { droppedAt } from '../rules/executor/attempt-records.ts';
import type { OriginEffect, OriginInput, WatchedJob } from '../rules/scheduling/origin-job.ts';
import type { ApiResults, RunObject } from '../../protocol/control-socket.ts';
import type { JobRecord } from '../../protocol/job-record.ts';
import type { ClientEnvironment, JobSpec, TerminalSize } from '../../protocol/job-spec.ts';
import type { JobMessage, StopSignal } from '../../protocol/jobs.ts';
import type { OpenEntry } from '../../protocol/journal-entries.ts';
import { DAEMON_DOWN } from '../rules/node-away-text.ts';
import { OriginEffects } from './origin-effects.ts';
import { asSubmitted, eventsOfEnded } from './groups.ts';
import { resumedRecordOf, withoutApplyAdvice } from './records/job-records.ts';
import { StepTimes } from './records/job-trace.ts';
import {
  type ActiveJob,
  type OnEvent,
  type OriginServiceOptions,
  type ParentJob,
  activeJobOf,
  markToEnd,
  NOT_PLACED,
  openEntryOf,
  attemptOf,
} from './active-job.ts';
import { OriginRestore } from './restore-jobs.ts';
import {
  type ClientStreams,
  OriginStreams,
  type OutputBytes,
  type Progress,
} from './origin-streams.ts';
import type { SentFiles } from '../../sync/index.ts';
import { nowMs } from '../../platform/machine-loop.ts';
import { COMPACTION_MS } from '../../platform/storage/state-journal.ts';
import { OriginEnds } from './origin-ends.ts';
import { recordOfActive, lateAnswer, answerUnfinished, notifyFollowers } from './client-answers.ts';
import { outlastsClient } from './long-waits.ts';
import { type IntakeParts, schedule, submitDurable } from './job-intake.ts';

const WAITS_MAX = 4096;

export interface SubmittedJob {
  readonly job: JobId;
  readonly result: Promise<ApiResults['submit']>;
}

/** The jobs that were submitted at this node, including ended ones that are still kept. */
export type OriginJobs = Pick<OriginService, 'records' | 'find' | 'droppedAt' | 'wait' | 'cancel'>;

/**
 * Manages the jobs that were submitted at this node, from the client's request to the record that
 * is kept.
 */
export class OriginService {
  readonly #jobs = new Map<JobId, ActiveJob>();
  /** Callers that wait for a job's end, each by the function that answers it. */
  readonly #waits = new Map<() => void, JobId>();
  /** Gives an input to the scheduler. */
  readonly post: (input: OriginInput) => void;
  readonly #effects: OriginEffects;
  readonly #parts: IntakeParts;
  readonly #restore: OriginRestore;
  readonly #compaction = setInterval(() => this.compact(), COMPACTION_MS).unref();
  #released = false;
  #idle: (() => void)[] = [];

  constructor(options: OriginServiceOptions) {
    const { post } = options.loop.add<OriginInput, OriginEffect>(
      options.origin,
      { kind: 'timer' },
      (effect) => this.#effects.carryOut(effect),
    );
    this.post = (input) => {
      if (!this.#released) post(input);
    };
    const parts = {
      ...options,
      jobs: this.#jobs,
      post: this.post,
      isReleased: () => this.#released,
      answerWaits: (job: JobId) => this.#answerWaits(job),
    };
    this.#parts = { ...parts, ends: new OriginEnds(parts) };
    this.#effects = new OriginEffects(this.#parts);
    this.#restore = new OriginRestore(this.#parts);
  }

  get notices(): readonly string[] {
    return this.#parts.store.notices;
  }

  /**
   * The unfinished jobs, including restored ones that wait for their clients, and "unknown" ones
   * that still run.
   */
  get openJobs(): readonly JobId[] {
    return [...this.#jobs.keys(), ...this.#restore.waiting, ...this.#parts.origin.resumedJobs];
  }

  isOpen(job: JobId): boolean {
    return this.#jobs.has(job) || this.openJobs.includes(job);
  }

  endsWithClient(job: JobId): boolean {
    return this.#jobs.get(job)?.spec.durable === false;
  }

  longWaitMs(job: JobId): number | undefined {
    return this.#jobs.get(job)?.longWaitMs;
  }

  get returningJobs(): WatchedJob[] {
    return [...this.#jobs.values()].flatMap(({ job, stage }) => {
      const { executed_on_id: node = null, executed_on: name = null } =
        stage.at === 'returning' ? stage.reported : {};
      return node === null || name === null ? [] : [{ job, node, name }];
    });
  }

  /** Why a job can't be run again: its variables or part of its stdin are gone. Null if it can. */
  rerunObstacle(job: JobId): string | null {
    const streams = this.#jobs.get(job)?.streams ?? null;
    if (this.#parts.store.hasLostVariables(job))
      return 'the variables that it was submitted with are lost';
    return streams === null || streams.canRestart ? null : 'part of its stdin is used up';
  }

  /**
   * Takes over an earlier daemon's jobs. Call it once, after the local executor's restore; links
   * may be up or not.
   */
  restore(): void {
    this.#restore.begin();
  }

  compact(): void {
    this.#parts.store.compact(this.#parts.mesh().id);
  }

  whenIdle(): Promise<void> {
    if (this.openJobs.length === 0) return Promise.resolve();
    return new Promise((resolve) => this.#idle.push(resolve));
  }

  /**
   * Submits a job. A background job is answered once it is on the disk and the first nodes have
   * answered.
   */
  submit(
    asked: JobSpec,
    client: ClientStreams,
    onEvent: OnEvent,
    parent: ParentJob | null = null,
    environment: ClientEnvironment | null = null,
  ): SubmittedJob {
    const { job, spec } = asSubmitted(newJobId(), asked);
    if (spec.durable && spec.stdin) {
      throw new MeshError('bad_argument', 'a job in the background has no stdin; nothing was run');
    }
    const open = { ...openEntryOf(job, spec, parent, Date.now()), mesh: this.#parts.mesh().id };
    // A foreground job's client resends the environment after a restart, so its secrets need not go
    // to the disk.
    const entry = spec.durable && environment !== null ? { ...open, environment } : open;
    const { active, result } = this.#addJob(entry, onEvent, environment, new StepTimes(nowMs()));
    this.#openStreams(active, client);
    if (spec.durable) {
      // Nobody reads the output of a background job here; the executor's log keeps it.
      detachStreams(active);
      void submitDurable(this.#parts, active, result);
    } else {
      onEvent({ kind: 'accepted', job });
      this.#parts.store.note(active.entry);
      void schedule(this.#parts, active);
    }
    return { job, result };
  }

  /**
   * Connects a client again after this daemon restarted.
   * @param received how much of both outputs the client has
   */
  attach(
    job: JobId,
    client: ClientStreams,
    received: OutputBytes,
    onEvent: OnEvent,
    environment: ClientEnvironment | null = null,
  ): SubmittedJob {
    const entry = this.#restore.takeForClient(job);
    if (entry === null) {
      new OriginStreams(client).finish();
      for (const event of eventsOfEnded(job, this.#parts.store.finished)) onEvent(event);
      return { job, result: Promise.resolve(lateAnswer(job, this.record(job), received)) };
    }
    const { active, result } = this.#addJob(entry, onEvent, environment);
    const before = { stdout: entry.stdout_before, stderr: entry.stderr_before };
    this.#openStreams(active, client, {
      received,
      before,
      stdinBytes: entry.place === null ? null : entry.stdin_bytes,
    });
    this.#restore.resume(active);
    return { job, result };
  }

  /**
   * Leaves a foreground job in the background. Its `submit` is answered with the unfinished job.
   * @returns false if the job is unknown or has finished
   * @throws MeshError `io`; it then stays in the foreground
   */
  async detach(job: JobId): Promise<boolean> {
    const active = this.#jobs.get(job);
    if (active === undefined) return false;
    if (active.spec.durable) return true;
    const { environment } = active;
    await this.#parts.store.noteDurably({
      e: 'detached',
      job,
      ...(environment === null ? {} : { environment }),
    });
    if (this.#jobs.get(job) !== active) return false;
    active.spec = { ...active.spec, durable: true };
    const sent = attemptOf(active);
    if (sent !== null) this.send(sent.node, { t: 'job.detach', job, attempt: sent.attempt });
    detachStreams(active);
    answerUnfinished(this.#parts, active);
    return true;
  }

  /**
   * Ends a foreground job whose client is gone. A shell that has been sent goes to the background
   * instead.
   */
  clientGone(job: JobId): void {
    const { spec, end } = this.#jobs.get(job) ?? {};
    const isSent = this.#parts.origin.view(job, nowMs())?.isSent === true;
    if (spec === undefined || end !== null || !isSent || !outlastsClient(spec))
      return void this.cancel(job);
    this.detach(job).catch((error: unknown) => {
      this.#parts.log.warn('a shell cannot be kept, and is ended', {
        job,
        error: messageOf(error),
      });
      this.cancel(job);
    });
  }

  /**
   * Keeps the new size of the submitter's terminal, and passes it on.
   * @returns false if no attempt could be told
   */
  resize(job: JobId, size: TerminalSize): boolean {
    const active = this.#jobs.get(job);
    if (active === undefined || active.spec.terminal === null) return false;
    active.spec = { ...active.spec, terminal: size };
    const sent = attemptOf(active);
    if (sent === null) return false;
    const link = this.#parts.jobLinks.executor(sent.node);
    return link?.send({ t: 'job.resize', job, attempt: sent.attempt, size }) ?? false;
  }

  /**
   * Cancels the job.
   * @returns false if it is unknown or has finished
   */
  cancel(job: JobId): boolean {
    return this.#endJob(this.#groupEndingWith(job)?.job ?? job, null);
  }

  /** The running group whose last item has this id. */
  #groupEndingWith(item: JobId): ActiveJob | undefined {
    const group = this.#jobs.get(groupIdOf(item));
    return group?.lastItem === itemIndexOf(item) ? group : undefined;
  }

  /**
   * Sets the signal that a later `cancel` sends first. The job keeps running.
   * @returns false if it has ended
   */
  setStopSignal(job: JobId, signal: StopSignal): boolean {
    const active = this.#jobs.get(job);
    if (active !== undefined) active.stopSignal = signal;
    return active !== undefined;
  }

  /** Ends every job of this origin for `down`. Nobody cancelled them, so their result is `lost`. */
  cancelAll(): void {
    for (const job of this.openJobs) this.#endJob(job, DAEMON_DOWN);
  }

  /**
   * Ends a job; false if it has ended.
   * @param lostBecause why this node ends it; null if its client cancelled it
   */
  #endJob(job: JobId, lostBecause: string | null): boolean {
    const active = this.#jobs.get(job);
    if (this.#released) return false;
    if (active === undefined) return this.#restore.cancel(job) || this.#endResumed(job);
    if (active.end === null) this.#parts.store.note({ e: 'cancel', job });
    markToEnd(active, lostBecause);
    if (active.stage.at === 'reading')
      this.#parts.ends.finish(job, { kind: 'cancelled', ...NOT_PLACED });
    else if (active.stage.at === 'scheduled') this.post({ kind: 'cancel', job });
    else if (active.stage.at === 'returning') this.#parts.projects?.returns.giveUp(job);
    return true;
  }

  /**
   * Ends a job that was reported as unknown but is still running.
   * @returns false if the job is not such a job
   */
  #endResumed(job: JobId): boolean {
    const { origin, store } = this.#parts;
    if (!origin.resumedJobs.includes(job)) return false;
    const unresolved = store.unresolved.find((one) => one.job === job && !one.unwanted);
    if (unresolved !== undefined) store.note({ e: 'loose', ...unresolved, unwanted: true });
    this.post({ kind: 'cancel', job });
    return true;
  }

  /**
   * Called when the daemon ends, with or without its jobs: from now on nothing is cancelled or
   * written here.
   */
  async release(): Promise<void> {
    this.#released = true;
    clearInterval(this.#compaction);
    await this.#parts.store.close();
  }

  /**
   * Newest first.
   * @param isWanted by default, groups that have ended are left out
   */
  records(isWanted: (record: JobRecord) => boolean = isListed): readonly JobRecord[] {
    const atMs = nowMs();
    const resumed = this.#parts.origin.resumedJobs;
    const active = [...this.#jobs.values()].map((one) => recordOfActive(this.#parts, one, atMs));
    const waiting = this.#restore.waiting.flatMap((job) => this.#restore.record(job) ?? []);
    const finished = [...this.#parts.store.finished.values()].map((record) =>
      this.#asOfNow(record, resumed),
    );
    return [...active, ...waiting, ...finished]
      .filter(isWanted)
      .sort((a, b) => (a.job < b.job ? 1 : -1));
  }

  find(prefix: string): readonly JobRecord[] {
    if (isJobId(prefix)) return [this.record(prefix) ?? []].flat();
    const { finished, open } = this.#parts.store;
    const ids = [...open.keys(), ...finished.keys()].filter((job) => job.startsWith(prefix));
    return ids.flatMap((job) => this.record(job) ?? []).filter(isListed);
  }

  /**
   * When the record of a job with this id prefix was deleted (wall clock), if known. `only`: its
   * mesh; null: any.
   */
  droppedAt(prefix: string, only: MeshId | null = null): number | null {
    return droppedAt(this.#parts.store.dropped, prefix, only);
  }

  /** The submitter's environment. It has PWD only if that names the job's directory. */
  environmentOf(job: JobId): ClientEnvironment | null {
    const { environment = null, shownCwd } = this.#jobs.get(job) ?? {};
    if (environment === null || shownCwd !== null) return environment;
    const { PWD: _elsewhere, ...others } = environment;
    return others;
  }

  keepsLeftovers(job: JobId): boolean {
    return this.#jobs.get(job)?.spec.keeps_leftovers === true;
  }

  /** The nesting depth of an unfinished job; null if the job is unknown or has finished. */
  nestingOf(job: JobId): number | null {
    return this.#parts.store.open.get(job)?.nesting ?? null;
  }

  parentOf(job: JobId): JobId | null {
    return this.#parts.store.parents.get(job) ?? null;
  }

  /**
   * Whether `name`, an id or the beginning of one, means a job that the job `parent` itself
   * submitted.
   */
  isChildOf(name: string, parent: string): boolean {
    const id = name.toUpperCase();
    for (const [job, within] of this.#parts.store.parents)
      if (within === parent && job.startsWith(id)) return true;
    return false;
  }

  record(job: JobId): JobRecord | null {
    const active = this.#jobs.get(job);
    if (active !== undefined) return recordOfActive(this.#parts, active);
    const record = this.#parts.store.finished.get(job);
    const group = this.#groupEndingWith(job);
    if (record === undefined && group !== undefined)
      return { ...recordOfActive(this.#parts, group), job };
    if (record === undefined) return this.#restore.record(job);
    return this.#asOfNow(record, this.#parts.origin.resumedJobs);
  }

  /** Shows a job with an unknown outcome as running, as long as its executor says that it runs. */
  #asOfNow(record: JobRecord, resumed: readonly JobId[]): JobRecord {
    const isResumed = record.reason === 'unknown' && resumed.includes(record.job);
    return isResumed ? resumedRecordOf(record, Date.now()) : record;
  }

  /**
   * Resolves with the job once it has finished, `waitMs` have passed or `signal` is aborted; null
   * if unknown. Resolves early, maybe with an unfinished job, if too many callers wait.
   */
  wait(job: JobId, waitMs: number, signal?: AbortSignal): Promise<JobRecord | null> {
    const now = this.record(job);
    const isOver =
      now === null || now.state === 'finished' || waitMs <= 0 || signal?.aborted === true;
    if (isOver || this.#waits.size >= WAITS_MAX) return Promise.resolve(now);
    return new Promise((resolve) => {
      const settle = (): void => {
        clearTimeout(timer);
        signal?.removeEventListener('abort', settle);
        if (this.#waits.delete(settle)) resolve(this.record(job));
      };
      const timer = setTimeout(settle, waitMs);
      this.#waits.set(settle, job);
      signal?.addEventListener('abort', settle);
    });
  }

  /**
   * Sets the notices about the files that were sent for an attempt, and notes how many these were.
   */
  noteSync(job: JobId, notices: readonly string[], sent: SentFiles): void {
    const active = this.#jobs.get(job);
    if (active?.stage.at !== 'scheduled') return;
    active.stage.syncNotices = notices;
    active.steps?.addSent(sent);
  }

  /** Like `showNotice`, but only once for each text, and the job's result has the notice, too. */
  announce(job: JobId, notice: string): void {
    const active = this.#jobs.get(job);
    if (active === undefined || active.notices.includes(notice)) return;
    active.notices = [...active.notices, notice];
    this.showNotice(job, notice);
  }

  /**
   * Tells all who follow the job at once, see `notifyFollowers`. Does nothing if the job has
   * finished.
   */
  showNotice(job: JobId, notice: string): void {
    const active = this.#jobs.get(job);
    if (active !== undefined) notifyFollowers(this.#parts, active, notice);
  }

  /**
   * Removes the advice to run `meshwork apply` from the job's record, since all held changes were
   * applied.
   */
  noteApplied(job: JobId): void {
    const { store } = this.#parts;
    const record = store.finished.get(job);
    if (record !== undefined)
      store.note({ e: 'late', record: { ...withoutApplyAdvice(record), untold: undefined } });
  }

  receive(from: NodeId, message: JobMessage): void {
    this.#effects.receive(from, message);
  }

  /**
   * Sends a message as the scheduler does. `explain` uses it, so that a dry run asks what a real
   * job would ask.
   */
  readonly send = (to: NodeId, message: JobMessage): boolean => this.#effects.send(to, message);

  /**
   * Tells the scheduler, and repeats acknowledgements that may have been lost with the earlier
   * link.
   */
  linkUp(node: NodeId): void {
    this.#parts.ends.repeatAcks(node);
    this.post({ kind: 'link_up', node });
  }

  linkDown(node: NodeId): void {
    this.post({ kind: 'link_down', node });
    // Don't wait for a stopped node: it won't be back soon, and the changes of an interrupted job
    // are held anyway.
    for (const { job, stage } of this.#jobs.values()) {
      const isOver =
        stage.at === 'returning' && stage.isNodeDown && stage.reported.executed_on_id === node;
      if (isOver) this.#parts.projects?.returns.giveUp(job);
    }
  }

  nodesChanged(): void {
    this.post({ kind: 'nodes_changed' });
  }

  #addJob(
    entry: OpenEntry,
    onEvent: OnEvent,
    environment: ClientEnvironment | null,
    steps: StepTimes | null = null,
  ): { readonly active: ActiveJob; readonly result: Promise<RunObject> } {
    const active = activeJobOf(entry, environment, steps);
    this.#jobs.set(entry.job, active);
    return { active, result: new Promise((resolve) => (active.client = { onEvent, resolve })) };
  }

  /**
   * Opens the client's streams. The end of stdin is journalled, so that another daemon can take the
   * job over.
   */
  #openStreams(active: ActiveJob, client: ClientStreams, earlier?: Progress): void {
    const { job, spec } = active;
    const onStdinEnded = (bytes: number): void => {
      if (this.#jobs.get(job) === active) this.#parts.store.note({ e: 'stdin_ended', job, bytes });
    };
    active.streams = new OriginStreams(
      { ...client, isOutlasted: outlastsClient(spec) },
      onStdinEnded,
      earlier,
    );
  }

  #answerWaits(ended: JobId): void {
    for (const [settle, job] of this.#waits) if (job === ended) settle();
    if (this.openJobs.length === 0) for (const settle of this.#idle.splice(0)) settle();
  }
}

function detachStreams(active: ActiveJob): void {
  active.streams?.finish(true);
  active.streams = null;
}

export const newJobId = (): JobId => makeJobId(Date.now(), randomBytes(16));
