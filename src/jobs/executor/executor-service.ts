// Joins the pure `Executor` with the rest of the daemon: it feeds the machine with messages, passes
// each effect to the part that carries it out, and answers questions about the jobs that run here.
// An attempt begins in `attempt-starter.ts`, and ends in `running-attempts.ts`.
import { reportOfLogin } from '../../commands/index.ts';
import { AuditedRefusals } from '../../mesh/index.ts';
import { nowMs } from '../../platform/machine-loop.ts';
import { waitUntil } from '../../platform/pause.ts';
import { COMPACTION_MS } from '../../platform/storage/state-journal.ts';
import { blockedPaths, blockedText } from '../../platform/files/user-files.ts';
import type { JobTree } from '../../processes/index.ts';
import type { JobRecord } from '../../protocol/jobs/job-record.ts';
import type { JobMessage, JobReserve } from '../../protocol/jobs/jobs.ts';
import { reasonsText } from '../../protocol/jobs/refusal-reasons.ts';
import {
  attemptKey,
  type AttemptKey,
  cliCommand,
  type JobId,
  type MeshId,
  type NodeId,
  unreachable,
} from '../../util/index.ts';
import type { AttemptFacts } from '../rules/executor/attempt-records.ts';
import type { ExecutorEffect, ExecutorInput } from '../rules/executor/executor-state.ts';
import { AttemptRetention } from './attempt-retention.ts';
import { AttemptStarter } from './attempt-starter.ts';
import { refusalEntry } from './audit-entries.ts';
import { CallerContexts } from './caller-contexts.ts';
import { CommandDeadlines } from './command-deadlines.ts';
import type { ExecutorServiceOptions } from './executor-options.ts';
import { recordsOfAttempts } from './executor-records.ts';
import { ExecutorStreams } from './executor-streams.ts';
import { GroupItems } from './group-items.ts';
import { MemoryWatch } from './memory-watch.ts';
import { restoreAttempts } from './restore-attempts.ts';
import { RunnerHeartbeat } from './runner-heartbeat.ts';
import { RunningAttempts } from './running-attempts.ts';
import { checkSlotRequest } from './slot-checks.ts';

/** How often records of old attempts are deleted. That is also done whenever an attempt ends. */
const RETENTION_MS = 600_000;
const RUNNER_RENEWAL_MS = 5000;
/** How long the jobs of an origin that leaves may take to end. */
const FORGET_MS_MAX = 15_000;
const ENDS_CHECK_MS = 50;
const ANY_JOB = '';

/** An origin may send these before the job's tree is ready. They then wait for it. */
const needsTree = (message: JobMessage) =>
  message.t === 'job.start' || message.t === 'job.detach' || message.t === 'job.resize';

const runnerSilentNotice = (): string =>
  `the process that runs commands here does not answer: it is stopped, or waits for a disk. Commands wait, or go to other nodes; \`${cliCommand('restart')}\` makes it go on, or ends it`;

export class ExecutorService {
  readonly memory: MemoryWatch;
  readonly items: GroupItems;
  readonly post: (input: ExecutorInput) => void;
  readonly #options: ExecutorServiceOptions;
  readonly #contexts: CallerContexts;
  readonly #refusals: AuditedRefusals;
  readonly #streams: ExecutorStreams;
  readonly #heartbeat: RunnerHeartbeat;
  readonly #deadlines: CommandDeadlines;
  readonly #retention: AttemptRetention;
  readonly #running: RunningAttempts;
  readonly #starter: AttemptStarter;
  readonly #retentionTimer = setInterval(() => this.#retention.dropExpired(), RETENTION_MS).unref();
  readonly #compactionTimer = setInterval(() => this.compact(), COMPACTION_MS).unref();
  readonly #renewalTimer = setInterval(() => void this.#renewRunner(), RUNNER_RENEWAL_MS).unref();

