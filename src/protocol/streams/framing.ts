// Frames on `control.sock` and `runner.sock`: `u32 length of the rest, big endian | u8 channel |
// body`.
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

/** How the frames of one kind of stream begin. */
export interface FrameFormat<Head> {
  readonly headBytes: number;
  /**
   * @returns what a frame's head says, or what is wrong with it. No memory is taken for a body
   *   before this check.
   */
  readonly readHead: (head: DataView) => (Head & { readonly bodyBytes: number }) | string;
  /**
   * Whether a body may share its chunk's memory. If not, it gets its own buffer, which can move to
   * another thread.
   */
  readonly mayShareChunk?: boolean;
}

/**
 * Cuts a byte stream into frames, each a head of fixed size and a body whose size the head names.
 */
export class FrameReader<Head> {
  readonly #format: FrameFormat<Head>;
  readonly #headBuffer: Uint8Array;
  /** The frame whose body is being read; null while a head is. */
  #begunFrame: { readonly head: Head; readonly body: Uint8Array } | null = null;
  /** How much of the head, or of the current frame's body, has arrived. */
  #filledBytes = 0;

  constructor(format: FrameFormat<Head>) {
    this.#format = format;
    this.#headBuffer = new Uint8Array(format.headBytes);
  }

  /** @returns what is malformed, or null. After a malformed head the stream must be closed. */
  push(chunk: Uint8Array, onFrame: (head: Head, body: Uint8Array) => void): string | null {
    for (let at = 0; ;) {
      const begunFrame = this.#begunFrame;
      const buffer = begunFrame?.body ?? this.#headBuffer;
      const piece = chunk.subarray(at, at + buffer.length - this.#filledBytes);
      buffer.set(piece, this.#filledBytes);
      at += piece.length;
      this.#filledBytes += piece.length;
      if (this.#filledBytes < buffer.length) return null;
      this.#begunFrame = null;
      this.#filledBytes = 0;
      if (begunFrame !== null) {
        onFrame(begunFrame.head, begunFrame.body);
        continue;
      }
      const head = this.#format.readHead(new DataView(this.#headBuffer.buffer));
      if (typeof head === 'string') return head;
      if (this.#format.mayShareChunk === true && chunk.length - at >= head.bodyBytes) {
        onFrame(head, chunk.subarray(at, at + head.bodyBytes));
        at += head.bodyBytes;
      } else this.#begunFrame = { head, body: new Uint8Array(head.bodyBytes) };
    }
  }
}

export const SOCKET_FRAMES: FrameFormat<{ readonly channel: Channel }> = {
  headBytes: FRAME_PREFIX_BYTES,
  mayShareChunk: true,
  readHead(head) {
    const length = head.getUint32(0);
    const channel = head.getUint8(4);
    if (length < 1 || length > FRAME_BYTES_MAX) return `a frame of ${length} bytes`;
    if (channel !== CHANNEL_CONTROL && channel !== CHANNEL_DATA)
      return `a frame on channel ${channel}`;
    return { channel, bodyBytes: length - 1 };
  },
};
