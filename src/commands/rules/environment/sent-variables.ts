import { functionIn } from '../../../protocol/jobs/inherited-variables.ts';
import {
  ANY_ENV_NAME,
  type AttemptSpec,
  type ClientEnvironment,
  ENV_NAME,
  ENV_NAMES_MAX,
  ENV_VALUE_CHARS_MAX,
  PATH_CHARS_MAX,
  PATH_FIRST_MAX,
} from '../../../protocol/jobs/job-spec.ts';
import type { Variables } from '../../../util/index.ts';
import type { SecretDecision } from '../secrets/secret-files.ts';
import { isSystemPath } from '../system-paths.ts';
import { isNoProxy, isProxy, isProxyOnThisMachine } from './local-ports.ts';
import {
  findOutsidePath,
  type OutsidePath,
  type PathContext,
  systemPathsIn,
  translatePaths,
} from './named-paths.ts';
import { holdsSecret } from './secret-values.ts';
import { withoutServers } from './server-tools.ts';
import {
  choosesGpu,
  describesLoginMachine,
  describesMachine,
  fitsOnePlatform,
  isAgentCredential,
  isOfEngineHere,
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
  readonly login: Variables;
  /** The names in `login` that come from /etc/environment and the like, and not from a profile. */
  readonly ofPam?: readonly string[] | undefined;
  /** The variables that the executor's login sets, which win over those of `login`. */
  readonly loginThere: readonly string[];
  /** The job's `env`, such as from `--env`: sent whatever the names and values are. */
  readonly named: Variables;
  readonly decisions: Readonly<Record<string, SecretDecision>>;
  /** The variables that are secrets because a skipped file sets them. */
  readonly ofSkippedFiles?: readonly string[] | undefined;
  /** The executor has another operating system or architecture. */
  readonly isOtherPlatform: boolean;
}

/** What a command gets of its submitter's environment on another node, and what it does not. */
export interface PassedOn {
  readonly roots: readonly string[];
  /** Values that are the same on any node. */
  readonly everywhere: Variables;
  /** Values that name places in the project, with their paths at this node. */
  readonly inProject: Variables;
  /** Variables of the login that name places of the system, which the executor may lack. */
  readonly ifFound: Variables;
  /**
   * Entries to put before the executor's PATH: the project's, then system folders that a login
   * shell lacks.
   */
  readonly path: readonly string[];
  /** Not sent, or without some entries, because they name a path outside the project. */
  readonly outside: readonly { readonly name: string; readonly path: string }[];
  /** Not sent, because their names or values show secrets and nobody has decided about them. */
  readonly secrets: readonly string[];
  /** Not sent, because a skipped file sets them and nobody has decided about them. */
  readonly ofSkippedFiles: readonly string[];
  /** Not sent, because a message has no room for them, or their names are unusable. */
  readonly tooMuch: readonly string[];
  /**
   * Not sent, because each node has its own, although the user seems to have set them for this
   * command.
   */
  readonly ofMachine: readonly string[];
  /** Not sent, because they are right only for the submitter's platform. */
  readonly ofPlatform: readonly string[];
}

/** The fields of `PassedOn` that have the variables which are sent. */
const SENT_AS = ['everywhere', 'inProject', 'ifFound'] as const;
type SentAs = (typeof SENT_AS)[number];

export const isSentIn = (passed: PassedOn, name: string): boolean =>
  SENT_AS.some((sentAs) => Object.hasOwn(passed[sentAs], name));

/** The field of `PassedOn` that names a variable which is not sent. */
type WithheldAs =
  | 'secrets'
  | 'ofSkippedFiles'
  | 'tooMuch'
  | 'ofMachine'
  | 'ofPlatform'
  /** None of these fields names it. */
  | 'unlisted';

interface Variable {
  readonly name: string;
  readonly value: string;
  /** What the user has decided about it with `meshwork secrets`. */
  readonly decision: SecretDecision | undefined;
  /** It has the value that a login shell gives it, and nothing says that the command needs it. */
  readonly isOfLogin: boolean;
}

interface Verdict {
  readonly name: string;
  readonly value: string;
  readonly fate: SentAs | WithheldAs;
  /** A path outside the project, because of which the variable is not sent, or not whole. */
  readonly outside: string | null;
}

/**
 * Chooses which variables of a submitter go to another node (docs/reference/commands.md,
 * "Why is my variable missing on the other machine?").
 */
