import type { Readable, Writable } from 'node:stream';
import { type Logger, messageOf, NEWLINE, systemCodeOf } from '../../util/index.ts';
import type { AttemptOutput } from './attempt-output.ts';
import type { OutputStream } from './output-log.ts';
import type { IncomingStream, StreamMux } from '../../protocol/streams/stream-mux.ts';

/**
 * After the process tree has gone, a pipe that is silent this long is held open by some unrelated
 * process.
 */
const DRAIN_IDLE_MS = 250;
/**
 * More than can be buffered when the process tree has ended: 1 MiB in the pipe
 * (`/proc/sys/fs/pipe-max-size`), and what Node.js has read ahead. Later bytes come from a process
 * outside that process tree.
 */
const DRAIN_BYTES_MAX = 2 * 1024 * 1024;

/** Copies one output pipe of a command to the log, no faster than the readers allow. */
export class OutputPump {
  readonly done: Promise<void>;
  readonly stream: OutputStream;
  readonly #output: AttemptOutput;
  readonly #log: Logger;
  readonly #bytesMax: number;
  /** Bytes that the command wrote, including dropped ones. */
  bytes = 0;
  truncated = false;
  /** Whether the last line that reached the log is unfinished. */
  isMidLine = false;
  #source: Readable | null = null;
  #sourceEnded = false;
  #staysOpen = false;
  /** The bytes that came after the process tree had gone; null until then. */
  #drainedBytes: number | null = null;
  #silenceTimer: NodeJS.Timeout | undefined;
  readonly #ending = Promise.withResolvers<void>();
  /** Set while all output is dropped: see `dropRest`. */
  #onDropped: (() => void) | null = null;

  /** @param bytesMax bytes beyond this are read and dropped; null = no limit */
  constructor(stream: OutputStream, output: AttemptOutput, bytesMax: number | null, log: Logger) {
    this.stream = stream;
    this.#output = output;
    this.#log = log;
    this.#bytesMax = bytesMax ?? Number.POSITIVE_INFINITY;
    this.done = this.#ending.promise;
  }

  get isHeldBack(): boolean {
    return !this.#sourceEnded && this.#source?.isPaused() === true;
  }

