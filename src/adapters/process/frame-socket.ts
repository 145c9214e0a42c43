import type { Socket } from 'node:net';
import { messageOf } from '../../base/errors.ts';
import { onChunks } from '../../host/lent-reads.ts';
import {
  CHANNEL_CONTROL,
  CHANNEL_DATA,
  encodeFramePrefix,
  FRAME_BYTES_MAX,
  FRAME_PREFIX_BYTES,
  FrameDecoder,
  type SocketFrame,
} from '../../wire/framing.ts';
import { STREAM_HEADER_BYTES, STREAM_LARGE_CHUNK_BYTES_MAX } from '../../wire/stream-frame.ts';
import { StreamMux } from '../../wire/stream-mux.ts';

export interface FrameSocketHandlers {
  /** Gets one control message, not parsed yet. If it returns a text, that is an error, and the socket is closed. */
  readonly onControl: (json: string) => string | null;
  /** Called once, after all streams were aborted. `reason` is null if the socket was closed normally. */
  readonly onClose: (reason: string | null) => void;
}

/** Payloads up to this size are copied behind their header, since one small write costs less than two. */
const COPY_BYTES_MAX = 4096;
/** How long a message may wait for the next one, since each write wakes the other process. */
const HELD_MS_MAX = 5;
const REUSED_BODY_BYTES = STREAM_HEADER_BYTES + STREAM_LARGE_CHUNK_BYTES_MAX;

/** One end of `runner.sock`, with control messages and streams, whose credit limits how much can wait to be written. */
export class FrameSocket {
  readonly mux: StreamMux;
  readonly #socket: Socket;
  readonly #handlers: FrameSocketHandlers;
  readonly #decoder = new FrameDecoder((bytes) => this.#memoryForBody(bytes));
  #isLent = false;
  /** Memory for frames that span several lent chunks. Two are needed: a chunk may end one frame and begin the next. */
  readonly #bodies: [Buffer | null, Buffer | null] = [null, null];
  #closeReason: string | null = null;
  #closed = false;
  #held: NodeJS.Timeout | null = null;
  #isGathering = false;

  constructor(socket: Socket, side: 'first' | 'second', handlers: FrameSocketHandlers) {
    this.#socket = socket;
    this.#handlers = handlers;
    this.mux = new StreamMux((header, payload) => this.#sendFrame(header, payload), side);
    onChunks(socket, (chunk, isLent) => this.#receive(chunk, isLent));
    socket.on('error', (error) => {
      this.#closeReason ??= messageOf(error);
    });
    socket.on('close', () => this.#onClosed());
  }

  get closed(): boolean {
    return this.#closed || !this.#socket.writable;
  }

  /** Returns false only if the message is too large. If it `mayWait`, it is written together with the next ones. */
  sendControl(message: unknown, mayWait = false): boolean {
    const body = Buffer.from(JSON.stringify(message), 'utf8');
    if (body.byteLength + 1 > FRAME_BYTES_MAX) return false;
    if (!this.#socket.writable) return true;
    if (mayWait) this.#holdWrites();
    this.#socket.write(Buffer.concat([encodeFramePrefix(CHANNEL_CONTROL, body.length), body]));
    if (mayWait) return true;
    this.#writeHeld();
    this.#writeGathered();
    return true;
  }

  end(): void {
    this.#socket.end();
  }

  /** Like `end`, but this process may exit before the other side closes. */
  leave(): void {
    this.#socket.end(() => this.#socket.unref());
  }

  /** Closes the socket at once. `onClose` gets the reason. */
  close(reason: string): void {
    this.#closeReason ??= reason;
    this.#writeHeld();
    this.#writeGathered();
    this.#socket.destroy();
  }

  #holdWrites(): void {
    if (this.#held !== null) return;
    this.#socket.cork();
    this.#held = setTimeout(() => this.#writeHeld(), HELD_MS_MAX);
  }

  #writeHeld(): void {
    if (this.#held === null) return;
    clearTimeout(this.#held);
    this.#held = null;
    this.#socket.uncork();
  }

  /** Large frames mostly follow each other, so all frames of one turn of the event loop are written at once. */
  #gatherWrites(): void {
    if (this.#isGathering) return;
    this.#isGathering = true;
    this.#socket.cork();
    setImmediate(() => this.#writeGathered());
  }

  #writeGathered(): void {
    if (!this.#isGathering) return;
    this.#isGathering = false;
    this.#socket.uncork();
  }

  #sendFrame(header: Uint8Array, payload: Uint8Array | null): void {
    if (!this.#socket.writable) return;
    if (payload === null) {
      // The end of a stream is mostly followed by the end of another one, and by a message.
      this.#holdWrites();
      setImmediate(() => this.#writeHeld());
    }
    const payloadBytes = payload?.byteLength ?? 0;
    const copied = payload !== null && payloadBytes <= COPY_BYTES_MAX ? payloadBytes : 0;
    const head = Buffer.allocUnsafe(FRAME_PREFIX_BYTES + header.byteLength + copied);
    head.set(encodeFramePrefix(CHANNEL_DATA, header.byteLength + payloadBytes), 0);
    head.set(header, FRAME_PREFIX_BYTES);
    if (payload !== null && copied > 0) head.set(payload, FRAME_PREFIX_BYTES + header.byteLength);
    if (payload === null || copied > 0) this.#socket.write(head);
    else {
      this.#gatherWrites();
      this.#socket.write(head);
      this.#socket.write(payload);
    }
    if (payload !== null) this.#writeHeld();
  }

  #memoryForBody(bytes: number): Uint8Array {
    if (!this.#isLent || bytes > REUSED_BODY_BYTES) return Buffer.allocUnsafe(bytes);
    this.#bodies.reverse();
    return (this.#bodies[0] ??= Buffer.allocUnsafeSlow(REUSED_BODY_BYTES)).subarray(0, bytes);
  }

  #receive(chunk: Uint8Array, isLent: boolean): void {
    this.#isLent = isLent;
    const frames = this.#decoder.push(chunk);
    if (typeof frames === 'string') return this.close(`it sent ${frames}`);
    for (const frame of frames) {
      if (this.#closed || this.#socket.destroyed) return;
      const wrong = this.#dispatch(frame);
      if (wrong !== null) return this.close(wrong);
    }
  }

  /** @returns what is wrong with the frame; null if nothing is */
  #dispatch(frame: SocketFrame): string | null {
    if (frame.channel === CHANNEL_DATA) return this.mux.receive(frame.body, this.#isLent);
    const body = frame.body;
    return this.#handlers.onControl(Buffer.from(body.buffer, body.byteOffset, body.byteLength).toString('utf8'));
  }

  #onClosed(): void {
    if (this.#closed) return;
    this.#closed = true;
    this.mux.close();
    this.#handlers.onClose(this.#closeReason);
  }
}
