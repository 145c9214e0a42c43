import { join } from 'node:path';
import { err, type Logger, messageOf, type NodeId, ok, type Result } from '../../util/index.ts';
import {
  MANIFEST_BYTES_MAX,
  type TreeMessageOf,
  type WsOpen,
} from '../../protocol/sync/tree-session.ts';
import type { Filler, Progress } from '../../sync/executor/tree-session.ts';
import type { TreeLink } from '../../sync/thread/tree-channel.ts';
import { ChangePacks } from './change-packs.ts';
import { CHANGE_PACKS_FOLDER, type ReportStep } from '../thread-interface.ts';
import type { OldOriginFiles } from './thread/old-trees.ts';
import type { TreeRefusal } from '../../sync/thread/executor-interface.ts';
import {
  type IncomingStream,
  STREAM_CREDIT_BYTES_MAX,
  type StreamMux,
} from '../../protocol/streams/stream-mux.ts';
import { fileFrameReader, FRAME_HEAD_BYTES } from '../packs/workspace-frame.ts';

/**
 * An origin abandons a session without progress. So a waiting session reports a rising count at
 * this interval.
 */
const KEEPALIVE_MS = 5000;

interface OldOriginsOptions {
  /** MESHWORK_HOME/workspaces. */
  readonly folder: string;
  readonly files: OldOriginFiles;
  readonly link: (node: NodeId) => TreeLink | null;
  readonly log: Logger;
}

/**
 * The executor's end of the messages by which origins of version 1 and 2 send files and fetch
 * changes.
 */
export class OldOrigins {
  readonly packs: ChangePacks;
  readonly #options: OldOriginsOptions;
  readonly #manifests: ArrivingManifests = new Map();

  constructor(options: OldOriginsOptions) {
    this.#options = options;
    this.packs = new ChangePacks(join(options.folder, CHANGE_PACKS_FOLDER), options.log);
  }

  receive(from: NodeId, message: TreeMessageOf<'ws.fetch' | 'ws.drop'>): void {
    const { files, log } = this.#options;
    const link = this.#options.link(from);
    if (message.t === 'ws.fetch')
      return link === null ? undefined : this.packs.serve(from, message, link);
    this.packs.drop(from, message);
    const warn = (error: unknown): void =>
      log.warn('that changes arrived could not be noted', { error: messageOf(error) });
    files.settleOld(from).catch(warn);
  }

  /**
   * Opens the stream of a session (one job's file transfer), and returns the object that fills a
   * tree from it.
   */
  filler(from: NodeId, open: WsOpen, link: TreeLink): Filler {
    const inbox = new FrameInbox(link.mux, open.up, from, this.#manifests);
    const fill: Filler['fill'] = async (id, onProgress) => {
      let signs = 0;
      const wait = (): void =>
        onProgress({ phase: 'receiving', files: 0, bytes: 0, line: String(++signs) });
      const waiting = setInterval(wait, KEEPALIVE_MS);
      const talk = reporterOf(open, link, inbox, onProgress);
      try {
        const filled = await this.#options.files.fillOld(id, open, (step) => {
          if (step.t === 'want') clearInterval(waiting);
          return talk(step);
        });
        if (filled.ok) inbox.finish();
        return filled;
      } finally {
        clearInterval(waiting);
        inbox.free();
      }
    };
    return { fill, close: (why) => inbox.close(why) };
  }
}

function reporterOf(
  open: WsOpen,
  link: TreeLink,
  inbox: FrameInbox,
  onProgress: (progress: Progress) => void,
): ReportStep {
  const { job, attempt } = open;
  return async (step) => {
    if (step.t === 'begin') {
      if (inbox.failure !== null) return err(inbox.failure);
      // Without a base the origin sends its whole manifest, never a difference.
      link.send({ t: 'ws.base', job, attempt, base: null });
      inbox.begin();
      return inbox.next();
    }
    if (step.t === 'placed') {
      onProgress({ phase: 'placing', files: step.files, bytes: 0, line: '' });
      return ok(null);
    }
    const { objects, bytes } = step;
    if (step.t === 'received') {
      onProgress({ phase: 'receiving', files: objects, bytes, line: '' });
      return inbox.next();
    }
    inbox.free();
    link.send({
      t: 'ws.want',
      job,
      attempt,
      want: Buffer.from(step.want).toString('base64'),
      objects,
      bytes,
    });
    return objects === 0 ? ok(null) : inbox.next();
  };
}

/**
 * An origin loses its slot if it sends fewer than SLOW_BYTES_MIN bytes within SLOW_MS_MAX while
 * this node waits. Otherwise one byte now and then would hold the slot for ever. The slowest link
 * carries a hundred times as much.
 */
const SLOW_MS_MAX = 60_000;
const SLOW_BYTES_MIN = 16 * 1024;
/**
 * How many frames may wait while the workspace thread is busy. Only very small frames reach this
 * within one window.
 */
const FRAMES_WAITING_MAX = 65_536;

/**
 * How many bytes of compressed manifests of one origin may be arriving at once: one of the largest
 * size.
 */
const MANIFESTS_OF_ORIGIN_BYTES_MAX = MANIFEST_BYTES_MAX + 1024 * 1024;
/**
 * The limit on arriving manifests for all origins together. It is larger, so that no origin blocks
 * the others.
 */
const MANIFESTS_BYTES_MAX = 3 * MANIFESTS_OF_ORIGIN_BYTES_MAX;

/** The manifests that all sessions are receiving. Each stays in memory until it is complete. */
type ArrivingManifests = Map<FrameInbox, { readonly origin: NodeId; readonly bytes: number }>;

/**
 * Receives the frames of a session at the executor. The origin gets credit back for each pack that
 * has been used.
 */
