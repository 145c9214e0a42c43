// An executor of protocol 1 or 2 has no rounds, so a round fills a mirror, a stand-in tree here.
// The node gets its manifest (file list) unless it has that (`ws.base`), and then packs of the
// contents that it lacks (`ws.want`).
import { attemptKey, attemptName, type JobId, MeshError, type NodeId } from '../../util/index.ts';
import { SYNC_PROGRESS_MS } from '../../protocol/timings.ts';
import type {
  RoundOutcome,
  RoundProgress,
  RoundRequest,
} from '../../sync/thread/origin-interface.ts';
import { type OutgoingStream, STREAM_WINDOW_BYTES } from '../../protocol/streams/stream-mux.ts';
import { encodeFrameHeader, type FrameKind } from '../packs/workspace-frame.ts';
import type { TreeMessage, TreeMessageOf, WsOpen } from '../../protocol/sync/tree-session.ts';
import { consentedPaths } from '../../sync/origin/named-paths.ts';
import type { OldStart, OldStarter } from '../../sync/origin/start/start-types.ts';
import { downgradedText, isOldExecutor } from '../../sync/origin/old-executors.ts';
import { withMirrorLock, type Mirrors, requestOf, strandedJob } from './mirrors.ts';
import type { Offer } from '../thread-interface.ts';

/**
 * How long a transfer may stall. It is bounded because the project's other jobs on that node wait
 * for it.
 */
const STALL_MS_MAX = 10 * 60_000;

interface OldStartsOptions extends Mirrors {
  /** Ends a start as if its executor had refused it. */
  readonly refuse: (node: NodeId, message: TreeMessageOf<'ws.failed'>) => void;
}

export class OldStarts implements OldStarter {
  readonly isOld = isOldExecutor;
  readonly #mirrors: OldStartsOptions;
  readonly #sessions = new Map<string, Session>();

  constructor(mirrors: OldStartsOptions) {
    this.#mirrors = mirrors;
  }

  async send(start: OldStart): Promise<void> {
    const { node } = start.terms;
    const message = this.#mirrors.decoderRefusal(node);
    if (message !== null) {
      const key = attemptKey(start.wish);
      return this.#mirrors.refuse(node, { t: 'ws.failed', ...key, code: 'refused', message });
    }

    const session = this.#beginSession(start);

    // The scheduler abandons a start that reports no progress, and the executor sends none before
    // `ws.open`.
    const keepAlive = setInterval(() => start.onProgress(null), SYNC_PROGRESS_MS).unref();
    const stopKeepAlive = (): void => clearInterval(keepAlive);

    const sending = (): Promise<void> => this.#fillAndTransfer(session, start, stopKeepAlive);
    await withMirrorLock(this.#mirrors, start.terms, sending).finally(stopKeepAlive);
  }

  receive(from: NodeId, message: TreeMessage): void {
    const session = 'job' in message ? this.#sessions.get(attemptName(message)) : undefined;
    if (session?.node === from) session.receive(message);
  }

  /**
   * Resolves once all files that are on their way to the node now have been placed there, or were
   * given up.
   */
  async allPlaced(node: NodeId): Promise<void> {
    const sessions = [...this.#sessions.values()].filter(
      (session) => session.node === node && session.isOpen,
    );
    await Promise.all(sessions.map(({ placed }) => placed));
  }

  /** The session gets the executor's messages about the attempt until its files are placed. */
  #beginSession(start: OldStart): Session {
    const session = new Session(start);
    const name = attemptName(start.wish);
    this.#sessions.set(name, session);

    void session.placed.then(
      () => this.#sessions.get(name) === session && this.#sessions.delete(name),
    );
    return session;
  }

  async #fillAndTransfer(session: Session, start: OldStart, onFilled: () => void): Promise<void> {
    const { wish, terms, link, signal } = start;
    const { files, shipped } = this.#mirrors;
    if (signal.aborted) return;

    const request = requestOf(this.#mirrors, terms, { jobs: [], starting: [wish.job] });
    const onProgress = async (progress: RoundProgress): Promise<void> => start.onProgress(progress);
    const { outcome, offer } = await files.fillMirror(request, link.protocol, onProgress);
    onFilled();
    if (signal.aborted) return;

    if (offer !== null) this.#remember(start, outcome, offer);
    signal.addEventListener('abort', () => shipped.forget(wish));

    const stranded = strandedJob(this.#mirrors, terms);
    const warnings = stranded === null ? [] : [strandedNotice(stranded, terms.nodeName)];
    start.onRoundEnded({ ...outcome, startNotices: [...warnings, ...outcome.startNotices] });
    if (offer === null) return;

    // The node would overwrite the tree that holds the stranded job's changes. A reversed key
    // gives it a new tree.
    const project = stranded === null ? wish.project : wish.project.split('').toReversed().join('');
    await this.#transfer(session, { ...start, wish: { ...wish, project } }, request, offer);
  }

  #remember(
    { wish, terms, spec, scanned, withheld }: OldStart,
    outcome: RoundOutcome,
    { manifest }: Offer,
  ): void {
    const { project, folder, outputs, settings } = scanned;
    const outputsBeyondSettings = outputs.slice(settings.outputs.length);
    const record = {
      ...attemptKey(wish),
      returns: wish.returns,
      project,
      manifest,
      withheld,
      outputs,
      terms,
      held: null,
      node: terms.node,
      node_name: terms.nodeName,
      shared: terms.budget !== null,
      scanned_ms: outcome.atMs,
      at_ms: Date.now(),
      bound_here: outcome.boundHere,
      ...consentedPaths(scanned.typed, project.root, folder),
      asked: outputsBeyondSettings,
    };
    this.#mirrors.shipped.save(record, { durably: spec.durable });
  }

