import { realpathSync } from 'node:fs';
import { join } from 'node:path';
import type { PathView, PathViews } from '../../adapters/process/path-views.ts';
import { shownFolders, translated, whyNotShown, type ShownFolder } from '../../core/workspace/own-path.ts';
import type { Command } from '../../wire/job-spec.ts';
import type { TreeWish } from '../../wire/workspace.ts';
import { textOfBytes } from '../../base/byte-text.ts';
import { isAtOrBelow } from '../../base/path-below.ts';
import { ifThere } from '../../host/if-there.ts';

/** How a command sees the project that it works on. */
export interface ProjectPlace {
  readonly root: string;
  readonly cwd: string;
  /** The real path of the project, which compilers write into their products, is the one at its origin. */
  readonly isOwnPath: boolean;
  /** Changes a command so that it finds its project at `root`. @param cwd another directory, as the command sees it */
  enter(command: Command, cwd?: string): Command;
  /** Turns an absolute path that the command uses into the path on this machine. */
  toTree(path: string): string;
  /** Turns an absolute path on this machine into the one that the command uses. */
  fromTree(path: string): string;
  /** Called when no further command starts there. */
  release(): void;
}

/** The part of an origin's request that says where the project lies at the origin. */
export type AskedPlace = Pick<TreeWish, 'root' | 'folder' | 'typed' | 'parts'>;

/**
 * Shows a project at the path that it has at its origin: by a view for the command alone, else by a link at that path,
 * else by other paths in the command's words. @param kept folders that must stay visible
 */
export async function placeOf(
  { root, folder, typed, parts }: AskedPlace,
  { tree, cwd }: { readonly tree: string; readonly cwd: string },
  views: PathViews,
  kept: readonly string[],
): Promise<ProjectPlace> {
  const below = textOfBytes(folder);
  const own = below === '' ? root : `${root}/${below}`;
  const shown = shownFolders(root, below, typed ?? own, parts?.map(textOfBytes));
  const isAllowed = shown.every(({ path }) => whyNotShown(path, kept) === null);
  const view = isAllowed ? await views.open(tree, shown) : null;
  const there = { root, cwd: typed ?? own };
  if (view !== null) return viewedPlace(view, views, there, { tree, shown });
  if (isAllowed && views.link(tree, shown)) return linkedPlace(there);
  const real = ifThere(() => realpathSync(tree)) ?? tree;
  return placeByChangedWords(shown, real, `${real}${cwd.slice(tree.length)}`);
}

type At = Pick<ProjectPlace, 'root' | 'cwd'>;

const viewedPlace = (
  view: PathView,
  views: PathViews,
  at: At,
  { tree, shown }: { readonly tree: string; readonly shown: readonly ShownFolder[] },
): ProjectPlace => ({
  ...at,
  isOwnPath: true,
  toTree: (path) => {
    const found = shown.find((one) => isAtOrBelow(one.path, path));
    return found === undefined ? path : join(tree, found.folder, path.slice(found.path.length));
  },
  fromTree: (path) => (isAtOrBelow(tree, path) ? `${at.root}${path.slice(tree.length)}` : path),
  enter: (command, cwd = at.cwd) => view.enter(command, cwd),
  release: () => views.release(view),
});

/** Without a view, the command sees the same files as every process of this machine, and paths stay as they are. */
const PLAIN: Omit<ProjectPlace, keyof At> = {
  isOwnPath: false,
  enter: (command) => command,
  toTree: (path) => path,
  fromTree: (path) => path,
  release: () => undefined,
};

const linkedPlace = (at: At): ProjectPlace => ({ ...PLAIN, ...at });

function placeByChangedWords(shown: readonly ShownFolder[], tree: string, cwd: string): ProjectPlace {
  const here = (text: string): string =>
    shown.reduce((known, { folder, path }) => translated(known, path, join(tree, folder)), text);
  return {
    ...PLAIN,
    root: tree,
    cwd,
    enter: (command) =>
      command.kind === 'line' ? { ...command, line: here(command.line) } : { ...command, argv: command.argv.map(here) },
  };
}
