import { randomBytes } from 'node:crypto';
import { nowMs } from '../../platform/machine-loop.ts';
import { Pending } from '../../platform/pending-requests.ts';
import { COMPACTION_MS } from '../../platform/storage/state-journal.ts';
import type { ApiResults } from '../../protocol/control-reports.ts';
import { groupIdOf, isListed, itemIndexOf } from '../../protocol/jobs/groups.ts';
import type { JobRecord } from '../../protocol/jobs/job-record.ts';
import {
  asBackgroundJob,
  type ClientEnvironment,
  type JobSpec,
  runsInBackground,
  type TerminalSize,
} from '../../protocol/jobs/job-spec.ts';
import type { JobMessage, StopSignal } from '../../protocol/jobs/jobs.ts';
import type { OpenEntry } from '../../protocol/jobs/journal-entries.ts';
import { RepeatedNotices, type SentFiles } from '../../sync/index.ts';
import {
  isJobId,
  type JobId,
  makeJobId,
  type MeshId,
  messageOf,
  type NodeId,
  nothingRun,
} from '../../util/index.ts';
import { FollowedContainers } from '../containers/followed-containers.ts';
import { droppedAt } from '../rules/executor/attempt-records.ts';
import { hasChangesToApply } from '../rules/run-object.ts';
import type {
  AttemptPlace,
  OriginEffect,
  OriginInput,
  WatchedJob,
} from '../rules/scheduling/origin-job.ts';
import { Acknowledgements } from './acknowledgements.ts';
import { type ActiveJob, activeJobOf, connectedAttemptOf, type OnEvent } from './active-job.ts';
import {
  announceNotice,
  answerUnfinished,
  lateAnswer,
  notifyFollowers,
  recordOfActive,
} from './client-answers.ts';
import { CopyLeases } from './copy-leases.ts';
import { endJob } from './end-requests.ts';
import { asSubmitted, eventsOfEnded } from './groups.ts';
import { receiveFromExecutor } from './incoming-messages.ts';
import { addJobWithClient, openClientStreams, stopReadingOutput } from './job-clients.ts';
import { acceptBackgroundJob, acceptForegroundJob } from './job-intake.ts';
import { silentTryOf } from './job-tries.ts';
import { judgeExit } from './job-verdict.ts';
import { backgroundEntryOf, openEntryOf, type ParentJob } from './journal/entry-conversion.ts';
import { asReported, LateEnds } from './late-ends.ts';
import { outlastsClient } from './long-waits.ts';
import { carryOutEffect } from './origin-effects.ts';
import { OriginEnds, type SharedStateWithEnds } from './origin-ends.ts';
import { isUnfinished, type SharedState, type OriginServiceOptions } from './shared-state.ts';
import { type ClientStreams, OriginStreams, type OutputBytes } from './origin-streams.ts';
import { sendToExecutor } from './outgoing-messages.ts';
import { resumedRecordOf } from './records/job-records.ts';
import { StepTimes } from './records/job-trace.ts';
import { withoutApplyAdvice } from './records/record-notices.ts';
import { OriginRestore } from './restore-jobs.ts';
import { sendAheadOfSession } from './send-ahead.ts';

const WAITS_MAX = 4096;

export interface SubmittedJob {
  readonly job: JobId;
  readonly result: Promise<ApiResults['submit']>;
}

export class OriginService {
  readonly #jobs = new Map<JobId, ActiveJob>();
  readonly #waits = new Pending<symbol, null, JobId>();

  readonly post: (input: OriginInput) => void;
  readonly followed: FollowedContainers;
  readonly #shared: SharedStateWithEnds;
  readonly #restore: OriginRestore;
  readonly #compaction = setInterval(() => this.compact(), COMPACTION_MS).unref();
  #isDaemonEnding = false;
  #isGoingDownForGood = false;

