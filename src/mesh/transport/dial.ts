import { connect, type TLSSocket } from 'node:tls';
import { randomBytes } from 'node:crypto';
import { WebSocket } from 'ws';
import { type NodeId, type Result, base32, err, ok, systemCodeOf } from '../../util/index.ts';
import { deadline, pause } from '../../platform/pause.ts';
import type { Address, DialFailure, PeerLink } from './link-interface.ts';
import {
  BULK_SUBPROTOCOL,
  CONTROL_SUBPROTOCOL,
  LINK_ID_HEADER,
  LINK_PATH,
  type PAIR_SUBPROTOCOL,
  readHelloAnswer,
} from '../../protocol/mesh/hello.ts';
import {
  commonProtocol,
  type ProtocolRange,
  PROTOCOLS,
  PROTOCOLS_HEADER,
  protocolsOf,
  protocolsText,
} from '../../protocol/version.ts';
import {
  failureOfError,
  failureOfHello,
  failureOfProtocol,
  failureOfStatus,
} from './dial-failures.ts';
import { knockOf } from './knock.ts';
import { localHostOf, remoteAddressOf } from './remote-address.ts';
import {
  HANDSHAKE_MS,
  helloOf,
  type LocalPeer,
  type PeerKey,
  peerKeyOf,
  tlsOptionsOf,
} from './tls-peer.ts';
import type { CarriedSocket } from './arriving-bytes.ts';
import { type LinkState, PeerSocketLink } from './peer-socket-link.ts';
import {
  bytesOf,
  CLOSE_HELLO_REFUSED,
  CLOSE_TOO_LATE,
  closeSocket,
  closeText,
  SOCKET_OPTIONS,
} from './web-socket.ts';
import { openSshPipe } from './ssh-pipe.ts';

/** One attempt to reach a node, for a link or a pairing. */
export interface Dial extends Address {
  readonly local: LocalPeer;
  /** The dialled address as text, for messages. */
  readonly at: string;
  /** Aborted when the time is up or the dial is cancelled. The reason is a DialFailure. */
  readonly givenUp: AbortSignal;
}

/** @returns a function that unsubscribes */
export function onGiveUp({ givenUp }: Dial, onFailure: (failure: DialFailure) => void): () => void {
  const report = (): void => queueMicrotask(() => onFailure(givenUp.reason as DialFailure));
  if (givenUp.aborted) report();
  givenUp.addEventListener('abort', report, { once: true });
  return () => givenUp.removeEventListener('abort', report);
}

/** The other end of a connection: `host:port`, or the ssh URL that leads to it. */
export const remoteOf = (dial: Dial, socket: TLSSocket): string =>
  dial.ssh === true ? dial.at : remoteAddressOf(socket);

export type Dialled<T> = Result<T, DialFailure>;

interface SecureConnection {
  readonly socket: TLSSocket;
  readonly key: PeerKey;
}

/** Checks the other node's key before any application data is sent to it. Null accepts the key. */
type KeyCheck = (key: PeerKey) => DialFailure | null;

/**
 * The rule for links: the key must be trusted, and the expected one if there is one. Our own key
 * passes only if it is expected.
 */
function keyCheckForLink(dial: Dial, expectedPeer: NodeId | null): KeyCheck {
  const { local, at } = dial;
  return (key) => {
    if (expectedPeer !== null && key.peer !== expectedPeer)
      return keyCheckForKey(dial, expectedPeer)(key);
    if (key.peer === local.nodeId && expectedPeer === null)
      return { kind: 'other', message: `${at} is this node itself`, isOwnKey: true };

    const trust = local.authorize(key.peer);
    if (trust === 'trusted') return null;
    return {
      kind: 'untrusted',
      message: `the node at ${at} is not in this mesh (${key.peer} is ${trust})`,
    };
  };
}

/** The rule for pairings and for a link's second socket: exactly this key. */
export function keyCheckForKey({ at, local }: Dial, expected: NodeId): KeyCheck {
  return ({ peer }) => {
    if (peer === expected) return null;
    const message = `${at} has the key of ${peer}, not of ${expected}`;
    return { kind: 'wrong_key', message, ...(peer === local.nodeId ? { isOwnKey: true } : {}) };
  };
}

