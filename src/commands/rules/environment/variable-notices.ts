// Tells the submitter which variables were not sent to another node, why not, and how to send them.
import { ENV_NAME } from '../../../protocol/job-spec.ts';
import { cliCommand, namesOf } from '../../../util/index.ts';
import { isProxy } from './local-ports.ts';
import type { PassedOn } from './sent-variables.ts';
import { mayBeUserSet } from './variable-tables.ts';

const NAMES_SHOWN_MAX = 5;
const TOOLCHAIN_NAMES_SHOWN_MAX = 20;

/** The variables that were not sent, and that the notices of a command may name. */
export const withheldNames = (
  { outside, ifFound, tooMuch, secrets, ofPlatform, ofMachine }: PassedOn,
  hasFailed: boolean,
) =>
  [
    outside.map(({ name }) => name),
    Object.keys(ifFound),
    tooMuch,
    ofMachine,
    secrets,
    hasFailed ? ofPlatform : [],
  ].flat();

/**
 * Notices about variables that were not sent, or not whole: some for every result, others only if
 * the command fails.
 * @param isMentioned chooses which of the unsent variables the notices may name
 */
export function noticesOf(
  passed: PassedOn,
  isMentioned: (name: string) => boolean = () => true,
): { readonly notices: readonly string[]; readonly onFailure: readonly string[] } {
  const { everywhere, inProject } = passed;
  const secrets = passed.secrets.filter(isMentioned);
  const ofPlatform = passed.ofPlatform.filter(isMentioned);
  const tooMuch = passed.tooMuch.filter(isMentioned);
  const ofMachine = passed.ofMachine.filter(isMentioned);
  const isSent = (name: string): boolean =>
    Object.hasOwn(everywhere, name) || Object.hasOwn(inProject, name);
  const outside = passed.outside.filter(({ name }) => isSent(name) || isMentioned(name));
  const placesOf = (ofSent: boolean): string[] =>
    outside
      .filter(({ name }) => isSent(name) === ofSent)
      .map(({ name, path }) => `${name} (${path})`);
  const isPlain = [...outside.map(({ name }) => name), ...secrets, ...ofPlatform].every((name) =>
    ENV_NAME.test(name),
  );
  const option = isPlain
    ? '`--env NAME`'
    : '`--env NAME` (for a name such as a.b: `env a.b=VALUE` in the command)';
  const byOption = `; ${option} sends one all the same`;
  const notSent = (
    why: string,
    names: readonly string[],
    remedy = byOption,
    shownMax?: number,
  ): string[] =>
    names.length === 0
      ? []
      : [`variables not sent, since ${why}: ${brief(names, shownMax)}${remedy}`];
  const shortened = `variables sent without their entries outside the project: ${brief(placesOf(true))}; ${option} sends one whole`;
  const plain = secrets.filter((name) => ENV_NAME.test(name)).slice(0, NAMES_SHOWN_MAX);
  const consent = `; \`${cliCommand(`secrets send ${plain.join(' ')}`)}\` lets them go along with this project, ${option} with one command, and \`secrets skip\` ends this notice`;
  const ifFound = Object.keys(passed.ifFound).filter(isMentioned);
  const unsure = `variables sent only if the node has the places that they name: ${brief(ifFound)}${byOption}`;
  const foreign = 'they are for the toolchain of this platform and the command ran on another';
  return {
    notices: [
      ...notSent('they name places outside the project', placesOf(false)),
      ...(placesOf(true).length === 0 ? [] : [shortened]),
      ...(ifFound.length === 0 ? [] : [unsure]),
      ...notSent('they are too long or too many', tooMuch, ''),
      ...notSent('each node has its own', ofMachine.filter(mayBeUserSet)),
      // A test may skip itself without its key, so a pass is no proof that the command did not need
      // it.
      ...notSent('they are named like secrets', secrets, plain.length === 0 ? undefined : consent),
    ],
    onFailure: [
      ...notSent(foreign, ofPlatform, undefined, TOOLCHAIN_NAMES_SHOWN_MAX),
      ...notSent('they name a proxy on this machine', ofMachine.filter(isProxy)),
    ],
  };
}

const brief = (names: readonly string[], shownMax = NAMES_SHOWN_MAX): string =>
  namesOf(names, names.length, shownMax);
