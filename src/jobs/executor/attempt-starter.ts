// Carries out the effect `run`: applies the caller's context, waits until the runner answers,
// writes the journal, and hands the attempt to the runner. If any of that fails, the state machine
// gets `not_run`.
import type { Applied } from '../../commands/index.ts';
import { whyNoInput } from '../../commands/rules/exec-policy.ts';
import type { AuditedRefusals } from '../../mesh/index.ts';
import type { Runner } from '../../processes/index.ts';
import { SHOWN_COMMAND_CHARS_MAX } from '../../protocol/jobs/job-record.ts';
import { runsInBackground } from '../../protocol/jobs/job-spec.ts';
import type { Reason } from '../../protocol/jobs/jobs.ts';
import type { AttemptEntry } from '../../protocol/jobs/journal-entries.ts';
import {
  attemptKey,
  type AttemptKey,
  attemptName,
  err,
  ok,
  type Result,
} from '../../util/index.ts';
import { RUNNER_SILENT } from '../rules/executor/admission.ts';
import { startedEntry } from '../rules/executor/attempt-records.ts';
import type { ExecutorEffect, ExecutorInput } from '../rules/executor/executor-state.ts';
import { SHELL_COMMAND } from '../rules/run-object.ts';
import type { JobLink } from '../job-links.ts';
import { STREAMS_IN_USE, streamsAreFree } from './attempt-pipes.ts';
import { type AuditedAttempt, inputOf, refusalEntry, startEntry } from './audit-entries.ts';
import { type CallerContexts, NOTHING_APPLIED } from './caller-contexts.ts';
import type { ExecutorServiceOptions } from './executor-options.ts';
import type { ExecutorStreams } from './executor-streams.ts';
import type { GroupItems } from './group-items.ts';
import { shownCommand } from './job-end.ts';
import { environmentOf, type RunEffect, runRequestOf } from './run-request.ts';
import type { RunnerHeartbeat } from './runner-heartbeat.ts';
import type { RunningAttempts } from './running-attempts.ts';

interface Collaborators {
  readonly post: (input: ExecutorInput) => void;
  readonly carryOut: (effect: ExecutorEffect) => void;
  readonly heartbeat: RunnerHeartbeat;
  readonly contexts: CallerContexts;
  readonly refusals: AuditedRefusals;
  readonly items: GroupItems;
  readonly streams: ExecutorStreams;
  readonly running: RunningAttempts;
}

type AppliedContext = Result<Required<Applied>, Reason>;

/** An attempt that the state machine counts as running, but that the runner does not have yet. */
interface PendingStart {
  readonly effect: RunEffect;
  /** The link over which `job.start` came. The streams that it names exist on no later link. */
  readonly link: JobLink | null;
  /** Later effects for the attempt, such as `kill`, which the runner could not follow yet. */
  readonly postponed: ExecutorEffect[];
}

export class AttemptStarter {
  readonly #options: ExecutorServiceOptions;
  readonly #collaborators: Collaborators;
  readonly #pending = new Map<string, PendingStart>();
  #isStopped = false;

  constructor(options: ExecutorServiceOptions, collaborators: Collaborators) {
    this.#options = options;
    this.#collaborators = collaborators;
  }

