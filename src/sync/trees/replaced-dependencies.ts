// An install such as `npm ci` empties its folders, with all that commands have written into them.
// Those files exist nowhere else, so they are copied to a folder beside the tree first. There they
// count as only copies.
import {
  constants,
  fchownSync,
  lchownSync,
  openSync,
  rmdirSync,
  symlinkSync,
  unlinkSync,
} from 'node:fs';
import { closing, closingAsync } from '../../platform/files/descriptors.ts';
import { ifThere } from '../../platform/files/if-there.ts';
import { contentOfLink } from '../../protocol/sync/agreed-update.ts';
import { folderOf, nameOf } from '../../protocol/sync/tree-path.ts';
import type { Found, FoundPath } from '../check/fresh-walk.ts';
import { bufferOf } from '../files/byte-files.ts';
import { openRegular } from '../files/file-content.ts';
import { writeWithHoles } from '../files/sparse-files.ts';
import { pathIn, TreeFolders, type TreeOwner } from '../files/tree-folders.ts';
import { foldersAboveAll } from '../rules/round/path-states.ts';
import type { CopiesBeside } from '../thread/executor-interface.ts';
import { walkBelow } from './dependency-record.ts';
import type { Tree } from './tree.ts';
import { readInSlices } from '../endpoint/file-reading.ts';

const CREATE = constants.O_WRONLY | constants.O_CREAT | constants.O_EXCL | constants.O_NOFOLLOW;
const PERMISSION_BITS = 0o777;

/** @throws the system's error, as for a full disk. No copy stays then, and no install may run */
export async function copyBesideTree(
  tree: Tree,
  owner: TreeOwner,
  files: readonly FoundPath[],
): Promise<CopiesBeside> {
  const folder = `replaced-${new Date().toISOString().replaceAll(':', '')}`;
  const copies = { folder, paths: files.map(({ path }) => path) };
  try {
    await copyInto(folder, tree, owner, files);
  } catch (error) {
    removeCopies(tree, owner, copies, copies.paths);
    throw error;
  }
  return copies;
}

function copyInto(
  folder: string,
  tree: Tree,
  owner: TreeOwner,
  files: readonly FoundPath[],
): Promise<void> {
  const discardNothing = (): undefined => undefined;
  return closingAsync(new TreeFolders(tree.root, owner), (sources) =>
    closingAsync(new TreeFolders(tree.parentFolder, owner), async (targets) => {
      for (const file of files) {
        const prefix = targets.make(folderOf(`${folder}/${file.path}`), discardNothing);
        const target = pathIn(prefix, nameOf(file.path));
        if (file.kind === 'link') copyLink(file.target, target, owner);
        else await copyContent(sources.find(file.path), target, owner);
      }
    }),
  );
}

function copyLink(linkTarget: string, target: Buffer, owner: TreeOwner): void {
  symlinkSync(bufferOf(linkTarget), target);
  if (owner !== null) lchownSync(target, owner.uid, owner.gid);
}

async function copyContent(source: Buffer | null, target: Buffer, owner: TreeOwner): Promise<void> {
  const file = source === null ? null : openRegular(source);
  if (file === null) return;

  await closingAsync(file, async ({ stat }) => {
    // A job of another account could hard-link a file that it may not read, to get a copy that it
    // owns. Skipping such a file loses nothing, since it still has its first name.
    if (owner !== null && stat.uid !== owner.uid) return;

    await closingAsync(openSync(target, CREATE, stat.mode & PERMISSION_BITS), async (copyFd) => {
      if (owner !== null) fchownSync(copyFd, owner.uid, owner.gid);
      await readInSlices(file, (bytes, offset) => writeWithHoles(copyFd, bytes, offset));
    });
  });
}

/**
 * Removes the copies whose content the tree has, since the install has left it alone or made it
 * again.
 * @returns the other copies
 */
export async function dropNeedlessCopies(
  tree: Tree,
  owner: TreeOwner,
  copies: CopiesBeside,
): Promise<CopiesBeside> {
  const { folder, paths } = copies;
  const copyOf = (path: string): string => `${folder}/${path}`;
  const inTree = await contentsAt(tree.root, paths);
  const inCopies = await contentsAt(tree.parentFolder, paths.map(copyOf));
  const isNeedless = (path: string): boolean =>
    inTree.has(path) && inTree.get(path) === inCopies.get(copyOf(path));

  removeCopies(tree, owner, copies, paths.filter(isNeedless));
  return { folder, paths: paths.filter((path) => inCopies.has(copyOf(path)) && !isNeedless(path)) };
}

function removeCopies(
  tree: Tree,
  owner: TreeOwner,
  { folder, paths }: CopiesBeside,
  going: readonly string[],
): void {
  const copyOf = (path: string): string => `${folder}/${path}`;
  const innermostFirst = [...foldersAboveAll(paths.map(copyOf))].toSorted().toReversed();

  closing(new TreeFolders(tree.parentFolder, owner), (folders) => {
    const remove = (path: string, call: (diskPath: Buffer) => void): void => {
      const diskPath = folders.find(path);
      if (diskPath !== null) ifThere(() => call(diskPath), ['ENOENT', 'ENOTEMPTY', 'EEXIST']);
    };
    for (const path of going) remove(copyOf(path), unlinkSync);
    for (const path of innermostFirst) remove(path, rmdirSync);
  });
}

/** The hashes of those of the paths that are files, and the targets of those that are links. */
async function contentsAt(root: string, paths: readonly string[]): Promise<Map<string, string>> {
  const contents = new Map<string, string>();
  await walkBelow(root, paths, async (found) => {
    const content = await contentOfFound(found);
    if (content !== null) contents.set(found.path, content);
    return 'skip' as const;
  });
  return contents;
}

async function contentOfFound(found: Found): Promise<string | null> {
  if (found.kind === 'link') return contentOfLink(found.target);
  return found.kind === 'file' ? found.hash() : null;
}
