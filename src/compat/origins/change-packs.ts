import { closeSync, openSync, rmSync, statSync } from 'node:fs';
import { join } from 'node:path';
import {
  type AttemptKey,
  type Logger,
  type NodeId,
  attemptName,
  DAY_MS,
  messageOf,
  systemCodeOf,
} from '../../util/index.ts';
import { namesIn } from '../../platform/files/if-there.ts';
import {
  STREAM_CREDIT_BYTES_MAX,
  STREAM_WINDOW_BYTES,
  type StreamMux,
} from '../../protocol/streams/stream-mux.ts';
import type { TreeMessageOf } from '../../protocol/sync/tree-session.ts';
import type { TreeLink } from '../../sync/thread/tree-channel.ts';
import { readAt } from '../../platform/files/descriptors.ts';

const READ_BYTES = 256 * 1024;
/** How many change packs one origin may read at once. */
const READS_MAX = 32;

/**
 * Keeps what other nodes' jobs changed here, for their origins to fetch, in
 * `workspaces/changes-for/`.
 */
export class ChangePacks {
  readonly #folder: string;
  readonly #log: Logger;
  /** The origin that reads each open pack, by its file descriptor. */
  readonly #reads = new Map<number, NodeId>();

  constructor(folder: string, log: Logger) {
    this.#folder = folder;
    this.#log = log;
  }

  /**
   * The path of an attempt's pack. Node ids and job ids hold no character that is special in a
   * path.
   */
  #pathFor(origin: NodeId, key: AttemptKey): string {
    return join(this.#folder, origin, `${attemptName(key)}.pack`);
  }

  /** Sends a pack to its origin from an offset on, or `ws.failed` with the reason. */
  serve(origin: NodeId, fetch: TreeMessageOf<'ws.fetch'>, link: TreeLink): void {
    const refuse = (code: 'expired' | 'refused' | 'busy' | 'io', message: string): void => {
      link.send({ t: 'ws.failed', job: fetch.job, attempt: fetch.attempt, code, message });
    };

    if (!link.mux.canOpen([fetch.stream]) || fetch.window_bytes > STREAM_CREDIT_BYTES_MAX) {
      return refuse('refused', 'the stream of the request is in use, or its window too large');
    }
    const reads = [...this.#reads.values()].filter((reader) => reader === origin).length;
    if (reads >= READS_MAX) return refuse('busy', `${READS_MAX} packs are being read already`);

    let descriptor: number;
    try {
      descriptor = openSync(this.#pathFor(origin, fetch), 'r');
    } catch (error) {
      if (systemCodeOf(error) !== 'ENOENT') return refuse('io', messageOf(error));
      return refuse('expired', 'its changes are not kept here any more');
    }

    this.#reads.set(descriptor, origin);
    this.#send(descriptor, fetch, link.mux);
  }

  drop(origin: NodeId, key: AttemptKey): void {
    rmSync(this.#pathFor(origin, key), { force: true });
  }

  forget(origin: NodeId): void {
    rmSync(join(this.#folder, origin), { recursive: true, force: true });
  }

  /**
   * Removes packs that are older than `keepDays`, and then the oldest ones of each origin that is
   * above its quota.
   */
  sweep(
    limits: { readonly keepDays: number; readonly quotaBytes: number },
    nowWallMs: number,
  ): void {
    for (const origin of namesIn(this.#folder)) {
      let bytes = 0;
      for (const pack of newestPacksFirst(join(this.#folder, origin))) {
        bytes += pack.bytes;
        const isRecent = nowWallMs - pack.atMs <= limits.keepDays * DAY_MS;
        if (isRecent && bytes <= limits.quotaBytes) continue;

        rmSync(pack.path, { force: true });
        this.#log.info('changes of a job were dropped', { origin, path: pack.path });
      }
    }
  }

  /**
   * Reads from the file as the stream drains, so that at most one window and one block are in
   * memory.
   */
  #send(descriptor: number, fetch: TreeMessageOf<'ws.fetch'>, mux: StreamMux): void {
    const { offset, stream, window_bytes: creditBytes } = fetch;
    let at = offset;
    let isClosed = false;
    const close = (): void => {
      if (isClosed) return;
      isClosed = true;
      this.#reads.delete(descriptor);
      closeSync(descriptor);
    };

    const sendMore = (): void => {
      if (isClosed || outgoing.queuedBytes >= STREAM_WINDOW_BYTES) return;
      try {
        const piece = readAt(descriptor, at, READ_BYTES);
        at += piece.length;
        if (piece.length > 0) return void outgoing.write(piece);
        outgoing.end();
      } catch (error) {
        this.#log.warn('a pack of changes cannot be read', { error: messageOf(error) });
        outgoing.abort();
      }
      close();
    };

    // `onSent` may be called from within `write`. The delay keeps `sendMore` from calling itself.
    const outgoing = mux.openOutgoing(stream, creditBytes, {
      onSent: () => setImmediate(sendMore),
      onAbort: close,
    });
    sendMore();
  }
}

function newestPacksFirst(folder: string): { path: string; bytes: number; atMs: number }[] {
  const packs = namesIn(folder).flatMap((name) => {
    const path = join(folder, name);
    const stats = statSync(path, { throwIfNoEntry: false });
    return stats === undefined ? [] : [{ path, bytes: stats.size, atMs: stats.mtimeMs }];
  });
  return packs.toSorted((a, b) => b.atMs - a.atMs);
}
