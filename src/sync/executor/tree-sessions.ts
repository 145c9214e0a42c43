import { existsSync } from 'node:fs';
import {
  type AttemptKey,
  attemptKey,
  attemptName,
  messageOf,
  type NodeId,
  unreachable,
} from '../../util/index.ts';
import type { LeaseKey } from '../rules/sync-events.ts';
import { REASON_CHARS_MAX } from '../../protocol/jobs/jobs.ts';
import type { TreeMessageOf } from '../../protocol/sync/tree-session.ts';
import { placeOf, type ProjectPlace } from './project-path.ts';
import { stepPathProblem } from './dependency-installer.ts';
import {
  type SessionNote,
  type SessionOptions,
  type LeasedTree,
  type SessionRequest,
  releaseTree,
  TreeSession,
} from './tree-session.ts';
import { serveChannel, type ServedChannel, type TreeLink } from '../thread/tree-channel.ts';

/**
 * Slots already limit the running sessions. This limit also counts those that are still releasing
 * their trees.
 */
const SESSIONS_MAX = 1024;

interface TreeSessionsOptions extends SessionOptions {
  /**
   * Whether the origin holds this lease for a job whose files are sent. The origin's rights were
   * checked before.
   */
  readonly holdsLease: (from: NodeId, key: LeaseKey) => boolean;
}

interface SessionRefusal {
  readonly code: 'refused' | 'busy' | 'expired';
  readonly message: string;
  /**
   * The refusal does not end the request's lease, which is over already or serves another session.
   */
  readonly leavesLeaseAlone?: boolean;
}

/** What the executor's service needs of the trees that its attempts run in. */
export type AttemptTrees = Pick<
  TreeSessions,
  | 'leaseEnded'
  | 'tryDefer'
  | 'begin'
  | 'release'
  | 'placeOf'
  | 'wrappersOf'
  | 'changeListOf'
  | 'isInUse'
  | 'collect'
  | 'changedDependencies'
  | 'isInTrees'
  | 'restore'
>;

export class TreeSessions {
  readonly #options: TreeSessionsOptions;
  readonly #sessions = new Map<string, TreeSession>();
  /**
   * The trees of attempts that have begun. An attempt of an earlier daemon has null if its tree is
   * gone.
   */
  readonly #inUse = new Map<string, LeasedTree | null>();
  /** For each origin, the streams that carry its calls. */
  readonly #channels = new Map<NodeId, ServedChannel>();
  readonly #scanningEarly = new Set<NodeId>();

  constructor(options: TreeSessionsOptions) {
    this.#options = options;
  }

  receive(
    from: NodeId,
    message: SessionRequest | TreeMessageOf<'ws.filled' | 'ws.close' | 'ws.channel'>,
  ): void {
    const link = this.#options.link(from);
    switch (message.t) {
      case 'ws.tree':
        if (link !== null) void this.#open(from, message, link);
        return;
      case 'ws.filled':
        void this.#sessionOf(from, message)?.acceptHandOver(message, this.#channels.get(from));
        return;
      case 'ws.close': {
        const session = this.#sessionOf(from, message);
        if (session !== null) this.#end(session, 'the origin closed it');
        return;
      }
      case 'ws.channel':
        return this.#replaceChannel(from, message, link);
      default:
        unreachable(message);
    }
  }

