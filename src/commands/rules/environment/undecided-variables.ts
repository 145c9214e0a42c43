// Without a variable, a test may skip itself and a build may use a default, and both end with 0. So a
// withheld one keeps commands here until the user has decided about it in the project, or has given
// a standing answer for the node.
import { PEERS_MAX as REQUEST_NAMES_MAX } from '../../../protocol/control-requests.ts';
import { ENV_NAME } from '../../../protocol/jobs/job-spec.ts';
import { holdsPath, type Variables } from '../../../util/index.ts';
import type { SecretDecision } from '../secrets/secret-files.ts';
import { secretsCommand, type UndecidedSecret, WHY_SECRET } from '../secrets/undecided-secrets.ts';
import { filterEnv, isSentIn, type PassedOn, type Submitter } from './sent-variables.ts';
import {
  describesMachine,
  isAgentCredential,
  isForBundles,
  isNamedLikeSecret,
  isOfTool,
  isReadByBundlers,
  looksSecret,
  mayBeUserSet,
} from './variable-tables.ts';

/** A variable that another node would lack, although the project has no decision about it. */
export interface UndecidedVariable {
  readonly name: string;
  /**
   * This decides which commands stay for it. One for a `bundle`, and one of a `skipped file` that is
   * not named like a secret, even keep linters here. An `agent key` and a `setting` count only if a
   * source names them. A setting is withheld for a path outside the project, or for want of room.
   */
  readonly kind: 'bundle' | 'skipped file' | 'secret' | 'agent key' | 'setting';
  /** Why it is withheld. A `place` is a path outside the project, or one of this machine. */
  readonly why: 'skipped file' | 'name' | 'value' | 'size' | 'place';
  /** Whether `secrets send` is to be advised. No agent is told to send its own key. */
  readonly isSendable: boolean;
  /** The standing answers that decide about it. */
  readonly answers: readonly SecretDecision[];
}

export const answerDecides = (
  answer: SecretDecision | undefined,
  { answers }: UndecidedVariable,
): boolean => answer !== undefined && answers.includes(answer);

export const countsOnlyIfNamed = ({ kind }: UndecidedVariable): boolean =>
  kind === 'agent key' || kind === 'setting';

export function undecidedVariables(submitter: Submitter): UndecidedVariable[] {
  const { variables, decisions, ofSkippedFiles = [] } = submitter;
  // A proxy of /etc/environment needs no decision either, since most nodes have their own.
  const passed = filterEnv({ ...submitter, ofPam: [] });
  const settings = new Set(withheldSettings(passed, variables));
  // `meshwork secrets` takes no other names.
  const withheld = Object.keys(variables)
    .filter((name) => !isSentIn(passed, name) && decisions[name] !== 'skip' && ENV_NAME.test(name))
    .toSorted();
  const sendable = new Set(sendableAmong(withheld, submitter)).difference(new Set(passed.tooMuch));

  const isSecret = (name: string): boolean =>
    passed.secrets.includes(name) ||
    (looksSecret(name, variables[name] ?? '') &&
      !describesMachine(name) &&
      decisions[name] !== 'send');
  const kindOf = (name: string): UndecidedVariable['kind'] | null => {
    if (isForBundles(name)) return 'bundle';
    if (passed.ofSkippedFiles.includes(name)) return 'skipped file';
    if (!isSecret(name)) return settings.has(name) ? 'setting' : null;
    if (isAgentCredential(name, variables)) return 'agent key';
    return sendable.has(name) ? 'secret' : 'setting';
  };
  const whyOf = (name: string, kind: UndecidedVariable['kind']): UndecidedVariable['why'] => {
    if (passed.tooMuch.includes(name)) return 'size';
    if (kind === 'setting') return 'place';
    if (ofSkippedFiles.includes(name)) return 'skipped file';
    if (!isSecret(name)) return 'place';
    return isNamedLikeSecret(name) ? 'name' : 'value';
  };
  const answersFor = (name: string): SecretDecision[] => {
    if (!isSecret(name) || !sendable.has(name)) return [];
    return [
      ...(ofSkippedFiles.includes(name) ? [] : (['send'] as const)),
      // A bundle without its key is wrong for good, and nothing tries it again.
      ...(isReadByBundlers(name) ? [] : (['skip'] as const)),
    ];
  };
  return withheld.flatMap((name) => {
    const kind = kindOf(name);
    if (kind === null) return [];
    const why = whyOf(name, kind);
    return { name, kind, why, isSendable: sendable.has(name), answers: answersFor(name) };
  });
}

/** The same for a shell in no project. */
export function undecidedInShell(variables: Variables): UndecidedVariable[] {
  const [, folderOfHomes = ''] = (variables['HOME'] ?? '').split('/');
  return undecidedVariables({
    variables,
    login: {},
    loginThere: [],
    named: {},
    decisions: {},
    roots: [],
    topNames: new Set([folderOfHomes]),
    isOtherPlatform: false,
  });
}

/** The secret variables of a shell that a standing answer covers. */
export const secretsToAnswer = (variables: Variables): string[] =>
  undecidedInShell(variables)
    .filter(({ answers }) => answers.length > 0)
    .map(({ name }) => name);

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
  value: 'with a password or key in its value',
  'skipped file': 'set by a skipped file',
  place: 'with a path of this machine',
  size: 'too long or too many',
};

export function asSecret({ name, why, isSendable, answers }: UndecidedVariable): UndecidedSecret {
  const inProject = isSendable ? 'either' : 'skip only';
  const isAnswerable = answers.includes('send') && answers.includes('skip');
  return {
    name: wordFor(name),
    why: WHY_IT_COUNTS[why],
    choice: isAnswerable ? 'standing answer' : inProject,
  };
}

/** `secrets send` sends no path outside the project. */
function sendableAmong(names: readonly string[], submitter: Submitter): string[] {
  const sending = Object.fromEntries(names.map((name) => [name, 'send'] as const));
  const variables = Object.fromEntries(
    names.map((name) => [name, submitter.variables[name] ?? '']),
  );
  const passed = filterEnv({ ...submitter, variables, decisions: sending });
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
