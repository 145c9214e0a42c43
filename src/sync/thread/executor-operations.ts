import type { AttemptKey, NodeId, Result } from '../../util/index.ts';
import { attemptName, err, KeyedQueue, MeshError, messageOf, ok } from '../../util/index.ts';
import type { TreeSummary, OpenedTree, OldJob, OpenRequest, SiblingTree, TreeRefusal } from './executor-interface.ts';
import type { ChangePack } from '../../protocol/sync/changes.ts';
import { addressedCallSchema, FAULT_CHARS_MAX, type TreeFault } from '../../protocol/sync/tree-calls.ts';
import { type FinalScan, SHARED_TREE } from '../../protocol/sync/tree-session.ts';
import { isDiskFull } from '../files/file-content.ts';
import { readInstall } from '../packages/read-install.ts';
import { decodeCallFrame, encodeCallFrame, NO_BYTES } from '../endpoint/call-frame.ts';
import type { ThreadSettings } from './thread-messages.ts';
import { digestsOf } from '../trees/digests.ts';
import { TreeQuota } from '../trees/tree-quota.ts';
import { type LegacyState, type Served, TreeServer } from '../trees/tree-server.ts';
import type { Tree } from '../trees/tree.ts';
import { TreeRegistry, TREES_PER_PROJECT_MAX } from '../trees/tree-registry.ts';

export const KEY_CHARS_SHOWN = 8;
/** At most this many trees that no command uses keep their file lists in memory and their folders watched. */
const IDLE_SERVED_MAX = 8;
const DISK_FULL = { code: 'no_space', message: 'the disk there is full' } as const;

/**
 * The executor's file operations on trees. They run in the sync thread, because they would block the daemon. Every
 * method may reject with MeshError `io`, or `internal` if the thread ended. Expected refusals are returned. The trees
 * are below `MESHWORK_HOME/workspaces/for/<origin>/<project>/<slot>/<label>`. A tree's `leases` are the attempts that
 * use it. It `isSpare` if it has none, and holds nothing that its origin lacks.
 */
export interface ExecutorFiles extends Pick<ExecutorOperations, keyof ExecutorOperations> {
  /** Packs a job's changes for an origin of protocol 1 or 2. @param isCut the job did not end by itself */
  collectOld(id: string, job: OldJob, isCut: boolean): Promise<ChangePack>;
}

/** Implements `ExecutorFiles` in the sync thread: it keeps the trees of other nodes' projects. */
export class ExecutorOperations {
  protected readonly settings: ThreadSettings;
  protected readonly trees: TreeRegistry;
  protected readonly room: TreeQuota;
  protected readonly earlier: LegacyState = { newerIn: () => Promise.resolve(null), forget: () => undefined };
  /** The least recently used comes first. */
  readonly #served = new Map<Tree, TreeServer>();
  protected readonly queue = new KeyedQueue();

  constructor(settings: ThreadSettings) {
    this.settings = settings;
    this.trees = new TreeRegistry(settings.folder, settings.user);
    this.trees.onRemove = (tree) => this.#closeServer(tree);
    this.room = new TreeQuota(this.trees, settings.quotaBytes);
  }

  /** Leases the project's shared tree, which other commands may use too, or a private copy for one attempt. */
  open(request: OpenRequest): Promise<Result<OpenedTree, TreeRefusal>> {
    // The origin's first call follows its request at once, and must find the shared tree.
    const { origin, project, isPrivate } = request;
    if (isPrivate) return this.#open(request);
    return this.queue.run(`${origin}/${project}/${SHARED_TREE}`, () => this.#open(request));
  }

  async #open(request: OpenRequest): Promise<Result<OpenedTree, TreeRefusal>> {
    if (!(await this.room.makeRoomFor(request.origin, request.project))) {
      return err({ code: 'busy', message: 'there are too many of your projects there, and all are in use' });
    }
    let tree: Tree | null;
    try {
      tree = this.trees.lease(request);
    } catch (error) {
      if (isDiskFull(error)) return err(DISK_FULL);
      throw error;
    }
    if (tree === null)
      return err({ code: 'busy', message: `there are ${TREES_PER_PROJECT_MAX} copies of this project there` });
    const blocked = this.trees.blockedAt(tree);
    if (blocked === null) return ok(openedTreeOf(tree, attemptName(request)));
    tree.release(attemptName(request));
    const remedy = 'it needs chmod o+x, or another MESHWORK_HOME';
    const message = `the user that jobs run as there cannot pass through ${blocked}: ${remedy}`;
    return err({ code: 'refused', message });
  }

