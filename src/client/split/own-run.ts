/**
 * A split run that must outlive its caller's wait is wrapped in a job on this node, which runs `meshwork run --split`.
 * That gives the run one id for its output, its end and its cancellation. The wrapper writes its run object to a file.
 */
import { randomBytes } from 'node:crypto';
import { join } from 'node:path';
import { KIB, makeJobId, quoteWord } from '../../util/index.ts';
import { LONG_SUITE_MS } from '../../protocol/timings.ts';
import { isInheritedVariable } from '../../protocol/inherited-variables.ts';
import { partTitle, WHOLE_RUN } from '../../jobs/rules/part-title.ts';
import { REQUIRES_NOTHING } from '../job-spec.ts';
import type { ApiClient, Command, Home, JobSpec, RunReport, SplitOffer } from '../types.ts';

export interface OwnProgram {
  readonly home: Home;
  readonly cliPath: string;
}

type ApiCaller = Pick<ApiClient, 'call'>;
type WrapperJob = JobSpec & { readonly batch: string };

export const lineOf = (command: Command): string =>
  command.kind === 'line' ? command.line : command.argv.map(quoteWord).join(' ');

export const reportFileOf = (home: Home, id: string): string => join(home.suites, `${id}.run.json`);

/** The command line that runs this job with `--split`. It only names variables, since their values may be secret. */
export function splitWords(spec: JobSpec, { home, cliPath }: OwnProgram, more: readonly string[] = []): string[] {
  const { requires, sync, target, command } = spec;
  const valued = {
    on: target.kind === 'node' ? target.node : null,
    os: requires.os,
    arch: requires.arch,
    need: requires.capabilities,
    lock: spec.locks,
    cpus: requires.cpus,
    mem: requires.memory_bytes === null ? null : `${Math.ceil(requires.memory_bytes / KIB)}K`,
    priority: spec.priority,
    env: Object.keys(spec.env).filter((name) => spec.named_env?.includes(name) === true || !isInheritedVariable(name)),
    sync: sync?.root,
    out: sync?.outputs,
    include: sync?.include,
    exclude: sync?.exclude,
  };
  const flags = {
    // The target `bash` routes as the MCP tool `cluster_bash` does: only commands that are worth sending leave.
    auto: target.kind === 'bash',
    local: target.kind === 'local',
    'no-sync': sync === null,
    'no-return': sync?.returns === false,
    clean: sync?.clean === true,
    'no-ports': spec.ports === 'none',
  };
  const options = [
    ...Object.entries(valued).flatMap(([name, values]) => [values ?? []].flat().map((value) => `--${name}=${value}`)),
    ...Object.entries(flags).flatMap(([name, isSet]) => (isSet ? `--${name}` : [])),
  ];
  const words = command.kind === 'line' ? [command.line] : command.argv;
  return [process.execPath, cliPath, '--home', home.path, 'run', '--split', ...options, ...more, '--', ...words];
}

/** Wraps a job in a local job that runs `meshwork run --split` for it. The wrapper and the parts share one batch. */
export function asWrapperJob(spec: JobSpec, program: OwnProgram, more: readonly string[] = []): WrapperJob {
  const batch = makeJobId(Date.now(), randomBytes(16));
  const words = splitWords(spec, program, [...more, '--no-notify', `--split-id=${batch}`]).map(quoteWord);
  const line = `${partTitle(lineOf(spec.command), WHOLE_RUN)}\nexec ${words.join(' ')}`;
  const here = { target: { kind: 'local' }, sync: null, requires: REQUIRES_NOTHING } as const;
  return { ...spec, ...here, retries: 0, locks: undefined, command: { kind: 'line', line }, batch };
}

/**
 * Asks the daemon whether to split a command automatically or, given `tookMs`, for a hint after it ran unsplit. Errors
 * are ignored: neither answer is worth failing the command, and an older daemon does not know this request.
 */
export async function askSplitOffer(api: ApiCaller, spec: JobSpec, tookMs: number | null): Promise<SplitOffer> {
  const none = { auto: false, hint: null };
  if (tookMs === null ? spec.target.kind !== 'bash' : tookMs <= LONG_SUITE_MS) return none;
  return api.call('split_offer', { spec, took_ms: tookMs }).catch(() => none);
}

/** Adds notices to the result of a command that ran unsplit: why it was not split, and any hint about `--split`. */
export async function withSplitNotices<R extends RunReport>(
  api: ApiCaller,
  spec: JobSpec,
  run: R,
  why: readonly string[],
): Promise<R> {
  const { hint } = await askSplitOffer(api, spec, run.reason === 'exited' ? run.duration_ms : 0);
  return { ...run, notices: [...why, ...run.notices, ...(hint === null ? [] : [hint])] };
}
