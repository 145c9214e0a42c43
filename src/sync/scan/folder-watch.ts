import { type FSWatcher, watch } from 'node:fs';
import { setImmediate as endOfTurn } from 'node:timers/promises';
import { systemCodeOf } from '../../util/index.ts';
import { NO_ACCESS } from '../../platform/files/if-there.ts';
import { system } from '../../platform/system/this-system.ts';
import { childPath, nameOf } from '../../protocol/sync/tree-path.ts';
import { nativePath, readByteText } from '../files/byte-files.ts';

/**
 * After so many reports without a scan, each folder that reports again is no longer watched. A
 * program that writes for hours must not keep an idle daemon busy.
 */
export const REPORTS_MAX = 4096;
/**
 * Linux drops events while its queue is full. libuv hides that, but always reads the queue until it
 * is empty (`uv__inotify_read` in github.com/nodejs/node/blob/main/deps/uv/src/unix/linux.c). So
 * nothing is lost unless very many events come at once. Half of the queue is left for the events of
 * closed watchers, which nobody sees.
 */
const EVENTS_AT_ONCE_MAX =
  Number(readByteText('/proc/sys/fs/inotify/max_queued_events') ?? 16_384) / 2;
const CLOSED_PER_TURN_MAX = 1024;
/** In this time, no busy folder fills that half of the queue. */
const UNREAD_MS_MAX = 5;
/**
 * Linux limits the watches of each user, and editors need some, too. So all projects together take
 * at most half.
 */
const WATCHES_MAX = Math.min(
  131_072,
  Number(readByteText('/proc/sys/fs/inotify/max_user_watches') ?? Infinity) / 2,
);
/** macOS takes at most this long to report again after a watcher was added or closed. */
const RESTART_MS_MAX = 1000;
const IN_GIT = /(?:^|\/)\.git\//;

/**
 * Counts the events of the last two turns of the event loop, since those of one turn may be read in
 * the next. All watches of a thread share one queue, which another project can fill.
 */
class EventQueue {
  /** Grows whenever events may have been dropped. */
  overflows = 0;
  #ofThisTurn = 0;
  #ofLastTurn = 0;

  get mayBeFull(): boolean {
    return this.#ofLastTurn + this.#ofThisTurn > EVENTS_AT_ONCE_MAX;
  }

  countEvent(): void {
    if (this.#ofLastTurn + this.#ofThisTurn === 0) setImmediate(() => this.#endTurn());
    this.#ofThisTurn += 1;
    if (this.mayBeFull) this.overflows += 1;
  }

  #endTurn(): void {
    this.#ofLastTurn = this.#ofThisTurn;
    this.#ofThisTurn = 0;
    if (this.#ofLastTurn > 0) setImmediate(() => this.#endTurn());
  }
}

const queue = new EventQueue();
let watchesOfThread = 0;
/**
 * On macOS all watchers of a thread share one stream of events. libuv makes it anew, in the
 * background, whenever one is added or closed, and what happens in between is never reported.
 */
let streamRestartsUntilMs = Number.NEGATIVE_INFINITY;

function noteChangeOfWatchers(): void {
  if (system.watchesRecursively) streamRestartsUntilMs = performance.now() + RESTART_MS_MAX;
}

/**
 * Collects the paths that the system reports as changed: Linux needs a watch for each folder, macOS
 * one in all.
 */
export class FolderWatch {
  readonly #root: string;
  readonly #watchers = new Map<string, FSWatcher>();
  /** The root's path, '', stands for "anything may have changed". */
  #reported = new Set<string>(['']);
  /** Their watches end with this turn of the event loop. */
  readonly #busyFolders = new Set<string>();
  #overflowsAtLastTake = queue.overflows;
  #reportsSinceLastTake = 0;
  #lastReportMs = 0;
  #lastTakeMs = 0;
  #isStopped = false;

  constructor(root: string) {
    this.#root = root;
  }

  /** Whether the next scan checks every file in any case. */
  get mayHaveLostEvents(): boolean {
    const mayHaveOverflowed = queue.overflows > this.#overflowsAtLastTake;
    return this.#isStopped || mayHaveOverflowed || this.#reported.has('');
  }

  /**
   * Whether the system may have paused its reports since the last call of `takeChanges`. The
   * watches are intact, and to renew them would only cause the next pause.
   */
  get mayHavePaused(): boolean {
    return this.#lastTakeMs < streamRestartsUntilMs;
  }

