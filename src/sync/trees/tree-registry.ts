import {
  chmodSync,
  chownSync,
  existsSync,
  lstatSync,
  mkdirSync,
  renameSync,
  rmSync,
  statSync,
} from 'node:fs';
import { join, relative } from 'node:path';
import { z } from 'zod';
import { attemptName, bytesOfText, isNodeId, KeyedQueue, type NodeId } from '../../util/index.ts';
import { serverFolderOf } from '../../commands/rules/environment/server-tools.ts';
import { MADE_LIST, parseLine } from '../../processes/rules/made-path.ts';
import type { Entries } from '../../protocol/sync/file-entry.ts';
import type { OpenRequest } from '../thread/executor-interface.ts';
import { projectKeySchema, SHARED_TREE, treeNameSchema } from '../../protocol/sync/tree-session.ts';
import { isLocked, OWNER_ALL } from '../files/folder-modes.ts';
import { emptyTrash, Remover } from '../files/remover.ts';
import { chownAll, ownerFor, type TreeOwner } from '../files/tree-folders.ts';
import { ProjectFolders, TRAVERSABLE_FOLDER_MODE } from './project-folders.ts';
import { PRIVATE_FOLDER_MODE, readRecord, replaceRecord, Tree } from './tree.ts';
import type { EngineAccount } from '../../platform/container-engines.ts';
import { ifThere, namesIn, NO_ACCESS, NO_ROOM, textIn } from '../../platform/files/if-there.ts';
import { withParents } from '../../platform/files/with-parents.ts';

/** This is more than any machine has job slots. */
export const TREES_PER_PROJECT_MAX = 1024;
const SIBLINGS_MAX = 8;
const OWNER_MAY_PASS = 0o100;
const OTHERS_MAY_PASS = 0o001;
const READABLE_FOLDER_MODE = 0o755;
const LABEL_BYTES_MAX = 200;

const projectRecordSchema = z.object({
  label: z.string().min(1),
  root: z.string(),
  repository: z.string().optional(),
});
type ProjectRecord = z.infer<typeof projectRecordSchema>;

export class TreeRegistry {
  readonly owner: TreeOwner;
  /** Called when a tree is about to be removed. */
  onRemove: (tree: Tree) => void = () => undefined;
  readonly #folders: ProjectFolders;
  readonly #madeList: string;
  readonly #loaded = new Map<string, Tree>();
  /** A project's trash is emptied by one caller at a time. */
  readonly #emptying = new KeyedQueue();
  readonly #account: EngineAccount | null;

  /**
   * @param owner the account that commands run as, if it is not the daemon's own
   * @param account calls the container engine that helps to remove trees
   */
  constructor(workspaces: string, owner: TreeOwner, account: EngineAccount | null = null) {
    this.#account = account;
    this.#folders = new ProjectFolders(workspaces);
    this.#madeList = join(workspaces, MADE_LIST);
    this.owner = owner;
  }

  origins(): NodeId[] {
    return this.#folders.origins();
  }

  projects(origin: NodeId): string[] {
    return this.#folders.projects(origin);
  }

  of(origin: NodeId, project: string): Tree[] {
    return namesIn(this.#folders.folderOf(origin, project), NO_ACCESS).flatMap(
      (name) => this.find(`${origin}/${project}/${name}`) ?? [],
    );
  }

  all(origins: readonly NodeId[] = this.origins()): Tree[] {
    return origins.flatMap((origin) =>
      this.projects(origin).flatMap((project) => this.of(origin, project)),
    );
  }

