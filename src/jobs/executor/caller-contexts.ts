// A command should behave as in the shell where it was typed. So a job brings its submitter's
// context: limits, locale, shell functions, git identity, and local ports to forward to the origin.
// This file checks that context when a slot is asked for, and applies it at the start.
import { err, type JobId, messageOf, type NodeId, ok, type Result } from '../../util/index.ts';
import { reasonOf } from '../../protocol/refusal-reasons.ts';
import {
  type JobMessageOf,
  type Reason,
  REASON_CHARS_MAX,
  SETTINGS_MAX,
} from '../../protocol/jobs.ts';
import { SmallFileReader } from '../../platform/small-file-reader.ts';
import {
  type Applied,
  applyContext,
  checkContext,
  type ContextTarget,
  IdentityFiles,
  variablesWithPlaces,
} from '../../commands/index.ts';
import type { ExecutorServiceOptions } from './executor-options.ts';
import { RESERVE_TIMEOUT_MS } from '../rules/scheduling/answer-times.ts';
import { reportIfBlocked } from '../../platform/user-files.ts';
import type { CheckResult } from '../rules/executor/executor-state.ts';
import type { RunEffect } from './run-request.ts';

/**
 * A check that hangs this long, more than a slow disk needs, is a final refusal. The origin asks
 * others meanwhile.
 */
const CHECK_BLOCKED_MS = 10_000;

type Variables = ContextTarget['env'];
export const NOTHING_APPLIED: Required<Applied> = { variables: {}, lines: [] };

export class CallerContexts {
  readonly #options: ExecutorServiceOptions;
  readonly #identities: IdentityFiles;

  constructor(options: ExecutorServiceOptions) {
    this.#options = options;
    this.#identities = new IdentityFiles(options.home.gitIdentities, options.user !== null);
  }

  /**
   * Checks a request for a slot. `from` may be this node. If the check itself fails, that counts as
   * a refusal.
   */
  async checkRequest(from: NodeId, reserve: JobMessageOf<'job.reserve'>): Promise<CheckResult> {
    const { check, log } = this.#options;
    try {
      return await unlessBlocked(
        async () => this.#verify(await check(from, reserve), reserve, from),
        reserve,
      );
    } catch (error) {
      log.error('a reservation could not be judged', { job: reserve.job, error: String(error) });
      return {
        ok: false,
        reasons: [{ code: 'other', text: 'could not judge the request (see its daemon.log)' }],
      };
    }
  }

  /**
   * Extends a result with the parts of the submitter's context that this node refuses or can't
   * provide.
   */
  async #verify(
    checkResult: CheckResult,
    { job, context, command }: JobMessageOf<'job.reserve'>,
    from: NodeId,
  ): Promise<CheckResult> {
    if (context === undefined || !checkResult.ok) return checkResult;
    const { config, login, probe, self } = this.#options;
    const { exec } = config;
    const at = {
      command,
      exec,
      env: probe.managers.loginFor(job, login).env,
      reader: new SmallFileReader(),
      isOrigin: from === self(),
      openBackPorts: this.#openBackPorts(from, null),
    };
    const { notices, refusals } = await checkContext(context, at, this.#isHere(from));
    if (refusals.length > 0)
      return { ok: false, reasons: refusals.map((text) => reasonOf('not_accepted', text)) };
    const differs = [
      ...notices.map((text) => text.slice(0, REASON_CHARS_MAX)),
      ...(checkResult.differs ?? []),
    ];
    return { ...checkResult, differs: differs.slice(0, SETTINGS_MAX) };
  }

  /**
   * Applies the context for a command's start. Never rejects: an error result says why the command
   * can't start.
   */
  async apply(
    { from, start }: RunEffect,
    env: Variables,
  ): Promise<Result<Required<Applied>, Reason>> {
    const { job, spec } = start;
    const { context = {}, command } = spec;
    const { exec } = this.#options.config;
    const at = {
      job,
      command,
      env,
      exec,
      reader: new SmallFileReader(),
      identities: this.#identities,
      isOrigin: from === this.#options.self(),
    };
    try {
      const { variables, lines } = await applyContext(
        context,
        { ...at, openBackPorts: this.#openBackPorts(from, job) },
        this.#isHere(from),
      );
      const ofLogin = await variablesWithPlaces(spec.env_if_found ?? {}, at);
      return ok({ variables: { ...ofLogin, ...variables }, lines });
    } catch (error) {
      const text = `cannot give the command its caller's context: ${messageOf(error)}`;
      return err({ code: 'other', text: text.slice(0, REASON_CHARS_MAX) });
    }
  }

  ended(job: JobId): void {
    this.#identities.ended(job);
    this.#options.ports?.executor.ended(job);
  }

  /** Whether the caller is this account on this node. */
  #isHere(from: NodeId): boolean {
    return from === this.#options.self() && this.#options.user === null;
  }

  #openBackPorts(from: NodeId, job: JobId | null): ContextTarget['openBackPorts'] {
    const { launcher, self } = this.#options;
    // A command that runs on a cluster's machine has a different localhost than this daemon.
    const ports = launcher.elsewhere === null ? this.#options.ports?.executor : undefined;
    return from === self()
      ? undefined
      : async (back) => (await ports?.openBackPorts(from, job, back)) ?? back;
  }
}

/**
 * Refuses the job if the check hangs on a file. A dry run is not repeated, so it is answered before
 * it times out.
 */
function unlessBlocked(
  check: () => Promise<CheckResult>,
  reserve: JobMessageOf<'job.reserve'>,
): Promise<CheckResult> {
  return new Promise((resolve, reject) => {
    const refuse = (text: string): void =>
      resolve({ ok: false, reasons: [reasonOf('full', text)] });
    const afterMs = reserve.dry_run ? RESERVE_TIMEOUT_MS / 2 : CHECK_BLOCKED_MS;
    reportIfBlocked(check, reserve.cwd.path, refuse, afterMs).then(resolve, reject);
  });
}