  constructor(options: OriginServiceOptions) {
    const { post } = options.loop.add<OriginInput, OriginEffect>(
      options.origin,
      { kind: 'timer' },
      (effect) => carryOutEffect(this.#shared, effect),
    );
    this.post = (input) => {
      if (!this.#isDaemonEnding) post(input);
    };

    this.followed = new FollowedContainers({
      ...options,
      isOpen: (job) => this.#jobs.has(job),
      submit: (spec) => this.submit(spec, null, () => undefined).job,
    });
    const shared: SharedState = {
      ...options,
      followed: this.followed,
      jobs: this.#jobs,
      acks: new Acknowledgements(options),
      copyLeases: new CopyLeases(this.send, newJobId),
      toldOfInit: new RepeatedNotices(Infinity),
      post: this.post,
      isDaemonEnding: () => this.#isDaemonEnding,
      answerWaits: (ended) => this.#waits.settleAll(null, (job) => job === ended),
    };
    this.#shared = {
      ...shared,
      ends: new OriginEnds(shared),
      lateEnds: new LateEnds(shared),
    };
    this.#restore = new OriginRestore(this.#shared);
  }

  // The daemon's beginning and end.

  get notices(): readonly string[] {
    return this.#shared.store.notices;
  }

  /**
   * The unfinished jobs, including restored ones that wait for their clients, and "unknown" ones
   * that still run.
   */
  get openJobs(): readonly JobId[] {
    return [
      ...this.#jobs.keys(),
      ...this.#restore.waitingForClient,
      ...this.#shared.origin.resumedJobs,
    ];
  }

  /**
   * Takes over an earlier daemon's jobs. Call it once, after the local executor's restore; links
   * may be up or not.
   */
  restore(): void {
    this.#restore.begin();
    this.followed.start();
  }

  compact(): void {
    this.#shared.store.compact(this.#shared.mesh().id);
  }

  /** Ends every job of this origin for `down`. Nobody cancelled them, so their result is `lost`. */
  cancelAll(jobs = this.openJobs): void {
    this.#isGoingDownForGood = true;
    this.followed.stop();
    for (const job of jobs) endJob(this.#shared, this.#restore, job, { kind: 'shutdown' });
  }

  /** Ends only the jobs that follow containers, for `down --drain`. The containers run on. */
  cancelFollowers(): void {
    this.cancelAll(this.followed.all.flatMap(({ job }) => job ?? []));
  }

  /**
   * Called when the daemon ends, with or without its jobs: from now on nothing is cancelled or
   * written here.
   */
  async release(): Promise<void> {
    this.#isDaemonEnding = true;
    this.followed.stop();
    clearInterval(this.#compaction);
    this.#shared.track.close();
    await this.#shared.store.close();
  }

  // Requests of clients.

  /**
   * Submits a job. A background job is answered once it is on the disk and the first nodes have
   * answered.
   * @param client null for a background job of this daemon's own
   */
  submit(
    requestedSpec: JobSpec,
    client: ClientStreams | null,
    onEvent: OnEvent,
    parent: ParentJob | null = null,
    environment: ClientEnvironment | null = null,
  ): SubmittedJob {
    const { job, spec } = asSubmitted(newJobId(), requestedSpec);
    const isBackground = runsInBackground(spec);
    if (isBackground && spec.stdin)
      throw nothingRun('bad_argument', 'a job in the background has no stdin');

    const entry = {
      ...openEntryOf(job, spec, parent, Date.now()),
      mesh: this.#shared.mesh().id,
      // A foreground job's client resends the environment after a restart, so its secrets need not
      // go to the disk.
      ...(isBackground && environment !== null && { environment }),
    };
    const active = activeJobOf(entry, environment, new StepTimes(nowMs()));
    const result = addJobWithClient(this.#shared, active, onEvent);
    if (client !== null) openClientStreams(this.#shared, active, client);

    if (isBackground) {
      stopReadingOutput(active);
      void acceptBackgroundJob(this.#shared, active, result);
    } else {
      acceptForegroundJob(this.#shared, active);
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
      // The job has ended or gone to the background, so the client's streams end at once.
      new OriginStreams(client).finish();
      for (const event of eventsOfEnded(job, this.#shared.store.finished)) onEvent(event);
      return { job, result: Promise.resolve(lateAnswer(job, this.record(job), received)) };
    }

    const active = activeJobOf(entry, environment);
    const result = addJobWithClient(this.#shared, active, onEvent);
    const isAttemptUnderWay = entry.place !== null;
    openClientStreams(this.#shared, active, client, {
      received,
      fromEarlierAttempts: { stdout: entry.stdout_before, stderr: entry.stderr_before },
      stdinBytes: isAttemptUnderWay ? entry.stdin_bytes : null,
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
    if (runsInBackground(active.spec)) return true;

    await this.#shared.store.noteDurably(backgroundEntryOf(job, active.environment));
    if (!isUnfinished(this.#shared, active)) return false;

    active.spec = asBackgroundJob(active.spec);
    const connected = connectedAttemptOf(active);
    if (connected !== null)
      this.send(connected.node, { t: 'job.detach', job, attempt: connected.attempt });

    stopReadingOutput(active);
    answerUnfinished(this.#shared, active);
    return true;
  }

  /**
   * Ends a foreground job whose client is gone. A shell that has been sent goes to the background
   * instead.
   */
  clientGone(job: JobId): void {
    if (!this.#isRunningShell(job)) {
      this.cancel(job);
      return;
    }

    this.detach(job).catch((error: unknown) => {
      this.#shared.log.warn('a shell cannot be kept, and is ended', {
        job,
        error: messageOf(error),
      });
      this.cancel(job);
    });
  }

  #isRunningShell(job: JobId): boolean {
    const active = this.#jobs.get(job);
    if (active === undefined || active.endRequest !== null) return false;
    return (
      outlastsClient(active.spec) && this.#shared.origin.statusOf(job, nowMs())?.isSent === true
    );
  }

  /**
   * Keeps the new size of the submitter's terminal, and passes it on.
   * @returns false if no attempt could be told
   */
  resize(job: JobId, size: TerminalSize): boolean {
    const active = this.#jobs.get(job);
    if (active === undefined || active.spec.terminal === null) return false;
    active.spec = { ...active.spec, terminal: size };

    const connected = connectedAttemptOf(active);
    if (connected === null) return false;
    const link = this.#shared.jobLinks.executor(connected.node);
    return link?.send({ t: 'job.resize', job, attempt: connected.attempt, size }) ?? false;
  }

  /**
   * Cancels the job. The id of a group's running last item cancels that group.
   * @returns false if it is unknown or has finished
   */
  cancel(job: JobId): boolean {
    this.followed.noteCancelled(job);
    if (this.#shared.lateEnds.giveUpChanges(job)) return true;

    const group = this.#runningGroupWithLastItem(job);
    return endJob(this.#shared, this.#restore, group?.job ?? job, { kind: 'cancelled' });
  }

  #runningGroupWithLastItem(item: JobId): ActiveJob | undefined {
    const group = this.#jobs.get(groupIdOf(item));
    return group?.runningLastItem === itemIndexOf(item) ? group : undefined;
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

  /** Sends a new session's work tree to the node that its commands are likely to get. */
  sendAhead(template: Omit<JobSpec, 'command'>, environment: ClientEnvironment | null): void {
    void sendAheadOfSession(this.#shared, newJobId(), template, environment);
  }

  // Records of jobs, including ended ones that are still kept.

  record(job: JobId): JobRecord | null {
    const active = this.#jobs.get(job);
    if (active !== undefined) return recordOfActive(this.#shared, active);

    const finished = this.#shared.store.finished.get(job);
    if (finished !== undefined) return this.#asOfNow(finished, this.#shared.origin.resumedJobs);

    const group = this.#runningGroupWithLastItem(job);
    if (group !== undefined) return { ...recordOfActive(this.#shared, group), job };

    return this.#restore.record(job);
  }

  /**
   * Newest first.
   * @param isWanted by default, groups that have ended are left out
   */
  records(isWanted: (record: JobRecord) => boolean = isListed): readonly JobRecord[] {
    const atMs = nowMs();
    const resumed = this.#shared.origin.resumedJobs;
    const active = [...this.#jobs.values()].map((activeJob) =>
      recordOfActive(this.#shared, activeJob, atMs),
    );
    const waiting = this.#restore.waitingForClient.flatMap(
      (job) => this.#restore.record(job) ?? [],
    );
    const finished = [...this.#shared.store.finished.values()].map((record) =>
      this.#asOfNow(record, resumed),
    );

    return [...active, ...waiting, ...finished]
      .filter(isWanted)
      .sort((a, b) => (a.job < b.job ? 1 : -1));
  }

  /**
   * Shows a closed job as unfinished, as long as its executor says that it runs, or its changes are
   * on their way.
   */
  #asOfNow(record: JobRecord, resumed: readonly JobId[]): JobRecord {
    if (record.reason === 'unknown' && resumed.includes(record.job))
      return resumedRecordOf(record, Date.now());
    return this.#shared.lateEnds.returningRecord(record) ?? record;
  }

  /** The jobs whose ids begin like this. A group that has ended is found only by its whole id. */
  find(prefix: string): readonly JobRecord[] {
    if (isJobId(prefix)) {
      const record = this.record(prefix);
      return record === null ? [] : [record];
    }

    const { finished, open } = this.#shared.store;
    const ids = [...open.keys(), ...finished.keys()].filter((job) => job.startsWith(prefix));
    return ids.flatMap((job) => this.record(job) ?? []).filter(isListed);
  }

  /** When the record of a job with this id prefix was deleted (wall clock), if that is known. */
  droppedAt(prefix: string, onlyInMesh: MeshId | null = null): number | null {
    return droppedAt(this.#shared.store.dropped, prefix, onlyInMesh);
  }

  /**
   * Resolves with the job's record once it has finished, and after `waitMs` at the latest. It does
   * so at once, maybe with an unfinished job, if too many callers wait.
   */
  async wait(job: JobId, waitMs: number, signal?: AbortSignal): Promise<JobRecord | null> {
    const isUnderWay = (this.record(job)?.state ?? 'finished') !== 'finished';
    if (isUnderWay && waitMs > 0 && this.#waits.size < WAITS_MAX)
      await this.#waits.wait(Symbol(), job, { waitMs, signal, giveUp: () => null });
    return this.record(job);
  }

  /**
   * Removes the advice to run `meshwork apply` from the job's record, since all held changes were
   * applied.
   */
  noteApplied(job: JobId): void {
    const { store } = this.#shared;
    const record = store.finished.get(job);
    if (record !== undefined) store.replaceRecord(asReported(withoutApplyAdvice(record)));
  }

  /** Notes that nothing of these jobs or groups waits on the shelf any more. */
  noteAllApplied(jobs: ReadonlySet<string>): void {
    const { store } = this.#shared;
    for (const record of [...store.finished.values()].filter(hasChangesToApply))
      if (jobs.has(record.group ?? record.job))
        store.replaceRecord({ ...record, all_applied: true });
  }

  /** How an unfinished job was submitted; undefined if the job is unknown or has finished. */
  submissionOf(job: JobId): Pick<OpenEntry, 'nesting' | 'spec'> | undefined {
    return this.#shared.store.open.get(job);
  }

  parentOf(job: JobId): JobId | null {
    return this.#shared.store.parents.get(job) ?? null;
  }

  /** Whether an id, or the beginning of one, means a job that `parent` itself has submitted. */
  isChildOf(idOrPrefix: string, parent: string): boolean {
    const prefix = idOrPrefix.toUpperCase();
    return this.#shared.store.parents
      .entries()
      .some(([job, parentOfJob]) => parentOfJob === parent && job.startsWith(prefix));
  }

  // Questions of the scheduler.

  /** False if the job's variables or part of its stdin are gone. */
  canRerun(job: JobId): boolean {
    if (this.#shared.store.hasLostVariables(job)) return false;
    return this.#jobs.get(job)?.streams?.canRestart ?? true;
  }

  /** True from `down` or `down --drain` on. A restart leaves the jobs to the next daemon. */
  get isGoingDownForGood(): boolean {
    return this.#isGoingDownForGood;
  }

  endsWithClient(job: JobId): boolean {
    const active = this.#jobs.get(job);
    return active !== undefined && !runsInBackground(active.spec);
  }

  /** How long the job's executor waits if the link is lost; undefined if for its usual time. */
  longWaitMs(job: JobId): number | undefined {
    return this.#jobs.get(job)?.attempt?.longWaitMs;
  }

  mayRunHereIfSilent(job: JobId, place: AttemptPlace, tookMs: number): boolean {
    const active = this.#jobs.get(job);
    if (active === undefined) return false;
    const lost = silentTryOf(this.#shared, active, place, tookMs);
    return lost !== null && judgeExit(this.#shared, active, lost).follows === 'again here';
  }

  /** The jobs whose changes are being brought back, with the nodes that they come from. */
  get returningJobs(): WatchedJob[] {
    return [...this.#jobs.values()].flatMap(({ job, stage }) => {
      if (stage.at !== 'returning' || stage.isGivenUp === true) return [];
      const { executed_on_id: node, executed_on: name } = stage.shownRecord;
      return node === null || name === null ? [] : [{ job, node, name }];
    });
  }

  // News and questions of sync.

  /** Whether the job is unfinished, or has ended as "unknown" and may still bring changes. */
  isOpen(job: JobId): boolean {
    // Most open jobs are active, and need no list to be built.
    return this.#jobs.has(job) || this.#shared.lateEnds.isOpen(job) || this.openJobs.includes(job);
  }

  /** Whether the job has its slot, and waits only for its files or for its start. */
  isAboutToStart(job: JobId): boolean {
    const state = this.#shared.origin.statusOf(job, nowMs())?.state;
    return state === 'syncing' || state === 'starting';
  }

  /**
   * Sets the notices about the files that were sent for an attempt, and notes how many these were.
   * @param onPackages those of the notices which say that the packages there differ
   */
  noteSync(
    job: JobId,
    notices: readonly string[],
    sent: SentFiles,
    onPackages: readonly string[] = [],
    isLinkPending = false,
  ): void {
    const active = this.#jobs.get(job);
    if (active?.stage.at !== 'scheduled') return;
    active.stage.tree = { notices, onPackages, isLinkPending };
    active.stepTimes?.addSent(sent);
  }

  /** Like `showNotice`, but only once for each text, and the job's result has the notice, too. */
  announce(job: JobId, notice: string, when?: 'if placed again'): void {
    const active = this.#jobs.get(job);
    if (active === undefined) return;
    if (when === undefined) announceNotice(this.#shared, active, notice);
    else active.noticeIfPlacedAgain = notice;
  }

  /**
   * Tells all who follow the job at once, see `notifyFollowers`. Does nothing if the job has
   * finished.
   */
  showNotice(job: JobId, notice: string): void {
    const active = this.#jobs.get(job);
    if (active !== undefined) notifyFollowers(this.#shared, active, notice);
  }

  // Questions of this node's executor.

  /** The submitter's environment. It has PWD only if that names the job's directory. */
  environmentOf(job: JobId): ClientEnvironment | null {
    const active = this.#jobs.get(job);
    if (active === undefined || active.environment === null) return null;

    const isPwdRight = active.shownCwd !== null;
    if (isPwdRight) return active.environment;
    const { PWD: _elsewhere, ...withoutPwd } = active.environment;
    return withoutPwd;
  }

  /** Whether processes that the job's command leaves running on this machine may go on. */
  keepsLeftovers(job: JobId): boolean {
    return this.#jobs.get(job)?.spec.keeps_leftovers === true;
  }

  // Links to other nodes.

  receive(from: NodeId, message: JobMessage): void {
    receiveFromExecutor(this.#shared, from, message);
  }

  /**
   * Sends a message as the scheduler does. `explain` uses it, so that a dry run asks what a real
   * job would ask.
   */
  readonly send = (to: NodeId, message: JobMessage): boolean =>
    sendToExecutor(this.#shared, to, message);

  /**
   * Tells the scheduler, and repeats acknowledgements that may have been lost with the earlier
   * link.
   */
  linkUp(node: NodeId): void {
    this.#shared.acks.repeatTo(node);
    this.post({ kind: 'link_up', node });
    this.followed.linkUp(node);
    this.#shared.lateEnds.onLinkUp(node);
  }

  linkDown(node: NodeId): void {
    this.post({ kind: 'link_down', node });
    this.#shared.lateEnds.onLinkDown(node);

    // The changes of jobs that the node has ended on going down are not waited for: it won't be
    // back soon, and the changes of an interrupted job are held anyway.
    for (const { job, stage } of this.#jobs.values()) {
      if (stage.at !== 'returning' || stage.shownRecord.executed_on_id !== node) continue;
      if (stage.isNodeDown) this.#shared.projects.returns.giveUp(job);
    }
  }

  nodesChanged(): void {
    this.post({ kind: 'nodes_changed' });
  }
}

export const newJobId = (): JobId => makeJobId(Date.now(), randomBytes(16));
