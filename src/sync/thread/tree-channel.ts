// Two streams of a link that carry an origin's calls to an executor, and the answers back. Each
// frame is `u32 number | u32 length (big endian) | bytes`; the daemons pass the bytes to their sync
// threads unread. While calls are open, the executor sends empty frames with the number 0, so that
// slow work is not taken for silence. On a slow link a frame takes long, or waits behind those of
// other streams, so any byte of the link ends a silence, too.
import {
  type Logger,
  type Result,
  err,
  formatDuration,
  MeshError,
  messageOf,
  MIB,
  ok,
  RecentMap,
} from '../../util/index.ts';
import { extraSilenceMs, type LinkSpeed } from '../../mesh/rules/link-meter.ts';
import { Pending } from '../../platform/pending-requests.ts';
import { STREAM_LARGE_CHUNK_BYTES_MAX } from '../../protocol/streams/stream-frame.ts';
import {
  type IncomingStream,
  type OutgoingStream,
  type StreamMux,
  STREAM_CREDIT_BYTES_MAX,
} from '../../protocol/streams/stream-mux.ts';
import { CALL_BYTES_MAX } from '../../protocol/sync/tree-calls.ts';
import type { TreeMessage, TreeMessageOf } from '../../protocol/sync/tree-session.ts';
import { SIGN_OF_LIFE_MS } from '../../protocol/timings.ts';
import { nowMs } from '../../platform/machine-loop.ts';
import { type FrameFormat, FrameReader } from '../../protocol/streams/framing.ts';

export interface TreeLink {
  readonly mux: StreamMux;
  readonly isHere: boolean;
  readonly ownPaths: boolean;
  /** Returns false, without writing anything, if the link is gone or too slow. */
  send(message: TreeMessage): boolean;
  speed?(): LinkSpeed;
  /** When the last byte came, on the monotonic clock. A node's link to itself has no such time. */
  heardAtMs?(): number;
  /** Asks for a sign of life, which does not wait behind the frames of streams. */
  ping?(): void;
}

/** About how fast one core compresses files. */
const COMPRESSED_BYTES_PER_S = 60e6;
/**
 * Until its rate is measured, a link with a shorter round trip is taken for a wired one of a
 * gigabit or more.
 */
const WIRED_RTT_MS_MAX = 2;

/** Whether the link is slower than compression, so that compressing saves time. */
export function isWorthCompressing(link: TreeLink): boolean {
  if (link.isHere) return false;
  const { bytesPerS, rttMs = Number.POSITIVE_INFINITY } = link.speed?.() ?? {};
  return bytesPerS === undefined ? rttMs > WIRED_RTT_MS_MAX : bytesPerS < COMPRESSED_BYTES_PER_S;
}

const HEAD_BYTES = 8;
/** The stream of calls opens without credit. The executor grants that once it serves them. */
const NO_CREDIT_YET = 0;
/** The number of a keep-alive frame. No call has it. */
const KEEPALIVE_NUMBER = 0;
/** A call fails after this time even if the executor keeps sending signs of life. */
const CALL_MS_MAX = 10 * 60_000;
/**
 * A live link does not prove that an answer without a call will come. It is given up after this
 * long without a frame, and the next round makes the call.
 */
const UNASKED_MS_MAX = 30_000;
/**
 * An executor reads no further calls while so many are open, or while they and unsent answers have
 * so many bytes.
 */
const OPEN_CALLS_MAX = 64;
const OPEN_BYTES_MAX = 32 * MIB;
/** Tiny calls use almost no flow-control credit, so with this many open the channel is closed. */
const FLOOD_CALLS_MAX = OPEN_CALLS_MAX * OPEN_CALLS_MAX;
/**
 * The most unrequested answers that may be expected. The oldest is dropped, and its round makes a
 * call instead.
 */
const EXPECTED_MAX = 16;

function writeFrame(stream: OutgoingStream, number: number, bytes: Uint8Array): void {
  const head = Buffer.allocUnsafe(HEAD_BYTES);
  head.writeUInt32BE(number, 0);
  head.writeUInt32BE(bytes.length, 4);
  stream.chunkBytesMax = STREAM_LARGE_CHUNK_BYTES_MAX;
  stream.write(head);
  stream.write(bytes);
}

const CALL_FRAMES: FrameFormat<{ readonly number: number }> = {
  headBytes: HEAD_BYTES,
  readHead(head) {
    const bodyBytes = head.getUint32(4);
    return bodyBytes > CALL_BYTES_MAX ? 'too large' : { number: head.getUint32(0), bodyBytes };
  },
};

interface OpenCall {
  readonly sentAtMs: number;
  readonly patienceMs: number;
  /**
   * The position in the stream at which the call ends: it is fully sent once this many bytes are.
   */
  readonly endsAt: number;
}

/** The `endsAt` of an answer that comes without a call. */
const NOTHING_SENT = 0;

