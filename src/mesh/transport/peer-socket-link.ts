import type { WebSocket } from 'ws';
import { assert, MIB } from '../../util/index.ts';
import { every } from '../../platform/intervals.ts';
import { LinkMeter, type LinkSpeed, METERED_BYTES } from '../rules/link-meter.ts';
import { type CarriedSocket, watchArrivingBytes } from './arriving-bytes.ts';
import type { PeerLink, PeerLinkHandlers } from './link-interface.ts';
import { isFrozenMessage } from '../../protocol/frozen.ts';
import { PROTOCOL } from '../../protocol/version.ts';
import type { Hello } from '../../protocol/mesh/hello.ts';
import {
  STREAM_HEADER_BYTES,
  STREAM_LARGE_CHUNK_BYTES_MAX,
} from '../../protocol/streams/stream-frame.ts';
import type { PeerKey } from './tls-peer.ts';
import {
  bytesOf,
  CLOSE_ASKED,
  CLOSE_OVERFLOW,
  CLOSE_SILENT,
  CLOSE_VIOLATION,
  closeSocket,
  closeText,
  MESSAGE_BYTES_MAX,
} from './web-socket.ts';

const CONTROL_QUEUED_BYTES_MAX = 4 * MIB;
/**
 * Flow control (credit) keeps the queue far below this, unless a peer grants credit but does not
 * read.
 */
const BULK_QUEUED_BYTES_MAX = 256 * MIB;
/**
 * Frames are put together in one buffer of this size. A new buffer for each would keep the garbage
 * collector busy.
 */
const SEND_BUFFER_BYTES = 2 * (STREAM_HEADER_BYTES + STREAM_LARGE_CHUNK_BYTES_MAX);
const UNATTACHED_MESSAGES_MAX = 1024;
const UNATTACHED_BYTES_MAX = 8 * MIB;

export interface KeepaliveTimes {
  readonly pingMs: number;
  readonly silenceMs: number;
}

/** Shared by all links of a transport. */
export interface LinkState {
  readonly keepalive: KeepaliveTimes;
  readonly links: Set<PeerSocketLink>;
}

interface LinkFacts {
  readonly key: PeerKey;
  readonly hello: Hello;
  readonly peerProtocol: number;
  readonly dialledByUs: boolean;
  readonly remoteAddress: string;
  readonly localHost: string | null;
  readonly linkState: LinkState;
  /** Called before the attached handlers. */
  readonly onClosed?: () => void;
}

interface UnsentFrame {
  readonly header: Uint8Array;
  readonly payload: Uint8Array;
}

/** The JSON of a control message, or a frame from the bulk socket. */
type LinkMessage = string | Uint8Array;

/**
 * A link over two WebSockets. It begins with the control socket, and `joinBulk` adds the one for
 * bytes. The link closes both sockets if one side calls `close`, if a socket fails or is silent for
 * `silenceMs`, if a message is invalid, or if too much data waits to be sent or has arrived before
 * `attach`.
 */
export class PeerSocketLink implements PeerLink {
  readonly peer: PeerLink['peer'];
  readonly peerIncarnation: number;
  readonly peerDaemon: PeerLink['peerDaemon'];
  readonly protocol: number;
  readonly ownPaths: boolean;
  readonly homes: Hello['homes'];
  readonly dialledByUs: boolean;
  readonly remoteAddress: string;
  readonly localHost: string | null;
  readonly #facts: LinkFacts;
  readonly #control: WebSocket;
  #bulk: WebSocket | null = null;
  /** Frames that wait for the bulk socket. */
  readonly #unsent: UnsentFrame[] = [];
  #unsentBytes = 0;
  readonly #sendBuffer = Buffer.allocUnsafe(SEND_BUFFER_BYTES);
  /**
   * How many bytes of the send buffer the socket is still using. It is reset once the last frame is
   * written.
   */
  #inUseBytes = 0;
  readonly #meter = new LinkMeter();
  #sentBytes = 0;
  #sentBytesAtBulkPing = 0;
  #handlers: PeerLinkHandlers | null = null;
  readonly #undelivered: LinkMessage[] = [];
  #undeliveredBytes = 0;
  endReason: string | null = null;
  readonly #ending = Promise.withResolvers<string>();
  readonly ended = this.#ending.promise;
  readonly #awaitedAnswers = new Set<{ readonly askedAtMs: number; onAnswer(): void }>();
  readonly #heardAtMsBySocket = new Map<WebSocket, number>();
  #lastHeardAtMs = performance.now();
  #checkedAtMs = performance.now();
  readonly #stopChecking: () => void;

