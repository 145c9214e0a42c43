import {
  type AttemptKey,
  type NodeId,
  type Result,
  attemptName,
  err,
  KeyedQueue,
  MeshError,
  messageOf,
  ok,
  sharedRuns,
  sumOf,
} from '../../util/index.ts';
import { NOTE } from '../executor/prepare-stamps.ts';
import type {
  CopiesBeside,
  FinishedInstall,
  TreeRemoval,
  TreeSummary,
  OpenedTree,
  OpenRequest,
  SiblingTree,
  TreeRefusal,
} from './executor-interface.ts';
import type { PrunedTree } from '../../protocol/control-reports.ts';
import type { OnlyCopies } from '../../protocol/sync/only-copies.ts';
import { SpareTrees } from '../trees/spare-trees.ts';
import {
  addressedCallSchema,
  FAULT_CHARS_MAX,
  type TreeFault,
} from '../../protocol/sync/tree-calls.ts';
import { type ScanAheadRequest, SHARED_TREE } from '../../protocol/sync/tree-session.ts';
import type { Writer } from '../files/change-list.ts';
import { isDiskFull } from '../files/file-content.ts';
import { SECTOR_BYTES } from '../files/sparse-files.ts';
import { readInstall } from '../packages/read-install.ts';
import { decodeCallFrame, encodeCallFrame, NO_BYTES } from '../endpoint/call-frame.ts';
import type { LoadedProject } from './projects-in-use.ts';
import type { ThreadSettings } from './thread-messages.ts';
import { digestsOf } from '../trees/digests.ts';
import { DISK_FULL, folderBytes, TreeQuota } from '../trees/tree-quota.ts';
import { type Served, TreeServer } from '../trees/tree-server.ts';
import type { Removal, Tree } from '../trees/tree.ts';
import { TreeRegistry, TREES_PER_PROJECT_MAX } from '../trees/tree-registry.ts';
import { type Surroundings, writtenBeside } from '../trees/written-beside.ts';

export const KEY_CHARS_SHOWN = 8;
/**
 * At most this many trees that no command uses keep their file lists in memory and their folders
 * watched.
 */
const IDLE_SERVED_MAX = 8;
const TOO_MANY_PROJECTS: TreeRefusal = {
  code: 'refused',
  message:
    'there are too many of your projects there: `meshwork prune --yes` on that node removes the spare ones',
};
const TOO_MANY_TREES: TreeRefusal = {
  code: 'busy',
  message: `there are ${TREES_PER_PROJECT_MAX} copies of this project there`,
};

/**
 * The executor's file operations on trees. They run in the sync thread, because they would block
 * the daemon. Every method may reject with MeshError `io`, or `internal` if the thread ended.
 * Expected refusals are returned. The trees are below
 * `MESHWORK_HOME/workspaces/for`. A tree is spare if no attempt uses it, and it is proved to hold
 * nothing that its origin lacks.
 */
export type ExecutorFiles = Omit<ExecutorOperations, 'loaded'>;

