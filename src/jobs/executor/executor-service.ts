// The executor's I/O. The pure `Executor` decides; this class checks requests, hands attempts to
// the runner, connects their streams, and writes the journal and the audit log.
import type { Applied } from '../../commands/index.ts';
import { whyNoInput } from '../../commands/rules/exec-policy.ts';
import { AuditedRefusals } from '../../mesh/index.ts';
import { nowMs } from '../../platform/machine-loop.ts';
import { pause } from '../../platform/pause.ts';
import { COMPACTION_MS } from '../../platform/storage/state-journal.ts';
import { blockedPaths, blockedText } from '../../platform/user-files.ts';
import {
  type JobTree,
  killTrees,
  leftoverGroups,
  type RunHandlers,
  type Runner,
} from '../../processes/index.ts';
import { type JobRecord, SHOWN_COMMAND_CHARS_MAX } from '../../protocol/job-record.ts';
import { type AttemptSpec, runsInBackground } from '../../protocol/job-spec.ts';
import {
  emptyResult,
  type JobMessage,
  type JobMessageOf,
  type Reason,
  type RunResult,
} from '../../protocol/jobs.ts';
import type { AttemptEntry } from '../../protocol/journal-entries.ts';
import type { AttemptTrees } from '../../sync/index.ts';
import {
  attemptKey,
  type AttemptKey,
  attemptName,
  cliCommand,
  err,
  type JobId,
  type MeshId,
  MS_PER_SECOND,
  type NodeId,
  ok,
  type Result,
  unreachable,
} from '../../util/index.ts';
import { RUNNER_SILENT } from '../rules/executor/admission.ts';
import { type AttemptFacts, endedEntry, startedEntry } from '../rules/executor/attempt-records.ts';
import type {
  AttemptResult,
  ExecutorEffect,
  ExecutorInput,
} from '../rules/executor/executor-state.ts';
import { SHELL_COMMAND } from '../rules/run-object.ts';
import { auditedCommand, type AuditedJob } from './audited-command.ts';
import { CallerContexts, NOTHING_APPLIED } from './caller-contexts.ts';
import type { ExecutorJobs, ExecutorServiceOptions } from './executor-options.ts';
import {
  ExecutorStreams,
  type JobLink,
  STREAMS_IN_USE,
  streamsAreFree,
} from './executor-streams.ts';
import { type EndedBy, GroupItems, OUTCOME_CHARS_MAX } from './group-items.ts';
import { recordsOfAttempts, shownCommand } from './job-end.ts';
import { MemoryWatch } from './memory-watch.ts';
import { restoreAttempts } from './restore-attempts.ts';
import { environmentOf, type RunEffect, runRequestOf } from './run-request.ts';
import { RunnerHeartbeat } from './runner-heartbeat.ts';

/** How often records of old attempts are deleted. That is also done whenever an attempt ends. */
const RETENTION_MS = 600_000;
/** How long the jobs of an origin that leaves may take to end, and how often that is checked. */
const FORGET_MS_MAX = 15_000;
const FORGET_CHECK_MS = 50;
const runnerSilentNotice = (): string =>
  `the process that runs commands here does not answer: it is stopped, or waits for a disk. Commands wait, or go to other nodes; \`${cliCommand('restart')}\` makes it go on, or ends it`;

interface Deadline extends AttemptKey {
  readonly kind: 'timeout' | 'cancelled';
  readonly atMs: number;
  readonly awayMs?: number | undefined;
}

