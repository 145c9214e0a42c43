import { withSession } from '../../platform/machine/login-variables.ts';
import type { LoginEnvironment } from '../../platform/machine/machine-interface.ts';
import type { SmallFileReader } from '../../platform/files/small-file-reader.ts';
import {
  functionIn,
  isInheritedVariable,
  withoutWrappers,
} from '../../protocol/jobs/inherited-variables.ts';
import type { AttemptSpec, ClientEnvironment } from '../../protocol/jobs/job-spec.ts';
import { LOGIN_NAMES_MAX, type LoginReport, VARIABLE_CHARS_MAX } from '../../protocol/jobs/jobs.ts';
import type { Config } from '../../settings/config-schema.ts';
import type { JobId, Variables } from '../../util/index.ts';
import { withoutLocale, withUsableLocales } from '../rules/environment/locales.ts';
import { systemPathsIn } from '../rules/environment/named-paths.ts';

/** Which variables a submitter may set: names, possibly with a * at the end, or * alone for all. */
type EnvironmentRules = Pick<Config['exec'], 'mode' | 'env_allow'>;

/**
 * What a command learns of meshwork, so that a `meshwork` within it finds the same daemon and names
 * its parent job.
 */
interface JobPlace {
  readonly job: JobId;
  /** MESHWORK_HOME; null if it is the default one. */
  readonly home: string | null;
}

/**
 * The environment of a command that another node submitted: this node's login environment,
 * overridden by the sent variables that `exec.env_allow` lists. If `exec.mode` is `commands`, a `*`
 * in that list covers only the variables that every job inherits, such as LANG, because others can
 * make one command run another (PATH, LD_PRELOAD, BASH_ENV, GIT_CONFIG_*, NODE_OPTIONS). A locale
 * that this machine lacks is replaced by one that it has.
 */
export function jobEnvironment(
  login: Pick<LoginEnvironment, 'env' | 'locales' | 'runtimeFolder'>,
  spec: Pick<AttemptSpec, 'env' | 'odd_env' | 'path_first' | 'named_locales'>,
  place: JobPlace,
  rules: EnvironmentRules,
): Record<string, string> {
  // An LC_ALL or LC_NUMERIC of this machine would win over the submitter's LANG.
  const bringsLocale = 'LANG' in spec.env && maySet('LANG', rules);
  const ofLogin = withSession(login);
  const env: Record<string, string> = { ...(bringsLocale ? withoutLocale(ofLogin) : ofLogin) };
  if (spec.path_first !== undefined && maySet('PATH', rules)) {
    env['PATH'] = [...new Set([...spec.path_first, ...(env['PATH'] ?? '').split(':')])].join(':');
  }

  // `odd_env` has the variables with names such as `a.b`.
  for (const [name, value] of Object.entries({ ...spec.odd_env, ...spec.env })) {
    // Functions are accepted only in a job's context, where they are checked against `exec.deny`.
    if (!isOfMeshwork(name) && functionIn(name) === '' && maySet(name, rules)) env[name] = value;
  }

  // The `named_locales` were set by `--env`, and are never replaced.
  return {
    ...withUsableLocales(env, login.locales ?? [], spec.named_locales),
    ...meshworkVariables(place),
  };
}

/**
 * The environment of a command that runs where it was submitted: its submitter's own, and what
 * `--env` adds.
 * @param submitter has PWD only if that names the command's directory
 */
export function environmentHere(
  submitter: ClientEnvironment,
  spec: Pick<AttemptSpec, 'env'>,
  place: JobPlace & { readonly cwd: string },
): Record<string, string> {
  // A shell sets `_` to the program that it starts, which was meshwork here.
  const { _: _program, ...own } = withoutWrappers(submitter);
  const env = Object.fromEntries(
    Object.entries({ ...own, ...spec.env }).filter(([name]) => !isOfMeshwork(name)),
  );
  return { ...env, PWD: submitter['PWD'] ?? place.cwd, ...meshworkVariables(place) };
}

/**
 * Tells an origin which variables of its own login it need not send, and whether this node has its
 * locale. That it must send in any case.
 */
export function reportOfLogin({
  env,
  locales = [],
}: Pick<LoginEnvironment, 'env' | 'locales'>): LoginReport {
  const names = Object.keys(withoutLocale(env)).filter((name) => name.length <= VARIABLE_CHARS_MAX);
  return { login_names: names.slice(0, LOGIN_NAMES_MAX), locales: [...locales] };
}

/**
 * Of a job's `env_if_found`, the variables whose places exist here. A JAVA_HOME that leads nowhere
 * would break the tools that work without it.
 */
export async function variablesWithPlaces(
  offered: Variables,
  at: {
    readonly env: Variables;
    readonly exec: EnvironmentRules;
    readonly reader: SmallFileReader;
  },
): Promise<Variables> {
  const found: Record<string, string> = {};
  for (const [name, value] of Object.entries(offered)) {
    if (Object.hasOwn(at.env, name) || isOfMeshwork(name) || !maySet(name, at.exec)) continue;
    const isThere = await Promise.all(systemPathsIn(value).map((path) => at.reader.exists(path)));
    if (!isThere.includes(false)) found[name] = value;
  }
  return found;
}

export interface Account {
  /** What the command gets here so far. */
  readonly env: Variables;
  readonly reader: SmallFileReader;
  /** Whether the node lets a submitter set a variable. */
  readonly maySet: (name: string) => boolean;
}

export const maySet = (name: string, rules: EnvironmentRules): boolean =>
  rules.env_allow.some((item) => allows(item, name, rules));

const isOfMeshwork = (name: string): boolean => name.startsWith('MESHWORK_');

const meshworkVariables = ({ job, home }: JobPlace): Record<string, string> =>
  home === null ? { MESHWORK_JOB_ID: job } : { MESHWORK_JOB_ID: job, MESHWORK_HOME: home };

function allows(pattern: string, name: string, { mode }: EnvironmentRules): boolean {
  if (pattern === '*') return mode !== 'commands' || isInheritedVariable(name);
  return pattern.endsWith('*') ? name.startsWith(pattern.slice(0, -1)) : name === pattern;
}
