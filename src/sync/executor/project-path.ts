// Decides at which path a command sees the tree of its project, and translates between that path
// and the tree's real one.
import { realpathSync } from 'node:fs';
import { join } from 'node:path';
import {
  outermost,
  type PathView,
  type PathViews,
  type ShownPlace,
} from '../../processes/index.ts';
import { TreeFolders, type TreeOwner } from '../files/tree-folders.ts';
import type { Surroundings } from '../trees/written-beside.ts';
import { err, holdsPath, messageOf, ok, type Result, textOfBytes } from '../../util/index.ts';
import {
  belowHome,
  shownFolders,
  replaceRoot,
  whyNotShown,
  withHomeExpanded,
} from '../rules/own-path.ts';
import type { ShownFolder } from '../../processes/rules/shown-folder.ts';
import { ifThere, UNREADABLE, whenThere } from '../../platform/files/if-there.ts';
import { realPathOrNull, userFiles } from '../../platform/files/user-files.ts';
import type { Command } from '../../protocol/jobs/job-spec.ts';
import { parseTreePath } from '../../protocol/sync/tree-path.ts';
import type { TreeRequest, ViewNeeds } from '../../protocol/sync/tree-session.ts';

export interface ProjectPlace {
  readonly root: string;
  readonly cwd: string;
  /**
   * True if the project's real path, which compilers write into their products, is the same as at
   * its origin.
   */
  readonly isOwnPath: boolean;
  /**
   * The links by which a node without views shows the tree. The runner checks them at each start,
   * which may be late.
   */
  readonly links?: ShownPlace[];
  /** A link at the project's path still waits, as for a dialog of macOS. */
  readonly isLinkPending?: boolean;
  /** Set if folders above the project were made for its view. */
  readonly surroundings?: Surroundings | undefined;
  /**
   * Changes a command so that it finds its project at `root`.
   * @param cwd its directory, as the command sees it
   * @param named the variables that its submitter has set
   */
  enter(command: Command, cwd: string, named?: readonly string[]): Command;
  /** Turns an absolute path that the command uses into the path on this machine. */
  toTree(path: string): string;
  /** Turns an absolute path on this machine into the one that the command uses. */
  fromTree(path: string): string;
  /** Call this when no further command starts there. */
  release(): void;
}

export interface PlaceRequest extends Pick<TreeRequest, 'root' | 'folder' | 'parts'> {
  readonly typed?: string | undefined;
  readonly home?: string | undefined;
  /**
   * Builds stay in the tree, and record the path at which they were made. That must not be a
   * symlink: later it may be gone, or lead to somebody's clone, in which the build would then run.
   */
  readonly keepsBuilds?: boolean;
  /** The command runs a program that does not work in a view. So it gets the tree's real paths. */
  readonly shunsView?: boolean;
}

/**
 * Without a view, the command sees the same files as every process of this machine, and paths stay
 * as they are.
 */
const WITHOUT_VIEW: Omit<ProjectPlace, 'root' | 'cwd' | 'enter'> = {
  isOwnPath: false,
  toTree: (path) => path,
  fromTree: (path) => path,
  release: () => undefined,
};

export interface Machine {
  readonly views: PathViews;
  /** The folders of this machine that a view must not hide by mounting over them. */
  readonly visible: readonly string[];
  /** The home of the account that runs commands. */
  readonly accountHome: string;
}

/**
 * The further paths at which a project in the submitter's home is shown, so that `~/app` leads to
 * the tree on this node, too. A path that would hide needed files is left out.
 */
async function extraPathsInHome(
  shown: readonly ShownFolder[],
  submittersHome: string,
  { visible, accountHome }: Machine,
): Promise<ShownFolder[]> {
  if (submittersHome === accountHome) return [];

  const extra: ShownFolder[] = [];
  const taken = shown.map(({ path }) => path);
  for (const { folder, path: atOrigin } of shown) {
    const rest = belowHome(atOrigin, submittersHome);
    if (rest === null) continue;
    const path = join(accountHome, rest);

    // A mount follows symbolic links, so the checks below need the real path.
    const real = (await realPathOrNull(path)) ?? path;
    const overlaps = taken.some((other) => holdsPath(other, real) || holdsPath(real, other));
    if (overlaps || whyNotShown(real, visible) !== null) continue;

    extra.push({ folder, path, isInHome: true });
    taken.push(path, real);
  }
  return extra;
}

/**
 * Shows a project at the path that it has at its origin: by a view for the command alone, else by a
 * symlink there, else by replacing that path in the command line with the tree's real path.
 */
export async function placeOf(
  request: PlaceRequest,
  tree: string,
  machine: Machine,
): Promise<ProjectPlace> {
  const { keepsBuilds = false, shunsView = false } = request;
  const { views, visible } = machine;
  const origin = pathsAtOrigin(request);
  const mayBeShown = origin.shown.every(({ path }) => whyNotShown(path, visible) === null);
  if (!mayBeShown) return placeAtRealPath(origin, tree);

  const extraInHome =
    origin.home === undefined ? [] : await extraPathsInHome(origin.shown, origin.home, machine);
  const inView = [...origin.shown, ...extraInHome];
  const view = await views.open(tree, inView);
  if (view !== null && !shunsView) return placeInView(origin, tree, { views, view, inView });
  if (view !== null) views.release(view);

  // If only this command avoids the view, other commands still see the tree at the project's path.
  if (shunsView) return { ...placeAtRealPath(origin, tree), isOwnPath: view !== null };

  // Scripts that name the project's path need the link in any case.
  const outcome = await views.link(tree, origin.shown);
  if (outcome === 'linked' && !keepsBuilds) return placeByLinks(origin, tree);
  return { ...placeAtRealPath(origin, tree), isLinkPending: outcome === 'pending' };
}

