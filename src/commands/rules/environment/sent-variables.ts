// Decides which of the submitter's environment variables are sent to another node.
import { functionIn } from '../../../protocol/inherited-variables.ts';
import {
  ANY_ENV_NAME,
  type AttemptSpec,
  type ClientEnvironment,
  ENV_NAME,
  ENV_NAMES_MAX,
  ENV_VALUE_CHARS_MAX,
  PATH_CHARS_MAX,
  PATH_FIRST_MAX,
} from '../../../protocol/job-spec.ts';
import type { SecretDecision } from '../secret-files.ts';
import { isSystemPath } from '../system-paths.ts';
import { isProxy, isProxyOnThisMachine } from './local-ports.ts';
import {
  findOutsidePath,
  type OutsidePath,
  type PathContext,
  systemPathsIn,
  translatePaths,
} from './named-paths.ts';
import { withoutServers } from './server-tools.ts';
import {
  describesLoginMachine,
  describesMachine,
  fitsOnePlatform,
  isAgentCredential,
  loginFitsOnePlatform,
  looksSecret,
  mayBeUserSet,
  namesToolFolder,
} from './variable-tables.ts';

/** Limit for names and values together, in characters. They share a message with the command. */
export const PASSED_CHARS_MAX = 256 * 1024;

export interface Submitter extends PathContext {
  readonly variables: ClientEnvironment;
  /** What a login shell sets at the submitter's node. */
  readonly login: Readonly<Record<string, string>>;
  /**
   * The variables that the executor's login sets, which win over those of `login`. Absent if its
   * release does not tell, and then also takes no `env_if_found`.
   */
  readonly loginThere?: readonly string[] | undefined;
  /** The job's `env`, such as from `--env`: sent whatever the names and values are. */
  readonly named: Readonly<Record<string, string>>;
  readonly decisions: Readonly<Record<string, SecretDecision>>;
  /** The executor has another operating system or architecture. */
  readonly isOtherPlatform: boolean;
}

/** The part of a submitter's environment that its command gets on another node. */
export interface PassedOn {
  readonly roots: readonly string[];
  readonly everywhere: Readonly<Record<string, string>>;
  /** Values that name places in the project, with their paths at this node. */
  readonly inProject: Readonly<Record<string, string>>;
  /** Variables of the login that name places of the system, which the executor may lack. */
  readonly ifFound: Readonly<Record<string, string>>;
  /**
   * Entries to put before the executor's PATH: the project's, then system folders that a login
   * shell lacks.
   */
  readonly path: readonly string[];
  /** Not sent, or without some entries, because they name a path outside the project. */
  readonly outside: readonly { readonly name: string; readonly path: string }[];
  /** Not sent, because they are named like secrets and nobody has decided about them. */
  readonly secrets: readonly string[];
  readonly tooMuch: readonly string[];
  /**
   * Not sent, because each node has its own, although the user seems to have set them for this
   * command.
   */
  readonly ofMachine: readonly string[];
  /** Not sent, because they are right only for the submitter's platform. */
  readonly ofPlatform: readonly string[];
}

/**
 * Chooses which variables of a submitter go to another node (docs/reference/commands.md,
 * "Environment of a command").
 */
export function filterEnv(submitter: Submitter): PassedOn {
  const { login, loginThere, named, decisions, roots } = submitter;
  const variables = withoutServers(submitter.variables);
  const everywhere: Record<string, string> = { ...named };
  const inProject: Record<string, string> = {};
  const ifFound: Record<string, string> = {};
  const outside: { name: string; path: string }[] = [];
  const secrets: string[] = [];
  const tooMuch: string[] = [];
  const ofPlatform: string[] = [];
  const ofMachine: string[] = [];
  const hasOwnProxy = Object.entries({ ...variables, ...named }).some(
    ([name, value]) => isProxy(name) && login[name] !== value && !isProxyOnThisMachine(name, value),
  );
  let namesLeft = ENV_NAMES_MAX - Object.keys(named).length;
  let charsLeft = PASSED_CHARS_MAX;
  // If there is no room for all, those of the login give way.
  const rankOf = (name: string): number => Number(login[name] === variables[name]);
  const names = Object.keys(variables).toSorted();
  for (const name of names.toSorted((one, other) => rankOf(one) - rankOf(other))) {
    const value = variables[name] ?? '';
    if (name === 'PATH' || Object.hasOwn(named, name) || functionIn(name) !== '') continue;
    const decision = Object.hasOwn(decisions, name) ? decisions[name] : undefined;
    // If a proxy variable is sent, NO_PROXY is sent with it, even if the login shell set NO_PROXY.
    const goesWithProxy = hasOwnProxy && isNoProxy(name);
    const isOfLogin = decision === undefined && login[name] === value && !goesWithProxy;
    if (decision === 'skip' || (isOfLogin && isLeftToNode(name, loginThere))) continue;
    if (decision === undefined && (describesMachine(name) || isProxyOnThisMachine(name, value))) {
      if (isProxy(name) || (mayBeUserSet(name) && findOutsidePath(value, submitter).isInProject))
        ofMachine.push(name);
      continue;
    }
    if (decision === undefined && looksSecret(name, value)) {
      if (!isAgentCredential(name, variables)) secrets.push(name);
      continue;
    }
    if (value.length > ENV_VALUE_CHARS_MAX || !ANY_ENV_NAME.test(name)) {
      tooMuch.push(name);
      continue;
    }
    const isForOnePlatform = (isOfLogin ? loginFitsOnePlatform : fitsOnePlatform)(name, value);
    if (decision === undefined && submitter.isOtherPlatform && isForOnePlatform) {
      if (!namesToolFolder(name)) ofPlatform.push(name);
      continue;
    }
    const sent = withoutOutsidePaths(name, value, submitter);
    if (sent.outside !== null && !namesToolFolder(name)) outside.push({ name, path: sent.outside });
    if (sent.value === null) continue;
    const [place] = isOfLogin && !sent.isInProject ? systemPathsIn(sent.value) : [];
    if (place !== undefined && (loginThere === undefined || !ENV_NAME.test(name))) {
      if (sent.outside === null) outside.push({ name, path: place });
      continue;
    }
    const chars = name.length + sent.value.length;
    if (namesLeft <= 0 || chars > charsLeft) {
      tooMuch.push(name);
      continue;
    }
    namesLeft -= 1;
    charsLeft -= chars;
    if (place === undefined) (sent.isInProject ? inProject : everywhere)[name] = sent.value;
    else ifFound[name] = sent.value;
  }
  const path = Object.hasOwn(named, 'PATH') ? [] : pathFirst(submitter);
  const withheld = { outside, secrets, tooMuch, ofPlatform, ofMachine };
  return { roots, everywhere, inProject, ifFound, path, ...withheld };
}

