import type { RawData, WebSocket } from 'ws';
import { MIB } from '../../util/index.ts';

export const MESSAGE_BYTES_MAX = MIB;
const FRAGMENTS_MAX = 64;
const BUFFERED_CHUNKS_MAX = 1024;
export const LINGER_MS = 1_000;
/** RFC 6455 §5.5: a close frame has 125 bytes, with 2 for the code. */
const CLOSE_REASON_BYTES_MAX = 123;
/** RFC 6455 §7.4.1: the purpose of the connection is fulfilled. */
export const CLOSE_DONE = 1000;
/** Close codes of our own (RFC 6455 §7.4.2: 4000 to 4999). */
export const CLOSE_ASKED = 4000;
export const CLOSE_HELLO_REFUSED = 4001;
export const CLOSE_VIOLATION = 4002;
export const CLOSE_OVERFLOW = 4003;
export const CLOSE_SILENT = 4004;
export const CLOSE_TOO_LATE = 4005;
export const CLOSE_INTERNAL = 4006;

export const SOCKET_OPTIONS = {
  perMessageDeflate: false,
  maxPayload: MESSAGE_BYTES_MAX,
  maxFragments: FRAGMENTS_MAX,
  maxBufferedChunks: BUFFERED_CHUNKS_MAX,
} as const;

/** Texts for the codes with which `ws` closes sockets (RFC 6455 §7.4.1). */
const STANDARD_CLOSES: Readonly<Record<number, string>> = {
  1000: 'closed',
  1001: 'the peer is going away',
  1002: 'a malformed frame',
  1003: 'data of a kind that is not accepted',
  1005: 'closed without a reason',
  1006: 'connection lost',
  1007: 'text that is not UTF-8',
  1008: 'too many fragments',
  1009: 'a message over the size limit',
  1011: 'an internal error at the peer',
};

/**
 * The reason in a close frame, or what its code means if it gives none. Control characters are
 * replaced.
 */
export function closeText(code: number, reason: Buffer): string {
  const text = reason.toString().replaceAll(/[\p{Cc}\p{Cf}\p{Co}\p{Cs}\u2028\u2029]/gu, '?');
  return text === '' ? (STANDARD_CLOSES[code] ?? `closed with code ${code}`) : text;
}

/** Closes a socket, and cuts the connection if the other side does not answer in time. */
export function closeSocket(socket: WebSocket, code: number, reason: string): void {
  if (socket.readyState === socket.CLOSED) return;
  if (socket.readyState === socket.CONNECTING) return socket.terminate();
  // With `stream`, the decoder leaves out an incomplete last character.
  const text = new TextDecoder().decode(Buffer.from(reason).subarray(0, CLOSE_REASON_BYTES_MAX), {
    stream: true,
  });
  socket.close(code, text);
  const lingerTimer = setTimeout(() => socket.terminate(), LINGER_MS);
  socket.once('close', () => clearTimeout(lingerTimer));
}

/** With its default `binaryType`, `ws` gives each message as one Buffer. */
export const bytesOf = (data: RawData): Buffer => data as Buffer;