  /** Answers a call of `tree-calls.ts` about one of that origin's trees. The caller must not use `frame` again. */
  async serve(origin: NodeId, frame: Uint8Array): Promise<Uint8Array> {
    let isFar = false;
    const answer = async (): Promise<Answer> => {
      const decoded = decodeCallFrame(frame);
      isFar = decoded.isFar;
      const { data, error } = addressedCallSchema.safeParse(decoded.value);
      if (data === undefined)
        return err({ code: 'refused', message: `a call is not understood there: ${error.issues[0]?.message ?? ''}` });
      return this.#enqueue(`${origin}/${data.project}/${data.tree}`, (server) => server.serve(data.call, decoded.body));
    };
    return frameOf(await answer().catch(faultOf), isFar);
  }

  /** Scans a tree right after its command ended, which saves the origin a call (`last_look`). @param id from `open` */
  async scanAhead(id: string, look: FinalScan, isFar: boolean): Promise<Uint8Array> {
    const scanned = this.#enqueue(id.slice(0, id.lastIndexOf('/')), (server) => server.scanAhead(look));
    return frameOf(await scanned.catch(faultOf), isFar);
  }

  #enqueue(id: string, work: (server: TreeServer) => Promise<Answer>): Promise<Answer> {
    return this.queue.run(id, async () => {
      const tree = this.trees.find(id);
      if (tree === null) return err({ code: 'gone', message: 'the tree of the project there is gone' });
      return work(this.#serverOf(tree));
    });
  }

  /** Whether the tree was newly created, and no round has scanned it yet. */
  async isUnscanned(id: string): Promise<boolean> {
    return this.treeOf(id).isUnscanned;
  }

  /** Notes that the command may run from now on. `reopen` gives `note` back. `returns`: changes are to go home. */
  async begin(id: string, note: string, returns: boolean): Promise<void> {
    // This waits in the tree's queue, since a call that is writing files assumes that no command runs.
    await this.queue.run(this.treeOf(id).id, async () => this.treeOf(id).begin(attemptOf(id), note, returns));
  }

  /** Hashes the parts of these files that affect an install; null for missing ones. Paths are relative to the root. */
  async digest(id: string, paths: readonly string[]): Promise<readonly (string | null)[]> {
    return digestsOf(this.treeOf(id).root, paths);
  }

  /** Lists what lies in the folders that a step makes. @param before the `memory` of the last answer for that step */
  readonly readInstall = readInstall;

  /** Reads a small text stored beside the tree, such as the stamp of an install; null if there is none. */
  async readNote(id: string, name: string): Promise<string | null> {
    return this.treeOf(id).readNote(name);
  }

  async writeNote(id: string, name: string, text: string): Promise<void> {
    this.treeOf(id).writeNote(name, text);
  }

  /** Finds the trees of the repository's other work trees, the last used first, each with its note of that name. */
  async siblings(id: string, note: string): Promise<readonly SiblingTree[]> {
    const others = this.trees.siblings(this.treeOf(id));
    return others.map((other) => ({ tree: other.root, note: other.readNote(note), isInUse: other.leases.size > 0 }));
  }

  /** Releases the tree, whose files stay. @param isUnused the command has never started */
  async close(id: string, isUnused = false): Promise<void> {
    const tree = this.trees.find(id);
    if (tree === null) return;
    tree.release(attemptOf(id));
    tree.update({ usedMs: Date.now() });
    // No round will come for a private tree whose command has never started.
    if (isUnused && tree.name !== SHARED_TREE) tree.settle();
  }

  /** Finds the tree of an attempt again after a restart of the daemon; null if there is none. */
  async reopen(key: AttemptKey): Promise<(OpenedTree & { readonly note: string | null }) | null> {
    const attempt = attemptName(key);
    const tree = this.trees.all().find(({ leases }) => leases.has(attempt));
    return tree === undefined ? null : { ...openedTreeOf(tree, attempt), note: tree.leases.get(attempt)?.note ?? null };
  }

  /** Releases the trees that an earlier daemon left open, except for those of `attempts`. */
  async releaseAllBut(attempts: readonly AttemptKey[]): Promise<void> {
    const kept = new Set(attempts.map(attemptName));
    for (const tree of this.trees.all()) {
      for (const attempt of tree.leases.keys()) if (!kept.has(attempt)) tree.release(attempt);
    }
  }

