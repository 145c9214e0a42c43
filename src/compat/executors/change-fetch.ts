import { appendFileSync, renameSync, rmSync, statSync } from 'node:fs';
import { attemptName, err, type JobId, type NodeId, ok, type Result } from '../../util/index.ts';
import { pause } from '../../platform/pause.ts';
import { STREAM_WINDOW_BYTES } from '../../protocol/stream-mux.ts';
import type { TreeMessageOf } from '../../protocol/sync/tree-session.ts';
import type { TreeLink } from '../../sync/thread/tree-channel.ts';

const LOOK_AGAIN_MS = 200;
/** How often in a row the executor may end a read without any new byte. */
const VAIN_READS_MAX = 8;

export interface FetchRequest {
  readonly node: NodeId;
  readonly job: JobId;
  readonly attempt: number;
  readonly bytes: number;
  /** Path of the complete pack. Until then, its bytes are in a file beside it that ends in `.part`. */
  readonly path: string;
  /** How long a fetch may stall, without a link or without bytes, before it stops. It can be continued later. */
  readonly patienceMs: number;
}

/** `gone`: the executor has deleted the pack. `away`: it is out of reach. `bad`: it sent less than it announced. */
export interface FetchRefusal {
  readonly kind: 'gone' | 'away' | 'bad';
  readonly message: string;
}

/** How a read over one link ended. `cut_off`: the link was lost or silent, which says nothing about the pack. */
type ReadEnd =
  | { readonly kind: 'ended' | 'cut_off' }
  | { readonly kind: 'refused'; readonly failed: TreeMessageOf<'ws.failed'> };

interface Reading {
  readonly node: NodeId;
  fail(failed: TreeMessageOf<'ws.failed'>): void;
}

/** Fetches change packs from executors. An interrupted fetch goes on over the next link from the same offset. */
export class ChangeFetch {
  readonly #link: (node: NodeId) => TreeLink | null;
  readonly #readings = new Map<string, Reading>();

  constructor(link: (node: NodeId) => TreeLink | null) {
    this.#link = link;
  }

  /** Ends the running fetch, if there is one, that an executor has refused. */
  failed(from: NodeId, message: TreeMessageOf<'ws.failed'>): void {
    const reading = this.#readings.get(attemptName(message));
    if (reading?.node === from) reading.fail(message);
  }

  /** Fetches the whole pack to `path`, or gives up. @throws a system error */
  async fetch(request: FetchRequest, signal: AbortSignal): Promise<Result<null, FetchRefusal>> {
    const { path, bytes, node, patienceMs } = request;
    if (sizeOf(path) === bytes) return ok(null);
    const part = `${path}.part`;
    if (sizeOf(part) > bytes) rmSync(part);
    let heardAtMs = performance.now();
    let vain = 0;
    for (;;) {
      const before = sizeOf(part);
      if (before === bytes) {
        renameSync(part, path);
        return ok(null);
      }
      if (signal.aborted) return err({ kind: 'away', message: 'it was given up' });
      const link = this.#link(node);
      const end: ReadEnd = link === null ? { kind: 'cut_off' } : await this.#readOnce(request, link, part, signal);
      if (end.kind === 'refused' && end.failed.code !== 'busy') {
        const isGone = end.failed.code === 'expired';
        return err({ kind: isGone ? 'gone' : 'bad', message: end.failed.message });
      }
      const isFurther = sizeOf(part) > before;
      // Only empty reads that the executor ended count against it. A lost link says nothing about the pack.
      if (isFurther) vain = 0;
      else if (end.kind === 'ended') vain += 1;
      if (isFurther) heardAtMs = performance.now();
      else if (performance.now() - heardAtMs > patienceMs)
        return err({ kind: 'away', message: 'it cannot be reached' });
      if (vain > VAIN_READS_MAX) return err({ kind: 'bad', message: 'it sends less than it said' });
      if (!isFurther) await pause(LOOK_AGAIN_MS, signal);
    }
  }

  /** Reads over one link until it ends, fails, or the pack is complete. */
  async #readOnce(request: FetchRequest, link: TreeLink, part: string, signal: AbortSignal): Promise<ReadEnd> {
    const { job, attempt, bytes, node } = request;
    let offset = sizeOf(part);
    const over = new AbortController();
    return new Promise<ReadEnd>((resolve, reject) => {
      const giveUp = (): void => resolve({ kind: 'cut_off' });
      const onEnd = (): void => resolve({ kind: 'ended' });
      // A connected executor that sends nothing must not hold up the job for ever.
      const silence = setTimeout(giveUp, request.patienceMs);
      const onData = (data: Uint8Array): void => {
        silence.refresh();
        try {
          // Bytes beyond the announced size are dropped, so that they don't fill this disk.
          appendFileSync(part, data.subarray(0, bytes - offset), { mode: 0o600 });
          offset = Math.min(bytes, offset + data.length);
          if (offset === bytes) onEnd();
          else incoming.consumed(data.length);
        } catch (error) {
          incoming.abort();
          reject(error);
        }
      };
      const onAbort = (): unknown => setImmediate(() => (this.#link(node)?.mux === link.mux ? onEnd() : giveUp()));
      const stream = link.mux.nextId();
      const incoming = link.mux.openIncoming(stream, STREAM_WINDOW_BYTES, { onData, onEnd, onAbort });
      this.#readings.set(attemptName(request), { node, fail: (failed) => resolve({ kind: 'refused', failed }) });
      signal.addEventListener('abort', giveUp, { signal: over.signal });
      over.signal.addEventListener('abort', () => {
        this.#readings.delete(attemptName(request));
        clearTimeout(silence);
        incoming.abort();
      });
      if (!link.send({ t: 'ws.fetch', job, attempt, offset, stream, window_bytes: STREAM_WINDOW_BYTES })) giveUp();
    }).finally(() => over.abort());
  }
}

const sizeOf = (path: string): number => statSync(path, { throwIfNoEntry: false })?.size ?? 0;
