import type { Readable } from 'node:stream';
import { STREAM_WINDOW_BYTES, type OutgoingStream, type StreamMux } from '../protocol/stream-mux.ts';

/** If the handler returns a promise, at most two more windows (2 MiB) are delivered until that promise settles. */
export type OutputHandler = (bytes: Uint8Array) => void | Promise<void>;

/** What an output handler threw, or why stdin cannot be read. */
export type Fault = { readonly error: unknown } | null;

/** Reads one output of a job, across reconnections. Once its handler has failed, the rest is dropped. */
export class OutputReader {
  readonly #handler: OutputHandler;
  readonly #onFault: () => void;
  #receivedBytes = 0;
  #fault: Fault = null;
  #last: Promise<void> = Promise.resolve();
  #stream: { abort(): void } | null = null;
  #isOpen = false;
  #onEnded: (() => void) | null = null;

  constructor(handler: OutputHandler, onFault: () => void) {
    this.#handler = handler;
    this.#onFault = onFault;
  }

  get receivedBytes(): number {
    return this.#receivedBytes;
  }

  /** Opens a stream for the bytes. @returns the id to name in the request that asks for them */
  open(mux: StreamMux): number {
    const id = mux.nextId();
    const ended = (): void => {
      if (this.#stream !== stream) return;
      this.#isOpen = false;
      this.#onEnded?.();
    };
    this.#isOpen = true;
    const stream = mux.openIncoming(id, STREAM_WINDOW_BYTES, {
      widens: true,
      onData: (bytes) => {
        const size = bytes.byteLength;
        this.#receivedBytes += size;
        const done = this.#deliver(bytes);
        if (done === undefined) return stream.consumed(size);
        this.#last = Promise.all([this.#last, done]).then(() => stream.consumed(size));
      },
      onEnd: ended,
      onAbort: ended,
    });
    this.#stream = stream;
    if (stream.closed) ended();
    return id;
  }

  /** Resolves when the open stream has ended and the last call of the handler has settled. */
  async whenEnded(): Promise<Fault> {
    if (this.#isOpen) {
      await new Promise<void>((resolve) => {
        this.#onEnded = resolve;
      });
    }
    await this.#last;
    return this.#fault;
  }

  /** Aborts the stream, so that `whenEnded` resolves. */
  drop(): void {
    this.#stream?.abort();
    this.#isOpen = false;
    this.#onEnded?.();
  }

  #deliver(bytes: Uint8Array): void | Promise<void> {
    if (this.#fault !== null) return;
    try {
      return this.#handler(bytes)?.catch((error: unknown) => this.#failed(error));
    } catch (error) {
      this.#failed(error);
    }
  }

  #failed(error: unknown): void {
    if (this.#fault !== null) return;
    this.#fault = { error };
    this.#onFault();
  }
}

/** A job's stdin: sends `source` as fast as the daemon gives credit. */
export class InputFeed {
  readonly #source: Readable;
  readonly #onFault: (() => void) | null;
  #fault: Fault = null;
  #stream: OutgoingStream;
  #done = false;
  /** Everything read so far, kept until the daemon takes the first byte; null from then on. */
  #unsent: Uint8Array[] | null = [];
  #hasEnded = false;

  /** @param onFault called if the source cannot be read. If null, the command sees the end of its input instead */
  constructor(mux: StreamMux, id: number, source: Readable, onFault: (() => void) | null) {
    this.#source = source;
    this.#onFault = onFault;
    this.#stream = this.#open(mux, id);
    source.on('data', this.#onData).on('end', this.#onEnd).on('error', this.#onError);
  }

  get fault(): Fault {
    return this.#fault;
  }

  /** True once the daemon has all of the input, or wants no more. */
  get done(): boolean {
    return this.#done;
  }

  /** True if the daemon has taken no byte yet, so that the input may start anew over another connection. */
  get isUntouched(): boolean {
    return this.#unsent !== null;
  }

  get unused(): readonly Uint8Array[] | null {
    return this.#unsent;
  }

  /** Sends the input anew over another connection. Call this right before the request that names the stream `id`. */
  moveTo(mux: StreamMux, id: number): void {
    this.#done = false;
    this.#stream = this.#open(mux, id);
    queueMicrotask(() => {
      for (const chunk of this.#unsent ?? []) this.#stream.write(chunk);
      if (this.#hasEnded) this.#stream.end();
    });
  }

  #open(mux: StreamMux, id: number): OutgoingStream {
    return mux.openOutgoing(id, 0, {
      onSent: () => {
        this.#unsent = null;
        if (this.#stream.queuedBytes === 0) this.#source.resume();
      },
      onEnded: () => {
        this.#done = true;
      },
      onAbort: () => {
        if (mux.isDead && this.isUntouched) return;
        // A live daemon wants no more input. A dead one never got the rest, so the input isn't done.
        if (!mux.isDead) this.#done = true;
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
    this.#unsent?.push(bytes);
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
    this.#fault = { error };
    this.#onFault();
  };
}
