// A split run is one job on this node, whose program is meshwork itself:
// `run --split --split-id=BATCH` runs the user's command with the catchers around it. That job
// holds the command's locks and time limit, and its parts are nested in it. This file has what the
// submitter of that job needs, and is part of the bundle for quick commands.
import { randomBytes } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { KIB, makeJobId, quoteWord } from '../util/index.ts';
import { whenThere } from '../platform/if-there.ts';
import { LONG_SUITE_MS } from '../protocol/timings.ts';
import { isInheritedVariable } from '../protocol/inherited-variables.ts';
import { partTitle, WHOLE_RUN } from '../jobs/rules/part-title.ts';
import { REQUIRES_NOTHING } from '../client/job-spec.ts';
import { nullIfRefused } from '../client/run-reports.ts';
import type {
  ApiClient,
  Command,
  ExplainReport,
  Home,
  JobSpec,
  RunReport,
  SplitOffer,
} from '../client/types.ts';
import type { PartReport } from './suites/call-result.ts';

export interface Failure {
  readonly name: string;
  readonly file: string;
  readonly node: string;
  readonly message: string;
  /** The shell line that runs only this test, on this machine. */
  readonly rerun: string;
}

/** `tests` of the run object. The list of failures is capped, and `failed` counts them all. */
export interface Tests extends Readonly<Record<'passed' | 'failed' | 'skipped', number>> {
  readonly failures: readonly Failure[];
}

type FactsOfParts =
  | 'executed_on'
  | 'executed_on_id'
  | 'os'
  | 'arch'
  | 'changes'
  | 'route'
  | 'auto_routed'
  | 'error';

/**
 * What a split run adds to the run object of its job, or says in place of it. Its `route` holds the
 * verdict.
 */
export interface SplitFacts
  extends Pick<RunReport, 'notices'>, Partial<Pick<RunReport, FactsOfParts>> {
  readonly tests?: Tests;
  readonly parts?: readonly PartReport[];
  /** How many files of a build each node has compiled. */
  readonly compiled?: readonly { readonly node: string; readonly files: number }[];
  /**
   * The summary for people, if the job has left it for its submitter to print. It is no part of the
   * run object.
   */
  readonly lastLines?: readonly string[];
}

export type SplitReport = RunReport & Pick<SplitFacts, 'tests' | 'parts' | 'compiled'>;

export interface OwnProgram {
  readonly home: Home;
  readonly cliPath: string;
}

type ApiCaller = Pick<ApiClient, 'call'>;
export type SplitJob = JobSpec & { readonly batch: string };

export const lineOf = (command: Command): string =>
  command.kind === 'line' ? command.line : command.argv.map(quoteWord).join(' ');

export const reportFileOf = (home: Home, id: string): string => join(home.suites, `${id}.run.json`);

/**
 * The command line that runs this job with `--split`. It only names variables, since their values
 * may be secret.
 */
function splitWords(
  spec: JobSpec,
  { home, cliPath }: OwnProgram,
  more: readonly string[],
): string[] {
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
    env: Object.keys(spec.env).filter(
      (name) => spec.named_env?.includes(name) === true || !isInheritedVariable(name),
    ),
    sync: sync?.root,
    out: sync?.outputs,
    include: sync?.include,
    exclude: sync?.exclude,
  };
  const flags = {
    // The target `bash` routes as the MCP tool `cluster_bash` does: only commands that are worth
    // sending leave.
    auto: target.kind === 'bash',
    local: target.kind === 'local',
    'no-sync': sync === null,
    'no-return': sync?.returns === false,
    clean: sync?.clean === true,
    'no-ports': spec.ports === 'none',
  };
  const options = [
    ...Object.entries(valued).flatMap(([name, values]) =>
      [values ?? []].flat().map((value) => `--${name}=${value}`),
    ),
    ...Object.entries(flags).flatMap(([name, isSet]) => (isSet ? `--${name}` : [])),
  ];
  const words = command.kind === 'line' ? [command.line] : command.argv;
  return [
    process.execPath,
    cliPath,
    '--home',
    home.path,
    'run',
    '--split',
    ...options,
    ...more,
    '--',
    ...words,
  ];
}

/**
 * Makes the job that runs this one with `--split`.
 * @param more further options of `run`
 * @returns instead, if the command has to run whole and where the user's options say, the notice
 *   about that
 */
