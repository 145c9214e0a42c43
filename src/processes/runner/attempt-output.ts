import type { Logger } from '../../util/index.ts';
import type { LogStream } from '../../protocol/jobs/job-query.ts';
import type { ReadEnd, RunnerRun } from '../../protocol/runner.ts';
import { STREAM_CREDIT_BYTES_MAX, type StreamMux } from '../../protocol/streams/stream-mux.ts';
import { type CutBy, LogReader, type ReadOrder } from './log-reader.ts';
import type { Offsets } from './log-segment.ts';
import { offsetIn, OutputLog, type OutputStream } from './output-log.ts';

/**
 * How far a foreground command may get ahead of its reader. Its pipe is then paused until half of
 * that is read.
 */
export const AHEAD_BYTES_MAX = 1024 * 1024;
/**
 * The limit while the reader's link is lost and may return, and for terminals, which are better not
 * paused.
 */
const FAR_AHEAD_BYTES_MAX = 32 * 1024 * 1024;
/**
 * How much already sent output is kept for resending: a lost link may drop what two sockets had in
 * flight.
 */
const KEPT_BEHIND_BYTES = 2 * STREAM_CREDIT_BYTES_MAX;

type OutputOrder = Pick<RunnerRun, 'log_bytes_max' | 'durable' | 'terminal'>;

/**
 * The position of a "holding" reader, which must miss no byte, so that the command waits for it.
 * The position outlives a lost link, so that the next reader can resume there.
 */
interface Holder {
  reader: LogReader | null;
  offset: number;
}

/**
 * Aborts a holder's reader but keeps its position. The reader is detached first, so `#onHolderEnd`
 * ignores its end.
 */
function cutOff(holder: Holder): void {
  const { reader } = holder;
  holder.reader = null;
  reader?.abort();
}

export interface OutputHandlers {
  /** A holding reader has taken bytes or has gone, so that the command may write more. */
  readonly onCapacity: () => void;
  /** The holding reader of that stream closed it, which the command learns by SIGPIPE. */
  readonly onReaderGone: (stream: LogStream) => void;
}

/**
 * An attempt's output log and its readers. Slow readers pause the command, unless it runs in the
 * background.
 */
export class AttemptOutput {
  readonly log: OutputLog;
  readonly #holders = new Map<LogStream, Holder>();
  readonly #handlers: OutputHandlers;
  readonly #aheadBytesMax: number;
  /** False if the daemon wants no log on the disk. */
  readonly #isRecorded: boolean;
  isBackground: boolean;
  #hasDroppedOutput = false;

  constructor(folder: string, order: OutputOrder, handlers: OutputHandlers, log: Logger) {
    this.isBackground = order.durable;
    this.#isRecorded = order.log_bytes_max > 0;
    this.#aheadBytesMax = order.terminal === null ? AHEAD_BYTES_MAX : FAR_AHEAD_BYTES_MAX;
    this.#handlers = handlers;
    this.log = new OutputLog(folder, order.log_bytes_max, (end) => this.#mayDrop(end), log);
  }

  /**
   * Whether output is missing: the disk refused it, or the log was full and nobody had read it in
   * time.
   */
  get isCut(): boolean {
    return this.#hasDroppedOutput || this.isLost;
  }

  /**
   * Whether writing a background job's log to the disk failed, so that no reader will get that
   * output.
   */
  get isLost(): boolean {
    return this.isBackground && this.#isRecorded && this.log.isInMemory;
  }

  /**
   * Whether the command is so far ahead of a holding reader that its pipe must be paused, until
   * `hasCapacity`.
   */
  isAhead(stream: OutputStream): boolean {
    return this.#leadOverReaders(stream) > 1;
  }

  hasCapacity(stream: OutputStream): boolean {
    return this.#leadOverReaders(stream) <= 0.5;
  }

  /**
   * Sends output to a reader. A foreground command waits for a reader that `holds`, which replaces
   * the earlier one.
   */
  read(mux: StreamMux, order: ReadOrder, onEnd: (end: ReadEnd) => void): void {
    const mayHold = order.holds && !this.isBackground && !this.log.isEnded;
    if (mayHold) this.#readAsHolder(mux, order, onEnd);
    else new LogReader(this.log, mux, order, { onEnd }).start();
  }

  #readAsHolder(mux: StreamMux, order: ReadOrder, onEnd: (end: ReadEnd) => void): void {
    const { stream, offset } = order;
    const holder = this.#holders.get(stream) ?? { reader: null, offset: 0 };
    cutOff(holder);
    const reader = new LogReader(this.log, mux, order, {
      onProgress: () => {
        holder.offset = reader.sentOffset;
        this.#handlers.onCapacity();
      },
      onEnd: (end, cutBy) => {
        this.#onHolderEnd(stream, holder, reader, cutBy);
        onEnd(end);
      },
    });
    holder.reader = reader;
    holder.offset = offset;
    this.#holders.set(stream, holder);
    reader.start();
  }

  /** Called when the link of the readers is lost: their positions are kept for the next readers. */
  park(): void {
    for (const holder of this.#holders.values()) cutOff(holder);
    this.#handlers.onCapacity();
  }

  /** Moves the command to the background: from now on, it waits for no reader. */
  detach(): void {
    this.isBackground = true;
    this.#holders.clear();
    this.#handlers.onCapacity();
  }

  /** Cuts off the readers that have not read everything, and drops their positions. */
  abandon(): void {
    this.park();
    this.#holders.clear();
  }

  /**
   * If the reader itself closed the stream, drops its position. After a lost link, the position is
   * kept.
   */
  #onHolderEnd(stream: LogStream, holder: Holder, reader: LogReader, cutBy: CutBy): void {
    if (holder.reader !== reader) return;
    holder.reader = null;
    if (cutBy === 'link') this.#handlers.onCapacity();
    if (this.isBackground || cutBy !== 'reader') return;
    this.#holders.delete(stream);
    this.#handlers.onReaderGone(stream);
    this.#handlers.onCapacity();
  }

  /**
   * How far the command is ahead of its slowest holding reader, as a share of what is allowed:
   * above 1 it waits.
   */
  #leadOverReaders(stream: OutputStream): number {
    let lead = 0;
    for (const [readersStream, { offset, reader }] of this.#holders) {
      if (readersStream !== stream && readersStream !== 'merged') continue;
      const bytesMax = reader === null ? FAR_AHEAD_BYTES_MAX : this.#aheadBytesMax;
      lead = Math.max(lead, (offsetIn(this.log.ends, readersStream) - offset) / bytesMax);
    }
    return lead;
  }

  /**
   * Allows dropping the bytes before `end` if no holding reader needs them. In the background,
   * notes the loss.
   */
  #mayDrop(end: Offsets): boolean {
    for (const [stream, { offset }] of this.#holders) {
      if (offsetIn(end, stream) > offset - KEPT_BEHIND_BYTES) return false;
    }
    if (this.isBackground && this.#isRecorded) this.#hasDroppedOutput = true;
    return true;
  }
}
