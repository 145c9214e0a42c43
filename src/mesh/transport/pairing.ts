import type { WebSocket } from 'ws';
import { assert, err, messageOf, ok, parseJson } from '../../util/index.ts';
import type { PairContext, PairOptions } from './link-interface.ts';
import { PAIR_REQUEST_BYTES_MAX, PAIR_SUBPROTOCOL } from '../../protocol/mesh/hello.ts';
import {
  connectSecure,
  type Dial,
  type Dialled,
  keyCheckForKey,
  onGiveUp,
  openSocket,
  remoteOf,
} from './dial.ts';
import { exporterOf, HANDSHAKE_MS } from './tls-peer.ts';
import {
  bytesOf,
  CLOSE_DONE,
  CLOSE_INTERNAL,
  CLOSE_TOO_LATE,
  CLOSE_VIOLATION,
  closeSocket,
  closeText,
  MESSAGE_BYTES_MAX,
} from './web-socket.ts';
import { deadline } from '../../platform/pause.ts';

export const PAIR_MS = 10_000;
const NO_KNOCK = '';

/**
 * The joining side of a pairing: checks the inviter's key, sends one request and gets one reply.
 */
export async function pairWith(dial: Dial, options: PairOptions): Promise<Dialled<unknown>> {
  const connection = await connectSecure(
    dial,
    NO_KNOCK,
    keyCheckForKey(dial, options.expectedPeer),
  );
  if (!connection.ok) return connection;

  const { socket, key } = connection.value;
  // Read now, since a closed connection has no address.
  const remoteAddress = remoteOf(dial, socket);
  const exporter = exporterOf(socket);
  const opened = await openSocket(dial, connection.value, PAIR_SUBPROTOCOL);
  if (!opened.ok) return opened;

  const context = {
    peer: key.peer,
    peerSpki: key.spki,
    exporter,
    remoteAddress,
    protocol: opened.value.protocol,
  };
  const request = JSON.stringify(options.makeRequest(context));
  assert(Buffer.byteLength(request) <= PAIR_REQUEST_BYTES_MAX, 'a pairing request over its bound');
  return requestOnce(dial, opened.value.socket, request);
}

async function requestOnce(
  dial: Dial,
  socket: WebSocket,
  request: string,
): Promise<Dialled<unknown>> {
  return new Promise((resolve) => {
    const settle = (outcome: Dialled<unknown>): void => {
      unsubscribe();
      closeSocket(socket, CLOSE_DONE, '');
      resolve(outcome);
    };
    const fail = (message: string): void =>
      settle(err({ kind: 'other', message: `${dial.at} ${message}` }));

    socket.once('message', (data, isBinary) => {
      const reply = isBinary ? undefined : parseJson(bytesOf(data).toString());
      if (reply === undefined) fail('sent a reply that is not JSON');
      else settle(ok(reply));
    });
    socket.once('close', (code, reason) =>
      fail(`closed the connection: ${closeText(code, reason)}`),
    );
    const unsubscribe = onGiveUp(dial, (failure) => settle(err(failure)));
    socket.send(request);
  });
}

interface PairServeOptions {
  readonly onPair: (request: unknown, context: PairContext) => unknown;
  readonly context: PairContext;
  /** Gets the details of a fault, for the log. The other side is told less. */
  readonly onFault: (detail: string) => void;
}

/**
 * The inviting side of a pairing: takes one request in time, sends one reply, and closes the
 * socket.
 */
export function servePairing(socket: WebSocket, serving: PairServeOptions): void {
  const close = (code: number, reason: string, detail = reason): void => {
    clearTimeout(timer);
    if (code !== CLOSE_DONE) serving.onFault(detail);
    closeSocket(socket, code, reason);
  };
  const timer = deadline(() => close(CLOSE_TOO_LATE, 'too late'), HANDSHAKE_MS);

  socket.on('error', (error) => close(CLOSE_VIOLATION, 'malformed', error.message));
  socket.once('close', () => clearTimeout(timer));
  socket.on('message', (data, isBinary) => {
    if (socket.readyState !== socket.OPEN) return;
    const request = isBinary ? undefined : parseJson(bytesOf(data).toString());
    if (request === undefined) return close(CLOSE_VIOLATION, 'not one pairing request in JSON');

    try {
      const reply = JSON.stringify(serving.onPair(request, serving.context));
      assert(Buffer.byteLength(reply) <= MESSAGE_BYTES_MAX, 'a pairing reply over its bound');
      socket.send(reply);
      close(CLOSE_DONE, '');
    } catch (error) {
      close(CLOSE_INTERNAL, 'pairing failed', messageOf(error));
    }
  });
}
