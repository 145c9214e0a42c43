import { messageOf } from '../../base/errors.ts';
import type { NodeId } from '../../base/ids.ts';
import type { Logger } from '../../base/log.ts';
import { err, ok, type Result } from '../../base/result.ts';
import { SYNC_SIGN_MS } from '../../core/timings.ts';
import type { PathViews } from '../../adapters/process/path-views.ts';
import type { OldJob, OpenedWorkspace, WorkspaceFiles, WorkspaceRefusal } from '../../ports/workspace.ts';
import { REASON_CHARS_MAX } from '../../wire/jobs.ts';
import type { TreeWish, WorkspaceMessageOf, WsOpen } from '../../wire/workspace.ts';
import { nowMs } from '../runtime/core-loop.ts';
import { folderWithin } from './folder.ts';
import { type AskedPlace, placeOf, type ProjectPlace } from './place.ts';
import type { Prepared, WorkspacePreparer } from './preparer.ts';
import type { WorkspaceLink } from './tree-channel.ts';

const PROGRESS_MS_MIN = 200;
const NOTICES_MAX = 16;
const LINE_CHARS_MAX = 200;
/** An origin that has a slot and does not fill the tree loses it after this time. */
const FILL_MS_MAX = 6 * 3_600_000;

export type Progress = Omit<WorkspaceMessageOf<'ws.progress'>, 't' | 'job' | 'attempt'>;
export type Wish = WorkspaceMessageOf<'ws.tree' | 'ws.open'>;

/** Fills a tree for an origin that speaks version 1 or 2 of the protocol, and so runs no round. */
export interface Filler {
  fill(id: string, onProgress: (progress: Progress) => void): Promise<Result<null, WorkspaceRefusal>>;
  close(why: string): void;
}

export interface SessionOptions {
  readonly files: WorkspaceFiles;
  readonly preparer: Pick<WorkspacePreparer, 'prepare'>;
  readonly log: Logger;
  readonly user: { readonly uid: number; readonly gid: number } | null;
  readonly views: PathViews;
  /** Folders of this machine that must stay visible to commands. */
  readonly visible: readonly string[];
  /** Called when the job is likely to start within moments, so that the runner can get ready. */
  readonly expect: () => void;
  readonly renew: () => void;
  /** Called when everything is in place: the attempt may start, in the directory `cwd`. */
  readonly ready: (cwd: string) => void;
  /** The session failed, which frees the slot. `wasted`: it was the origin's fault and counts against it. */
  readonly unlease: (wasted: boolean) => void;
}

/** What the next daemon needs to take a running job's workspace over. */
export interface SessionNote {
  /** Null for a job that the first release has started. */
  readonly asked: AskedPlace | null;
  readonly old?: OldJob | undefined;
}

export interface ReadyWorkspace {
  readonly workspace: OpenedWorkspace;
  readonly place: ProjectPlace;
  readonly old: OldJob | undefined;
}

/** Gets a tree ready for one attempt, from `ws.tree` to `ws.ready`. The origin fills it meanwhile, by a round. */
export class WorkspaceSession {
  readonly from: NodeId;
  readonly wish: TreeWish;
  readonly #isPrivate: boolean;
  readonly #old: OldJob | undefined;
  readonly #filler: Filler | null;
  readonly #options: SessionOptions;
  readonly #link: WorkspaceLink;
  readonly #over = new AbortController();
  readonly #lifeSign: NodeJS.Timeout;
  readonly #startedMs = nowMs();
  #opened: OpenedWorkspace | null = null;
  #place: ProjectPlace | null = null;
  #released: Promise<void> = Promise.resolve();
  #ready: ReadyWorkspace | null = null;
  #onFilled: () => void = () => undefined;
  #progress: Progress = { phase: 'receiving', files: 0, bytes: 0, line: '' };
  #toldAtMs = 0;

