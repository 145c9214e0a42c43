// Dependencies are also sent to a node with newer system libraries. What is compiled or installed
// there may not start here, and half a package is worse than none.
import { HEAD_BYTES, isMachineCode } from '../../rules/machine-code.ts';
import { changedThere } from '../../rules/round/held-changes.ts';
import { filesOf } from '../../rules/round/path-states.ts';
import type { RoundSetup, Situation } from '../situation.ts';

const HEADS_PER_CALL = 512;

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
  const pieces = filesOf(states.there, changes).map(({ path, entry }) => ({
    path,
    offset: 0,
    size: Math.min(entry.size, HEAD_BYTES),
  }));

  for (let at = 0; at < pieces.length; at += HEADS_PER_CALL) {
    const heads = await tree.read(pieces.slice(at, at + HEADS_PER_CALL));
    if (heads.some((head) => head !== null && isMachineCode(Buffer.from(head).toString('latin1'))))
      return changes;
  }
  return [];
}
