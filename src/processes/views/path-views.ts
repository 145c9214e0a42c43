import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { chownSync, lstatSync, mkdirSync, realpathSync } from 'node:fs';
import { type AddressInfo, createServer } from 'node:net';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import type { Duplex } from 'node:stream';
import { isAtOrBelow, type Logger, messageOf } from '../../util/index.ts';
import {
  type ServerPlaces,
  serverFolderOf,
  VIEW_VARIABLE,
  withPlaces,
} from '../../commands/rules/environment/server-tools.ts';
import { ifThere, NO_ACCESS } from '../../platform/if-there.ts';
import { runProgram } from '../../platform/run-program.ts';
import { system } from '../../platform/system/this-system.ts';
import type { OtherMachines } from '../launcher-interface.ts';
import type { ShownFolder } from '../rules/shown-folder.ts';
import type { Command } from '../../protocol/job-spec.ts';
import { MadePaths, topmostMissing } from './made-paths.ts';
import { lookUpCommand } from '../program-search.ts';
import {
  holderArguments,
  ownPathOf,
  serverVariables,
  systemPath,
  trialPlan,
  type ViewPlan,
  wordsInView,
  wordsWithOwnView,
} from './view-making.ts';
import { ViewKeeper } from './view-keeper.ts';
import { deadline } from '../../platform/pause.ts';

/** A view is ready after some 20 ms if the machine is not busy. */
const READY_MS_MAX = 30_000;
/**
 * How many unused views are kept. Each costs a sleeping process, and maybe build servers such as
 * Gradle's.
 */
const IDLE_MAX = 16;
const IDLE_MS_MAX = 30 * 60_000;
/** How often unused views are checked for their age, and for a tree that was removed. */
const IDLE_CHECK_MS = 2000;
/**
 * How often a view in use is mended. Its commands could see another folder at the project's path
 * for so long.
 */
const MEND_MS = 200;
const ERROR_CHARS_MAX = 300;
/**
 * The script that makes a view prints this before each topmost folder or link that it makes on the
 * disk.
 */
const MADE = 'made ';

export interface PathView {
  readonly isAlive: boolean;
  /**
   * Wraps a command so that it runs in this view. The resulting process becomes the command itself,
   * with its pid.
   * @param cwd as the user typed it, which becomes PWD. The process enters it by the project's own
   *   path
   * @param named variables that the submitter has set for this command, which the view must not
   *   replace
   */
  enter(command: Command, cwd: string, named?: readonly string[]): Command;
  /**
   * @param lingers keeps the view a little longer, since the runner may still begin items of a
   *   group in it
   */
  close(lingers?: boolean): void;
}

interface HeldView extends PathView {
  readonly keeper: ViewKeeper;
}

/**
 * A view: a mount namespace that shows a tree at its project's paths. The sleeping process `holder`
 * keeps it alive.
 */
function heldView(
  holder: ChildProcess,
  nsenter: string,
  { isRoot, shown }: ViewPlan,
  places: ServerPlaces,
): HeldView {
  const user = isRoot ? [] : ['-U', '--preserve-credentials'];
  const into = [nsenter, '-t', String(holder.pid), ...user, '-m'];
  const keeper = new ViewKeeper(holder.stdio[3] as Duplex);
  return {
    keeper,
    get isAlive() {
      return holder.exitCode === null && holder.signalCode === null;
    },
    enter(command, cwd, named = []) {
      const variables = serverVariables(named).map(
        ([name, value]) => `${name}=${withPlaces(value, places)}`,
      );
      const words = wordsInView(command, cwd, shown, [
        `${VIEW_VARIABLE}=${places.own}`,
        ...variables,
      ]);
      return { kind: 'argv', argv: [...into, ...words] };
    },
    close(lingers = false) {
      keeper.close();
      holder.stdin?.end(lingers ? '' : '\n');
    },
  };
}

