import { basename } from 'node:path';
import {
  bounded,
  attemptKey,
  err,
  HOUR_MS,
  messageOf,
  type NodeId,
  ok,
  type Result,
  RecentMap,
} from '../../util/index.ts';
import { realPathOrNull, reportIfBlocked } from '../../platform/files/user-files.ts';
import type { LeaseInput, LeaseKey } from '../rules/sync-events.ts';
import { SYNC_PROGRESS_MS } from '../../protocol/timings.ts';
import type { OpenedTree, TreeRefusal } from '../thread/executor-interface.ts';
import type { ExecutorFiles } from '../thread/executor-operations.ts';
import { REASON_CHARS_MAX } from '../../protocol/jobs/jobs.ts';
import type { TreeMessageOf } from '../../protocol/sync/tree-session.ts';
import { nowMs } from '../../platform/machine-loop.ts';
import {
  cwdExpected,
  ensureFolder,
  type Machine,
  placeOf,
  type PlaceRequest,
  type ProjectPlace,
  realPathOf,
  viewBlockerOf,
} from './project-path.ts';
import { ensureWrappers, programsToWrap, whyNotByPath } from './compose/compose-wrappers.ts';
import { type DependencyInstaller, stepPathProblem } from './dependency-installer.ts';
import { isWorthCompressing, type ServedChannel, type TreeLink } from '../thread/tree-channel.ts';
import type { ThisNode } from '../../mesh/index.ts';

const PROGRESS_MS_MIN = 200;
const NOTICES_MAX = 16;
const LINE_CHARS_MAX = 200;
/** A refusal may quote the output of an install. */
const REFUSAL_CHARS_MAX = 8 * REASON_CHARS_MAX;
/** An origin loses its slot if it has not filled the tree within this time. */
const FILL_MS_MAX = 6 * HOUR_MS;
/** How long a lease lasts after each sign of life of its session. */
const RENEW_MS = 4 * SYNC_PROGRESS_MS;
/** How long an origin may take from `ws.ready` to `job.start`. */
const READY_MS = 10_000;
const SYSTEM_PYTHON = /^(?:\/usr(?:\/local)?)?\/bin\/python[\d.]*$/;
/** The value for `isUnused` of `releaseTree`. */
const UNUSED = true;
const DIALOG_TEXT = `macOS seems to ask there in a dialog whether "node" may use the project's folder. Allow it on that screen`;
const TREES_MAX = 1024;
/** The trees whose user has been told that an engine gets no view, which each `podman ps` would repeat. */
const TOLD_OF_ENGINE = new RecentMap<string, true>(TREES_MAX);

type Progress = Omit<TreeMessageOf<'ws.progress'>, 't' | 'job' | 'attempt'>;
export type SessionRequest = TreeMessageOf<'ws.tree'>;

export interface SessionOptions extends ThisNode, Machine {
  readonly files: ExecutorFiles;
  readonly preparer: DependencyInstaller;
  readonly exec: Pick<ThisNode['config']['exec'], 'mode'>;
  readonly post: (input: LeaseInput) => void;
}

/** What the next daemon needs to adopt a running job's tree. */
export interface SessionNote {
  /** A stored note may have null here. */
  readonly asked: PlaceRequest | null;
}

export interface LeasedTree {
  readonly openedTree: OpenedTree;
  place: ProjectPlace | null;
  /** The folders that come first in the command's PATH. */
  wrappers?: readonly string[];
  /** With a launcher: the file by which the command's host checks that it sees the newest files. */
  changeList?: string;
  /** Names the packages that have changed since the dependencies were installed for the attempt. */
  changesSince?: (() => Promise<string | null>) | undefined;
  /** Sends the origin a scan of the tree ahead of its round, once the command has ended. */
  sendScanAhead?: (() => void) | undefined;
}

/** A tree that has the project's files, and what was settled about its path before it got them. */
interface FilledTree {
  readonly leased: LeasedTree;
  /** Where the project was shown during the round. */
  readonly earlyPlace: ProjectPlace;
  /** Where it is to be shown to the command. */
  readonly asked: PlaceRequest;
  /** A program of the command that does not work in a view. */
  readonly viewBlocker: string | null;
}

/**
 * Frees a tree, whose files stay. Never throws.
 * @param isUnused the attempt's command has never started
 */
export async function releaseTree(
  leased: LeasedTree,
  isUnused: boolean,
  { files, log }: SessionOptions,
): Promise<void> {
  const { id } = leased.openedTree;
  leased.place?.release();
  const closed = files.close(id, isUnused, leased.place?.surroundings);
  if (!isUnused) leased.sendScanAhead?.();
  await closed.catch((error: unknown) =>
    log.error('a workspace could not be released', { id, error: messageOf(error) }),
  );
}

