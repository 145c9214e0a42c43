// A link is two WebSockets, and `HalfLinks` keeps the first until the second has come. The
// admission gate limits the connections of each address. A member that it refuses may still
// "knock": its first bytes name the mesh.
import { once } from 'node:events';
import { createServer as createHttpServer, type IncomingMessage, STATUS_CODES } from 'node:http';
import { type AddressInfo, createServer as createNetServer, type Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { createServer as createTlsServer, type TLSSocket } from 'node:tls';
import { type WebSocket, WebSocketServer } from 'ws';
import {
  err,
  KIB,
  type LogFields,
  MeshError,
  messageOf,
  ok,
  type Result,
  systemCodeOf,
} from '../../util/index.ts';
import type { Listening, ListenOptions } from './link-interface.ts';
import { DOUBLES_PROTOCOL } from '../../protocol/doubles.ts';
import {
  BULK_SUBPROTOCOL,
  CONTROL_SUBPROTOCOL,
  LINK_ID,
  LINK_ID_HEADER,
  LINK_PATH,
  PAIR_REQUEST_BYTES_MAX,
  PAIR_SUBPROTOCOL,
  REVOKED_TEXT,
} from '../../protocol/hello.ts';
import {
  commonProtocol,
  PROTOCOLS,
  PROTOCOLS_HEADER,
  protocolsOf,
  protocolsText,
} from '../../protocol/version.ts';
import {
  type AdmissionGate,
  type RefusalKind,
  type Ticket,
  formatAddress,
  knockOf,
  KnockWaiters,
} from './admission-gate.ts';
import { HalfLinks, type HalfLinksOptions } from './half-links.ts';
import { InboundConnection } from './inbound-connection.ts';
import { servePairing } from './pairing.ts';
import {
  avoidsProtocol,
  exporterOf,
  HANDSHAKE_MS,
  type LocalPeer,
  type PeerKey,
  peerKeyOf,
  tlsOptionsOf,
} from './tls-peer.ts';
import { SOCKET_OPTIONS } from './web-socket.ts';

const UPGRADE_HEADER_BYTES_MAX = 8 * KIB;

const SERVER_OPTIONS = { ...SOCKET_OPTIONS, noServer: true, clientTracking: false };

export interface LinkListenerOptions extends HalfLinksOptions, Pick<ListenOptions, 'onPair'> {
  readonly gate: AdmissionGate;
}

/**
 * Accepts connections of other nodes, each after admission by address, TLS, a check of its key, and
 * the upgrade.
 */
export class LinkListener {
  readonly #options: LinkListenerOptions;
  readonly #half: HalfLinks;
  readonly #tcpServer = createNetServer({ noDelay: true }, (raw) => this.#accept(raw));
  readonly #tls;
  // Limits the size of headers, not their number (`maxHeadersCount`): Node.js would drop further
  // ones unchecked.
  readonly #http = createHttpServer({ maxHeaderSize: UPGRADE_HEADER_BYTES_MAX });
  readonly #links = new WebSocketServer(SERVER_OPTIONS);
  readonly #pairs = new WebSocketServer({ ...SERVER_OPTIONS, maxPayload: PAIR_REQUEST_BYTES_MAX });
  readonly #inbound = new Map<string, InboundConnection>();
  readonly #knocks = new KnockWaiters();
  readonly #secured = new WeakMap<Duplex, InboundConnection>();

  constructor(options: LinkListenerOptions) {
    this.#options = options;
    this.#half = new HalfLinks(options);
    this.#tls = createTlsServer({
      ...tlsOptionsOf(options.local),
      requestCert: true,
      handshakeTimeout: HANDSHAKE_MS,
    });
    this.#tls.on('secureConnection', (socket) => this.#onSecured(socket));
    this.#tls.on('tlsClientError', (error, socket) => {
      this.#logRefusal('tls_failed', this.#inbound.get(endpointsOf(socket)), {
        detail: messageOf(error),
      });
      socket.destroy();
    });
    for (const server of [this.#links, this.#pairs]) {
      server.on('headers', (headers) =>
        headers.push(`${PROTOCOLS_HEADER}: ${protocolsText(PROTOCOLS)}`),
      );
    }
    this.#http.maxHeadersCount = 0;
    this.#http.on('upgrade', (request, socket, head) => this.#upgrade(request, socket, head));
    this.#http.on('request', (request, response) => {
      const isLinkPath = request.url === LINK_PATH;
      this.#logRefusal(isLinkPath ? 'not_websocket' : 'path', this.#secured.get(request.socket));
      response.writeHead(isLinkPath ? 426 : 404, { Connection: 'close', 'Content-Length': 0 });
      response.end(() => request.socket.destroySoon());
    });
    this.#http.on('clientError', (error, socket) => {
      const inbound = this.#secured.get(socket);
      this.#logRefusal('bad_http', inbound, { detail: messageOf(error) });
      if (inbound === undefined || !socket.writable) socket.destroy();
      else inbound.refuse(socket, 400, 'Bad Request');
    });
  }

  /** @throws MeshError `port_in_use` or `io` */
  async listen(host: string, port: number): Promise<Listening> {
    try {
      await once(this.#tcpServer.listen({ host, port }), 'listening');
    } catch (error) {
      throw bindError(error, formatAddress(host, port));
    }
    // An error such as EMFILE on accept costs only that connection.
    this.#tcpServer.on('error', (error) =>
      this.#logRefusal('flood', undefined, { detail: messageOf(error) }),
    );
    return { port: (this.#tcpServer.address() as AddressInfo).port, close: () => this.#close() };
  }

  /** Frees the port. Links that are up stay. */
  async #close(): Promise<void> {
    // The port is free at once. The callback of `close` would wait for all links, which live on.
    this.#tcpServer.close();
    this.#half.close('this node stops listening');
    this.#knocks.close();
    for (const inbound of this.#inbound.values()) inbound.drop();
    await new Promise((resolve) => setImmediate(resolve));
  }

  /**
   * Starts TLS. If the gate refuses the connection, it goes on only once its first bytes have named
   * the mesh.
   */
  #accept(raw: Socket): void {
    // A 'close' event follows, which does the rest. An error without a listener would end the
    // process.
    raw.on('error', () => raw.destroy());
    const { gate, local } = this.#options;
    const host = raw.remoteAddress;
    if (host === undefined) return void raw.destroy();
    const evict = (): void => {
      this.#logRefusal('evicted', undefined, { address: host });
      raw.resetAndDestroy();
    };
    const ticket = gate.admit(host, performance.now(), evict);
    if (ticket !== null) return this.#handshake(raw, ticket);
    this.#knocks.listen(raw, knockOf(local.hello().mesh), (knocked) => {
      const second = knocked ? gate.admitMember(host, performance.now(), evict) : null;
      if (second !== null) return this.#handshake(raw, second);
      this.#logRefusal('flood', undefined, { address: host, knocked });
      raw.resetAndDestroy();
    });
  }

  #handshake(raw: Socket, ticket: Ticket): void {
    const inbound = new InboundConnection(raw, ticket, () =>
      this.#logRefusal('handshake_timeout', inbound),
    );
    const endpoints = endpointsOf(raw);
    this.#inbound.set(endpoints, inbound);
    raw.once('close', () => this.#inbound.delete(endpoints));
    this.#tls.emit('connection', raw);
  }

  /** Checks the key. Strangers may go on, since they may want to pair. */
  #onSecured(socket: TLSSocket): void {
    socket.on('error', () => socket.destroy());
    const inbound = this.#inbound.get(endpointsOf(socket));
    if (inbound === undefined) return void socket.destroy();
    const { local, bounds } = this.#options;
    const key = peerKeyOf(socket, local.nodeIdOf);
    inbound.key = key;
    if (key !== null && local.authorize(key.peer, key.spki) === 'trusted') {
      const release = bounds.admitSocket(key.peer, performance.now());
      inbound.trust(release);
      if (release === null) {
        this.#logRefusal('peer_limit', inbound);
        return void socket.destroy();
      }
    }
    this.#secured.set(socket, inbound);
    this.#http.emit('connection', socket);
  }

  #upgrade(request: IncomingMessage, socket: Duplex, head: Buffer): void {
    const inbound = this.#secured.get(socket);
    if (inbound === undefined) return void socket.destroy();
    const checked = checkUpgrade(request, inbound.key, this.#options.local);
    if (!checked.ok) {
      const { status, kind } = checked.error;
      this.#logRefusal(kind, inbound);
      return inbound.refuse(
        socket,
        status,
        kind === 'revoked' ? REVOKED_TEXT : (STATUS_CODES[status] ?? ''),
      );
    }
    const upgrade = checked.value;
    if (upgrade.kind === 'bulk' && !this.#half.has(upgrade.key.peer, upgrade.linkId)) {
      this.#logRefusal('unmatched_bulk', inbound);
      return inbound.refuse(socket, 409, 'Conflict');
    }
    const server = upgrade.kind === 'pair' ? this.#pairs : this.#links;
    server.handleUpgrade(request, socket, head, (opened) =>
      this.#onUpgraded(opened, upgrade, inbound, request),
    );
  }

  #onUpgraded(
    socket: WebSocket,
    upgrade: Upgrade,
    inbound: InboundConnection,
    request: IncomingMessage,
  ): void {
    inbound.upgraded();
    const protocols = protocolsOf(request.headers[PROTOCOLS_HEADER]);
    const { key } = upgrade;
    if (upgrade.kind === 'control')
      return this.#half.acceptControl(socket, key, inbound, protocols);
    if (upgrade.kind === 'bulk') return this.#half.acceptBulk(socket, key, inbound, upgrade.linkId);
    const from = { peer: key.peer, peerSpki: key.spki, remoteAddress: inbound.remoteAddress };
    const context = {
      ...from,
      exporter: exporterOf(request.socket as TLSSocket),
      protocol: commonProtocol(protocols),
    };
    const onFault = (detail: string): void => this.#logRefusal('bad_pairing', inbound, { detail });
    servePairing(socket, { onPair: this.#options.onPair, context, onFault });
  }

  #logRefusal(
    kind: RefusalKind,
    inbound: InboundConnection | undefined,
    fields: LogFields = {},
  ): void {
    const from =
      inbound === undefined ? {} : { address: inbound.remoteAddress, peer: inbound.key?.peer };
    this.#options.refusals.note(kind, { ...from, ...fields });
  }
}

