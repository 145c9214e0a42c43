import { chmodSync, chownSync, existsSync, lstatSync, mkdirSync, readdirSync, rmSync, statSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { z } from 'zod';
import { bytesOfText } from '../../../base/byte-text.ts';
import { attemptName, isNodeId, type NodeId } from '../../../base/ids.ts';
import { ifThere, UNSEEN } from '../../../host/if-there.ts';
import { restorePlainPath } from '../../../host/plain-path.ts';
import type { OpenRequest } from '../../../ports/workspace.ts';
import { projectKeySchema, SHARED_TREE, treeNameSchema } from '../../../wire/workspace.ts';
import { Remover, type TreeOwner } from '../files/tree-folders.ts';
import type { Turn } from '../files/turn.ts';
import { PRIVATE_FOLDER_MODE, readRecord, replaceRecord, Tree } from './tree.ts';

/** More than any machine has job slots; each tree is a folder. */
export const TREES_PER_PROJECT_MAX = 1024;
const SIBLINGS_MAX = 8;
const TRAVERSABLE_FOLDER_MODE = 0o711;
const OTHERS_MAY_PASS = 0o001;
const LABEL_BYTES_MAX = 200;

const projectRecordSchema = z.object({ label: z.string().min(1), root: z.string(), repository: z.string().optional() });
type ProjectRecord = z.infer<typeof projectRecordSchema>;

/** Finds, makes and removes the trees in `MESHWORK_HOME/workspaces/for`. */
export class Trees {
  readonly owner: TreeOwner;
  /** Called when a tree is about to be removed. */
  onRemove: (tree: Tree) => void = () => undefined;
  readonly #top: string;
  readonly #known = new Map<string, Tree>();
  readonly #removers = new Map<string, Remover>();

  /** @param owner the account that commands run as, if it is not the daemon's own */
  constructor(workspaces: string, owner: TreeOwner) {
    this.#top = join(workspaces, 'for');
    this.owner = owner;
  }

  origins(): NodeId[] {
    return namesIn(this.#top).filter(isNodeId);
  }

  projects(origin: NodeId): string[] {
    return namesIn(join(this.#top, origin)).filter((name) => projectKeySchema.safeParse(name).success);
  }

  of(origin: NodeId, project: string): Tree[] {
    return namesIn(this.#folderOf(origin, project)).flatMap((name) => this.find(`${origin}/${project}/${name}`) ?? []);
  }

  all(origins: readonly NodeId[] = this.origins()): Tree[] {
    return origins.flatMap((origin) => this.projects(origin).flatMap((project) => this.of(origin, project)));
  }

  /** @param id begins with `Tree.id` @returns null if the tree does not exist, or its record is damaged */
  find(id: string): Tree | null {
    const [origin = '', project = '', name = ''] = id.split('/');
    const key = `${origin}/${project}/${name}`;
    const known = this.#known.get(key);
    if (known !== undefined && existsSync(known.meta)) return known;
    if (known !== undefined) this.#forget(known);
    if (!isNodeId(origin) || !projectKeySchema.safeParse(project).success || !treeNameSchema.safeParse(name).success)
      return null;
    const tree = Tree.read(this.#folderOf(origin, project), { origin, project, name });
    if (tree !== null) this.#known.set(key, tree);
    return tree;
  }

  recordOf(origin: NodeId, project: string): ProjectRecord | null {
    return readRecord(join(this.#folderOf(origin, project), 'project.json'), projectRecordSchema);
  }

  /** The shared trees of other work trees of the same repository, the last used first. */
  siblings({ origin, project }: Tree): Tree[] {
    const repository = this.recordOf(origin, project)?.repository;
    const others = repository === undefined ? [] : this.projects(origin).filter((other) => other !== project);
    return others
      .filter((other) => this.recordOf(origin, other)?.repository === repository)
      .flatMap((other) => this.find(`${origin}/${other}/${SHARED_TREE}`) ?? [])
      .toSorted((a, b) => b.record.usedMs - a.record.usedMs)
      .slice(0, SIBLINGS_MAX);
  }

  /** Gives a command the project's shared tree, or a private one if it needs that. Null: there are too many of those. */
  lease(request: OpenRequest, nowMs: number): Tree | null {
    const { origin, project, label, root, repository } = request;
    const folder = this.#folderOf(origin, project);
    const known = this.recordOf(origin, project);
    if (known?.label !== label || known.root !== root || known.repository !== repository || this.owner !== null) {
      this.#makeFolders(folder);
      replaceRecord(join(folder, 'project.json'), JSON.stringify({ label, root, repository }));
    }
    const name = request.isPrivate ? this.#privateName(origin, project) : SHARED_TREE;
    if (name === null) return null;
    let tree = this.find(`${origin}/${project}/${name}`);
    if (tree === null) {
      tree = new Tree(
        folder,
        { origin, project, name },
        { folder: folderNameOf(label), usedMs: nowMs, bytes: 0, measuredMs: 0 },
      );
      for (const left of [tree.holder, tree.meta])
        this.#removerFor(folder).remove(bytesOfText(`${folder}/`), basename(left));
      tree.save();
      this.#known.set(tree.id, tree);
    }
    this.makeRoot(tree);
    tree.lease(attemptName(request));
    tree.update({ usedMs: nowMs });
    return tree;
  }

  /** Makes the tree's folder if it is missing. A job may have put a link or a file there, and nothing may go through that. */
  makeRoot({ holder, root }: Tree): void {
    for (const folder of [holder, root]) {
      const stat = lstatSync(folder, { throwIfNoEntry: false });
      if (stat?.isDirectory() === true) continue;
      if (stat !== undefined) rmSync(folder);
      mkdirSync(folder, { mode: PRIVATE_FOLDER_MODE });
    }
    if (this.owner === null) return;
    chmodSync(holder, TRAVERSABLE_FOLDER_MODE);
    chownSync(root, this.owner.uid, this.owner.gid);
  }

  /** Finds a folder above the tree that its owner can't pass through. Null if the way is free. */
  blockedAt({ holder }: Tree): string | null {
    for (let folder = holder; this.owner !== null; folder = dirname(folder)) {
      const stat = statSync(folder);
      if ((stat.mode & (stat.uid === this.owner.uid ? 0o100 : OTHERS_MAY_PASS)) === 0) return folder;
      if (folder === dirname(folder)) break;
    }
    return null;
  }

  /** Removes a tree and its records at once, then deletes their files with pauses. */
  async discard(tree: Tree, turn: Turn): Promise<void> {
    const folder = dirname(tree.holder);
    this.#forget(tree);
    await this.#removerFor(folder).removeInTurns(bytesOfText(`${folder}/`), [basename(tree.meta), tree.name], turn);
    this.#removeIfEmpty(tree.origin, tree.project);
  }

  /** Removes trees that a lost thread had not finished making or deleting. */
  async removeUnfinished(origin: NodeId, project: string, turn: Turn): Promise<void> {
    const folder = this.#folderOf(origin, project);
    // Trash of this thread is being deleted already.
    if (!this.#removers.has(folder) && namesIn(join(folder, 'trash')).length > 0) {
      const remover = new Remover(join(folder, 'trash'), 'kept');
      this.#removers.set(folder, remover);
      await remover.emptyInTurns(turn);
    }
    for (const name of this.#treeNames(folder)) {
      if (this.find(`${origin}/${project}/${name}`) !== null) continue;
      await this.#removerFor(folder).removeInTurns(bytesOfText(`${folder}/`), [`${name}.slot`, name], turn);
    }
    this.#removeIfEmpty(origin, project);
  }

  #forget(tree: Tree): void {
    this.onRemove(tree);
    this.#known.delete(tree.id);
  }

  #removeIfEmpty(origin: NodeId, project: string): void {
    const folder = this.#folderOf(origin, project);
    if (this.#treeNames(folder).length > 0 || namesIn(join(folder, 'trash')).length > 0) return;
    this.#removers.delete(folder);
    rmSync(folder, { recursive: true, force: true });
    if (this.projects(origin).length === 0) rmSync(join(this.#top, origin), { recursive: true, force: true });
  }

  /** That of the private tree that was used last and is free, else a new one. */
  #privateName(origin: NodeId, project: string): string | null {
    const trees = this.of(origin, project).filter(({ name }) => name !== SHARED_TREE);
    const [free] = trees.filter(({ isSpare }) => isSpare).sort((a, b) => b.record.usedMs - a.record.usedMs);
    if (free !== undefined) return free.name;
    for (let number = 2; number <= TREES_PER_PROJECT_MAX; number++) {
      if (!trees.some(({ name }) => name === String(number))) return String(number);
    }
    return null;
  }

  #treeNames(projectFolder: string): string[] {
    return namesIn(projectFolder).filter((name) => treeNameSchema.safeParse(name).success);
  }

  #folderOf(origin: NodeId, project: string): string {
    return join(this.#top, origin, project);
  }

  /** Also lets the owner pass through the folders from MESHWORK_HOME on. */
  #makeFolders(projectFolder: string): void {
    restorePlainPath(this.#top);
    mkdirSync(projectFolder, { recursive: true, mode: PRIVATE_FOLDER_MODE });
    const above = [dirname(dirname(this.#top)), dirname(this.#top), this.#top, dirname(projectFolder), projectFolder];
    if (this.owner !== null) for (const folder of above) chmodSync(folder, TRAVERSABLE_FOLDER_MODE);
  }

  #removerFor(projectFolder: string): Remover {
    const remover = this.#removers.get(projectFolder) ?? new Remover(join(projectFolder, 'trash'));
    this.#removers.set(projectFolder, remover);
    return remover;
  }
}

/** Turns a project's name into a valid folder name. Several projects may get the same one. */
function folderNameOf(label: string): string {
  const plain = label.replaceAll(/[/\\\p{Cc}]/gu, '_');
  const cut = Buffer.from(plain)
    .subarray(0, LABEL_BYTES_MAX)
    .toString('utf8')
    .replace(/\uFFFD+$/, '');
  return cut === '' || cut === '.' || cut === '..' || /^\.git$/i.test(cut) ? 'project' : cut;
}

const namesIn = (folder: string): string[] => ifThere(() => readdirSync(folder), UNSEEN) ?? [];
