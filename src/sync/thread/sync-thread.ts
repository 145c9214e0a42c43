import { join } from 'node:path';
import { Worker } from 'node:worker_threads';
import {
  type Logger,
  MeshError,
  messageOf,
  MS_PER_SECOND,
  getCommandHome,
} from '../../util/index.ts';
import { pause, waitUpTo } from '../../platform/pause.ts';
import { namesIn } from '../../platform/files/if-there.ts';
import { syncThreadPosition } from '../../platform/thread-position.ts';
import { holdingThread } from '../../platform/files/held-threads.ts';
import type { ProjectFiles } from './origin-operations.ts';
import type { ExecutorFiles } from './executor-operations.ts';
import { GIT_LEFTOVERS_FOLDER } from '../../protocol/sync/git-calls.ts';
import { ThreadCalls, type ThreadMessage, type ThreadSettings } from './thread-messages.ts';

/** Limit for calls that wait for the thread. A node's sessions and jobs need far fewer. */
export const CALLS_OPEN_MAX = 4096;
const IDLE_MS = 60 * MS_PER_SECOND;
export const STOP_MS_MAX = 2 * MS_PER_SECOND;
const LOG_CHARS_MAX = 2000;
/**
 * Enough for a project of a million files. If a project needs more, the thread ends, not the
 * daemon.
 */
const HEAP_MB_MAX = 1536;
/**
 * Bounds the memory for short-lived objects. A scan makes several for each file, so less than this
 * slows it down.
 */
const YOUNG_HEAP_MB_MAX = 12;
/** A disk that does not answer must not keep the daemon from starting. */
const LOCKS_WAIT_MS_MAX = 5000;

interface SyncThreadOptions extends ThreadSettings {
  readonly workerUrl: URL;
  readonly log: Logger;
  /** Whether a copy that is sent ahead should leave the processors to others now. */
  readonly wantsRest?: () => boolean;
  readonly idleMs?: number;
  readonly heapMb?: number;
}

interface Running {
  readonly worker: Worker;
  readonly calls: ThreadCalls;
}

/**
 * Runs the file operations of sync in a worker thread. The first call starts it. It ends once it
 * has had no call for a minute, and no project is in use. If it crashes, open calls reject with
 * MeshError `internal`, and the next call starts a new one.
 */
