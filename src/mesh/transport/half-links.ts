import type { WebSocket } from 'ws';
import type { NodeId } from '../../util/index.ts';
import type { CarriedSocket } from './arriving-bytes.ts';
import type { ListenOptions } from './link-interface.ts';
import {
  type Hello,
  type HelloFault,
  type HelloRefusal,
  readHello,
} from '../../protocol/mesh/hello.ts';
import {
  commonProtocol,
  PROTOCOLS,
  protocolsText,
  type ProtocolRange,
} from '../../protocol/version.ts';
import type { InboundConnection } from './inbound-connection.ts';
import type { PeerLimits } from './peer-limits.ts';
import type { RefusalLog } from './refusal-log.ts';
import { type LinkState, PeerSocketLink } from './peer-socket-link.ts';
import { helloOf, type LocalPeer, type PeerKey } from './tls-peer.ts';
import {
  bytesOf,
  CLOSE_HELLO_REFUSED,
  CLOSE_OVERFLOW,
  CLOSE_TOO_LATE,
  CLOSE_VIOLATION,
  closeSocket,
} from './web-socket.ts';

/**
 * Time from the upgrade of the control socket until both sockets are up and both hellos were
 * exchanged.
 */
const LINK_UP_MS = 5_000;

export interface HalfLinksOptions extends Pick<ListenOptions, 'onLink' | 'onRefused'> {
  readonly local: LocalPeer;
  readonly linkState: LinkState;
  readonly peerLimits: PeerLimits;
  readonly refusals: RefusalLog;
}

/** A link whose hellos are exchanged, and that lacks its bulk socket. */
interface HalfLink {
  readonly link: PeerSocketLink;
  /** Called when the bulk socket has come. */
  readonly complete: () => void;
}

/**
 * Builds links on the listening side: a control socket with hellos, then a bulk socket with its key
 * and link id.
 */
export class HalfLinks {
  readonly #options: HalfLinksOptions;
  /** By `halfLinkKey`. */
  readonly #awaitingBulk = new Map<string, HalfLink>();
  readonly #awaitingHello = new Set<WebSocket>();

  constructor(options: HalfLinksOptions) {
    this.#options = options;
  }

  has(peer: NodeId, linkId: string): boolean {
    return this.#awaitingBulk.has(halfLinkKey(peer, linkId));
  }

  /**
   * Exchanges hellos on the first socket of a link, which then waits for `acceptBulk`. A wrong
   * hello closes it.
   */
  acceptControl(
    control: CarriedSocket,
    key: PeerKey,
    inbound: InboundConnection,
    theirProtocols: ProtocolRange,
  ): void {
    const { socket } = control;
    const stopTimer = this.#watchUntilUp(socket, key, inbound);
    const refuse = (fault: HelloFault): void => this.#refuse(socket, key, inbound, fault);
    const protocol = commonProtocol(theirProtocols);
    if (protocol === null) return refuse({ code: 'protocol_mismatch', theirs: theirProtocols });

    this.#awaitingHello.add(socket);
    // The link is made within the message event, so that no message that follows the hello is lost.
    socket.once('message', (data, isBinary) => {
      this.#awaitingHello.delete(socket);
      if (socket.readyState !== socket.OPEN) return;
      if (isBinary) return refuse({ code: 'bad_hello', detail: 'binary' });

      const { mesh } = this.#options.local.hello();
      const hello = readHello(bytesOf(data).toString('utf8'), mesh, protocol);
      if (!hello.ok) return refuse(hello.error);
      const greeting = { hello: hello.value, peerProtocol: theirProtocols.newest };
      this.#makeHalf(control, key, inbound, greeting, stopTimer);
    });
  }

  /**
   * Closes a control socket that fails before its hello, or whose link is not up in time.
   * @returns a function that ends the time limit
   */
  #watchUntilUp(socket: WebSocket, key: PeerKey, inbound: InboundConnection): () => void {
    const from = { peer: key.peer, address: inbound.remoteAddress };
    const noteBadHello = (detail: string): void =>
      this.#options.refusals.note('bad_hello', { ...from, detail });