  constructor(options: ExecutorServiceOptions) {
    this.#options = options;
    this.memory = new MemoryWatch(options.log);
    this.items = new GroupItems(options.attempts.records);
    this.#contexts = new CallerContexts(options);
    this.#refusals = new AuditedRefusals(options.audit, nowMs);

    const carryOut = (effect: ExecutorEffect): void => this.#carryOut(effect);
    const { post } = options.loop.add<ExecutorInput, ExecutorEffect>(
      options.executor,
      { kind: 'timer' },
      carryOut,
    );
    this.post = post;

    this.#streams = new ExecutorStreams(options, post);
    this.#heartbeat = new RunnerHeartbeat(options.runner, (answers) => this.#onHeartbeat(answers));
    this.#deadlines = new CommandDeadlines(options);
    this.#retention = new AttemptRetention(options, post);
    const parts = { post, items: this.items, contexts: this.#contexts, streams: this.#streams };
    this.#running = new RunningAttempts(options, {
      ...parts,
      memory: this.memory,
      deadlines: this.#deadlines,
      retention: this.#retention,
    });
    this.#starter = new AttemptStarter(options, {
      ...parts,
      carryOut,
      heartbeat: this.#heartbeat,
      refusals: this.#refusals,
      running: this.#running,
    });
  }

  isRunning(job: string): boolean {
    return this.runningJobs.some((running) => running === job);
  }

  get runningJobs(): readonly JobId[] {
    return this.#running.jobs;
  }

  get processTrees(): (JobTree & { readonly from: NodeId })[] {
    return this.#options.attempts.records.running.flatMap((attempt) => {
      const tree = this.memory.treeOf(attempt);
      return tree === undefined ? [] : [{ ...tree, from: attempt.from }];
    });
  }

  /** What keeps this node from running jobs as it should, for `status`; null if nothing does. */
  get notice(): string | null {
    if (!this.#heartbeat.isResponsive) return runnerSilentNotice();

    const aboutJournal = this.#options.attempts.notice;
    if (aboutJournal !== null) return aboutJournal;

    const [blocked] = blockedPaths();
    return blocked === undefined ? null : `this node ${blockedText(blocked)}`;
  }

  /**
   * The jobs whose ids begin with `prefix`. Each record is built from the job's newest attempt
   * here.
   */
  records(prefix: string, endedSinceMs = 0): readonly JobRecord[] {
    const isListed = ({ job, end }: AttemptFacts): boolean => {
      if (end === null) return true;
      // The origin lists the items of an ended group, so the group is found only by its full id.
      const isGroup = end.result.items !== undefined;
      return end.atMs >= endedSinceMs && (!isGroup || job === prefix);
    };

    const found = [...this.#options.attempts.records.find(prefix), ...this.items.factsOf(prefix)];
    return recordsOfAttempts(found.filter(isListed), this.#options);
  }

  /**
   * The only node that may read the output of a `--no-record` attempt: its origin. Null if every
   * member may.
   */
  soleReaderOf(key: AttemptKey): NodeId | null {
    const facts = this.#options.attempts.records.get(key);
    return facts?.unrecorded === true ? facts.from : null;
  }

  /** When the record of a job with this id prefix was deleted; null if that is not known. */
  droppedAt(prefix: string, onlyInMesh: MeshId | null = null): number | null {
    return this.#options.attempts.records.droppedAt(prefix, onlyInMesh);
  }

  /**
   * Ends the job's processes, whoever its origin is.
   * @returns false if no attempt of it runs here
   */
  cancel(job: JobId): boolean {
    if (!this.isRunning(job)) return false;
    this.post({ kind: 'cancel', job });
    return true;
  }

  /** Ends the jobs that only stand by. Their origins submit them again. */
  cancelStandbys(): void {
    for (const { job, grant } of this.#options.attempts.records.running)
      if (grant.standby) this.post({ kind: 'cancel', job });
  }

  cancelNonMembers(isMember: (node: NodeId) => boolean): void {
    for (const { job, from } of this.#options.attempts.records.running) {
      if (isMember(from)) continue;
      this.#options.log.warn('a job of a node that is no member any more is ended', {
        job,
        origin: from,
      });
      this.post({ kind: 'cancel', job });
    }
  }

  async forget(origin: NodeId): Promise<void> {
    const { records } = this.#options.attempts;
    const isOfOrigin = ({ from }: AttemptFacts): boolean => from === origin;

    for (const { job } of records.running.filter(isOfOrigin)) this.post({ kind: 'cancel', job });
    await waitUntil(() => !records.running.some(isOfOrigin), ENDS_CHECK_MS, FORGET_MS_MAX);

    const ended = records
      .find(ANY_JOB)
      .filter((attempt) => isOfOrigin(attempt) && attempt.end !== null);
    for (const attempt of ended) this.#retention.drop(attempt);
  }

  receive(from: NodeId, received: JobMessage): void {
    const { launcher, workspaces } = this.#options;
    const message = received.t === 'job.reserve' ? launcher.adaptReserve(received) : received;
    const post = (): void => this.post({ kind: 'message', from, message });

    const waitsForTree = needsTree(message) && workspaces.tryDefer(from, message, post);
    if (!waitsForTree) post();
  }

  linkDown(peer: NodeId, heardAtMs?: number): void {
    this.#streams.forgetLostLinks();
    this.post({ kind: 'link_down', peer, heardAtMs });
  }

  /**
   * Waits until nothing runs and all reachable origins have fetched their changes and acknowledged
   * their results.
   */
  async whenEndsAcked(waitMsMax: number): Promise<void> {
    const { attempts, jobLinks } = this.#options;
    const isOpen = ({ from, end }: AttemptFacts): boolean =>
      end === null || (!end.acked && jobLinks.origin(from) !== null);
    await waitUntil(() => !attempts.records.find(ANY_JOB).some(isOpen), ENDS_CHECK_MS, waitMsMax);
  }

  /**
   * Called when the runner has died. Does nothing while changes of its attempts are still being
   * collected.
   */
  runnerLost(message: string): void {
    if (this.#running.isIdle) this.post({ kind: 'runner_lost', message });
  }

  /**
   * Takes over what an earlier daemon left. Call this once, with the first runner, before any
   * request is served.
   */
  async restore(): Promise<void> {
    const { attempts, workspaces, runner, log } = this.#options;
    await restoreAttempts({
      attempts,
      workspaces,
      runner,
      log,
      post: this.post,
      follow: (attempt) => this.#running.adopt(attempt),
    });
    this.#retention.dropExpired();
    await this.#renewRunner();
  }

  compact(): void {
    this.#options.attempts.compact(this.#options.mesh().id);
  }

  async close(): Promise<void> {
    clearInterval(this.#retentionTimer);
    clearInterval(this.#compactionTimer);
    clearInterval(this.#renewalTimer);
    this.#heartbeat.stop();
    this.#starter.stop();
    await this.#options.attempts.close();
  }

  async #renewRunner(): Promise<void> {
    const { executor, runnerHost, attempts } = this.#options;
    const jobs = (): Set<JobId> => new Set(attempts.records.find(ANY_JOB).map(({ job }) => job));
    if (executor.isIdle) runnerHost.replaceIfOutdated(jobs);
    else if (!executor.isAtWork && runnerHost.isDueForReplacement) this.cancelStandbys();
    await runnerHost.settledRunner();
  }

  #onHeartbeat(runnerAnswers: boolean): void {
    this.post({ kind: 'runner_answers', answers: runnerAnswers });
    if (runnerAnswers) return;

    this.#deadlines.killOverdue((missed) => {
      // A runner that has come back meanwhile reports the end itself.
      if (!this.#heartbeat.isResponsive) this.#running.endWithoutRunner(missed);
    });
  }

  #carryOut(effect: ExecutorEffect): void {
    if (this.#starter.tryPostpone(effect)) return;

    switch (effect.kind) {
      case 'check':
        void this.#check(effect.from, effect.reserve);
        return;
      case 'send':
        return this.#send(effect.to, effect.message);
      case 'run':
        return this.#starter.start(effect);
      case 'attach':
        return this.#streams.attach(effect);
      case 'detach':
        return this.#moveToBackground(attemptKey(effect));
      case 'resize':
        this.#options.runner()?.resize(attemptKey(effect), effect.size);
        return;
      case 'lease_ended':
        return this.#options.workspaces.leaseEnded(effect);
      case 'acked':
        this.#options.attempts.record({ e: 'acked', ...attemptKey(effect) });
        return;
      case 'kill':
        this.#running.onCancelled(effect, effect.awayMs);
        this.#options.runner()?.cancel(effect.job, effect.attempt, effect.signal);
        return;
      default:
        unreachable(effect);
    }
  }

  #moveToBackground(key: AttemptKey): void {
    this.#options.attempts.record({ e: 'detached', ...key });
    this.#options.runner()?.detach(key);
    this.#streams.close(key);
  }

  #send(to: NodeId, message: JobMessage): void {
    const link = this.#options.jobLinks.origin(to);
    if (message.t === 'job.ended') this.#streams.sendEnded(link, message);
    else if (message.t === 'job.reserved')
      link?.send({ ...message, ...reportOfLogin(this.#options.login) });
    else link?.send(message);
  }

  async #check(from: NodeId, reserve: JobReserve): Promise<void> {
    const checkResult = await checkSlotRequest(this.#options, this.#contexts, from, reserve);
    await this.#renewRunner();

    if (!checkResult.ok && !reserve.dry_run)
      this.#refusals.append(from, refusalEntry(from, reserve, reasonsText(checkResult.reasons)));
    this.post({ kind: 'checked', ...attemptKey(reserve), from, checkResult });
  }
}
