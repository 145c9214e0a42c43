// On a slow link one message may take many seconds, and a ping waits behind all that was sent
// before it. So both ends take the bytes that arrive for the sign of life.
import type { Duplex } from 'node:stream';
import type { WebSocket } from 'ws';
import { KIB } from '../../util/index.ts';
import { SIGN_OF_LIFE_MS } from '../../protocol/timings.ts';

/** Fewer bytes get no receipt, or the two ends could answer each other's receipts for ever. */
const RECEIPT_BYTES_MIN = 4 * KIB;

/** A WebSocket, which tells only of whole messages, and the connection that carries it. */
export interface CarriedSocket {
  readonly socket: WebSocket;
  readonly connection: Duplex;
}

/**
 * Calls `onBytes` whenever bytes arrive. While many do, their sender gets receipts: pongs without a
 * ping (RFC 6455 §5.5.3), which the peer takes for a sign of life.
 */
export function watchArrivingBytes(
  { socket, connection }: CarriedSocket,
  onBytes: () => void,
): void {
  let bytesSinceReceipt = 0;
  let receiptAtMs = Number.NEGATIVE_INFINITY;
  connection.on('data', (chunk: Buffer) => {
    onBytes();
    bytesSinceReceipt += chunk.length;
    const nowMs = performance.now();
    const isDue = bytesSinceReceipt >= RECEIPT_BYTES_MIN && nowMs - receiptAtMs >= SIGN_OF_LIFE_MS;
    if (!isDue || socket.readyState !== socket.OPEN) return;

    bytesSinceReceipt = 0;
    receiptAtMs = nowMs;
    socket.pong();
  });
}
