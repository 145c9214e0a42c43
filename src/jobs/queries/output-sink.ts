import {
  type IncomingStream,
  type OutgoingStream,
  type StreamMux,
  STREAM_WINDOW_BYTES,
} from '../../protocol/streams/stream-mux.ts';

type SourceEnd =
  /** The source is complete. */
  | 'ended'
  /** Its stream broke off or was stopped. */
  | 'lost'
  /** The sink's reader has left. */
  | 'gone';

/**
 * The transfer from one source stream into the sink. `done` says how it ended, and `stop` aborts
 * it.
 */
interface SourceTransfer {
  readonly done: Promise<SourceEnd>;
  stop(): void;
}

/**
 * The stream to a client that reads a log, and how many bytes that client allows to be sent at
 * first.
 */
export interface LogsTarget {
  readonly mux: StreamMux;
  readonly id: number;
  readonly creditBytes: number;
}

export type LogSink = Pick<OutputSink, 'bytes' | 'switchTo'>;

/** Hands a log to a function of this daemon, until `signal` aborts. */
export function callbackSink(onData: (bytes: Uint8Array) => void, signal: AbortSignal): LogSink {
  const sink = {
    bytes: 0,
    switchTo(mux: StreamMux, id: number): SourceTransfer {
      const { promise: done, resolve: settle } = Promise.withResolvers<SourceEnd>();
      const source: IncomingStream = mux.openIncoming(id, STREAM_WINDOW_BYTES, {
        onData: (data) => {
          sink.bytes += data.byteLength;
          onData(data);
          source.consumed(data.byteLength);
        },
        onEnd: () => settle('ended'),
        onAbort: () => settle('lost'),
      });

      const stop = (end: SourceEnd): void => {
        source.abort();
        settle(end);
      };
      if (signal.aborted) stop('gone');
      signal.addEventListener('abort', () => stop('gone'));
      return { done, stop: () => stop('lost') };
    },
  };
  return sink;
}

/**
 * Writes a log to a client from a series of source streams, one for each link, with back pressure.
 */
export class OutputSink {
  readonly #outgoing: OutgoingStream;
  #source: IncomingStream | null = null;
  #settle: (end: SourceEnd) => void = () => undefined;
  /**
   * Bytes of earlier sources that are still queued for the reader. Sending them earns the current
   * source no credit.
   */
  #staleBytes = 0;
  #bytes = 0;

  /** @param onGone called when the reader has left or its socket is closed */
  constructor(to: LogsTarget, onGone: () => void) {
    this.#outgoing = to.mux.openOutgoing(to.id, to.creditBytes, {
      onSent: (bytes) => {
        const stale = Math.min(bytes, this.#staleBytes);
        this.#staleBytes -= stale;
        this.#source?.consumed(bytes - stale);
      },
      onAbort: () => {
        this.#dropSource();
        onGone();
      },
    });
  }

  get bytes(): number {
    return this.#bytes;
  }

  switchTo(mux: StreamMux, id: number): SourceTransfer {
    this.#staleBytes = this.#outgoing.queuedBytes;
    const done = new Promise<SourceEnd>((resolve) => {
      this.#settle = resolve;
    });
    const source = mux.openIncoming(id, STREAM_WINDOW_BYTES, {
      onData: (data) => {
        this.#bytes += data.byteLength;
        this.#outgoing.write(data);
      },
      onEnd: () => this.#sourceEnded('ended'),
      onAbort: () => this.#sourceEnded('lost'),
    });
    if (this.#outgoing.closed) {
      source.abort();
      this.#sourceEnded('gone');
    } else if (!source.closed) this.#source = source;
    return {
      done,
      stop: () => {
        source.abort();
        if (this.#source === source) this.#sourceEnded('lost');
      },
    };
  }

  end(): void {
    this.#dropSource();
    this.#outgoing.end();
  }

  abort(): void {
    this.#dropSource();
    this.#outgoing.abort();
  }

  #dropSource(): void {
    this.#source?.abort();
    this.#sourceEnded('gone');
  }

  #sourceEnded(end: SourceEnd): void {
    this.#source = null;
    this.#settle(end);
  }
}
