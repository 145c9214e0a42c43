import { assert } from '../../util/index.ts';
import {
  type IncomingStream,
  type OutgoingStream,
  type StreamMux,
  STREAM_WINDOW_BYTES,
} from '../../protocol/stream-mux.ts';

/**
 * How much sent stdin is kept for resending: each of the two hops to the process may lose one
 * flow-control window.
 */
const KEPT_BYTES_MAX = 2 * STREAM_WINDOW_BYTES;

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
  #sink: OutgoingStream | null = null;
  /** Copies of the bytes from `#keptFrom` to `#received`. */
  #chunks: Uint8Array[] = [];
  #keptFrom = 0;
  #received = 0;
  /** How many bytes were written to the sink, which queues them until it has credit. */
  #written = 0;
  #sent = 0;
  /** For how many bytes the client has been granted new flow-control credit. */
  #consumed = 0;
  #hasGrantedCredit = false;
  #ended = false;
  #aborted = false;
  #flowing = false;

  /**
   * @param from the client's stream; or the size of the whole input, if an earlier daemon had
   *   passed it on
   */
  constructor(
    from: { readonly mux: StreamMux; readonly id: number; readonly isOutlasted?: boolean } | number,
    onEnded: (bytes: number) => void,
  ) {
    this.#onEnded = onEnded;
    if (typeof from === 'number') {
      this.#source = null;
      this.#received = this.#keptFrom = this.#consumed = from;
      this.#ended = true;
      return;
    }
    this.#source = from.mux.openIncoming(from.id, 0, {
      onData: (bytes) => this.#receive(bytes),
      onEnd: () => {
        this.#ended = true;
        if (this.#flowing) this.#sink?.end();
      },
      onAbort: () => {
        if (from.isOutlasted === true && from.mux.isDead) return;
        this.#aborted = true;
        if (this.#flowing) this.#sink?.abort();
      },
    });
  }

  get receivedBytes(): number {
    return this.#received;
  }

  /** Whether all received bytes are kept, so that another attempt could get them. */
  get canRestart(): boolean {
    return this.#keptFrom === 0 && !this.#aborted;
  }

  /** Opens the stream to an attempt. No bytes are sent before `sendFrom`. */
  open(peer: StreamMux): number {
    this.drop(false);
    const id = peer.nextId();
    const sink: OutgoingStream = peer.openOutgoing(id, 0, {
      onSent: (bytes) => this.#onSent(sink, bytes),
      onEnded: () => {
        if (this.#sink === sink) this.#onEnded(this.#received);
      },
      onAbort: () => {
        // Neither a lost link nor an attempt lost before its start means that the command has
        // closed its stdin.
        if (this.#sink === sink && !peer.isDead && this.#flowing) this.#stopReading();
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
  sendFrom(from: number): boolean {
    const sink = this.#sink;
    if (sink === null || this.#flowing) return true;
    this.#flowing = true;
    if (this.#received === 0) this.#received = this.#keptFrom = this.#consumed = from;
    // The executor also reports offset 0 if the command has closed its stdin or has received all of
    // it.
    if (sink.closed || (from === 0 && this.#keptFrom > 0)) {
      this.#stopReading();
      return true;
    }
    if (from < this.#keptFrom || from > this.#received) return false;
    if (this.#aborted) sink.abort();
    else {
      this.#written = this.#sent = from;
      this.#writeKept(sink);
      if (this.#ended) sink.end();
      else if (!this.#hasGrantedCredit) this.#source?.grant(STREAM_WINDOW_BYTES);
      this.#hasGrantedCredit = true;
    }
    return true;
  }

  /**
   * Lets go of the stream to the attempt.
   * @param abort false if the attempt goes on over another stream
   */
  drop(abort: boolean): void {
    const sink = this.#sink;
    this.#sink = null;
    this.#flowing = false;
    if (abort) sink?.abort();
  }

  /**
   * Closes both the stream to the attempt and the stream from the client, since stdin is no longer
   * needed.
   */
  close(): void {
    this.drop(true);
    this.#stopReading();
  }

  #receive(bytes: Uint8Array): void {
    const chunk = Uint8Array.from(bytes);
    this.#chunks.push(chunk);
    this.#received += bytes.byteLength;
    if (this.#sink === null || !this.#flowing) return;
    this.#written += chunk.byteLength;
    this.#sink.write(chunk);
  }

  #writeKept(sink: OutgoingStream): void {
    let at = this.#keptFrom;
    // A copy, because `write` may call `#dropOldest`, which removes chunks.
    const chunks = [...this.#chunks];
    for (const chunk of chunks) {
      const end = at + chunk.byteLength;
      if (end > this.#written) {
        const rest = chunk.subarray(Math.max(0, this.#written - at));
        this.#written = end;
        sink.write(rest);
      }
      at = end;
    }
  }

  #onSent(sink: OutgoingStream, bytes: number): void {
    if (this.#sink !== sink) return;
    this.#sent += bytes;
    assert(this.#sent <= this.#written, 'more of stdin was sent than came');
    if (this.#sent > this.#consumed) {
      this.#source?.consumed(this.#sent - this.#consumed);
      this.#consumed = this.#sent;
    }
    this.#dropOldest();
  }

  /** Drops sent bytes that no executor can ask for again. */
  #dropOldest(): void {
    for (let first = this.#chunks[0]; first !== undefined; first = this.#chunks[0]) {
      if (this.#keptFrom + first.byteLength > this.#sent - KEPT_BYTES_MAX) return;
      this.#chunks.shift();
      this.#keptFrom += first.byteLength;
    }
  }

  /** The command reads no more, so the client stops sending and nothing is kept. */
  #stopReading(): void {
    this.#source?.abort();
    this.#chunks = [];
    this.#keptFrom = this.#received;
  }
}
