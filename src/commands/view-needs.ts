import type { ViewNeeds } from '../protocol/sync/tree-session.ts';
import type { Containers } from './rules/classes/containers.ts';
import { CONTAINER_CLIENTS, USER_SWITCHERS } from './rules/environment/server-tools.ts';
import type { Invocation } from './rules/shell/command-walk.ts';

/**
 * Whether a call fails in a view: it needs other accounts, or may bypass the container wrappers on
 * the PATH.
 */
const failsInView = ({ name, onPath, hasOwnSearchPath }: Invocation): boolean =>
  USER_SWITCHERS.includes(name) ||
  (CONTAINER_CLIENTS.includes(name) && !onPath && !hasOwnSearchPath);

/**
 * @param required tools that the submitter requires
 * @param own what the command's words and package scripts run
 * @param all also what its makefiles and shell scripts run
 */
export function programWithoutView(
  required: readonly string[],
  own: readonly Invocation[],
  all: readonly Invocation[],
): ViewNeeds['without_view'] {
  const certainProgram =
    required.find((tool) => USER_SWITCHERS.includes(tool)) ?? own.find(failsInView)?.name;
  const program = certainProgram ?? all.find(failsInView)?.name;
  return program === undefined ? undefined : { program, is_certain: certainProgram !== undefined };
}

/**
 * A program that requires docker may hand paths to its socket, as Testcontainers does, and so
 * bypass the wrappers.
 */
export function socketUserOf(
  required: readonly string[],
  containers: Containers | null,
): ViewNeeds['without_view'] {
  const mayBeOne = required.includes('docker') && containers?.runsNothingElse !== true;
  return mayBeOne ? { program: 'Testcontainers', is_certain: false } : undefined;
}
