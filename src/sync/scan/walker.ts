// Walks a project or a tree again and again, each time from what the last walk has left.
import type { Stats } from 'node:fs';
import { TimeSlice } from '../files/time-slice.ts';
import type { ScanRefusal } from '../thread/executor-interface.ts';
import { changedDependencies } from './dependency-check.ts';
import type { FileEntries } from './file-entries.ts';
import { FoldersLockedByRounds } from './locked-folders.ts';
import { addWithFolders, WalkMemory, type WalkResult } from './walk-memory.ts';
import { Walk, type WalkRequest } from './walk.ts';

export class Walker {
  readonly files: FileEntries;
  readonly lockedByRounds: FoldersLockedByRounds;
  readonly #root: string;
  readonly #memory: WalkMemory;
  /** The last walk ended early or threw, so the next one begins from nothing. */
  #isMemoryIncomplete = false;

  constructor(root: string, hashFile: string) {
    this.#root = root;
    this.#memory = new WalkMemory(root, hashFile);
    this.files = this.#memory.files;
    this.lockedByRounds = new FoldersLockedByRounds(`${hashFile}.locked`);
  }

  /** A walk that meets far too many sources ends early, and returns what it has found so far. */
  async walk(rootStat: Stats, request: WalkRequest): Promise<WalkResult | ScanRefusal> {
    const memory = this.#memory;
    const scanMs = Date.now();
    const rootItem = memory.ensureItem('');
    if (this.#isMemoryIncomplete) memory.forget(rootItem, request.watch);
    this.#isMemoryIncomplete = true;

    const suspects = memory.begin(scanMs, request.reported);
    const slice = new TimeSlice();
    const options = {
      ...request,
      root: this.#root,
      lockedByRounds: this.lockedByRounds,
      scanMs,
      slice,
      suspects,
    };
    let walk = new Walk(memory, options);
    await walk.visitRoot(rootItem, rootStat, { trustsWatcher: request.trust === 'everywhere' });

    // The file watcher reports only one name of a changed file, so a second walk checks the others.
    const mayHaveMissedNames = request.trust !== 'nowhere' && !walk.mustStop;
    const otherNames = new Set<string>();
    if (mayHaveMissedNames) addWithFolders(otherNames, this.files.outdatedNames());
    if (otherNames.size > 0) {
      walk = new Walk(memory, { ...options, reported: new Set(), suspects: otherNames });
      await walk.visitRoot(rootItem, rootStat, { trustsWatcher: true });
    }
    if (walk.refusal !== null) return walk.refusal;

    await this.files.finish(slice);
    this.#isMemoryIncomplete = walk.mustStop;
    return memory.snapshot();
  }

  recheckHardLinkedDependencies(): void {
    for (const path of this.files.hardLinks.pathsInDependencies())
      this.#memory.recheckInNextWalk(path);
  }

  /**
   * Checks every file of the dependencies, so that the next walk need only visit those that
   * changed.
   */
  async checkDependencies(): Promise<void> {
    const changed = await changedDependencies(this.#root, this.#memory.ensureItem(''));
    for (const path of changed) this.#memory.recheckInNextWalk(path);
  }
}
