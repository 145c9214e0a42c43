// Opens a TLS connection to another node, directly or through ssh, and checks that node's key.
import type { IncomingMessage } from 'node:http';
import { connect, type TLSSocket } from 'node:tls';
import { err, messageOf, type NodeId, ok, type Result, systemCodeOf } from '../../util/index.ts';
import { deadline, pause } from '../../platform/pause.ts';
import type { Address, DialFailure } from './link-interface.ts';
import { type HelloFault, type HelloRefusal, REVOKED_TEXT } from '../../protocol/hello.ts';
import { mismatchText, type ProtocolRange } from '../../protocol/version.ts';
import { formatAddress, normaliseHost } from './address-text.ts';
import { openSshPipe } from './ssh-pipe.ts';
import { HANDSHAKE_MS, type LocalPeer, type PeerKey, peerKeyOf, tlsOptionsOf } from './tls-peer.ts';

/** One attempt to reach a node, for a link or a pairing. */
export interface Dial extends Address {
  readonly local: LocalPeer;
  readonly at: string;
  /** Aborted when the time is up or the dial is cancelled. The reason is a DialFailure. */
  readonly due: AbortSignal;
}

/** Calls `tell` with the reason when the dial has to end. @returns a function that prevents that */
export function onDue({ due }: Dial, tell: (failure: DialFailure) => void): () => void {
  const report = (): void => queueMicrotask(() => tell(due.reason as DialFailure));
  if (due.aborted) report();
  due.addEventListener('abort', report, { once: true });
  return () => due.removeEventListener('abort', report);
}

/** The other end of a connection: `host:port`, or the ssh URL that leads to it. */
export const remoteOf = (dial: Dial, { remoteAddress = '', remotePort = 0 }: TLSSocket): string =>
  dial.ssh === true ? dial.at : formatAddress(normaliseHost(remoteAddress), remotePort);

/** What a step of a dial has made, or why the dial has failed. */
export type Dialled<T> = Result<T, DialFailure>;

export interface SecureConnection {
  readonly socket: TLSSocket;
  readonly key: PeerKey;
}

/** Checks the other node's key before any application data is sent to it. Null accepts the key. */
export type KeyCheck = (key: PeerKey) => DialFailure | null;

/** The rule for links: the key must be trusted, not our own, and the expected one if there is one. */
export function keyCheckForLink(dial: Dial, expectedPeer: NodeId | null): KeyCheck {
  const { local, at } = dial;
  return (key) => {
    if (expectedPeer !== null && key.peer !== expectedPeer) return keyCheckForKey(dial, expectedPeer)(key);
    if (key.peer === local.nodeId) return { kind: 'other', message: `${at} is this node itself` };
    const trust = local.authorize(key.peer, key.spki);
    if (trust === 'trusted') return null;
    return { kind: 'untrusted', message: `the node at ${at} is not in this mesh (${key.peer} is ${trust})` };
  };
}

/** The rule for pairings and for a link's second socket: exactly this key. */
export function keyCheckForKey({ at }: Dial, expected: NodeId): KeyCheck {
  return ({ peer }) =>
    peer === expected ? null : { kind: 'wrong_key', message: `${at} has the key of ${peer}, not of ${expected}` };
}

/** Pause before the next attempt if a connection was cut during TLS, since the other node may be flooded. */
const RETRY_MIN_MS = 100;
const RETRY_SPREAD_MS = 200;
/** Through ssh, TLS begins after ssh has connected, logged in and started `meshwork link`. */
const SSH_HANDSHAKE_MS = 15_000;

/** Connects by TLS and checks the key. If a flooded node cuts TLS off, connects again until the dial is `due`. */
export async function connectSecure(dial: Dial, knock: string, checkKey: KeyCheck): Promise<Dialled<SecureConnection>> {
  for (;;) {
    const outcome = await tryConnect(dial, knock, checkKey);
    if (outcome !== 'cut') return outcome;
    await pause(RETRY_MIN_MS + Math.random() * RETRY_SPREAD_MS, dial.due);
    if (!dial.due.aborted) continue;
    const failure = dial.due.reason as DialFailure;
    const message = `${dial.at} cuts connections off before TLS: it is overloaded, or no node`;
    return err(failure.kind === 'timeout' ? { kind: 'other', message } : failure);
  }
}

