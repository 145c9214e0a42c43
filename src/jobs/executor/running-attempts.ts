// Follows each attempt that the runner has, until its end is recorded. That may be well after its
// command has ended, since the changes in its tree are collected first.
import type { RunHandlers } from '../../processes/index.ts';
import { emptyResult, type ItemEnd, type RunResult } from '../../protocol/jobs/jobs.ts';
import { attemptKey, type AttemptKey, attemptName, type JobId } from '../../util/index.ts';
import { endedEntry } from '../rules/executor/attempt-records.ts';
import type { AttemptResult, ExecutorInput } from '../rules/executor/executor-state.ts';
import { readNotes } from './attempt-notes.ts';
import type { AttemptRetention } from './attempt-retention.ts';
import { type AuditedAttempt, endEntry } from './audit-entries.ts';
import type { CallerContexts } from './caller-contexts.ts';
import type { CommandDeadlines, Deadline } from './command-deadlines.ts';
import type { ExecutorServiceOptions } from './executor-options.ts';
import type { ExecutorStreams } from './executor-streams.ts';
import type { GroupItems } from './group-items.ts';
import type { MemoryWatch } from './memory-watch.ts';

type HandlersAfterStart = Omit<RunHandlers, 'onStarted'>;

interface Collaborators {
  readonly post: (input: ExecutorInput) => void;
  readonly memory: MemoryWatch;
  readonly items: GroupItems;
  readonly contexts: CallerContexts;
  readonly streams: ExecutorStreams;
  readonly deadlines: CommandDeadlines;
  readonly retention: AttemptRetention;
}

interface FollowedAttempt {
  readonly job: JobId;
  readonly stage: 'command runs' | 'command has ended';
}

export class RunningAttempts {
  readonly #options: ExecutorServiceOptions;
  readonly #collaborators: Collaborators;
  /**
   * Keyed by attempt, since a dishonest origin could make two attempts of one job run here at once.
   */
  readonly #attempts = new Map<string, FollowedAttempt>();
  /** The runner will report the ends of these attempts once more, when it answers again. */
  readonly #endedWithoutRunner = new Set<string>();

  constructor(options: ExecutorServiceOptions, collaborators: Collaborators) {
    this.#options = options;
    this.#collaborators = collaborators;
  }

  get jobs(): readonly JobId[] {
    return [...this.#attempts.values()].map(({ job }) => job);
  }

  get isIdle(): boolean {
    return this.#attempts.size === 0;
  }

  /** Counts an attempt as running, and returns the handlers that the runner is to call for it. */
  follow(attempt: AuditedAttempt): HandlersAfterStart {
    this.#attempts.set(attemptName(attempt), { job: attempt.job, stage: 'command runs' });
    return {
      onLastItemRuns: (ended, pid) => this.#onLastItemRuns(attempt, ended, pid),
      onEnded: (result) => this.#onRunnerReportedEnd(attempt, result),
    };
  }

  adopt(attempt: AuditedAttempt): HandlersAfterStart {
    const handlers = this.follow(attempt);
    if (this.#hasLocalProcesses) this.#collaborators.memory.started(attemptKey(attempt), null);
    return handlers;
  }

  onStarted(key: AttemptKey, pid: number | null, timeoutMs: number | null): void {
    const { memory, deadlines, post } = this.#collaborators;
    if (this.#hasLocalProcesses) {
      if (pid !== null) memory.started(key, pid);
      if (timeoutMs !== null) deadlines.noteTimeLimit(key, timeoutMs);
    }
    post({ kind: 'started', ...attemptKey(key) });
  }

  /** @param awayMs how long the origin has stayed away, if that is the reason */
  onCancelled(key: AttemptKey, awayMs: number | undefined): void {
    if (this.#isCommandRunning(key)) this.#collaborators.deadlines.noteCancelled(key, awayMs);
  }

  /** Ends an attempt whose processes this daemon has killed, since the runner is silent. */
  endWithoutRunner({ key, kind, awayMs }: Deadline): void {
    const origin = this.#options.attempts.records.get(key)?.from;
    if (origin === undefined || !this.#isCommandRunning(key)) return;

    this.#endedWithoutRunner.add(attemptName(key));
    this.#collaborators.streams.close(key);
    const result = emptyResult({ kind, code: null, signal: null });
    this.#end({ ...key, by: origin }, { ...result, lost: true }, awayMs);
  }

  /**
   * False with a launcher: the local processes are then the launcher's, and say nothing about the
   * command.
   */
  get #hasLocalProcesses(): boolean {
    return this.#options.launcher.elsewhere === null;
  }

  #isCommandRunning(key: AttemptKey): boolean {
    return this.#attempts.get(attemptName(key))?.stage === 'command runs';
  }

  #onLastItemRuns(
    attempt: AuditedAttempt,
    ended: readonly ItemEnd[],
    pid: number | undefined,
  ): void {
    const { memory, items } = this.#collaborators;
    if (pid !== undefined) memory.leaderChanged(attempt, pid);
    items.lastItemRuns(attempt, ended);

    const link = this.#options.jobLinks.origin(attempt.by);
    link?.send({ t: 'job.items', ...attemptKey(attempt), ended: [...ended] });
  }

  #onRunnerReportedEnd(attempt: AuditedAttempt, result: RunResult): void {
    const isEndKnown = this.#endedWithoutRunner.delete(attemptName(attempt));
    if (isEndKnown) this.#options.runner()?.acknowledge(attemptKey(attempt));
    else this.#end(attempt, result, this.#collaborators.deadlines.awayMsOf(attempt));
  }

  /** @param awayMs how long the origin has stayed away, if the command was cancelled for that */
  #end(attempt: AuditedAttempt, result: RunResult, awayMs: number | undefined): void {
    const { workspaces, launcher } = this.#options;
    const { memory, contexts, deadlines } = this.#collaborators;
    this.#attempts.set(attemptName(attempt), { job: attempt.job, stage: 'command has ended' });
    const peakBytes = memory.ended(attempt);
    contexts.ended(attempt.job);
    launcher.ended(attempt, result.outcome);
    deadlines.forget(attempt);

    const measured = {
      ...result,
      ...(peakBytes === null ? {} : { memory_peak_bytes: peakBytes }),
      origin_away_ms: awayMs,
    };

    if (workspaces.isInUse(attempt)) void this.#recordEndOnceCollected(attempt, measured);
    else this.#recordEnd(attempt, measured);
  }

  /** The attempt keeps its slot until its changes are collected. */
  async #recordEndOnceCollected(attempt: AuditedAttempt, result: RunResult): Promise<void> {
    const { workspaces } = this.#options;
    await workspaces.collect(attempt);
    const dependencies = await workspaces.changedDependencies(attempt);
    this.#recordEnd(attempt, { ...result, ...dependencies });
  }

  #recordEnd(attempt: AuditedAttempt, result: AttemptResult): void {
    const { attempts, audit, workspaces } = this.#options;
    const { items, retention, post } = this.#collaborators;
    const key = attemptKey(attempt);
    this.#attempts.delete(attemptName(key));

    for (const entry of items.ended(attempt, result)) audit.append(entry);
    audit.append(endEntry(attempt, result));
    const withNotes = { ...result, ...readNotes(this.#options, key) };
    const isJournaled = attempts.record(endedEntry(attempt, withNotes, Date.now()));
    workspaces.release(key);
    post({ kind: 'ended', ...key, result: withNotes });

    // The origin was told first, because it waits for the end. Acknowledging it to the runner is
    // not urgent.
    if (isJournaled) this.#options.runner()?.acknowledge(key);
    retention.dropExpired();
  }
}