    const timer = setTimeout(() => {
      noteBadHello('too late');
      closeSocket(socket, CLOSE_TOO_LATE, 'the link was not up in time');
    }, LINK_UP_MS);
    socket.once('close', () => {
      clearTimeout(timer);
      this.#awaitingHello.delete(socket);
    });
    socket.on('error', (error) => {
      if (!this.#awaitingHello.has(socket)) return;
      noteBadHello(error.message);
      socket.terminate();
    });
    return () => clearTimeout(timer);
  }

  /** Completes a link with its second (bulk) socket. Closes that socket if no link waits for it. */
  acceptBulk(bulk: CarriedSocket, key: PeerKey, inbound: InboundConnection, linkId: string): void {
    const half = this.#awaitingBulk.get(halfLinkKey(key.peer, linkId));
    if (half === undefined)
      return closeSocket(bulk.socket, CLOSE_VIOLATION, 'no control socket waits for this one');

    half.complete();
    half.link.joinBulk(bulk);
    inbound.markLinked();
    this.#options.peerLimits.linkUp(key.peer, performance.now());
    this.#options.onLink(half.link);
  }

  /** Closes the links that are still being built. Complete ones stay. */
  close(reason: string): void {
    for (const socket of this.#awaitingHello) closeSocket(socket, CLOSE_TOO_LATE, reason);
    for (const { link } of this.#awaitingBulk.values()) link.close(reason);
  }

  #makeHalf(
    control: CarriedSocket,
    key: PeerKey,
    inbound: InboundConnection,
    { hello, peerProtocol }: { readonly hello: Hello; readonly peerProtocol: number },
    stopTimer: () => void,
  ): void {
    const { socket } = control;
    const { peerLimits, local, linkState, refusals } = this.#options;
    const id = halfLinkKey(key.peer, hello.link_id);
    if (this.#awaitingBulk.has(id) || !peerLimits.canLink(key.peer)) {
      refusals.note('peer_limit', { peer: key.peer, address: inbound.remoteAddress });
      return closeSocket(socket, CLOSE_OVERFLOW, 'this peer holds too many links');
    }

    let isUp = false;
    const onClosed = (): void => {
      if (isUp) peerLimits.linkDown(key.peer);
      else this.#awaitingBulk.delete(id);
    };
    const { remoteAddress, localHost } = inbound;
    const link = new PeerSocketLink(control, {
      key,
      hello,
      peerProtocol,
      dialledByUs: false,
      remoteAddress,
      localHost,
      linkState,
      onClosed,
    });
    const complete = (): void => {
      isUp = true;
      stopTimer();
      this.#awaitingBulk.delete(id);
      inbound.markLinked();
    };

    this.#awaitingBulk.set(id, { link, complete });
    socket.send(JSON.stringify(helloOf(local, hello.link_id, hello.protocol)));
  }

  #refuse(socket: WebSocket, key: PeerKey, inbound: InboundConnection, fault: HelloFault): void {
    const refusal: HelloRefusal = { type: 'refuse', code: fault.code, protocol: PROTOCOLS.newest };
    socket.send(JSON.stringify(refusal));
    closeSocket(socket, CLOSE_HELLO_REFUSED, fault.code);

    const { refusals, onRefused } = this.#options;
    const from = { peer: key.peer, address: inbound.remoteAddress };
    if (fault.code === 'bad_hello') refusals.note(fault.code, { ...from, detail: fault.detail });
    else if (fault.code === 'wrong_mesh')
      refusals.note(fault.code, { ...from, theirs: fault.theirs });
    else refusals.note(fault.code, { ...from, theirs: protocolsText(fault.theirs) });
    onRefused?.({ peer: key.peer, fault });
  }
}

/**
 * The map key includes the peer's id, so a bulk socket can only join a control socket of the same
 * peer.
 */
const halfLinkKey = (peer: NodeId, linkId: string): string => `${peer}/${linkId}`;