  constructor(from: NodeId, wish: Wish, link: WorkspaceLink, filler: Filler | null, options: SessionOptions) {
    this.from = from;
    this.wish = wish;
    this.#isPrivate = wish.t === 'ws.tree' ? wish.is_private : wish.clean || !wish.returns;
    this.#old = wish.t === 'ws.open' ? oldJobOf(wish) : undefined;
    this.#filler = filler;
    this.#link = link;
    this.#options = options;
    this.#lifeSign = setInterval(() => this.#tell(true), SYNC_SIGN_MS);
  }

  /** The workspace once it is ready; null before, and after the session has been closed. */
  get ready(): ReadyWorkspace | null {
    return this.isOver ? null : this.#ready;
  }

  get isOver(): boolean {
    return this.#over.signal.aborted;
  }

  /** Resolves when the workspace is ready, or when the session is over and its workspace free. */
  async serve(): Promise<void> {
    try {
      const served = await this.#serve();
      if (this.isOver) await this.#release();
      else if (!served.ok) await this.#fail(served.error);
    } catch (error) {
      if (this.isOver) return await this.#release();
      this.#options.log.error('a workspace session failed', { error: messageOf(error) });
      await this.#fail({ code: 'io', message: messageOf(error) });
    } finally {
      clearInterval(this.#lifeSign);
    }
  }

  /** The origin's round has ended. */
  filled(): void {
    this.#onFilled();
  }

  /** Ends the session. Its workspace is free as soon as the running step has stopped. */
  close(why: string): void {
    if (this.isOver) return;
    const { job, attempt } = this.wish;
    this.#options.log.info('workspace given up', { job, attempt, why });
    this.#over.abort();
    this.#onFilled();
    this.#filler?.close(why);
    clearInterval(this.#lifeSign);
    if (this.#ready !== null) void this.#release();
  }

  async #serve(): Promise<Result<null, WorkspaceRefusal>> {
    const { files, user, log } = this.#options;
    const { wish } = this;
    const { project, label, root, repository, job, attempt, folder, typed, parts } = wish;
    const opened = await files.open({
      origin: this.from,
      project,
      label,
      root,
      repository,
      job,
      attempt,
      isPrivate: this.#isPrivate,
    });
    if (!opened.ok) return opened;
    const workspace = (this.#opened = opened.value);
    // Whether the project is seen at its own path decides which of its files the origin sends.
    const early = await this.#placeIn(workspace, null);
    if (wish.build_tree !== undefined && early.root !== root) {
      return err({
        code: 'refused',
        message: `${wish.build_tree} works at ${root} only, and this node cannot show the project there`,
      });
    }
    if (this.isOver) return ok(null);
    const filling = this.#fill(workspace, early);
    if (wish.prepare.length === 0) this.#options.expect();
    const filled = await filling;
    if (!filled.ok || this.isOver) return filled;
    const note: SessionNote = { asked: { root, folder, typed, parts }, old: this.#old };
    const [cwd] = await Promise.all([
      folderWithin(workspace.tree, folder, user),
      // No round takes changes out of a private tree, so it need not wait for one.
      files.begin(workspace.id, JSON.stringify(note), wish.returns && !(this.#isPrivate && this.#old !== undefined)),
    ]);
    if (!cwd.ok) return err({ code: 'refused', message: cwd.error });
    const place = await this.#placeIn(workspace, cwd.value);
    const prepared = this.isOver ? null : await this.#prepare(workspace, place);
    if (prepared === null || this.isOver) return ok(null);
    if (!prepared.ok) return prepared;
    this.#ready = { workspace, place, old: this.#old };
    log.info('workspace ready', { job, ready_ms: Math.round(nowMs() - this.#startedMs) });
    this.#options.ready(cwd.value);
    const notices = prepared.value.notices.slice(0, NOTICES_MAX).map((notice) => notice.slice(0, REASON_CHARS_MAX));
    this.#send({ t: 'ws.ready', job, attempt, cwd: place.cwd, notices, prepare_ms: prepared.value.ms });
    return ok(null);
  }

  #fill({ id, name }: OpenedWorkspace, { isOwnPath }: ProjectPlace): Promise<Result<null, WorkspaceRefusal>> {
    if (this.#filler !== null) return this.#filler.fill(id, (progress) => this.#noteProgress(progress));
    const { job, attempt } = this.wish;
    return new Promise((resolve) => {
      this.#onFilled = () => resolve(ok(null));
      this.#send({ t: 'ws.taken', job, attempt, tree: name, is_own_path: isOwnPath });
    });
  }

  /** Shows the tree at the project's path. @param cwd the job's directory in the tree; null before the tree is filled */
  async #placeIn({ tree }: OpenedWorkspace, cwd: string | null): Promise<ProjectPlace> {
    const { views, visible, user } = this.#options;
    const { root, folder, typed, parts } = this.wish;
    // Before the round only the project's own folders are shown, which it never replaces.
    if (cwd === null) for (const part of parts ?? []) await folderWithin(tree, part, user);
    const asked = cwd === null ? { root, folder: '', parts } : { root, folder, typed, parts };
    const place = await placeOf(asked, { tree, cwd: cwd ?? tree }, views, visible);
    this.#place?.release();
    this.#place = place;
    return place;
  }

  async #prepare(workspace: OpenedWorkspace, place: ProjectPlace): Promise<Result<Prepared, WorkspaceRefusal>> {
    const { prepare, builds = [] } = this.wish;
    if (prepare.length + builds.length === 0) return ok({ notices: [], ms: 0, prepared: [] });
    this.#noteProgress({ phase: 'preparing', files: 0, bytes: 0, line: '' });
    const onLine = (line: string): void => this.#noteProgress({ ...this.#progress, line: line.slice(-LINE_CHARS_MAX) });
    return this.#options.preparer.prepare(this.from, workspace, place, this.wish, onLine, this.#over.signal);
  }

  /** Ends the session, frees its workspace and slot, and tells the origin. */
  async #fail(refusal: WorkspaceRefusal): Promise<void> {
    const { job, attempt } = this.wish;
    this.#over.abort();
    this.#filler?.close('the session failed');
    await this.#release();
    this.#options.unlease(false);
    const message = refusal.message.slice(0, REASON_CHARS_MAX * 8);
    this.#send({ t: 'ws.failed', job, attempt, code: refusal.code, message });
  }

  /** Frees the workspace. Files that have arrived are kept there. */
  #release(): Promise<void> {
    const opened = this.#opened;
    this.#opened = null;
    this.#place?.release();
    this.#place = null;
    if (opened !== null) this.#released = this.#closeOrLog(opened);
    return this.#released;
  }

  async #closeOrLog({ id }: OpenedWorkspace): Promise<void> {
    try {
      await this.#options.files.close(id, this.#old !== undefined || this.#isPrivate);
    } catch (error) {
      this.#options.log.error('a workspace could not be released', { id, error: messageOf(error) });
    }
  }

  /** Also tells the origin of it, at a limited rate. */
  #noteProgress(progress: Progress): void {
    const isNewPhase = progress.phase !== this.#progress.phase;
    this.#progress = progress;
    this.#tell(isNewPhase);
  }

  /** Tells the origin of the progress and renews the lease, at a limited rate unless `force` is true. */
  #tell(force: boolean): void {
    if (this.isOver || this.#ready !== null) return;
    if (!force && nowMs() - this.#toldAtMs < PROGRESS_MS_MIN) return;
    if (this.#progress.phase === 'receiving' && nowMs() - this.#startedMs > FILL_MS_MAX) return;
    this.#toldAtMs = nowMs();
    this.#options.renew();
    const { job, attempt } = this.wish;
    this.#send({ t: 'ws.progress', job, attempt, ...this.#progress });
  }

  #send(message: Parameters<WorkspaceLink['send']>[0]): void {
    if (!this.#link.send(message)) this.#options.log.debug('not sent: no link', { message: message.t });
  }
}

function oldJobOf({ returns, outputs, prepare, ignored, rules, is_git: isGit }: WsOpen): OldJob {
  const bring = ignored === undefined ? null : { bytesMax: ignored.bytes_max, filesMax: ignored.files_max };
  return { returns, outputs, prepared: prepare.flatMap(({ makes }) => makes), bring, rules, isGit };
}