  /**
   * @param id begins with `Tree.id`
   * @returns null if the tree does not exist
   */
  find(id: string): Tree | null {
    const [origin = '', project = '', name = ''] = id.split('/');
    const key = `${origin}/${project}/${name}`;
    const loaded = this.#loaded.get(key);
    if (loaded !== undefined && existsSync(loaded.meta)) return loaded;
    if (loaded !== undefined) this.#forget(loaded);

    const areNamesValid =
      projectKeySchema.safeParse(project).success && treeNameSchema.safeParse(name).success;
    if (!isNodeId(origin) || !areNamesValid) return null;

    const names = { origin, project, name };
    const tree = Tree.read(this.#folders.folderOf(origin, project), names) ?? this.#salvage(names);
    if (tree !== null) this.#loaded.set(key, tree);
    return tree;
  }

  /**
   * Gives a new record to a tree whose own is damaged or lost, since its files may exist nowhere
   * else.
   */
  #salvage(key: Pick<Tree, 'origin' | 'project' | 'name'>): Tree | null {
    const projectFolder = this.#folders.folderOf(key.origin, key.project);
    if (!namesIn(projectFolder, NO_ACCESS).includes(key.name)) return null;

    const label = this.recordOf(key.origin, key.project)?.label ?? '';
    const rootName = rootNameIn(join(projectFolder, key.name), folderNameOf(label));
    const tree = new Tree(projectFolder, key, {
      folder: rootName,
      usedMs: Date.now(),
      bytes: 0,
      measuredMs: 0,
    });
    tree.saveIfRoom();
    return tree;
  }

