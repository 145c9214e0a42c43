import { existsSync } from 'node:fs';
import { unreachable } from '../../base/assert.ts';
import { messageOf } from '../../base/errors.ts';
import { type AttemptKey, attemptKey, attemptName, type NodeId } from '../../base/ids.ts';
import type { LeaseInput, LeaseKey } from '../../core/jobs/executor-state.ts';
import { SYNC_SIGN_MS } from '../../core/timings.ts';
import type { OldJob, OpenedWorkspace } from '../../ports/workspace.ts';
import { CHANGE_PROBLEM_CHARS_MAX, type ChangePack, NO_CHANGE_PACK } from '../../wire/changes.ts';
import { endedByItself, type Outcome } from '../../wire/jobs.ts';
import type { WorkspaceMessageOf, WsOpen } from '../../wire/workspace.ts';
import type { AttemptWorkspaces } from './attempt-workspaces.ts';
import { placeOf, type ProjectPlace } from './place.ts';
import { wrongStepPath } from './folder.ts';
import { type Filler, type SessionNote, type SessionOptions, type Wish, WorkspaceSession } from './session.ts';
import { serveChannel, type WorkspaceLink } from './tree-channel.ts';

/** Slots bound running sessions; this also counts those that are still letting go of their workspaces. */
export const SESSIONS_MAX = 1024;
/** How long a lease lasts after each sign of life of its session. */
const RENEW_MS = 4 * SYNC_SIGN_MS;
/** How long an origin may take from `ws.ready` to `job.start`. */
const READY_MS = 10_000;

export type SessionMessage = WorkspaceMessageOf<
  'ws.tree' | 'ws.open' | 'ws.filled' | 'ws.close' | 'ws.channel' | 'ws.gone'
>;

export interface WorkspaceSessionsOptions extends Omit<SessionOptions, 'renew' | 'ready' | 'unlease'> {
  readonly folder: string;
  readonly origin: (node: NodeId) => WorkspaceLink | null;
  /** Whether the origin holds that lease for a job whose files are sent. Its rights were checked before. */
  readonly holdsLease: (from: NodeId, key: LeaseKey) => boolean;
  readonly post: (input: LeaseInput) => void;
  readonly filler: (from: NodeId, open: WsOpen, link: WorkspaceLink) => Filler;
}

interface InUse {
  readonly workspace: OpenedWorkspace;
  /** Null if the note of an earlier daemon's attempt is lost. */
  readonly place: ProjectPlace | null;
  readonly old?: OldJob | undefined;
}

/** Manages workspaces for other nodes' projects: gets them ready, keeps them for attempts, and serves their origins. */
export class WorkspaceSessions implements AttemptWorkspaces {
  readonly #options: WorkspaceSessionsOptions;
  readonly #sessions = new Map<string, WorkspaceSession>();
  /** Attempts of an earlier daemon whose trees are gone. */
  readonly #lost = new Set<string>();
  readonly #inUse = new Map<string, InUse>();
  /** By origin: closes the streams that carry its calls. */
  readonly #channels = new Map<NodeId, () => void>();

  constructor(options: WorkspaceSessionsOptions) {
    this.#options = options;
  }

