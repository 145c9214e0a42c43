// Tells a model which of the user's variables its commands lack, because the client has kept them
// from this server. Only their names are used: which values a server gets is the client's decision.
import { namesOf } from '../../util/index.ts';
import { system } from '../../platform/system/this-system.ts';
import { variableNameFault } from '../../protocol/jobs/inherited-variables.ts';
import {
  describesMachine,
  isAgentCredential,
  isNamedLikeSecret,
  namesToolFolder,
} from '../../commands/rules/environment/variable-tables.ts';
import type { Withholding } from './clients.ts';

const NAMED_MAX = 8;
/** `npx` puts two processes between a client and its server. */
const ANCESTORS_MAX = 4;
const VARIABLE_NAME = /\0([^\0=]+)=/g;
const FOR_ONE_CALL = 'pass those that it needs in env';

interface RanCommands {
  readonly lines: readonly string[];
  /** The variables that the call has given them. */
  readonly given: Readonly<Record<string, string>>;
  readonly hasFailed: boolean;
}

export class WithheldVariables {
  readonly #serverEnv: NodeJS.ProcessEnv;
  readonly #readAncestors: () => Promise<readonly string[]>;
  #withheldNames: Promise<readonly string[] | null> | null = null;

  /**
   * @param readAncestors gives the variables of the server's parent, of that one's parent and so
   *   on, with a NUL before each; '' for a process whose variables can't be read
   */
  constructor(serverEnv: NodeJS.ProcessEnv, readAncestors = environmentsOfAncestors) {
    this.#serverEnv = serverEnv;
    this.#readAncestors = readAncestors;
  }

  /** The notice for the result of a call; null if its commands lacked nothing. */
  async noticeFor(
    { clientName, remedy }: Withholding,
    { lines, given, hasFailed }: RanCommands,
  ): Promise<string | null> {
    this.#withheldNames ??= this.#findWithheldNames();
    const withheld = await this.#withheldNames;
    if (withheld === null)
      return `${clientName} does not pass on all of the user's variables, so a command may lack some: ${FOR_ONE_CALL}`;

    const missing = withheld.filter((name) => !(name in given));
    const isInLines = (name: string): boolean => lines.some((line) => line.includes(name));
    // Few commands need a secret, and a model should not be led to hand one on without need.
    const isWorthNaming = (name: string): boolean => hasFailed || !isNamedLikeSecret(name);
    const others = missing.filter((name) => !isInLines(name) && isWorthNaming(name));
    const toName = [...missing.filter(isInLines), ...others];
    if (toName.length === 0) return null;

    const listed = namesOf(toName, toName.length, NAMED_MAX);
    return `${clientName} does not pass on the user's variables ${listed}, so a command lacks them: ${FOR_ONE_CALL}; ${remedy} for later sessions`;
  }

  /**
   * A launcher such as `npx` has no variable that the server lacks. So the client is the first
   * ancestor that has such a variable, even one that merely describes its terminal.
   * @returns null if the variables of an ancestor can't be read
   */
  async #findWithheldNames(): Promise<readonly string[] | null> {
    for (const environment of await this.#readAncestors()) {
      if (environment === '') return null;
      const names = [...environment.matchAll(VARIABLE_NAME)].map(([, name = '']) => name);
      const lacking = names.filter((name) => !(name in this.#serverEnv));
      if (lacking.length > 0) return lacking.filter(mayMatterToCommands);
    }
    return [];
  }
}

async function environmentsOfAncestors(): Promise<readonly string[]> {
  const environmentOf = await system.environments();
  const environments: string[] = [];
  let pid = process.ppid;
  while (pid > 1 && environments.length < ANCESTORS_MAX) {
    environments.push(environmentOf(pid) ?? '');
    pid = system.process(pid)?.ppid ?? 0;
  }
  return environments;
}

const mayMatterToCommands = (name: string): boolean =>
  variableNameFault(name) === null &&
  !describesMachine(name) &&
  !namesToolFolder(name) &&
  !isAgentCredential(name, {});
