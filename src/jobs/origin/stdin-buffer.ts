import { assert } from '../../util/index.ts';
import {
  type IncomingStream,
  type OutgoingStream,
  type StreamMux,
  STREAM_WINDOW_BYTES,
} from '../../protocol/streams/stream-mux.ts';

/**
 * How much sent stdin is kept for resending: each of the two hops to the process may lose one
 * flow-control window.
 */
const KEPT_BYTES_MAX = 2 * STREAM_WINDOW_BYTES;
/** Both streams of stdin begin without a window. Their receivers grant one later. */
const NO_CREDIT_YET = 0;

export type StdinSource =
  | {
      readonly kind: 'client';
      readonly mux: StreamMux;
      readonly id: number;
      /** If so, a lost connection to the client does not close the command's stdin. */
      readonly jobOutlastsClient: boolean;
    }
  /** An earlier daemon has passed the whole input on. */
  | { readonly kind: 'already sent'; readonly bytes: number };

/** How to let go of a stream to an attempt. It is left open if the attempt goes on. */
export type StreamRelease = 'abort' | 'leave open';

/**
 * Carries stdin from the client to the attempt, and resumes it over a new link at the offset that
 * had arrived. The client sends only once a process exists, and at most one window more than the
 * executor has taken.
 */
export class StdinBuffer {
  /** The client's stream; null if an earlier daemon had already forwarded all of stdin. */
  readonly #source: IncomingStream | null;
  /** Called when the last byte and the end were handed to the executor's link. */
  readonly #onEnded: (bytes: number) => void;
  /** The stream to the attempt; null while there is none. */
  #sink: OutgoingStream | null = null;
  /** Copies of the bytes from `#keptFrom` to `#receivedBytes`. */
  #chunks: Uint8Array[] = [];
  #keptFrom = 0;
  #receivedBytes = 0;
  /** How many bytes were written to the sink, which queues them until it has credit. */
  #writtenBytes = 0;
  /** How many of the written bytes the sink has handed to the link. */
  #sentBytes = 0;
  /** For how many bytes the client has been granted new flow-control credit. */
  #creditedBytes = 0;
  #hasGrantedFirstWindow = false;
  #input: 'open' | 'ended' | 'aborted' = 'open';
  /** The process exists, so bytes go to the present sink as they come. */
  #isFlowing = false;
  #isKeptForRestart = false;

  constructor(source: StdinSource, onEnded: (bytes: number) => void) {
    this.#onEnded = onEnded;
    if (source.kind === 'already sent') {
      this.#source = null;
      this.#skipTo(source.bytes);
      this.#input = 'ended';
      return;
    }

    this.#source = source.mux.openIncoming(source.id, NO_CREDIT_YET, {
      onData: (bytes) => this.#receive(bytes),
      onEnd: () => {
        this.#input = 'ended';
        if (this.#isFlowing) this.#sink?.end();
      },
      onAbort: () => {
        if (source.jobOutlastsClient && source.mux.isDead) return;
        this.#input = 'aborted';
        if (this.#isFlowing) this.#sink?.abort();
      },
    });
  }

  get receivedBytes(): number {
    return this.#receivedBytes;
  }

  /** Whether all received bytes are kept, so that another attempt could get them. */
  get canRestart(): boolean {
    return this.#keptFrom === 0 && this.#input !== 'aborted';
  }

  /** From now on, a command that closes its stdin does not end the input while all of it is kept. */
  keepForRestart(): void {
    this.#isKeptForRestart = true;
  }