export class ExecutorService implements ExecutorJobs {
  readonly memory: MemoryWatch;
  readonly items: GroupItems;
  readonly #options: ExecutorServiceOptions;
  /**
   * Keyed by attempt, since a dishonest origin could make two attempts of one job run here at once.
   */
  readonly #running = new Map<string, JobId>();
  readonly #streams: ExecutorStreams;
  readonly #heartbeat: RunnerHeartbeat;
  readonly #contexts: CallerContexts;
  /**
   * Attempts that wait for the runner to answer, each with the effects that are postponed until
   * then.
   */
  readonly #postponed = new Map<string, ExecutorEffect[]>();
  readonly #deadlines = new Map<string, Deadline>();
  /**
   * Attempts that this daemon killed because the runner was silent. The runner will report their
   * ends later.
   */
  readonly #killedDirectly = new Set<string>();
  readonly #refusals: AuditedRefusals;
  #idle: (() => void)[] = [];
  readonly post: (input: ExecutorInput) => void;
  readonly #retention = setInterval(() => this.#dropExpired(), RETENTION_MS).unref();
  readonly #compaction = setInterval(() => this.compact(), COMPACTION_MS).unref();

  constructor(options: ExecutorServiceOptions) {
    this.#options = options;
    this.memory = new MemoryWatch(options.log);
    this.items = new GroupItems(options.attempts.records);
    this.#contexts = new CallerContexts(options);
    this.#refusals = new AuditedRefusals(options.audit, nowMs);
    const { post } = options.loop.add<ExecutorInput, ExecutorEffect>(
      options.executor,
      { kind: 'timer' },
      (effect) => this.#carryOut(effect),
    );
    this.post = post;
    this.#streams = new ExecutorStreams(options, post);
    this.#heartbeat = new RunnerHeartbeat(options.runner, (answers) => {
      this.post({ kind: 'runner_answers', answers });
      if (!answers) this.#endOverdue();
    });
  }

  isRunning(job: string): boolean {
    return this.runningJobs.some((running) => running === job);
  }

  get runningJobs(): readonly JobId[] {
    return [...this.#running.values()];
  }

  /** The process trees of the running attempts, each with the attempt's origin. */
  get processTrees(): (JobTree & { readonly from: NodeId })[] {
    return this.#options.attempts.records.running.flatMap((attempt) => {
      const tree = this.memory.treeOf(attempt);
      return tree === undefined ? [] : [{ ...tree, from: attempt.from }];
    });
  }

  /**
   * False with a launcher: the local processes are then the launcher's, and say nothing about the
   * command.
   */
  get #startsChildren(): boolean {
    return this.#options.launcher.elsewhere === null;
  }

  get notice(): string | null {
    const [blocked] = blockedPaths();
    if (!this.#heartbeat.isResponsive) return runnerSilentNotice();
    return (
      this.#options.attempts.notice ??
      (blocked === undefined ? null : `this node ${blockedText(blocked)}`)
    );
  }

  records(prefix: string, endedSinceMs = 0): readonly JobRecord[] {
    const found = [...this.#options.attempts.records.find(prefix), ...this.items.factsOf(prefix)];
    // An ended group is left out unless it is asked for by its full id, since its origin lists its
    // items.
    const isListed = ({ job, end }: AttemptFacts): boolean =>
      end === null ||
      (end.atMs >= endedSinceMs && (end.result.items === undefined || job === prefix));
    return recordsOfAttempts(found.filter(isListed), this.#options);
  }

  soleReaderOf(key: AttemptKey): NodeId | null {
    const facts = this.#options.attempts.records.get(key);
    return facts?.unrecorded === true ? facts.from : null;
  }

  droppedAt(prefix: string, onlyInMesh: MeshId | null = null): number | null {
    return this.#options.attempts.records.droppedAt(prefix, onlyInMesh);
  }

  cancel(job: JobId): boolean {
    if (!this.isRunning(job)) return false;
    this.post({ kind: 'cancel', job });
    return true;
  }

  /** Ends the commands, including background ones, of nodes that are no longer members. */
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

  /**
   * Cancels an origin's jobs, waits up to FORGET_MS_MAX for them, and deletes the records and logs
   * of ended ones.
   */
  async forget(origin: NodeId): Promise<void> {
    const { records } = this.#options.attempts;
    for (const { job, from } of records.running)
      if (from === origin) this.post({ kind: 'cancel', job });
    const untilMs = nowMs() + FORGET_MS_MAX;
    while (records.running.some(({ from }) => from === origin) && nowMs() < untilMs)
      await pause(FORGET_CHECK_MS);
    for (const attempt of records.find(''))
      if (attempt.from === origin && attempt.end !== null) this.#drop(attempt);
  }

  receive(from: NodeId, message: JobMessage): void {
    const asked =
      message.t === 'job.reserve' ? this.#options.launcher.adaptReserve(message) : message;
    const post = (): void => this.post({ kind: 'message', from, message: asked });
    // An origin may send these before the job's tree is ready. They then wait for it.
    const needsTree =
      message.t === 'job.start' || message.t === 'job.detach' || message.t === 'job.resize';
    if (!needsTree || this.#options.workspaces?.tryDefer(from, message, post) !== true) post();
  }

  linkDown(peer: NodeId, heardAtMs?: number): void {
    this.#streams.sweep();
    this.post({ kind: 'link_down', peer, heardAtMs });
  }

  whenIdle(): Promise<void> {
    if (this.#running.size === 0) return Promise.resolve();
    return new Promise((resolve) => this.#idle.push(resolve));
  }

  /**
   * Waits until nothing runs and all reachable origins have fetched their changes and acknowledged
   * their results.
   */
  async whenEndsAcked(waitMsMax: number): Promise<void> {
    const { attempts, jobLinks } = this.#options;
    const isOpen = ({ from, end }: AttemptFacts): boolean =>
      end === null || (!end.acked && jobLinks.origin(from) !== null);
    const untilMs = nowMs() + waitMsMax;
    while (attempts.records.find('').some(isOpen) && nowMs() < untilMs)
      await pause(FORGET_CHECK_MS);
  }

  /**
   * Called when the runner has died. Does nothing while changes of its attempts are still being
   * collected.
   */
  runnerLost(message: string): void {
    if (this.#running.size === 0) this.post({ kind: 'runner_lost', message });
  }

  /**
   * Takes over what an earlier daemon left. Call this once, with the first runner, before any
   * request is served.
   */
  async restore(): Promise<void> {
    const { attempts, workspaces, runner, log } = this.#options;
    const follow = (attempt: EndedBy): Omit<RunHandlers, 'onStarted'> => {
      this.#running.set(attemptName(attempt), attempt.job);
      if (this.#startsChildren) this.memory.started(attemptKey(attempt), null);
      return this.#handlersOf(attempt);
    };

    await restoreAttempts({ attempts, workspaces, runner, log, post: this.post, follow });
    this.#dropExpired();
  }

  compact(): void {
    this.#options.attempts.compact(this.#options.mesh().id);
  }

  async close(): Promise<void> {
    clearInterval(this.#retention);
    clearInterval(this.#compaction);
    this.#heartbeat.stop();
    await this.#options.attempts.close();
  }

  /**
   * Carries out an effect. If its attempt waits for the runner to answer, the effect waits too, in
   * `#postponed`.
   */
  #carryOut(effect: ExecutorEffect): void {
    const key = attemptOfEffect(effect);
    const postponed = key === null ? undefined : this.#postponed.get(attemptName(key));
    if (postponed !== undefined) {
      postponed.push(effect);
      return;
    }
    switch (effect.kind) {
      case 'check':
        void this.#check(effect.from, effect.reserve);
        return;
      case 'send':
        return this.#send(effect.to, effect.message);
      case 'run':
        return this.#runWhenReady(effect);
      case 'attach':
        return this.#streams.attach(effect);
      case 'detach':
        return this.#moveToBackground(attemptKey(effect));
      case 'resize':
        this.#options.runner()?.resize(attemptKey(effect), effect.size);
        return;
      case 'lease_ended':
        return this.#options.workspaces?.leaseEnded(effect);
      case 'acked':
        this.#record({ e: 'acked', ...attemptKey(effect) });
        return;
      case 'kill':
        this.#deadlines.set(attemptName(effect), { ...effect, kind: 'cancelled', atMs: nowMs() });
        this.#options.runner()?.cancel(effect.job, effect.attempt, effect.signal);
        return;
      default:
        unreachable(effect);
    }
  }

  #moveToBackground(key: AttemptKey): void {
    this.#record({ e: 'detached', ...key });
    this.#options.runner()?.detach(key);
    this.#streams.close(key);
  }

  #send(to: NodeId, message: JobMessage): void {
    const link = this.#options.jobLinks.origin(to);
    if (message.t === 'job.ended') this.#streams.sendEnded(link, message);
    else link?.send(message);
  }

  /**
   * Checks a request for a slot, maybe this node's own, and posts the result. Logs refusals,
   * except of dry runs.
   */
  async #check(from: NodeId, reserve: JobMessageOf<'job.reserve'>): Promise<void> {
    if (!reserve.dry_run) this.#heartbeat.pingAhead();
    const checkResult = await this.#contexts.checkRequest(from, reserve);
    if (!checkResult.ok && !reserve.dry_run)
      this.#auditRefusal(from, reserve, checkResult.reasons.map(({ text }) => text).join('; '));
    this.post({ kind: 'checked', job: reserve.job, attempt: reserve.attempt, from, checkResult });
  }

  #auditRefusal(by: NodeId, refused: AttemptKey & AuditedJob, why: string): void {
    const outcome = why.slice(0, OUTCOME_CHARS_MAX);
    this.#refusals.append(by, {
      event: 'refused',
      ...attemptKey(refused),
      by,
      ...auditedCommand(refused),
      outcome,
    });
  }

  /** Starts an attempt only once the runner answers: a silent one might start it much later. */
  #runWhenReady(effect: RunEffect): void {
    const { from, start } = effect;
    const link = this.#options.jobLinks.origin(from);
    const postponed: ExecutorEffect[] = [];
    this.#postponed.set(attemptName(start), postponed);

    const runOrRefuse = (
      applied: Result<Required<Applied>, string>,
      code: Reason['code'] = 'other',
    ): void =>
      this.#heartbeat.whenAnswered((runnerAnswers) => {
        this.#postponed.delete(attemptName(start));
        const obstacle = applied.ok
          ? this.#run(effect, { link, runnerAnswers }, applied.value)
          : applied.error;
        if (obstacle !== null) this.#reportNotRun(effect, { code, text: obstacle });
        for (const each of postponed) this.#carryOut(each);
      });

    const denial = this.#whyStdinIsDenied(effect);
    if (denial !== null) {
      this.#auditRefusal(from, { ...start, ...start.spec }, denial);
      return runOrRefuse(err(denial), 'denied');
    }

    if (start.spec.context === undefined) return runOrRefuse(ok(NOTHING_APPLIED));
    void this.#contexts
      .apply(effect, environmentOf(this.#options, effect, effect.cwd))
      .then(runOrRefuse);
  }

  /**
   * `job.reserve` does not say whether a command gets stdin, so this is checked only at its start.
   */
  #whyStdinIsDenied({ from, start: { spec } }: RunEffect): string | null {
    if (inputOf(spec) !== 'stdin' || from === this.#options.self()) return null;
    return whyNoInput(spec.command, this.#options.config.exec.deny);
  }

  #reportNotRun({ start, runsInTree }: RunEffect, reason: Reason): void {
    this.#contexts.ended(start.job);
    if (runsInTree) this.#options.workspaces?.release(attemptKey(start), true);
    this.post({ kind: 'not_run', ...attemptKey(start), reason });
  }

  /**
   * Gives an attempt to the runner once the journal has it.
   * @returns null, or why that is impossible
   */
  #run(
    effect: RunEffect,
    { link, runnerAnswers }: { readonly link: JobLink | null; readonly runnerAnswers: boolean },
    applied: Required<Applied>,
  ): string | null {
    const { from, start, runsInTree } = effect;
    const { workspaces, attempts } = this.#options;
    if (!runnerAnswers) return RUNNER_SILENT;
    if (runsInTree && workspaces?.begin(from, attemptKey(start)) !== true)
      return 'its workspace is gone';

    const runner = this.#options.runner();
    if (link === null || link.mux.isDead) return 'the link to the origin is down';
    if (runner === null) return 'the runner is starting again';
    if (start.streams !== null && !streamsAreFree(link.mux, start.streams)) return STREAMS_IN_USE;

    // Without this entry a restart of this daemon would end the command. A job in the background
    // must outlive that.
    const isJournaled = this.#record(this.#startEntryOf(effect, runner));
    if (!isJournaled && runsInBackground(start.spec)) {
      attempts.records.withdraw(attemptKey(start));
      return 'cannot write its journal of jobs, so it takes none that must outlive its daemon';
    }

    this.#handToRunner(effect, link, runner, applied);
    return null;
  }

  #startEntryOf({ from, start, cwd, grant }: RunEffect, runner: Runner): AttemptEntry {
    const { job, attempt, spec } = start;
    const command = spec.shell === true ? SHELL_COMMAND : shownCommand(spec.command);
    return startedEntry({
      job,
      attempt,
      from,
      cwd,
      grant,
      command: command.slice(0, SHOWN_COMMAND_CHARS_MAX),
      isBackground: runsInBackground(spec),
      nesting: spec.nesting,
      reconnectMs: spec.reconnect_ms,
      unrecorded: spec.unrecorded,
      instance: runner.instance,
      mesh: this.#options.mesh().id,
      startedAtMs: Date.now(),
    });
  }

  #handToRunner(
    effect: RunEffect,
    link: JobLink,
    runner: Runner,
    applied: Required<Applied>,
  ): void {
    const { from, start, cwd } = effect;
    const { job, attempt, spec } = start;
    const { login, launcher, audit } = this.#options;
    const by = { job, attempt, by: from };
    this.#running.set(attemptName(by), job);

    const request = runRequestOf(this.#options, effect, applied);
    if (spec.group !== undefined)
      this.items.started(by, spec.group.commands, { cwd, user: login.user });
    this.#streams.run(link, runner, launcher.adaptRun(request), start, {
      onStarted: (pid) => {
        if (this.#startsChildren) this.#watchProcess(by, pid, request.timeout_ms);
        this.post({ kind: 'started', job, attempt });
      },
      ...this.#handlersOf(by),
    });

    // The audit entry is written while the runner is already starting the command.
    const input = inputOf(spec);
    const how = { cwd, user: login.user, ...(input && { input }) };
    audit.append({ event: 'start', ...by, ...auditedCommand(spec), ...how });
  }

  #watchProcess(key: AttemptKey, pid: number | null, timeoutMs: number | null): void {
    if (pid !== null) this.memory.started(key, pid);
    if (timeoutMs === null) return;

    const atMs = nowMs() + timeoutMs;
    this.#deadlines.set(attemptName(key), { ...attemptKey(key), kind: 'timeout', atMs });
  }

  /** Ends the commands that a silent runner should have ended by now. */
  #endOverdue(): void {
    for (const [name, due] of this.#deadlines) {
      if (due.atMs > nowMs()) continue;
      this.#deadlines.delete(name);
      void this.#endWithoutRunner(due);
    }
  }

  /** Ends a command's processes, and reports its end unless the runner answers again. */
  async #endWithoutRunner({ kind, ...due }: Deadline): Promise<void> {
    const key = attemptKey(due);
    const { log, home, config } = this.#options;
    log.warn('the runner does not answer: a command is ended without it', { ...key, kind });
    await killTrees(
      [key],
      leftoverGroups(home.path, log),
      log,
      config.exec.stop_grace_s * MS_PER_SECOND,
    );
    const by = this.#options.attempts.records.get(key)?.from;
    if (this.#heartbeat.isResponsive || by === undefined || !this.#running.has(attemptName(key)))
      return;
    this.#killedDirectly.add(attemptName(key));
    this.#streams.close(key);
    this.#ended({ ...key, by }, { ...emptyResult({ kind, code: null, signal: null }), lost: true });
  }

  #handlersOf(by: EndedBy): Omit<RunHandlers, 'onStarted'> {
    return {
      onLastItemRuns: (ended, pid) => {
        if (pid !== undefined) this.memory.leaderChanged(by, pid);
        this.items.lastItemRuns(by, ended);
        this.#send(by.by, { t: 'job.items', ...attemptKey(by), ended: [...ended] });
      },
      onEnded: (result) => {
        // If the attempt was ended without the runner, its end is known already.
        if (this.#killedDirectly.delete(attemptName(by)))
          this.#options.runner()?.acknowledge(attemptKey(by));
        else this.#ended(by, result);
      },
    };
  }

  /** Ends an attempt, after its changes were collected if it has a workspace. */
  #ended(by: EndedBy, result: RunResult): void {
    const { workspaces } = this.#options;
    const peakBytes = this.memory.ended(by);
    this.#contexts.ended(by.job);
    this.#options.launcher.ended(by, result.outcome);
    const awayMs = this.#deadlines.get(attemptName(by))?.awayMs;
    const measured = {
      ...result,
      ...(peakBytes === null ? {} : { memory_peak_bytes: peakBytes }),
      ...(awayMs === undefined ? {} : { origin_away_ms: awayMs }),
    };
    if (workspaces?.isInUse(by) === true) void this.#endOnceCollected(by, measured, workspaces);
    else this.#recordEnd(by, measured);
  }

  /** The attempt keeps its slot until its changes are collected. */
  async #endOnceCollected(by: EndedBy, result: RunResult, workspaces: AttemptTrees): Promise<void> {
    const changes = await workspaces.collect(by, result.outcome);
    this.#recordEnd(by, { ...result, changes, ...(await workspaces.changedDependencies(by)) });
  }

  /**
   * Writes an attempt's end to the journals, frees its workspace and slot, and notifies the origin.
   */
  #recordEnd(by: EndedBy, result: AttemptResult): void {
    this.#running.delete(attemptName(by));
    this.#deadlines.delete(attemptName(by));
    for (const entry of this.items.ended(by, result)) this.#options.audit.append(entry);
    const isKept = this.#record(endedEntry(by, result, Date.now()));
    this.#options.workspaces?.release(attemptKey(by));
    this.post({ kind: 'ended', job: by.job, attempt: by.attempt, result });
    // The origin was told first, because it waits for the end. Acknowledging it to the runner is
    // not urgent.
    if (isKept) this.#options.runner()?.acknowledge(attemptKey(by));
    this.#dropExpired();
    if (this.#running.size > 0) return;
    for (const settle of this.#idle.splice(0)) settle();
  }

  /**
   * Drops the attempts that are too many, too old or too large to be kept, unless the runner is
   * being restarted.
   */
  #dropExpired(): void {
    if (this.#options.runner() === null) return;
    for (const due of this.#options.attempts.records.expired(Date.now())) this.#drop(due);
  }

  #drop({ mesh, ...attempt }: AttemptFacts): void {
    const key = attemptKey(attempt);
    this.#options.runner()?.drop(key);
    this.#record({ e: 'dropped', ...key, at_ms: Date.now(), mesh });
    this.post({ kind: 'dropped', ...key });
  }

  #record(entry: AttemptEntry): boolean {
    return this.#options.attempts.record(entry);
  }
}

function inputOf({ terminal, stdin }: AttemptSpec): 'terminal' | 'stdin' | null {
  if (terminal !== null) return 'terminal';
  return stdin ? 'stdin' : null;
}

function attemptOfEffect(effect: ExecutorEffect): AttemptKey | null {
  if ('attach' in effect) return effect.attach;
  return 'job' in effect ? effect : null;
}
