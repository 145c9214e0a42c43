import { appendFileSync, renameSync, rmSync, statSync } from 'node:fs';
import { type AttemptKey, attemptName, type NodeId } from '../../util/index.ts';
import { pause } from '../../platform/pause.ts';
import { STREAM_WINDOW_BYTES } from '../../protocol/streams/stream-mux.ts';
import type { TreeMessageOf } from '../../protocol/sync/tree-session.ts';
import type { TreeLink } from '../../sync/thread/tree-channel.ts';

const RETRY_MS = 200;
/** How often in a row the executor may end a read without any new byte. */
const EMPTY_READS_MAX = 8;

export interface FetchRequest extends AttemptKey {
  readonly node: NodeId;
  readonly signal: AbortSignal;
  readonly bytes: number;
  /**
   * Path of the complete pack. Until then, its bytes are in a file beside it that ends in `.part`.
   */
  readonly path: string;
  /**
   * How long a fetch may stall, without a link or without bytes, before it stops. It can be
   * continued later.
   */
  readonly patienceMs: number;
}

export interface FetchRefusal {
  readonly code:
    /** The executor has deleted the pack. */
    | 'gone'
    /** The executor is out of reach. */
    | 'away'
    /** The executor sent less than it announced. */
    | 'bad';
  readonly message: string;
}

type Failed = TreeMessageOf<'ws.failed'>;
/**
 * How a read over one link ended. `cut_off`: the link was lost or silent, which says nothing about
 * the pack.
 */
type ReadEnd = 'ended' | 'cut_off' | Failed;

/**
 * Fetches a job's changes as one file (a pack) from an old executor. A cut-off fetch resumes over
 * the next link.
 */
export class ChangeFetch {
  readonly #link: (node: NodeId) => TreeLink | null;
  readonly #readings = new Map<
    string,
    { readonly node: NodeId; readonly fail: (failed: Failed) => void }
  >();

  constructor(link: (node: NodeId) => TreeLink | null) {
    this.#link = link;
  }

  /**
   * Handles `ws.failed`: an executor has refused a fetch, so the read in progress, if any, ends
   * with that failure.
   */
  onFailed(from: NodeId, message: Failed): void {
    const reading = this.#readings.get(attemptName(message));
    if (reading?.node === from) reading.fail(message);
  }

  /**
   * Fetches the whole pack to `path`.
   * @returns why it gave up, or null
   * @throws a system error
   */
  async fetch(request: FetchRequest): Promise<FetchRefusal | null> {
    const { path, bytes, node, patienceMs, signal } = request;
    if (sizeOf(path) === bytes) return null;

    const partial = `${path}.part`;
    if (sizeOf(partial) > bytes) rmSync(partial);

    let receivedAtMs = performance.now();
    let emptyReads = 0;
    for (let bytesBefore = sizeOf(partial); bytesBefore !== bytes; bytesBefore = sizeOf(partial)) {
      if (signal.aborted) return { code: 'away', message: 'it was given up' };

      const link = this.#link(node);
      const end = link === null ? 'cut_off' : await this.#readOnce(request, link, partial);
      const isRefusedForGood = typeof end === 'object' && end.code !== 'busy';
      if (isRefusedForGood)
        return { code: end.code === 'expired' ? 'gone' : 'bad', message: end.message };

      if (sizeOf(partial) > bytesBefore) {
        emptyReads = 0;
        receivedAtMs = performance.now();
        continue;
      }

      // Only empty reads that the executor itself ended count as its fault. A lost link says
      // nothing about the pack.
      if (end === 'ended') emptyReads += 1;
      if (performance.now() - receivedAtMs > patienceMs)
        return { code: 'away', message: 'it cannot be reached' };
      if (emptyReads > EMPTY_READS_MAX)
        return { code: 'bad', message: 'it sends less than it said' };
      await pause(RETRY_MS, signal);
    }

    renameSync(partial, path);
    return null;
  }

  /** Reads over one link until it ends, fails, or the pack is complete. */
  async #readOnce(request: FetchRequest, link: TreeLink, partial: string): Promise<ReadEnd> {
    const { job, attempt, bytes, node, signal } = request;
    let offset = sizeOf(partial);
    const readEnded = new AbortController();

    return new Promise<ReadEnd>((resolve, reject) => {
      const onCutOff = (): void => resolve('cut_off');
      const onEnd = (): void => resolve('ended');
      // A connected executor that sends nothing must not hold up the job for ever.
      const silence = setTimeout(onCutOff, request.patienceMs);
      const onData = (data: Uint8Array): void => {
        silence.refresh();
        try {
          // Bytes beyond the announced size are dropped, so that they don't fill this disk.
          appendFileSync(partial, data.subarray(0, bytes - offset), { mode: 0o600 });
          offset = Math.min(bytes, offset + data.length);
          if (offset === bytes) onEnd();
          else incoming.consumed(data.length);
        } catch (error) {
          incoming.abort();
          reject(error);
        }
      };
      // If the link is still there a moment later, the executor itself has ended the stream.
      const onAbort = (): unknown =>
        setImmediate(() => (this.#link(node)?.mux === link.mux ? onEnd() : onCutOff()));

      const stream = link.mux.nextId();
      const incoming = link.mux.openIncoming(stream, STREAM_WINDOW_BYTES, {
        onData,
        onEnd,
        onAbort,
      });

      this.#readings.set(attemptName(request), { node, fail: resolve });
      signal.addEventListener('abort', onCutOff, { signal: readEnded.signal });
      readEnded.signal.addEventListener('abort', () => {
        this.#readings.delete(attemptName(request));
        clearTimeout(silence);
        incoming.abort();
      });

      const range = { offset, stream, window_bytes: STREAM_WINDOW_BYTES };
      const isAsked = link.send({ t: 'ws.fetch', job, attempt, ...range });
      if (!isAsked) onCutOff();
    }).finally(() => readEnded.abort());
  }
}

const sizeOf = (path: string): number => statSync(path, { throwIfNoEntry: false })?.size ?? 0;