export class ExecutorOperations {
  readonly #settings: ThreadSettings;
  readonly #trees: TreeRegistry;
  readonly #room: TreeQuota;
  readonly #spare: SpareTrees;
  /** The least recently used comes first. */
  readonly #servers = new Map<Tree, TreeServer>();
  readonly #queue = new KeyedQueue();
  /** The jobs of a batch that begin or end during one walk of their tree share the next. */
  readonly #sharedWalks = {
    'this host': sharedRuns((id) => this.#walkForChanges(id, 'this host')),
    'any host': sharedRuns((id) => this.#walkForChanges(id, 'any host')),
  };

  constructor(settings: ThreadSettings) {
    this.#settings = settings;
    this.#trees = new TreeRegistry(settings.folder, settings.user, {
      env: settings.env,
      user: null,
    });
    this.#trees.onRemove = (tree) => this.#closeServer(tree);
    this.#spare = new SpareTrees(this.#trees, settings.env);
    this.#room = new TreeQuota(this.#trees, this.#spare, settings.quotaBytes);
  }

  /**
   * Leases the project's shared tree, which other commands may use too, or a private copy for one
   * attempt.
   */
  open(request: OpenRequest): Promise<Result<OpenedTree, TreeRefusal>> {
    // The origin's first call follows its request at once, and must find the shared tree.
    const { origin, project, isPrivate } = request;
    if (isPrivate) return this.#open(request);
    return this.#queue.run(`${origin}/${project}/${SHARED_TREE}`, () => this.#open(request));
  }

  async #open(request: OpenRequest): Promise<Result<OpenedTree, TreeRefusal>> {
    if (!this.#room.hasRoomForProject(request.origin, request.project))
      return err(TOO_MANY_PROJECTS);

    let tree: Tree | null;
    try {
      await this.#room.makeRoomForBuilds(request.origin, request.project);
      tree = await this.#lease(request);
    } catch (error) {
      if (isDiskFull(error)) return err(DISK_FULL);
      throw error;
    }
    if (tree === null) return err(TOO_MANY_TREES);

    const blockingFolder = this.#trees.blockedAt(tree);
    if (blockingFolder === null) return ok(openedTreeOf(tree, attemptName(request)));

    tree.release(attemptName(request));
    const remedy = 'it needs chmod o+x, or another MESHWORK_HOME';
    const message = `the user that jobs run as there cannot pass through ${blockingFolder}: ${remedy}`;
    return err({ code: 'refused', message });
  }

  /**
   * A private tree is overwritten for its next command, so only one that is spare is used again.
   */
  async #lease(request: OpenRequest): Promise<Tree | null> {
    const trees = this.#trees.of(request.origin, request.project);
    for (const tree of trees) tree.forgetRemoval();

    const lastUsedFirst = trees
      .filter(({ name }) => request.isPrivate && name !== SHARED_TREE)
      .sort((a, b) => b.record.usedMs - a.record.usedMs);
    for (const tree of lastUsedFirst) {
      const leased = await this.#spare.ifSpare(tree, () => this.#trees.lease(request, tree));
      if (leased !== null) return leased;
    }
    return this.#trees.lease(request, null);
  }

  /**
   * Answers a call of `tree-calls.ts` about one of that origin's trees. The caller must not use
   * `frame` again.
   */
  async serve(origin: NodeId, frame: Uint8Array): Promise<Uint8Array> {
    // A frame that can't be decoded is answered without compression.
    let mayCompress = false;
    const answer = async (): Promise<Answer> => {
      const decoded = decodeCallFrame(frame);
      mayCompress = decoded.mayCompress;
      const { data, error } = addressedCallSchema.safeParse(decoded.value);
      if (data === undefined) {
        const message = `a call is not understood there: ${error.issues[0]?.message ?? ''}`;
        return err({ code: 'refused', message });
      }

      const treeId = `${origin}/${data.project}/${data.tree}`;
      return this.#enqueue(treeId, (server) => server.serve(data.call, decoded.body), data.isAhead);
    };
    return frameOf(await answer().catch(faultOf), mayCompress);
  }

  /**
   * Scans a tree right after its command ended, which saves the origin a call (`last_look`).
   * @param id from `open`
   */
  async scanAhead(
    id: string,
    request: ScanAheadRequest,
    mayCompress: boolean,
  ): Promise<Uint8Array> {
    const scanned = this.#enqueue(treeIdOf(id), (server) => server.scanAhead(request));
    return frameOf(await scanned.catch(faultOf), mayCompress);
  }

  /**
   * Scans the shared tree of a project, if there is one, so that the call of a command that follows
   * has little to do.
   */
  async scanEarly(origin: NodeId, project: string): Promise<void> {
    const treeId = `${origin}/${project}/${SHARED_TREE}`;
    await this.#queue.run(treeId, async () => {
      const tree = this.#trees.find(treeId);
      if (tree !== null) await this.#serverOf(tree).scanEarly();
    });
  }

  #enqueue(
    treeId: string,
    work: (server: TreeServer) => Promise<Answer>,
    isAhead = false,
  ): Promise<Answer> {
    return this.#queue.run(treeId, async () => {
      const tree = this.#trees.find(treeId);
      if (tree === null)
        return err({ code: 'gone', message: 'the tree of the project there is gone' });
      tree.noteCall(isAhead);
      return work(this.#serverOf(tree));
    });
  }

  /** Whether the tree was newly created, and no round has scanned it yet. */
  async isUnscanned(id: string): Promise<boolean> {
    return this.#treeOf(id).isUnscanned;
  }

  /**
   * Notes that the command may run from now on.
   * @param note what `reopen` gives back
   */
  async begin(id: string, note: string, changesGoHome: boolean): Promise<void> {
    // This waits in the tree's queue, since a call that is writing files assumes that no command
    // runs.
    await this.#queue.run(this.#treeOf(id).id, async () => {
      const tree = this.#treeOf(id);
      if (tree.name !== SHARED_TREE) tree.setThrowaway(!changesGoHome);
      tree.begin(attemptOf(id), note, changesGoHome);
    });
  }

  /** See `ChangeList.update`. Only a node whose commands run on other hosts needs this. */
  listChanges(id: string, writer: Writer): Promise<string> {
    return this.#sharedWalks[writer](id);
  }

  async #walkForChanges(id: string, writer: Writer): Promise<string> {
    const tree = this.#treeOf(id);
    return this.#queue.run(tree.id, () => this.#serverOf(tree).changeList.update(writer));
  }

  /**
   * Hashes the parts of these files that affect an install; null for missing ones. Paths are
   * relative to the root.
   */
  async digest(id: string, paths: readonly string[]): Promise<readonly (string | null)[]> {
    return digestsOf(this.#treeOf(id).root, paths);
  }

  /** Before an install replaces these folders, saves copies of what commands wrote into them. */
  async beforeInstall(id: string, folders: readonly string[]): Promise<CopiesBeside | null> {
    const tree = this.#treeOf(id);
    return this.#queue.run(tree.id, async () => {
      const { otherOwners, dependencies } = this.#serverOf(tree);
      await otherOwners.handBackForInstall(folders);
      return dependencies.beforeInstall(folders);
    });
  }

  /**
   * Call this after the step, however it has ended. It records which files the step has made.
   * @returns the copies of the files that it has replaced or removed
   */
  async afterInstall(id: string, install: FinishedInstall): Promise<CopiesBeside | null> {
    const tree = this.#treeOf(id);
    return this.#queue.run(tree.id, () => this.#serverOf(tree).dependencies.afterInstall(install));
  }

  readonly readInstall = readInstall;

  /** Reads the tree's note of its install steps; null if there is none. */
  async readNote(id: string): Promise<string | null> {
    return this.#treeOf(id).readNote(NOTE);
  }

  async writeNote(id: string, text: string): Promise<void> {
    this.#treeOf(id).writeNote(NOTE, text);
  }

  /** Finds the trees of the repository's other work trees, the last used first. */
  async siblings(id: string): Promise<readonly SiblingTree[]> {
    const others = this.#trees.siblings(this.#treeOf(id));
    return others.map((other) => ({
      tree: other.root,
      note: other.readNote(NOTE),
      isInUse: other.leases.size > 0,
    }));
  }

  /**
   * Releases the tree, whose files stay unless its work tree was removed.
   * @param isUnused the command has never started
   * @param around is searched for what the command wrote beside the project
   */
  async close(id: string, isUnused = false, around?: Surroundings): Promise<void> {
    const tree = this.#trees.find(id);
    if (tree === null) return;
    if (!isUnused) tree.writtenBeside = around && writtenBeside(around);
    tree.release(attemptOf(id));
    tree.update({ usedMs: Date.now() });
    // No round will come for a private tree whose command has never started.
    if (isUnused && tree.name !== SHARED_TREE) tree.settle();
    if (tree.removal !== null) await this.#removeAbandoned(tree);
  }

  /** Finds the tree of an attempt again after a restart of the daemon; null if there is none. */
  async reopen(key: AttemptKey): Promise<(OpenedTree & { readonly note: string | null }) | null> {
    const attempt = attemptName(key);
    const tree = this.#trees.all().find(({ leases }) => leases.has(attempt));
    if (tree === undefined) return null;
    return { ...openedTreeOf(tree, attempt), note: tree.leases.get(attempt)?.note ?? null };
  }

  /** Releases the trees that an earlier daemon left open, except for those of `attempts`. */
  async releaseAllBut(attempts: readonly AttemptKey[]): Promise<void> {
    const kept = new Set(attempts.map(attemptName));
    for (const tree of this.#trees.all()) {
      for (const attempt of tree.leases.keys()) if (!kept.has(attempt)) tree.release(attempt);
    }
  }

  async list(): Promise<{ readonly workspaces: readonly TreeSummary[] }> {
    const workspaces: TreeSummary[] = [];
    for (const { origin, name, root, trees } of this.#projects()) {
      let bytes = 0;
      for (const tree of trees) bytes += await this.#room.bytesOf(tree);
      const inUse = sumOf(trees, ({ leases }) => leases.size);
      const usedMs = Math.max(...trees.map(({ record }) => record.usedMs));
      const onlyCopies = trees.flatMap((tree) => onlyCopiesNotedIn(tree, name, root));
      workspaces.push({
        name,
        origin,
        root,
        slots: trees.length,
        inUse,
        bytes,
        usedMs,
        onlyCopies,
      });
    }
    return { workspaces };
  }

  /** The real path of the tree that the commands of a project share; null if there is none. */
  sharedRoot(origin: NodeId, project: string): Promise<string | null> {
    return Promise.resolve(this.#trees.find(`${origin}/${project}/${SHARED_TREE}`)?.root ?? null);
  }

  /**
   * Proves afresh what the trees here hold that exists nowhere else.
   * @param ofOrigin restricts that to one origin's trees
   */
  onlyCopies(ofOrigin?: NodeId): Promise<OnlyCopies[]> {
    const isWanted = ({ origin }: ProjectTrees) => ofOrigin === undefined || ofOrigin === origin;
    return this.#onlyCopiesOf(this.#projects().filter(isWanted));
  }

  /** The same for the trees that `remove` would take by these names. */
  onlyCopiesByName(names: readonly string[]): Promise<OnlyCopies[]> {
    const isUnused = ({ trees }: ProjectTrees) => trees.every(({ leases }) => leases.size === 0);
    return this.#onlyCopiesOf(
      this.#projects().filter((one) => names.includes(one.name) && isUnused(one)),
    );
  }

  async #onlyCopiesOf(projects: readonly ProjectTrees[]): Promise<OnlyCopies[]> {
    const found: OnlyCopies[] = [];
    for (const { name, root, trees } of projects) {
      await this.#waitForCalls(trees);
      for (const tree of trees) await this.#spare.prove(tree);
      found.push(...trees.flatMap((tree) => onlyCopiesNotedIn(tree, name, root)));
    }
    return found;
  }

  /**
   * Removes the unused trees of the named projects. Those with only copies stay, unless these are
   * given up. Null means all trees that are spare.
   */
  remove(names: readonly string[] | null, givesUpOnlyCopies = false): Promise<TreeRemoval> {
    if (names === null)
      return this.#removeEach(this.#projects(), (tree) => this.#removeIfIdle(tree));
    const named = this.#projects().filter(({ name }) => names.includes(name));
    return this.#removeEach(named, (tree) =>
      givesUpOnlyCopies ? this.#spare.giveUp(tree) : this.#spare.removeIfProved(tree),
    );
  }

  /** Measures each tree, and proves afresh whether it is spare. If it `removes`, such a tree goes. */
  async pruneTrees(removes: boolean): Promise<PrunedTree[]> {
    if (removes) await this.#trees.emptyTrash();
    const pruned: PrunedTree[] = [];
    for (const { name, trees } of this.#projects()) {
      await this.#waitForCalls(trees);
      for (const tree of trees) {
        let bytes = 0;
        // Half-sent files lie among the records.
        for (const folder of [tree.parentFolder, tree.meta])
          bytes += await folderBytes(folder, ({ blocks }) => blocks * SECTOR_BYTES);
        pruned.push({ name, bytes, state: await this.#pruneTree(tree, removes) });
      }
    }
    return pruned;
  }

  async #pruneTree(tree: Tree, removes: boolean): Promise<PrunedTree['state']> {
    if (!tree.isIdle) return tree.leases.size > 0 ? 'in use' : 'unsettled';
    if (await (removes ? this.#spare.removeIfProved(tree) : this.#spare.prove(tree)))
      return 'spare';
    return tree.record.kept === undefined ? 'in use' : 'only copies';
  }

  /** The folders that still hold something of removed trees, after one more try to delete it. */
  leftovers(): Promise<string[]> {
    return this.#trees.emptyTrash();
  }

  /**
   * Removes the unused trees of an origin that leaves for good. Those with only copies stay, unless
   * it gives these up.
   */
  forgetOrigin(origin: NodeId, givesUpOnlyCopies: boolean): Promise<TreeRemoval> {
    const ofOrigin = this.#projects().filter((project) => project.origin === origin);
    return this.#removeEach(ofOrigin, (tree) =>
      givesUpOnlyCopies ? this.#spare.giveUp(tree) : this.#spare.removeIfProved(tree),
    );
  }

  /** A tree whose changes have not all come home stays. The proof then only finds their names. */
  async #removeIfIdle(tree: Tree): Promise<void> {
    if (tree.isIdle) await this.#spare.removeIfProved(tree);
    else await this.#spare.prove(tree);
  }

  async #removeEach(
    projects: readonly ProjectTrees[],
    remove: (tree: Tree) => Promise<unknown>,
  ): Promise<TreeRemoval> {
    const removed: string[] = [];
    const kept: OnlyCopies[] = [];
    const busy: TreeRemoval['busy'][number][] = [];
    let bytes = 0;
    for (const { name, root, trees } of projects) {
      await this.#waitForCalls(trees);
      if (trees.some(({ leases }) => leases.size > 0)) {
        busy.push({ name, why: 'in use' });
        continue;
      }
      for (const tree of trees) await remove(tree);

      const staying = trees.filter((tree) => this.#trees.find(tree.id) === tree);
      for (const tree of trees) if (!staying.includes(tree)) bytes += tree.record.bytes;
      if (staying.length === 0) removed.push(name);
      kept.push(...staying.flatMap((tree) => onlyCopiesNotedIn(tree, name, root)));
      const unexplained = staying.find(({ record }) => record.kept === undefined);
      if (unexplained) busy.push({ name, why: unexplained.isUnsettled ? 'unsettled' : 'in use' });
    }
    return { removed, bytes, kept, busy };
  }

  /**
   * Waits for the queued calls of the unused trees, since a command returns before the last call of
   * its round has been carried out.
   */
  async #waitForCalls(trees: readonly Tree[]): Promise<void> {
    for (const tree of trees)
      if (tree.leases.size === 0) await this.#queue.run(tree.id, async () => undefined);
  }

  /**
   * Notes that these work trees are gone at their origin.
   * @returns those that have a tree which no proof has kept since that was first noted
   */
  async noteGone(origin: NodeId, projects: readonly string[], removal: Removal): Promise<string[]> {
    const trees = projects.flatMap((project) => this.#trees.of(origin, project));
    for (const tree of trees) tree.noteRemoval(removal);
    const unjudged = trees.filter(({ record }) => record.kept === undefined);
    return [...new Set(unjudged.map(({ project }) => project))];
  }

  /** Notes that these work trees are not missing, or not any more. */
  async noteBack(origin: NodeId, projects: readonly string[]): Promise<void> {
    for (const tree of projects.flatMap((project) => this.#trees.of(origin, project)))
      if (tree.removal?.isCertain === false) tree.forgetRemoval();
  }

  /** Removes the spare trees of those work trees that are noted as gone at their origin. */
  async removeGone(origin: NodeId, projects: readonly string[]): Promise<void> {
    for (const tree of projects.flatMap((project) => this.#trees.of(origin, project)))
      await this.#removeAbandoned(tree);
  }

  /** Removes the trees of projects that were trials, whatever they hold. */
  async discard(origin: NodeId, projects: readonly string[]): Promise<void> {
    for (const tree of projects.flatMap((project) => this.#trees.of(origin, project)))
      await this.#spare.giveUp(tree);
  }

  /** This waits in the tree's queue, since the last calls of a round may still be under way. */
  #removeAbandoned(tree: Tree): Promise<void> {
    return this.#queue.run(tree.id, async () => {
      const isDue = tree.removal !== null && this.#trees.find(tree.id) === tree;
      if (isDue) await this.#spare.removeIfProved(tree);
    });
  }

  /** Removes trees that were unused for `keepDays`, and the oldest while a quota is exceeded. */
  async sweep(keepDays: number): Promise<void> {
    await this.#room.sweep(keepDays);
  }

  /**
   * The projects that have trees, each with the name that people see: its own, and a part of its
   * key.
   */
  #projects(): ProjectTrees[] {
    return this.#trees.origins().flatMap((origin) =>
      this.#trees.projects(origin).flatMap((project) => {
        const { label = 'project', root = '' } = this.#trees.recordOf(origin, project) ?? {};
        const trees = this.#trees.of(origin, project);
        const name = `${label}-${project.slice(0, KEY_CHARS_SHOWN)}`;
        return trees.length === 0 ? [] : [{ origin, name, root, trees }];
      }),
    );
  }

  #treeOf(id: string): Tree {
    const tree = this.#trees.find(id);
    if (tree === null)
      throw new MeshError('io', 'the workspace is not there any more; run the command again');
    return tree;
  }

  /** The trees whose file lists are in memory. Ask this only while no call is being served. */
  loaded(): LoadedProject[] {
    return [...this.#servers].map(([tree, { scanner }]) => ({
      lastScan: scanner.lastScan,
      isAhead: tree.isFilledAhead,
      unload: () => this.#closeServer(tree),
    }));
  }

  #serverOf(tree: Tree): TreeServer {
    const context = {
      trees: this.#trees,
      room: this.#room,
      env: this.#settings.env,
    };
    const server = this.#servers.get(tree) ?? new TreeServer(tree, context);
    // Setting it anew moves it to the end, as the most recently used.
    this.#servers.delete(tree);
    this.#servers.set(tree, server);

    const idle = [...this.#servers.keys()].filter(({ leases }) => leases.size === 0);
    const inOrderOfClosing = new Set([...idle.filter((one) => one.isFilledAhead), ...idle]);
    for (const other of [...inOrderOfClosing].slice(0, -IDLE_SERVED_MAX))
      if (other !== tree) this.#closeServer(other);
    return server;
  }

  #closeServer(tree: Tree): void {
    this.#servers.get(tree)?.scanner.stopWatching();
    this.#servers.delete(tree);
  }
}

