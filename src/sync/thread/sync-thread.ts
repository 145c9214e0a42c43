import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { Worker } from 'node:worker_threads';
import { type Logger, MeshError, messageOf, MS_PER_SECOND, getCommandHome } from '../../util/index.ts';
import { pause, waitUpTo } from '../../platform/pause.ts';
import { ifThere } from '../../platform/if-there.ts';
import { syncThreadPosition } from '../../platform/thread-position.ts';
import { holdingThread } from '../../platform/user-files.ts';
import type { ProjectFiles } from './origin-operations.ts';
import type { ExecutorFiles } from './executor-operations.ts';
import { GIT_LEFTOVERS_FOLDER } from '../../protocol/sync/git-calls.ts';
import { ThreadCalls, type ThreadMessage, type ThreadSettings } from './thread-messages.ts';

/** Limit for calls that wait for the thread. A node's sessions and jobs need far fewer. */
export const CALLS_OPEN_MAX = 4096;
const IDLE_MS = 60 * MS_PER_SECOND;
/** After scanning a large project, the thread may idle this many times longer: people pause between commands. */
const LARGE_IDLE_TIMES = 15;
const STOP_MS_MAX = 2 * MS_PER_SECOND;
const LOG_CHARS_MAX = 2000;
/** Enough for a manifest of a million entries. If a project needs more, the thread ends, not the daemon. */
const HEAP_MB_MAX = 1536;
/** V8's young generation counts as three semi-spaces. Each gets the size that it has in the daemon's main thread. */
const YOUNG_HEAP_MB_MAX = 3;
/** A disk that does not answer must not keep the daemon from starting. */
const LOCKS_WAIT_MS_MAX = 5000;

export interface SyncThreadOptions extends ThreadSettings {
  readonly workerUrl: URL;
  readonly log: Logger;
  readonly idleMs?: number;
  readonly heapMb?: number;
}

interface Running {
  readonly worker: Worker;
  readonly calls: ThreadCalls;
  idleMs: number;
}

/**
 * Runs the file operations of sync in a worker thread. The first call starts it, and a minute without calls ends it. If
 * it crashes, open calls reject with MeshError `internal`, and the next call starts a new one.
 */
export class SyncThread<MoreFiles = object> {
  /** Each method runs the thread's operation of the same name. */
  readonly files = new Proxy({} as MoreFiles & ProjectFiles & ExecutorFiles, {
    get:
      (_, op: string) =>
      (...args: unknown[]) =>
        this.#call(op, args),
  });
  readonly #options: SyncThreadOptions;
  #running: Running | null = null;
  #idleTimer: NodeJS.Timeout | undefined;
  #isStopped = false;

  constructor(options: SyncThreadOptions) {
    this.#options = options;
  }

  /** Removes git lock files that a killed daemon left behind, by starting the thread, which removes them first. */
  async removeOwnLocks(): Promise<void> {
    const { folder, log } = this.#options;
    const removing = async (): Promise<unknown> =>
      ifThere(() => readdirSync(join(folder, GIT_LEFTOVERS_FOLDER)))?.length && this.#call('started', []);
    const failed = (error: unknown): void => log.warn('locks of git were not removed', { error: messageOf(error) });
    await waitUpTo(removing().catch(failed), LOCKS_WAIT_MS_MAX);
  }

  /** Rejects all open calls with `internal` and ends the thread, within two seconds. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#end('the daemon stops');
  }

  async #call(op: string, args: readonly unknown[]): Promise<unknown> {
    if (this.#isStopped) throw new MeshError('internal', `${op}: the workspace thread is stopped; nothing was done.`);
    const running = (this.#running ??= this.#launch());
    const { worker, calls } = running;
    if (calls.size >= CALLS_OPEN_MAX) {
      throw new MeshError('limit', `${op}: ${CALLS_OPEN_MAX} calls wait for the workspace thread; nothing was done.`);
    }
    clearTimeout(this.#idleTimer);
    worker.ref();
    try {
      return await calls.call(op, args);
    } finally {
      if (running === this.#running && calls.size === 0) {
        worker.unref();
        clearTimeout(this.#idleTimer);
        this.#idleTimer = setTimeout(() => void this.#end('it was idle'), running.idleMs).unref();
      }
    }
  }

  #launch(): Running {
    const { workerUrl, log, heapMb = HEAP_MB_MAX, idleMs = IDLE_MS } = this.#options;
    const { folder, home, env, user, quotaBytes } = this.#options;
    const trail = syncThreadPosition.renew();
    const worker = new Worker(workerUrl, {
      name: 'workspace',
      workerData: { folder, home, env, user, quotaBytes, namedHome: getCommandHome(), trail } satisfies ThreadSettings,
      resourceLimits: { maxOldGenerationSizeMb: heapMb, maxYoungGenerationSizeMb: YOUNG_HEAP_MB_MAX },
      stdout: true,
      stderr: true,
      env: {},
      execArgv: [],
    });
    const calls = new ThreadCalls((message, transfer) => worker.postMessage(message, transfer));
    const onLost = (reason: string): void => {
      // Only the first event that tells of the thread's end counts, since `exit` follows `error`.
      if (worker !== this.#running?.worker) return;
      log.warn('the workspace thread is lost; the next call starts it again', { reason });
      void this.#end(reason, 0);
    };
    const running = { worker, calls, idleMs };
    worker.on('message', (message: ThreadMessage | { t: 'large' }) => {
      if (message.t === 'large') running.idleMs = LARGE_IDLE_TIMES * idleMs;
      else calls.receive(message);
    });
    worker.on('messageerror', (error) => onLost(messageOf(error)));
    worker.on('error', (error) => onLost(messageOf(error)));
    worker.on('exit', (code) => onLost(`it ended with code ${code}`));
    for (const output of [worker.stdout, worker.stderr]) {
      output.setEncoding('utf8');
      output.on('data', (text: string) => log.warn('workspace thread', { text: text.slice(0, LOG_CHARS_MAX) }));
      output.on('error', (error: Error) => log.debug('workspace thread', { error: error.message }));
    }
    return running;
  }

  /** Asks the thread to stop between two steps, and terminates it if it has not after `graceMs`. */
  async #end(reason: string, graceMs = STOP_MS_MAX): Promise<void> {
    if (this.#running === null) return;
    const { worker, calls } = this.#running;
    this.#running = null;
    clearTimeout(this.#idleTimer);
    calls.rejectAll(new MeshError('internal', `the workspace thread was lost (${reason}); what it had done is kept.`));
    const exited = new AbortController();
    worker.once('exit', () => exited.abort());
    worker.postMessage({ t: 'stop' }, []);
    await pause(graceMs, exited.signal);
    // A thread that hangs in a system call, as on a dead mount, can't be terminated, so this wait is limited.
    await waitUpTo(holdingThread(worker.terminate()), STOP_MS_MAX);
  }
}