  async #transfer(
    session: Session,
    start: OldStart,
    request: RoundRequest,
    offer: Offer,
  ): Promise<void> {
    const { encoded, ...described } = offer;
    const { manifest } = described;
    start.link.send(openMessageOf(start, request, described, session.open()));

    const { base } = await session.until(() => session.base);
    if (base !== manifest) await session.write('manifest', encoded);

    const wanted = await session.until(() => session.want);
    start.onWanted({ files: wanted.objects, bytes: wanted.bytes });
    if (wanted.objects > 0) {
      const wantedBits = new Uint8Array(Buffer.from(wanted.want, 'base64'));
      await this.#mirrors.files.sendMirror(request, manifest, wantedBits, (pack) =>
        session.write('pack', pack),
      );
      await session.write('end', new Uint8Array(0));
    }

    session.end();
  }
}

const strandedNotice = (job: JobId, nodeName: string): string =>
  `what job ${job} changed is missing, since ${downgradedText(nodeName)}`;

/** @param stream the id of the stream that will carry the files */
function openMessageOf(
  { wish, scanned }: OldStart,
  { budget }: RoundRequest,
  { apart, ...described }: Omit<Offer, 'encoded'>,
  stream: number,
): WsOpen {
  const open: WsOpen = {
    t: 'ws.open',
    ...wish,
    ...described,
    up: stream,
    is_git: scanned.project.kind === 'git',
    outputs: [...scanned.outputs],
    clean: scanned.sync.clean,
  };
  if (budget === null) return open;

  const ignored = { bytes_max: budget.bytesMax, files_max: budget.filesMax, apart: [...apart] };
  return { ...open, ignored };
}

/** The origin's state of one job's transfer, from `ws.open` to `ws.ready`. */
class Session {
  readonly node: NodeId;
  /** Resolves when the files are in place there, or were given up. */
  readonly placed: Promise<void>;
  base: TreeMessageOf<'ws.base'> | null = null;
  want: TreeMessageOf<'ws.want'> | null = null;
  readonly #start: OldStart;
  #stream: OutgoingStream | null = null;
  #onPlaced: () => void = () => undefined;
  #wake: () => void = () => undefined;

  constructor(start: OldStart) {
    this.#start = start;
    this.node = start.terms.node;
    this.placed = new Promise((resolve) => (this.#onPlaced = resolve));
    start.signal.addEventListener('abort', () => this.#close());
  }

  get isOpen(): boolean {
    return this.#stream !== null;
  }

  /** @returns the id of the stream, for which the executor grants the first credit */
  open(): number {
    const { mux } = this.#start.link;
    const id = mux.nextId();
    this.#stream = mux.openOutgoing(id, 0, {
      onSent: () => this.#wake(),
      onAbort: () => this.#wake(),
    });
    return id;
  }

  receive(message: TreeMessage): void {
    if (message.t === 'ws.base') this.base ??= message;
    if (message.t === 'ws.want') this.want ??= message;

    // The executor installs dependencies only once the files are in place.
    const isPreparing = message.t === 'ws.progress' && message.phase === 'preparing';
    if (message.t === 'ws.ready' || isPreparing) this.#close();
    if (message.t !== 'ws.progress') this.#wake();
  }

  /** Resolves when there is room for another frame. */
  async write(kind: FrameKind, payload: Uint8Array): Promise<void> {
    const stream = await this.until(() => this.#stream);
    if (stream.closed) return;
    stream.write(encodeFrameHeader(kind, payload.length));
    if (payload.length > 0) stream.write(payload);
    await this.until(() =>
      stream.closed || stream.queuedBytes < STREAM_WINDOW_BYTES ? true : null,
    );
  }

  end(): void {
    if (this.#stream?.closed === false) this.#stream.end();
  }

  /**
   * Waits until `value` returns non-null.
   * @throws MeshError if the start is aborted, or the transfer stalls
   */
  async until<T>(value: () => T | null): Promise<T> {
    let isStalled = false;
    while (!this.#start.signal.aborted && !isStalled) {
      const found = value();
      if (found !== null) return found;
      isStalled = (await this.#wakeOrStall()) === 'stalled';
    }
    throw new MeshError('io', 'the transfer of its files stands still');
  }

  #wakeOrStall(): Promise<'woken' | 'stalled'> {
    return new Promise((resolve) => {
      const timer = setTimeout(() => resolve('stalled'), STALL_MS_MAX).unref();
      this.#wake = () => {
        clearTimeout(timer);
        resolve('woken');
      };
    });
  }

  #close(): void {
    this.#stream?.abort();
    this.#onPlaced();
    this.#wake();
  }
}
