import type { Socket } from 'node:net';
import type { IncomingStream, OutgoingStream, StreamMux } from '../protocol/streams/stream-mux.ts';
import { nowMs } from '../platform/machine-loop.ts';
import { ByteRing } from './byte-ring.ts';

/** The node that answers begins its stream with the number of bytes that it has received so far. */
const OFFSET_BYTES = 8;
/** How long a connection waits for a new link before it is reset. */
const RELINK_MS_MAX = 60_000;

interface TunnelEvents {
  /** Sends `port.done` to the other node, if there is a link. */
  readonly sendDone: (isWhole: boolean) => void;
  readonly onClosed: () => void;
}

/**
 * This node's half of a TCP connection that goes through a link. Each direction ends by itself. The
 * connection outlives a link: it keeps the last bytes that it has sent, and repeats those that the
 * other node lacks.
 */
export class Tunnel {
  readonly #socket: Socket;
  readonly #events: TunnelEvents;
  readonly #windowBytes: number;
  readonly #rings: Record<'read' | 'received', ByteRing>;
  #streams: { readonly out: OutgoingStream; readonly in: IncomingStream } | null = null;
  /**
   * Set once the other node has said, over the current link, at which byte offset this node is to
   * resume sending.
   */
  #isSending = false;
  /** Set once the other node has answered over any link. */
  #wasAnswered = false;
  /** The last bytes that were read from the socket, and the offset at which they begin. */
  #kept: Buffer[] = [];
  #keptOffset = 0;
  #readBytes = 0;
  #hasReadEnd = false;
  /** Set once the other node has said that it has all bytes and their end. */
  #isDelivered = false;
  /**
   * The pieces that have arrived over the present link and wait for the socket. If the link is
   * lost, they are dropped and sent again. Each new stream brings new credit, so kept pieces would
   * pile up for a reader that takes none.
   */
  #arrived: (Buffer | 'end')[] = [];
  #isWriting = false;
  /** Counts only the bytes that were written to the socket. */
  #receivedBytes = 0;
  #hasReceivedEnd = false;
  #isClosed = false;
  #lastUsedMs = nowMs();
  #relinkTimer: NodeJS.Timeout | undefined;

