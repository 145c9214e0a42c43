import { err, ok, type Result } from '../../util/result.ts';
import type { TreeRefusal } from '../../sync/thread/executor-interface.ts';
import { STREAM_CREDIT_BYTES_MAX, type IncomingStream, type StreamMux } from '../../protocol/stream-mux.ts';
import { WorkspaceFrameDecoder, type WorkspaceFrame } from '../packs/workspace-frame.ts';
import type { NodeId } from '../../util/ids.ts';
import { MANIFEST_BYTES_MAX } from '../../protocol/sync/tree-session.ts';

const FRAME_HEAD_BYTES = 5;
/**
 * An origin that sends fewer bytes than SLOW_BYTES_MIN within SLOW_MS_MAX, while this side waits for it, loses its
 * slot, or one byte now and then would hold it for ever. The slowest link carries a hundred times as much.
 */
const SLOW_MS_MAX = 60_000;
const SLOW_BYTES_MIN = 16 * 1024;
/** How many frames may wait while the workspace thread is busy. Only very small frames reach this within one window. */
const FRAMES_WAITING_MAX = 65_536;

const NOTHING_MORE: TreeRefusal = { code: 'refused', message: 'nothing more was asked for' };

/** A budget of memory for frames that must be complete before they are used. */
interface FrameRoom {
  /** @returns false if there is not enough room now; then nothing is taken */
  take(bytes: number): boolean;
  give(bytes: number): void;
}

/** Receives the frames of a session at the executor. Credit for packs returns by `packDone`, for manifests at once. */
export class FrameInbox {
  readonly #stream: IncomingStream;
  readonly #room: FrameRoom;
  readonly #reader = new WorkspaceFrameDecoder();
  readonly #frames: WorkspaceFrame[] = [];
  #expectsManifest = true;
  #failure: TreeRefusal | null = null;
  /** How long the sender was waited for, and how many bytes came then, since `#waitForMore` began to count. */
  #waitedMs = 0;
  #waitedBytes = 0;
  #roomTaken = 0;
  #wake: () => void = () => undefined;

