/** Longer paths are cut. */
const PATH_BYTES_MAX = 1024;
const HEAD_BYTES = 2 * Float64Array.BYTES_PER_ELEMENT;
const SINCE_MS_INDEX = 0;
const LENGTH_INDEX = 1;

/**
 * Shared memory where a thread notes the path that it is accessing, so that another can tell where
 * it hangs.
 */
class ThreadPosition {
  /**
   * When the call began, in ms since 1970, and the path's length. The length is 0 between calls.
   */
  #head: Float64Array = new Float64Array(2);
  #path: Buffer = Buffer.alloc(0);

  /**
   * Allocates the memory for a new thread. That thread passes the result to `renew` of its own
   * instance.
   */
  renew(memory = new SharedArrayBuffer(HEAD_BYTES + PATH_BYTES_MAX)): SharedArrayBuffer {
    this.#head = new Float64Array(memory, 0, 2);
    this.#path = Buffer.from(memory, HEAD_BYTES);
    return memory;
  }

  /**
   * Runs a file call that may hang, and notes its path meanwhile.
   * @param path a byte string (latin1)
   */
  touching<T>(path: string, call: () => T): T {
    this.#head[SINCE_MS_INDEX] = Date.now();
    this.#head[LENGTH_INDEX] = this.#path.write(path, 'latin1');
    try {
      return call();
    } finally {
      this.#head[LENGTH_INDEX] = 0;
    }
  }

  /** The path, if the call on it has been waiting for `ms` or longer. */
  blockedFor(ms: number): string[] {
    const length = this.#head[LENGTH_INDEX] ?? 0;
    const sinceMs = this.#head[SINCE_MS_INDEX] ?? 0;
    return length > 0 && Date.now() - sinceMs >= ms ? [this.#path.toString('utf8', 0, length)] : [];
  }
}

/**
 * The path that the sync thread is accessing. If that call hangs, syncing stops for all projects.
 */
export const syncThreadPosition = new ThreadPosition();
