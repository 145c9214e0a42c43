// What a command's virtualenvs and conda environments outside of the project ask of its node.
import { homedir } from 'node:os';
import { join } from 'node:path';
import { familyOf, MANAGED_TOOLS } from '../../../toolchains/tables/managed-tools.ts';
import {
  type EnvironmentNeeds,
  findOutsideEnvironments,
  neededOf,
  NO_ENVIRONMENTS,
} from '../../../commands/index.ts';
import type { PlacementRequest } from '../../../commands/rules/placement-request.ts';
import type { ExaminedCommand, PreparationContext } from './examine-command.ts';
import type { ExaminedProject } from './examine-project.ts';

export async function environmentNeedsOf(
  { caller, classified, routing }: ExaminedCommand,
  { roots, reasonOfCommand, hasNodeToGoTo, sentRoot }: ExaminedProject,
  { environments }: PreparationContext,
): Promise<EnvironmentNeeds> {
  const staysAnyway = reasonOfCommand !== null && !routing.isPlacedByUser;
  if (!hasNodeToGoTo || staysAnyway) return NO_ENVIRONMENTS;

  const callsUnknownProgram = (): boolean =>
    caller.calls.some(({ invocation }) => invocation.argv[0]?.dynamic);
  const mayStartUnseen = async (programs: readonly string[]): Promise<boolean> => {
    if (classified.class === 'light') return false;
    if (sentRoot === null || callsUnknownProgram()) return true;
    return environments.mayStart(sentRoot, programs);
  };
  return findOutsideEnvironments({ roots: roots ?? [caller.cwd], cwd: caller.cwd }, caller, {
    isNamed: routing.isPlacedByUser,
    mayStartUnseen,
  });
}

export function withEnvironments(
  request: PlacementRequest,
  { used, reasonToStay, needsOwnPath }: EnvironmentNeeds,
  command: ExaminedCommand,
  context: PreparationContext,
): PlacementRequest {
  if (reasonToStay !== null || used.length === 0) return request;

  const brought = toolsBroughtBy(used, command, context);
  const isStillNeeded = (tool: string): boolean => !brought.includes(tool);

  const { tools, innerTools, workspace } = request;
  return {
    ...request,
    tools: tools.filter(isStillNeeded),
    ...(innerTools && { innerTools: innerTools.filter(isStillNeeded) }),
    ...(workspace && {
      workspace: { ...workspace, needsOwnPath: workspace.needsOwnPath ?? needsOwnPath },
    }),
  };
}

/**
 * The tools that come with these environments, and so need not be in a node's facts. Those list
 * only the tools that its login finds. For the others, the node compares the environment.
 */
function toolsBroughtBy(
  used: EnvironmentNeeds['used'],
  { caller, routing }: ExaminedCommand,
  { login }: PreparationContext,
): string[] {
  const home = (): string => caller.env['HOME'] ?? homedir();
  const loginPath = login.env['PATH']?.split(':') ?? [];
  const isFoundByLogin = (folder: string): boolean =>
    loginPath.includes(join(folder.replace(/^~/, home), 'bin'));

  const tools = neededOf(used)
    .filter(({ folder, in_path: isInPath }) => isInPath && !isFoundByLogin(folder))
    .flatMap(({ programs }) => programs);
  if (!routing.isPlacedByUser) return tools;

  // A named node may lack the environment, and then takes the best version of its managers.
  return tools.filter((tool) => !MANAGED_TOOLS.has(familyOf(tool)));
}
