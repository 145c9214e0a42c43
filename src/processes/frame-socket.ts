import type { Socket } from 'node:net';
import { messageOf, sumOf } from '../util/index.ts';
import {
  type Channel,
  CHANNEL_CONTROL,
  CHANNEL_DATA,
  encodeFramePrefix,
  FRAME_BYTES_MAX,
  FrameReader,
  SOCKET_FRAMES,
  type SocketFrame,
} from '../protocol/streams/framing.ts';
import { StreamMux } from '../protocol/streams/stream-mux.ts';

/** The byte that names a frame's channel counts towards FRAME_BYTES_MAX. */
const CHANNEL_BYTES = 1;

interface FrameSocketHandlers {
  /**
   * Gets one control message, not parsed yet. If it returns a text, that is an error, and the
   * socket is closed.
   */
  readonly onControl: (json: string) => string | null;
  /**
   * Called once, after all streams were aborted. `reason` is null if the socket was closed
   * normally.
   */
  readonly onClose: (reason: string | null) => void;
}

/**
 * One end of `runner.sock`. It carries control messages and streams; the streams' flow control
 * limits its queue.
 */
export class FrameSocket {
  readonly mux: StreamMux;
  readonly #socket: Socket;
  readonly #handlers: FrameSocketHandlers;
  readonly #reader = new FrameReader(SOCKET_FRAMES);
  #closeReason: string | null = null;

  constructor(socket: Socket, side: 'first' | 'second', handlers: FrameSocketHandlers) {
    this.#socket = socket;
    this.#handlers = handlers;
    this.mux = new StreamMux(
      (header, payload) =>
        this.#write(CHANNEL_DATA, payload === null ? [header] : [header, payload]),
      side,
    );
    socket.on('data', (chunk: Buffer) => this.#receive(chunk));
    socket.on('error', (error) => (this.#closeReason ??= messageOf(error)));
    socket.once('close', () => {
      this.mux.close();
      handlers.onClose(this.#closeReason);
    });
  }

  get closed(): boolean {
    return !this.#socket.writable;
  }

  /** Sends a control message. Returns false only if the message is too large. */
  sendControl(message: unknown): boolean {
    const body = Buffer.from(JSON.stringify(message), 'utf8');
    if (body.byteLength + CHANNEL_BYTES > FRAME_BYTES_MAX) return false;
    this.#write(CHANNEL_CONTROL, [body]);
    return true;
  }

  end(): void {
    this.#socket.end();
  }

  /** Like `end`, but this process may exit before the other side closes. */
  endAndUnref(): void {
    this.#socket.end(() => this.#socket.unref());
  }

  close(reason: string): void {
    this.#closeReason ??= reason;
    this.#socket.destroy();
  }

  #write(channel: Channel, pieces: readonly Uint8Array[]): void {
    if (!this.#socket.writable) return;
    const bytes = sumOf(pieces, (piece) => piece.byteLength);
    this.#socket.cork();
    for (const piece of [encodeFramePrefix(channel, bytes), ...pieces]) this.#socket.write(piece);
    this.#socket.uncork();
  }

  #receive(chunk: Uint8Array): void {
    const frames: SocketFrame[] = [];
    const malformed = this.#reader.push(chunk, ({ channel }, body) =>
      frames.push({ channel, body }),
    );
    if (malformed !== null) return this.close(`it sent ${malformed}`);
    for (const { channel, body } of frames) {
      if (this.#socket.destroyed) return;
      const problem =
        channel === CHANNEL_DATA ? this.mux.receive(body) : this.#handlers.onControl(textOf(body));
      if (problem !== null) return this.close(problem);
    }
  }
}

const textOf = (body: Uint8Array): string =>
  Buffer.from(body.buffer, body.byteOffset, body.byteLength).toString();
