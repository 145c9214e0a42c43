// Without a variable, a test may skip itself and a build may use a default, and both end with 0. So a
// command that may use a withheld one stays here until the user has decided, as for a file such as
// `.env`.
import { PEERS_MAX as REQUEST_NAMES_MAX } from '../../../protocol/control-requests.ts';
import { ENV_NAME } from '../../../protocol/jobs/job-spec.ts';
import { holdsPath, type Variables } from '../../../util/index.ts';
import { secretsCommand, type UndecidedSecret, WHY_SECRET } from '../secrets/undecided-secrets.ts';
import { filterEnv, isSentIn, type PassedOn, type Submitter } from './sent-variables.ts';
import {
  describesMachine,
  isAgentCredential,
  isForBundles,
  isNamedLikeSecret,
  isOfTool,
  looksSecret,
  mayBeUserSet,
} from './variable-tables.ts';

/** A variable that another node would lack, although the user has not accepted that. */
export interface UndecidedVariable {
  readonly name: string;
  /**
   * This decides which commands stay for it. A `setting` is withheld for its value, such as a path
   * outside the project, or for want of room. One of a `skipped file` is not named like a secret.
   * That and one for a `bundle` count even if nothing names them.
   */
  readonly kind: 'bundle' | 'secret' | 'skipped file' | 'setting';
  /** Why it is withheld. A `place` is a path outside the project, or one of this machine. */
  readonly why: 'skipped file' | 'password in url' | 'name' | 'token' | 'size' | 'place';
}

/** The withheld variables that keep a command here if it may use them. */
export function undecidedVariables(submitter: Submitter): UndecidedVariable[] {
  const { variables, decisions, ofSkippedFiles = [] } = submitter;
  // A proxy of /etc/environment needs no decision either, since most nodes have their own.
  const passed = filterEnv({ ...submitter, ofPam: [] });
  const settings = new Set(withheldSettings(passed, variables));
  const tooMuch = new Set(passed.tooMuch);

  const kindOf = (name: string): UndecidedVariable['kind'] | null => {
    // `meshwork secrets` takes no other names.
    if (isSentIn(passed, name) || decisions[name] === 'skip' || !ENV_NAME.test(name)) return null;
    if (isForBundles(name)) return 'bundle';
    if (passed.ofSkippedFiles.includes(name)) return 'skipped file';
    if (passed.withPasswords.includes(name)) return 'secret';

    const isSecret = looksSecret(name, variables[name] ?? '') && !describesMachine(name);
    if (isSecret && decisions[name] !== 'send') return 'secret';
    return settings.has(name) ? 'setting' : null;
  };
  const whyOf = (name: string, kind: UndecidedVariable['kind']): UndecidedVariable['why'] => {
    if (tooMuch.has(name)) return 'size';
    if (kind === 'setting') return 'place';
    if (ofSkippedFiles.includes(name)) return 'skipped file';
    if (passed.withPasswords.includes(name)) return 'password in url';
    if (!looksSecret(name, variables[name] ?? '')) return 'place';
    return isNamedLikeSecret(name) ? 'name' : 'token';
  };
  return Object.keys(variables)
    .toSorted()
    .flatMap((name) => {
      const kind = kindOf(name);
      return kind === null ? [] : { name, kind, why: whyOf(name, kind) };
    });
}

/** Leaves out those of tools and environments, of which a node has its own. */
function withheldSettings(passed: PassedOn, variables: Variables): string[] {
  const withPaths = passed.outside
    .filter(({ name, path }) => !isOfTool(name) && !isInstallation(path, variables))
    .map(({ name }) => name);
  return [...withPaths, ...passed.tooMuch, ...passed.ofMachine.filter(mayBeUserSet)];
}

/** Whether a path lies in the active environment, or is a folder whose programs are in the PATH. */
function isInstallation(path: string, variables: Variables): boolean {
  const { CONDA_PREFIX, VIRTUAL_ENV, PATH = '', HOME } = variables;
  if ([CONDA_PREFIX, VIRTUAL_ENV].some((folder) => folder && holdsPath(folder, path))) return true;
  return path !== HOME && PATH.split(':').includes(`${path}/bin`);
}

const WHY_IT_COUNTS: Readonly<Record<UndecidedVariable['why'], string>> = {
  name: WHY_SECRET.name,
  token: 'with a token as its value',
  'password in url': WHY_SECRET['url password'],
  'skipped file': 'set by a skipped file',
  place: 'with a path of this machine',
  size: 'too long or too many',
};

export function asSecrets(
  variables: readonly UndecidedVariable[],
  submitter: Submitter,
): UndecidedSecret[] {
  if (variables.length === 0) return [];
  const names = variables.map(({ name }) => name);
  const sendable = new Set(sendableAmong(names, submitter));
  return variables.map(({ name, why }) => ({
    name: wordFor(name),
    why: WHY_IT_COUNTS[why],
    choice: sendable.has(name) ? 'either' : 'skip only',
  }));
}

/** No agent is told to send its own key, and `secrets send` sends no path outside the project. */
function sendableAmong(names: readonly string[], submitter: Submitter): string[] {
  const sending = Object.fromEntries(names.map((name) => [name, 'send'] as const));
  const passed = filterEnv({ ...submitter, decisions: { ...submitter.decisions, ...sending } });
  return names.filter(
    (name) => isSentIn(passed, name) && !isAgentCredential(name, submitter.variables),
  );
}

/** One command for all these variables of skipped files, or for as many as it takes. */
export function choiceForSkipped(names: readonly string[]): string {
  const words = names.slice(0, REQUEST_NAMES_MAX).map(wordFor);
  const command = secretsCommand('skip', words);
  return `\`${command}\` lets commands run elsewhere without them, \`secrets send\` sends them`;
}

/** `meshwork secrets` takes a name with small letters for a file, unless it begins with `$`. */
export const wordFor = (name: string): string => (name === name.toUpperCase() ? name : `$${name}`);