class FrameInbox {
  readonly #stream: IncomingStream;
  readonly #origin: NodeId;
  readonly #arriving: ArrivingManifests;
  readonly #reader = fileFrameReader((bytes) => this.#reserve(bytes));
  /** The payloads that have not been used yet. Null stands for the end. */
  readonly #frames: (Uint8Array | null)[] = [];
  #hasManifest = false;
  /**
   * The size of the pack that `next` returned last, with its head. Null until it has returned the
   * manifest.
   */
  #usedBytes: number | null = null;
  /** Why nothing more will come; null while something may. */
  failure: TreeRefusal | null = null;
  /**
   * How long this node has waited for the sender, and how many bytes came, since `#waitForMore`
   * last reset both.
   */
  #waitedMs = 0;
  #waitedBytes = 0;
  #wake: () => void = () => undefined;

  /** Opens the stream without credit; the sender starts after `begin`. */
  constructor(mux: StreamMux, id: number, origin: NodeId, arriving: ArrivingManifests) {
    this.#origin = origin;
    this.#arriving = arriving;
    this.#stream = mux.openIncoming(id, 0, {
      onData: (bytes) => this.#receive(bytes),
      // A sender that is done says END in a frame first. If the stream ends without it, nothing
      // more will come.
      onEnd: () => this.#setFailure({ code: 'refused', message: 'the stream of files ended' }),
      onAbort: () =>
        this.#setFailure({ code: 'refused', message: 'the stream of files was cut off' }),
    });
  }

  begin(): void {
    this.#stream.grant(STREAM_CREDIT_BYTES_MAX);
  }

  /**
   * Gives the manifest, each pack, then null. Refuses with `expired` (too slow) or `busy` (no room
   * for a manifest).
   */
  async next(): Promise<Result<Uint8Array | null, TreeRefusal>> {
    if (this.#usedBytes) this.#stream.consumed(this.#usedBytes);
    while (this.#frames.length === 0) {
      if (this.failure !== null) return err(this.failure);
      await this.#waitForMore();
    }
    const payload = this.#frames.shift() ?? null;
    // After the manifest, only the time spent waiting for packs counts.
    if (this.#usedBytes === null) {
      this.#usedBytes = 0;
      this.#waitedMs = 0;
    } else this.#usedBytes = FRAME_HEAD_BYTES + (payload?.length ?? 0);
    return ok(payload);
  }

  /**
   * Called when everything has come. The sender ends the stream; if it sends more instead, the
   * stream is aborted.
   */
  finish(): void {
    this.#setFailure({ code: 'refused', message: 'nothing more was asked for' });
    if (this.#frames.length > 0) this.#stream.abort();
  }

  close(why: string): void {
    this.#abort({ code: 'refused', message: why });
  }

  /** Releases the memory that `#reserve` set aside, once the manifest was processed or dropped. */
  free(): void {
    this.#arriving.delete(this);
  }

  /** Resolves when something came, or when too little came for too long. */
  async #waitForMore(): Promise<void> {
    const sinceMs = performance.now();
    const timer = setTimeout(() => this.#endIfSlow(), SLOW_MS_MAX - this.#waitedMs);
    await new Promise<void>((resolve) => (this.#wake = resolve));
    clearTimeout(timer);
    this.#waitedMs = Math.min(this.#waitedMs + performance.now() - sinceMs, SLOW_MS_MAX);
    if (this.#waitedMs >= SLOW_MS_MAX && this.#waitedBytes >= SLOW_BYTES_MIN) {
      this.#waitedMs = 0;
      this.#waitedBytes = 0;
    }
  }

  #endIfSlow(): void {
    if (this.#waitedBytes >= SLOW_BYTES_MIN) return this.#wake();
    const what = this.#waitedBytes === 0 ? 'nothing' : `no more than ${this.#waitedBytes} bytes`;
    this.#abort({
      code: 'expired',
      message: `${what} came within ${SLOW_MS_MAX / 1000} s; nothing has run`,
    });
  }

  #receive(bytes: Uint8Array): void {
    // After a failure the stream is aborted already, except after `finish`.
    if (this.failure !== null) return this.#stream.abort();
    this.#waitedBytes += bytes.byteLength;
    // A manifest may be larger than the stream's window, so its credit returns as it arrives.
    if (!this.#hasManifest) this.#stream.consumed(bytes.byteLength);
    const problem = this.#reader.push(bytes, ({ kind }, payload) => {
      this.#hasManifest = true;
      this.#frames.push(kind === 'end' ? null : payload);
      this.#wake();
    });
    if (problem !== null) this.close(problem);
    else if (this.#frames.length > FRAMES_WAITING_MAX)
      this.close(`more than ${FRAMES_WAITING_MAX} packs at once`);
  }

  /**
   * Reserves memory for an arriving manifest.
   * @returns why there is no room, or null on success
   */
  #reserve(bytes: number): string | null {
    const all = [...this.#arriving.values()];
    const own = all.filter(({ origin }) => origin === this.#origin);
    const withThis = (others: typeof all): number =>
      others.reduce((sum, other) => sum + other.bytes, bytes);
    if (withThis(own) <= MANIFESTS_OF_ORIGIN_BYTES_MAX && withThis(all) <= MANIFESTS_BYTES_MAX) {
      this.#arriving.set(this, { origin: this.#origin, bytes });
      return null;
    }
    const message = 'too many large projects are on their way there; nothing has run';
    this.#setFailure({ code: 'busy', message });
    return message;
  }

  #abort(why: TreeRefusal): void {
    this.#stream.abort();
    this.#setFailure(why);
  }

  #setFailure(why: TreeRefusal): void {
    this.failure ??= why;
    this.#wake();
  }
}
