import { ENV_NAME } from '../../../protocol/jobs/job-spec.ts';
import { cliCommand, namesOf } from '../../../util/index.ts';
import { answerCommand } from '../secrets/answer-advice.ts';
import { isProxy } from './local-ports.ts';
import type { PassedOn } from './sent-variables.ts';
import { choiceForSkipped } from './undecided-variables.ts';
import { listsGpus } from './variable-tables.ts';

const NAMES_SHOWN_MAX = 5;
const TOOLCHAIN_NAMES_SHOWN_MAX = 20;

/** The variables that were not sent, and that the notices of a command may name. */
export function withheldNames(passed: PassedOn, hasFailed: boolean): string[] {
  const { outside, ifFound, tooMuch, ofMachine, secrets, ofPlatform } = passed;
  const ofAnyResult = [
    ...outside.map(({ name }) => name),
    ...Object.keys(ifFound),
    ...tooMuch,
    ...ofMachine,
    ...secrets,
  ];
  return hasFailed ? [...ofAnyResult, ...ofPlatform] : ofAnyResult;
}

export interface Unanswered {
  readonly node: string;
  readonly names: readonly string[];
}

interface VariableNotices {
  /** These go with every result. */
  readonly notices: readonly string[];
  /** The one of them that asks for a decision about secrets, if any. */
  readonly aboutSecrets: string | null;
  /** The one of them on the variables of skipped files, if any. */
  readonly aboutSkipped: string | null;
  /** These are shown only if the command fails. */
  readonly onFailure: readonly string[];
}

/**
 * Notices about variables that were not sent, or not whole.
 * @param isMentioned chooses which of the unsent variables the notices may name
 * @param unanswered secrets that are named in any case, since their node has no standing answer
 */
export function noticesOf(
  passed: PassedOn,
  isMentioned: (name: string) => boolean = () => true,
  unanswered: Unanswered | null = null,
): VariableNotices {
  const isSent = (name: string): boolean =>
    Object.hasOwn(passed.everywhere, name) || Object.hasOwn(passed.inProject, name);
  const shortened = passed.outside.filter(({ name }) => isSent(name));
  const outside = passed.outside.filter(({ name }) => !isSent(name) && isMentioned(name));
  const ifFound = Object.keys(passed.ifFound).filter(isMentioned);
  const tooMuch = passed.tooMuch.filter(isMentioned);
  // The GPU's driver reads its variable, so no source needs to name that.
  const ofMachine = passed.ofMachine.filter((name) => listsGpus(name) || isMentioned(name));
  const secrets = [
    ...new Set([...passed.secrets.filter(isMentioned), ...(unanswered?.names ?? [])]),
  ];
  const ofPlatform = passed.ofPlatform.filter(isMentioned);

  const withPaths = [...shortened, ...outside].map(({ name }) => name);
  const option = optionThatSends([...withPaths, ...secrets, ...ofPlatform]);
  const remedyByOption = `; ${option} sends one all the same`;

  // A test may skip itself without its key, so a pass is no proof that the command did not need it.
  const aboutSecrets = notSent(
    'they look like secrets',
    secrets,
    remedyForSecrets(secrets, option, unanswered) ?? remedyByOption,
  );
  const aboutSkipped =
    passed.ofSkippedFiles.length === 0
      ? null
      : `variables not sent, since a skipped file sets them: ${choiceForSkipped(passed.ofSkippedFiles)}`;
  const notices = [
    notSent('they name places outside the project', outside.map(withPath), remedyByOption),
    noticeOf(
      'sent without their entries outside the project',
      shortened.map(withPath),
      `; ${option} sends one whole`,
    ),
    noticeOf('sent only if the node has the places that they name', ifFound, remedyByOption),
    notSent('they are too long or too many', tooMuch, ''),
    notSent(
      'each node has its own',
      ofMachine.filter((name) => !isProxy(name)),
      remedyByOption,
    ),
    aboutSecrets,
    aboutSkipped,
  ];
  const onFailure = [
    notSent(
      'they are for the toolchain of this platform and the command ran on another',
      ofPlatform,
      remedyByOption,
      TOOLCHAIN_NAMES_SHOWN_MAX,
    ),
    notSent('they name a proxy on this machine', ofMachine.filter(isProxy), remedyByOption),
  ];
  return {
    notices: notices.filter((notice) => notice !== null),
    aboutSecrets,
    aboutSkipped,
    onFailure: onFailure.filter((notice) => notice !== null),
  };
}

const withPath = ({ name, path }: PassedOn['outside'][number]): string => `${name} (${path})`;

/** `--env` takes only the names that a shell takes. */
function optionThatSends(names: readonly string[]): string {
  if (names.every((name) => ENV_NAME.test(name))) return '`--env NAME`';
  return '`--env NAME` (for a name such as a.b: `env a.b=VALUE` in the command)';
}

/** Null if `secrets send` would take none of these names. */
function remedyForSecrets(
  secrets: readonly string[],
  option: string,
  unanswered: Unanswered | null,
): string | null {
  const names = secrets.filter((name) => ENV_NAME.test(name)).slice(0, NAMES_SHOWN_MAX);
  if (names.length === 0) return null;

  const command = cliCommand(`secrets send ${names.join(' ')}`);
  const toSend = `; \`${command}\` sends them with this project, ${option} with one command`;
  if (unanswered === null) return `${toSend}, and \`secrets skip\` ends this notice`;

  const nodes = [unanswered.node];
  return `${toSend}, and ${answerCommand('send', nodes)} with all projects. ${answerCommand('skip', nodes)} ends this notice`;
}

const notSent = (why: string, names: readonly string[], remedy: string, shownMax?: number) =>
  noticeOf(`not sent, since ${why}`, names, remedy, shownMax);

/** Null if there is no variable to name. */
function noticeOf(
  fate: string,
  names: readonly string[],
  remedy: string,
  shownMax = NAMES_SHOWN_MAX,
): string | null {
  if (names.length === 0) return null;
  return `variables ${fate}: ${namesOf(names, names.length, shownMax)}${remedy}`;
}