  constructor(control: CarriedSocket, facts: LinkFacts) {
    this.#facts = facts;
    this.peer = facts.key.peer;
    this.peerIncarnation = facts.hello.incarnation;
    const { daemon } = facts.hello;
    this.peerDaemon = daemon?.node === this.peer ? daemon : null;
    this.protocol = facts.peerProtocol;
    this.ownPaths = facts.hello.own_paths === true;
    this.homes = facts.hello.homes;
    this.dialledByUs = facts.dialledByUs;
    this.remoteAddress = facts.remoteAddress;
    this.localHost = facts.localHost;
    this.#control = control.socket;
    this.#stopChecking = every(facts.linkState.keepalive.pingMs, () => this.#checkSilence());
    this.#listenTo(control, 'control');
    facts.linkState.links.add(this);
  }

  get heardAtMs(): number {
    return this.#lastHeardAtMs;
  }

  get speed(): LinkSpeed {
    return this.#meter.speedAt(performance.now());
  }

  ping(socket = this.#control): void {
    if (this.endReason === null) socket.ping(`${performance.now()} ${this.#sentBytes}`);
  }

  askForAnswer(onAnswer: () => void): void {
    this.#awaitedAnswers.add({ askedAtMs: performance.now(), onAnswer });
    this.ping();
  }

