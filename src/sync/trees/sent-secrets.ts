// Notes the secrets that were sent into a tree. If a command there runs `meshwork run` itself, they
// may travel on. A seed loses them.
import { existsSync, realpathSync, rmSync } from 'node:fs';
import { join, relative } from 'node:path';
import { holdsPath, textOfBytes } from '../../util/index.ts';
import { classifySecret } from '../../commands/rules/secret-files.ts';
import { ifThere } from '../../platform/files/if-there.ts';
import { closing } from '../../platform/files/descriptors.ts';
import { TreeFolders } from '../files/tree-folders.ts';
import type { ScanRequest } from '../thread/executor-interface.ts';
import { ProjectFolders } from './project-folders.ts';
import { ScanRequestFile } from './scan-request-file.ts';
import type { Tree } from './tree.ts';
import { TreeRegistry } from './tree-registry.ts';

const NOTE = 'secrets';
const SECRETS_MAX = 1024;

export function noteSentSecrets(tree: Tree, paths: readonly string[]): void {
  const asIfIgnored = true;
  const secrets = paths.filter((path) => classifySecret(path, asIfIgnored) !== 'plain');
  if (secrets.length === 0) return;

  const all = [...new Set([...notedBytePaths(tree), ...secrets])];
  tree.writeNote(NOTE, all.slice(-SECRETS_MAX).join('\0'));
}

/**
 * Deletes the sent secrets of a tree that is proved to be spare.
 * @throws the system's error
 */
export function deleteSentSecrets(tree: Tree): void {
  const inLastRound = new ScanRequestFile(tree.meta).last?.rules.sent ?? [];
  const paths = new Set([...notedBytePaths(tree), ...inLastRound]);
  closing(new TreeFolders(tree.root, null), (folders) => {
    for (const path of paths) {
      // A whole folder may have been sent for a few secrets, which the note has.
      const where = path.endsWith('/') ? null : folders.find(path);
      if (where === null || !existsSync(where)) continue;
      if (tree.record.lostSecrets !== true) {
        tree.update({ lostSecrets: true });
        tree.save();
      }
      rmSync(where);
    }
  });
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
