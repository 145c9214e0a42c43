/** Frames on the control socket and the runner's: `u32 length of the rest, big endian | u8 channel | body`. */

/** The body is one JSON message in UTF-8. */
export const CHANNEL_CONTROL = 0;
/** The body is one stream frame. */
export const CHANNEL_DATA = 1;
export const FRAME_PREFIX_BYTES = 5;
/** Largest frame, equal to the maxPayload of the WebSockets. */
export const FRAME_BYTES_MAX = 1024 * 1024;

export type Channel = typeof CHANNEL_CONTROL | typeof CHANNEL_DATA;

export interface SocketFrame {
  readonly channel: Channel;
  readonly body: Uint8Array;
}

export function encodeFramePrefix(channel: Channel, bodyBytes: number): Uint8Array {
  const prefix = new Uint8Array(FRAME_PREFIX_BYTES);
  new DataView(prefix.buffer).setUint32(0, bodyBytes + 1);
  prefix[4] = channel;
  return prefix;
}

/** Cuts a byte stream into frames. After a malformed one, close the socket. A body may be a view of its chunk. */
export class FrameDecoder {
  readonly #prefix = new Uint8Array(FRAME_PREFIX_BYTES);
  #prefixBytes = 0;
  /** The frame whose prefix has come, and how much of its body. */
  #open: SocketFrame | null = null;
  #bodyBytes = 0;

  /** @returns the frames that `chunk` completed, or what is malformed */
  push(chunk: Uint8Array): SocketFrame[] | string {
    const frames: SocketFrame[] = [];
    let at = 0;
    for (;;) {
      if (this.#open === null) {
        const part = chunk.subarray(at, at + FRAME_PREFIX_BYTES - this.#prefixBytes);
        this.#prefix.set(part, this.#prefixBytes);
        this.#prefixBytes += part.byteLength;
        at += part.byteLength;
        if (this.#prefixBytes < FRAME_PREFIX_BYTES) return frames;
        const length = new DataView(this.#prefix.buffer).getUint32(0);
        const channel = this.#prefix[4];
        if (length < 1 || length > FRAME_BYTES_MAX) return `a frame of ${length} bytes`;
        if (channel !== CHANNEL_CONTROL && channel !== CHANNEL_DATA) return `a frame on channel ${channel}`;
        this.#prefixBytes = 0;
        const bodyBytes = length - 1;
        if (chunk.byteLength - at >= bodyBytes) {
          frames.push({ channel, body: chunk.subarray(at, at + bodyBytes) });
          at += bodyBytes;
          continue;
        }
        this.#open = { channel, body: new Uint8Array(bodyBytes) };
        this.#bodyBytes = 0;
      }
      const { body } = this.#open;
      const part = chunk.subarray(at, at + body.byteLength - this.#bodyBytes);
      body.set(part, this.#bodyBytes);
      this.#bodyBytes += part.byteLength;
      at += part.byteLength;
      if (this.#bodyBytes < body.byteLength) return frames;
      frames.push(this.#open);
      this.#open = null;
    }
  }
}