/**
 * Pause before the next attempt if a connection was cut during TLS, since the other node may be
 * flooded.
 */
const RETRY_MIN_MS = 100;
const RETRY_SPREAD_MS = 200;
/** Through ssh, TLS begins after ssh has connected, logged in and started `meshwork link`. */
const SSH_HANDSHAKE_MS = 15_000;

/**
 * Connects by TLS and checks the key. If a flooded node cuts TLS off, connects again until the dial
 * is given up.
 */
export async function connectSecure(
  dial: Dial,
  knock: string,
  checkKey: KeyCheck,
): Promise<Dialled<SecureConnection>> {
  for (;;) {
    const outcome = await tryConnect(dial, knock, checkKey);
    if (outcome !== 'cut') return outcome;
    await pause(RETRY_MIN_MS + Math.random() * RETRY_SPREAD_MS, dial.givenUp);
    if (!dial.givenUp.aborted) continue;

    const failure = dial.givenUp.reason as DialFailure;
    const message = `${dial.at} cuts connections off before TLS: it is overloaded, or no node`;
    return err(failure.kind === 'timeout' ? { kind: 'other', message } : failure);
  }
}

/** `cut`: the connection was closed during TLS, and another attempt may succeed. */
function tryConnect(
  dial: Dial,
  knock: string,
  checkKey: KeyCheck,
): Promise<Dialled<SecureConnection> | 'cut'> {
  const { local, host, port, at } = dial;
  const handshakeMs = dial.ssh === true ? SSH_HANDSHAKE_MS : HANDSHAKE_MS;
  return new Promise((resolve) => {
    const pipe =
      dial.ssh === true ? openSshPipe(dial, local.sshKey, (failure) => fail(failure)) : null;
    const way = pipe === null ? { host, port } : { socket: pipe.stream };
    const socket = connect({ ...tlsOptionsOf(local), ...way, servername: knock });

    const settle = (outcome: Dialled<SecureConnection> | 'cut'): void => {
      clearTimeout(timer);
      unsubscribe();
      if (outcome === 'cut' || !outcome.ok) socket.destroy();
      resolve(outcome);
    };
    const fail = (failure: DialFailure): void => settle(err(failure));
    const late = {
      kind: 'timeout',
      message: `${at} did not finish TLS within ${handshakeMs / 1000} s`,
    } as const;
    const timer = deadline(() => fail(late), handshakeMs);

    // This listener stays for the socket's whole life: an error without a listener would end the
    // process.
    socket.on('error', (error) => {
      // If ssh has exited, its own error message is reported instead of this socket error.
      if (pipe !== null && !isTlsFault(error)) return;
      settle(isReset(error) ? 'cut' : err(failureOfError(error, at)));
    });
    socket.once('close', () => (pipe === null ? settle('cut') : pipe.end()));
    socket.once('secureConnect', () => {
      const key = peerKeyOf(socket);
      if (key === null)
        return fail({ kind: 'wrong_key', message: `${at} shows no key of a kind that nodes have` });
      const failure = checkKey(key);
      settle(failure === null ? ok({ socket, key }) : err(failure));
    });
    const unsubscribe = onGiveUp(dial, fail);
  });
}

/**
 * Whether the other side closed the TCP connection during TLS, as opposed to rejecting something
 * that we sent.
 */
const isReset = (error: unknown): boolean => ['ECONNRESET', 'EPIPE'].includes(systemCodeOf(error));

const isTlsFault = (error: unknown): boolean => /^(?:EPROTO|ERR_SSL)/.test(systemCodeOf(error));

const LINK_ID_BYTES = 16;

type Connecting = Promise<Dialled<SecureConnection>>;

/**
 * Connects to a peer as for a link, and hangs up.
 * @returns null if the peer has answered
 */
export async function dialAndHangUp(dial: Dial, peer: NodeId): Promise<DialFailure | null> {
  const knock = knockOf(dial.local.hello().mesh);
  const connection = await connectSecure(dial, knock, keyCheckForKey(dial, peer));
  if (!connection.ok) return connection.error;
  connection.value.socket.destroySoon();
  return null;
}