  attach(source: Readable): void {
    this.#source = source;
    source.on('data', (chunk: Uint8Array) => this.#onData(chunk));
    source.on('end', () => this.end());
    source.on('close', () => this.end());
    source.on('error', (error) =>
      this.#log.warn('cannot read an output pipe', { error: messageOf(error) }),
    );
    if (this.#sourceEnded) source.destroy();
  }

  /** Adds a message of the runner to the output, as a shell does if no process could be started. */
  write(bytes: Uint8Array): void {
    this.bytes += bytes.byteLength;
    this.#append(bytes);
  }

  /**
   * Called when the process tree is gone. Reads what is left in the pipe, even if another process
   * holds it open.
   */
  drain(): void {
    if (this.#sourceEnded) return;
    this.#drainedBytes = 0;
    this.#source?.resume();
    this.#endOnceSilent();
  }

  /**
   * For leftover processes that keep running: once drained, the pipe stays open and drops output,
   * without SIGPIPE.
   */
  keepOpen(): void {
    this.#staysOpen = true;
  }

  onCapacity(): void {
    if (this.#source?.isPaused() === true && this.#output.hasCapacity(this.stream))
      this.#source.resume();
  }

  /**
   * Called when the pipe has ended or nobody wants more. Closes it: a command that still writes
   * gets SIGPIPE.
   */
  end(): void {
    if (this.#sourceEnded) return;
    this.#sourceEnded = true;
    clearTimeout(this.#silenceTimer);
    if (!this.#staysOpen) this.#source?.destroy();
    this.#ending.resolve();
  }

  /**
   * Drops further output but keeps the pipe open. `onMore` is called once, when the first such
   * output comes.
   */
  dropRest(onMore: () => void): void {
    this.#onDropped = () => {
      this.#onDropped = () => undefined;
      onMore();
    };
    this.#source?.resume();
  }

  #onData(chunk: Uint8Array): void {
    if (this.#sourceEnded) return;
    if (this.#onDropped !== null) return this.#onDropped();

    const bytesLeft = Math.max(0, this.#bytesMax - this.bytes);
    this.bytes += chunk.byteLength;
    if (chunk.byteLength > bytesLeft) this.truncated = true;
    if (bytesLeft > 0) this.#append(chunk.subarray(0, bytesLeft));

    if (this.#drainedBytes !== null) this.#onDrained(this.#drainedBytes + chunk.byteLength);
    else if (this.#output.isAhead(this.stream)) this.#source?.pause();
  }

  #onDrained(totalBytes: number): void {
    this.#drainedBytes = totalBytes;
    if (this.#drainedBytes > DRAIN_BYTES_MAX) this.end();
    // Leftovers that keep running may never fall silent, so their output does not put off the end.
    else if (!this.#staysOpen) this.#endOnceSilent();
  }

  #append(bytes: Uint8Array): void {
    this.isMidLine = bytes.at(-1) !== NEWLINE;
    this.#output.log.append(this.stream, bytes);
  }

  #endOnceSilent(): void {
    clearTimeout(this.#silenceTimer);
    this.#silenceTimer = setTimeout(() => {
      const bytesBefore = this.bytes;
      // On a busy machine this timer may fire before the pipe was read. `setImmediate` lets it be
      // read once more first.
      setImmediate(() => {
        if (this.#sourceEnded) return;
        if (this.bytes === bytesBefore || this.#staysOpen) this.end();
        else this.#endOnceSilent();
      });
    }, DRAIN_IDLE_MS);
  }
}

/**
 * Copies a stream to a command's stdin, which stays open if the link is lost: the next stream goes
 * on from there.
 */
export class StdinPump {
  readonly #windowBytes: number;
  readonly #log: Logger;
  #incoming: IncomingStream | null = null;
  #sink: Writable | null = null;
  /** Bytes that have arrived, including those that the command has not read yet. */
  bytes = 0;
  #writesUnderWay = 0;
  #hasAllArrived = false;
  #isClosed = false;

  constructor(windowBytes: number, log: Logger) {
    this.#windowBytes = windowBytes;
    this.#log = log;
  }

  /**
   * Reads input from this stream.
   * @returns false, and aborts it, if the command reads no more or all has arrived
   */
  open(mux: StreamMux, stream: number): boolean {
    this.park();
    const incoming = mux.openIncoming(stream, 0, {
      onData: (bytes) => this.#onData(incoming, bytes),
      onEnd: () => this.#onEnd(incoming),
      // A pipe can't signal that input was cut off, so the command sees a normal end. The sender
      // decides what follows.
      onAbort: () => {
        if (!mux.isDead) this.#onEnd(incoming);
      },
    });
    this.#incoming = incoming;
    if (this.#isClosed || this.#hasAllArrived) {
      incoming.abort();
      return false;
    }
    if (this.#sink !== null) incoming.grant(this.#windowBytes);
    return true;
  }

  /** Called when the link is lost: ignores the old stream from now on. */
  park(): void {
    const incoming = this.#incoming;
    this.#incoming = null;
    incoming?.abort();
  }

  /** Sets the stdin to write to, and only now grants the sender credit for input. */
  attach(sink: Writable): void {
    this.#sink = sink;
    sink.on('error', (error) => {
      // EPIPE means that the command closed its stdin, which is no fault.
      if (systemCodeOf(error) !== 'EPIPE')
        this.#log.warn('cannot write to stdin', { error: messageOf(error) });
      this.close();
    });
    if (this.#hasAllArrived || this.#isClosed) this.#closeSinkIfWritten();
    else this.#incoming?.grant(this.#windowBytes);
  }

  /** Closes stdin at once, even if bytes wait for the pipe, and tells its source to stop. */
  close(): void {
    this.#isClosed = true;
    this.#incoming?.abort();
    this.#sink?.destroy();
  }

  #onData(incoming: IncomingStream, bytes: Uint8Array): void {
    const sink = this.#sink;
    if (incoming !== this.#incoming) return;
    this.bytes += bytes.byteLength;
    if (sink === null || sink.destroyed) return;
    this.#writesUnderWay++;
    sink.write(bytes, (error) => {
      this.#writesUnderWay--;
      if (error !== null && error !== undefined) return;
      incoming.consumed(bytes.byteLength);
      this.#closeSinkIfWritten();
    });
  }

  #onEnd(incoming: IncomingStream): void {
    if (incoming !== this.#incoming) return;
    this.#hasAllArrived = true;
    this.#closeSinkIfWritten();
  }

  /**
   * Closing the descriptor ends the pipe. `end()` would call shutdown(2), which works only for
   * sockets.
   */
  #closeSinkIfWritten(): void {
    if ((this.#hasAllArrived || this.#isClosed) && this.#writesUnderWay === 0)
      this.#sink?.destroy();
  }
}
