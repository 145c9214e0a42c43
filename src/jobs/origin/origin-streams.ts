import {
  type IncomingStream,
  type OutgoingStream,
  STREAM_WINDOW_BYTES,
  type StreamMux,
} from '../../protocol/streams/stream-mux.ts';
import { HeadAndTail } from '../../util/index.ts';
import { StdinBuffer, type StdinSource, type StreamRelease } from './stdin-buffer.ts';

/**
 * How long the end of a cancelled job waits for output that is still on its way, which on a slow link
 * may take minutes. It is less than `Timings.cancelMs` leaves after SIGKILL. The log keeps what is
 * cut off.
 */
const CANCELLED_OUTPUT_MS_MAX = 4000;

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
  readonly jobOutlastsClient?: boolean;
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
export interface EarlierProgress {
  readonly received: OutputBytes;
  /** How much of the received output came from earlier attempts. */
  readonly fromEarlierAttempts: OutputBytes;
  /** The size of stdin; null if it had not ended, or if there is none. */
  readonly stdinBytes: number | null;
}

export const NO_OUTPUT: OutputBytes = { stdout: 0, stderr: 0 };

const NO_PROGRESS: EarlierProgress = {
  received: NO_OUTPUT,
  fromEarlierAttempts: NO_OUTPUT,
  stdinBytes: null,
};

interface Output {
  readonly toClient: OutgoingStream;
  fromExecutor: IncomingStream | null;
  /** True from the opening of `fromExecutor` until it ends, is lost, or is given up. */
  expectsMore: boolean;
  /** How much of the present attempt's output has come. The next link goes on from here. */
  bytesOfAttempt: number;
  bytesOfEarlierAttempts: number;
  /**
   * Bytes that are still queued for the client, and for which `fromExecutor` gets no credit: they
   * came before it was opened, or were held.
   */
  queuedBytesWithoutCredit: number;
  hasClientStoppedReading: boolean;
  /** The beginning of the present attempt's output, while it is not passed on; else null. */
  held: { readonly chunks: Uint8Array[]; readonly bytesMax: number } | null;
  /** The last bytes of an attempt's output, if they are kept. */
  ending: HeadAndTail | null;
}

/**
 * Relays stdin and output between a job's client and its executor, and resumes them after a lost
 * link.
 */
export class OriginStreams {
  readonly #stdout: Output;
  readonly #stderr: Output;
  readonly #stdin: StdinBuffer | null;
  #onOutputsClosed: (() => void) | null = null;
  #keepsEndings = false;
  #discardsOutput = false;
  onOutput: (bytes: Uint8Array, name: keyof OutputBytes) => void = () => undefined;

  constructor(
    client: ClientStreams,
    onStdinEnded: (bytes: number) => void = () => undefined,
    earlier: EarlierProgress = NO_PROGRESS,
  ) {
    this.#stdout = this.#openToClient('stdout', client, earlier);
    this.#stderr = this.#openToClient('stderr', client, earlier);

    const stdin = stdinSourceOf(client, earlier);
    this.#stdin = stdin === null ? null : new StdinBuffer(stdin, onStdinEnded);
  }

