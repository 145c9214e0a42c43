// Tells a model which of the user's variables its commands lack, because the client has kept them
// from this server. Only their names are used: which values a server gets is the client's decision.
import { namesOf } from '../util/index.ts';
import { system } from '../platform/system/this-system.ts';
import { variableNameFault } from '../protocol/inherited-variables.ts';
import {
  describesMachine,
  isAgentCredential,
  isNamedLikeSecret,
  namesToolFolder,
} from '../commands/rules/environment/variable-tables.ts';
import type { Withholding } from './clients.ts';

const NAMED_MAX = 8;
const FOR_ONE_CALL = 'pass those that it needs in env';

interface RanCommands {
  readonly lines: readonly string[];
  readonly hasFailed: boolean;
}

export class WithheldVariables {
  readonly #own: NodeJS.ProcessEnv;
  readonly #readClients: () => Promise<string>;
  #names: Promise<readonly string[] | null> | null = null;

  /**
   * @param own the server's variables
   * @param readClients gives the client's, with a NUL before each; '' if they can't be read
   */
  constructor(own: NodeJS.ProcessEnv, readClients: () => Promise<string> = environmentOfParent) {
    this.#own = own;
    this.#readClients = readClients;
  }

  /** The notice for the result of a call; null if its commands lacked nothing. */
  async noticeFor(
    { clientName, remedy }: Withholding,
    { lines, hasFailed }: RanCommands,
  ): Promise<string | null> {
    const names = await (this.#names ??= this.#findNames());
    if (names === null)
      return `${clientName} does not pass on all of the user's variables, so a command may lack some: ${FOR_ONE_CALL}`;

    const isInLines = (name: string): boolean => lines.some((line) => line.includes(name));
    // Few commands need a secret, and a model should not be led to hand one on without need.
    const isWorthNaming = (name: string): boolean => hasFailed || !isNamedLikeSecret(name);
    const others = names.filter((name) => !isInLines(name) && isWorthNaming(name));
    const lacking = [...names.filter(isInLines), ...others];
    if (lacking.length === 0) return null;

    const listed = namesOf(lacking, lacking.length, NAMED_MAX);
    return `${clientName} does not pass on the user's variables ${listed}, so a command lacks them: ${FOR_ONE_CALL}; ${remedy} for later sessions`;
  }

  async #findNames(): Promise<readonly string[] | null> {
    const entries = await this.#readClients();
    if (entries === '') return null;
    const names = [...entries.matchAll(/\0([^\0=]+)=/g)].map(([, name = '']) => name);
    return names.filter((name) => !(name in this.#own) && mayMatterToCommands(name));
  }
}

const environmentOfParent = async (): Promise<string> =>
  (await system.environments())(process.ppid);

const mayMatterToCommands = (name: string): boolean =>
  variableNameFault(name) === null &&
  !describesMachine(name) &&
  !namesToolFolder(name) &&
  !isAgentCredential(name, {});