const isNoProxy = (name: string): boolean => /^no_proxy$/i.test(name);

/** Whether the executor does without this variable of the submitter's login, or has its own. */
const isLeftToNode = (name: string, loginThere: Submitter['loginThere']): boolean =>
  loginThere?.includes(name) === true ||
  describesMachine(name) ||
  describesLoginMachine(name) ||
  isProxy(name) ||
  isNoProxy(name);

type SentValue = OutsidePath & { readonly value: string | null };

/**
 * Removes entries outside project and system folders from a path list. Other values are sent whole
 * or not at all.
 */
function withoutOutsidePaths(name: string, value: string, context: PathContext): SentValue {
  const whole = findOutsidePath(value, context);
  if (!isPathList(name, value)) return { value: whole.outside === null ? value : null, ...whole };
  const checked = value.split(':').map((entry) => ({ entry, ...findOutsidePath(entry, context) }));
  const kept = checked.filter((entry) => entry.outside === null);
  const isEmpty = kept.every(({ entry }) => entry === '') && kept.length < checked.length;
  return {
    value: isEmpty ? null : kept.map(({ entry }) => entry).join(':'),
    outside: checked.find((entry) => entry.outside !== null)?.outside ?? null,
    isInProject: kept.some((entry) => entry.isInProject),
  };
}

/** True for variables like PYTHONPATH, whose entries can be left out one by one. */
function isPathList(name: string, value: string): boolean {
  if (/(?:PATH|PATHS|_DIRS)$/i.test(name)) return !value.includes('://');
  const entries = value.split(':');
  return entries.length > 1 && entries.every((entry) => entry === '' || entry.startsWith('/'));
}

/**
 * Entries to prepend to the executor's PATH: the project's, and on the same platform non-login
 * system folders.
 */
function pathFirst({ variables, login, isOtherPlatform, ...ground }: Submitter): string[] {
  const usual = new Set((login['PATH'] ?? '').split(':'));
  const entries = [...new Set((variables['PATH'] ?? '').split(':'))].filter(
    (entry) => entry !== '' && entry.length <= PATH_CHARS_MAX,
  );
  const isOfProject = (entry: string): boolean =>
    entry.startsWith('/')
      ? findOutsidePath(entry, ground).isInProject
      : !/^(?:\.\.|~)(?:\/|$)/.test(entry);
  const ofProject = entries.filter(isOfProject);
  if (isOtherPlatform) return ofProject.slice(0, PATH_FIRST_MAX);
  const ofSystem = entries.filter(
    (entry) => !usual.has(entry) && !ofProject.includes(entry) && isSystemPath(entry),
  );
  return [...ofProject, ...ofSystem].slice(0, PATH_FIRST_MAX);
}

/**
 * The command's variables at its executor. `tree`: the project's root there; null leaves paths as
 * they are here.
 */
export function variablesThere(
  { roots, everywhere, inProject, ifFound, path }: PassedOn,
  tree: string | null,
): Pick<AttemptSpec, 'env' | 'odd_env' | 'env_if_found' | 'path_first'> {
  const there = (value: string): string =>
    tree === null ? value : translatePaths(value, roots, tree);
  const moved = Object.entries(inProject).map(([name, value]) => [name, there(value)]);
  const all: [string, string][] = Object.entries({ ...everywhere, ...Object.fromEntries(moved) });
  const odd = all.filter(([name]) => !ENV_NAME.test(name));
  return {
    env: Object.fromEntries(all.filter(([name]) => ENV_NAME.test(name))),
    ...(odd.length > 0 && { odd_env: Object.fromEntries(odd) }),
    ...(Object.keys(ifFound).length > 0 && { env_if_found: ifFound }),
    ...(path.length > 0 && { path_first: path.map(there) }),
  };
}