/** `cut`: the connection was closed during TLS, and another attempt may succeed. */
function tryConnect(dial: Dial, knock: string, checkKey: KeyCheck): Promise<Dialled<SecureConnection> | 'cut'> {
  const { local, host, port, at } = dial;
  const handshakeMs = dial.ssh === true ? SSH_HANDSHAKE_MS : HANDSHAKE_MS;
  return new Promise((resolve) => {
    const pipe = dial.ssh === true ? openSshPipe(dial, local.sshKey, (failure) => fail(failure)) : null;
    const way = pipe === null ? { host, port } : { socket: pipe.stream };
    const socket = connect({ ...tlsOptionsOf(local), ...way, servername: knock });
    const settle = (outcome: Dialled<SecureConnection> | 'cut'): void => {
      clearTimeout(timer);
      forget();
      if (outcome === 'cut' || !outcome.ok) socket.destroy();
      resolve(outcome);
    };
    const fail = (failure: DialFailure): void => settle(err(failure));
    const late = { kind: 'timeout', message: `${at} did not finish TLS within ${handshakeMs / 1000} s` } as const;
    const timer = deadline(() => fail(late), handshakeMs);
    // This listener stays for the socket's whole life: an error without a listener would end the process.
    socket.on('error', (error) => {
      // Where ssh has ended, it says why itself.
      if (pipe !== null && !isTlsFault(error)) return;
      settle(isCut(error) ? 'cut' : err(failureOfError(error, at)));
    });
    socket.once('close', () => (pipe === null ? settle('cut') : pipe.end()));
    socket.once('secureConnect', () => {
      const key = peerKeyOf(socket, local.nodeIdOf);
      if (key === null) return fail({ kind: 'wrong_key', message: `${at} shows no key of a kind that nodes have` });
      const failure = checkKey(key);
      settle(failure === null ? ok({ socket, key }) : err(failure));
    });
    const forget = onDue(dial, fail);
  });
}

/** The other side closed the TCP connection during TLS. It has not rejected anything that we sent. */
const isCut = (error: unknown): boolean => ['ECONNRESET', 'EPIPE'].includes(systemCodeOf(error));

const isTlsFault = (error: unknown): boolean => /^(?:EPROTO|ERR_SSL)/.test(systemCodeOf(error));

const UNREACHABLE =
  'EHOSTUNREACH EHOSTDOWN ENETUNREACH ENETDOWN EADDRNOTAVAIL EAFNOSUPPORT EINVAL ENOTFOUND EAI_AGAIN EAI_FAIL EACCES EPERM';

export function failureOfError(error: unknown, at: string): DialFailure {
  const code = systemCodeOf(error);
  if (code === 'ECONNREFUSED') return { kind: 'refused', message: `nobody listens at ${at}` };
  if (code === 'ETIMEDOUT') return { kind: 'timeout', message: `${at} did not answer` };
  if (UNREACHABLE.split(' ').includes(code))
    return { kind: 'unreachable', message: `${at} cannot be reached (${code})` };
  return { kind: 'other', message: `the connection to ${at} failed: ${messageOf(error)}` };
}

export function failureOfStatus({ statusCode: status = 0, statusMessage }: IncomingMessage, at: string): DialFailure {
  const node = `the node at ${at}`;
  if (statusMessage === REVOKED_TEXT) return { kind: 'revoked', message: `${node} says that this node was revoked` };
  if (status === 401 || status === 403)
    return { kind: 'untrusted', message: `${node} does not trust this node: it is in another mesh, or revoked` };
  if (status === 429 || status === 503) return { kind: 'other', message: `${node} takes no more connections now` };
  return { kind: 'other', message: `${at} is no meshwork node of this version (HTTP status ${status})` };
}

export function failureOfHello(
  fault: HelloFault | { code: 'refused'; refusal: HelloRefusal },
  at: string,
): DialFailure {
  const code = fault.code === 'refused' ? fault.refusal.code : fault.code;
  if (code === 'wrong_mesh') return { kind: 'untrusted', message: `the node at ${at} is in another mesh` };
  if (fault.code === 'bad_hello')
    return { kind: 'other', message: `the node at ${at} sent a malformed hello (${fault.detail})` };
  if (code === 'bad_hello') return { kind: 'other', message: `the node at ${at} could not read this node's hello` };
  if (fault.code === 'protocol_mismatch') return failureOfProtocol(fault.theirs, at);
  const newest = fault.code === 'refused' ? fault.refusal.protocol : 0;
  return failureOfProtocol({ oldest: newest, newest }, at);
}

export const failureOfProtocol = (theirs: ProtocolRange, at: string): DialFailure => ({
  kind: 'protocol_mismatch',
  message: `the node at ${at} ${mismatchText(theirs)}`,
  theirs,
});
