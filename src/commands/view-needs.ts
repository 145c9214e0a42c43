import { CONTAINER_CLIENTS, NEED_ACCOUNTS } from './rules/environment/server-tools.ts';
import type { Invocation } from './rules/command-walk.ts';
import type { ViewNeeds } from '../protocol/sync/tree-session.ts';

/** A view's wrappers are found only through PATH, so a program that is found in another way bypasses its wrapper. */
const isHindered = ({ name, onPath, privatePath }: Invocation): boolean =>
  NEED_ACCOUNTS.includes(name) || (CONTAINER_CLIENTS.includes(name) && !onPath && !privatePath);

/**
 * Finds the programs of a command that don't work in a view.
 * @param required tools that the submitter requires @param own what the command's words and package scripts run
 * @param all also what its makefiles and shell scripts run
 */
export function viewNeedsOf(
  required: readonly string[],
  own: readonly Invocation[],
  all: readonly Invocation[],
): ViewNeeds {
  const certain = required.find((tool) => NEED_ACCOUNTS.includes(tool)) ?? own.find(isHindered)?.name;
  const program = certain ?? all.find(isHindered)?.name;
  return {
    containers: all.some(({ name }) => CONTAINER_CLIENTS.includes(name)),
    ...(program === undefined ? {} : { without_view: { program, is_certain: certain !== undefined } }),
  };
}