  recordOf(origin: NodeId, project: string): ProjectRecord | null {
    return readRecord(
      join(this.#folders.folderOf(origin, project), 'project.json'),
      projectRecordSchema,
    );
  }

  /**
   * Lists the shared trees of other work trees of the same repository, the last used first. Those
   * that were only sent ahead come last, since no command has built or installed in them. A tree
   * that only waits for its missing work tree is left out, since its build may refer to that path.
   */
  siblings({ origin, project }: Tree): Tree[] {
    const repository = this.recordOf(origin, project)?.repository;
    if (repository === undefined) return [];

    const isKeptForItsOwner = ({ removal, record }: Tree): boolean =>
      removal?.isCertain === false && record.kept !== undefined;
    const usedMsOf = ({ record }: Tree): number => (record.isOnlyAhead ? 0 : record.usedMs);
    const others = this.projects(origin).filter((other) => other !== project);
    return others
      .filter((other) => this.recordOf(origin, other)?.repository === repository)
      .flatMap((other) => this.find(`${origin}/${other}/${SHARED_TREE}`) ?? [])
      .filter((other) => !isKeptForItsOwner(other))
      .toSorted((a, b) => usedMsOf(b) - usedMsOf(a))
      .slice(0, SIBLINGS_MAX);
  }

  /**
   * Finds the links that this node has made among a tree's entries. Without views, it links each
   * project's path to its tree. So the link of a project that lies in another lands in that one's tree.
   */
  ownLinksIn({ origin, project }: Tree, entries: Entries): string[] {
    const root = this.recordOf(origin, project)?.root;
    if (root === undefined) return [];

    const recorded = (textIn(this.#madeList) ?? '').split('\n').map(parseLine);
    return recorded.flatMap(({ path, target }) => {
      if (target === undefined) return [];
      const inTree = bytesOfText(relative(root, path));
      const entry = entries.get(inTree);
      return entry?.kind === 'link' && entry.target === bytesOfText(target) ? [inTree] : [];
    });
  }

  /**
   * Gives a command the project's shared tree, or a private one.
   * @returns null if there are too many private ones
   * @param spare a private tree that may be overwritten. Without one, a private tree is made anew
   */
  lease(request: OpenRequest, spare: Tree | null): Tree | null {
    const { origin, project, isPrivate } = request;
    this.#recordProject(request);

    const name = isPrivate ? (spare?.name ?? this.#newPrivateName(origin, project)) : SHARED_TREE;
    if (name === null) return null;

    const tree = this.find(`${origin}/${project}/${name}`) ?? this.#make(request, name);
    this.makeRoot(tree);
    tree.lease(attemptName(request));
    tree.update({ usedMs: Date.now(), kept: undefined });
    return tree;
  }

  /**
   * Makes the project's folder and record. If another account runs commands, it does so each time.
   */
  #recordProject({ origin, project, label, root, repository }: OpenRequest): void {
    const recorded = this.recordOf(origin, project);
    const isUpToDate =
      recorded?.label === label && recorded.root === root && recorded.repository === repository;
    if (isUpToDate && this.owner === null) return;

    this.#folders.make(origin, project);
    if (this.owner !== null) this.#folders.makeTraversable(origin, project);
    const recordFile = join(this.#folders.folderOf(origin, project), 'project.json');
    replaceRecord(recordFile, JSON.stringify({ label, root, repository }));
  }

  #make({ origin, project, label }: OpenRequest, name: string): Tree {
    const projectFolder = this.#folders.folderOf(origin, project);
    // Damaged records of a tree that is gone may lie there. The next sweep deletes them.
    moveToTrash(projectFolder, [name]);
    const record = { folder: folderNameOf(label), usedMs: Date.now(), bytes: 0, measuredMs: 0 };
    const tree = new Tree(projectFolder, { origin, project, name }, record);
    tree.isUnscanned = true;
    tree.save();
    tree.firstCopy.begin();
    this.#loaded.set(tree.id, tree);
    return tree;
  }

  /**
   * Makes the tree's folder if it is missing. A symbolic link or file that a job put in its place
   * is removed first.
   */
  makeRoot(tree: Tree): void {
    const { parentFolder, root } = tree;
    for (const folder of [parentFolder, root]) ensureUsableFolder(folder);

    this.#updateOwner(tree);
    if (this.owner === null) return openToContainers(tree);
    // That account has to pass the folder above, so only the root can keep the others out.
    chmodSync(root, PRIVATE_FOLDER_MODE);
    chmodSync(parentFolder, TRAVERSABLE_FOLDER_MODE);
    chownSync(root, this.owner.uid, this.owner.gid);
  }

  /**
   * After `exec.user` was set, changed or removed, gives the tree to the account that commands run
   * as now.
   */
  #updateOwner(tree: Tree): void {
    const account = this.owner === null ? undefined : `${this.owner.uid}:${this.owner.gid}`;
    if (account === tree.record.account) return;

    const newOwner = this.owner ?? ownerFor(statSync(tree.parentFolder));
    if (newOwner !== null)
      for (const folder of [serverFolderOf(tree.root), tree.root])
        chownAll(Buffer.from(folder), newOwner);

    // A command of the earlier account may still make files.
    if (tree.running.length > 0) return;
    tree.update({ account });
    tree.save();
  }

  /**
   * Finds a folder above the tree that the account of commands can't pass through; null if there is
   * none.
   */
  blockedAt({ parentFolder }: Tree): string | null {
    if (this.owner === null) return null;

    for (const folder of withParents(parentFolder)) {
      const { uid, mode } = statSync(folder);
      const neededBit = uid === this.owner.uid ? OWNER_MAY_PASS : OTHERS_MAY_PASS;
      if ((mode & neededBit) === 0) return folder;
    }
    return null;
  }

  /**
   * Moves a tree and its records to the trash at once, then deletes the files with pauses for other
   * work.
   */
  discard(tree: Tree): Promise<void> {
    this.#forget(tree);
    return this.#remove(tree.origin, tree.project, [tree.name]);
  }

  /**
   * Deletes the rest of trees whose removal a crash, or another user's folder, has interrupted.
   * @returns the folders in which something is left
   */
  async emptyTrash(): Promise<string[]> {
    const left: string[] = [];
    for (const origin of this.origins()) {
      for (const project of this.projects(origin)) {
        await this.#remove(origin, project, []);
        const trash = join(this.#folders.folderOf(origin, project), 'trash');
        if (namesIn(trash, NO_ACCESS).length > 0) left.push(trash);
      }
    }
    return left;
  }

  /**
   * Deletes these trees. The folders of the project and of its origin are deleted with their last
   * tree.
   */
  async #remove(origin: NodeId, project: string, names: readonly string[]): Promise<void> {
    moveToTrash(this.#folders.folderOf(origin, project), names);
    await this.#emptying.run(`${origin}/${project}`, async () => {
      // While this call waited for its turn, the project may have got another folder.
      const folder = this.#folders.folderOf(origin, project);
      const isEmptied = await emptyTrash(join(folder, 'trash'), folder, this.#account);
      if (isEmptied && treeNamesIn(folder).length === 0) this.#folders.remove(origin, project);
    });
  }

  #forget(tree: Tree): void {
    this.onRemove(tree);
    this.#loaded.delete(tree.id);
  }

  /** The shared tree is the first, so private ones are numbered from 2 on. */
  #newPrivateName(origin: NodeId, project: string): string | null {
    const trees = this.of(origin, project);
    for (let number = 2; number <= TREES_PER_PROJECT_MAX; number++) {
      if (!trees.some(({ name }) => name === String(number))) return String(number);
    }
    return null;
  }
}

