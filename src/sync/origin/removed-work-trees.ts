import { dirname, join, resolve } from 'node:path';
import { isAtOrBelow, messageOf } from '../../util/index.ts';
import { UNREADABLE, whenThere } from '../../platform/if-there.ts';
import { SmallFileReader } from '../../platform/small-file-reader.ts';
import { blockedPaths, userFiles } from '../../platform/user-files.ts';
import type { ThisNode } from '../../mesh/index.ts';
import type { ProjectRegistry, WorkTree } from './project-registry.ts';

/** Tells the nodes in reach of the git work trees that were removed here. They delete the trees that hold nothing unique. */
export async function reportRemoved(registry: ProjectRegistry, node: Pick<ThisNode, 'link' | 'log'>): Promise<void> {
  try {
    for (const tree of registry.workTrees) {
      // This check is optional, so it is left out for a disk that hangs.
      const isInvolved = (path: string): boolean => isAtOrBelow(path, tree.root) || isAtOrBelow(tree.repository, path);
      const isBlocked = blockedPaths().some(isInvolved);
      if (isBlocked || !(await wasRemoved(tree, (place) => registry.notePlace(tree, place)))) continue;
      for (const { node: id } of tree.warm) {
        const link = node.link(id);
        if (link !== null && link.protocol > 1 && link.send({ t: 'ws.gone', projects: [tree.key] }))
          registry.treeRemoved(tree, id);
      }
    }
  } catch (error) {
    node.log.warn('removed work trees could not be looked for', { error: messageOf(error) });
  }
}

/**
 * A work tree is also missing while its disk is not mounted, and git may even prune it then. So its disk must be
 * there, and either the very folder that held it is there, too, or git lists it no more.
 * @param note gets the work tree's place while it exists
 */
export async function wasRemoved(
  { root, repository, place }: Pick<WorkTree, 'root' | 'repository' | 'place'>,
  note: (place: NonNullable<WorkTree['place']>) => void,
): Promise<boolean> {
  const statOf = (path: string) => whenThere(userFiles.stat(path), UNREADABLE);
  const own = await statOf(root);
  if (own !== null) {
    const parent = await statOf(dirname(root));
    if (parent !== null && (await userFiles.exists(join(root, '.git')))) note({ device: own.dev, parent: parent.ino });
    return false;
  }
  let above = dirname(root);
  while (above !== '/' && !(await userFiles.exists(above))) above = dirname(above);
  const nearest = await statOf(above);
  if (nearest === null || nearest.dev !== place?.device || !(await userFiles.exists(repository))) return false;
  return (above === dirname(root) && nearest.ino === place.parent) || !(await isListed(root, repository));
}

async function isListed(root: string, repository: string): Promise<boolean> {
  const [reader, records] = [new SmallFileReader(), join(repository, 'worktrees')];
  for (const name of await reader.names(records)) {
    const gitFile = await reader.text(join(records, name, 'gitdir'));
    if (gitFile === null || resolve(records, name, gitFile.trim(), '..') === root) return true;
  }
  return false;
}
