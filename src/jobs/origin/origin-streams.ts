import {
  type IncomingStream,
  type OutgoingStream,
  type StreamMux,
  STREAM_WINDOW_BYTES,
} from '../../protocol/stream-mux.ts';
import { StdinBuffer } from './stdin-buffer.ts';

/**
 * The client's streams of a job on the control socket. The client opened them when it submitted the
 * job.
 */
export interface ClientStreams extends AttemptStreams {
  readonly mux: StreamMux;
  readonly windowBytes: number;
  /**
   * The job outlasts its client, so a lost connection must close neither its input nor its output.
   */
  readonly isOutlasted?: boolean;
}

export interface AttemptStreams {
  readonly stdin: number | null;
  readonly stdout: number;
  readonly stderr: number;
}

export interface OutputBytes {
  readonly stdout: number;
  readonly stderr: number;
}

/**
 * What had gone through the streams of an earlier daemon, for a job that this daemon takes over.
 */
export interface Progress {
  /** How much output the client has. */
  readonly received: OutputBytes;
  /** How much of the received output came from earlier attempts. */
  readonly before: OutputBytes;
  /** The size of stdin; null if it had not ended, or if there is none. */
  readonly stdinBytes: number | null;
}

const NOTHING: Progress = {
  received: { stdout: 0, stderr: 0 },
  before: { stdout: 0, stderr: 0 },
  stdinBytes: null,
};

interface Output {
  readonly client: OutgoingStream;
  source: IncomingStream | null;
  /** True from the opening of `source` until it ends, is lost, or is given up. */
  sourceOpen: boolean;
  /** Bytes of the present attempt; a stream over the next link goes on from here. */
  bytes: number;
  before: number;
  /**
   * Bytes from earlier `source` streams that are still queued for the client. `source` gets no
   * credit for them.
   */
  staleBytes: number;
  isUnread: boolean;
}

/**
 * Relays stdin and output between a job's client and its executor, and resumes them after a lost
 * link.
 */
export class OriginStreams {
  readonly #outputs: readonly [Output, Output];
  readonly #stdin: StdinBuffer | null;
  #onClosed: (() => void) | null = null;
  onOutput: (bytes: Uint8Array) => void = () => undefined;

  constructor(
    client: ClientStreams,
    onStdinEnded: (bytes: number) => void = () => undefined,
    { received, before, stdinBytes }: Progress = NOTHING,
  ) {
    const open = (name: keyof OutputBytes): Output => {
      const output: Output = {
        client: client.mux.openOutgoing(client[name], client.windowBytes, {
          onSent: (sent) => {
            const stale = Math.min(sent, output.staleBytes);
            output.staleBytes -= stale;
            output.source?.consumed(sent - stale);
          },
          // The client stopped reading this stream, so the executor may stop, too. The job goes on.
          onAbort: () => {
            if (client.isOutlasted === true && client.mux.isDead) return;
            output.isUnread = true;
            output.source?.abort();
            this.#sourceClosed(output);
          },
        }),
        source: null,
        sourceOpen: false,
        bytes: Math.max(0, received[name] - before[name]),
        before: before[name],
        staleBytes: 0,
        isUnread: false,
      };
      return output;
    };
    this.#outputs = [open('stdout'), open('stderr')];
    const stdin = client.stdin === null ? stdinBytes : { ...client, id: client.stdin };
    this.#stdin = stdin === null ? null : new StdinBuffer(stdin, onStdinEnded);
  }

  get bytes(): OutputBytes {
    const [stdout, stderr] = this.#outputs;
    return { stdout: stdout.before + stdout.bytes, stderr: stderr.before + stderr.bytes };
  }

  get received(): OutputBytes {
    return { stdout: this.#outputs[0].bytes, stderr: this.#outputs[1].bytes };
  }

  /** The outputs that the client has stopped reading, as in `run … | head`. */
  get unread(): readonly (keyof OutputBytes)[] {
    return (['stdout', 'stderr'] as const).filter((_, index) => this.#outputs[index]?.isUnread);
  }

  get hasInput(): boolean {
    return (this.#stdin?.receivedBytes ?? 0) > 0;
  }

  get hasStdin(): boolean {
    return this.#stdin !== null;
  }

  get canRestart(): boolean {
    return this.#stdin?.canRestart ?? true;
  }

  /** Opens streams over a link. Call this before `job.start` or `job.attach` is sent. */
  open(peer: StreamMux): AttemptStreams {
    this.detach();
    for (const output of this.#outputs) output.sourceOpen = true;
    const openOutput = (output: Output): number => {
      const id = peer.nextId();
      const closed = (): void => {
        if (output.source === source) this.#sourceClosed(output);
      };
      const source: IncomingStream = peer.openIncoming(id, STREAM_WINDOW_BYTES, {
        widens: true,
        onData: (bytes) => {
          if (output.source !== source) return;
          output.bytes += bytes.byteLength;
          this.onOutput(bytes);
          // If the client has gone, credit returns nevertheless, so that the executor does not
          // stall.
          if (output.client.closed) source.consumed(bytes.byteLength);
          else output.client.write(bytes);
        },
        onEnd: closed,
        onAbort: closed,
      });
      output.source = source;
      output.staleBytes = output.client.queuedBytes;
      // On a dead link the stream is aborted while it is being opened.
      if (source.closed) this.#sourceClosed(output);
      return id;
    };
    const stdout = openOutput(this.#outputs[0]);
    const stderr = openOutput(this.#outputs[1]);
    return { stdin: this.#stdin?.open(peer) ?? null, stdout, stderr };
  }

  /**
   * Starts the flow of stdin at that offset.
   * @returns false if bytes that the process lacks are no longer buffered
   */
  startStdin(stdinOffset = 0): boolean {
    return this.#stdin?.sendFrom(stdinOffset) ?? true;
  }

  /** Calls back once both outputs have ended or were lost, or at once if they have. */
  whenOutputsClosed(callback: () => void): void {
    if (this.#outputs.some(({ sourceOpen }) => sourceOpen)) this.#onClosed = callback;
    else callback();
  }

  #sourceClosed(output: Output): void {
    if (!output.sourceOpen) return;
    output.sourceOpen = false;
    if (this.#outputs.some(({ sourceOpen }) => sourceOpen)) return;
    const onClosed = this.#onClosed;
    this.#onClosed = null;
    onClosed?.();
  }

  /**
   * Lets go of the streams to the executor without aborting them, since the same attempt may go on
   * over others.
   */
  detach(): void {
    this.#dropAttemptStreams(false);
  }

  /**
   * Call this if the attempt did not start or is lost. The next attempt's output is then counted
   * from zero.
   */
  dropAttempt(): void {
    this.#dropAttemptStreams(true);
    for (const output of this.#outputs) {
      output.before += output.bytes;
      output.bytes = 0;
    }
  }

  /**
   * Ends the client's streams.
   * @param goesOn true if the attempt goes on without a reader
   */
  finish(goesOn = false): void {
    this.#dropAttemptStreams(!goesOn);
    for (const output of this.#outputs) output.client.end();
    this.#stdin?.close();
  }

  #dropAttemptStreams(abort: boolean): void {
    for (const output of this.#outputs) {
      if (abort) output.source?.abort();
      output.source = null;
      output.sourceOpen = false;
    }
    this.#onClosed = null;
    this.#stdin?.drop(abort);
  }
}