  /**
   * Watches a folder. Call it before the folder is listed.
   * @param mayBeReplaced the folder may have been replaced, so its watch is renewed
   * @returns true if a new watch was needed, even if it could not be started. Earlier changes in
   *   the folder may then have gone unreported
   */
  add(folder: string, mayBeReplaced: boolean): boolean {
    if (this.#isStopped || (system.watchesRecursively && folder !== '')) return false;
    if (this.#watchers.has(folder) && !mayBeReplaced) return false;

    try {
      this.#startWatcher(folder);
    } catch (error) {
      if (systemCodeOf(error) === '') throw error;
      // If a missing or unreadable folder comes back, the watch of its parent reports that.
      const isLeftToParent = NO_ACCESS.includes(systemCodeOf(error)) && folder !== '';
      if (isLeftToParent) this.remove(folder);
      else this.stop();
    }
    return true;
  }

  #startWatcher(folder: string): void {
    const recursive = system.watchesRecursively;
    const options = { persistent: false, recursive, encoding: 'latin1' } as const;
    const watcher = watch(nativePath(`${this.#root}/${folder}`), options, (_, name) =>
      this.#report(folder, name),
    );
    watcher.on('error', () => this.stop());
    noteChangeOfWatchers();

    const previous = this.#watchers.get(folder);
    this.#watchers.set(folder, watcher);
    if (previous !== undefined) {
      previous.close();
      return;
    }

    watchesOfThread += 1;
    if (watchesOfThread > WATCHES_MAX) this.stop();
  }

  remove(folder: string): void {
    const watcher = this.#watchers.get(folder);
    if (watcher === undefined) return;

    watcher.close();
    noteChangeOfWatchers();
    this.#watchers.delete(folder);
    watchesOfThread -= 1;
    // Removing a watch also puts an event into the queue.
    queue.countEvent();
  }

  /**
   * Returns the paths at or below which something changed since the last call; '' (the root) if
   * events may be lost. A folder that is no longer watched has at least one path among them.
   */
  async takeChanges(): Promise<ReadonlySet<string>> {
    // Between the ends of two turns, the event loop polls for I/O, which delivers the pending events.
    await endOfTurn();
    await endOfTurn();

    const reported = this.#reported;
    if (this.mayHaveLostEvents) reported.add('');
    this.#reported = new Set();
    this.#busyFolders.clear();
    this.#overflowsAtLastTake = queue.overflows;
    this.#reportsSinceLastTake = 0;
    this.#lastTakeMs = performance.now();
    return reported;
  }

  stop(): void {
    this.#isStopped = true;
    void this.#removeAll();
  }

  /** To close thousands of watchers at once could fill the queue that other projects need. */
  async #removeAll(): Promise<void> {
    for (const folder of this.#watchers.keys()) {
      this.remove(folder);
      if (this.#watchers.size % CLOSED_PER_TURN_MAX === 0) await endOfTurn();
    }
  }

  #report(folder: string, name: string | null): void {
    if (name !== null && IN_GIT.test(name)) return;
    queue.countEvent();
    // All is checked anyway, and a flood could keep libuv reading for as long as it lasts.
    if (queue.mayBeFull) {
      this.remove(folder);
      return;
    }

    // An event for the watched folder itself has its own name, or none. Only the root has no parent
    // watch to report it.
    const isFolderItself =
      name === null || name === '' || (folder === '' && name === nameOf(this.#root));
    this.#reported.add(isFolderItself ? folder : childPath(folder, name));

    this.#reportsSinceLastTake += 1;
    if (this.#reportsSinceLastTake <= REPORTS_MAX) return;
    if (this.#busyFolders.size === 0) setImmediate(() => this.#removeBusyFolders());
    this.#busyFolders.add(folder);
    this.#lastReportMs = performance.now();
  }

  /** Unread events of a closed watcher are not counted, so the queue must just have been read. */
  #removeBusyFolders(): void {
    for (const folder of this.#busyFolders) {
      if (performance.now() - this.#lastReportMs > UNREAD_MS_MAX) break;
      this.remove(folder);
      if (system.watchesRecursively) this.#reported.add('');
    }
    this.#busyFolders.clear();
  }
}