/** Tells which entry of a tree's parent folder is its root, if no record says so. */
function rootNameIn(parentFolder: string, expected: string): string {
  const names = namesIn(parentFolder, NO_ACCESS);
  const isServerFolder = (name: string): boolean =>
    names.some((other) => serverFolderOf(other) === name);
  const candidates = names.filter((name) => !isServerFolder(name));
  return candidates.includes(expected) ? expected : (candidates[0] ?? expected);
}

/**
 * A container that mounts the root may run as any user. The folder above is not mounted, and keeps
 * the other accounts out.
 */
function openToContainers({ parentFolder, root }: Tree): void {
  const modeOf = (folder: string): number => statSync(folder).mode & 0o777;
  // Some file systems have no permission bits.
  const setMode = (folder: string, mode: number): unknown =>
    ifThere(() => chmodSync(folder, mode), ['EPERM', 'ENOTSUP', 'ENOSYS']);

  if (modeOf(parentFolder) !== PRIVATE_FOLDER_MODE) setMode(parentFolder, PRIVATE_FOLDER_MODE);
  if (modeOf(root) === PRIVATE_FOLDER_MODE) setMode(root, READABLE_FOLDER_MODE);
}

function ensureUsableFolder(folder: string): void {
  const stat = lstatSync(folder, { throwIfNoEntry: false });
  if (stat?.isDirectory() === true) {
    // The root's mode does not travel, so no round would ever unlock it.
    if (isLocked(stat, OWNER_ALL)) chmodSync(folder, OWNER_ALL);
    return;
  }

  if (stat !== undefined) rmSync(folder);
  mkdirSync(folder, { mode: PRIVATE_FOLDER_MODE });
}

function moveToTrash(projectFolder: string, names: readonly string[]): void {
  // The files go first. Without its records, a tree could never be proved to be spare.
  const entries = names.flatMap((name) => [name, `${name}.slot`]);
  const records = entries[1];
  if (records === undefined) return;

  // A full disk may have no room for a new folder. Then that of the records becomes the trash.
  const trash = join(projectFolder, 'trash');
  if (ifThere(() => new Remover(trash), NO_ROOM) === null)
    ifThere(() => renameSync(join(projectFolder, records), trash));

  const remover = new Remover(trash);
  remover.moveAway(bytesOfText(`${projectFolder}/`), entries);
}

/** Turns a project's name into a valid folder name. Several projects may get the same one. */
function folderNameOf(label: string): string {
  const plain = label.replaceAll(/[/\\\p{Cc}]/gu, '_');
  const bytes = Buffer.from(plain).subarray(0, LABEL_BYTES_MAX);
  // The cut may have split a character.
  const name = bytes.toString('utf8').replace(/\uFFFD+$/, '');

  const isReserved = ['', '.', '..'].includes(name) || /^\.git$/i.test(name);
  return isReserved ? 'project' : name;
}

const treeNamesIn = (folder: string): string[] =>
  namesIn(folder, NO_ACCESS).filter((name) => treeNameSchema.safeParse(name).success);
