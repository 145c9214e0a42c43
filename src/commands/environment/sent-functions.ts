import { type Functions, variableOfFunction } from '../../protocol/jobs/inherited-variables.ts';
import { type Command, FUNCTIONS_CHARS_MAX } from '../../protocol/jobs/job-spec.ts';
import type { Config } from '../../settings/config-schema.ts';
import { MeshError, namesOf, type Variables } from '../../util/index.ts';
import { namedFunctions } from '../rules/environment/shell-functions.ts';
import { maySet } from './job-environment.ts';

type ExecSettings = Pick<Config['exec'], 'mode' | 'deny' | 'env_allow'>;

/**
 * The functions that the command names, and as many others as fit, since a script may call them.
 * Functions of the login shell are sent only if the command names them, since each node has its
 * own.
 * @throws MeshError `refused` if the named functions don't fit
 */
export function functionsToSend(
  command: Command,
  all: Functions,
  ofLogin: Functions,
): Functions | undefined {
  const sent = new Map(Object.entries(namedFunctions(command, all)));
  const charsOfNamed = [...sent].flat().join('').length;
  let charsLeft = FUNCTIONS_CHARS_MAX - charsOfNamed;
  if (charsLeft < 0) {
    const fault = `the exported functions that the command calls (${namesOf([...sent.keys()])}) have more than ${FUNCTIONS_CHARS_MAX} characters`;
    throw new MeshError(
      'refused',
      `${fault}; nothing was run. Put them into a script of the project, or use --local`,
    );
  }

  for (const [name, body] of Object.entries(all)) {
    if (sent.has(name) || ofLogin[name] === body || name.length + body.length > charsLeft) continue;
    sent.set(name, body);
    charsLeft -= name.length + body.length;
  }
  return sent.size === 0 ? undefined : Object.fromEntries(sent);
}

export function refusalsOfFunctions(
  functions: Functions,
  command: Command,
  exec: ExecSettings,
): string[] {
  const named = Object.keys(namedFunctions(command, functions));
  const setting = named
    .map((name) => settingAgainstFunction(name, exec))
    .find((one) => one !== null);
  if (setting === undefined) return [];
  return [`takes no shell functions of others, such as ${namesOf(named)} (exec.${setting})`];
}

export function variablesOfFunctions(functions: Functions, exec: ExecSettings): Variables {
  const accepted = Object.entries(functions).filter(
    ([name]) => settingAgainstFunction(name, exec) === null,
  );
  return Object.fromEntries(accepted.map(([name, body]) => [variableOfFunction(name), body]));
}

/**
 * A shell function can replace any program and hide any arguments, so a node that restricts
 * commands accepts none.
 */
function settingAgainstFunction(name: string, exec: ExecSettings): string | null {
  if (exec.mode !== 'shell') return 'mode';
  if (exec.deny.length > 0) return 'deny';
  return maySet(variableOfFunction(name), exec) ? null : 'env_allow';
}