  /** Opens the stream to an attempt. No bytes are sent before `sendFrom`. */
  open(peer: StreamMux): number {
    this.drop('leave open');

    const id = peer.nextId();
    const sink: OutgoingStream = peer.openOutgoing(id, NO_CREDIT_YET, {
      onSent: (bytes) => this.#onSent(sink, bytes),
      onEnded: () => {
        if (this.#sink === sink) this.#onEnded(this.#receivedBytes);
      },
      onAbort: () => {
        // Neither a lost link nor an attempt lost before its start means that the command has
        // closed its stdin.
        if (this.#sink === sink && !peer.isDead && this.#isFlowing) this.#onCommandClosed();
      },
    });
    this.#sink = sink;
    return id;
  }

  /**
   * Sends stdin from an offset on, once the process exists. An earlier daemon may have sent the
   * preceding bytes.
   * @returns false if the bytes at the offset are no longer kept, so that the command's input would
   *   have a gap
   */
  sendFrom(offset: number): boolean {
    const sink = this.#sink;
    if (sink === null || this.#isFlowing) return true;

    this.#isFlowing = true;
    if (this.#receivedBytes === 0) this.#skipTo(offset);

    // The executor also reports offset 0 if the command has closed its stdin or has received all of
    // it.
    const needsNoMore = sink.closed || (offset === 0 && this.#keptFrom > 0);
    if (needsNoMore) {
      this.#onCommandClosed();
      return true;
    }

    const isOffsetKept = this.#keptFrom <= offset && offset <= this.#receivedBytes;
    if (isOffsetKept) this.#resume(sink, offset);
    return isOffsetKept;
  }

  #resume(sink: OutgoingStream, offset: number): void {
    if (this.#input === 'aborted') return sink.abort();

    this.#writtenBytes = offset;
    this.#sentBytes = offset;
    this.#writeKept(sink);

    if (this.#input === 'ended') sink.end();
    else if (!this.#hasGrantedFirstWindow) this.#source?.grant(STREAM_WINDOW_BYTES);
    this.#hasGrantedFirstWindow = true;
  }

  /** Counts the bytes before the offset as done, since an earlier daemon has passed them on. */
  #skipTo(offset: number): void {
    this.#receivedBytes = offset;
    this.#keptFrom = offset;
    this.#creditedBytes = offset;
  }

  drop(how: StreamRelease): void {
    const sink = this.#sink;
    this.#sink = null;
    this.#isFlowing = false;
    if (how === 'abort') sink?.abort();
  }

  /**
   * Closes both the stream to the attempt and the stream from the client, since stdin is no longer
   * needed.
   */
  close(): void {
    this.drop('abort');
    this.#stopReading();
  }

  #receive(bytes: Uint8Array): void {
    const chunk = Uint8Array.from(bytes);
    this.#chunks.push(chunk);
    this.#receivedBytes += bytes.byteLength;

    if (this.#sink === null || !this.#isFlowing) return;
    this.#writtenBytes += chunk.byteLength;
    this.#sink.write(chunk);
  }

  #writeKept(sink: OutgoingStream): void {
    let chunkStart = this.#keptFrom;
    // A copy, because `write` may call `#dropOldest`, which removes chunks.
    const chunks = [...this.#chunks];
    for (const chunk of chunks) {
      const chunkEnd = chunkStart + chunk.byteLength;
      if (chunkEnd > this.#writtenBytes) {
        const rest = chunk.subarray(Math.max(0, this.#writtenBytes - chunkStart));
        this.#writtenBytes = chunkEnd;
        sink.write(rest);
      }
      chunkStart = chunkEnd;
    }
  }

  #onSent(sink: OutgoingStream, bytes: number): void {
    if (this.#sink !== sink) return;
    this.#sentBytes += bytes;
    assert(this.#sentBytes <= this.#writtenBytes, 'more of stdin was sent than came');

    if (this.#sentBytes > this.#creditedBytes) {
      this.#source?.consumed(this.#sentBytes - this.#creditedBytes);
      this.#creditedBytes = this.#sentBytes;
    }
    this.#dropOldest();
  }

  /** Drops sent bytes that no executor can ask for again. */
  #dropOldest(): void {
    const neededFrom = this.#sentBytes - KEPT_BYTES_MAX;
    for (let oldest = this.#chunks[0]; oldest !== undefined; oldest = this.#chunks[0]) {
      const oldestEnd = this.#keptFrom + oldest.byteLength;
      if (oldestEnd > neededFrom) return;
      this.#chunks.shift();
      this.#keptFrom = oldestEnd;
    }
  }

  #onCommandClosed(): void {
    if (this.#isKeptForRestart && this.#keptFrom === 0) this.drop('abort');
    else this.#stopReading();
  }

  #stopReading(): void {
    this.#source?.abort();
    this.#chunks = [];
    this.#keptFrom = this.#receivedBytes;
  }
}