  /** @param socket must allow half-open connections */
  constructor(socket: Socket, windowBytes: number, events: TunnelEvents) {
    this.#socket = socket;
    this.#windowBytes = windowBytes;
    this.#rings = { read: new ByteRing(windowBytes), received: new ByteRing(windowBytes) };
    this.#events = events;
    socket.setNoDelay(true).pause();
    socket.on('data', (chunk: Buffer) => this.#onRead(this.#rings.read.copyOf(chunk)));
    socket.on('end', () => {
      this.#hasReadEnd = true;
      if (this.#isSending) this.#streams?.out.end();
    });
    // The program at the other end learns of the error by a reset.
    socket.on('error', () => this.reset());
    this.awaitLink();
  }

  /**
   * When the connection last carried bytes, if one direction has ended; null while both are open.
   */
  get halfClosedQuietSinceMs(): number | null {
    return this.#hasReadEnd || this.#hasReceivedEnd ? this.#lastUsedMs : null;
  }

  /**
   * Called at the node that accepted the TCP connection: opens both streams.
   * @returns the fields for `port.connect`
   */
  offer(mux: StreamMux): {
    readonly forth: number;
    readonly back: number;
    readonly received: number | null;
  } {
    const forth = mux.nextId();
    const back = mux.nextId();
    this.#open(mux, forth, back);
    return { forth, back, received: this.#wasAnswered ? this.#receivedBytes : null };
  }

  /**
   * Opens the streams of a `port.connect`, replies how many bytes have arrived here, and sends from
   * `theyHave`.
   */
  answer(mux: StreamMux, outId: number, inId: number, theyHave: number): void {
    this.#open(mux, outId, inId);
    const offset = Buffer.alloc(OFFSET_BYTES);
    offset.writeDoubleBE(this.#receivedBytes);
    this.#streams?.out.write(offset);
    this.#sendFrom(theyHave);
  }

  /**
   * Handles the other node's `port.done`. `isWhole`: it has all bytes and their end; else the
   * connection failed.
   */
  onDone(isWhole: boolean): void {
    if (!isWhole) return this.#close();
    this.#isDelivered = true;
    if (this.#hasReceivedEnd) this.#close();
  }

  /**
   * Drops the streams of a lost link, and resets the connection unless new ones are opened in time.
   */
  awaitLink(): void {
    this.#dropStreams();
    this.#socket.pause();
    clearTimeout(this.#relinkTimer);
    this.#relinkTimer = setTimeout(() => this.reset(), RELINK_MS_MAX).unref();
  }

  /** Ends the connection on both nodes, whatever is still under way. */
  reset(): void {
    if (this.#isClosed) return;
    this.#events.sendDone(false);
    this.#close();
  }

  #open(mux: StreamMux, outId: number, inId: number): void {
    this.#dropStreams();
    clearTimeout(this.#relinkTimer);
    const onAbort = (): void => (mux.isDead ? this.awaitLink() : this.reset());
    const onSent = (): void => {
      if (this.#isSending && out.queuedBytes === 0) this.#socket.resume();
    };
    const out = mux.openOutgoing(outId, this.#windowBytes, { onSent, onAbort });
    const incoming: IncomingStream = mux.openIncoming(inId, this.#windowBytes, {
      onData: (bytes) => this.#onReceived(this.#rings.received.copyOf(bytes), incoming),
      onEnd: () => this.#onArrived('end'),
      onAbort,
    });
    this.#streams = { out, in: incoming };
  }

  #sendFrom(offset: number): void {
    const out = this.#streams?.out;
    if (out === undefined) return;
    if (!Number.isInteger(offset) || offset < this.#keptOffset || offset > this.#readBytes)
      return this.reset();
    out.write(Buffer.concat(this.#kept).subarray(offset - this.#keptOffset));
    this.#isSending = true;
    this.#wasAnswered = true;
    if (this.#hasReadEnd) out.end();
    if (out.queuedBytes === 0) this.#socket.resume();
  }

  /**
   * The socket is read only while no bytes wait for credit, so the other node can lack only the
   * last window.
   */
  #onRead(chunk: Buffer): void {
    this.#forgetBeforeLastWindow();
    this.#kept.push(chunk);
    this.#lastUsedMs = nowMs();
    this.#readBytes += chunk.byteLength;

    const out = this.#streams?.out;
    out?.write(chunk);
    if (out === undefined || out.queuedBytes > 0) this.#socket.pause();
  }

  #forgetBeforeLastWindow(): void {
    for (let oldest = this.#kept[0]; oldest !== undefined; oldest = this.#kept[0]) {
      const bytesAfterIt = this.#readBytes - this.#keptOffset - oldest.byteLength;
      if (bytesAfterIt < this.#windowBytes) return;
      this.#keptOffset += oldest.byteLength;
      this.#kept.shift();
    }
  }

  /** At the node that has offered the streams, the first bytes are the answer: see OFFSET_BYTES. */
  #onReceived(bytes: Buffer, incoming: IncomingStream): void {
    const answerBytes = this.#isSending ? 0 : OFFSET_BYTES;
    if (bytes.byteLength < answerBytes) return this.reset();
    if (answerBytes > 0) this.#sendFrom(bytes.readDoubleBE());
    incoming.consumed(answerBytes);

    const payload = bytes.subarray(answerBytes);
    if (!this.#isClosed && payload.byteLength > 0) this.#onArrived(payload);
  }

  #onArrived(piece: Buffer | 'end'): void {
    this.#arrived.push(piece);
    this.#lastUsedMs = nowMs();
    this.#writeNext();
  }

  #writeNext(): void {
    if (this.#isWriting) return;
    const piece = this.#arrived.shift();
    if (piece === undefined) return;
    if (piece === 'end') return this.#onReceivedEnd();
    const incoming = this.#streams?.in;
    this.#isWriting = true;
    this.#receivedBytes += piece.byteLength;
    this.#socket.write(piece, () => {
      this.#isWriting = false;
      incoming?.consumed(piece.byteLength);
      this.#writeNext();
    });
  }

  #onReceivedEnd(): void {
    this.#hasReceivedEnd = true;
    this.#socket.end();
    this.#events.sendDone(true);
    if (this.#isDelivered) this.#close();
  }

  #dropStreams(): void {
    this.#streams?.out.abort();
    this.#streams?.in.abort();
    this.#streams = null;
    this.#arrived = [];
    // Data from the next link must not overwrite the chunk that the socket is still writing, so use
    // a new ring.
    if (this.#isWriting) this.#rings.received = new ByteRing(this.#windowBytes);
    this.#isSending = false;
  }

  #close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    clearTimeout(this.#relinkTimer);
    this.#dropStreams();
    this.#kept = [];
    const socket = this.#socket;
    this.#events.onClosed();
    // A socket that has ended both ways closes by itself, once its reader has taken the last bytes.
    if (socket.destroyed || (this.#hasReadEnd && this.#hasReceivedEnd)) return;
    if (socket.connecting || socket.writableEnded) socket.destroy();
    else socket.resetAndDestroy();
  }
}