/**
 * Gets a tree ready for one attempt, from `ws.tree` to `ws.ready`. The origin fills it meanwhile,
 * by a round.
 */
export class TreeSession {
  readonly from: NodeId;
  readonly key: LeaseKey;
  /**
   * Handlers, by type, of messages that the origin sent ahead of `ws.ready`. Null if no message is
   * being deferred.
   */
  deferred: Map<string, () => void> | null = null;
  /** This is set before `ws.taken` is sent, and no origin hands a tree over before it has that. */
  #endWaitForRound: () => void = () => undefined;
  /** The message by which the origin has said that its round is over. */
  #handOver: TreeMessageOf<'ws.filled'> | null = null;
  /** The request, with the install steps of the hand-over. */
  #wish: SessionRequest & Pick<TreeMessageOf<'ws.filled'>, 'prepare'>;
  readonly #options: SessionOptions;
  readonly #link: TreeLink;
  readonly #closed = new AbortController();
  readonly #startedMs = nowMs();
  #leased: LeasedTree | null = null;
  #isReady = false;
  #progress: Progress = { phase: 'receiving', line: '' };
  #reportedAtMs = 0;

  constructor(from: NodeId, wish: SessionRequest, link: TreeLink, options: SessionOptions) {
    this.from = from;
    this.key = { ...attemptKey(wish), lease: wish.lease };
    this.#wish = { ...wish, prepare: [] };
    this.#link = link;
    this.#options = options;
  }

  /** The tree once it is ready. It is null before that, and after the session has been closed. */
  get ready(): LeasedTree | null {
    return this.#isReady && !this.#isClosed ? this.#leased : null;
  }

