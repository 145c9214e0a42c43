// A split run is one job on this node, whose program is meshwork itself:
// `run --split --split-id=BATCH` runs the user's command with the catchers around it. That job
// holds the command's locks and time limit, and its parts are nested in it. This file makes that
// job, and is part of the bundle for quick commands.
import { randomBytes } from 'node:crypto';
import { REQUIRES_NOTHING } from '../client/job-spec.ts';
import { nullIfRefused } from '../client/run-reports.ts';
import type { ApiClient, ExplainReport, Home, JobSpec } from '../client/types.ts';
import { partTitle, WHOLE_RUN } from '../jobs/rules/part-title.ts';
import { isNodeVariable, linesToSetAside } from '../platform/own-node/node-variables.ts';
import { isInheritedVariable } from '../protocol/jobs/inherited-variables.ts';
import type { ByOption } from '../protocol/jobs/job-options.ts';
import { KIB, makeJobId } from '../util/index.ts';
import { lineOf, shellWords, typedWordsOf } from './shell-lines.ts';

export interface OwnProgram {
  readonly home: Home;
  readonly cliPath: string;
}

type ApiCaller = Pick<ApiClient, 'call'>;
export type SplitJob = JobSpec & { readonly batch: string };

/**
 * @param moreOptions further options of `run`
 * @returns instead, if the command has to run whole and where the user's options say, the notice
 *   about that
 */
export async function splitJobOf(
  api: ApiCaller,
  asked: JobSpec,
  program: OwnProgram,
  moreOptions: readonly string[] = [],
): Promise<SplitJob | string> {
  // The daemon refuses this if the project's settings are wrong. The job itself reports that later.
  const classified = await api.call('classify', { spec: asked }).catch(nullIfRefused);
  // A part calls the runner itself, so the project's pattern for a script would not keep it here.
  if (classified?.names_bound === true && asked.target.kind !== 'node')
    return 'the suite runs whole: .meshwork.toml binds it to this machine';

  const spec = { ...asked, locks: (classified ?? asked).locks?.slice() };
  const whyWhole = await whyNotFromHere(api, spec, classified?.names_runner === true);
  if (whyWhole !== null) return `the suite runs whole: ${whyWhole}`;

  const batch = makeJobId(Date.now(), randomBytes(16));
  const options = [...optionsOf(spec), ...moreOptions, '--no-notify', `--split-id=${batch}`];
  return {
    ...spec,
    target: { kind: 'local' },
    sync: null,
    requires: REQUIRES_NOTHING,
    retries: 0,
    idempotent: false,
    command: { kind: 'line', line: hostLineOf(spec, program, options) },
    batch,
  };
}

function hostLineOf(
  { command, env }: JobSpec,
  { home, cliPath }: OwnProgram,
  options: readonly string[],
): string {
  const meshwork = [process.execPath, cliPath, '--home', home.path];
  const words = [...meshwork, 'run', '--split', ...options, '--', ...typedWordsOf(command)];
  return [
    partTitle(lineOf(command), WHOLE_RUN),
    ...linesToSetAside(Object.keys({ ...process.env, ...env }).filter(isNodeVariable)),
    `exec ${shellWords(words)}`,
  ].join('\n');
}

/** Values by the name of their flag. One that is true takes no value. */
type Flags = Record<string, string | number | boolean | readonly string[] | null | undefined>;
/** These hold for the split run's own job, or for no split run at all. */
type OfOwnJob = 'timeout_ms' | 'stdin' | 'merge' | 'terminal' | 'durable' | 'in_home';
type Unused = 'retries' | 'idempotent' | 'group' | 'shell' | 'unrecorded';

/**
 * The options of `run` that describe this job. They only name variables, whose values may be
 * secret.
 */
function optionsOf(spec: JobSpec): string[] {
  const { requires, sync, target } = spec;
  const flags: ByOption<Flags, OfOwnJob | Unused | 'named_env'> = {
    target: {
      on: target.kind === 'node' && target.node,
      auto: target.kind === 'bash',
      local: target.kind === 'local',
    },
    requires: {
      os: requires.os,
      arch: requires.arch,
      need: requires.capabilities,
      cpus: requires.cpus,
      mem: requires.memory_bytes !== null && `${Math.ceil(requires.memory_bytes / KIB)}K`,
    },
    locks: { lock: spec.locks },
    priority: { priority: spec.priority },
    env: { env: namedVariablesOf(spec) },
    sync: {
      sync: sync?.root,
      out: sync?.outputs,
      include: sync?.include,
      exclude: sync?.exclude,
      'no-sync': sync === null,
      clean: sync?.clean,
    },
    ports: { 'no-ports': spec.ports === 'none' },
  };
  return Object.values(flags).flatMap(wordsOf);
}

const wordsOf = (flags: Flags): string[] =>
  Object.entries(flags).flatMap(([name, value]) => {
    if (typeof value === 'boolean') return value ? [`--${name}`] : [];
    return [value ?? []].flat().map((one) => `--${name}=${one}`);
  });

/** The variables that `--env` has named, and not those that every job inherits. */
export const namedVariablesOf = ({ env, named_env: named = [] }: JobSpec): string[] =>
  Object.keys(env).filter((name) => named.includes(name) || !isInheritedVariable(name));

/**
 * A split command runs here, which must not override the user's choice of nodes unless its tests
 * will follow that.
 */
async function whyNotFromHere(
  api: ApiCaller,
  spec: JobSpec,
  namesTestRunner: boolean,
): Promise<string | null> {
  if (!hasDemands(spec)) return null;

  const [explained, status] = await Promise.all([
    api.call('explain', { spec }),
    api.call('status', {}),
  ]);
  if (!rulesOutThisNode(spec, explained, status.local_node)) return null;

  if (explained.candidates.length === 0) return 'no node can take its parts';
  return namesTestRunner
    ? null
    : 'the options rule out this machine, and the command names no runner that meshwork knows';
}

export function hasDemands({ target, requires }: JobSpec): boolean {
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
