// The stores of this node's projects: which exist, which are in memory, and whose turn it is on
// each.
import { join } from 'node:path';
import { MISSING, namesIn, textIn } from '../../platform/files/if-there.ts';
import { projectKeySchema } from '../../protocol/sync/tree-session.ts';
import { KeyedQueue } from '../../util/index.ts';
import { ProjectStore, SHELF_FILE } from '../round/state/project-store.ts';
import { PROJECT_FILE, storesIn } from '../round/state/store-paths.ts';
import { Shelf, type ShelfSet } from '../shelf/shelf.ts';
import type { Project } from './executor-interface.ts';
import { latestFirst, type LoadedProject } from './projects-in-use.ts';
import type { ThreadSettings } from './thread-messages.ts';

/** At most this many idle projects stay in memory and keep their file watchers. */
const IDLE_STORES_MAX = 8;

export type StoreWork<T> = (store: ProjectStore) => Promise<T> | T;

interface OpenStore {
  readonly store: ProjectStore;
  users: number;
}

export class ProjectStores {
  readonly #folder: string;
  readonly #env: ThreadSettings['env'];
  /** By the project's key. */
  readonly #open = new Map<string, OpenStore>();
  readonly #queue = new KeyedQueue();

  constructor({ folder, env }: ThreadSettings) {
    this.#folder = storesIn(folder);
    this.#env = env;
  }

  folderOf({ key }: Project): string {
    return join(this.#folder, key);
  }

  projects(): Project[] {
    // The user may keep folders of their own here, with a file of the same name.
    const names = namesIn(this.#folder);
    const keys = names.filter((name) => projectKeySchema.safeParse(name).success);
    return keys.flatMap((key) => readProject(join(this.#folder, key)) ?? []);
  }

  /** The sets on a project's shelf. This loads nothing else of its store. */
  setsOf(project: Project): ShelfSet[] {
    const openShelf = this.#open.get(project.key)?.store.shelf;
    const shelf = openShelf ?? new Shelf(join(this.folderOf(project), SHELF_FILE));
    return shelf.all.map(([, set]) => set);
  }

  /** Whether the project's file list is in memory, or an operation is at work on the project. */
  isLoaded(key: string): boolean {
    const open = this.#open.get(key);
    return open !== undefined && (open.users > 0 || open.store.scanner.lastScan !== null);
  }

  /** Whether the operation that asks is the only one at work on the project. */
  hasOneUser({ key }: Project): boolean {
    return this.#open.get(key)?.users === 1;
  }

  /** The projects in memory on which no operation works. */
  idle(): LoadedProject[] {
    const idle = [...this.#open].filter(([, { users }]) => users === 0);
    return idle.map(([key, { store }]) => ({
      lastScan: store.scanner.lastScan,
      isAhead: store.isOnlyAhead,
      unload: () => this.unload(key),
    }));
  }

  unload(key: string): void {
    this.#open.get(key)?.store.scanner.stopWatching();
    this.#open.delete(key);
  }

  /**
   * Runs work that changes a project's folder or what is stored about it, when all earlier such
   * work has ended.
   */
  enqueue<T>(project: Project, work: StoreWork<T>): Promise<T> {
    return this.#queue.run(project.key, () => this.#withStore(project, work));
  }

  /** Like `enqueue`, but the work is dropped if the project was unloaded or renamed meanwhile. */
  enqueueIfOpen(project: Project, work: StoreWork<void>): Promise<void> {
    return this.#queue.run(project.key, async () => {
      const isOpen = this.#open.get(project.key)?.store.project.root === project.root;
      if (isOpen) await this.#withStore(project, work);
    });
  }

  /** Like `enqueue`, but the store is closed for the work. */
  enqueueUnloaded(project: Project, work: () => void): Promise<void> {
    return this.#queue.run(project.key, async () => {
      this.unload(project.key);
      work();
    });
  }

  /**
   * Runs read-only work at once. It is queued only if the project's root has changed and the store
   * must reopen.
   */
  read<T>(project: Project, work: StoreWork<T>): Promise<T> {
    if (this.#hasOtherRoot(project)) return this.enqueue(project, work);
    return this.#withStore(project, work);
  }

  #hasOtherRoot({ key, root }: Project): boolean {
    return (this.#open.get(key)?.store.project.root ?? root) !== root;
  }

  async #withStore<T>(project: Project, work: StoreWork<T>): Promise<T> {
    const open = this.#openStore(project);
    open.users += 1;
    try {
      return await work(open.store);
    } finally {
      open.users -= 1;
      for (const { unload } of latestFirst(this.idle()).slice(IDLE_STORES_MAX)) unload();
    }
  }

  /** Opens the store anew if what is in memory is outdated. */
  #openStore(project: Project): OpenStore {
    const { key } = project;
    const earlier = this.#open.get(key);
    const isOutdated =
      this.#hasOtherRoot(project) || (earlier?.users === 0 && earlier.store.isGone);
    if (isOutdated) this.unload(key);

    const open = this.#open.get(key) ?? {
      store: new ProjectStore(this.folderOf(project), project, this.#env),
      users: 0,
    };
    this.#open.set(key, open);
    return open;
  }
}

/** Null if this folder is no store, or if the description of its project is not whole. */
function readProject(folder: string): Project | null {
  const text = textIn(join(folder, PROJECT_FILE), MISSING);
  return text?.endsWith('}') === true ? (JSON.parse(text) as Project) : null;
}