/** The paths by which the submitter knows the project. */
interface PathsAtOrigin extends Pick<PlaceRequest, 'root' | 'home'> {
  readonly cwd: string;
  /** The command's folder, relative to the root. */
  readonly below: string;
  readonly shown: readonly ShownFolder[];
}

function pathsAtOrigin({ root, folder, typed, parts, home }: PlaceRequest): PathsAtOrigin {
  const below = textOfBytes(folder);
  const cwd = typed ?? (below === '' ? root : `${root}/${below}`);
  return { root, home, cwd, below, shown: shownFolders(root, below, cwd, parts?.map(textOfBytes)) };
}

/** Spells out the submitter's home where the command names the project by it. */
function withFullPaths(command: Command, { home, shown }: PathsAtOrigin): Command {
  if (command.kind !== 'line' || home === undefined) return command;
  const paths = shown.map(({ path }) => path);
  return { ...command, line: withHomeExpanded(command.line, home, paths) };
}

interface OpenedView {
  readonly views: PathViews;
  readonly view: PathView;
  readonly inView: readonly ShownFolder[];
}

async function surroundingsOf(
  project: string,
  { views, view: { viewRoot }, inView }: OpenedView,
): Promise<Surroundings | undefined> {
  if (viewRoot === undefined) return undefined;
  const madeFolder = await views.topmostMadeAbove(project);
  if (madeFolder === null) return undefined;
  const shown = inView.map(({ path }) => path);
  return { viewRoot, madeFolder, project, shown, sinceMs: Date.now() };
}

async function placeInView(
  origin: PathsAtOrigin,
  tree: string,
  opened: OpenedView,
): Promise<ProjectPlace> {
  const { views, view, inView } = opened;
  const { root, cwd } = origin;
  return {
    root,
    cwd,
    isOwnPath: true,
    surroundings: await surroundingsOf(root, opened),
    enter: (command, within, named) => view.enter(withFullPaths(command, origin), within, named),
    toTree: (path) => {
      const found = inView.find((one) => holdsPath(one.path, path));
      return found === undefined ? path : join(tree, found.folder, path.slice(found.path.length));
    },
    fromTree: (path) => (holdsPath(tree, path) ? `${root}${path.slice(tree.length)}` : path),
    release: () => views.release(view),
  };
}

function placeByLinks(origin: PathsAtOrigin, tree: string): ProjectPlace {
  const { root, cwd, shown } = origin;
  const links = outermost(shown.map(({ path, folder }) => ({ path, real: join(tree, folder) })));
  return { ...WITHOUT_VIEW, root, cwd, enter: (command) => withFullPaths(command, origin), links };
}

export const realPathOf = (tree: string): string => ifThere(() => realpathSync(tree)) ?? tree;

function placeAtRealPath(origin: PathsAtOrigin, tree: string): ProjectPlace {
  const real = realPathOf(tree);
  const withRealPaths = (text: string): string =>
    origin.shown.reduce(
      (done, { path, folder }) => replaceRoot(done, path, join(real, folder)),
      text,
    );

  const enter = (given: Command): Command => {
    const command = withFullPaths(given, origin);
    if (command.kind === 'line') return { ...command, line: withRealPaths(command.line) };
    return { ...command, argv: command.argv.map(withRealPaths) };
  };
  return { ...WITHOUT_VIEW, root: real, cwd: join(real, origin.below), enter };
}

/** The `cwd` that `placeOf` will give, judging by the place of the project's root. */
export function cwdExpected(asked: PlaceRequest, tree: string, placeOfRoot: ProjectPlace): string {
  const { root, folder, typed, keepsBuilds } = asked;
  const below = textOfBytes(folder);
  const isShown = placeOfRoot.isOwnPath || (placeOfRoot.root === root && keepsBuilds !== true);
  if (!isShown) return join(realPathOf(tree), below);
  return typed ?? join(root, below);
}

/** On some distributions, the program at this path is a script that runs podman. */
const SYSTEM_DOCKER = '/usr/bin/docker';
const SCRIPT_BYTES_MAX = 1024;

/**
 * The program, such as sudo, because of which a command must run without a view; null if there is
 * none.
 */
export async function viewBlockerOf(
  wish: ViewNeeds & Pick<TreeRequest, 'build_tree'>,
): Promise<string | null> {
  const { without_view: blocker, containers, build_tree: buildTree } = wish;
  // A configured build folder surely needs its original path. That outweighs a script that may
  // never reach its sudo.
  if (blocker !== undefined && (blocker.is_certain || buildTree === undefined))
    return blocker.program;

  if (containers !== true) return null;
  const docker = await whenThere(userFiles.readStart(SYSTEM_DOCKER, SCRIPT_BYTES_MAX), UNREADABLE);
  return docker?.bytes.includes('podman') === true ? 'podman' : null;
}

/**
 * Finds a folder within a tree, never through a link. Most empty folders are not sent, so a missing
 * one is made.
 * @param folder has one character per byte, and '' is the tree itself
 * @returns its path, or what is wrong with it
 */
export function ensureFolder(
  tree: string,
  folder: string,
  owner: TreeOwner,
): Result<string, string> {
  if (folder === '') return ok(tree);
  const parsed = parseTreePath(folder);
  if (!parsed.ok) return parsed;
  const path = join(tree, textOfBytes(folder));
  let folders: TreeFolders | undefined;
  try {
    folders = new TreeFolders(tree, owner);
    folders.make(folder, (_, name) => {
      throw new Error(`${textOfBytes(name)} is not a folder`);
    });
    return ok(path);
  } catch (error) {
    return err(`${path} cannot be used: ${messageOf(error)}`);
  } finally {
    folders?.close();
  }
}
