// A build that lacks a variable may end with 0 all the same. So a command that may use a withheld
// secret stays here until the user has decided, as for a file such as `.env`.
import { PEERS_MAX as REQUEST_NAMES_MAX } from '../../../protocol/control-requests.ts';
import { ENV_NAME } from '../../../protocol/jobs/job-spec.ts';
import { cliCommand, quoteWord, type Variables } from '../../../util/index.ts';
import type { ReasonToStay } from '../reasons-to-stay.ts';
import { ASK_YOUR_USER } from '../secret-files.ts';
import type { Submitter } from './sent-variables.ts';
import {
  describesMachine,
  isAgentCredential,
  isForBundles,
  looksSecret,
} from './variable-tables.ts';

const NAMES_SHOWN_MAX = 5;

/**
 * The withheld variables that keep a command here if it may use them. Most of those with a path
 * outside the project are not among them: they name tools, of which a node has its own.
 */
export function undecidedVariables(
  { variables, named, decisions }: Pick<Submitter, 'variables' | 'named' | 'decisions'>,
  isSent: (name: string) => boolean,
): string[] {
  const isUndecided = ([name, value]: [string, string]): boolean => {
    if (Object.hasOwn(named, name) || decisions[name] === 'skip') return false;
    if (isForBundles(name)) return !isSent(name);
    return decisions[name] !== 'send' && looksSecret(name, value) && !describesMachine(name);
  };
  const names = Object.entries(variables)
    .filter(isUndecided)
    .map(([name]) => name);
  // `meshwork secrets` takes no other names.
  return names.filter((name) => ENV_NAME.test(name)).toSorted();
}

/**
 * Null if there are no names. Of many, the further ones are named after the decision.
 * @param wasSearched false if the names count only because the search of the sources has failed
 */
export function stayForVariables(
  names: readonly string[],
  variables: Variables,
  wasSearched: boolean,
): ReasonToStay | null {
  if (names.length === 0) return null;

  // No agent is told to send its own key, and `secrets send` sends no path outside the project.
  const secrets = names.filter(
    (name) => looksSecret(name, variables[name] ?? '') && !isAgentCredential(name, variables),
  );
  const decision = secrets.length > 0 ? 'send' : 'skip';
  const words = (secrets.length > 0 ? secrets : names).slice(0, NAMES_SHOWN_MAX).map(wordFor);

  const [what, pronoun] =
    words.length === 1
      ? ['a variable that is not sent', 'it']
      : ['variables that are not sent', 'them'];
  const cause = wasSearched ? `it may use ${what}` : 'the search for variables failed';
  const command = cliCommand(`secrets ${decision} ${words.join(' ')}`);
  const effect =
    decision === 'send'
      ? `sends ${pronoun}, \`secrets skip\` leaves ${pronoun} out`
      : 'lets it run elsewhere without';
  return { kind: 'secret variable', text: `${cause} (\`${command}\` ${effect}). ${ASK_YOUR_USER}` };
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
  const text = `variables have their values from a skipped file (${choiceForSkipped(names)}). ${ASK_YOUR_USER}`;
  return { kind: 'secret variable', text };
}

/** `meshwork secrets` takes a name with small letters for a file, unless it begins with `$`. */
const wordFor = (name: string): string =>
  name === name.toUpperCase() ? name : quoteWord(`$${name}`);