export interface PathViewsOptions {
  /** The account that commands run as, if that is not this process's own. */
  readonly user: { readonly uid: number; readonly gid: number } | null;
  readonly madeList: string;
  /**
   * Set if a cluster runs the commands. They can't see views or symlinks made here, so each makes
   * its own view.
   */
  readonly elsewhere?: OtherMachines | null;
  readonly log: Logger;
}

interface CachedView {
  readonly view: HeldView;
  readonly tree: string;
  readonly inode: number;
  users: number;
  /** Later commands get a newer view, so this one is closed after its last use. */
  isReplaced: boolean;
  usedAtMs: number;
}

/**
 * Manages views: mount namespaces in which a synced tree appears at its origin's path. A tree's
 * commands share one.
 */
export class PathViews {
  readonly #options: PathViewsOptions;
  readonly #made: MadePaths;
  readonly #views = new Map<string, Promise<CachedView>>();
  #idleCheck: NodeJS.Timeout | undefined;
  /**
   * The views that commands use, also those that `#views` no longer has because they were replaced.
   */
  readonly #inUse = new Set<CachedView>();
  #mending: NodeJS.Timeout | undefined;
  #problem: string | null = 'nobody has looked yet';
  #usedAtMs = -Infinity;

  constructor(options: PathViewsOptions) {
    this.#options = options;
    this.#made = new MadePaths(options.madeList);
  }