/** Identifies a connection by either its TCP or its TLS socket. */
const endpointsOf = (socket: Socket): string =>
  `${socket.remoteAddress}|${socket.remotePort}|${socket.localAddress}`;

function bindError(error: unknown, at: string): MeshError {
  const remedy = 'Choose another with --listen HOST:PORT';
  if (systemCodeOf(error) !== 'EADDRINUSE')
    return new MeshError('io', `cannot listen at ${at}: ${messageOf(error)}. ${remedy}`, error);
  const text = `${at} is in use by another program, so no peer could connect. ${remedy}, or stop what listens there`;
  return new MeshError('port_in_use', text, error);
}

type Upgrade =
  | { readonly kind: 'control' | 'pair'; readonly key: PeerKey }
  | { readonly kind: 'bulk'; readonly key: PeerKey; readonly linkId: string };
type Checked = Result<Upgrade, { readonly status: number; readonly kind: RefusalKind }>;

const refuse = (status: number, kind: RefusalKind): Checked => err({ status, kind });

/**
 * Checks an upgrade by its headers and the key that TLS proved. An `Origin` header means a browser,
 * and no web page may connect. The reply must tell a stranger nothing about the mesh.
 */
function checkUpgrade(request: IncomingMessage, key: PeerKey | null, local: LocalPeer): Checked {
  const { headers } = request;
  if (request.url !== LINK_PATH) return refuse(404, 'path');
  if (headers.origin !== undefined || headers['sec-websocket-origin'] !== undefined)
    return refuse(403, 'origin');
  if (request.method !== 'GET' || headers.upgrade?.toLowerCase() !== 'websocket')
    return refuse(426, 'not_websocket');
  if (headers['sec-websocket-version'] !== '13') return refuse(426, 'not_websocket');
  const subprotocol = headers['sec-websocket-protocol'];
  if (
    subprotocol !== CONTROL_SUBPROTOCOL &&
    subprotocol !== BULK_SUBPROTOCOL &&
    subprotocol !== PAIR_SUBPROTOCOL
  ) {
    return refuse(400, 'subprotocol');
  }
  if (key === null) return refuse(401, 'no_certificate');
  // A double of this node may link, so that both learn of each other.
  const { newest } = protocolsOf(headers[PROTOCOLS_HEADER]);
  const mayBeDouble = newest >= DOUBLES_PROTOCOL && subprotocol !== PAIR_SUBPROTOCOL;
  if (key.peer === local.nodeId && !mayBeDouble) return refuse(403, 'self');
  const trust = local.authorize(key.peer, key.spki);
  if (trust === 'revoked') return refuse(403, 'revoked');
  if (subprotocol === PAIR_SUBPROTOCOL) return ok({ kind: 'pair', key });
  if (trust !== 'trusted') return refuse(403, 'untrusted');
  if (avoidsProtocol(local, newest)) return refuse(503, 'earlier_release');
  if (subprotocol === CONTROL_SUBPROTOCOL) return ok({ kind: 'control', key });
  const linkId = headers[LINK_ID_HEADER];
  if (typeof linkId !== 'string' || !LINK_ID.test(linkId)) return refuse(409, 'unmatched_bulk');
  return ok({ kind: 'bulk', key, linkId });
}
