import { createServer as createHttpServer, type IncomingMessage, STATUS_CODES } from 'node:http';
import {
  type AddressInfo,
  createServer as createNetServer,
  type Server,
  type Socket,
} from 'node:net';
import type { Duplex } from 'node:stream';
import { createServer as createTlsServer, type TLSSocket } from 'node:tls';
import { type WebSocket, WebSocketServer } from 'ws';
import { KIB, type LogFields, messageOf } from '../../util/index.ts';
import type { ListenOptions } from './link-interface.ts';
import { LINK_PATH, PAIR_REQUEST_BYTES_MAX, REVOKED_TEXT } from '../../protocol/mesh/hello.ts';
import {
  commonProtocol,
  PROTOCOLS,
  PROTOCOLS_HEADER,
  protocolsOf,
  protocolsText,
} from '../../protocol/version.ts';
import { listenAt } from '../../settings/listen-address.ts';
import { AdmissionGate, type Ticket } from './admission-gate.ts';
import { HalfLinks, type HalfLinksOptions } from './half-links.ts';
import { InboundConnection } from './inbound-connection.ts';
import { knockOf, KnockWaiters } from './knock.ts';
import { servePairing } from './pairing.ts';
import type { RefusalKind } from './refusal-log.ts';
import { exporterOf, HANDSHAKE_MS, peerKeyOf, tlsOptionsOf } from './tls-peer.ts';
import { checkUpgrade, type Upgrade } from './upgrade-check.ts';
import { SOCKET_OPTIONS } from './web-socket.ts';

const UPGRADE_HEADER_BYTES_MAX = 8 * KIB;
const NO_HEADER_COUNT_LIMIT = 0;

const SERVER_OPTIONS = { ...SOCKET_OPTIONS, noServer: true, clientTracking: false };

type LinkListenerOptions = HalfLinksOptions & Pick<ListenOptions, 'onPair'>;

/**
 * Accepts connections of other nodes, each after admission by address, TLS, a check of its key, and
 * the upgrade.
 */
export class LinkListener {
  readonly #options: LinkListenerOptions;
  readonly #halfLinks: HalfLinks;
  readonly #gate = new AdmissionGate();
  readonly #tcpServer = this.#newServer();
  #ipv6Server: Server | null = null;
  readonly #tls;
  // Limits the size of headers, not their number (`maxHeadersCount`): Node.js would drop further
  // ones unchecked.
  readonly #http = createHttpServer({ maxHeaderSize: UPGRADE_HEADER_BYTES_MAX });
  readonly #linkServer = new WebSocketServer(SERVER_OPTIONS);
  readonly #pairingServer = new WebSocketServer({
    ...SERVER_OPTIONS,
    maxPayload: PAIR_REQUEST_BYTES_MAX,
  });
  /** By `endpointsOf` their sockets. */
  readonly #inbound = new Map<string, InboundConnection>();
  readonly #knocks = new KnockWaiters();
  readonly #secured = new WeakMap<Duplex, InboundConnection>();

  constructor(options: LinkListenerOptions) {
    this.#options = options;
    this.#halfLinks = new HalfLinks(options);
    this.#tls = createTlsServer({
      ...tlsOptionsOf(options.local),
      requestCert: true,
      handshakeTimeout: HANDSHAKE_MS,
    });
    this.#serveTls();
    this.#serveHttp();
  }

  #newServer(): Server {
    const server = createNetServer({ noDelay: true }, (raw) => this.#accept(raw));
    // An error such as EMFILE on accept costs only that connection.
    return server.on('error', (error) =>
      this.#logRefusal('server_error', undefined, { detail: messageOf(error) }),
    );
  }

  #serveTls(): void {
    this.#tls.on('secureConnection', (socket) => this.#onSecured(socket));
    this.#tls.on('tlsClientError', (error, socket) => {
      const inbound = this.#inbound.get(endpointsOf(socket));
      this.#logRefusal('tls_failed', inbound, { detail: messageOf(error) });
      socket.destroy();
    });
  }

  /** Answers upgrades, and refuses all other requests. */
  #serveHttp(): void {
    for (const server of [this.#linkServer, this.#pairingServer]) {
      server.on('headers', (headers) =>
        headers.push(`${PROTOCOLS_HEADER}: ${protocolsText(PROTOCOLS)}`),
      );
    }

    this.#http.maxHeadersCount = NO_HEADER_COUNT_LIMIT;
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

  /**
   * @returns the port
   * @throws MeshError `port_in_use` or `io`
   */
  async listen(host: string, port: number): Promise<number> {
    const obstacle = await listenAt(this.#tcpServer, { host, port });
    if (obstacle !== null) throw obstacle;
    return (this.#tcpServer.address() as AddressInfo).port;
  }

  /** Begins or stops to listen on all IPv6 addresses as well, at the same port. Links stay. */
  setAlsoIpv6(isWanted: boolean): void {
    if (!isWanted || !this.#tcpServer.listening) {
      this.#ipv6Server?.close();
      this.#ipv6Server = null;
      return;
    }
    const { port } = this.#tcpServer.address() as AddressInfo;
    this.#ipv6Server ??= this.#newServer().listen({ host: '::', port, ipv6Only: true });
  }

  /** Frees the port. Links that are up stay. */
  async close(): Promise<void> {
    // The port is free at once. The callback of `close` would wait for all links, which live on.
    this.#tcpServer.close();
    this.setAlsoIpv6(false);
    this.#halfLinks.close('this node stops listening');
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
    const { local } = this.#options;
    const host = raw.remoteAddress;
    if (host === undefined) return void raw.destroy();

    const evict = (): void => {
      this.#logRefusal('evicted', undefined, { address: host });
      raw.resetAndDestroy();
    };
    const ticket = this.#gate.admit(host, performance.now(), evict);
    if (ticket !== null) return this.#handshake(raw, ticket);

    this.#knocks.listen(raw, knockOf(local.hello().mesh), (knocked) => {
      const memberTicket = knocked ? this.#gate.admitMember(host, performance.now(), evict) : null;
      if (memberTicket !== null) return this.#handshake(raw, memberTicket);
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

    const { local, peerLimits } = this.#options;
    const key = peerKeyOf(socket);
    inbound.key = key;
    if (key !== null && local.authorize(key.peer) === 'trusted') {
      const release = peerLimits.admitSocket(key.peer, performance.now());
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
      const statusText = kind === 'revoked' ? REVOKED_TEXT : (STATUS_CODES[status] ?? '');
      return inbound.refuse(socket, status, statusText);
    }

    const upgrade = checked.value;
    if (upgrade.kind === 'bulk' && !this.#halfLinks.has(upgrade.key.peer, upgrade.linkId)) {
      this.#logRefusal('unmatched_bulk', inbound);
      return inbound.refuse(socket, 409, 'Conflict');
    }

    const server = upgrade.kind === 'pair' ? this.#pairingServer : this.#linkServer;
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
    const carried = { socket, connection: request.socket };
    if (upgrade.kind === 'control')
      return this.#halfLinks.acceptControl(carried, key, inbound, protocols);
    if (upgrade.kind === 'bulk')
      return this.#halfLinks.acceptBulk(carried, key, inbound, upgrade.linkId);

    const context = {
      peer: key.peer,
      peerSpki: key.spki,
      remoteAddress: inbound.remoteAddress,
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
