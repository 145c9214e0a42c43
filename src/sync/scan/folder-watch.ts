import { type FSWatcher, watch } from 'node:fs';
import { setImmediate } from 'node:timers/promises';
import { systemCodeOf } from '../../util/index.ts';
import { NO_ACCESS } from '../../platform/files/if-there.ts';
import { system } from '../../platform/system/this-system.ts';
import { childPath, nameOf } from '../../protocol/sync/tree-path.ts';
import { isTemporary, nativePath, readByteText } from '../files/byte-files.ts';

/**
 * After more events, everything counts as changed. Linux drops events beyond 16,384, and Node.js
 * does not say so.
 */
const REPORTS_MAX = 4096;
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
 * Counted per thread, since all its watches share one event queue, which another project can fill.
 */
let reportsOfThread = 0;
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
  #reportsOfThreadAtLastTake = reportsOfThread;
  #ownReportsSinceLastTake = 0;
  #lastTakeMs = 0;
  #isStopped = false;

  constructor(root: string) {
    this.#root = root;
  }

  /** Whether the next scan checks every file in any case. */
  get mayHaveLostEvents(): boolean {
    const mayHaveOverflowed = reportsOfThread - this.#reportsOfThreadAtLastTake > REPORTS_MAX;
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
    reportsOfThread += 1;
  }

  /**
   * Returns the paths at or below which something changed since the last call; '' (the root) if
   * events may be lost.
   */
  async takeChanges(): Promise<ReadonlySet<string>> {
    // Between two `setImmediate` callbacks the event loop polls for I/O, which delivers the pending
    // events.
    await setImmediate();
    await setImmediate();

    const reported = this.#reported;
    if (this.mayHaveLostEvents) reported.add('');
    this.#reported = new Set();
    this.#reportsOfThreadAtLastTake = reportsOfThread;
    this.#ownReportsSinceLastTake = 0;
    this.#lastTakeMs = performance.now();
    return reported;
  }

  stop(): void {
    this.#isStopped = true;
    this.#removeAll();
  }

  /** The next scan checks every file, and watches the folders again unless the watch is stopped. */
  #removeAll(): void {
    this.#reported = new Set(['']);
    for (const folder of this.#watchers.keys()) this.remove(folder);
  }

  #report(folder: string, name: string | null): void {
    if (name !== null && IN_GIT.test(name)) return;
    reportsOfThread += 1;
    this.#ownReportsSinceLastTake += 1;
    // Further reports would tell nothing, and a program that writes for hours must not keep an idle
    // daemon busy.
    if (this.#ownReportsSinceLastTake > REPORTS_MAX) {
      this.#removeAll();
      return;
    }

    // An event for the watched folder itself has its own name, or none. Only the root has no parent
    // watch to report it.
    const isFolderItself =
      name === null || name === '' || (folder === '' && name === nameOf(this.#root));
    if (isFolderItself) this.#reported.add(folder);
    else if (!isTemporary(name)) this.#reported.add(childPath(folder, name));
  }
}
