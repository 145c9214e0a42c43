import { availableParallelism, getPriority } from 'node:os';
import { type MeshError, nothingRun, splitAtEquals, withoutShims } from '../util/index.ts';
import {
  inheritedVariables,
  isInheritedVariable,
  variableNameFault,
  withoutJobServer,
} from '../protocol/jobs/inherited-variables.ts';
import { LOCK_NAME, LOCK_NAME_TEXT, LOCKS_MAX, SUBMITTER_CHARS_MAX } from '../protocol/limits.ts';
import { callersLimits } from '../platform/system/limits.ts';
import type { ApiClient, JobSpec, Requirements, SyncSpec } from './types.ts';
import { terminalOf } from '../platform/system/linux.ts';
import { nullIfRefused } from './run-reports.ts';

export type JobTemplate = Omit<JobSpec, 'command'>;

type TemplateOptions = Pick<JobSpec, 'cwd' | 'env' | 'submitter'> &
  Partial<Omit<JobTemplate, 'requires' | 'sync'>> & {
    readonly requires: Partial<Requirements>;
    /** Null if the project's files are not sent. */
    readonly sync: Partial<SyncSpec> | null;
  };

export const REQUIRES_NOTHING: Requirements = {
  os: null,
  arch: null,
  capabilities: [],
  cpus: null,
  memory_bytes: null,
};
const SENDS_PROJECT: SyncSpec = {
  root: null,
  include: [],
  exclude: [],
  outputs: [],
  returns: true,
  clean: false,
};

/** The resource limits and niceness that the command inherits. Only this process knows them. */
export function callersContext(): Pick<JobSpec, 'context'> {
  const limits = callersLimits();
  const niceness = getPriority();
  const context = {
    ...(Object.keys(limits).length > 0 && { limits }),
    ...(niceness > 0 && { niceness }),
  };
  return Object.keys(context).length === 0 ? {} : { context };
}

export const jobTemplateOf = ({ requires, sync, ...asked }: TemplateOptions): JobTemplate => ({
  umask: process.umask(),
  ...callersContext(),
  target: { kind: 'any' },
  timeout_ms: null,
  stdin: false,
  merge: false,
  terminal: null,
  durable: false,
  retries: 0,
  idempotent: false,
  priority: 0,
  avoid: [],
  ...asked,
  requires: { ...REQUIRES_NOTHING, ...requires },
  sync: sync === null ? null : { ...SENDS_PROJECT, ...sync },
});

/**
 * The environment that a client sends with a job: the variables that every job inherits, and those
 * that the user names.
 * @param named values by name, or a list of NAME=VALUE, and of NAME for the value that the variable
 *   has here
 * @param option the option's name, with which a refusal begins
 */
export function environmentOf(
  named: readonly string[] | Readonly<Record<string, string>>,
  callersEnv: Readonly<Record<string, string | undefined>>,
  option: string,
): Pick<JobSpec, 'env' | 'named_env'> {
  const entries = Array.isArray(named) ? named.map(splitAtEquals) : Object.entries(named);
  const refusal = (fault: string): MeshError => nothingRun('bad_argument', `${option}: ${fault}`);

  const env = inheritedVariables(callersEnv);
  const namedAndInherited = new Set<string>();
  for (const [name, givenValue] of entries) {
    const nameFault = variableNameFault(name);
    if (nameFault !== null) throw refusal(nameFault);
    const value = givenValue ?? callersEnv[name];
    if (value === undefined) throw refusal(`${name} is not set here; give ${name}=VALUE`);

    env[name] = value;
    if (isInheritedVariable(name)) namedAndInherited.add(name);
  }

  const sent = withoutJobServer(withoutShims(env), availableParallelism);
  return namedAndInherited.size === 0
    ? { env: sent }
    : { env: sent, named_env: [...namedAndInherited] };
}

/**
 * Validates the lock names that a user gave.
 * @param option the option's name, which begins the error message
 */
export function checkedLocks(
  names: readonly string[] = [],
  option: string,
): Pick<JobSpec, 'locks'> {
  const badName = names.find((name) => !LOCK_NAME.test(name));
  if (badName !== undefined)
    throw nothingRun(
      'bad_argument',
      `${option} ${JSON.stringify(badName)}: give ${LOCK_NAME_TEXT}`,
    );
  if (names.length > LOCKS_MAX)
    throw nothingRun('bad_argument', `${option}: give at most ${LOCKS_MAX}`);

  return names.length === 0 ? {} : { locks: [...names] };
}

/**
 * Variables in which coding agents name their session. Codex comes first: it may have been started
 * by Claude Code.
 */
const AGENT_SESSIONS = [
  ['codex', 'CODEX_THREAD_ID'],
  ['claude', 'CLAUDE_CODE_SESSION_ID'],
] as const;
type Agent = (typeof AGENT_SESSIONS)[number][0];

/**
 * Names the submitter, for fair turns in the queue: by a coding agent's session, or else by the
 * terminal.
 */
export const sessionOf = (env: NodeJS.ProcessEnv, otherwise: string): string =>
  agentSessionOf(env) ?? terminalOf() ?? otherwise;

export function agentSessionOf(env: NodeJS.ProcessEnv): string | null {
  for (const [agent, variable] of AGENT_SESSIONS) {
    const id = env[variable];
    if (id !== undefined && id !== '') return sessionOfAgent(agent, id);
  }
  return null;
}

const SUBAGENT_SEPARATOR = '#';

/** Such as `claude:ID`, or `claude:ID#SUBAGENT` for one of the agents within that session. */
export function sessionOfAgent(agent: Agent, id: string, subagent?: string): string {
  const within = subagent === undefined ? '' : `${SUBAGENT_SEPARATOR}${subagent}`;
  return `${agent}:${id}${within}`.slice(0, SUBMITTER_CHARS_MAX);
}

export const withoutSubagent = (session: string): string =>
  session.split(SUBAGENT_SEPARATOR)[0] ?? '';

/** A command's locks, including those from its project's settings; undefined if it has none. */
export async function allLocks(api: ApiClient, spec: JobSpec): Promise<JobSpec['locks']> {
  // The daemon refuses this if it has another protocol or the project's settings are wrong. The job itself
  // reports that later.
  const classified = await api.call('classify', { spec }).catch(nullIfRefused);
  const { locks } = classified ?? spec;
  return locks?.slice();
}
