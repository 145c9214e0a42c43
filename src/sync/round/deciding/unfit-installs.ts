// Dependencies are also sent to a node with newer system libraries. What is compiled or installed
// there may not start here, and half a package is worse than none.
import { changedThere } from '../../rules/round/held-changes.ts';
import { filesOf } from '../../rules/round/path-states.ts';
import { machineCodeAmong } from '../contents/machine-code-there.ts';
import type { RoundSetup, Situation } from '../situation.ts';

/**
 * Lists the paths that the node has changed in folders of dependencies. The list is empty unless one
 * of them is machine code, and the node's programs may not start here.
 */
export async function findUnfitInstalls(
  { request, tree }: Pick<RoundSetup, 'request' | 'tree'>,
  { states, scans }: Situation,
): Promise<string[]> {
  if (request.hasUnfitLibraries !== true) return [];

  const changes = changedThere(states).filter((path) => {
    const folder = states.ignoredRootOf(path);
    return folder !== null && scans.here.isDependencyFolder(folder);
  });
  const machineCode = await machineCodeAmong(tree, filesOf(states.there, changes));
  return machineCode.size > 0 ? changes : [];
}
