// Moves a job's input and output over the streams of the control socket, with back pressure.
import type { Readable } from 'node:stream';
import {
  STREAM_WINDOW_BYTES,
  type OutgoingStream,
  type StreamMux,
} from '../protocol/streams/stream-mux.ts';

/**
 * If the handler returns a promise, at most two more windows (2 MiB) are delivered until that
 * promise settles.
 */
export type OutputHandler = (bytes: Uint8Array) => void | Promise<void>;

/** What an output handler threw, or why stdin cannot be read. */
type Fault = { readonly error: unknown } | null;

/**
 * Reads one output of a job, across reconnections. Once its handler has failed, the rest is
 * dropped.
 */
export class OutputReader {
  receivedBytes = 0;
  readonly #handler: OutputHandler;
  readonly #onFault: () => void;
  #fault: Fault = null;
  /** Resolves when the handler has finished with all bytes so far. */
  #handled: Promise<void> = Promise.resolve();
  #stream: { abort(): void } | null = null;
  /** Resolves when the latest stream has ended. */
  #ended: Promise<void> = Promise.resolve();
  #resolveEnded = (): void => undefined;

  constructor(handler: OutputHandler, onFault: () => void) {
    this.#handler = handler;
    this.#onFault = onFault;
  }

  /**
   * Opens a stream for the bytes.
   * @returns the id to name in the request that asks for them
   */
  open(mux: StreamMux): number {
    const id = mux.nextId();
    this.#ended = new Promise((resolve) => (this.#resolveEnded = resolve));
    const stream = mux.openIncoming(id, STREAM_WINDOW_BYTES, {
      widens: true,
      onData: (bytes) => {
        const size = bytes.byteLength;
        this.receivedBytes += size;
        const done = this.#deliver(bytes);
        if (done === undefined) return stream.consumed(size);
        this.#handled = Promise.all([this.#handled, done]).then(() => stream.consumed(size));
      },
      onEnd: this.#resolveEnded,
      onAbort: this.#resolveEnded,
    });
    this.#stream = stream;
    if (stream.closed) this.#resolveEnded();
    return id;
  }

  /** Resolves when the open stream has ended and the last call of the handler has settled. */
  async whenEnded(): Promise<Fault> {
    await this.#ended;
    await this.#handled;
    return this.#fault;
  }

  /** Aborts the stream, so that `whenEnded` resolves. */
  drop(): void {
    this.#stream?.abort();
    this.#resolveEnded();
  }

  #deliver(bytes: Uint8Array): void | Promise<void> {
    if (this.#fault !== null) return;
    try {
      return this.#handler(bytes)?.catch((error: unknown) => this.#noteFault(error));
    } catch (error) {
      this.#noteFault(error);
    }
  }

  #noteFault(error: unknown): void {
    if (this.#fault !== null) return;
    this.#fault = { error };
    this.#onFault();
  }
}

/** A job's stdin: sends `source` as fast as the daemon gives credit. */
export class InputFeed {
  fault: Fault = null;
  /** True once the daemon has all of the input, or wants no more. */
  isDone = false;
  /** Everything read so far, kept until the daemon takes the first byte; null from then on. */
  unused: Uint8Array[] | null = [];
  readonly #source: Readable;
  readonly #onFault: (() => void) | null;
  #stream: OutgoingStream;
  #hasEnded = false;

  /**
   * @param onFault called if the source cannot be read. If null, the command sees the end of its
   *   input instead
   */
  constructor(mux: StreamMux, id: number, source: Readable, onFault: (() => void) | null) {
    this.#source = source;
    this.#onFault = onFault;
    this.#stream = this.#open(mux, id);
    source.on('data', this.#onData).on('end', this.#onEnd).on('error', this.#onError);
  }

  /**
   * True if the daemon has taken no byte yet, so that the input may start anew over another
   * connection.
   */
  get isUntouched(): boolean {
    return this.unused !== null;
  }

  /**
   * Sends the input anew over another connection. Call this right before the request that names the
   * stream `id`.
   */
  moveTo(mux: StreamMux, id: number): void {
    this.isDone = false;
    this.#stream = this.#open(mux, id);
    queueMicrotask(() => {
      for (const chunk of this.unused ?? []) this.#stream.write(chunk);
      if (this.#hasEnded) this.#stream.end();
    });
  }

  #open(mux: StreamMux, id: number): OutgoingStream {
    const initialCreditBytes = 0;
    return mux.openOutgoing(id, initialCreditBytes, {
      onSent: () => {
        this.unused = null;
        if (this.#stream.queuedBytes === 0) this.#source.resume();
      },
      onEnded: () => {
        this.isDone = true;
      },
      onAbort: () => {
        const mayGoToNextDaemon = mux.isDead && this.isUntouched;
        if (mayGoToNextDaemon) return;
        // A live daemon wants no more input. A dead one never got the rest, so the input isn't
        // done.
        if (!mux.isDead) this.isDone = true;
        this.stop();
      },
    });
  }

  stop(): void {
    this.#source.off('data', this.#onData).off('end', this.#onEnd).off('error', this.#onError);
    this.#source.pause();
    this.#stream.abort();
  }

  readonly #onData = (chunk: Buffer | string): void => {
    const bytes = typeof chunk === 'string' ? Buffer.from(chunk) : chunk;
    this.unused?.push(bytes);
    this.#stream.write(bytes);
    // Wait for the daemon to take the bytes before reading more; a closed stream takes none.
    if (this.#stream.queuedBytes > 0 || this.#stream.closed) this.#source.pause();
  };
  readonly #onEnd = (): void => {
    this.#hasEnded = true;
    this.#stream.end();
  };
  readonly #onError = (error: unknown): void => {
    if (this.#onFault === null) return this.#stream.abort();
    this.fault = { error };
    this.#onFault();
  };
}
