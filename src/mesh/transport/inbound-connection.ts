import type { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import type { Ticket } from './admission-gate.ts';
import { localHostOf, remoteAddressOf } from './remote-address.ts';
import { HANDSHAKE_MS, type PeerKey } from './tls-peer.ts';
import { LINGER_MS } from './web-socket.ts';
import { deadline } from '../../platform/pause.ts';

/**
 * An accepted TCP connection until it belongs to a link. If it is no WebSocket after HANDSHAKE_MS,
 * it is closed.
 */
export class InboundConnection {
  readonly remoteAddress: string;
  readonly localHost: string | null;
  /**
   * The key that TLS has proved, trusted or not. Null before that, and without a usable
   * certificate.
   */
  key: PeerKey | null = null;
  readonly #raw: Socket;
  #release: (() => void) | null = null;
  readonly #ticket: Ticket;
  #timer: NodeJS.Timeout;
  #isLinked = false;

  constructor(raw: Socket, ticket: Ticket, onTimeout: () => void) {
    this.#raw = raw;
    this.remoteAddress = remoteAddressOf(raw);
    this.localHost = localHostOf(raw);
    this.#ticket = ticket;
    this.#timer = deadline(() => {
      onTimeout();
      raw.destroy();
    }, HANDSHAKE_MS);
    raw.once('close', () => {
      clearTimeout(this.#timer);
      ticket.failed(performance.now());
      this.#release?.();
    });
  }

  /**
   * Called once the key is trusted, so the peer's limits apply. `release` frees its place among
   * pending sockets.
   */
  trust(release: (() => void) | null): void {
    this.#release = release;
    this.#ticket.trusted();
  }

  /** Call this after the upgrade. The following steps have their own time limits. */
  upgraded(): void {
    clearTimeout(this.#timer);
  }

  /**
   * Call this when the connection is part of a link. From then on only the link closes it, and
   * `drop` does nothing.
   */
  markLinked(): void {
    this.#isLinked = true;
    this.#release?.();
  }

  drop(): void {
    if (!this.#isLinked) this.#raw.destroy();
  }

  refuse(socket: Duplex, status: number, statusText: string): void {
    socket.end(
      `HTTP/1.1 ${status} ${statusText}\r\nConnection: close\r\nContent-Length: 0\r\n\r\n`,
    );
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => this.#raw.destroy(), LINGER_MS);
  }
}
