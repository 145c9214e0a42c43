// Words the one notice that names all secrets about which the user has yet to decide, files and
// variables alike, with why each counts.
import { cliCommand, namesOf, quoteWord } from '../../../util/index.ts';
import type { ReasonToStay } from '../reasons-to-stay.ts';
import { choiceOfAnswers, eitherAnswer } from './answer-advice.ts';
import type { SecretKind } from './secret-contents.ts';
import { ASK_YOUR_USER, type SecretDecision } from './secret-files.ts';

/** A notice has room for this many names. */
const NAMES_SHOWN_MAX = 16;
/** For more names, a notice advises `--all`. */
const WORDS_MAX = 8;

export const WHY_SECRET: Readonly<Record<SecretKind, string>> = {
  name: 'named like a secret',
  'private mode': 'readable only by you',
  'private key': 'with a private key',
  'url password': 'with a password in a URL',
  'named value': 'with a value under a name such as password or token',
};

export interface UndecidedSecret {
  /** As `meshwork secrets` takes it: a path relative to the project's root, or a variable. */
  readonly name: string;
  /** Why it counts, as a phrase that fits several names, too. */
  readonly why: string;
  /**
   * - `either`: the user may send or skip it.
   * - `standing answer`: the same, and one answer for all projects does that, too.
   * - `skip only`: it would not be sent anyway, or is the key of a coding agent.
   * - `with its file`: it is a variable that needs a decision only if its file is skipped.
   */
  readonly choice: 'either' | 'standing answer' | 'skip only' | 'with its file';
}

/**
 * The command line that sends these secrets, or leaves them out for good, for the user to copy.
 * @param names relative to the root
 */
export function secretsCommand(decision: SecretDecision, names: readonly string[]): string {
  // A name may begin with a dash, which would look like an option.
  const words = names.map((name) => quoteWord(name.startsWith('-') ? `./${name}` : name));
  return cliCommand(`secrets ${decision} ${words.join(' ')}`);
}

/** @param unanswered the names of the nodes without a standing answer; none if no node has one */
export function stayForSecrets(
  kind: ReasonToStay['kind'],
  root: string,
  secrets: readonly UndecidedSecret[],
  unanswered: readonly string[] = [],
): ReasonToStay {
  const question = {
    root,
    cause: `nobody has decided about ${withReasons(secrets)}`,
    send: secrets.filter(isSendable).map(nameOf),
    skip: secrets.map(nameOf),
  };
  const ofProject = secrets.filter(({ choice }) => choice !== 'standing answer');
  const ways = [
    ...(ofProject.length > 0 ? [wayInProject(ofProject, ofProject.length < secrets.length)] : []),
    ...(ofProject.length < secrets.length ? [wayByAnswer(unanswered)] : []),
  ];

  const text = [question.cause, ...ways.map(({ remedy }) => remedy), ASK_YOUR_USER].join('. ');
  return { kind, text, step: ways.map(({ step }) => step).join('; and '), question };
}

/** How the user can decide: as a sentence of a notice, and as a step that `doctor` shows. */
interface WayOut {
  readonly remedy: string;
  readonly step: string;
}

const wayByAnswer = (nodes: readonly string[]): WayOut => ({
  remedy: choiceOfAnswers(nodes),
  step: `run ${eitherAnswer(nodes)}`,
});

function wayInProject(secrets: readonly UndecidedSecret[], hasOthers: boolean): WayOut {
  const { sending, skipping } = commandsFor(secrets, hasOthers);
  const pronoun = secrets.length === 1 ? 'it' : 'them';
  const these = hasOthers ? namesOf(secrets.map(nameOf)) : pronoun;
  if (!secrets.some(isSendable))
    return {
      remedy: `${skipping} lets commands run elsewhere without ${these}`,
      step: `in the project, run ${skipping}`,
    };

  const canSendAll = secrets.every(({ choice }) => choice !== 'skip only');
  return {
    remedy: `${sending} copies ${canSendAll ? these : 'those'} to the other machines, ${skipping} lets commands run there without ${pronoun}`,
    step: `in the project, run ${sending} or ${skipping}`,
  };
}

const isSendable = ({ choice }: UndecidedSecret): boolean =>
  choice === 'either' || choice === 'standing answer';
const nameOf = ({ name }: UndecidedSecret): string => name;

function withReasons(secrets: readonly UndecidedSecret[]): string {
  const shown = secrets.slice(0, NAMES_SHOWN_MAX);
  const groups = [...new Set(shown.map(({ why }) => why))].map((reason) => {
    const names = shown.filter(({ why }) => why === reason).map(nameOf);
    return `${namesOf(names, names.length, NAMES_SHOWN_MAX)} (${reason})`;
  });
  const more = secrets.length - shown.length;
  return `${groups.join(', ')}${more > 0 ? ` and ${more} more` : ''}`;
}

/**
 * `send --all` also sends the variables that this command does not use, so the names come first.
 * `skip --all` passes over a path that only the command's words name, which is not listed.
 * @param hasOthers a standing answer is advised for further variables, which `--all` would decide
 */
function commandsFor(secrets: readonly UndecidedSecret[], hasOthers: boolean) {
  const send = secrets.filter(isSendable).map(nameOf);
  const skip = secrets.map(nameOf);
  const commandFor = (decision: SecretDecision, names: readonly string[] | null): string =>
    `\`${names === null ? cliCommand(`secrets ${decision} --all`) : secretsCommand(decision, names)}\``;

  const skipsByName =
    hasOthers || skip.length === 1 || secrets.some(({ choice }) => choice === 'skip only');
  return {
    sending: commandFor('send', send.length <= WORDS_MAX ? send : null),
    skipping: commandFor('skip', skipsByName && skip.length <= WORDS_MAX ? skip : null),
  };
}