  /** Opens the stream without credit; the sender starts after `begin`. */
  constructor(mux: StreamMux, id: number, room: FrameRoom) {
    this.#room = room;
    this.#stream = mux.openIncoming(id, 0, {
      onData: (bytes) => this.#receive(bytes),
      // A sender that is done says END in a frame first. If the stream ends without it, nothing more will come.
      onEnd: () => this.#setFailure({ code: 'refused', message: 'the stream of files ended' }),
      onAbort: () => this.#setFailure({ code: 'refused', message: 'the stream of files was cut off' }),
    });
  }

  /** Lets the sender begin. @param withManifest whether the first frame must be a manifest */
  begin(withManifest: boolean): void {
    this.#expectsManifest = withManifest;
    this.#stream.grant(STREAM_CREDIT_BYTES_MAX);
  }

  /** The next frame, or a refusal: `expired` if hardly anything came for SLOW_MS_MAX, `busy` without room for it. */
  async next(): Promise<Result<WorkspaceFrame, TreeRefusal>> {
    for (;;) {
      const frame = this.#frames.shift();
      if (frame !== undefined) {
        if (frame.kind === 'manifest' || frame.kind === 'changed') {
          this.#expectsManifest = false;
          // The sender has proved to be alive. From here on only the time spent waiting for packs counts.
          this.#waitedMs = 0;
        }
        return ok(frame);
      }
      if (this.#failure !== null) return err(this.#failure);
      await this.#waitForMore();
    }
  }

  /** Why nothing more will come; null while something may. */
  get failure(): TreeRefusal | null {
    return this.#failure;
  }

  /** Returns the sender's credit for a pack. */
  packDone(payloadBytes: number): void {
    this.#stream.consumed(FRAME_HEAD_BYTES + payloadBytes);
  }

  /** Called when everything has come. The sender ends the stream; if it sends more instead, the stream is aborted. */
  finish(): void {
    const isMore = this.#frames.length > 0 || this.#reader.pendingBytes > 0;
    this.#setFailure(NOTHING_MORE);
    if (isMore) this.#stream.abort();
  }

  close(why: string): void {
    this.#abort({ code: 'refused', message: why });
  }

  /** Returns the room in memory, once the manifest was processed or dropped. */
  free(): void {
    if (this.#roomTaken > 0) this.#room.give(this.#roomTaken);
    this.#roomTaken = 0;
  }

  /** Resolves when something came, or when too little came for too long. */
  async #waitForMore(): Promise<void> {
    const sinceMs = performance.now();
    const timer = setTimeout(() => this.#endIfSlow(), SLOW_MS_MAX - this.#waitedMs);
    await new Promise<void>((resolve) => {
      this.#wake = resolve;
    });
    clearTimeout(timer);
    this.#waitedMs = Math.min(this.#waitedMs + performance.now() - sinceMs, SLOW_MS_MAX);
    if (this.#waitedMs < SLOW_MS_MAX || this.#waitedBytes < SLOW_BYTES_MIN) return;
    this.#waitedMs = 0;
    this.#waitedBytes = 0;
  }

  #endIfSlow(): void {
    if (this.#waitedBytes >= SLOW_BYTES_MIN) return this.#wake();
    const seconds = SLOW_MS_MAX / 1000;
    const what = this.#waitedBytes === 0 ? 'nothing' : `no more than ${this.#waitedBytes} bytes`;
    const message = `${what} came within ${seconds} s; nothing has run`;
    this.#abort({ code: 'expired', message });
  }

  #receive(bytes: Uint8Array): void {
    // After a failure the stream is aborted already, except after `finish`.
    if (this.#failure !== null) return this.#stream.abort();
    this.#waitedBytes += bytes.byteLength;
    const isManifest = this.#expectsManifest && this.#frames.length === 0;
    const frames = this.#reader.push(bytes);
    if (!frames.ok) return this.close(frames.error);
    if (isManifest) {
      this.#stream.consumed(bytes.byteLength);
      if (frames.value.length === 0 && !this.#takeRoom()) return;
    }
    if (frames.value.length === 0) return;
    this.#frames.push(...frames.value);
    if (this.#frames.length > FRAMES_WAITING_MAX) return this.close(`more than ${FRAMES_WAITING_MAX} packs at once`);
    this.#wake();
  }

  /** Takes room for the manifest whose header has arrived. Without room, ends the stream and returns false. */
  #takeRoom(): boolean {
    const bytes = this.#reader.pendingBytes;
    if (this.#roomTaken > 0 || bytes === 0) return true;
    if (this.#room.take(bytes)) {
      this.#roomTaken = bytes;
      return true;
    }
    this.#abort({ code: 'busy', message: 'too many large projects are on their way there; nothing has run' });
    return false;
  }

  #abort(why: TreeRefusal): void {
    this.#stream.abort();
    this.#setFailure(why);
  }

  #setFailure(why: TreeRefusal): void {
    this.#failure ??= why;
    this.#wake();
  }
}

/** How many bytes of compressed manifests of one origin may be arriving at once: one of the largest size. */
const MANIFESTS_OF_ORIGIN_BYTES_MAX = MANIFEST_BYTES_MAX + 1024 * 1024;
/** How many of all origins together, so that one origin does not keep the others waiting. */
const MANIFESTS_BYTES_MAX = 3 * MANIFESTS_OF_ORIGIN_BYTES_MAX;

/** Limits the memory for manifests that are arriving: each must be complete before it is used. */
export class ManifestBudget {
  readonly #taken = new Map<NodeId, number>();

  take(origin: NodeId, bytes: number): boolean {
    const own = this.#taken.get(origin) ?? 0;
    let all = 0;
    for (const taken of this.#taken.values()) all += taken;
    if (own + bytes > MANIFESTS_OF_ORIGIN_BYTES_MAX || all + bytes > MANIFESTS_BYTES_MAX) return false;
    this.#taken.set(origin, own + bytes);
    return true;
  }

  give(origin: NodeId, bytes: number): void {
    const left = (this.#taken.get(origin) ?? 0) - bytes;
    if (left > 0) this.#taken.set(origin, left);
    else this.#taken.delete(origin);
  }
}