export async function splitJobOf(
  api: ApiCaller,
  asked: JobSpec,
  program: OwnProgram,
  more: readonly string[] = [],
): Promise<SplitJob | string> {
  // The daemon refuses this if the project's settings are wrong. The job itself reports that later.
  const classified = await api.call('classify', { spec: asked }).catch(nullIfRefused);
  const spec = { ...asked, locks: (classified ?? asked).locks?.slice() };
  const whyWhole = await whyNotFromHere(api, spec, classified?.names_runner === true);
  if (whyWhole !== null) return `the suite runs whole: ${whyWhole}`;
  const batch = makeJobId(Date.now(), randomBytes(16));
  const words = splitWords(spec, program, [...more, '--no-notify', `--split-id=${batch}`]).map(
    quoteWord,
  );
  const line = `${partTitle(lineOf(spec.command), WHOLE_RUN)}\nexec ${words.join(' ')}`;
  const here = { target: { kind: 'local' }, sync: null, requires: REQUIRES_NOTHING } as const;
  return {
    ...spec,
    ...here,
    retries: 0,
    idempotent: false,
    command: { kind: 'line', line },
    batch,
  };
}

/**
 * A split command runs here, which must not override the user's choice of nodes unless its tests
 * will follow that.
 */
async function whyNotFromHere(
  api: ApiCaller,
  spec: JobSpec,
  namesRunner: boolean,
): Promise<string | null> {
  if (!hasDemands(spec)) return null;
  const [explained, status] = await Promise.all([
    api.call('explain', { spec }),
    api.call('status', {}),
  ]);
  if (!rulesOutThisNode(spec, explained, status.local_node)) return null;
  if (explained.candidates.length === 0) return 'no node can take its parts';
  return namesRunner
    ? null
    : 'the options rule out this machine, and the command names no runner that meshwork knows';
}

function hasDemands({ target, requires }: JobSpec): boolean {
  const { os, arch, capabilities, cpus, memory_bytes: memory } = requires;
  return (
    target.kind === 'node' ||
    capabilities.length > 0 ||
    [os, arch, cpus, memory].some((one) => one !== null)
  );
}

/**
 * Whether the user's options exclude this node. Without any, routing may pass it over only because
 * it is busy.
 */
export const rulesOutThisNode = (
  spec: JobSpec,
  { candidates }: ExplainReport,
  thisNode: string,
): boolean => hasDemands(spec) && candidates.every(({ id }) => id !== thisNode);

/** Reads what a split run has left for its submitter; null if it has not come that far. */
export async function readSplitFacts(home: Home, batch: string): Promise<SplitFacts | null> {
  const text = await whenThere(readFile(reportFileOf(home, batch), 'utf8'));
  return text === null ? null : (JSON.parse(text) as SplitFacts);
}

/**
 * Joins the run object of a split run's job with its facts. An error of the job itself comes first.
 */
export function withSplitFacts<R extends RunReport>(
  run: R,
  facts: SplitFacts | null,
): R & SplitReport {
  if (facts === null) return run;
  const { notices, error, lastLines: _lastLines, ...rest } = facts;
  const isLost = error !== undefined && run.error === undefined && run.reason === 'exited';
  return {
    ...run,
    ...rest,
    notices: [...run.notices, ...notices],
    ...(isLost ? { error, success: false } : {}),
  };
}

/**
 * Asks the daemon whether to split a command automatically or, given `tookMs`, for a hint after it
 * ran unsplit. Errors are ignored: neither answer is worth failing the command, and an older daemon
 * does not know this request.
 */
export async function askSplitOffer(
  api: ApiCaller,
  spec: JobSpec,
  tookMs: number | null,
): Promise<SplitOffer> {
  const none = { auto: false, hint: null };
  if (tookMs === null ? spec.target.kind !== 'bash' : tookMs <= LONG_SUITE_MS) return none;
  return api.call('split_offer', { spec, took_ms: tookMs }).catch(() => none);
}

/**
 * Adds notices to the result of a command that ran unsplit: why it was not split, and any hint
 * about `--split`.
 */
export async function withSplitNotices<R extends RunReport>(
  api: ApiCaller,
  spec: JobSpec,
  run: R,
  why: readonly string[],
): Promise<R> {
  const { hint } = await askSplitOffer(api, spec, run.reason === 'exited' ? run.duration_ms : 0);
  return { ...run, notices: [...why, ...run.notices, ...(hint === null ? [] : [hint])] };
}