  get #isClosed(): boolean {
    return this.#closed.signal.aborted;
  }

  /** Resolves when the tree is ready, or when the session is over and its tree is free. */
  async serve(): Promise<void> {
    const { log, post } = this.#options;
    post({ kind: 'renew', ...this.key, ttlMs: RENEW_MS });
    const keepAlive = setInterval(() => this.#reportProgress(), SYNC_PROGRESS_MS);
    const refusal = await this.#getReady().catch((error: unknown): TreeRefusal => {
      if (!this.#isClosed) log.error('a workspace session failed', { error: messageOf(error) });
      return { code: 'io', message: messageOf(error) };
    });
    clearInterval(keepAlive);
    if (this.#isReady) return;

    const hasFailed = refusal !== null && !this.#isClosed;
    this.close('the session failed');
    if (this.#leased !== null) await releaseTree(this.#leased, UNUSED, this.#options);
    if (hasFailed) this.#announceFailure(refusal);
  }

  #announceFailure(refusal: TreeRefusal): void {
    this.#options.post({ kind: 'unlease', ...this.key });
    const message = bounded(refusal.message, REFUSAL_CHARS_MAX);
    this.#link.send({ t: 'ws.failed', ...attemptKey(this.key), ...refusal, message });
  }

  /** Takes the tree over after the origin's round, once that round's last call has been read. */
  async acceptHandOver(
    handOver: TreeMessageOf<'ws.filled'>,
    channel: ServedChannel | undefined,
  ): Promise<void> {
    const waitsForRound = this.#handOver === null && !this.#isReady;
    if (!waitsForRound) return;

    const { prepare, after_call: lastCall = 0, last_look: scanRequest } = handOver;
    this.#handOver = handOver;
    this.#wish = { ...this.#wish, prepare };
    const startsEarly = handOver.starts_in !== undefined;
    if (startsEarly) this.deferred = new Map();

    const leased = this.#leased;
    if (leased !== null && scanRequest !== undefined) {
      const { files } = this.#options;
      const mayCompress = isWorthCompressing(this.#link);
      leased.sendScanAhead = () =>
        channel?.answerAhead(
          scanRequest.call,
          files.scanAhead(leased.openedTree.id, scanRequest, mayCompress),
        );
    }

    await channel?.whenRead(lastCall);
    this.#endWaitForRound();
  }

  /**
   * Delivers the deferred messages. Unless the tree is ready by now, the lease has ended, and a
   * start is refused.
   */
  deliverDeferred(): void {
    const { deferred } = this;
    this.deferred = null;
    for (const deliver of deferred?.values() ?? []) deliver();
  }

  /** Ends the session. Its tree is free as soon as the running step has stopped. */
  close(why: string): void {
    if (this.#isClosed) return;
    this.#options.log.info('workspace given up', { ...attemptKey(this.key), why });
    if (this.ready !== null) void releaseTree(this.ready, UNUSED, this.#options);
    this.#closed.abort();
    this.#endWaitForRound();
  }

  /** @returns null if the tree is ready, or if the session was closed meanwhile */
  async #getReady(): Promise<TreeRefusal | null> {
    const wish = this.#wish;
    const { project, label, root, repository, job, attempt } = wish;
    const opened = await this.#options.files.open({
      origin: this.from,
      project,
      label,
      root,
      repository,
      job,
      attempt,
      isPrivate: wish.is_private,
    });
    if (!opened.ok) return opened.error;
    this.#leased = { openedTree: opened.value, place: null };

    const toWrap = programsToWrap(this.#options);
    const filledTree = await this.#showAndFill(wish, this.#leased);
    if (!filledTree.ok) return filledTree.error;
    this.#leased.wrappers = ensureWrappers(this.#options, this.from, await toWrap);
    if (this.#isClosed) return null;
    return this.#prepareForCommand(filledTree.value);
  }

  /** The error is null if the session was closed meanwhile. */
  async #showAndFill(
    wish: SessionRequest,
    leased: LeasedTree,
  ): Promise<Result<FilledTree, TreeRefusal | null>> {
    const { files, user } = this.#options;
    const { openedTree } = leased;
    const { root, folder, typed, parts, home, build_tree: pathBoundFile } = wish;

    // Which files the origin sends depends on whether the project appears at its own path. Until
    // the round has ended, the view shows only the project's top folders, since a round never
    // replaces those.
    for (const joinedFolder of parts ?? []) ensureFolder(openedTree.tree, joinedFolder, user);
    const earlyPlace = await this.#placeOf({ root, folder: '', parts, home }, openedTree.tree);
    leased.place = earlyPlace;
    if (pathBoundFile !== undefined && earlyPlace.root !== root) {
      const why = earlyPlace.isLinkPending === true ? ` yet: ${DIALOG_TEXT}` : '';
      const message = `${pathBoundFile} works at ${root} only, and this node cannot show the project there${why}`;
      return err({ code: 'refused', message });
    }

    const programs = await programsOf(wish.programs, this.#options);
    const keepsBuilds = wish.compiles && pathBoundFile === undefined;
    const viewBlocker = await viewBlockerOf(wish);
    const bypass = whyNotByPath(this.#options, this.from, viewBlocker, wish.label);
    if (bypass !== null) return err({ code: 'refused', message: bypass });
    const shunsView = viewBlocker !== null;
    const asked = { root, folder, typed, parts, home, keepsBuilds, shunsView };
    // An origin that knows the `cwd` starts without waiting for `ws.ready`, and so for its notices.
    const mayGetNotice = shunsView || earlyPlace.isLinkPending === true;
    const cwd = mayGetNotice ? undefined : cwdExpected(asked, openedTree.tree, earlyPlace);
    if (this.#isClosed) return err(null);

    const transfer = await this.#fill(openedTree, {
      is_own_path: earlyPlace.isOwnPath,
      real_path: earlyPlace.isOwnPath ? undefined : realPathOf(openedTree.tree),
      programs,
      cwd,
    });
    if (!transfer.ok) return transfer;
    // A scan that came before the lease may have seen an earlier tree, which was removed in
    // between.
    if (await files.isUnscanned(openedTree.id)) {
      const message = 'its copy of the project was removed while files were compared';
      return err({ code: 'busy', message });
    }
    return ok({ leased, earlyPlace, asked, viewBlocker });
  }

  async #prepareForCommand({
    leased,
    earlyPlace,
    asked,
    viewBlocker,
  }: FilledTree): Promise<TreeRefusal | null> {
    const { files, preparer, user, launcher } = this.#options;
    const { openedTree } = leased;
    const wish = this.#wish;
    const cwdInTree = ensureFolder(openedTree.tree, wish.folder, user);
    if (!cwdInTree.ok) return { code: 'refused', message: cwdInTree.error };

    const note: SessionNote = { asked };
    await files.begin(openedTree.id, JSON.stringify(note), wish.returns);

    const place = await this.#placeOf(asked, openedTree.tree);
    leased.place = place;
    earlyPlace.release();
    if (this.#isClosed) return null;
    const announcedCwd = this.#handOver?.starts_in ?? place.cwd;
    if (announcedCwd !== place.cwd)
      return { code: 'busy', message: 'it shows the project at another path than it has said' };

    const prepared = await preparer.prepare({
      by: this.from,
      wish,
      openedTree,
      place,
      signal: this.#closed.signal,
      onProgress: (line) => this.#notePreparing(line.slice(-LINE_CHARS_MAX)),
    });
    if (!prepared.ok) return prepared.error;
    if (launcher.elsewhere !== null)
      leased.changeList = await files.listChanges(openedTree.id, 'this host');
    if (this.#isClosed) return null;

    const { changesSince, notices, noticesOnPackages = [], ms, hasRun = false } = prepared.value;
    const isEngine = viewBlocker === 'podman' || viewBlocker === 'Testcontainers';
    const isOldNews = isEngine && TOLD_OF_ENGINE.has(openedTree.id);
    if (isEngine) TOLD_OF_ENGINE.set(openedTree.id, true);
    const hasLostOwnPath = viewBlocker !== null && earlyPlace.isOwnPath && !isOldNews;
    leased.changesSince = changesSince;
    this.#announceReady(cwdInTree.value, {
      cwd: place.cwd,
      notices: [
        ...(hasLostOwnPath ? [movedNotice(viewBlocker, wish.root, place)] : []),
        ...(place.isLinkPending === true ? [dialogNotice(this.#options.name)] : []),
        ...notices,
      ],
      package_notices: boundedNotices(noticesOnPackages),
      prepare_ms: ms,
      has_run: hasRun,
      ...(place.isLinkPending === true && { is_link_pending: true }),
    });
    return null;
  }

  #announceReady(
    cwdInTree: string,
    ready: Omit<TreeMessageOf<'ws.ready'>, 't' | 'job' | 'attempt'>,
  ): void {
    const { log, post } = this.#options;
    const { job, attempt } = this.key;
    this.#isReady = true;
    log.info('workspace ready', { job, ready_ms: Math.round(nowMs() - this.#startedMs) });
    post({ kind: 'ready', ...this.key, cwd: cwdInTree, ttlMs: READY_MS });

    const notices = boundedNotices(ready.notices);
    this.#link.send({ t: 'ws.ready', job, attempt, ...ready, notices });
  }

  /** Shows the project at its own path, and tells the origin if access to that path hangs here. */
  async #placeOf(asked: PlaceRequest, tree: string): Promise<ProjectPlace> {
    const progressBefore = this.#progress;
    const place = await reportIfBlocked(
      () => placeOf(asked, tree, this.#options),
      asked.root,
      (line) => this.#notePreparing(line.slice(0, LINE_CHARS_MAX)),
    );
    this.#progress = progressBefore;
    return place;
  }

  /** Waits until the origin has put the project's files into the tree. */
  #fill(
    { name }: OpenedTree,
    facts: Pick<TreeMessageOf<'ws.taken'>, 'is_own_path' | 'real_path' | 'programs' | 'cwd'>,
  ): Promise<Result<null, TreeRefusal>> {
    return new Promise((resolve) => {
      this.#endWaitForRound = () => {
        const message = stepPathProblem(this.#wish);
        resolve(message === null ? ok(null) : err({ code: 'refused', message }));
      };
      this.#link.send({ t: 'ws.taken', ...attemptKey(this.key), tree: name, ...facts });
    });
  }

  #notePreparing(line: string): void {
    const isNewPhase = this.#progress.phase !== 'preparing';
    this.#progress = { phase: 'preparing', line };
    if (isNewPhase || nowMs() - this.#reportedAtMs >= PROGRESS_MS_MIN) this.#reportProgress();
  }

  #reportProgress(): void {
    if (this.#isClosed || this.#isReady) return;
    // Without a report the lease is not renewed, and so it ends.
    const isOverdue =
      this.#progress.phase === 'receiving' && nowMs() - this.#startedMs > FILL_MS_MAX;
    if (isOverdue) return;

    this.#reportedAtMs = nowMs();
    this.#options.post({ kind: 'renew', ...this.key, ttlMs: RENEW_MS });
    this.#link.send({ t: 'ws.progress', ...attemptKey(this.key), ...this.#progress });
  }
}

/**
 * The name of the real file behind each of these paths, for `ws.taken`. An origin without shell
 * access to this account must not learn which paths exist.
 */
export async function programsOf(
  asked: readonly string[],
  { exec, user }: Pick<SessionOptions, 'exec'> & { readonly user: object | null },
): Promise<Record<string, string>> {
  const hasShellAccess = exec.mode === 'shell' && user === null;
  const paths = hasShellAccess ? asked : asked.filter((path) => SYSTEM_PYTHON.test(path));

  const real = await Promise.all(paths.map((path) => realPathOrNull(path)));
  return Object.fromEntries(
    paths.flatMap((path, at) => (real[at] ? [[path, basename(real[at])]] : [])),
  );
}

const movedNotice = (program: string, root: string, place: ProjectPlace): string =>
  `${program} does not work in the view that shows a project at its own path, so the command sees the project at ${place.root} instead of ${root}`;

const dialogNotice = (node: string): string =>
  `${node} runs the command at another path: ${DIALOG_TEXT}`;

const boundedNotices = (notices: readonly string[]): string[] =>
  notices.slice(0, NOTICES_MAX).map((notice) => bounded(notice, REASON_CHARS_MAX));
