// Without a variable, a test may skip itself and a build may use a default, and both end with 0. So a
// command that may use a withheld one stays here until the user has decided, as for a file such as
// `.env`.
import { PEERS_MAX as REQUEST_NAMES_MAX } from '../../../protocol/control-requests.ts';
import { ENV_NAME } from '../../../protocol/jobs/job-spec.ts';
import { cliCommand, holdsPath, quoteWord, type Variables } from '../../../util/index.ts';
import type { ReasonToStay } from '../reasons-to-stay.ts';
import { ASK_YOUR_USER } from '../secret-files.ts';
import { hasUrlWithPassword } from './secret-values.ts';
import { filterEnv, isSentIn, type PassedOn, type Submitter } from './sent-variables.ts';
import {
  describesMachine,
  isAgentCredential,
  isForBundles,
  isOfTool,
  looksSecret,
  mayBeUserSet,
} from './variable-tables.ts';

const NAMES_SHOWN_MAX = 10;

/** A variable that another node would lack, although the user has not accepted that. */
export interface UndecidedVariable {
  readonly name: string;
  /**
   * This decides which commands stay for it. A `setting` is withheld for its value, such as a path
   * outside the project, or for want of room. One of a `skipped file` is not named like a secret.
   */
  readonly kind: 'bundle' | 'secret' | 'skipped file' | 'setting';
  /** Why it is withheld. A `place` is a path outside the project, or one of this machine. */
  readonly why: 'skipped file' | 'password in url' | 'name' | 'size' | 'place';
  /**
   * It counts even if nothing names it. Bundlers, tools such as pip, and the libraries of databases
   * read variables unasked.
   */
  readonly isReadUnasked: boolean;
}

/** The withheld variables that keep a command here if it may use them. */
export function undecidedVariables(submitter: Submitter): UndecidedVariable[] {
  const { variables, decisions, ofSkippedFiles = [] } = submitter;
  // A proxy of /etc/environment needs no decision either, since most nodes have their own.
  const passed = filterEnv({ ...submitter, ofPam: [] });
  const settings = new Set(withheldSettings(passed, variables));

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
    if (passed.tooMuch.includes(name)) return 'size';
    if (kind === 'setting') return 'place';
    if (ofSkippedFiles.includes(name)) return 'skipped file';
    if (passed.withPasswords.includes(name)) return 'password in url';
    return looksSecret(name, variables[name] ?? '') ? 'name' : 'place';
  };
  return Object.keys(variables)
    .toSorted()
    .flatMap((name) => {
      const kind = kindOf(name);
      if (kind === null) return [];
      const isReadUnasked =
        kind === 'secret' ? hasUrlWithPassword(variables[name] ?? '') : kind !== 'setting';
      return { name, kind, why: whyOf(name, kind), isReadUnasked };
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

/**
 * Null if there are no names. Of many, the further ones are named after the decision.
 * @param wasSearched false if the names count only because the search of the sources has failed
 */
export function stayForVariables(
  allNames: readonly string[],
  submitter: Submitter,
  wasSearched: boolean,
): ReasonToStay | null {
  const names = allNames.slice(0, NAMES_SHOWN_MAX);
  if (names.length === 0) return null;

  const what = names.length === 1 ? 'a variable that is not sent' : 'variables that are not sent';
  const cause = wasSearched ? `it may use ${what}` : 'the search for variables failed';
  const choice = choiceFor(names, sendableAmong(names, submitter));
  return { kind: 'secret variable', text: `${cause} (${choice}). ${ASK_YOUR_USER}` };
}

/** No agent is told to send its own key, and `secrets send` sends no path outside the project. */
function sendableAmong(names: readonly string[], submitter: Submitter): string[] {
  const sending = Object.fromEntries(names.map((name) => [name, 'send'] as const));
  const passed = filterEnv({ ...submitter, decisions: { ...submitter.decisions, ...sending } });
  return names.filter(
    (name) => isSentIn(passed, name) && !isAgentCredential(name, submitter.variables),
  );
}

/** Begins with a command that decides about all the names. */
function choiceFor(names: readonly string[], sendable: readonly string[]): string {
  const words = names.map(wordFor).join(' ');
  if (sendable.length === names.length) {
    const pronoun = names.length === 1 ? 'it' : 'them';
    const command = cliCommand(`secrets send ${words}`);
    return `\`${command}\` sends ${pronoun}, \`secrets skip\` leaves ${pronoun} out`;
  }

  const skipping = `\`${cliCommand(`secrets skip ${words}`)}\` lets it run elsewhere without`;
  if (sendable.length === 0) return skipping;
  return `${skipping}, and \`secrets send\` can send ${sendable.join(', ')}`;
}

/** One command for all these variables of skipped files, or for as many as it takes. */
export function choiceForSkipped(names: readonly string[]): string {
  const words = names.slice(0, REQUEST_NAMES_MAX).map(wordFor);
  const command = cliCommand(`secrets skip ${words.join(' ')}`);
  return `\`${command}\` lets commands run elsewhere without them, \`secrets send\` sends them`;
}

/**
 * Even a check stays, whatever its sources name: a library may read such a variable, and without it
 * turn to another database.
 */
export function stayForSkipped(names: readonly string[]): ReasonToStay {
  const text = `a skipped file sets variables of its shell (${choiceForSkipped(names)}). ${ASK_YOUR_USER}`;
  return { kind: 'secret variable', text };
}

/** `meshwork secrets` takes a name with small letters for a file, unless it begins with `$`. */
const wordFor = (name: string): string =>
  name === name.toUpperCase() ? name : quoteWord(`$${name}`);
