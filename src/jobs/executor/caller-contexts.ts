import { messageOf } from '../../util/errors.ts';
import type { JobId, NodeId } from '../../util/ids.ts';
import { err, ok, type Result } from '../../util/result.ts';
import { droppedByShell, isOfMacLoader, shellStart } from '../../util/shell-start.ts';
import { reasonOf } from '../../protocol/refusal-reasons.ts';
import type { Command } from '../../protocol/job-spec.ts';
import { type JobMessageOf, REASON_CHARS_MAX, SETTINGS_MAX } from '../../protocol/jobs.ts';
import { SmallFileReader } from '../../platform/small-file-reader.ts';
import { IdentityFiles } from '../../commands/environment/git-identity.ts';
import {
  type Applied,
  applyContext,
  checkContext,
  type ContextTarget,
} from '../../commands/environment/job-context.ts';
import type { ExecutorServiceOptions, Verdict } from './executor-options.ts';

type Variables = ContextTarget['env'];
export const NOTHING_APPLIED: Required<Applied> = { variables: {}, lines: [] };

type Options = Pick<ExecutorServiceOptions, 'exec' | 'login' | 'home' | 'user' | 'self' | 'ports' | 'launcher'>;

/** Gives the commands that run here the context of their callers. */
export class CallerContexts {
  readonly #options: Options;
  readonly #identities: IdentityFiles;

  constructor(options: Options) {
    this.#options = options;
    this.#identities = new IdentityFiles(options.home.gitIdentities, options.user !== null);
  }

  /** Adds to a verdict what this node refuses of a context, and what it can't give. */
  async verify(verdict: Verdict, { context, command }: JobMessageOf<'job.reserve'>, from: NodeId): Promise<Verdict> {
    if (context === undefined || !verdict.ok) return verdict;
    const { exec, login } = this.#options;
    const at = { command, exec, env: login.env, reader: new SmallFileReader(), leadBack: this.#leadBack(from, null) };
    const { notices, refusals } = await checkContext(context, at, this.#isHere(from));
    if (refusals.length > 0) return { ok: false, reasons: refusals.map((text) => reasonOf('not_accepted', text)) };
    const differs = [...notices.map((text) => text.slice(0, REASON_CHARS_MAX)), ...(verdict.differs ?? [])];
    return { ...verdict, differs: differs.slice(0, SETTINGS_MAX) };
  }

  /** Never rejects. The error is why the command can't be started. */
  async apply(
    { job, spec }: JobMessageOf<'job.start'>,
    env: Variables,
    from: NodeId,
  ): Promise<Result<Required<Applied>, string>> {
    const { context = {}, command } = spec;
    const at = {
      job,
      command,
      env,
      exec: this.#options.exec,
      reader: new SmallFileReader(),
      identities: this.#identities,
    };
    try {
      return ok(await applyContext(context, { ...at, leadBack: this.#leadBack(from, job) }, this.#isHere(from)));
    } catch (error) {
      return err(`cannot give the command its caller's context: ${messageOf(error)}`.slice(0, REASON_CHARS_MAX));
    }
  }

  ended(job: JobId): void {
    this.#identities.ended(job);
    this.#options.ports?.ended(job);
  }

  /** Whether the caller is this account on this node. */
  #isHere(from: NodeId): boolean {
    return from === this.#options.self().self && this.#options.user === null;
  }

  #leadBack(from: NodeId, job: JobId | null): ContextTarget['leadBack'] {
    const { launcher, self } = this.#options;
    // This machine's localhost is not that of a command on another one.
    const ports = (launcher?.elsewhere ?? null) === null ? this.#options.ports : undefined;
    return from === self().self ? undefined : async (back) => (await ports?.leadBack(from, job, back)) ?? back;
  }
}

/**
 * The command behind a shell that sets its limits, so that these bind nothing but the command.
 * @param passesShell it is started through the shell of a view, after which its functions must be set again
 */
export function withContext(command: Command, lines: readonly string[], env: Variables, passesShell: boolean): Command {
  const losesLoader = command.kind === 'line' && Object.keys(env).some(isOfMacLoader);
  const carried = passesShell || losesLoader || lines.length > 0 ? droppedByShell(env) : [];
  return lines.length + carried.length === 0
    ? command
    : { kind: 'argv', argv: shellStart(command, { last: lines, carried }) };
}