/** The origin's end of a channel. It lasts as long as its link. */
export class TreeChannel {
  readonly #calls = new Pending<number, Result<Uint8Array, string>, OpenCall>();
  readonly #expected = new RecentMap<string, { readonly number: number; answer?: Uint8Array }>(
    EXPECTED_MAX,
  );
  readonly #link: TreeLink;
  readonly #up: OutgoingStream;
  readonly #down: IncomingStream;
  #lastNumber = 0;
  #writtenBytes = 0;
  #activeAtMs = 0;
  /** When a call last failed for silence; null if a frame has come since. */
  #foundSilentAtMs: number | null = null;
  #isClosed = false;
  #silenceTimer: NodeJS.Timeout | null = null;

  constructor(link: TreeLink) {
    this.#link = link;
    const { mux } = link;
    const reader = new FrameReader(CALL_FRAMES);
    // A stream of a closed link is aborted while it is opened.
    const onAbort = (): void => queueMicrotask(() => this.#close());
    this.#up = mux.openOutgoing(mux.nextId(), NO_CREDIT_YET, {
      onAbort,
      onSent: () => (this.#activeAtMs = nowMs()),
    });
    this.#down = mux.openIncoming(mux.nextId(), STREAM_CREDIT_BYTES_MAX, {
      onData: (chunk) => {
        this.#activeAtMs = nowMs();
        this.#foundSilentAtMs = null;
        const malformed = reader.push(chunk, ({ number }, bytes) => this.#onAnswer(number, bytes));
        if (malformed === null) this.#down.consumed(chunk.length);
        else this.#close();
      },
      onEnd: onAbort,
      onAbort,
    });
    if (!link.send({ t: 'ws.channel', up: this.#up.id, down: this.#down.id })) this.#close();
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  /** A call has timed out, and the executor has sent nothing since. */
  get isSilent(): boolean {
    return this.#foundSilentAtMs !== null && this.#heardAtMs < this.#foundSilentAtMs;
  }

  get #heardAtMs(): number {
    return this.#link.heardAtMs?.() ?? Number.NEGATIVE_INFINITY;
  }

  get lastOpenCall(): number | undefined {
    return this.#calls.entries().findLast(([, { endsAt }]) => endsAt > NOTHING_SENT)?.[0];
  }

  /**
   * Sends a call and awaits its answer. `patienceMs` limits the node's silence.
   * @throws MeshError `job_unreachable`
   */
  call(bytes: Uint8Array, patienceMs: number): Promise<Uint8Array> {
    this.#writtenBytes += HEAD_BYTES + bytes.length;
    const answered = this.#answerTo(++this.#lastNumber, patienceMs, this.#writtenBytes);
    if (!this.#isClosed) writeFrame(this.#up, this.#lastNumber, bytes);
    return answered;
  }

  /** Sets a number aside for an answer that the executor will send without a call. */
  expect(name: string): number {
    this.#expected.set(name, { number: ++this.#lastNumber });
    return this.#lastNumber;
  }

  /**
   * Returns a function that awaits the answer which `expect` registered under this name; null if
   * there is none.
   */
  takeExpected(name: string, patienceMs: number): (() => Promise<Uint8Array>) | null {
    const expected = this.#expected.get(name);
    if (expected === undefined) return null;
    this.#expected.delete(name);
    const answered = Promise.resolve(
      expected.answer ?? this.#answerTo(expected.number, patienceMs, NOTHING_SENT),
    );
    // The round may end without awaiting the answer, so a rejection must not count as unhandled.
    void Promise.allSettled([answered]);
    return () => answered;
  }

  async #answerTo(number: number, patienceMs: number, endsAt: number): Promise<Uint8Array> {
    if (this.#isClosed) throw new MeshError('job_unreachable', 'the link is down');
    this.#silenceTimer ??= setInterval(() => this.#failTimedOut(), SIGN_OF_LIFE_MS).unref();
    const answer = await this.#calls.wait(number, { sentAtMs: nowMs(), patienceMs, endsAt });
    if (!answer.ok) throw new MeshError('job_unreachable', answer.error);
    return answer.value;
  }

  #onAnswer(number: number, bytes: Uint8Array): void {
    for (const expected of this.#expected.values())
      if (expected.number === number) expected.answer = bytes;

    const endsAt = this.#calls.contextOf(number)?.endsAt ?? NOTHING_SENT;
    const sentBytes = this.#writtenBytes - this.#up.queuedBytes;
    // If a call is answered before it is fully sent, its buffer, once reused, could leak data.
    if (endsAt > sentBytes) this.#close();
    else this.#calls.settle(number, ok(bytes));
  }

  #failTimedOut(): void {
    const extraMs = extraSilenceMs(this.#link.speed?.());
    for (const [number, call] of this.#calls.entries()) {
      const patienceMs = call.patienceMs + extraMs;
      const isSilent = this.#quietMs(call.sentAtMs) > patienceMs;
      if (isSilent) this.#foundSilentAtMs = nowMs();
      const limitMs = isSilent ? patienceMs : this.#passedLimitMs(call);
      if (limitMs !== null)
        this.#calls.settle(number, err(`it has not answered for ${formatDuration(limitMs)}`));
    }

    const [oldest] = this.#calls.entries();
    if (oldest !== undefined && this.#quietMs(oldest[1].sentAtMs) > SIGN_OF_LIFE_MS)
      this.#link.ping?.();

    if (this.#calls.size > 0 || this.#silenceTimer === null) return;
    clearInterval(this.#silenceTimer);
    this.#silenceTimer = null;
  }

  #quietMs(sinceMs: number): number {
    return nowMs() - Math.max(sinceMs, this.#activeAtMs, this.#heardAtMs);
  }

  /** The limit that a call to a live node has passed; null while it is in time. */
  #passedLimitMs({ sentAtMs, endsAt }: OpenCall): number | null {
    const withoutFrameMs = nowMs() - Math.max(sentAtMs, this.#activeAtMs);
    if (endsAt === NOTHING_SENT && withoutFrameMs > UNASKED_MS_MAX) return UNASKED_MS_MAX;
    return nowMs() - sentAtMs > CALL_MS_MAX ? CALL_MS_MAX : null;
  }

  #close(): void {
    this.#isClosed = true;
    this.#up.abort();
    this.#down.abort();
    this.#calls.settleAll(err('the link is down'));
  }
}

export interface ServedChannel {
  /** Resolves once the call with this number has been passed on, or the channel is closed. */
  whenRead(number: number): Promise<void>;
  /** Sends an answer for which the origin has set a number aside. */
  answerAhead(number: number, answering: Promise<Uint8Array>): void;
  close(): void;
}

export function serveChannel(
  mux: StreamMux,
  { up, down }: TreeMessageOf<'ws.channel'>,
  serve: (call: Uint8Array) => Promise<Uint8Array>,
  log: Logger,
): ServedChannel {
  const reader = new FrameReader(CALL_FRAMES);
  /** Those who wait until a call has been read, each with the number of that call. */
  const awaited = new Pending<symbol, void, number>();
  let lastRead = 0;
  /** The calls that are being served. */
  const open = { calls: 0, bytes: 0 };
  /** What was read, and for which the origin has not yet got new credit. */
  let unconsumedBytes = 0;
  let keepAlive: NodeJS.Timeout | undefined;

  function noteRead(number: number): void {
    lastRead = Math.max(lastRead, number);
    awaited.settleAll(undefined, (wanted) => wanted <= lastRead);
  }

  function close(): void {
    clearInterval(keepAlive);
    noteRead(Number.POSITIVE_INFINITY);
    incoming.abort();
    outgoing.abort();
  }

  function resumeReading(): void {
    const isBusy =
      open.calls >= OPEN_CALLS_MAX || open.bytes + outgoing.queuedBytes >= OPEN_BYTES_MAX;
    if (isBusy) return;
    incoming.consumed(unconsumedBytes);
    unconsumedBytes = 0;
  }

  async function answer(
    number: number,
    callBytes: number,
    answering: Promise<Uint8Array>,
  ): Promise<void> {
    open.calls += 1;
    open.bytes += callBytes;
    if (open.calls === 1)
      keepAlive = setInterval(
        () => writeFrame(outgoing, KEEPALIVE_NUMBER, new Uint8Array(0)),
        SIGN_OF_LIFE_MS,
      );

    try {
      writeFrame(outgoing, number, await answering);
    } catch (error) {
      log.warn('a call about a tree was not answered', { error: messageOf(error) });
      close();
    }

    open.calls -= 1;
    open.bytes -= callBytes;
    if (open.calls === 0) clearInterval(keepAlive);
    resumeReading();
  }

  function onCall(number: number, call: Uint8Array): void {
    if (open.calls < FLOOD_CALLS_MAX) void answer(number, call.length, serve(call));
    else close();
    noteRead(number);
  }

  function onData(chunk: Uint8Array): void {
    unconsumedBytes += chunk.length;
    const malformed = reader.push(chunk, ({ number }, call) => onCall(number, call));
    if (malformed === null) resumeReading();
    else close();
  }

  const onAbort = (): void => queueMicrotask(close);
  const outgoing = mux.openOutgoing(down, STREAM_CREDIT_BYTES_MAX, {
    onAbort,
    onSent: () => queueMicrotask(resumeReading),
  });
  const incoming = mux.openIncoming(up, NO_CREDIT_YET, { onData, onEnd: onAbort, onAbort });
  incoming.grant(STREAM_CREDIT_BYTES_MAX);

  return {
    whenRead: async (number) => (number <= lastRead ? undefined : awaited.wait(Symbol(), number)),
    answerAhead: (number, answering) => void answer(number, 0, answering),
    close,
  };
}
