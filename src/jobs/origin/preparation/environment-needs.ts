// What a command's virtualenvs and conda environments outside of the project ask of its node.
import { homedir } from 'node:os';
import { join } from 'node:path';
import {
  type EnvironmentNeeds,
  findOutsideEnvironments,
  neededOf,
  NO_ENVIRONMENTS,
} from '../../../commands/index.ts';
import type { PlacementRequest } from '../../../commands/rules/placement-request.ts';
import { ENVIRONMENTS_PROTOCOL } from '../../../protocol/version.ts';
import { familyOf, MANAGED_TOOLS, namesOf, type NodeId } from '../../../util/index.ts';
import type { ExaminedCommand, PreparationContext } from './examine-command.ts';
import type { ExaminedProject } from './examine-project.ts';

export async function environmentNeedsOf(
  { caller, classified, routing }: ExaminedCommand,
  { files, hasNodeToGoTo, sentRoot }: ExaminedProject,
  { environments }: PreparationContext,
): Promise<EnvironmentNeeds> {
  const staysAnyway = files.reasonToStay !== null && !routing.isPlacedByUser;
  if (!hasNodeToGoTo || staysAnyway) return NO_ENVIRONMENTS;

  const roots = files.scope.kind === 'synced' ? files.scope.roots : [caller.cwd];
  const mayStartUnseen = async (programs: readonly string[]): Promise<boolean> => {
    if (classified.class === 'light') return false;
    if (sentRoot === null || caller.calls.some(({ invocation }) => invocation.argv[0]?.dynamic))
      return true;
    return (await environments?.mayStart(sentRoot, programs)) ?? true;
  };
  return findOutsideEnvironments({ roots, cwd: caller.cwd }, caller, {
    isNamed: routing.isPlacedByUser,
    mayStartUnseen,
  });
}

/** Adds what the environments ask of a node, and takes out the tools that they would bring. */
export function withEnvironments(
  request: PlacementRequest,
  { used, staysHere, needsOwnPath }: EnvironmentNeeds,
  { caller, routing }: ExaminedCommand,
  { link, login }: PreparationContext,
): PlacementRequest {
  if (staysHere !== null) return { staysHere, ...request };
  if (used.length === 0) return request;

  // A node's facts list only the tools that its login finds. For the others, the node compares the
  // environment. A named node may lack that, and then takes the best version of its managers.
  const loginPath = login?.env['PATH']?.split(':') ?? [];
  const binOf = (folder: string): string =>
    join(
      folder.replace(/^~/, () => caller.env['HOME'] ?? homedir()),
      'bin',
    );
  const brought = neededOf(used)
    .filter(({ folder, in_path: isInPath }) => isInPath && !loginPath.includes(binOf(folder)))
    .flatMap(({ programs }) => programs)
    .filter((tool) => !routing.isPlacedByUser || !MANAGED_TOOLS.has(familyOf(tool)));
  const isStillNeeded = (tool: string): boolean => !brought.includes(tool);

  const isOlder = (node: NodeId): boolean =>
    (link?.(node)?.protocol ?? ENVIRONMENTS_PROTOCOL) < ENVIRONMENTS_PROTOCOL;
  const lack = `can't compare your environment ${namesOf(used.map(({ folder }) => folder))}`;
  const { tools, innerTools, workspace } = request;
  return {
    ...request,
    tools: tools.filter(isStillNeeded),
    ...(innerTools && { innerTools: innerTools.filter(isStillNeeded) }),
    // The releases that lack any other feature lack this one, too.
    ...(!routing.isPlacedByUser && { needsNewer: { isOlder, lack } }),
    ...(workspace && {
      workspace: { ...workspace, needsOwnPath: workspace.needsOwnPath ?? needsOwnPath },
    }),
  };
}