  /** An origin reaches only its own sessions. */
  #sessionOf(origin: NodeId, key: AttemptKey): TreeSession | null {
    const session = this.#sessions.get(attemptName(key));
    return session?.from === origin ? session : null;
  }

  #replaceChannel(from: NodeId, streams: TreeMessageOf<'ws.channel'>, link: TreeLink | null): void {
    const { files, log } = this.#options;
    this.#channels.get(from)?.close();
    if (link?.mux.canOpen([streams.up, streams.down]) !== true) return;

    const channel = serveChannel(link.mux, streams, (call) => files.serve(from, call), log);
    this.#channels.set(from, channel);
  }

  /**
   * Scans a tree that a command may soon need. An origin gets one such scan at a time, so it can't
   * pile them up.
   */
  async scanEarly(from: NodeId, project: string): Promise<void> {
    if (this.#scanningEarly.has(from)) return;
    this.#scanningEarly.add(from);
    try {
      await this.#options.files.scanEarly(from, project);
    } catch (error) {
      this.#options.log.warn('a tree could not be scanned ahead of its command', {
        error: messageOf(error),
      });
    } finally {
      this.#scanningEarly.delete(from);
    }
  }

  linkDown(peer: NodeId): void {
    this.#channels.delete(peer);
    for (const session of this.#sessions.values())
      if (session.from === peer) this.#end(session, 'the link is down');
  }

  /**
   * Call this when a lease has ended without a start. It ends the session that has this lease, if
   * there is one.
   */
  leaseEnded(key: LeaseKey): void {
    const session = this.#sessions.get(attemptName(key));
    if (session?.key.lease !== key.lease) return;
    this.#end(session, 'its lease ended');
    session.deliverDeferred();
  }

  /**
   * Defers a message sent ahead of `ws.ready` until the tree is ready or has failed.
   * @returns true if it did so
   */
  tryDefer(
    from: NodeId,
    message: AttemptKey & { readonly t: string },
    deliver: () => void,
  ): boolean {
    const deferred = this.#sessionOf(from, message)?.deferred ?? null;
    if (deferred === null) return false;

    deferred.set(message.t, deliver);
    return true;
  }

  /**
   * Gives the attempt the tree that its session has made ready.
   * @returns false if there is none
   */
  begin(from: NodeId, key: AttemptKey): boolean {
    const leased = this.#sessionOf(from, key)?.ready ?? null;
    if (leased === null) return false;

    this.#sessions.delete(attemptName(key));
    this.#inUse.set(attemptName(key), leased);
    return true;
  }

  /** How an attempt that has begun sees its project; null if it has no project of another node. */
  placeOf(key: AttemptKey): ProjectPlace | null {
    return this.#inUse.get(attemptName(key))?.place ?? null;
  }

  wrappersOf(key: AttemptKey): readonly string[] {
    return this.#inUse.get(attemptName(key))?.wrappers ?? [];
  }

  changeListOf(key: AttemptKey): string | undefined {
    return this.#inUse.get(attemptName(key))?.changeList;
  }

  placeOfJob(job: string): ProjectPlace | null {
    for (const [attempt, leased] of this.#inUse)
      if (attempt.startsWith(`${job}.`)) return leased?.place ?? null;
    return null;
  }

  isInUse(key: AttemptKey): boolean {
    return this.#inUse.has(attemptName(key));
  }

  /**
   * Call this once the journal has the attempt's end, or with `isUnused` if its command could not
   * be started.
   */
  release(key: AttemptKey, isUnused = false): void {
    const leased = this.#inUse.get(attemptName(key));
    this.#inUse.delete(attemptName(key));
    if (leased) void releaseTree(leased, isUnused, this.#options);
  }

  /** False while files arrive, dependencies are prepared or a command runs in a tree. */
  get isIdle(): boolean {
    return this.#sessions.size === 0 && this.#inUse.size === 0;
  }

  isInTrees(cwd: string): boolean {
    return cwd.startsWith(`${this.#options.home.trees}/`);
  }

  /**
   * Takes over the trees of these attempts, which an earlier daemon started, and frees all others.
   */
  async restore(attempts: readonly AttemptKey[]): Promise<void> {
    const { files, log, home } = this.#options;
    if (!existsSync(home.trees)) return;
    const keys = attempts.map(attemptKey);
    await files.releaseAllBut(keys).catch((error: unknown) => {
      log.error('workspaces of an earlier daemon cannot be freed', { error: messageOf(error) });
    });
    for (const key of keys) {
      await this.#adopt(key).catch((error: unknown) => {
        log.error('the workspace of a job cannot be taken up again', {
          ...key,
          error: messageOf(error),
        });
      });
    }
  }

  async #adopt(key: AttemptKey): Promise<void> {
    const openedTree = await this.#options.files.reopen(key);
    if (openedTree === null) {
      this.#inUse.set(attemptName(key), null);
      return this.#options.log.error('the workspace of a job is gone', { ...key });
    }

    const leased: LeasedTree = { openedTree, place: null };
    this.#inUse.set(attemptName(key), leased);

    const note = JSON.parse(openedTree.note ?? 'null') as SessionNote | null;
    if (note?.asked) leased.place = await placeOf(note.asked, openedTree.tree, this.#options);
  }

  /** Makes this host see what a job has written on another one. Never throws. */
  async collect(key: AttemptKey): Promise<void> {
    const { files, launcher, log } = this.#options;
    const leased = this.#inUse.get(attemptName(key));
    if (!leased || launcher.elsewhere === null) return;
    try {
      await files.listChanges(leased.openedTree.id, 'any host');
    } catch (error) {
      log.error('what a job changed could not be collected', { ...key, error: messageOf(error) });
    }
  }

  /**
   * Names, for an attempt's result, the packages that have changed since they were installed for
   * it. Never throws.
   */
  async changedDependencies(key: AttemptKey): Promise<{ readonly changed_dependencies?: string }> {
    try {
      const names = await this.#inUse.get(attemptName(key))?.changesSince?.();
      return names ? { changed_dependencies: names.slice(0, REASON_CHARS_MAX) } : {};
    } catch (error) {
      this.#options.log.error('dependencies could not be looked at', {
        ...key,
        error: messageOf(error),
      });
      return {};
    }
  }

  async #open(from: NodeId, wish: SessionRequest, link: TreeLink): Promise<void> {
    const refusal = this.#refusalOf(from, wish);
    if (refusal !== null) return this.#refuse(wish, link, refusal);

    const name = attemptName(wish);
    const session = new TreeSession(from, wish, link, this.#options);
    this.#sessions.set(name, session);
    await session.serve();

    if (session.ready === null && this.#sessions.get(name) === session) this.#sessions.delete(name);
    session.deliverDeferred();
  }

  #refusalOf(from: NodeId, wish: SessionRequest): SessionRefusal | null {
    const { job, attempt, lease } = wish;
    // The origin's scan may have outlasted the lease, as on a disk that stalls. It then asks for
    // another slot.
    if (!this.#options.holdsLease(from, { job, attempt, lease })) {
      const message = 'the slot was not used in time and went back';
      return { code: 'expired', message, leavesLeaseAlone: true };
    }

    const earlierLease = this.#sessions.get(attemptName(wish))?.key.lease;
    if (earlierLease !== undefined) {
      // The same lease means that the request came twice: the earlier session goes on with it.
      const message = 'an earlier session of that attempt is not over yet';
      return { code: 'busy', message, leavesLeaseAlone: earlierLease === lease };
    }
    if (this.#sessions.size >= SESSIONS_MAX)
      return { code: 'busy', message: `${SESSIONS_MAX} sessions are open` };

    const pathProblem = stepPathProblem({ ...wish, prepare: [] });
    if (pathProblem !== null)
      return { code: 'refused', message: `a preparation names what it must not: ${pathProblem}` };
    return null;
  }

  #refuse(
    { job, attempt, lease }: LeaseKey,
    link: TreeLink,
    { code, message, leavesLeaseAlone }: SessionRefusal,
  ): void {
    if (leavesLeaseAlone !== true) this.#options.post({ kind: 'unlease', job, attempt, lease });
    link.send({ t: 'ws.failed', job, attempt, code, message });
  }

  /**
   * Closes a session. One that is not ready yet is removed from the map by `#open`, once its tree
   * is free.
   */
  #end(session: TreeSession, why: string): void {
    if (session.ready !== null) this.#sessions.delete(attemptName(session.key));
    session.close(why);
  }
}
