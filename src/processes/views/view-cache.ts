import { lstatSync } from 'node:fs';
import { type Logger, messageOf } from '../../util/index.ts';
import { ifThere, NO_ACCESS } from '../../platform/files/if-there.ts';
import type { ShownFolder } from '../rules/shown-folder.ts';
import type { HeldView, PathView } from './held-view.ts';

/**
 * How many unused views are kept. Each costs a sleeping process, and maybe build servers such as
 * Gradle's.
 */
const IDLE_MAX = 16;
export const IDLE_MS_MAX = 30 * 60_000;
/** How often unused views are checked for their age, and for a tree that was removed. */
const IDLE_CHECK_MS = 2000;
/**
 * How often a view in use is mended. Its commands could see another folder at the project's path
 * for so long.
 */
const MEND_MS = 200;

type MakeView = (tree: string, shown: readonly ShownFolder[]) => Promise<HeldView>;

interface CachedView {
  readonly view: HeldView;
  readonly tree: string;
  /** Tells the tree from a later one at the same path. */
  readonly inode: number;
  users: number;
  /** Later commands get a newer view, so this one is closed after its last use. */
  isReplaced: boolean;
  usedAtMs: number;
}

interface Entry {
  readonly key: string;
  readonly promised: Promise<CachedView>;
  readonly cached: CachedView;
}

/** Lets the commands of a tree share one view, which stays for a while after the last of them. */
export class ViewCache {
  readonly #makeView: MakeView;
  readonly #log: Logger;
  readonly #views = new Map<string, Promise<CachedView>>();
  /**
   * The views that commands use, also those that `#views` no longer has because they were replaced.
   */
  readonly #inUse = new Set<CachedView>();
  #idleCheck: NodeJS.Timeout | undefined;
  #mending: NodeJS.Timeout | undefined;

  constructor(makeView: MakeView, log: Logger) {
    this.#makeView = makeView;
    this.#log = log;
  }

  /** Gives the view of a tree until `release`; null if none can be made. */
  async acquire(tree: string, shown: readonly ShownFolder[]): Promise<PathView | null> {
    const key = JSON.stringify([tree, shown]);
    const promised = this.#reuseOrMake(tree, shown, lstatSync(tree).ino, this.#views.get(key));
    // Noted before anything is awaited, so that commands that begin at once share a view.
    this.#views.delete(key);
    this.#views.set(key, promised);

    try {
      const cached = await promised;
      cached.users += 1;
      this.#inUse.add(cached);
      this.#mending ??= setInterval(() => this.#mendViewsInUse(), MEND_MS).unref();
      return cached.view;
    } catch (error) {
      if (this.#views.get(key) === promised) this.#views.delete(key);
      this.#log.warn('a project cannot be shown at its own path', { tree, why: messageOf(error) });
      return null;
    }
  }

  release(view: PathView): void {
    const cached = [...this.#inUse].find((one) => one.view === view);
    if (cached === undefined) return;
    cached.users -= 1;
    cached.usedAtMs = performance.now();
    if (cached.users > 0) return;

    this.#inUse.delete(cached);
    if (cached.isReplaced) view.close();
    else this.#idleCheck ??= setTimeout(() => void this.#closeIdle(), IDLE_CHECK_MS).unref();
  }

  /** Closes all views while none is in use, and waits for those that are still being made. */
  async closeUnused(): Promise<void> {
    await this.#forEachEntry(({ cached }) => cached.view.close());
    this.#views.clear();
  }

  /** Closes all views without waiting. With `jobsGoOn`, those in use linger. */
  closeAll(jobsGoOn: boolean): void {
    void this.#forEachEntry(({ cached }) => cached.view.close(jobsGoOn && cached.users > 0));
    for (const { view, isReplaced } of this.#inUse) if (isReplaced) view.close(jobsGoOn);
    this.#inUse.clear();
    this.#views.clear();
  }

  /**
   * Makes a view, unless the earlier one still shows this tree.
   * @param inode of the tree now
   */
  async #reuseOrMake(
    tree: string,
    shown: readonly ShownFolder[],
    inode: number,
    promisedEarlier: Promise<CachedView> | undefined,
  ): Promise<CachedView> {
    const earlier = await viewOrNull(promisedEarlier);
    if (earlier !== null) {
      const mayFit = earlier.inode === inode && earlier.view.isAlive;
      if (mayFit && (await earlier.view.keeper.confirm())) return earlier;
      earlier.isReplaced = true;
      if (earlier.users === 0) earlier.view.close();
    }

    const view = await this.#makeView(tree, shown);
    return { view, tree, inode, users: 0, isReplaced: false, usedAtMs: performance.now() };
  }

  #mendViewsInUse(): void {
    for (const { view } of this.#inUse) view.keeper.mend();
    if (this.#inUse.size > 0) return;
    clearInterval(this.#mending);
    this.#mending = undefined;
  }

  async #closeIdle(): Promise<void> {
    const entries: Entry[] = [];
    await this.#forEachEntry((entry) => entries.push(entry));

    // A command may have asked for a view meanwhile, which has replaced the promise.
    const idle = entries
      .filter(
        ({ key, promised, cached }) => cached.users === 0 && this.#views.get(key) === promised,
      )
      .toSorted((one, other) => other.cached.usedAtMs - one.cached.usedAtMs);
    const kept = idle.filter(({ cached }) => isWorthKeeping(cached)).slice(0, IDLE_MAX);
    for (const { key, cached } of idle.filter((entry) => !kept.includes(entry))) {
      this.#views.delete(key);
      cached.view.close();
    }

    this.#idleCheck = this.#views.size === 0 ? undefined : this.#idleCheck?.refresh();
  }

  /** Calls `act` for each view as soon as it is made. */
  async #forEachEntry(act: (entry: Entry) => void): Promise<void> {
    // The entries are taken before anything is awaited, because `closeAll` clears the map without
    // waiting.
    await Promise.all(
      Array.from(this.#views, async ([key, promised]) => {
        const cached = await viewOrNull(promised);
        if (cached !== null) act({ key, promised, cached });
      }),
    );
  }
}

function isWorthKeeping({ tree, inode, usedAtMs }: CachedView): boolean {
  const hasTree = ifThere(() => lstatSync(tree).ino, NO_ACCESS) === inode;
  return hasTree && performance.now() - usedAtMs < IDLE_MS_MAX;
}

/** Awaits a view. Null if it could not be made, which the `acquire` that asked for it has logged. */
async function viewOrNull(promised: Promise<CachedView> | undefined): Promise<CachedView | null> {
  const [settled] = await Promise.allSettled([promised]);
  return settled.status === 'fulfilled' ? (settled.value ?? null) : null;
}