  receive(from: NodeId, message: SessionMessage): void {
    const link = this.#options.origin(from);
    switch (message.t) {
      case 'ws.tree':
      case 'ws.open':
        return this.#open(from, message, link);
      case 'ws.filled':
      case 'ws.close': {
        const session = this.#sessions.get(attemptName(message));
        if (session?.from !== from) return;
        return message.t === 'ws.filled' ? session.filled() : this.#end(session, 'the origin closed it');
      }
      case 'ws.channel': {
        const { files, log } = this.#options;
        this.#channels.get(from)?.();
        if (link?.mux.canOpen([message.up, message.down]) !== true) return;
        return void this.#channels.set(
          from,
          serveChannel(link.mux, message, (call) => files.serve(from, call), log),
        );
      }
      case 'ws.gone':
        return void this.#removeGone(from, message.projects);
      default:
        unreachable(message);
    }
  }

  /** Deletes the trees of projects that no longer exist at their origin. */
  async #removeGone(from: NodeId, projects: readonly string[]): Promise<void> {
    const { files, log } = this.#options;
    try {
      await files.removeGone(from, projects);
    } catch (error) {
      log.warn('trees of projects that are gone at their origin could not be removed', { error: messageOf(error) });
    }
  }

  linkDown(peer: NodeId): void {
    this.#channels.delete(peer);
    for (const session of this.#sessions.values()) if (session.from === peer) this.#end(session, 'the link is down');
  }

  /** Ends the session that has this lease, if there is one. */
  leaseEnded(key: LeaseKey): void {
    const session = this.#sessions.get(attemptName(key));
    if (session?.wish.lease === key.lease) this.#end(session, 'its lease ended');
  }

  /** Gives the attempt the workspace that its session has made ready. @returns false if there is none */
  begin(from: NodeId, key: AttemptKey): boolean {
    const session = this.#sessions.get(attemptName(key));
    const ready = session?.from === from ? session.ready : null;
    if (ready === null) return false;
    this.#sessions.delete(attemptName(key));
    this.#inUse.set(attemptName(key), ready);
    return true;
  }

  placeOf(key: AttemptKey): ProjectPlace | null {
    return this.#inUse.get(attemptName(key))?.place ?? null;
  }

  /** How a job that runs here sees its project; null if it has no project of another node. */
  placeOfJob(job: string): ProjectPlace | null {
    for (const [name, used] of this.#inUse) {
      if (name.startsWith(`${job}.`)) return used.place;
    }
    return null;
  }

  isInUse(key: AttemptKey): boolean {
    return this.#inUse.has(attemptName(key)) || this.#lost.has(attemptName(key));
  }

  release(key: AttemptKey): void {
    const used = this.#inUse.get(attemptName(key));
    this.#inUse.delete(attemptName(key));
    this.#lost.delete(attemptName(key));
    if (used === undefined) return;
    used.place?.release();
    void this.#closeOrLog(used.workspace);
  }

  /** False while files arrive, dependencies are prepared or a command runs in a workspace. */
  get isIdle(): boolean {
    return this.#sessions.size === 0 && this.#inUse.size === 0;
  }

  isWithin(cwd: string): boolean {
    return cwd.startsWith(`${this.#options.folder}/`);
  }

  async restore(attempts: readonly (AttemptKey & { readonly from: NodeId })[]): Promise<void> {
    const { files, log, folder } = this.#options;
    if (!existsSync(folder)) return;
    try {
      await files.releaseAllBut(attempts.map(attemptKey));
    } catch (error) {
      log.error('workspaces of an earlier daemon cannot be freed', { error: messageOf(error) });
    }
    for (const key of attempts) await this.#adopt(attemptKey(key));
  }

  async #adopt(key: AttemptKey): Promise<void> {
    const { files, views, visible, log } = this.#options;
    try {
      const workspace = await files.reopen(key);
      if (workspace === null) this.#lost.add(attemptName(key));
      if (workspace === null) return log.error('the workspace of a job is gone', { ...key });
      this.#inUse.set(attemptName(key), { workspace, place: null });
      if (workspace.note === null) return;
      const { asked, old } = JSON.parse(workspace.note) as SessionNote;
      this.#inUse.set(attemptName(key), { workspace, place: null, old });
      if (asked === null) return;
      const place = await placeOf(asked, { tree: workspace.tree, cwd: workspace.tree }, views, visible);
      this.#inUse.set(attemptName(key), { workspace, place, old });
    } catch (error) {
      log.error('the workspace of a job cannot be taken up again', { ...key, error: messageOf(error) });
    }
  }

  /** Only an old origin gets a change pack. The others fetch a job's changes by a round of their own. */
  async collect(key: AttemptKey, outcome: Outcome): Promise<ChangePack | null> {
    if (this.#lost.has(attemptName(key))) return { ...NO_CHANGE_PACK, problem: 'its workspace there is gone' };
    const used = this.#inUse.get(attemptName(key));
    if (used?.old === undefined) return null;
    try {
      return await this.#options.files.collectOld(used.workspace.id, used.old, !endedByItself(outcome));
    } catch (error) {
      this.#options.log.error('what a job changed could not be collected', { ...key, error: messageOf(error) });
      const problem = `what it changed could not be collected: ${messageOf(error)}`;
      return { ...NO_CHANGE_PACK, problem: problem.slice(0, CHANGE_PROBLEM_CHARS_MAX) };
    }
  }

  /** Begins to take files, or tells the origin why not, such as that it holds no lease for them. */
  #open(from: NodeId, open: Wish, link: WorkspaceLink | null): void {
    if (link === null) return;
    const { job, attempt, lease } = open;
    const key = { job, attempt, lease };
    const name = attemptName(key);
    const refuse = (code: 'refused' | 'busy' | 'expired', message: string, isOver = true): void => {
      if (isOver) post({ kind: 'unlease', ...key, wasted: code === 'refused' });
      link.send({ t: 'ws.failed', job, attempt, code, message });
    };
    const { holdsLease, post } = this.#options;
    // The origin may have read its project for longer than a lease lasts, as from a disk that stalls: it asks for another.
    if (!holdsLease(from, key)) return refuse('expired', 'the slot was not used in time and went back', false);
    const earlier = this.#sessions.get(name);
    // If the lease is the same, `ws.tree` came twice: the earlier session goes on, and its lease stays.
    const isSame = earlier?.wish.lease === lease;
    if (earlier !== undefined) return refuse('busy', 'an earlier session of that attempt is not over yet', !isSame);
    if (this.#sessions.size >= SESSIONS_MAX) return refuse('busy', `${SESSIONS_MAX} sessions are open`);
    const outside = open.prepare.map(wrongStepPath).find((wrong) => wrong !== null);
    if (outside !== undefined) return refuse('refused', `a preparation names what it must not: ${outside}`);
    if (open.t === 'ws.open' && !link.mux.canOpen([open.up]))
      return refuse('refused', 'the stream of the request is in use');
    const filler = open.t === 'ws.open' ? this.#options.filler(from, open, link) : null;
    const session = new WorkspaceSession(from, open, link, filler, {
      ...this.#options,
      renew: () => post({ kind: 'renew', ...key, ttlMs: RENEW_MS }),
      ready: (cwd) => post({ kind: 'ready', ...key, cwd, ttlMs: READY_MS }),
      unlease: (wasted) => post({ kind: 'unlease', ...key, wasted }),
    });
    this.#sessions.set(name, session);
    post({ kind: 'renew', ...key, ttlMs: RENEW_MS });
    void this.#serveUntilReady(name, session);
  }

  /** A session that is still being served is removed by `#serveUntilReady`, once its workspace is free. */
  #end(session: WorkspaceSession, why: string): void {
    if (session.ready !== null) this.#sessions.delete(attemptName(session.wish));
    session.close(why);
  }

  async #serveUntilReady(name: string, session: WorkspaceSession): Promise<void> {
    await session.serve();
    if (session.ready === null && this.#sessions.get(name) === session) this.#sessions.delete(name);
  }

  async #closeOrLog(workspace: OpenedWorkspace): Promise<void> {
    try {
      await this.#options.files.close(workspace.id);
    } catch (error) {
      this.#options.log.error('a workspace could not be released', { id: workspace.id, error: messageOf(error) });
    }
  }
}
