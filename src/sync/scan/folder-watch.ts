import { type FSWatcher, watch } from 'node:fs';
import { setImmediate } from 'node:timers/promises';
import { systemCodeOf } from '../../util/index.ts';
import { UNSEEN } from '../../platform/if-there.ts';
import { system } from '../../platform/system/this-system.ts';
import { below, nameOf } from '../../protocol/sync/tree-path.ts';
import { isTemporary, nativePath, readByteText } from '../files/byte-files.ts';

/** This is far below the 16,384 reports at which Linux drops further ones. Node.js does not tell when that happens. */
const REPORTS_MAX = 4096;
/** Linux limits the watches of each user, and editors need some, too. So all projects together take at most half. */
const WATCHES_MAX = Math.min(131_072, Number(readByteText('/proc/sys/fs/inotify/max_user_watches') ?? Infinity) / 2);
const IN_GIT = /(?:^|\/)\.git\//;

/** All watches of a thread share one queue, so those of another project can fill it. */
let reportsOfThread = 0;
let watchesOfThread = 0;

/** Collects the paths that the system reports as changed: on Linux by a watch for each folder, on macOS by one for all. */
export class FolderWatch {
  readonly #root: string;
  readonly #watchers = new Map<string, FSWatcher>();
  #reported = new Set<string>(['']);
  #reportsBefore = reportsOfThread;
  #isEnded = false;

  constructor(root: string) {
    this.#root = root;
  }

  /**
   * Watches a folder. Call it before the folder is listed.
   * @param isNew another folder may have taken its place @returns true if a new watch began
   */
  add(folder: string, isNew: boolean): boolean {
    const recursive = system.watchesRecursively;
    const before = this.#watchers.get(folder);
    if (this.#isEnded || (recursive && folder !== '') || (before !== undefined && !isNew)) return false;
    try {
      const options = { persistent: false, recursive, encoding: 'latin1' } as const;
      const watcher = watch(nativePath(`${this.#root}/${folder}`), options, (_, name) => this.#report(folder, name));
      watcher.on('error', () => this.end());
      this.#watchers.set(folder, watcher);
      before?.close();
      if (before === undefined && ++watchesOfThread > WATCHES_MAX) this.end();
    } catch (error) {
      if (systemCodeOf(error) === '') throw error;
      // The folder above reports it when one that is gone or unreadable comes back.
      if (UNSEEN.includes(systemCodeOf(error)) && folder !== '') this.remove(folder);
      else this.end();
    }
    return true;
  }

  remove(folder: string): void {
    this.#watchers.get(folder)?.close();
    if (!this.#watchers.delete(folder)) return;
    watchesOfThread -= 1;
    // The end of a watch takes a place in the queue.
    reportsOfThread += 1;
  }

  /** The paths at or below which something has changed since the last call. If reports may be missing, that is ''. */
  async take(): Promise<ReadonlySet<string>> {
    // The event loop reads the queue between two such moments.
    await setImmediate();
    await setImmediate();
    const reported = this.#reported;
    if (this.#isEnded || reportsOfThread - this.#reportsBefore > REPORTS_MAX) reported.add('');
    this.#reported = new Set();
    this.#reportsBefore = reportsOfThread;
    return reported;
  }

  end(): void {
    this.#isEnded = true;
    for (const folder of this.#watchers.keys()) this.remove(folder);
  }

  #report(folder: string, name: string | null): void {
    if (name !== null && IN_GIT.test(name)) return;
    reportsOfThread += 1;
    if (this.#reported.size > REPORTS_MAX) return;
    // An event for the watched folder itself has its own name, or none. Only the root has no parent watch to report it.
    const isOwn = name === null || name === '' || (folder === '' && name === nameOf(this.#root));
    if (isOwn) this.#reported.add(folder);
    else if (!isTemporary(name)) this.#reported.add(below(folder, name));
  }
}
