// What the sync thread does for this node's own projects: it runs their rounds, `undo`, `apply` and
// `diff`, and looks after what is stored about them.
import { existsSync, readdirSync, readFileSync, rmSync, statSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { bytesOfText, DAY_MS, KeyedQueue, ok, type Result, textOfBytes } from '../../util/index.ts';
import { isFileOrLink, isNewFolderMode } from '../rules/round/path-states.ts';
import { ifThere } from '../../platform/if-there.ts';
import type { ApiResults, DiffReport, OwnProjectReport } from '../../protocol/control-reports.ts';
import type { TreeCheck } from '../../protocol/sync/check.ts';
import type { PartWrites, WritingPart } from '../../protocol/sync/part-writes.ts';
import { projectKeySchema } from '../../protocol/sync/tree-session.ts';
import { checkTree } from '../check/check-tree.ts';
import type {
  CheckRequest,
  CallTree,
  RoundOutcome,
  RoundRequest,
  ShelvedJob,
  Survey,
  SurveyRequest,
  Unshelved,
  UndoRequest,
} from './origin-interface.ts';
import type { Project, ScanRefusal, ScanRequest } from './executor-interface.ts';
import { KEY_CHARS_SHOWN } from './executor-operations.ts';
import { lstatOrNull, resolveLinks } from '../files/byte-files.ts';
import { identityOf } from '../scan/disk-facts.ts';
import { findProject, homeFolders } from '../scan/project-root.ts';
import { diffOf } from '../round/shelving/diff.ts';
import { recoverHere } from '../round/state/intentions.ts';
import { confirmCount } from '../round/state/round-counts.ts';
import { identitiesIn, ProjectStore, SHELF_FILE } from '../round/state/project-store.ts';
import { quotedCommand } from '../round/notices/report.ts';
import { withDependenciesSentSince } from '../round/comparing/kept-dependencies.ts';
import { runRound } from '../round/round.ts';
import { keepWithinLimit } from '../round/shelving/shelf-limit.ts';
import { outdate, type OutdatedFile, restoreTimes } from '../round/shelving/outdated-files.ts';
import { survey } from '../round/survey.ts';
import { undoOrApply } from '../round/shelving/undo-and-apply.ts';
import { isUndoOnly, Shelf, type ShelfSet } from '../shelf/shelf.ts';
import { latestFirst, type LoadedProject } from './projects-in-use.ts';
import type { ThreadSettings } from './thread-messages.ts';
import { folderBytes } from '../trees/tree-quota.ts';
import { sentSecrets } from '../trees/sent-secrets.ts';
import { WriteLogs } from '../writes/write-logs.ts';
import { removeConflictCopies } from '../round/shelving/conflict-copies.ts';
import { PROJECT_FILE, storesIn } from '../round/state/store-paths.ts';

/** At most this many idle projects stay in memory and keep their file watchers. */
const IDLE_STORES_MAX = 8;

/**
 * Mirrors are local trees that stand in for executors of protocols 1 and 2. They are part of a
 * project's store.
 */
export const mirrorsIn = (workspaces: string): string => join(workspaces, 'mirrors');

/**
 * The origin's file operations on its own projects, in the sync thread. Methods reject as in
 * `ExecutorFiles`.
 */
export type ProjectFiles = Omit<OriginOperations, 'enqueue' | 'loaded'>;

/**
 * Implements `ProjectFiles` in the sync thread: it opens each project's store, and serialises the
 * work on it.
 */
export class OriginOperations {
  readonly #settings: ThreadSettings;
  readonly #folder: string;
  /** By the project's key. */
  readonly #stores = new Map<string, { readonly store: ProjectStore; users: number }>();
  readonly #queue = new KeyedQueue();
  readonly #writeLogs = new WriteLogs();

  constructor(settings: ThreadSettings) {
    this.#settings = settings;
    this.#folder = storesIn(settings.folder);
  }

  /**
   * Finds the project that `--sync` names (`named`, absolute) or in which `cwd` lies. Null if there
   * is none.
   */
  async findProject(
    cwd: string,
    named: string | null,
  ): Promise<Result<Project | null, ScanRefusal>> {
    return findProject(cwd, named, homeFolders([this.#settings.home]));
  }

  /** Whether the project's file list is in memory, or an operation is at work on the project. */
  async isLoaded(key: string): Promise<boolean> {
    const used = this.#stores.get(key);
    return used !== undefined && (used.users > 0 || used.store.scanner.lastScan !== null);
  }

  /** Scans a project, for the choice of a node. No content is read or sent. */
  survey(request: SurveyRequest): Promise<Result<Survey, ScanRefusal>> {
    return this.#readStore(request.scan.project, (store) =>
      survey(store, { ...request, scan: this.#withSentSecrets(request.scan) }),
    );
  }

  /**
   * Runs one round between a project and a tree. Rounds, `take` and `sweepProjects` of a project
   * never overlap.
   */
  round(asked: RoundRequest, ask: CallTree): Promise<RoundOutcome> {
    return this.enqueue(asked.scan.project, async (store) => {
      const syncState = store.syncState(asked.node, asked.tree);
      const request = withDependenciesSentSince(asked, syncState.facts.lastTerms);
      if (request.starting.length > 0) store.touch();
      syncState.noteTerms(request);
      if (request.isRetry === true) store.git.lastEventMs.clear();
      const onCounted = (count: string | null): void => this.#confirm(request, count);
      const outcome = await runRound(
        store,
        { ...request, scan: this.#withSentSecrets(request.scan) },
        ask,
        onCounted,
      );
      const jobs = request.jobs.map(({ job }) => job);
      await this.#writeLogs.afterRound(store, { jobs, changes: outcome.changes });
      return keepWithinLimit(store, request, outcome);
    });
  }

  /**
   * Compares a project with a tree afresh, while no round runs.
   * @returns as `checkTree`
   */
  check(request: CheckRequest, ask: CallTree): Promise<Result<TreeCheck | null, string>> {
    const scan = this.#withSentSecrets(request.scan);
    return this.enqueue(scan.project, (store) => checkTree(store, { ...request, scan }, ask));
  }

  /**
   * Saves the tree's confirmed round counter. If that fails, or the project is gone or renamed, a
   * round recounts.
   */
  #confirm({ scan: { project }, node, tree }: RoundRequest, count: string | null): void {
    const confirm = async (): Promise<void> => {
      if (this.#stores.get(project.key)?.store.project.root !== project.root) return;
      await this.#withStore(project, (store) => confirmCount(store.syncState(node, tree), count));
    };
    void Promise.allSettled([this.#queue.run(project.key, confirm)]);
  }

  /** Applies or undoes what the shelf holds of a job. */
  take(request: UndoRequest): Promise<Result<Unshelved, ScanRefusal>> {
    return this.enqueue(request.scan.project, async (store) => {
      const taken = await undoOrApply(store, request);
      if (!taken.ok || request.shelf === undefined) return taken;
      return ok(await keepWithinLimit(store, request.shelf, taken.value));
    });
  }

  /**
   * Begins to log who changes which file, for the parts of a split suite.
   * @param folderOfCall relative to the root, as bytes
   */
  openWriteLog(id: string, scan: ScanRequest, folderOfCall: string): Promise<void> {
    return this.enqueue(scan.project, (store) =>
      this.#writeLogs.open(store, id, this.#withSentSecrets(scan), folderOfCall),
    );
  }

  async endPartInWriteLog(id: string, job: string): Promise<void> {
    const logs = this.#writeLogs;
    return this.enqueue(logs.projectOf(id), (store) => logs.endPartHere(store, id, job));
  }

  async judgeWriteLog(id: string, parts: readonly WritingPart[]): Promise<PartWrites> {
    const logs = this.#writeLogs;
    return this.enqueue(logs.projectOf(id), () => logs.judge(id, parts));
  }

  /** @returns whether any change of these jobs was taken back */
  async closeWriteLog(id: string, takenBack: readonly string[]): Promise<boolean> {
    const logs = this.#writeLogs;
    try {
      if (takenBack.length === 0) return false;
      return await this.enqueue(logs.projectOf(id), (store) => logs.takeBack(store, id, takenBack));
    } finally {
      logs.close(id);
    }
  }

  outdate(project: Project, job: string, paths: readonly string[]): Promise<OutdatedFile[]> {
    return this.enqueue(project, async (store) =>
      outdate(store, { root: project.root, job, paths }),
    );
  }

  restoreTimes(project: Project, files: readonly OutdatedFile[]): Promise<void> {
    return this.enqueue(project, async () => restoreTimes(files));
  }

  /**
   * Lists a job's changes on the shelf, for `meshwork diff`.
   * @param offset the index of the first file to list
   */
  diff({ job, project }: ShelvedJob, offset: number): Promise<DiffReport> {
    return this.#readStore(project, (store) => diffOf(store, job, offset));
  }

  /**
   * Finds the stored projects whose folder was renamed and holds `cwd` now. They get that root, and
   * keep their key.
   */
  async followRenamed(cwd: string): Promise<readonly Project[]> {
    const rootsOf = (path: string): string[] =>
      path === dirname(path) ? [] : [path, ...rootsOf(dirname(path))];
    const identityAt = (root: string): string | null => {
      const stat = lstatOrNull(bytesOfText(root));
      return stat === null ? null : identityOf(stat);
    };
    const around = rootsOf(textOfBytes(resolveLinks(bytesOfText(cwd)) ?? '/'));
    const roots = new Map(around.map((root) => [identityAt(root), root]));
    const renamed = this.#projects().flatMap((project) => {
      const [identity = '', ...others] = new Set(identitiesIn(join(this.#folder, project.key)));
      // Without its creation time, a folder can't be distinguished from a later one with the same
      // inode.
      const root = identity.includes(':') && others.length === 0 ? roots.get(identity) : undefined;
      return root === undefined || identityAt(project.root) === identity
        ? []
        : [{ ...project, root }];
    });
    // Opening the store with the new root saves that root.
    for (const project of renamed) await this.enqueue(project, () => undefined);
    return renamed;
  }

  /** Finds jobs and batches with sets on the shelf, by the beginning of their id. */
  async findShelved(prefix: string): Promise<readonly ShelvedJob[]> {
    return this.#projects().flatMap((project) => {
      const names = this.#setsOf(project).flatMap(({ jobs, batch }) => jobs.concat(batch ?? []));
      return [...new Set(names)]
        .filter((job) => job.startsWith(prefix))
        .map((job) => ({ job, project }));
    });
  }

  /** The job that last changed files of the project at `root`, or its batch if it has one. */
  async lastShelved(root: string): Promise<string | null> {
    const isAround = (project: Project): boolean =>
      [{ folder: '' }, ...(project.parts ?? [])].some(
        ({ folder }) => join(project.root, folder) === root,
      );
    const sets = this.#projects().flatMap((project) =>
      isAround(project) ? this.#setsOf(project) : [],
    );
    const last = sets.toSorted((one, other) => one.atMs - other.atMs).findLast(changesFiles);
    return last?.batch ?? last?.jobs[0] ?? null;
  }

  async listStores(): Promise<readonly OwnProjectReport[]> {
    const stores = [];
    for (const project of this.#projects()) {
      const waiting = [
        ...new Set(this.#setsOf(project).flatMap((set) => (isWaiting(set) ? set.jobs : []))),
      ];
      stores.push({
        name: nameOf(project),
        root: project.root,
        bytes: await this.#bytesOf(project),
        waiting,
      });
    }
    return stores;
  }

  /**
   * Empties the stores of these projects. With null it trims all, but keeps held changes and the
   * texts for merges.
   */
  async freeStores(
    names: readonly string[] | null,
    conflicts: string,
  ): Promise<ApiResults['workspaces_rm']> {
    const removed: string[] = [];
    const notices: string[] = [];
    let bytes = 0;
    for (const project of this.#projects().filter(
      (one) => names?.includes(nameOf(one)) !== false,
    )) {
      const bytesBefore = await this.#bytesOf(project);
      await this.enqueue(project, async (store) => {
        const { shelf, contents } = store;
        if (existsSync(project.root)) await recoverHere(store);
        const going = shelf.all.filter(
          ([, set]) => set.isGone !== true && (names !== null || !isWaiting(set)),
        );
        for (const [id] of going) shelf.evict(id);
        for (const [, set] of going) removeConflictCopies(shelf, set, conflicts);
        const shelved = shelf.hashes();
        const agreed = names === null ? store.agreedHashes() : null;
        contents.keepOnly(
          (hash) => shelved.has(hash) || (agreed?.has(hash) === true && contents.hasText(hash)),
          0,
        );
        const isEmptied = !shelf.all.some(([, set]) => isWaiting(set));
        if (isEmptied && (names !== null || going.length > 0)) removed.push(nameOf(project));
        if (isEmptied) return;
        const remedy = `${quotedCommand(`workspaces rm ${nameOf(project)}`)} removes them, too`;
        notices.push(`changes that wait for \`apply\` in ${project.root} are kept: ${remedy}`);
      });
      bytes += Math.max(0, bytesBefore - (await this.#bytesOf(project)));
    }
    return { removed, bytes, notices };
  }

  async #bytesOf(project: Project): Promise<number> {
    let bytes = 0;
    for (const folder of this.#foldersOf(project)) bytes += await folderBytes(folder);
    return bytes;
  }

  /** The project's store, and its mirrors. */
  #foldersOf({ key }: Project): string[] {
    const mirrors = mirrorsIn(this.#settings.folder);
    const own = (ifThere(() => readdirSync(mirrors)) ?? []).filter((name) =>
      name.startsWith(`${key}.`),
    );
    return [join(this.#folder, key), ...own.map((name) => join(mirrors, name))];
  }

  /** Removes all that is stored about a project, its shelf and its mirrors included. */
  forgetProject(project: Project): Promise<void> {
    return this.#queue.run(project.key, async () => {
      this.#drop(project.key);
      for (const folder of this.#foldersOf(project))
        rmSync(folder, { recursive: true, force: true });
    });
  }

  /**
   * Deletes what is too old.
   * @returns lines for the log about what was dropped from the shelf
   */
  async sweepProjects(
    shelfDays: number,
    stateDays: number,
    conflicts: string,
  ): Promise<readonly string[]> {
    const lines: string[] = [];
    for (const project of this.#projects()) {
      await this.enqueue(project, (store) => {
        const nowMs = Date.now();
        const old = store.shelf.evictBefore(nowMs - shelfDays * DAY_MS, nowMs);
        for (const set of old) removeConflictCopies(store.shelf, set, conflicts);
        const jobs = new Set(old.flatMap((set) => (set.isGone ? [] : set.jobs)));
        if (jobs.size > 0) lines.push(`${project.root}: ${[...jobs].join(' ')}`);
        store.sweep(nowMs - stateDays * DAY_MS);
        const isUnused =
          statSync(join(store.folder, PROJECT_FILE)).mtimeMs < nowMs - stateDays * DAY_MS;
        if (!isUnused || store.shelf.all.length > 0 || this.#stores.get(project.key)?.users !== 1)
          return;
        this.#drop(project.key);
        rmSync(store.folder, { recursive: true });
      });
    }
    return lines;
  }

  /**
   * Runs work that changes a project's folder or what is stored about it, when all earlier such
   * work has ended.
   */
  enqueue<T>(project: Project, work: (store: ProjectStore) => Promise<T> | T): Promise<T> {
    return this.#queue.run(project.key, () => this.#withStore(project, work));
  }

  /**
   * Runs read-only work at once. It is queued only if the project's root has changed and the store
   * must reopen.
   */
  #readStore<T>(project: Project, work: (store: ProjectStore) => Promise<T>): Promise<T> {
    return this.#hasOtherRoot(project)
      ? this.enqueue(project, work)
      : this.#withStore(project, work);
  }

  #hasOtherRoot({ key, root }: Project): boolean {
    return (this.#stores.get(key)?.store.project.root ?? root) !== root;
  }

  async #withStore<T>(project: Project, work: (store: ProjectStore) => Promise<T> | T): Promise<T> {
    const { key } = project;
    if (this.#hasOtherRoot(project)) this.#drop(key);
    if (this.#stores.get(key)?.users === 0 && this.#stores.get(key)?.store.isGone === true)
      this.#drop(key);
    const used = this.#stores.get(key) ?? {
      store: new ProjectStore(join(this.#folder, key), project, this.#settings.env),
      users: 0,
    };
    this.#stores.set(key, used);
    used.users += 1;
    try {
      return await work(used.store);
    } finally {
      used.users -= 1;
      for (const { unload } of latestFirst(this.loaded()).slice(IDLE_STORES_MAX)) unload();
    }
  }

  /** The projects in memory on which no operation works. */
  loaded(): LoadedProject[] {
    const idle = [...this.#stores].filter(([, { users }]) => users === 0);
    return idle.map(([key, { store }]) => ({
      lastScan: store.scanner.lastScan,
      unload: () => this.#drop(key),
    }));
  }

  #drop(key: string): void {
    this.#stores.get(key)?.store.scanner.stopWatching();
    this.#stores.delete(key);
  }

  /**
   * If a command from another node itself runs `meshwork run`, secrets that were sent with it may
   * travel on.
   */
  #withSentSecrets(scan: ScanRequest): ScanRequest {
    return {
      ...scan,
      secrets: { ...sentSecrets(this.#settings.folder, scan.project.root), ...scan.secrets },
    };
  }

  #setsOf({ key }: Project): ShelfSet[] {
    const shelf =
      this.#stores.get(key)?.store.shelf ?? new Shelf(join(this.#folder, key, SHELF_FILE));
    return shelf.all.map(([, set]) => set);
  }

  #projects(): Project[] {
    // The user may keep folders of their own here, with a file of the same name.
    const keys = (ifThere(() => readdirSync(this.#folder)) ?? []).filter(
      (name) => projectKeySchema.safeParse(name).success,
    );
    return keys.flatMap((key) => {
      const text = ifThere(
        () => readFileSync(join(this.#folder, key, PROJECT_FILE), 'utf8'),
        ['ENOENT', 'ENOTDIR'],
      );
      return text === null || !text.endsWith('}') ? [] : [JSON.parse(text) as Project];
    });
  }
}

const nameOf = ({ root, key }: Project): string =>
  `${basename(root)}-${key.slice(0, KEY_CHARS_SHOWN)}`;

/**
 * Whether a set waits for `apply`. Changes that came home and were undone don't: the user has
 * rejected them. Nor do those of a failed try.
 */
const isWaiting = (set: ShelfSet): boolean =>
  set.why !== 'came home' && set.why !== 'failed try' && !isUndoOnly(set);

const changesFiles = ({ why, jobs, files, git }: ShelfSet): boolean =>
  why !== 'no job' &&
  why !== 'failed try' &&
  jobs.length > 0 &&
  (git.length > 0 ||
    files.some(
      ({ before, after }) => [before, after].some(isFileOrLink) || isNewFolderMode(before, after),
    ));