export class SyncThread {
  /** Each method runs the thread's operation of the same name. */
  readonly files = new Proxy({} as ProjectFiles & ExecutorFiles, {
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

  /**
   * Removes git lock files that a killed daemon left behind, by starting the thread, which removes
   * them first.
   */
  async removeOwnLocks(): Promise<void> {
    const { folder, log } = this.#options;
    const removing = async (): Promise<void> => {
      const leftovers = namesIn(join(folder, GIT_LEFTOVERS_FOLDER));
      if (leftovers.length > 0) await this.#call('started', []);
    };
    const failed = (error: unknown): void =>
      log.warn('locks of git were not removed', { error: messageOf(error) });
    await waitUpTo(removing().catch(failed), LOCKS_WAIT_MS_MAX);
  }

  /** Rejects all open calls with `internal` and ends the thread, within two seconds. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#end('the daemon stops');
  }

  async #call(op: string, args: readonly unknown[]): Promise<unknown> {
    if (this.#isStopped)
      throw new MeshError('internal', `${op}: the workspace thread is stopped; nothing was done.`);

    this.#running ??= this.#launch();
    const running = this.#running;
    const { worker, calls } = running;
    if (calls.size >= CALLS_OPEN_MAX) {
      throw new MeshError(
        'limit',
        `${op}: ${CALLS_OPEN_MAX} calls wait for the workspace thread; nothing was done.`,
      );
    }

    // The thread keeps the process alive only while a call is open.
    clearTimeout(this.#idleTimer);
    worker.ref();
    try {
      return await calls.call(op, args);
    } finally {
      if (running === this.#running && calls.size === 0) {
        worker.unref();
        this.#endIfUnusedAfter(running, this.#options.idleMs ?? IDLE_MS);
      }
    }
  }

  #endIfUnusedAfter(running: Running, delayMs: number): void {
    clearTimeout(this.#idleTimer);
    this.#idleTimer = setTimeout(() => void this.#endIfUnused(running), delayMs).unref();
  }

  async #endIfUnused(running: Running): Promise<void> {
    const { calls } = running;
    // If the question fails, the thread is ended as if no project were in use. The next call starts
    // a new one.
    const [answer] = await Promise.allSettled([calls.call('unloadUnused', [])]);
    // A call that has come meanwhile sets the timer again when it ends.
    if (running !== this.#running || calls.size > 0) return;
    const inUseMs = answer.status === 'fulfilled' ? answer.value : null;
    if (typeof inUseMs === 'number') this.#endIfUnusedAfter(running, inUseMs);
    else await this.#end('it was idle');
  }

  #launch(): Running {
    const { log, wantsRest } = this.#options;
    const worker = startWorker(this.#options);
    const answerOnlyQuestion = async (): Promise<boolean> => wantsRest?.() === true;
    const calls = new ThreadCalls(
      (message, transfer) => worker.postMessage(message, transfer),
      answerOnlyQuestion,
    );

    const onLost = (reason: string): void => {
      // Only the first event that tells of the thread's end counts, since `exit` follows `error`.
      if (worker !== this.#running?.worker) return;
      log.warn('the workspace thread is lost; the next call starts it again', { reason });
      const graceMs = 0;
      void this.#end(reason, graceMs);
    };
    worker.on('message', (message: ThreadMessage) => calls.receive(message));
    worker.on('messageerror', (error) => onLost(messageOf(error)));
    worker.on('error', (error) => onLost(messageOf(error)));
    worker.on('exit', (code) => onLost(`it ended with code ${code}`));
    logOutputOf(worker, log);
    return { worker, calls };
  }

  /** Asks the thread to stop between two steps, and terminates it if it has not after `graceMs`. */
  async #end(reason: string, graceMs = STOP_MS_MAX): Promise<void> {
    if (this.#running === null) return;
    const { worker, calls } = this.#running;
    this.#running = null;
    clearTimeout(this.#idleTimer);
    calls.rejectAll(
      new MeshError(
        'internal',
        `the workspace thread was lost (${reason}); what it had done is kept.`,
      ),
    );

    const exited = new AbortController();
    worker.once('exit', () => exited.abort());
    worker.postMessage({ t: 'stop' }, []);
    await pause(graceMs, exited.signal);
    // A thread that hangs in a system call, as on a dead mount, can't be terminated, so this wait
    // is limited.
    await waitUpTo(holdingThread(worker.terminate()), STOP_MS_MAX);
  }
}

function startWorker(options: SyncThreadOptions): Worker {
  const { workerUrl, heapMb = HEAP_MB_MAX } = options;
  const { folder, home, env, user, quotaBytes } = options;
  const trail = syncThreadPosition.renew();
  return new Worker(workerUrl, {
    name: 'workspace',
    workerData: {
      folder,
      home,
      env,
      user,
      quotaBytes,
      namedHome: getCommandHome(),
      trail,
    } satisfies ThreadSettings,
    resourceLimits: {
      maxOldGenerationSizeMb: heapMb,
      maxYoungGenerationSizeMb: YOUNG_HEAP_MB_MAX,
    },
    stdout: true,
    stderr: true,
    env: {},
    execArgv: [],
  });
}

function logOutputOf(worker: Worker, log: Logger): void {
  for (const output of [worker.stdout, worker.stderr]) {
    output.setEncoding('utf8');
    output.on('data', (text: string) =>
      log.warn('workspace thread', { text: text.slice(0, LOG_CHARS_MAX) }),
    );
    output.on('error', (error: Error) => log.debug('workspace thread', { error: error.message }));
  }
}