  #openToClient(
    name: keyof OutputBytes,
    client: ClientStreams,
    { received, fromEarlierAttempts }: EarlierProgress,
  ): Output {
    const output: Output = {
      toClient: client.mux.openOutgoing(client[name], client.windowBytes, {
        onSent: (bytes) => returnCredit(output, bytes),
        onAbort: () => {
          if (client.jobOutlastsClient === true && client.mux.isDead) return;
          this.#onClientStoppedReading(output);
        },
      }),
      fromExecutor: null,
      expectsMore: false,
      bytesOfAttempt: Math.max(0, received[name] - fromEarlierAttempts[name]),
      bytesOfEarlierAttempts: fromEarlierAttempts[name],
      queuedBytesWithoutCredit: 0,
      hasClientStoppedReading: false,
      held: null,
      ending: null,
    };
    return output;
  }

  /** The executor may stop sending this output, too. The job goes on. */
  #onClientStoppedReading(output: Output): void {
    output.hasClientStoppedReading = true;
    output.fromExecutor?.abort();
    this.#expectNoMore(output);
  }

  get #outputs(): readonly Output[] {
    return [this.#stdout, this.#stderr];
  }

  get #expectsMoreOutput(): boolean {
    return this.#outputs.some(({ expectsMore }) => expectsMore);
  }

  get received(): OutputBytes {
    return { stdout: this.#stdout.bytesOfAttempt, stderr: this.#stderr.bytesOfAttempt };
  }

  get passedOnOfAllAttempts(): OutputBytes {
    return { stdout: passedOnBytes(this.#stdout), stderr: passedOnBytes(this.#stderr) };
  }

  /**
   * Keeps the attempt's stdout from the client, unless it has begun to flow. It is passed on once it
   * exceeds `bytesMax`, and by `releaseStdout` and `finish`. It is dropped with the attempt.
   */
  holdStdout(bytesMax: number): void {
    if (this.#stdout.bytesOfAttempt === 0) this.#stdout.held = { chunks: [], bytesMax };
  }

  releaseStdout(): void {
    release(this.#stdout);
  }

  /** Keeps the last bytes of both outputs of the present attempt, also once it is dropped. */
  keepEndings(bytesMax: number): void {
    this.#keepsEndings = true;
    for (const output of this.#outputs) output.ending = new HeadAndTail(0, bytesMax);
  }

  get hasEndings(): boolean {
    return this.#stdout.ending !== null;
  }

  sendEndings(): void {
    for (const { ending, toClient } of this.#outputs) {
      if (ending === null || toClient.closed) continue;
      for (const bytes of Object.values(ending.kept())) toClient.write(bytes);
    }
  }

  /** Lets stdin stay open for another attempt, as long as that could get all of it. */
  keepStdin(): void {
    this.#stdin?.keepForRestart();
  }

  /** The outputs that the client has stopped reading, as in `run … | head`. */
  get unread(): readonly (keyof OutputBytes)[] {
    const names: (keyof OutputBytes)[] = [];
    if (this.#stdout.hasClientStoppedReading) names.push('stdout');
    if (this.#stderr.hasClientStoppedReading) names.push('stderr');
    return names;
  }

  get hasReceivedInput(): boolean {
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
    this.releaseExecutorStreams();
    for (const output of this.#outputs) output.expectsMore = true;

    const stdout = this.#openFromExecutor(this.#stdout, peer);
    const stderr = this.#openFromExecutor(this.#stderr, peer);
    return { stdin: this.#stdin?.open(peer) ?? null, stdout, stderr };
  }

  /** @returns the id of the new stream */
  #openFromExecutor(output: Output, peer: StreamMux): number {
    const id = peer.nextId();
    const onClosed = (): void => {
      if (output.fromExecutor === stream) this.#expectNoMore(output);
    };
    const stream: IncomingStream = peer.openIncoming(id, STREAM_WINDOW_BYTES, {
      widens: true,
      onData: (bytes) => {
        if (output.fromExecutor === stream) this.#relay(output, bytes);
        else if (this.#discardsOutput) stream.consumed(bytes.byteLength);
      },
      onEnd: onClosed,
      onAbort: onClosed,
    });

    output.fromExecutor = stream;
    output.queuedBytesWithoutCredit = output.toClient.queuedBytes;
    // On a dead link the stream is aborted while it is being opened.
    if (stream.closed) this.#expectNoMore(output);
    return id;
  }

  #relay(output: Output, bytes: Uint8Array): void {
    output.bytesOfAttempt += bytes.byteLength;
    this.onOutput(bytes, output === this.#stdout ? 'stdout' : 'stderr');
    if (this.#keepsEndings) output.ending?.push(bytes);

    if (output.held !== null) return hold(output, output.held, bytes);
    // If the client has gone, credit returns nevertheless, so that the executor does not stall.
    if (output.toClient.closed) output.fromExecutor?.consumed(bytes.byteLength);
    else output.toClient.write(bytes);
  }

  /**
   * Starts the flow of stdin, after the bytes that the executor already has.
   * @returns false if bytes that the process lacks are no longer buffered
   */
  startStdin(stdinOffset = 0): boolean {
    return this.#stdin?.sendFrom(stdinOffset) ?? true;
  }

  /** Calls back once both outputs have ended or were lost, or at once if they have. */
  whenOutputsClosed(callback: () => void, { isCancelled = false } = {}): void {
    if (!this.#expectsMoreOutput) return callback();
    this.#onOutputsClosed = callback;
    if (!isCancelled) return;

    const stopWaiting = (): void => {
      if (this.#onOutputsClosed !== callback) return;
      for (const output of this.#outputs) this.#expectNoMore(output);
    };
    setTimeout(stopWaiting, CANCELLED_OUTPUT_MS_MAX).unref();
  }

  #expectNoMore(output: Output): void {
    if (!output.expectsMore) return;
    output.expectsMore = false;
    if (this.#expectsMoreOutput) return;

    const onClosed = this.#onOutputsClosed;
    this.#onOutputsClosed = null;
    onClosed?.();
  }

  /**
   * Lets go of the streams to the executor without aborting them, since the same attempt may go on
   * over others.
   */
  releaseExecutorStreams(): void {
    this.#dropAttemptStreams('leave open');
  }

  /**
   * Call this if the attempt did not start or is lost. The next attempt's output is then counted
   * from zero.
   */
  dropAttempt(): void {
    this.#dropAttemptStreams('abort');
    this.#keepsEndings = false;
    for (const output of this.#outputs) {
      output.bytesOfEarlierAttempts = passedOnBytes(output);
      output.bytesOfAttempt = 0;
      output.held = null;
    }
  }

  /** Aborts the streams of an attempt that has ended, while those of the client stay open. */
  abortExecutorStreams(): void {
    this.#dropAttemptStreams('abort');
  }

  /** Takes the attempt's further output and drops it, so that its command meets no broken pipe. */
  discardOutput(): void {
    this.#discardsOutput = true;
    this.releaseExecutorStreams();
  }

  finish(): void {
    this.#dropAttemptStreams('abort');
    this.releaseStdout();
    this.#endClientStreams();
  }

  /** Ends the client's streams, while the attempt goes on without a reader. */
  leaveAttemptRunning(): void {
    this.releaseExecutorStreams();
    this.#endClientStreams();
  }

  #endClientStreams(): void {
    for (const output of this.#outputs) output.toClient.end();
    this.#stdin?.close();
  }

  #dropAttemptStreams(how: StreamRelease): void {
    for (const output of this.#outputs) {
      if (how === 'abort') output.fromExecutor?.abort();
      output.fromExecutor = null;
      output.expectsMore = false;
    }
    this.#onOutputsClosed = null;
    this.#stdin?.drop(how);
  }
}

const passedOnBytes = ({ bytesOfEarlierAttempts, bytesOfAttempt, held }: Output): number =>
  bytesOfEarlierAttempts + (held === null ? bytesOfAttempt : 0);

/** Credit returns at once, since the command could not end otherwise. */
function hold(output: Output, held: NonNullable<Output['held']>, bytes: Uint8Array): void {
  held.chunks.push(Uint8Array.from(bytes));
  output.fromExecutor?.consumed(bytes.byteLength);
  if (output.bytesOfAttempt > held.bytesMax) release(output);
}

function release(output: Output): void {
  const chunks = output.held?.chunks ?? [];
  output.held = null;
  for (const chunk of chunks) {
    if (output.toClient.closed) return;
    output.queuedBytesWithoutCredit += chunk.byteLength;
    output.toClient.write(chunk);
  }
}

/** Lets the executor send as much again as the client has taken of the present stream. */
function returnCredit(output: Output, sentBytes: number): void {
  const bytesWithoutCredit = Math.min(sentBytes, output.queuedBytesWithoutCredit);
  output.queuedBytesWithoutCredit -= bytesWithoutCredit;
  output.fromExecutor?.consumed(sentBytes - bytesWithoutCredit);
}

function stdinSourceOf(client: ClientStreams, { stdinBytes }: EarlierProgress): StdinSource | null {
  const { mux, stdin, jobOutlastsClient = false } = client;
  if (stdin !== null) return { kind: 'client', mux, id: stdin, jobOutlastsClient };
  return stdinBytes === null ? null : { kind: 'already sent', bytes: stdinBytes };
}
