// Notes the secrets that were sent into a tree. If a command there runs `meshwork run` itself, they
// may travel on.
import { realpathSync } from 'node:fs';
import { join, relative } from 'node:path';
import { holdsPath, textOfBytes } from '../../util/index.ts';
import { ifThere } from '../../platform/files/if-there.ts';
import type { ScanRequest } from '../thread/executor-interface.ts';
import { ProjectFolders } from './project-folders.ts';
import type { Tree } from './tree.ts';
import { TreeRegistry } from './tree-registry.ts';

const NOTE = 'secrets';
const SECRETS_MAX = 1024;

export function noteSentSecrets(tree: Tree, secrets: readonly string[]): void {
  if (secrets.length === 0) return;

  const all = [...new Set([...notedBytePaths(tree), ...secrets])];
  tree.writeNote(NOTE, all.slice(-SECRETS_MAX).join('\0'));
}

/**
 * If the project at `root` lies in a tree, returns `send` decisions for the secrets that its origin
 * sent there.
 */
export function inheritedSecretDecisions(workspaces: string, root: string): ScanRequest['secrets'] {
  const { top } = new ProjectFolders(workspaces);
  const realTop = ifThere(() => realpathSync(top));
  if (realTop === null || !holdsPath(realTop, root)) return {};

  const rootBelowTop = join(top, relative(realTop, root));
  const tree = new TreeRegistry(workspaces, null)
    .all()
    .find((each) => holdsPath(each.root, rootBelowTop));
  if (tree === undefined) return {};

  const rootInTree = relative(tree.root, rootBelowTop);
  const prefix = rootInTree === '' ? '' : `${rootInTree}/`;
  const inside = notedBytePaths(tree)
    .map(textOfBytes)
    .filter((path) => path.startsWith(prefix));
  return Object.fromEntries(inside.map((path) => [path.slice(prefix.length), 'send']));
}

const notedBytePaths = (tree: Tree): string[] => tree.readNote(NOTE)?.split('\0') ?? [];
