// Multiplexes byte streams over one socket, with flow control. A receiver grants "credit": bytes
// that may be sent.
import { assert } from '../../util/index.ts';
import {
  creditOf,
  creditPayload,
  decodeStreamFrame,
  encodeStreamHeader,
  FRAME_ABORT,
  FRAME_CREDIT,
  FRAME_DATA,
  FRAME_END,
  STREAM_CHUNK_BYTES_MAX,
  STREAM_ID_MAX,
  STREAM_LARGE_CHUNK_BYTES_MAX,
  type StreamFrameKind,
} from './stream-frame.ts';

/** Usual window of a stream: the bytes that may be under way or unread. */
export const STREAM_WINDOW_BYTES = 1024 * 1024;
/** Most credit that a sender accepts: several windows. A receiver that grants more is at fault. */
export const STREAM_CREDIT_BYTES_MAX = 4 * STREAM_WINDOW_BYTES;
export const STREAMS_MAX = 8192;
/**
 * Credit is returned in steps of this size, to save frames on small reads, or sooner if the sender
 * runs low.
 */
const CREDIT_STEP_BYTES = STREAM_WINDOW_BYTES / 4;
/**
 * A stream with `widens` gets its larger window after this many bytes, so short ones need no extra
 * frame or memory.
 */
export const WIDENS_AFTER_BYTES = 4 * STREAM_WINDOW_BYTES;

/** Writes one frame to the socket. It must not throw; a closed socket drops the frame. */
export type SendFrame = (header: Uint8Array, payload: Uint8Array | null) => void;

interface OutgoingHandlers {
  /**
   * Called when this many bytes were handed to the socket, so the source may produce as many again.
   */
  readonly onSent?: (bytes: number) => void;
  /** The last byte and the end were handed to the socket. */
  readonly onEnded?: () => void;
  /** The receiver ended the stream, or the link was lost. */
  readonly onAbort?: () => void;
}

interface IncomingHandlers {
  /**
   * Call the stream's `consumed` once the bytes are processed, or the sender runs out of credit.
   */
  readonly onData: (bytes: Uint8Array) => void;
  /** Whether the stream gets large frames and twice the window after WIDENS_AFTER_BYTES. */
  readonly widens?: boolean;
  readonly onEnd: () => void;
  readonly onAbort: () => void;
}

abstract class StreamEnd<Handlers extends { readonly onAbort?: () => void }> {
  readonly id: number;
  /** How many more bytes the sender may send. */
  protected credit: number;
  protected readonly handlers: Handlers;
  readonly #send: SendFrame;
  readonly #onClosed: () => void;
  #closed = false;

  constructor(
    id: number,
    credit: number,
    send: SendFrame,
    handlers: Handlers,
    onClosed: () => void,
  ) {
    this.id = id;
    this.credit = credit;
    this.handlers = handlers;
    this.#send = send;
    this.#onClosed = onClosed;
  }

  get closed(): boolean {
    return this.#closed;
  }