  start(effect: RunEffect): void {
    const { from, start } = effect;
    const { contexts, refusals } = this.#collaborators;
    const link = this.#options.jobLinks.origin(from);
    const pending: PendingStart = { effect, link, postponed: [] };
    this.#pending.set(attemptName(start), pending);

    const denial = this.#whyStdinIsDenied(effect);
    if (denial !== null) {
      refusals.append(from, refusalEntry(from, { ...start, ...start.spec }, denial));
      return this.#runOrRefuse(pending, err({ code: 'denied', text: denial }));
    }

    const { context, env_if_found: variablesToCheck } = start.spec;
    if (context === undefined && variablesToCheck === undefined)
      return this.#runOrRefuse(pending, ok(NOTHING_APPLIED));
    void contexts
      .apply(effect, environmentOf(this.#options, effect, effect.cwd))
      .then((applied) => this.#runOrRefuse(pending, applied));
  }

  /**
   * Call this before the journal closes, so that no attempt starts without an entry: the next
   * daemon would end it. An attempt that never reached the runner is placed again instead.
   */
  stop(): void {
    this.#isStopped = true;
  }

  /**
   * Keeps an effect for later if the start of its attempt is still pending.
   * @returns false if the caller has to carry it out now
   */
  tryPostpone(effect: ExecutorEffect): boolean {
    const key = attemptOfEffect(effect);
    const pending = key === null ? undefined : this.#pending.get(attemptName(key));
    if (pending === undefined) return false;
    pending.postponed.push(effect);
    return true;
  }

  /**
   * `job.reserve` does not say whether a command gets stdin, so this is checked only at its start.
   */
  #whyStdinIsDenied({ from, start: { spec } }: RunEffect): string | null {
    if (inputOf(spec) !== 'stdin' || from === this.#options.self()) return null;
    return whyNoInput(spec.command, this.#options.config.exec.deny);
  }

  /** Starts an attempt only once the runner answers: a silent one might start it much later. */
  #runOrRefuse(pending: PendingStart, applied: AppliedContext): void {
    const { heartbeat, carryOut } = this.#collaborators;
    heartbeat.whenAnswered((runnerAnswers) => {
      if (this.#isStopped) return;
      this.#pending.delete(attemptName(pending.effect.start));

      const refusal = this.#runIfPossible(pending, applied, runnerAnswers);
      if (refusal !== null) this.#reportNotRun(pending.effect, refusal);

      for (const effect of pending.postponed) carryOut(effect);
    });
  }

  /** @returns null if the runner has the attempt now, else why it has not */
  #runIfPossible(
    pending: PendingStart,
    applied: AppliedContext,
    runnerAnswers: boolean,
  ): Reason | null {
    if (!applied.ok) return applied.error;

    const obstacle = runnerAnswers ? this.#run(pending, applied.value) : RUNNER_SILENT;
    return obstacle === null ? null : { code: 'other', text: obstacle };
  }

  #reportNotRun({ start, runsInTree }: RunEffect, reason: Reason): void {
    const { contexts, post } = this.#collaborators;
    contexts.ended(start.job);
    const isUnused = true;
    if (runsInTree) this.#options.workspaces.release(attemptKey(start), isUnused);
    post({ kind: 'not_run', ...attemptKey(start), reason });
  }

  /**
   * Gives an attempt to the runner once the journal has it.
   * @returns null, or why that is impossible
   */
  #run({ effect, link }: PendingStart, applied: Required<Applied>): string | null {
    const { from, start, runsInTree } = effect;
    const { workspaces, attempts } = this.#options;
    if (runsInTree && !workspaces.begin(from, attemptKey(start))) return 'its workspace is gone';

    const runner = this.#options.runner();
    if (link === null || link.mux.isDead) return 'the link to the origin is down';
    if (runner === null) return 'the runner is starting again';
    if (start.streams !== null && !streamsAreFree(link.mux, start.streams)) return STREAMS_IN_USE;

    // Without this entry a restart of this daemon would end the command. A job in the background
    // must outlive that.
    const isJournaled = attempts.record(this.#journalEntryOf(effect, runner));
    if (!isJournaled && runsInBackground(start.spec)) {
      attempts.records.withdraw(attemptKey(start));
      return 'cannot write its journal of jobs, so it takes none that must outlive its daemon';
    }

    this.#handToRunner(effect, link, runner, applied);
    return null;
  }

  #journalEntryOf({ from, start, cwd, grant }: RunEffect, runner: Runner): AttemptEntry {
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
    const { spec } = start;
    const { login, launcher, audit, workspaces } = this.#options;
    const { running, items, streams } = this.#collaborators;
    const attempt: AuditedAttempt = { ...attemptKey(start), by: from };
    const handlers = running.follow(attempt);

    const request = runRequestOf(this.#options, effect, applied);
    const where = { cwd, user: login.user };
    if (spec.group !== undefined) items.started(attempt, spec.group.commands, where);
    streams.run(link, runner, launcher.adaptRun(request, workspaces.changeListOf(start)), start, {
      onStarted: (pid) => running.onStarted(attempt, pid, request.timeout_ms),
      ...handlers,
    });

    // The audit entry is written while the runner is already starting the command.
    audit.append(startEntry(attempt, spec, where));
  }
}

function attemptOfEffect(effect: ExecutorEffect): AttemptKey | null {
  if ('attach' in effect) return effect.attach;
  return 'job' in effect ? effect : null;
}