  get #isRoot(): boolean {
    return process.geteuid?.() === 0 && this.#options.user === null;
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
      const view = await this.#startHolder(trialPlan(this.#isRoot));
      await this.#tryCommand(view).finally(() => view.close());
      this.#problem = null;
    } catch (error) {
      this.#problem = messageOf(error);
      this.#options.log.info('projects of other nodes are not shown at their own paths', {
        why: this.#problem,
      });
    }
  }

  /**
   * Tests entering a view, which needs other programs than making one. Rejects with their error
   * output.
   */
  async #tryCommand(view: PathView): Promise<void> {
    const entered = view.enter({ kind: 'argv', argv: ['true'] }, '/');
    const [file = '', ...args] = entered.kind === 'argv' ? entered.argv : [];
    const env = { PATH: systemPath(), LC_ALL: 'C' };
    const { user } = this.#options;
    const end = await runProgram({
      file,
      args,
      env,
      user,
      timeoutMs: READY_MS_MAX,
      isUrgent: true,
    });
    if (end.kind === 'exited' && end.code === 0) return;
    const stderrText =
      end.kind === 'exited' ? end.stderr.toString().trim().slice(0, ERROR_CHARS_MAX) : end.kind;
    throw new Error(`no command can enter one: ${stderrText}`);
  }

  /**
   * Gives the view of a tree, made if need be; null if none can be made. Call `release` for each
   * view returned.
   */
  async open(tree: string, shown: readonly ShownFolder[]): Promise<PathView | null> {
    if (this.problem !== null) return null;
    if (this.#options.elsewhere) return this.#viewOfEachCommand(this.#planOf(tree, shown));
    const name = JSON.stringify([tree, shown]);
    const wanted = this.#viewOf(tree, shown, lstatSync(tree).ino, this.#views.get(name));
    // Noted before anything is awaited, so that commands that begin at once share a view.
    this.#views.delete(name);
    this.#views.set(name, wanted);
    try {
      const known = await wanted;
      known.users += 1;
      this.#inUse.add(known);
      this.#mending ??= setInterval(() => this.#mendViewsInUse(), MEND_MS).unref();
      return known.view;
    } catch (error) {
      if (this.#views.get(name) === wanted) this.#views.delete(name);
      this.#options.log.warn('a project cannot be shown at its own path', {
        tree,
        why: messageOf(error),
      });
      return null;
    }
  }

  #mendViewsInUse(): void {
    for (const { view } of this.#inUse) view.keeper.mend();
    if (this.#inUse.size > 0) return;
    clearInterval(this.#mending);
    this.#mending = undefined;
  }

  /**
   * Makes a view, unless the earlier one still shows this tree.
   * @param inode of the tree now
   */
  async #viewOf(
    tree: string,
    shown: readonly ShownFolder[],
    inode: number,
    earlier?: Promise<CachedView>,
  ): Promise<CachedView> {
    const found = await viewOrNull(earlier);
    if (
      found !== null &&
      found.inode === inode &&
      found.view.isAlive &&
      (await found.view.keeper.confirm())
    )
      return found;
    if (found !== null) found.isReplaced = true;
    if (found?.users === 0) found.view.close();
    const view = await this.#startHolder(this.#planOf(tree, shown));
    return { view, tree, inode, users: 0, isReplaced: false, usedAtMs: performance.now() };
  }

  #planOf(tree: string, shown: readonly ShownFolder[]): ViewPlan {
    const real = realpathSync(tree);
    // `kept` is where the tree's build servers keep files. The tree's path may have a link that
    // other machines lack.
    const kept = serverFolderOf(this.#options.elsewhere ? real : tree);
    mkdirSync(join(kept, 'own'), { recursive: true });
    const { user } = this.#options;
    if (user !== null) chownSync(kept, user.uid, user.gid);
    return { tree: real, shown, kept, isRoot: this.#isRoot };
  }

  async #viewOfEachCommand(plan: ViewPlan): Promise<PathView> {
    const port = String(await freePort());
    const paths = await Promise.all(
      plan.shown.map(async ({ path }) => ({ path, topmostMade: await topmostMissing(path) })),
    );
    return {
      isAlive: true,
      enter: (command, cwd, named = []) => {
        // Missing paths are noted now, since the command may outlive this daemon. Existing paths
        // are never removed.
        for (const { path, topmostMade } of paths)
          if (topmostMade !== null)
            this.#made.record({ topmostMade, path, target: ownPathOf(path, plan.shown) });
        return { kind: 'argv', argv: wordsWithOwnView(plan, port, command, cwd, named) };
      },
      close: () => undefined,
    };
  }

  #noteMade(line: string, shown: readonly ShownFolder[]): void {
    if (!line.startsWith(MADE)) return;
    const topmostMade = line.slice(MADE.length);
    for (const { path } of shown)
      if (isAtOrBelow(topmostMade, path))
        this.#made.record({ topmostMade, path, target: ownPathOf(path, shown) });
  }

  /**
   * For systems without views: symlinks the project's paths to the tree.
   * @returns true if all of them lead there
   */
  async link(tree: string, shown: readonly ShownFolder[]): Promise<boolean> {
    if (this.#options.user !== null || this.#options.elsewhere) return false;
    this.#usedAtMs = performance.now();
    for (const { folder, path } of shown) {
      if (!(await this.#made.link(folder === '' ? tree : `${tree}/${folder}`, path))) return false;
    }
    return true;
  }

  release(view: PathView): void {
    this.#usedAtMs = performance.now();
    const known = [...this.#inUse].find((one) => one.view === view);
    if (known === undefined) return;
    known.users -= 1;
    known.usedAtMs = performance.now();
    if (known.users > 0) return;
    this.#inUse.delete(known);
    if (known.isReplaced) view.close();
    else this.#idleCheck ??= setTimeout(() => void this.#closeIdle(), IDLE_CHECK_MS).unref();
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
    await this.#each(({ view }) => view.close());
    this.#views.clear();
    await this.#made.tidy();
  }

  /** Closes all views. A view in which commands still run lasts until they have ended. */
  close({ jobsGoOn = false } = {}): void {
    void this.#each(({ view, users }) => view.close(jobsGoOn && users > 0));
    for (const { view, isReplaced } of this.#inUse) if (isReplaced) view.close(jobsGoOn);
    this.#inUse.clear();
    this.#views.clear();
  }

  async #each(
    act: (known: CachedView, name: string, pending: Promise<CachedView>) => void,
  ): Promise<void> {
    // The entries are taken before anything is awaited, because callers clear the map without
    // waiting.
    await Promise.all(
      Array.from(this.#views, async ([name, pending]) => {
        const known = await viewOrNull(pending);
        if (known !== null) act(known, name, pending);
      }),
    );
  }

  /**
   * Closes unused views, except for the IDLE_MAX last used ones that are recent and whose trees
   * still exist.
   */
  async #closeIdle(): Promise<void> {
    const idle: [string, CachedView, Promise<CachedView>][] = [];
    await this.#each((known, name, pending) => idle.push([name, known, pending]));
    let keptCount = 0;
    for (const [name, known, pending] of idle.sort(([, a], [, b]) => b.usedAtMs - a.usedAtMs)) {
      // A command may have asked for the view meanwhile.
      if (known.users > 0 || this.#views.get(name) !== pending) continue;
      const hasTree = ifThere(() => lstatSync(known.tree).ino, NO_ACCESS) === known.inode;
      if (hasTree && performance.now() - known.usedAtMs < IDLE_MS_MAX && keptCount < IDLE_MAX)
        keptCount += 1;
      else if (this.#views.delete(name)) known.view.close();
    }
    this.#idleCheck = this.#views.size === 0 ? undefined : this.#idleCheck?.refresh();
  }

  /** Starts the process that makes a view and keeps it alive. */
  async #startHolder(plan: ViewPlan): Promise<HeldView> {
    const { user } = this.#options;
    const port = String(await freePort());
    const nsenter = await lookUpCommand('nsenter', systemPath(), '/');
    if (nsenter.kind !== 'found') throw new Error('nsenter is not installed');
    const holder = spawn('unshare', holderArguments(plan), {
      cwd: '/',
      env: { PATH: systemPath(), LC_ALL: 'C' },
      stdio: ['pipe', 'pipe', 'pipe', 'pipe'],
      detached: true,
      ...(user === null ? {} : { uid: user.uid, gid: user.gid }),
    });
    // The keeper would outlive a holder that fails, and keep its pipes from closing.
    holder.once('exit', () => holder.stdio[3]?.destroy());
    await whenReady(holder, (line) => this.#noteMade(line, plan.shown));
    // The holder's working directory is the view's private folder. Its path via /proc is short
    // enough for sockets.
    return heldView(holder, nsenter.file, plan, {
      own: `/proc/${holder.pid}/cwd`,
      kept: plan.kept ?? '',
      port,
    });
  }
}

async function freePort(): Promise<number> {
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  server.close();
  return port;
}

/** Awaits a view. Null if it could not be made, which the `open` that asked for it has logged. */
async function viewOrNull(pending: Promise<CachedView> | undefined): Promise<CachedView | null> {
  const [settled] = await Promise.allSettled([pending]);
  return settled.status === 'fulfilled' ? (settled.value ?? null) : null;
}

/**
 * Rejects with the script's error output.
 * @param onLine gets each line that it prints before it is ready
 */
function whenReady(holder: ChildProcess, onLine: (line: string) => void): Promise<void> {
  const { stdin, stdout, stderr } = holder;
  return new Promise((resolve, reject) => {
    let stderrText = '';
    const late = deadline(
      () => fail(`it was not made within ${READY_MS_MAX / 1000} s`),
      READY_MS_MAX,
    );
    const fail = (why: string): void => {
      clearTimeout(late);
      stdin?.destroy();
      reject(new Error(why));
    };
    stderr?.on(
      'data',
      (bytes: Buffer) =>
        (stderrText = `${stderrText}${bytes.toString()}`.slice(0, ERROR_CHARS_MAX)),
    );
    // The pipe breaks when the holder ends. The next command that needs the view will notice.
    stdin?.on('error', () => undefined);
    holder.once('error', (error) => fail(messageOf(error)));
    holder.once('close', (code) => fail(stderrText.trim() || `unshare ended with ${code}`));
    if (stdout === null) return;
    createInterface(stdout).on('line', (line) => {
      if (line !== 'ready') return onLine(line);
      clearTimeout(late);
      holder.unref();
      resolve();
    });
  });
}