export function dialLink(
  dial: Dial,
  expected: NodeId | null,
  linkState: LinkState,
): Promise<Dialled<PeerLink>> {
  const knock = knockOf(dial.local.hello().mesh);
  const checkKey = keyCheckForLink(dial, expected);
  return dial.ssh === true
    ? linkThroughSsh(dial, linkState, knock, checkKey)
    : linkDirectly(dial, linkState, knock, checkKey);
}

async function linkDirectly(
  dial: Dial,
  linkState: LinkState,
  knock: string,
  checkKey: KeyCheck,
): Promise<Dialled<PeerLink>> {
  const first = await connectSecure(dial, knock, checkKey);
  if (!first.ok) return first;
  return linkOver(dial, linkState, first.value, (peer) =>
    connectSecure(dial, knock, keyCheckForKey(dial, peer)),
  );
}

/**
 * Makes both connections at once: ssh is slow, and a peer does not wait long for the second socket
 * once it has the first.
 */
async function linkThroughSsh(
  dial: Dial,
  linkState: LinkState,
  knock: string,
  checkKey: KeyCheck,
): Promise<Dialled<PeerLink>> {
  const open = (): Connecting => connectSecure(dial, knock, checkKey);
  const [first, second] = await Promise.all([open(), open()]);
  const fail = (failure: DialFailure): Dialled<never> => {
    for (const one of [first, second]) if (one.ok) one.value.socket.destroy();
    return err(failure);
  };

  if (!first.ok) return fail(first.error);
  if (!second.ok) return fail(second.error);
  const keyMismatch = keyCheckForKey(dial, first.value.key.peer)(second.value.key);
  if (keyMismatch !== null) return fail(keyMismatch);

  const link = await linkOver(dial, linkState, first.value, () => Promise.resolve(second));
  return link.ok ? link : fail(link.error);
}

/**
 * Makes the link over a first connection, and calls `connectSecond` once the peer has answered the
 * hello.
 */
async function linkOver(
  dial: Dial,
  linkState: LinkState,
  first: SecureConnection,
  connectSecond: (peer: PeerLink['peer']) => Connecting,
): Promise<Dialled<PeerLink>> {
  const control = await openSocket(dial, first, CONTROL_SUBPROTOCOL);
  if (!control.ok) return control;

  const linkId = base32(randomBytes(LINK_ID_BYTES));
  const half = await exchangeHello(dial, control.value, first, linkId, linkState);
  if (!half.ok) return half;
  const link = half.value;

  const second = await connectSecond(link.peer);
  // The peer may send at once, so the socket must join the link within the open event.
  const onOpen = (bulk: CarriedSocket): void => link.joinBulk(bulk);
  const bulk = second.ok
    ? await openSocket(dial, second.value, BULK_SUBPROTOCOL, { linkId, onOpen })
    : second;
  if (!bulk.ok) {
    link.close(bulk.error.message);
    return bulk;
  }

  if (link.endReason === null) return ok(link);
  return err({ kind: 'other', message: `the link to ${dial.at} ended: ${link.endReason}` });
}

type Subprotocol = typeof CONTROL_SUBPROTOCOL | typeof BULK_SUBPROTOCOL | typeof PAIR_SUBPROTOCOL;

interface OpenedSocket {
  readonly socket: WebSocket;
  /** The number for the hellos, and the other node's own. */
  readonly protocol: number;
  readonly peerProtocol: number;
}

/**
 * Upgrades a checked connection to a WebSocket. For a link's second socket, `bulk.onOpen` runs
 * before any message.
 */
