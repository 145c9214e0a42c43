// A command should behave as in the shell where it was typed. So a job brings its submitter's
// context: limits, locale, shell functions, git identity, and local ports to forward to the origin.
// This file checks that context when a slot is asked for, and applies it at the start.
import {
  bounded,
  err,
  type JobId,
  messageOf,
  type NodeId,
  ok,
  type Result,
} from '../../util/index.ts';
import { reasonOf } from '../../protocol/jobs/refusal-reasons.ts';
import {
  type JobReserve,
  type Reason,
  REASON_CHARS_MAX,
  SETTINGS_MAX,
} from '../../protocol/jobs/jobs.ts';
import type { Command } from '../../protocol/jobs/job-spec.ts';
import { SmallFileReader } from '../../platform/files/small-file-reader.ts';
import {
  type Applied,
  applyContext,
  checkContext,
  type ContextTarget,
  IdentityFiles,
  variablesWithPlaces,
} from '../../commands/index.ts';
import type { ExecutorServiceOptions } from './executor-options.ts';
import type { CheckResult } from '../rules/executor/executor-state.ts';
import type { RunEffect } from './run-request.ts';

type Variables = ContextTarget['env'];
export const NOTHING_APPLIED: Required<Applied> = { variables: {}, lines: [] };

const failToOpenAny: NonNullable<ContextTarget['openBackPorts']> = async (wanted) => wanted;

export class CallerContexts {
  readonly #options: ExecutorServiceOptions;
  readonly #identities: IdentityFiles;

  constructor(options: ExecutorServiceOptions) {
    this.#options = options;
    this.#identities = new IdentityFiles(options.home.gitIdentities, options.user !== null);
  }

  /**
   * Adds to the result of a job's check what this node refuses of the caller's context, or can't
   * provide.
   */
  async check(
    from: NodeId,
    { job, context, command }: JobReserve,
    ofJob: CheckResult,
  ): Promise<CheckResult> {
    if (context === undefined || !ofJob.ok) return ofJob;

    const { probe, login } = this.#options;
    const target = {
      ...this.#targetOf(from, command, probe.managers.loginFor(job, login).env),
      openBackPorts: this.#portOpener(from, null),
    };
    const { notices, tunnelPhrase, refusals } = await checkContext(
      context,
      target,
      this.#isOwnAccount(from),
    );
    if (refusals.length > 0)
      return { ok: false, reasons: refusals.map((text) => reasonOf('not_accepted', text)) };

    const ofContext = notices.map((text) => bounded(text, REASON_CHARS_MAX));
    const differs = [...ofContext, ...(ofJob.differs ?? [])].slice(0, SETTINGS_MAX);
    return { ...ofJob, differs, tunnelPhrase };
  }

  /**
   * Applies the context for a command's start. Never rejects: an error result says why the command
   * can't start.
   */
  async apply(effect: RunEffect, env: Variables): Promise<Result<Required<Applied>, Reason>> {
    try {
      return ok(await this.#applyOrThrow(effect, env));
    } catch (error) {
      const text = `cannot give the command its caller's context: ${messageOf(error)}`;
      return err(reasonOf('other', text));
    }
  }

  ended(job: JobId): void {
    this.#identities.ended(job);
    this.#options.ports.executor.ended(job);
  }

  async #applyOrThrow({ from, start }: RunEffect, env: Variables): Promise<Required<Applied>> {
    const { job, spec } = start;
    const target = {
      ...this.#targetOf(from, spec.command, env),
      job,
      identities: this.#identities,
      openBackPorts: this.#portOpener(from, job),
    };

    const applied = await applyContext(spec.context ?? {}, target, this.#isOwnAccount(from));
    const ofCallersLogin = await variablesWithPlaces(spec.env_if_found ?? {}, target);
    return { variables: { ...ofCallersLogin, ...applied.variables }, lines: applied.lines };
  }

  #targetOf(from: NodeId, command: Command, env: Variables) {
    const { config, self } = this.#options;
    const reader = new SmallFileReader();
    return { command, env, exec: config.exec, reader, isOrigin: from === self() };
  }

  #isOwnAccount(from: NodeId): boolean {
    return from === this.#options.self() && this.#options.user === null;
  }

  /**
   * The function that leads ports of this machine back to the origin, and returns those for which
   * that fails. A job of this node needs none.
   * @param job null while a slot is only asked for
   */
  #portOpener(from: NodeId, job: JobId | null): ContextTarget['openBackPorts'] {
    const { launcher, self, ports } = this.#options;
    if (from === self()) return undefined;

    // A command that runs on a cluster's machine has a different localhost than this daemon.
    if (launcher.elsewhere !== null) return failToOpenAny;
    return (wanted) => ports.executor.openBackPorts(from, job, wanted);
  }
}
