import { randomBytes } from 'node:crypto';
import { WebSocket } from 'ws';
import { base32, err, type NodeId, ok } from '../../util/index.ts';
import type { PeerLink } from './link-interface.ts';
import {
  BULK_SUBPROTOCOL,
  CONTROL_SUBPROTOCOL,
  LINK_ID_HEADER,
  LINK_PATH,
  type PAIR_SUBPROTOCOL,
  readHelloAnswer,
} from '../../protocol/hello.ts';
import {
  commonProtocol,
  PROTOCOLS,
  PROTOCOLS_HEADER,
  protocolsOf,
  protocolsText,
  type ProtocolRange,
} from '../../protocol/version.ts';
import {
  connectSecure,
  type Dial,
  type Dialled,
  failureOfError,
  failureOfHello,
  failureOfProtocol,
  failureOfStatus,
  type KeyCheck,
  keyCheckForKey,
  keyCheckForLink,
  onDue,
  remoteOf,
  type SecureConnection,
} from './dial.ts';
import { knockOf } from './knock.ts';
import { type LinkState, PeerSocketLink } from './peer-socket-link.ts';
import { helloOf } from './tls-peer.ts';
import { bytesOf, CLOSE_HELLO_REFUSED, CLOSE_TOO_LATE, closeSocket, closeText, SOCKET_OPTIONS } from './web-socket.ts';

type Connecting = Promise<Dialled<SecureConnection>>;

/** Makes a link to a peer: control socket, hellos in both directions, bulk socket. */
export async function dialLink(dial: Dial, expected: NodeId | null, linkState: LinkState): Promise<Dialled<PeerLink>> {
  const knock = knockOf(dial.local.hello().mesh);
  const connect = (checkKey: KeyCheck): Connecting => connectSecure(dial, knock, checkKey);
  const checkKey = keyCheckForLink(dial, expected);
  if (dial.ssh !== true) {
    const first = await connect(checkKey);
    return first.ok ? linkOver(dial, linkState, first.value, (peer) => connect(keyCheckForKey(dial, peer))) : first;
  }
  // Both connect at once: ssh is slow, and a peer does not wait long for the second socket once it has the first.
  const [first, second] = await Promise.all([connect(checkKey), connect(checkKey)]);
  const end = <T extends Dialled<unknown>>(failure: T): T => {
    for (const one of [first, second]) if (one.ok) one.value.socket.destroy();
    return failure;
  };
  if (!first.ok) return end(first);
  if (!second.ok) return end(second);
  const wrong = keyCheckForKey(dial, first.value.key.peer)(second.value.key);
  if (wrong !== null) return end(err(wrong));
  const link = await linkOver(dial, linkState, first.value, () => Promise.resolve(second));
  return link.ok ? link : end(link);
}

/** Makes the link over a first connection, and calls `connectSecond` once the peer has answered the hello. */
async function linkOver(
  dial: Dial,
  linkState: LinkState,
  first: SecureConnection,
  connectSecond: (peer: PeerLink['peer']) => Connecting,
): Promise<Dialled<PeerLink>> {
  const control = await openSocket(dial, first, CONTROL_SUBPROTOCOL);
  if (!control.ok) return control;
  const linkId = base32(randomBytes(16));
  const half = await exchangeHello(dial, control.value, first, linkId, linkState);
  if (!half.ok) return half;
  const link = half.value;
  const second = await connectSecond(link.peer);
  // The peer may send at once, so the socket must join the link within the open event.
  const onOpen = (bulk: WebSocket): void => link.joinBulk(bulk);
  const bulk = second.ok ? await openSocket(dial, second.value, BULK_SUBPROTOCOL, { linkId, onOpen }) : second;
  if (!bulk.ok) {
    link.close(bulk.error.message);
    return bulk;
  }
  if (link.endReason === null) return ok(link);
  return err({ kind: 'other', message: `the link to ${dial.at} ended: ${link.endReason}` });
}

export interface OpenedSocket {
  readonly socket: WebSocket;
  readonly protocol: number;
}