  /** Drops the bytes that wait here, and tells the other end. `onAbort` is not called. */
  abort(): void {
    if (this.#closed) return;
    this.send(FRAME_ABORT);
    this.close();
  }

  /** @internal the other end ended the stream early, or the link was lost */
  noteAborted(): void {
    if (this.#closed) return;
    this.close();
    this.handlers.onAbort?.();
  }

  protected send(kind: StreamFrameKind, payload: Uint8Array | null = null): void {
    this.#send(encodeStreamHeader(kind, this.id), payload);
  }

  protected close(): void {
    this.#closed = true;
    this.#onClosed();
  }
}

/**
 * The sending end of a stream. Bytes beyond the credit wait here, so sources should wait for
 * `onSent`.
 */
export class OutgoingStream extends StreamEnd<OutgoingHandlers> {
  chunkBytesMax = STREAM_CHUNK_BYTES_MAX;
  #queue: Uint8Array[] = [];
  #queuedBytes = 0;
  #ending = false;

  get queuedBytes(): number {
    return this.#queuedBytes;
  }

  /** `bytes` must never change afterwards. */
  write(bytes: Uint8Array): void {
    if (this.closed) return;
    assert(!this.#ending, 'write after end');
    if (bytes.byteLength === 0) return;
    this.#queue.push(bytes);
    this.#queuedBytes += bytes.byteLength;
    this.#flush();
  }

  end(): void {
    if (this.closed || this.#ending) return;
    this.#ending = true;
    this.#flush();
  }

  /**
   * @internal the receiver allows more bytes, so waiting ones are sent.
   * @returns false if that is too much credit
   */
  addCredit(bytes: number): boolean {
    if (this.credit + bytes > STREAM_CREDIT_BYTES_MAX) return false;
    const allowsLargeFrames = bytes === 0;
    if (allowsLargeFrames) this.chunkBytesMax = STREAM_LARGE_CHUNK_BYTES_MAX;
    this.credit += bytes;
    this.#flush();
    return true;
  }

  #flush(): void {
    let sent = 0;
    while (this.credit > 0) {
      const chunk = this.#queue[0];
      if (chunk === undefined) break;
      const size = Math.min(chunk.byteLength, this.credit, this.chunkBytesMax);
      if (size === chunk.byteLength) this.#queue.shift();
      else this.#queue[0] = chunk.subarray(size);
      this.credit -= size;
      this.#queuedBytes -= size;
      sent += size;
      this.send(FRAME_DATA, chunk.subarray(0, size));
    }
    const endsNow = this.#ending && this.#queue.length === 0 && !this.closed;
    if (endsNow) {
      this.send(FRAME_END);
      this.close();
    }
    if (sent > 0) this.handlers.onSent?.(sent);
    if (endsNow) this.handlers.onEnded?.();
  }

  protected override close(): void {
    this.#queue = [];
    this.#queuedBytes = 0;
    super.close();
  }
}

export class IncomingStream extends StreamEnd<IncomingHandlers> {
  /** Credit that the sender is owed for consumed bytes, and has not got yet. */
  #ungrantedBytes = 0;
  #unreadBytes = 0;
  #stepBytes = CREDIT_STEP_BYTES;
  #bytesUntilWide = this.handlers.widens === true ? WIDENS_AFTER_BYTES : Number.POSITIVE_INFINITY;

  /** Reports received bytes as dealt with, so that as many more may come. */
  consumed(bytes: number): void {
    if (this.closed) return;
    this.#ungrantedBytes += bytes;
    this.#unreadBytes -= bytes;
    this.#bytesUntilWide -= bytes;
    if (this.#bytesUntilWide <= 0) this.#widen();
    const hasWholeStep = this.#ungrantedBytes >= this.#stepBytes;
    const isSenderLow = this.credit < CREDIT_STEP_BYTES;
    if (!hasWholeStep && !isSenderLow) return;
    // Small grants to a sender that is far ahead would cut its frames ever smaller (silly window
    // syndrome, RFC 813).
    if (this.#ungrantedBytes < CREDIT_STEP_BYTES && this.#unreadBytes >= CREDIT_STEP_BYTES) return;
    this.grant(this.#ungrantedBytes);
    this.#ungrantedBytes = 0;
  }

  grant(bytes: number): void {
    if (this.closed || bytes <= 0) return;
    this.credit += bytes;
    this.send(FRAME_CREDIT, creditPayload(bytes));
  }

  /**
   * @internal
   * @returns false if the sender exceeded its credit
   */
  receive(bytes: Uint8Array): boolean {
    if (bytes.byteLength > this.credit) return false;
    this.credit -= bytes.byteLength;
    this.#unreadBytes += bytes.byteLength;
    this.handlers.onData(bytes);
    return true;
  }

  /** @internal the sender ended the stream after its last byte */
  noteEnded(): void {
    this.close();
    this.handlers.onEnd();
  }

  /** Grants a second window, and allows large frames by a credit of 0. */
  #widen(): void {
    this.#bytesUntilWide = Number.POSITIVE_INFINITY;
    this.#ungrantedBytes += STREAM_WINDOW_BYTES;
    this.#stepBytes = STREAM_WINDOW_BYTES;
    this.send(FRAME_CREDIT, creditPayload(0));
  }
}

/**
 * All streams of one socket. A sender never has more bytes under way than its receiver granted (as
 * in RFC 9113 §5.2), so a slow reader delays only its own stream. The side that opens a stream
 * names its id in a control message. Frames of unknown streams are dropped, since they belong to
 * streams that were just closed here.
 */
export class StreamMux {
  readonly #outgoing = new Map<number, OutgoingStream>();
  readonly #incoming = new Map<number, IncomingStream>();
  readonly #send: SendFrame;
  #lastId: number;
  #dead = false;

  /** @param side `first` uses odd ids, `second` even ones; the two ends of a socket must differ */
  constructor(send: SendFrame, side: 'first' | 'second') {
    this.#send = send;
    this.#lastId = side === 'first' ? -1 : 0;
  }

  get size(): number {
    return this.#outgoing.size + this.#incoming.size;
  }

  /**
   * True once the socket is closed. Streams aborted for that reason were not ended by the other
   * side.
   */
  get isDead(): boolean {
    return this.#dead;
  }

  nextId(): number {
    const lowestId = this.#lastId % 2 === 0 ? 2 : 1;
    do {
      this.#lastId = this.#lastId + 2 > STREAM_ID_MAX ? lowestId : this.#lastId + 2;
    } while (this.#outgoing.has(this.#lastId) || this.#incoming.has(this.#lastId));
    return this.#lastId;
  }

  /**
   * @param creditBytes credit that the receiver gave in advance; with 0 the stream waits for a
   *   grant
   */
  openOutgoing(id: number, creditBytes: number, handlers: OutgoingHandlers): OutgoingStream {
    this.#assertFree(id);
    const stream = new OutgoingStream(id, creditBytes, this.#send, handlers, () =>
      this.#outgoing.delete(id),
    );
    this.#outgoing.set(id, stream);
    if (this.#dead) stream.noteAborted();
    return stream;
  }

  /** @param grantedBytes credit that the sender got in a control message */
  openIncoming(id: number, grantedBytes: number, handlers: IncomingHandlers): IncomingStream {
    this.#assertFree(id);
    const stream = new IncomingStream(id, grantedBytes, this.#send, handlers, () =>
      this.#incoming.delete(id),
    );
    this.#incoming.set(id, stream);
    if (this.#dead) stream.noteAborted();
    return stream;
  }

  /**
   * Whether a peer may open streams with all these ids: they are free, and the limit allows them.
   */
  canOpen(ids: readonly number[]): boolean {
    if (new Set(ids).size !== ids.length || this.size + ids.length > STREAMS_MAX) return false;
    return ids.every((id) => !this.#outgoing.has(id) && !this.#incoming.has(id));
  }

  /**
   * Handles a frame.
   * @returns null, or the sender's protocol violation, after which the socket should be closed
   */
  receive(bytes: Uint8Array): string | null {
    const frame = decodeStreamFrame(bytes);
    if (typeof frame === 'string') return frame;
    const { kind, streamId, payload } = frame;
    switch (kind) {
      case FRAME_DATA: {
        const stream = this.#incoming.get(streamId);
        if (stream !== undefined && !stream.receive(payload))
          return `stream ${streamId} sent more than its credit`;
        return null;
      }
      case FRAME_END:
        this.#incoming.get(streamId)?.noteEnded();
        return null;
      case FRAME_CREDIT: {
        const isWithinLimit = this.#outgoing.get(streamId)?.addCredit(creditOf(payload)) ?? true;
        return isWithinLimit
          ? null
          : `stream ${streamId} was granted more than ${STREAM_CREDIT_BYTES_MAX} bytes`;
      }
      case FRAME_ABORT:
        this.#incoming.get(streamId)?.noteAborted();
        this.#outgoing.get(streamId)?.noteAborted();
        return null;
    }
  }

  /**
   * Aborts all streams, because the socket was closed. Streams opened later are aborted at once.
   */
  close(): void {
    this.#dead = true;
    for (const stream of this.#outgoing.values()) stream.noteAborted();
    for (const stream of this.#incoming.values()) stream.noteAborted();
  }

  #assertFree(id: number): void {
    assert(!this.#outgoing.has(id) && !this.#incoming.has(id), `stream ${id} is open already`);
    assert(this.size < STREAMS_MAX, `more than ${STREAMS_MAX} streams`);
  }
}

export type JoinSource = {
  readonly mux: StreamMux;
  readonly id: number;
  readonly grantedBytes: number;
};
export type JoinSink = {
  readonly mux: StreamMux;
  readonly id: number;
  readonly creditBytes: number;
};
type JoinOutcome = 'ended' | 'source_lost' | 'sink_lost';

/**
 * Joins an incoming stream to an outgoing one on another socket. The writer gets credit only as the
 * reader takes bytes.
 * @param onClosed called exactly once, even if a socket is closed already
 * @param beforeAbort called when one side was lost, before the other is aborted
 */
export function joinStreams(
  from: JoinSource,
  to: JoinSink,
  onClosed: (how: JoinOutcome) => void,
  beforeAbort: () => void = () => undefined,
): { readonly incoming: IncomingStream; readonly outgoing: OutgoingStream } {
  let done = false;
  // The streams of a closed socket are aborted while they are opened, before `outgoing` exists.
  let sink: OutgoingStream | null = null;
  let sourceLost = false;
  const finish = (how: JoinOutcome): void => {
    if (done) return;
    done = true;
    onClosed(how);
  };
  const incoming = from.mux.openIncoming(from.id, from.grantedBytes, {
    // A job's output widens. Its stdin, which begins without credit, does not.
    widens: from.grantedBytes > 0,
    onData: (data) => sink?.write(data),
    onEnd: () => sink?.end(),
    onAbort: () => {
      sourceLost = true;
      beforeAbort();
      sink?.abort();
      finish('source_lost');
    },
  });
  const outgoing = to.mux.openOutgoing(to.id, to.creditBytes, {
    onSent: (sent) => incoming.consumed(sent),
    onEnded: () => finish('ended'),
    onAbort: () => {
      beforeAbort();
      incoming.abort();
      finish('sink_lost');
    },
  });
  sink = outgoing;
  if (sourceLost) outgoing.abort();
  return { incoming, outgoing };
}
