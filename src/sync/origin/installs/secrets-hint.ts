// An install on another node often fails for want of a password. This finds out which it lacked.
import { bytesOfText, MIB, namesOf, type Variables } from '../../../util/index.ts';
import { anyOfNames, namesFromToolchains } from '../../../toolchains/tables/collect.ts';
import { isSecretVariable } from '../../../commands/rules/environment/secret-values.ts';
import { isAgentCredential } from '../../../commands/rules/environment/variable-tables.ts';
import { UNREADABLE, whenThere } from '../../../platform/files/if-there.ts';
import { userFiles } from '../../../platform/files/user-files.ts';
import { nameOf } from '../../../protocol/sync/tree-path.ts';
import type { PrepareStep } from '../../../protocol/sync/tree-session.ts';
import type { Project } from '../../thread/executor-interface.ts';
import type { Survey } from '../../thread/origin-interface.ts';
import { secretsCommand } from '../../../commands/rules/secrets/undecided-secrets.ts';

const SETTINGS_BYTES_MAX = MIB;
const SHOWN_MAX = 5;

const MANAGER_PREFIXES = namesFromToolchains(({ logins }) => logins?.variablePrefixes);
/**
 * Variables from which package managers take passwords and private registries, although no file
 * names them.
 */
const MANAGER_VARIABLE = new RegExp(`^(?:${anyOfNames(MANAGER_PREFIXES)})_`, 'i');
const REGISTRY_SETTING = /index|registry|auth|username|^BUNDLE_\w+__/i;
/** The files in which package managers look for passwords, in the project or in the home folder. */
const AUTH_FILES = [...namesFromToolchains(({ logins }) => logins?.files), '.netrc'];
const NAME_AFTER_DOLLAR = /(?<=\$\{?)\w+/g;
const AUTH_ERROR = /\bE?40[13]\b|unauthori[sz]ed|forbidden|authenticat|credentials/i;

/**
 * Appends to the first line of an install's error message which secret variables and password files
 * the node lacked.
 * @param own the submitter's whole environment
 * @param sent what the install got of it
 */
export async function withSecretsHint(
  failure: string,
  steps: readonly PrepareStep[],
  {
    project: { root },
    survey,
  }: { readonly project: Project; readonly survey: Pick<Survey, 'withheld'> },
  { own, sent }: { readonly own: Variables; readonly sent: Variables },
): Promise<string> {
  const mentioned = await mentionedNames(failure, filesReadByInstall(root, steps, own));
  const lacked = [
    ...unsentSecretVariables(own, sent, mentioned),
    ...survey.withheld.filter((path) => AUTH_FILES.includes(nameOf(path))),
  ];

  const homeHint = AUTH_ERROR.test(failure)
    ? '; settings in your home folder, such as ~/.npmrc, are not sent'
    : '';
  const endOfFirstLine = /$/m;
  return failure.replace(endOfFirstLine, () => notSentText(lacked, own) + homeHint);
}

/** The paths are absolute, as bytes. */
function filesReadByInstall(root: string, steps: readonly PrepareStep[], own: Variables): string[] {
  const inputs = steps.flatMap((step) => step.inputs.map((path) => `${bytesOfText(root)}/${path}`));
  const authFiles = [root, own['HOME'] ?? root].flatMap((folder) =>
    AUTH_FILES.map((name) => bytesOfText(`${folder}/${name}`)),
  );
  return [...inputs, ...authFiles];
}

/** The words of the error message, and the variables that these files use, as in `$NAME`. */
async function mentionedNames(failure: string, files: readonly string[]): Promise<Set<string>> {
  const mentioned = new Set<string>(failure.match(/\w+/g));
  for (const file of new Set(files)) {
    const start = await whenThere(
      userFiles.readStart(Buffer.from(file, 'latin1'), SETTINGS_BYTES_MAX),
      UNREADABLE,
    );
    const text = start?.bytes.toString('latin1') ?? '';
    for (const [name] of text.matchAll(NAME_AFTER_DOLLAR)) mentioned.add(name);
  }
  return mentioned;
}

function unsentSecretVariables(
  own: Variables,
  sent: Variables,
  mentioned: ReadonlySet<string>,
): string[] {
  return Object.entries(own)
    .filter(([name]) => !Object.hasOwn(sent, name) && !isAgentCredential(name, own))
    .filter(([name, value]) => isSecretVariable(name, value) || REGISTRY_SETTING.test(name))
    .filter(([name]) => mentioned.has(name) || MANAGER_VARIABLE.test(name))
    .map(([name]) => name);
}

function notSentText(names: readonly string[], own: Variables): string {
  const [first] = names;
  if (first === undefined) return '';

  const shown = names.slice(0, SHOWN_MAX);
  const [verb, pronoun] = names.length === 1 ? ['was', 'it'] : ['were', 'them'];
  const envHint = Object.hasOwn(own, first) ? `, \`--env ${first}\` with one command` : '';
  return `; ${namesOf(shown, names.length)} ${verb} not sent: \`${secretsCommand('send', shown)}\` sends ${pronoun} with this project${envHint}`;
}
