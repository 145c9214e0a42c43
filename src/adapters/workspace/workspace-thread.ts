import { Worker } from 'node:worker_threads';
import type { Readable } from 'node:stream';
import { unreachable } from '../../base/assert.ts';
import { namedOwnHome } from '../../base/own-command.ts';
import { MeshError, messageOf } from '../../base/errors.ts';
import type { Logger } from '../../base/log.ts';
import { err, ok } from '../../base/result.ts';
import { MS_PER_SECOND } from '../../base/units.ts';
import type { MirrorFiles, ProjectFiles } from '../../ports/rounds.ts';
import type { WorkspaceFiles } from '../../ports/workspace.ts';
import {
  byteLengthIfBuffer,
  detachable,
  type FromWorkspaceThread,
  type ToWorkspaceThread,
  type OperationName,
  type Operations,
  type ThreadSettings,
} from './thread-messages.ts';
import { YoungGarbage } from '../../host/young-garbage.ts';

/** Limit for calls that wait for the thread. A node's sessions and jobs need far fewer. */
export const CALLS_OPEN_MAX = 4096;
const IDLE_MS = 60 * MS_PER_SECOND;
const STOP_MS_MAX = 2 * MS_PER_SECOND;
const LOG_CHARS_MAX = 2000;
/** Enough for a manifest of a million entries. If a project needs more, the thread ends, not the daemon. */
const HEAP_MB_MAX = 1536;
const YOUNG_HEAP_MB_MAX = 16;

export interface WorkspaceThreadOptions extends ThreadSettings {
  readonly workerUrl: URL;
  readonly log: Logger;
  readonly idleMs?: number;
  readonly heapMb?: number;
}

interface OpenCall {
  readonly resolve: (value: unknown) => void;
  readonly reject: (error: MeshError) => void;
  /** The function among its arguments, if there is one. */
  readonly callback: unknown;
}

type Args<N extends OperationName> = Parameters<Operations[N]>;
type Value<N extends OperationName> = Awaited<ReturnType<Operations[N]>>;

/**
 * Passes every call on to a worker thread. The first call starts it, and a minute without calls ends
 * it. If it crashes, open calls reject with MeshError `internal`, and the next call starts a new one.
 */
export class WorkspaceThread implements MirrorFiles, ProjectFiles, WorkspaceFiles {
  readonly #options: WorkspaceThreadOptions;
  readonly #calls = new Map<number, OpenCall>();
  readonly #garbage = new YoungGarbage();
  #thread: Worker | null = null;
  #lastId = 0;
  #idleTimer: NodeJS.Timeout | null = null;
  #isStopped = false;

  constructor(options: WorkspaceThreadOptions) {
    this.#options = options;
  }

  findProject = this.#forward('findProject');
  survey = this.#forward('survey');
  round = this.#forward('round');
  findShelved = this.#forward('findShelved');
  lastShelved = this.#forward('lastShelved');
  take = this.#forward('take');
  diff = this.#forward('diff');
  sweepProjects = this.#forward('sweepProjects');
  fillMirror = this.#forward('fillMirror');
  sendMirror = this.#forward('sendMirror');
  bringPack = this.#forward('bringPack');
  sweepMirrors = this.#forward('sweepMirrors');
  open = this.#forward('open');
  serve = this.#forward('serve');
  fillOld = this.#forward('fillOld');
  collectOld = this.#forward('collectOld');
  settleOld = this.#forward('settleOld');
  begin = this.#forward('begin');
  digest = this.#forward('digest');
  readNote = this.#forward('readNote');
  writeNote = this.#forward('writeNote');
  siblings = this.#forward('siblings');
  removeGone = this.#forward('removeGone');
  close = this.#forward('close');
  reopen = this.#forward('reopen');
  releaseAllBut = this.#forward('releaseAllBut');
  list = this.#forward('list');
  remove = this.#forward('remove');
  sweep = this.#forward('sweep');

