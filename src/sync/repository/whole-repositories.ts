// What happens here when a job has made, replaced or deleted a whole repository. A new one comes
// home if that is safe. The user's own repository never goes, whatever became of it in the tree.
import { shownPath } from '../../protocol/sync/tree-path.ts';
import { listNames, lstatOrNull } from '../files/byte-files.ts';
import { isUntouchedCopy, noteCopy } from './clone-copies.ts';
import type { Destination, ExchangeContext } from './exchange-context.ts';
import { shownGit } from './git-shelf.ts';
import type { IncomingChanges, Sides } from './incoming-changes.ts';
import type { NodeSnapshot } from './node-repository.ts';
import type { Snapshot } from './repository.ts';

/** Whether a repository that a job has made may be made here, too. The user is told why not. */
export function mayMakeHere(context: ExchangeContext, destination: Destination): boolean {
  const { folder, repositories, nodeName, notifyOnce, withheld } = context;
  const stays = `the new repository ${shownGit(folder)} stays on ${nodeName}`;

  // It can't be held on the shelf, whose commits need a repository here.
  const isHeld = destination === 'shelf';
  if (isHeld) notifyOnce(`${stays} for now`);

  // A `.git` would make the folder a project of its own, which would send the files that are
  // withheld now.
  const exposesFiles = [...withheld().keys()].some((path) => path.startsWith(`${folder}/`));
  if (exposesFiles) notifyOnce(`${stays}: files in its folder are withheld`);

  if (isHeld || exposesFiles) return false;
  return repositories.pathOfFolder(folder) !== null && !repositories.hasDotGit(folder);
}

export function reportLinkedWorkTree({ folder, notifyOnce }: ExchangeContext): void {
  notifyOnce(
    `the new work tree ${shownPath(folder)} can't be used here: ` +
      'run "git worktree add" to have one here, too',
  );
}

/**
 * Makes a repository here that has the node's objects, but none of its refs yet. If filling it
 * fails, it is removed again. Returns null if the folder is missing.
 */
export async function makeHere(
  { folder, isClone, repositories }: ExchangeContext,
  there: NodeSnapshot,
  incoming: IncomingChanges,
): Promise<Sides | null> {
  const made = await repositories.make(folder, there.format);
  if (made === null) return null;

  try {
    const here = await made.read();
    if (isClone) noteCopy(made, here.fingerprint);
    // The node's values replace those that `git init` chose, and the user's own settings are sent
    // there.
    const agreed = new Map([...here.state].filter(([key]) => there.state.has(key)));
    return await incoming.fetchObjects({ agreed, here, there });
  } catch (error) {
    repositories.remove(folder);
    throw error;
  }
}

export function forgetReplaced(context: ExchangeContext, here: Snapshot | null): void {
  const { folder, agreed, nodeName, notifyOnce } = context;
  agreed.set(folder, null);
  if (here === null || isUntouchedCopy(context)) return;
  notifyOnce(
    `another repository took the place of ${shownGit(folder)} on ${nodeName}: ` +
      'the one here keeps all its commits',
  );
}

/**
 * A repository that was deleted there stays here. Only an emptied submodule loses its `.git` file,
 * since its commits lie in the repository around it.
 */
export function followDeletionThere(
  { folder, repositories, nodeName, notify }: ExchangeContext,
  destination: Destination,
): 'kept' | 'removed' {
  const { workTree, gitDirs, files } = repositories.get(folder);
  const isSubmodule =
    folder !== '' &&
    gitDirs.own === gitDirs.shared &&
    lstatOrNull(`${workTree}/.git`)?.isFile() === true;
  const hasOnlyDotGit = (): boolean => listNames(workTree).length === 1;

  if (isSubmodule && destination !== 'shelf' && hasOnlyDotGit()) {
    files.remove(`${workTree}/.git`);
    notify(
      'only informs',
      `the submodule ${shownPath(folder)} was removed on ${nodeName}. Its commits stay here, and "git submodule update --init" checks it out again`,
    );
    return 'removed';
  }

  notify(
    'only informs',
    `${shownGit(folder)} was deleted on ${nodeName}. It stays here with all its commits, until you delete it yourself`,
  );
  return 'kept';
}