export function filterEnv(given: Submitter): PassedOn {
  const submitter = { ...given, variables: withoutServers(given.variables), login: loginOf(given) };
  const { named, roots } = submitter;

  const beforeLimits = variablesToJudge(submitter).map((variable) =>
    verdictOn(variable, submitter),
  );
  const verdicts = withinLimits(beforeLimits, ENV_NAMES_MAX - Object.keys(named).length);

  const withFate = (fate: Verdict['fate']) => verdicts.filter((verdict) => verdict.fate === fate);
  const sentAs = (fate: SentAs): Variables =>
    Object.fromEntries(withFate(fate).map(({ name, value }) => [name, value]));
  const withheldAs = (fate: WithheldAs): string[] => withFate(fate).map(({ name }) => name);
  return {
    roots,
    everywhere: { ...named, ...sentAs('everywhere') },
    inProject: sentAs('inProject'),
    ifFound: sentAs('ifFound'),
    path: Object.hasOwn(named, 'PATH') ? [] : pathFirst(submitter),
    outside: verdicts.flatMap(({ name, outside: path }) => (path === null ? [] : { name, path })),
    secrets: withheldAs('secrets'),
    ofSkippedFiles: withheldAs('ofSkippedFiles'),
    tooMuch: withheldAs('tooMuch'),
    ofPlatform: withheldAs('ofPlatform'),
    ofMachine: withheldAs('ofMachine'),
  };
}

/**
 * A variable of /etc/environment counts as one of the login only if the executor has its own. Else it
 * is sent as one of the shell is: jobs on a node without a proxy may depend on that of their origin.
 */
function loginOf({ login, ofPam = [], loginThere }: Submitter): Variables {
  const counts = (name: string): boolean => !ofPam.includes(name) || loginThere.includes(name);
  return Object.fromEntries(Object.entries(login).filter(([name]) => counts(name)));
}

/** Those of the login come last, so that they give way if there is no room for all. */
function variablesToJudge(submitter: Submitter): Variable[] {
  const { variables, login, named, decisions } = submitter;
  const travelsOtherwise = (name: string): boolean =>
    name === 'PATH' || Object.hasOwn(named, name) || functionIn(name) !== '';
  const isAsInLogin = (name: string): boolean => login[name] === variables[name];
  const names = Object.keys(variables)
    .filter((name) => !travelsOtherwise(name))
    .toSorted()
    .toSorted((one, other) => Number(isAsInLogin(one)) - Number(isAsInLogin(other)));

  const sendsProxy = hasOwnProxy(submitter);
  return names.map((name) => {
    const decision = Object.hasOwn(decisions, name) ? decisions[name] : undefined;
    // If a proxy variable is sent, NO_PROXY is sent with it, even if the login shell set NO_PROXY.
    const goesWithProxy = sendsProxy && isNoProxy(name);
    const isOfLogin = decision === undefined && isAsInLogin(name) && !goesWithProxy;
    return { name, value: variables[name] ?? '', decision, isOfLogin };
  });
}

/** Whether the submitter has set a proxy beyond those of the login, which another node can reach. */
const hasOwnProxy = ({ variables, named, login }: Submitter): boolean =>
  Object.entries({ ...variables, ...named }).some(
    ([name, value]) => isProxy(name) && login[name] !== value && !isProxyOnThisMachine(name, value),
  );

const isSent = ({ fate }: Verdict): boolean => SENT_AS.some((sentAs) => sentAs === fate);

function verdictOn(variable: Variable, submitter: Submitter): Verdict {
  const { name, value, decision } = variable;
  const fate = whyWithheld(variable, submitter);
  const verdict: Verdict =
    fate === null ? verdictByPaths(variable, submitter) : { name, value, fate, outside: null };

  // A variable that stays for another reason, such as its name or a path, keeps that reason.
  if (!isSent(verdict) || decision !== undefined) return verdict;
  if (submitter.ofSkippedFiles?.includes(name))
    return { name, value, fate: 'ofSkippedFiles', outside: null };
  return holdsSecret(name, value) ? { name, value, fate: 'secrets', outside: null } : verdict;
}

/** Null if nothing but the paths in its value could keep the variable here. */
function whyWithheld(variable: Variable, submitter: Submitter): WithheldAs | null {
  const { name, value, decision, isOfLogin } = variable;
  if (decision === 'skip') return 'unlisted';
  if (isOfLogin && isLeftToNode(name, submitter.loginThere)) return 'unlisted';

  const isTooMuch = value.length > ENV_VALUE_CHARS_MAX || !ANY_ENV_NAME.test(name);
  if (decision === 'send') return isTooMuch ? 'tooMuch' : null;

  if (isOfEngineHere(name, submitter.variables)) return 'unlisted';
  if (choosesGpu(name, value)) return 'ofMachine';
  if (describesMachine(name) || isProxyOnThisMachine(name, value))
    return seemsSetForCommand(variable, submitter) ? 'ofMachine' : 'unlisted';
  if (looksSecret(name, value))
    return isAgentCredential(name, submitter.variables) ? 'unlisted' : 'secrets';
  if (isTooMuch) return 'tooMuch';

  const isForOnePlatform = isOfLogin ? loginFitsOnePlatform : fitsOnePlatform;
  if (!submitter.isOtherPlatform || !isForOnePlatform(name, value)) return null;
  return namesToolFolder(name) ? 'unlisted' : 'ofPlatform';
}