interface ProjectTrees {
  readonly origin: NodeId;
  readonly name: string;
  readonly root: string;
  readonly trees: readonly Tree[];
}

/** What the last proof has found in a tree. */
function onlyCopiesNotedIn(tree: Tree, name: string, root: string): OnlyCopies[] {
  const { kept } = tree.record;
  if (kept === undefined) return [];
  return [{ name, root, tree: tree.root, paths: kept.paths, more: kept.more }];
}

type Answer = Result<Served, TreeFault>;

const faultOf = (error: unknown): Answer =>
  err(isDiskFull(error) ? DISK_FULL : { code: 'io', message: messageOf(error) });

function frameOf(answer: Answer, mayCompress: boolean): Uint8Array {
  if (answer.ok) {
    const { value, body } = answer.value;
    return encodeCallFrame({ value: { value }, body, mayCompress });
  }

  const fault = { ...answer.error, message: answer.error.message.slice(0, FAULT_CHARS_MAX) };
  return encodeCallFrame({ value: { fault }, body: NO_BYTES, mayCompress });
}

/** The id of an opened tree is that of the tree, a slash, and the name of the attempt. */
const openedTreeOf = ({ id, root, name }: Tree, attempt: string): OpenedTree => ({
  id: `${id}/${attempt}`,
  tree: root,
  name,
});
const treeIdOf = (id: string): string => id.slice(0, id.lastIndexOf('/'));
const attemptOf = (id: string): string => id.slice(id.lastIndexOf('/') + 1);