  /** Rejects all open calls with `internal` and ends the thread, within two seconds. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    this.#clearIdleTimer();
    const thread = this.#thread;
    this.#thread = null;
    this.#rejectAll('the daemon stops');
    if (thread !== null) await end(thread);
  }

  #forward<N extends OperationName>(op: N): Operations[N] {
    const forward = (...args: Args<N>): Promise<Value<N>> => this.#call(op, args);
    return forward as Operations[N];
  }

  /** Byte arrays with a buffer to themselves are transferred to the thread, not copied, and so lost to the caller. */
  async #call<N extends OperationName>(op: N, args: Args<N>): Promise<Value<N>> {
    if (this.#isStopped) throw new MeshError('internal', `${op}: the workspace thread is stopped; nothing was done.`);
    if (this.#calls.size >= CALLS_OPEN_MAX) {
      throw new MeshError('limit', `${op}: ${CALLS_OPEN_MAX} calls wait for the workspace thread; nothing was done.`);
    }
    const thread = (this.#thread ??= this.#launch());
    this.#clearIdleTimer();
    const list: readonly unknown[] = args;
    const callback = list.findIndex((arg) => typeof arg === 'function');
    const given = list[callback];
    const transfer: ArrayBuffer[] = [];
    const plain = list.map((arg, index) => (index === callback ? null : detachable(arg, transfer)));
    const id = ++this.#lastId;
    const answer = new Promise<unknown>((resolve, reject) => {
      this.#calls.set(id, { resolve, reject, callback: given });
      this.#garbage.passed(transfer.reduce((sum, { byteLength }) => sum + byteLength, 0));
      // Keeps the process alive until the call is answered.
      thread.ref();
      thread.postMessage({ t: 'call', id, op, args: plain, callback } satisfies ToWorkspaceThread, transfer);
    });
    // The worker runs the operation of that name, so its result has this type.
    return (await answer) as Value<N>;
  }

  #launch(): Worker {
    const { workerUrl, folder, home, env, user, quotaBytes, heapMb = HEAP_MB_MAX } = this.#options;
    const thread = new Worker(workerUrl, {
      name: 'workspace',
      workerData: { folder, home, env, user, quotaBytes, namedHome: namedOwnHome() } satisfies ThreadSettings,
      resourceLimits: { maxOldGenerationSizeMb: heapMb, maxYoungGenerationSizeMb: YOUNG_HEAP_MB_MAX },
      stdout: true,
      stderr: true,
      env: {},
      execArgv: [],
    });
    thread.on('message', (message: FromWorkspaceThread) => this.#onMessage(thread, message));
    thread.on('messageerror', (error) => this.#onLost(thread, messageOf(error)));
    thread.on('error', (error) => this.#onLost(thread, messageOf(error)));
    thread.on('exit', (code) => this.#onLost(thread, `it ended with code ${code}`));
    this.#logOutput(thread.stdout);
    this.#logOutput(thread.stderr);
    return thread;
  }

  #onMessage(thread: Worker, message: FromWorkspaceThread): void {
    if (thread !== this.#thread) return;
    const call = this.#calls.get(message.id);
    if (call === undefined) return;
    switch (message.t) {
      case 'ask':
        return void this.#answer(thread, call, message);
      case 'done':
        this.#calls.delete(message.id);
        call.resolve(message.value);
        break;
      case 'failed':
        this.#calls.delete(message.id);
        call.reject(new MeshError(message.code, message.message));
        break;
      default:
        unreachable(message);
    }
    if (this.#calls.size > 0) return;
    thread.unref();
    this.#clearIdleTimer();
    this.#idleTimer = setTimeout(() => this.#endIfIdle(thread), this.#options.idleMs ?? IDLE_MS);
    this.#idleTimer.unref();
  }

  /** Calls the function that a call was given, and sends its result to the thread. */
  async #answer(
    thread: Worker,
    { callback }: OpenCall,
    { ask, args }: Extract<FromWorkspaceThread, { t: 'ask' }>,
  ): Promise<void> {
    const transfer: ArrayBuffer[] = [];
    const called = async (): Promise<unknown> =>
      typeof callback === 'function' ? Reflect.apply(callback, null, args) : null;
    const answer = await called().then(
      (value) => ok(detachable(value, transfer)),
      (error: unknown) => err(messageOf(error)),
    );
    this.#garbage.passed([...args, ...transfer].reduce<number>((sum, one) => sum + byteLengthIfBuffer(one), 0));
    if (thread === this.#thread) thread.postMessage({ t: 'answer', ask, answer } satisfies ToWorkspaceThread, transfer);
  }

  #endIfIdle(thread: Worker): void {
    if (thread !== this.#thread || this.#calls.size > 0) return;
    this.#thread = null;
    end(thread).catch((error: unknown) => this.#options.log.debug('workspace thread', { error: messageOf(error) }));
  }

  /** Called by each event that tells of the thread's end. Only the first one counts, since `exit` follows `error`. */
  #onLost(thread: Worker, reason: string): void {
    if (thread !== this.#thread) return;
    this.#thread = null;
    this.#options.log.warn('the workspace thread is lost; the next call starts it again', { reason });
    this.#rejectAll(reason);
    thread
      .terminate()
      .catch((error: unknown) => this.#options.log.debug('workspace thread', { error: messageOf(error) }));
  }

  #rejectAll(reason: string): void {
    const calls = [...this.#calls.values()];
    this.#calls.clear();
    for (const call of calls) {
      call.reject(new MeshError('internal', `the workspace thread was lost (${reason}); what it had done is kept.`));
    }
  }

  #clearIdleTimer(): void {
    if (this.#idleTimer !== null) clearTimeout(this.#idleTimer);
    this.#idleTimer = null;
  }

  #logOutput(output: Readable): void {
    const { log } = this.#options;
    output.setEncoding('utf8');
    output.on('data', (text: string) => log.warn('workspace thread', { text: text.slice(0, LOG_CHARS_MAX) }));
    output.on('error', (error: Error) => log.debug('workspace thread', { error: error.message }));
  }
}

async function end(thread: Worker): Promise<void> {
  await new Promise<void>((resolve) => {
    const deadline = setTimeout(resolve, STOP_MS_MAX);
    thread.once('exit', () => {
      clearTimeout(deadline);
      resolve();
    });
    const stop: ToWorkspaceThread = { t: 'stop' };
    thread.postMessage(stop, []);
  });
  await thread.terminate();
}