  #onPong(socket: WebSocket, stamp: Buffer): void {
    const [sentAtMs = 0, bytes = 0] = stamp.toString().split(' ').map(Number);
    const isWellFormed = sentAtMs > 0 && Number.isSafeInteger(bytes);
    if (!isWellFormed) return;
    if (socket !== this.#control) return this.#meter.onBulkPong(sentAtMs, bytes, performance.now());
    this.#meter.onControlPong(sentAtMs, performance.now());
    if (this.#meter.needsMorePings) this.ping();

    for (const awaited of this.#awaitedAnswers) {
      if (awaited.askedAtMs > sentAtMs) continue;
      this.#awaitedAnswers.delete(awaited);
      awaited.onAnswer();
    }
  }

  /** Completes the link by its bulk socket, which is closed if the link has ended meanwhile. */
  joinBulk(bulk: CarriedSocket): void {
    assert(this.#bulk === null, 'a link has one bulk socket');
    this.#bulk = bulk.socket;
    this.#listenTo(bulk, 'bulk');
    if (this.endReason !== null) closeSocket(bulk.socket, CLOSE_ASKED, this.endReason);
    this.ping();
  }

  /**
   * Ends the link if too much waits to be sent.
   * @returns false if the link has ended, or the peer's protocol does not allow the message
   */
  sendControl(json: string): boolean {
    if (this.endReason !== null) return false;
    if (this.protocol !== PROTOCOL && !isFrozenMessage(json)) return false;
    assert(
      json.length > 0 && json.length <= MESSAGE_BYTES_MAX,
      `a control message of ${json.length} characters`,
    );
    this.#control.send(json);
    if (this.#control.bufferedAmount <= CONTROL_QUEUED_BYTES_MAX) return true;
    this.#end(CLOSE_OVERFLOW, 'the peer reads control messages too slowly');
    return false;
  }

  sendBulk(header: Uint8Array, payload: Uint8Array | null): void {
    if (this.endReason !== null || this.#bulk === null) return;
    if (this.protocol !== PROTOCOL) return;
    this.#unsent.push({ header, payload: payload ?? new Uint8Array() });
    this.#unsentBytes += header.byteLength + (payload?.byteLength ?? 0);
    if (this.#unsentBytes <= BULK_QUEUED_BYTES_MAX) return this.#writeBulk();
    this.#unsent.length = 0;
    this.#end(CLOSE_OVERFLOW, 'the peer grants credit but does not read');
  }

  /**
   * Hands frames to the socket while they fit into the send buffer, and all of them once the link
   * has ended.
   */
  #writeBulk(): void {
    const bulk = this.#bulk;
    if (bulk === null) return;

    for (let frame = this.#takeFrame(); frame !== null; frame = this.#takeFrame()) {
      const frameEnd = this.#inUseBytes;
      // Also called if the frame could not be sent. The socket's own events report its end.
      bulk.send(frame, () => {
        const wasLastInBuffer = this.#inUseBytes === frameEnd;
        if (wasLastInBuffer) this.#inUseBytes = 0;
        this.#writeBulk();
      });
      this.#countSent(bulk, frame.byteLength);
    }
  }

  /** Puts the next frame together. Null if there is none, or if it must wait for the buffer. */
  #takeFrame(): Buffer | null {
    const [next] = this.#unsent;
    if (next === undefined) return null;
    const { header, payload } = next;
    const bytes = header.byteLength + payload.byteLength;
    const start = this.#inUseBytes;
    const fits = start + bytes <= SEND_BUFFER_BYTES;
    const isBufferInUse = start > 0;
    if (!fits && isBufferInUse && this.endReason === null) return null;

    const frame = fits ? this.#sendBuffer.subarray(start, start + bytes) : Buffer.alloc(bytes);
    frame.set(header);
    frame.set(payload, header.byteLength);

    this.#unsent.shift();
    this.#unsentBytes -= bytes;
    this.#inUseBytes += bytes;
    return frame;
  }

  /** Pings after every METERED_BYTES, so that the pongs show the throughput. */
  #countSent(bulk: WebSocket, bytes: number): void {
    this.#sentBytes += bytes;
    if (this.#sentBytes - this.#sentBytesAtBulkPing < METERED_BYTES) return;
    this.#sentBytesAtBulkPing = this.#sentBytes;
    this.ping(bulk);
  }

  /** Sets who gets the messages. Those that came earlier are delivered at once. */
  attach(handlers: PeerLinkHandlers): void {
    assert(this.#handlers === null, 'a link is attached once');
    this.#handlers = handlers;
    const earlierEndReason = this.endReason;
    for (const message of this.#undelivered.splice(0)) {
      // Messages that came before the end of the link are still delivered, unless a handler has
      // closed it.
      if (this.endReason !== earlierEndReason) return;
      deliver(handlers, message);
    }
    if (earlierEndReason !== null) queueMicrotask(() => handlers.onClose(earlierEndReason));
  }

  close(reason: string): void {
    this.#end(CLOSE_ASKED, reason);
  }

  #listenTo(carried: CarriedSocket, kind: 'control' | 'bulk'): void {
    const { socket } = carried;
    this.#heardAtMsBySocket.set(socket, performance.now());
    const noteReceived = (): void => {
      this.#lastHeardAtMs = performance.now();
      this.#heardAtMsBySocket.set(socket, this.#lastHeardAtMs);
    };
    watchArrivingBytes(carried, noteReceived);
    // The WebSocket gets the bytes first, and those who handle a message may ask for the time.
    socket.on('message', (data, isBinary) => {
      noteReceived();
      if (this.endReason === null) this.#receive(kind, bytesOf(data), isBinary);
    });
    socket.on('ping', noteReceived);
    socket.on('pong', (stamp) => {
      noteReceived();
      this.#onPong(socket, stamp);
    });
    socket.on('error', (error) => this.#end(CLOSE_VIOLATION, error.message));
    socket.on('close', (code, reason) => this.#end(CLOSE_ASKED, closeText(code, reason)));
  }

  /**
   * Delivers a message or, before `attach`, keeps it. Ends the link if it is malformed, or too much
   * is kept.
   */
  #receive(kind: 'control' | 'bulk', bytes: Buffer, isBinary: boolean): void {
    if (isBinary !== (kind === 'bulk')) {
      const what = isBinary ? 'binary data' : 'text';
      return this.#end(CLOSE_VIOLATION, `${what} on the ${kind} socket`);
    }
    if (bytes.byteLength === 0) return this.#end(CLOSE_VIOLATION, `an empty ${kind} message`);

    if (isBinary && this.protocol !== PROTOCOL) return;

    const message = isBinary ? bytes : bytes.toString('utf8');
    if (this.#handlers !== null) return deliver(this.#handlers, message);

    this.#undelivered.push(message);
    this.#undeliveredBytes += bytes.byteLength;
    const isTooMuch =
      this.#undelivered.length > UNATTACHED_MESSAGES_MAX ||
      this.#undeliveredBytes > UNATTACHED_BYTES_MAX;
    if (isTooMuch) this.#end(CLOSE_OVERFLOW, 'too much sent before the link was taken up');
  }

  #checkSilence(): void {
    const nowMs = performance.now();
    const { pingMs, silenceMs } = this.#facts.linkState.keepalive;
    const wasFrozen = nowMs - this.#checkedAtMs > 2 * pingMs;
    this.#checkedAtMs = nowMs;
    if (wasFrozen) return this.#countSilenceAnew(nowMs);

    for (const [socket, heardAtMs] of this.#heardAtMsBySocket) {
      const silentMs = nowMs - heardAtMs;
      if (silentMs >= silenceMs)
        return this.#end(CLOSE_SILENT, `nothing heard for ${Math.round(silenceMs / 1000)} s`);
      // The control socket is pinged in any case, to measure the round trip.
      if (silentMs >= pingMs / 2 || socket === this.#control) this.ping(socket);
    }
  }

  /** After a freeze of this process, messages of the peer may be waiting unread. */
  #countSilenceAnew(nowMs: number): void {
    for (const socket of this.#heardAtMsBySocket.keys()) {
      this.#heardAtMsBySocket.set(socket, nowMs);
      this.ping(socket);
    }
  }

  #end(code: number, reason: string): void {
    if (this.endReason !== null) return;
    this.endReason = reason;
    this.#stopChecking();

    this.#writeBulk();
    closeSocket(this.#control, code, reason);
    if (this.#bulk !== null) closeSocket(this.#bulk, code, reason);

    this.#facts.linkState.links.delete(this);
    this.#facts.onClosed?.();
    const handlers = this.#handlers;
    if (handlers !== null) queueMicrotask(() => handlers.onClose(reason));
    this.#ending.resolve(reason);
  }
}

const deliver = (handlers: PeerLinkHandlers, message: LinkMessage): void =>
  typeof message === 'string' ? handlers.onControl(message) : handlers.onBulk(message);
