// Receives the stream on which an old origin sends its manifest and packs, within limits on memory
// and time.
import { err, type NodeId, ok, type Result } from '../../util/index.ts';
import {
  type IncomingStream,
  STREAM_CREDIT_BYTES_MAX,
  type StreamMux,
} from '../../protocol/streams/stream-mux.ts';
import { MANIFEST_BYTES_MAX } from '../../protocol/sync/tree-session.ts';
import type { TreeRefusal } from '../../sync/thread/executor-interface.ts';
import { fileFrameReader, FRAME_HEAD_BYTES } from '../packs/workspace-frame.ts';

/**
 * An origin loses its slot if it sends fewer than SLOW_BYTES_MIN bytes within SLOW_MS_MAX while
 * this node waits. Otherwise one byte now and then would hold the slot for ever. The slowest link
 * carries a hundred times as much.
 */
const SLOW_MS_MAX = 60_000;
const SLOW_BYTES_MIN = 16 * 1024;
/**
 * How many frames may wait while the sync thread is busy. Only very small frames reach this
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
export type ArrivingManifests = Map<
  FrameInbox,
  { readonly origin: NodeId; readonly bytes: number }
>;

/**
 * Receives the frames of a session at the executor. The origin gets credit back for each pack that
 * has been used.
 */
export class FrameInbox {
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
  #lastPackBytes: number | null = null;
  /** Why nothing more will come; null while something may. */
  failure: TreeRefusal | null = null;
  /**
   * How long this node has waited for the sender, and how many bytes came, since `#waitForMore`
   * last reset both.
   */
  #waitedMs = 0;
  #receivedBytes = 0;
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
    if (this.#lastPackBytes) this.#stream.consumed(this.#lastPackBytes);

    while (this.#frames.length === 0) {
      if (this.failure !== null) return err(this.failure);
      await this.#waitForMore();
    }

    const payload = this.#frames.shift() ?? null;
    const isManifest = this.#lastPackBytes === null;
    // After the manifest, only the time spent waiting for packs counts.
    if (isManifest) {
      this.#lastPackBytes = 0;
      this.#waitedMs = 0;
    } else this.#lastPackBytes = FRAME_HEAD_BYTES + (payload?.length ?? 0);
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
    // A period in which enough has come is over, and the next one begins.
    if (this.#waitedMs >= SLOW_MS_MAX && this.#receivedBytes >= SLOW_BYTES_MIN) {
      this.#waitedMs = 0;
      this.#receivedBytes = 0;
    }
  }

  #endIfSlow(): void {
    if (this.#receivedBytes >= SLOW_BYTES_MIN) return this.#wake();
    const what =
      this.#receivedBytes === 0 ? 'nothing' : `no more than ${this.#receivedBytes} bytes`;
    this.#abort({
      code: 'expired',
      message: `${what} came within ${SLOW_MS_MAX / 1000} s; nothing has run`,
    });
  }

  #receive(bytes: Uint8Array): void {
    // After a failure the stream is aborted already, except after `finish`.
    if (this.failure !== null) return this.#stream.abort();

    this.#receivedBytes += bytes.byteLength;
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
    const ofOrigin = all.filter(({ origin }) => origin === this.#origin);
    const bytesWithThis = (others: typeof all): number =>
      others.reduce((sum, other) => sum + other.bytes, bytes);
    const hasRoom =
      bytesWithThis(ofOrigin) <= MANIFESTS_OF_ORIGIN_BYTES_MAX &&
      bytesWithThis(all) <= MANIFESTS_BYTES_MAX;
    if (hasRoom) {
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