const seemsSetForCommand = ({ name, value }: Variable, context: PathContext): boolean =>
  isProxy(name) || (mayBeUserSet(name) && findOutsidePath(value, context).isInProject);

function verdictByPaths(variable: Variable, submitter: Submitter): Verdict {
  const { name, isOfLogin } = variable;
  const cleaned = withoutOutsidePaths(name, variable.value, submitter);
  const { value } = cleaned;
  // Each node has its own folders of tools, so one that is left out here needs no notice.
  const outside = namesToolFolder(name) ? null : cleaned.outside;
  if (value === null) return { name, value: '', fate: 'unlisted', outside };
  if (cleaned.isInProject) return { name, value, fate: 'inProject', outside };

  const [systemPath] = isOfLogin ? systemPathsIn(value) : [];
  if (systemPath === undefined) return { name, value, fate: 'everywhere', outside };

  const canNodeLookForIt = ENV_NAME.test(name);
  if (canNodeLookForIt) return { name, value, fate: 'ifFound', outside };
  return {
    name,
    value,
    fate: 'unlisted',
    outside: cleaned.outside === null ? systemPath : outside,
  };
}

/** Withholds the variables for which a message has no more room, in their order. */
function withinLimits(verdicts: readonly Verdict[], namesMax: number): Verdict[] {
  let namesLeft = namesMax;
  let charsLeft = PASSED_CHARS_MAX;
  return verdicts.map((verdict) => {
    if (!isSent(verdict)) return verdict;

    const chars = verdict.name.length + verdict.value.length;
    if (namesLeft <= 0 || chars > charsLeft) return { ...verdict, fate: 'tooMuch' };
    namesLeft -= 1;
    charsLeft -= chars;
    return verdict;
  });
}

/** Whether the executor does without this variable of the submitter's login, or has its own. */
const isLeftToNode = (name: string, loginThere: Submitter['loginThere']): boolean =>
  loginThere.includes(name) ||
  describesMachine(name) ||
  describesLoginMachine(name) ||
  isProxy(name) ||
  isNoProxy(name);

interface SentValue extends OutsidePath {
  /** Null if nothing of it may be sent. */
  readonly value: string | null;
}

/**
 * Removes entries outside project and system folders from a path list. Other values are sent whole
 * or not at all.
 */
function withoutOutsidePaths(name: string, value: string, context: PathContext): SentValue {
  if (!isPathList(name, value)) {
    const found = findOutsidePath(value, context);
    return { ...found, value: found.outside === null ? value : null };
  }

  const checked = value.split(':').map((entry) => ({ entry, ...findOutsidePath(entry, context) }));
  const kept = checked.filter((entry) => entry.outside === null);
  const hasLostAllEntries = kept.every(({ entry }) => entry === '') && kept.length < checked.length;
  return {
    value: hasLostAllEntries ? null : kept.map(({ entry }) => entry).join(':'),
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
function pathFirst(submitter: Submitter): string[] {
  const { variables, login, isOtherPlatform } = submitter;
  const entries = [...new Set((variables['PATH'] ?? '').split(':'))].filter(
    (entry) => entry !== '' && entry.length <= PATH_CHARS_MAX,
  );

  const ofProject = entries.filter((entry) => isEntryInProject(entry, submitter));
  if (isOtherPlatform) return ofProject.slice(0, PATH_FIRST_MAX);

  const ofLogin = new Set((login['PATH'] ?? '').split(':'));
  const ofSystem = entries.filter(
    (entry) => !ofLogin.has(entry) && !ofProject.includes(entry) && isSystemPath(entry),
  );
  return [...ofProject, ...ofSystem].slice(0, PATH_FIRST_MAX);
}

function isEntryInProject(entry: string, context: PathContext): boolean {
  if (entry.startsWith('/')) return findOutsidePath(entry, context).isInProject;
  const leadsOut = /^(?:\.\.|~)(?:\/|$)/.test(entry);
  return !leadsOut;
}

/**
 * The command's variables at its executor.
 * @param tree the project's root there; null leaves paths as they are here
 */
export function variablesThere(
  { roots, everywhere, inProject, ifFound, path }: PassedOn,
  tree: string | null,
): Pick<AttemptSpec, 'env' | 'odd_env' | 'env_if_found' | 'path_first'> {
  const translated = (value: string): string =>
    tree === null ? value : translatePaths(value, roots, tree);
  const moved = Object.entries(inProject).map(([name, value]) => [name, translated(value)]);
  const all: [string, string][] = Object.entries({ ...everywhere, ...Object.fromEntries(moved) });

  // Names such as `a.b` have a field of their own.
  const odd = all.filter(([name]) => !ENV_NAME.test(name));
  return {
    env: Object.fromEntries(all.filter(([name]) => ENV_NAME.test(name))),
    ...(odd.length > 0 && { odd_env: Object.fromEntries(odd) }),
    ...(Object.keys(ifFound).length > 0 && { env_if_found: ifFound }),
    ...(path.length > 0 && { path_first: path.map(translated) }),
  };
}
