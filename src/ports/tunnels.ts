import { randomUUID } from 'node:crypto';
import type { Socket } from 'node:net';
import { addCount, type JobId, type Logger, type NodeId } from '../util/index.ts';
import { STREAMS_MAX } from '../protocol/streams/stream-mux.ts';
import {
  type TunnelMessageOf,
  TUNNEL_WINDOW_BYTES,
  WIDE_TUNNEL_WINDOW_BYTES,
} from '../protocol/ports.ts';
import type { Peer } from '../mesh/index.ts';
import { dialLoopback, type LoopbackHost } from './loopback.ts';
import { Tunnel } from './tunnel.ts';

/**
 * The limit for connections with one other node. Their ring buffers take at most 248 MiB for each
 * direction.
 */
const TUNNELS_MAX = 512;
/**
 * New connections get the larger flow-control window only below this count. More connections fill a
 * link anyway.
 */
const WIDE_TUNNELS_MAX = 32;

export type TunnelLink = Pick<Peer, 'mux' | 'send'> & Partial<Pick<Peer, 'isHere'>>;

/** Where a connection leads: to a port of localhost on another node, for one job. */
export interface Destination {
  readonly node: NodeId;
  readonly job: JobId;
  readonly port: number;
}

interface Entry {
  readonly tunnel: Tunnel;
  readonly port: number;
  /** Whether it has the larger flow-control window. */
  readonly wide: boolean;
  /**
   * The job, if this node accepted the TCP connection and so sends `port.connect` on each new link;
   * else null.
   */
  readonly offeredFor: JobId | null;
}

interface TunnelsOptions {
  readonly log: Logger;
  readonly link: (node: NodeId) => TunnelLink | null;
  /** The addresses at which that node may reach the port for its job; null if it may not. */
  readonly admit: (asked: Destination) => readonly LoopbackHost[] | null;
}

export class Tunnels {
  readonly #options: TunnelsOptions;
  readonly #byNode = new Map<NodeId, Map<string, Entry>>();

  constructor(options: TunnelsOptions) {
    this.#options = options;
  }

  linkTo(node: NodeId): TunnelLink | null {
    return this.#options.link(node);
  }

  /**
   * Forwards a connection that was accepted here to another node. Without a link, the connection
   * waits for one.
   */
  forward(socket: Socket, { node, job, port }: Destination): void {
    if (!this.#makeRoom(node)) return void socket.on('error', () => undefined).resetAndDestroy();

    const wide = (this.#byNode.get(node)?.size ?? 0) < WIDE_TUNNELS_MAX;
    const id = randomUUID();
    const entry = this.#add(node, id, socket, { port, wide, offeredFor: job });
    this.#offer(node, id, entry);
  }

  receive(node: NodeId, message: TunnelMessageOf<'port.connect' | 'port.done'>): void {
    const existing = this.#byNode.get(node)?.get(message.id);
    if (message.t === 'port.done') return existing?.tunnel.onDone(message.is_whole);

    const link = this.linkTo(node);
    if (link === null) return;

    const { id, forth, back, received } = message;
    const canOpenStreams = link.mux.canOpen([forth, back]);
    const isNew = existing === undefined && received === null;
    const entry = isNew && canOpenStreams ? this.#connectIfAdmitted(node, message) : existing;

    if (entry === undefined) link.send({ t: 'port.done', id, is_whole: false });
    else if (canOpenStreams) entry.tunnel.answer(link.mux, back, forth, received ?? 0);
    else entry.tunnel.reset();
  }

  /** Connects to the server that another node asks for. Undefined if it may not, or has too many. */
  #connectIfAdmitted(node: NodeId, message: TunnelMessageOf<'port.connect'>): Entry | undefined {
    const { id, job, port, wide } = message;
    if (!this.#makeRoom(node)) return undefined;

    const hosts = this.#options.admit({ node, job, port });
    if (hosts === null) return undefined;
    return this.#add(node, id, dialLoopback(hosts, port), { port, wide, offeredFor: null });
  }

  linkUp(node: NodeId): void {
    for (const [id, entry] of this.#byNode.get(node) ?? []) {
      // A connection whose streams had both ended has not noticed the loss, and its `port.done` may
      // never come.
      entry.tunnel.awaitLink();
      this.#offer(node, id, entry);
    }
  }

  /**
   * Resets the connections with a node that lead to a server's port.
   * @param wereOffered true for those that were accepted here, whose server is there; false for the
   *   opposite
   */
  resetPort(node: NodeId, port: number, { wereOffered }: { wereOffered: boolean }): void {
    for (const entry of this.#byNode.get(node)?.values() ?? [])
      if (entry.port === port && (entry.offeredFor !== null) === wereOffered) entry.tunnel.reset();
  }

  resetAll(keeps: (node: NodeId) => boolean = () => false): void {
    for (const [node, entries] of this.#byNode)
      if (!keeps(node)) for (const { tunnel } of entries.values()) tunnel.reset();
  }

  /**
   * At the limit, resets a half-closed connection: its client may be long gone, while its server
   * keeps the socket. A timeout instead would cut off clients that end their request and wait long
   * for the answer.
   * @returns whether one more connection fits
   */
  #makeRoom(node: NodeId): boolean {
    const entries = this.#byNode.get(node);
    if (entries === undefined || entries.size < TUNNELS_MAX) return true;

    const expendable = mostExpendable([...entries.values()]);
    if (expendable !== undefined) {
      expendable.tunnel.reset();
      return true;
    }

    this.#options.log.warn('a connection through a port was reset: too many', {
      node,
      most: TUNNELS_MAX,
    });
    return false;
  }

  #add(node: NodeId, id: string, socket: Socket, about: Omit<Entry, 'tunnel'>): Entry {
    const entries = this.#byNode.get(node) ?? new Map<string, Entry>();
    const windowBytes = about.wide ? WIDE_TUNNEL_WINDOW_BYTES : TUNNEL_WINDOW_BYTES;
    const tunnel = new Tunnel(socket, windowBytes, {
      sendDone: (isWhole) => this.linkTo(node)?.send({ t: 'port.done', id, is_whole: isWhole }),
      onClosed: () => {
        entries.delete(id);
        if (entries.size === 0) this.#byNode.delete(node);
      },
    });
    const entry = { ...about, tunnel };
    this.#byNode.set(node, entries.set(id, entry));
    return entry;
  }

  #offer(node: NodeId, id: string, { tunnel, port, wide, offeredFor: job }: Entry): void {
    const link = this.linkTo(node);
    if (link === null || job === null) return;

    const hasRoomForBothStreams = link.mux.size + 2 <= STREAMS_MAX;
    if (!hasRoomForBothStreams) return tunnel.reset();

    link.send({ t: 'port.connect', id, job, port, wide, ...tunnel.offer(link.mux) });
  }
}

/** Picks the port with the most half-closed connections, and there the one that has been idle longest. */
function mostExpendable(entries: readonly Entry[]): Entry | undefined {
  const halfClosed = entries.filter(({ tunnel }) => tunnel.halfClosedQuietSinceMs !== null);
  const counts = new Map<number, number>();
  for (const { port } of halfClosed) addCount(counts, port);

  const countAt = ({ port }: Entry): number => counts.get(port) ?? 0;
  const sinceMs = ({ tunnel }: Entry): number => tunnel.halfClosedQuietSinceMs ?? 0;
  return halfClosed.toSorted((a, b) => countAt(b) - countAt(a) || sinceMs(a) - sinceMs(b))[0];
}