  async list(): Promise<{ readonly workspaces: readonly TreeSummary[] }> {
    const workspaces: TreeSummary[] = [];
    for (const { origin, name, root, trees } of this.#projects()) {
      let bytes = 0;
      for (const tree of trees) bytes += await this.room.bytesOf(tree);
      const inUse = trees.reduce((sum, { leases }) => sum + leases.size, 0);
      const usedMs = Math.max(...trees.map(({ record }) => record.usedMs));
      workspaces.push({ name, origin, root, slots: trees.length, inUse, bytes, usedMs });
    }
    return { workspaces };
  }

  /**
   * Removes the named trees, and returns their names. Null means all unused trees that have no unsent changes.
   * @param of restricts the removal to this origin's trees. Then null also includes trees with unsent changes.
   */
  async remove(
    names: readonly string[] | null,
    of?: NodeId,
  ): Promise<{ readonly removed: readonly string[]; readonly bytes: number }> {
    const removed: string[] = [];
    let bytes = 0;
    const isMeant = names !== null || of !== undefined;
    for (const { origin, name, trees } of this.#projects()) {
      if ((of !== undefined && of !== origin) || names?.includes(name) === false) continue;
      // A command returns before the last call of its round has been carried out.
      for (const tree of trees) if (tree.leases.size === 0) await this.queue.run(tree.id, async () => undefined);
      if (trees.some((tree) => tree.leases.size > 0 || (!isMeant && !tree.isSpare))) continue;
      for (const tree of trees) bytes += await this.room.remove(tree);
      removed.push(name);
    }
    return { removed, bytes };
  }

  /** Removes unused trees of projects deleted at their origin; those with unsent changes only if `isForGood`. */
  async removeGone(origin: NodeId, projects: readonly string[], isForGood = false): Promise<void> {
    const trees = projects.flatMap((project) => this.trees.of(origin, project));
    for (const tree of trees) if (tree.isSpare || isForGood) await this.room.remove(tree);
  }

  /** Removes trees that were unused for `keepDays`, and the oldest while a quota is exceeded. */
  async sweep(keepDays: number): Promise<void> {
    await this.room.sweep(keepDays);
  }

  /** The projects that have trees, each with the name that people see: its own, and a part of its key. */
  #projects() {
    return this.trees.origins().flatMap((origin) =>
      this.trees.projects(origin).flatMap((project) => {
        const { label = 'project', root = '' } = this.trees.recordOf(origin, project) ?? {};
        const trees = this.trees.of(origin, project);
        const name = `${label}-${project.slice(0, KEY_CHARS_SHOWN)}`;
        return trees.length === 0 ? [] : [{ origin, name, root, trees }];
      }),
    );
  }

  protected treeOf(id: string): Tree {
    const tree = this.trees.find(id);
    if (tree === null) throw new MeshError('io', 'the workspace is not there any more; run the command again');
    return tree;
  }

  #serverOf(tree: Tree): TreeServer {
    const around = { trees: this.trees, room: this.room, env: this.settings.env, earlier: this.earlier };
    const served = this.#served.get(tree) ?? new TreeServer(tree, around);
    this.#served.delete(tree);
    this.#served.set(tree, served);
    const idle = [...this.#served.keys()].filter(({ leases }) => leases.size === 0);
    for (const other of idle.slice(0, -IDLE_SERVED_MAX)) this.#closeServer(other);
    return served;
  }

  #closeServer(tree: Tree): void {
    this.#served.get(tree)?.scanner.stopWatching();
    this.#served.delete(tree);
  }
}

type Answer = Result<Served, TreeFault>;

const faultOf = (error: unknown): Answer =>
  err(isDiskFull(error) ? DISK_FULL : { code: 'io', message: messageOf(error) });

function frameOf(answer: Answer, isFar: boolean): Uint8Array {
  if (answer.ok) return encodeCallFrame({ value: { value: answer.value.value }, body: answer.value.body, isFar });
  const fault = { ...answer.error, message: answer.error.message.slice(0, FAULT_CHARS_MAX) };
  return encodeCallFrame({ value: { fault }, body: NO_BYTES, isFar });
}

const openedTreeOf = ({ id, root, name }: Tree, attempt: string): OpenedTree => ({
  id: `${id}/${attempt}`,
  tree: root,
  name,
});
export const attemptOf = (id: string): string => id.slice(id.lastIndexOf('/') + 1);
