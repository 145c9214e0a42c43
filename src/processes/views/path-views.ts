import { chownSync, mkdirSync, realpathSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { holdsPath, type Logger, messageOf } from '../../util/index.ts';
import { serverFolderOf } from '../../commands/rules/environment/server-tools.ts';
import { system } from '../../platform/system/this-system.ts';
import type { OtherMachines } from '../launcher-interface.ts';
import type { ShownFolder } from '../rules/shown-folder.ts';
import { freePort, HeldView, type PathView, tryToEnter, type ViewUser } from './held-view.ts';
import { type LinkOutcome, MadePaths, topmostMissing } from './made-paths.ts';
import { IDLE_MS_MAX, ViewCache } from './view-cache.ts';
import { ownPathOf, trialPlan, type ViewPlan, wordsWithOwnView } from './view-making.ts';

export interface PathViewsOptions {
  readonly user: ViewUser;
  /** The file that lists the folders and links which were made outside of MESHWORK_HOME. */
  readonly madeList: string;
  /**
   * Set if a cluster runs the commands. They can't see views or symlinks made here, so each makes
   * its own view.
   */
  readonly elsewhere?: OtherMachines | null;
  readonly log: Logger;
}

/**
 * Makes a synced tree appear at its origin's path. Mostly that is done by a view, a mount namespace
 * which the tree's commands share. Where there are no views, symbolic links may do.
 */
export class PathViews {
  readonly #options: PathViewsOptions;
  readonly #made: MadePaths;
  readonly #cache: ViewCache;
  #problem: string | null = 'nobody has looked yet';
  #usedAtMs = -Infinity;

  constructor(options: PathViewsOptions) {
    this.#options = options;
    this.#made = new MadePaths(options.madeList);
    const makeView = (tree: string, shown: readonly ShownFolder[]): Promise<HeldView> =>
      this.#startView(this.#planOf(tree, shown));
    this.#cache = new ViewCache(makeView, options.log);
  }

  /** Why no views can be made; null if they can. */
  get problem(): string | null {
    return this.#problem ?? this.#options.elsewhere?.whyNoViews() ?? null;
  }

  /**
   * Finds out whether this machine allows views, and sets `problem`. Until then `open` makes none.
   * Never rejects.
   */
  async probe(): Promise<void> {
    if (!system.hasNamespaces) {
      this.#problem = 'only Linux has them';
      return;
    }

    try {
      const view = await this.#startView(trialPlan(this.#isRoot));
      await tryToEnter(view, this.#options.user).finally(() => view.close());
      this.#problem = null;
    } catch (error) {
      this.#problem = messageOf(error);
      this.#options.log.info('projects of other nodes are not shown at their own paths', {
        why: this.#problem,
      });
    }
  }

  /**
   * Gives the view of a tree, made if need be; null if none can be made. Call `release` for each
   * view returned.
   */
  async open(tree: string, shown: readonly ShownFolder[]): Promise<PathView | null> {
    if (this.problem !== null) return null;
    if (this.#options.elsewhere) return this.#viewOfEachCommand(this.#planOf(tree, shown));
    return this.#cache.acquire(tree, shown);
  }

  /**
   * For systems without views: symlinks the project's paths to the tree.
   * @returns `linked` if all of them lead there
   */
  async link(tree: string, shown: readonly ShownFolder[]): Promise<LinkOutcome> {
    if (this.#options.user !== null || this.#options.elsewhere) return 'impossible';
    this.#usedAtMs = performance.now();

    for (const { folder, path } of shown) {
      const target = folder === '' ? tree : `${tree}/${folder}`;
      const outcome = await this.#made.link(target, path);
      if (outcome !== 'linked') return outcome;
    }
    return 'linked';
  }

  /**
   * The topmost folder above a shown path that was made for a view; null if there is none. One that
   * the disk lacks exists in the view alone.
   */
  async topmostMadeAbove(path: string): Promise<string | null> {
    return this.#made.topmostAround(dirname(path)) ?? topmostMissing(dirname(path));
  }

  release(view: PathView): void {
    this.#usedAtMs = performance.now();
    this.#cache.release(view);
  }

  /**
   * Whether views and symlinks have been unused for so long that `tidy` would end no build server
   * too early.
   */
  get isLongUnused(): boolean {
    return performance.now() - this.#usedAtMs >= IDLE_MS_MAX;
  }

  /**
   * Removes what was made outside of MESHWORK_HOME. No view may be in use, since it would lose its
   * folders, too.
   */
  async tidy(): Promise<void> {
    if (this.#made.isEmpty) return;
    await this.#cache.closeUnused();
    await this.#made.tidy();
  }

  /** Closes all views. A view in which commands still run lasts until they have ended. */
  close({ jobsGoOn = false } = {}): void {
    this.#cache.closeAll(jobsGoOn);
  }

  get #isRoot(): boolean {
    return process.geteuid?.() === 0 && this.#options.user === null;
  }

  /** Also makes the folder for the tree's build servers. */
  #planOf(tree: string, shown: readonly ShownFolder[]): ViewPlan {
    const { user, elsewhere } = this.#options;
    const realTree = realpathSync(tree);

    // The tree's path may have a link that other machines lack.
    const serverFolder = serverFolderOf(elsewhere ? realTree : tree);
    mkdirSync(join(serverFolder, 'own'), { recursive: true });
    if (user !== null) chownSync(serverFolder, user.uid, user.gid);

    return { tree: realTree, shown, serverFolder, isRoot: this.#isRoot };
  }

  #startView(plan: ViewPlan): Promise<HeldView> {
    return HeldView.start(plan, this.#options.user, (topmostMade) => {
      for (const { path } of plan.shown)
        if (holdsPath(topmostMade, path)) this.#recordMade(topmostMade, path, plan);
    });
  }

  async #viewOfEachCommand(plan: ViewPlan): Promise<PathView> {
    const port = String(await freePort());
    const paths = await Promise.all(
      plan.shown.map(async ({ path }) => ({ path, topmostMade: await topmostMissing(path) })),
    );

    return {
      isAlive: true,
      enter: (command, cwd, namedVariables = []) => {
        // Missing paths are noted now, since the command may outlive this daemon. Existing paths
        // are never removed.
        for (const { path, topmostMade } of paths)
          if (topmostMade !== null) this.#recordMade(topmostMade, path, plan);
        return { kind: 'argv', argv: wordsWithOwnView(plan, port, command, cwd, namedVariables) };
      },
      close: () => undefined,
    };
  }

  #recordMade(topmostMade: string, path: string, { shown }: ViewPlan): void {
    this.#made.record({ topmostMade, path, target: ownPathOf(path, shown) });
  }
}