export async function openSocket(
  dial: Dial,
  connection: SecureConnection,
  subprotocol: Subprotocol,
  bulk?: { readonly linkId: string; readonly onOpen: (opened: CarriedSocket) => void },
): Promise<Dialled<OpenedSocket>> {
  return new Promise((resolve) => {
    const socket = requestUpgrade(connection, subprotocol, bulk?.linkId);
    let theirProtocols: ProtocolRange = protocolsOf(undefined);
    let settled = false;
    const settle = (outcome: Dialled<OpenedSocket>): void => {
      if (settled) return;
      settled = true;
      unsubscribe();
      if (!outcome.ok) {
        socket.terminate();
        connection.socket.destroy();
      }
      resolve(outcome);
    };

    socket.on('error', (error) => settle(err(failureOfError(error, dial.at))));
    socket.once('close', () =>
      settle(err({ kind: 'other', message: `${dial.at} closed the connection` })),
    );
    socket.once('unexpected-response', (_request, response) => {
      response.resume();
      settle(err(failureOfStatus(response, dial.at)));
    });
    socket.once(
      'upgrade',
      (response) => (theirProtocols = protocolsOf(response.headers[PROTOCOLS_HEADER])),
    );
    socket.once('open', () => {
      if (settled) return;
      const protocol = commonProtocol(theirProtocols);
      if (protocol === null) return settle(err(failureOfProtocol(theirProtocols, dial.at)));
      bulk?.onOpen({ socket, connection: connection.socket });
      settle(ok({ socket, protocol, peerProtocol: theirProtocols.newest }));
    });
    const unsubscribe = onGiveUp(dial, (failure) => settle(err(failure)));
  });
}

/** @param linkId names the link that a bulk socket is to join */
function requestUpgrade(
  { socket }: SecureConnection,
  subprotocol: Subprotocol,
  linkId: string | undefined,
): WebSocket {
  const headers: Record<string, string> = { [PROTOCOLS_HEADER]: protocolsText(PROTOCOLS) };
  if (linkId !== undefined) headers[LINK_ID_HEADER] = linkId;

  // The URL's host is only a header, since the connection exists already.
  return new WebSocket(`wss://meshwork${LINK_PATH}`, subprotocol, {
    ...SOCKET_OPTIONS,
    headers,
    createConnection: () => socket,
    followRedirects: false,
    // TLS encrypts already, and `ws` skips masking if the mask is zeros. Masks only guard proxies
    // (RFC 6455 §5.3).
    generateMask: (mask) => mask.fill(0),
  });
}

/** Resolves with a link that still lacks its bulk socket. */
async function exchangeHello(
  dial: Dial,
  { socket: control, protocol, peerProtocol }: OpenedSocket,
  connection: SecureConnection,
  linkId: string,
  linkState: LinkState,
): Promise<Dialled<PeerSocketLink>> {
  const { local, at } = dial;
  const { mesh } = local.hello();
  // Read now, since a closed connection has no address.
  const remoteAddress = remoteOf(dial, connection.socket);
  const localHost = localHostOf(connection.socket);
  const facts = { key: connection.key, dialledByUs: true, remoteAddress, localHost, linkState };

  return new Promise((resolve) => {
    const settle = (outcome: Dialled<PeerSocketLink>): void => {
      unsubscribe();
      control.off('close', onClose);
      resolve(outcome);
    };
    const fail = (failure: DialFailure, closeCode: number): void => {
      settle(err(failure));
      closeSocket(control, closeCode, failure.message);
    };
    const onClose = (code: number, reason: Buffer): void => {
      const message = `${at} closed the connection: ${closeText(code, reason)}`;
      fail({ kind: 'other', message }, code);
    };

    control.once('close', onClose);
    control.once('message', (data, isBinary) => {
      const refuse = (fault: Parameters<typeof failureOfHello>[0]): void =>
        fail(failureOfHello(fault, at), CLOSE_HELLO_REFUSED);
      if (isBinary) return refuse({ code: 'bad_hello', detail: 'binary' });
      const hello = readHelloAnswer(bytesOf(data).toString('utf8'), mesh, protocol);
      if (!hello.ok) return refuse(hello.error);
      if (hello.value.link_id !== linkId)
        return refuse({ code: 'bad_hello', detail: 'another link id' });

      // Made within the message event, because more messages may follow in the same packet.
      const carried = { socket: control, connection: connection.socket };
      settle(ok(new PeerSocketLink(carried, { ...facts, hello: hello.value, peerProtocol })));
    });
    const unsubscribe = onGiveUp(dial, (failure) => fail(failure, CLOSE_TOO_LATE));

    control.send(JSON.stringify(helloOf(local, linkId, protocol)));
  });
}
