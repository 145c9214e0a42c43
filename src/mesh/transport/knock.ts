// How a member gets through to a node whose admission gate is flooded by strangers.
import { createHmac } from 'node:crypto';
import type { Socket } from 'node:net';
import { base32, type MeshId } from '../../util/index.ts';

/**
 * How many refused connections may still knock, and for how long. A knock comes within one round
 * trip.
 */
const KNOCKS_MAX = 32;
const KNOCK_MS = 1_000;

const KNOCK_BYTES = 16;

/**
 * A "knock" is the TLS server name (RFC 6066 §3) by which a flooded node recognises members of its
 * mesh. It is sent openly, so it proves nothing.
 */
export function knockOf(mesh: MeshId): string {
  const mac = createHmac('sha256', mesh).update('meshwork knock 1').digest();
  return `${base32(mac.subarray(0, KNOCK_BYTES))}.meshwork`;
}

/** Connections that were refused and may still knock. Their number and time are limited. */
export class KnockWaiters {
  readonly #waiting = new Set<Socket>();

  /**
   * Tells `onDone` whether the first bytes, which stay unread, are a knock. If too many wait, the
   * oldest is closed.
   */
  listen(raw: Socket, knock: string, onDone: (knocked: boolean) => void): void {
    const [oldest] = this.#waiting;
    if (oldest !== undefined && this.#waiting.size >= KNOCKS_MAX) {
      oldest.resetAndDestroy();
      this.#waiting.delete(oldest);
    }
    this.#waiting.add(raw);
    const timer = setTimeout(() => raw.resetAndDestroy(), KNOCK_MS);
    const stopWaiting = (): void => {
      clearTimeout(timer);
      this.#waiting.delete(raw);
      raw.off('readable', onReadable);
      raw.off('close', stopWaiting);
    };
    const onReadable = (): void => {
      const bytes: unknown = raw.read();
      if (!Buffer.isBuffer(bytes)) return;
      stopWaiting();
      raw.unshift(bytes);
      onDone(bytes.includes(knock, 0, 'latin1'));
    };
    raw.on('readable', onReadable);
    raw.once('close', stopWaiting);
  }

  close(): void {
    for (const raw of this.#waiting) raw.destroy();
  }
}