/** Upgrades a connection whose key was checked. `bulk` is for a link's second socket: `onOpen` comes before any message. */
export async function openSocket(
  dial: Dial,
  connection: SecureConnection,
  subprotocol: typeof CONTROL_SUBPROTOCOL | typeof BULK_SUBPROTOCOL | typeof PAIR_SUBPROTOCOL,
  bulk?: { readonly linkId: string; readonly onOpen: (socket: WebSocket) => void },
): Promise<Dialled<OpenedSocket>> {
  return new Promise((resolve) => {
    // The URL's host is only a header, since the connection exists already.
    const socket = new WebSocket(`wss://meshwork${LINK_PATH}`, subprotocol, {
      ...SOCKET_OPTIONS,
      headers: { [PROTOCOLS_HEADER]: protocolsText(PROTOCOLS), ...(bulk && { [LINK_ID_HEADER]: bulk.linkId }) },
      createConnection: () => connection.socket,
      followRedirects: false,
      // TLS encrypts already, and `ws` need not apply a mask of zeros. Masks are about proxies (RFC 6455 §5.3).
      generateMask: (mask) => mask.fill(0),
    });
    let theirs: ProtocolRange = protocolsOf(undefined);
    let settled = false;
    const settle = (outcome: Dialled<OpenedSocket>): void => {
      if (settled) return;
      settled = true;
      forget();
      if (!outcome.ok) {
        socket.terminate();
        connection.socket.destroy();
      }
      resolve(outcome);
    };
    socket.on('error', (error) => settle(err(failureOfError(error, dial.at))));
    socket.once('close', () => settle(err({ kind: 'other', message: `${dial.at} closed the connection` })));
    socket.once('unexpected-response', (_request, response) => {
      response.resume();
      settle(err(failureOfStatus(response, dial.at)));
    });
    socket.once('upgrade', (response) => (theirs = protocolsOf(response.headers[PROTOCOLS_HEADER])));
    socket.once('open', () => {
      if (settled) return;
      const protocol = commonProtocol(theirs);
      if (protocol === null) return settle(err(failureOfProtocol(theirs, dial.at)));
      bulk?.onOpen(socket);
      settle(ok({ socket, protocol }));
    });
    const forget = onDue(dial, (failure) => settle(err(failure)));
  });
}

/** Resolves with a link that still lacks its bulk socket. */
async function exchangeHello(
  dial: Dial,
  { socket: control, protocol }: OpenedSocket,
  connection: SecureConnection,
  linkId: string,
  linkState: LinkState,
): Promise<Dialled<PeerSocketLink>> {
  const { local, at } = dial;
  const { mesh } = local.hello();
  // Read now, since a closed connection has no address.
  const remoteAddress = remoteOf(dial, connection.socket);
  return new Promise((resolve) => {
    const settle = (outcome: Dialled<PeerSocketLink>, code: number): void => {
      forget();
      control.off('close', onClose);
      if (!outcome.ok) closeSocket(control, code, outcome.error.message);
      resolve(outcome);
    };
    const onClose = (code: number, reason: Buffer): void => {
      settle(err({ kind: 'other', message: `${at} closed the connection: ${closeText(code, reason)}` }), code);
    };
    control.once('close', onClose);
    control.once('message', (data, isBinary) => {
      const refuse = (fault: Parameters<typeof failureOfHello>[0]): void =>
        settle(err(failureOfHello(fault, at)), CLOSE_HELLO_REFUSED);
      if (isBinary) return refuse({ code: 'bad_hello', detail: 'binary' });
      const hello = readHelloAnswer(bytesOf(data).toString('utf8'), mesh, protocol);
      if (!hello.ok) return refuse(hello.error);
      if (hello.value.link_id !== linkId) return refuse({ code: 'bad_hello', detail: 'another link id' });
      // Made within the message event, because more messages may follow in the same packet.
      const facts = { key: connection.key, hello: hello.value, dialledByUs: true, remoteAddress, linkState };
      settle(ok(new PeerSocketLink(control, facts)), 0);
    });
    const forget = onDue(dial, (failure) => settle(err(failure), CLOSE_TOO_LATE));
    control.send(JSON.stringify(helloOf(local, linkId, protocol)));
  });
}
