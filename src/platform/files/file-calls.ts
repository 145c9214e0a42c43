// Finds a thread for each call of `user-files.ts`. Node.js has a pool of four threads, which
// journals need too, so these calls use at most IN_POOL_MAX. While those hang, further calls go to a
// spare process with many threads, so that other folders can still be used.
import { type ChildProcess, spawn } from 'node:child_process';
import fs, { type Stats } from 'node:fs';
import { err, messageOf, ok, type Result } from '../../util/index.ts';
import { CallClock } from './call-clock.ts';
import { BLOCKED_MS, holdingThread } from './held-threads.ts';
import { Pending } from '../pending-requests.ts';
import { withoutNodeVariables } from '../own-node/node-variables.ts';
import { nodeForChildren } from '../service/lasting-node.ts';
import ANSWER_CALLS from './file-calls.program.cjs' with { type: 'text' };

const IN_POOL_MAX = 2;
const SPARE_THREADS = 256;
const SPARE_IDLE_MS = 10_000;

type Reading = 'access' | 'lstat' | 'readlink' | 'realpath' | 'stat';
/** The operations that are passed on to `node:fs/promises` as they are. */
export type PlainOperation = Reading | 'mkdir' | 'rename' | 'rmdir' | 'symlink' | 'unlink';
export type Operation = PlainOperation | 'readdir' | 'readStart';
export type Path = string | Buffer;

/**
 * Makes one call. The spare process gets this function as text, so it uses nothing but its
 * parameters and globals.
 */
async function perform(
  { promises, constants }: typeof fs,
  operation: Operation,
  args: unknown[],
): Promise<unknown> {
  if (operation !== 'readStart') return Reflect.apply(promises[operation], promises, args);
  const [path, bytesMax] = args as [Path, number];
  const file = await promises.open(
    path,
    constants.O_RDONLY | constants.O_NONBLOCK | constants.O_NOCTTY,
  );
  try {
    const stats = await file.stat();
    if (!stats.isFile()) return null;
    const { buffer, bytesRead } = await file.read({
      buffer: Buffer.alloc(Math.min(stats.size, bytesMax)),
    });
    return { bytes: buffer.subarray(0, bytesRead), isWhole: stats.size <= bytesMax };
  } finally {
    await file.close();
  }
}

const SPARE_PROGRAM = `const perform = ${perform.toString()};\n${ANSWER_CALLS}`;

export interface Call {
  readonly operation: Operation;
  readonly args: unknown[];
  readonly resolve: (value: unknown) => void;
  readonly reject: (error: unknown) => void;
}

/** Of all operations, this one takes the most turns of the event loop. */
const TRIAL_CALL: Pick<Call, 'operation' | 'args'> = { operation: 'readStart', args: ['/', 0] };

interface SpareAnswer {
  readonly id: number;
  readonly value?: unknown;
  readonly fault?: { readonly message: string };
}

/**
 * The process that makes calls while the threads of this one hang. It ends when it has had none for
 * a while.
 */
class SpareProcess {
  readonly clock = new CallClock(
    () => new Promise((resolve, reject) => this.submit({ ...TRIAL_CALL, resolve, reject })),
  );
  readonly #calls = new Pending<number, Result<unknown, Error>>();
  #child: ChildProcess | null = null;
  #idleTimer: NodeJS.Timeout | undefined;
  #lastId = 0;

  submit(call: Call): void {
    clearTimeout(this.#idleTimer);
    const id = (this.#lastId += 1);
    this.clock.start(call);
    this.#calls.add(id, null, (answer) => {
      this.clock.stop(call);
      if (!answer.ok) return call.reject(answer.error);
      const givesStats = call.operation === 'stat' || call.operation === 'lstat';
      call.resolve(givesStats ? withMethods(answer.value as Stats) : answer.value);
    });
    try {
      const child = (this.#child ??= this.#start());
      child.channel?.ref();
      child.send({ id, operation: call.operation, args: call.args });
    } catch (error) {
      this.#end(messageOf(error));
    }
  }

  #start(): ChildProcess {
    const child = spawn(nodeForChildren(), ['-e', SPARE_PROGRAM], {
      argv0: 'meshwork-files',
      cwd: '/',
      env: { ...withoutNodeVariables(process.env), UV_THREADPOOL_SIZE: String(SPARE_THREADS) },
      stdio: ['ignore', 'ignore', 'ignore', 'ipc'],
      serialization: 'advanced',
    });
    const onLost = (why: unknown): void => {
      if (child === this.#child) this.#end(messageOf(why ?? 'it was killed'));
    };
    child.on('message', (answer: SpareAnswer) => this.#onAnswer(answer));
    child.on('error', onLost).on('exit', onLost).unref();
    return child;
  }

  #onAnswer({ id, value, fault }: SpareAnswer): void {
    if (fault === undefined) this.#calls.settle(id, ok(value));
    else this.#calls.settle(id, err(Object.assign(new Error(fault.message), fault)));

    if (this.#calls.size > 0) return;
    this.#child?.channel?.unref();
    this.#idleTimer = setTimeout(() => this.#end('it was idle'), SPARE_IDLE_MS).unref();
  }

  #end(why: string): void {
    this.#child?.kill('SIGKILL');
    this.#child = null;
    this.#calls.settleAll(err(new Error(`the process that looks at files is lost (${why})`)));
  }
}

/**
 * Restores the prototype that stats lose in IPC. It comes from a sample, as Node.js does not export
 * BigIntStats.
 */
function withMethods(stats: Stats): unknown {
  const sample = fs.statSync('/', { bigint: typeof stats.ino === 'bigint' });
  return Object.setPrototypeOf(stats, Object.getPrototypeOf(sample));
}

/**
 * Lets IN_POOL_MAX calls run in this process at once, and gives the others to the spare process
 * while those hang.
 */
export class CallDispatcher {
  readonly #spare = new SpareProcess();
  readonly #clock = new CallClock(() => perform(fs, TRIAL_CALL.operation, TRIAL_CALL.args));
  readonly #queue: Call[] = [];
  #running = 0;
  /** No running call has ended for BLOCKED_MS, although others were waiting. */
  #isJammed = false;
  #jamTimer: NodeJS.Timeout | undefined;

  submit(call: Call): void {
    if (this.#running < IN_POOL_MAX) return void this.#run(call);
    if (this.#isJammed) return this.#spare.submit(call);
    this.#queue.push(call);
    this.#jamTimer ??= setTimeout(() => {
      this.#isJammed = true;
      for (const waiting of this.#queue.splice(0)) this.#spare.submit(waiting);
    }, BLOCKED_MS).unref();
  }

  /** How long an open call has waited for its disk; 0 while it waits for its turn. */
  waitedMs(call: Call): number {
    return this.#clock.waitedMs(call) ?? this.#spare.clock.waitedMs(call) ?? 0;
  }

  async #run(first: Call): Promise<void> {
    this.#running += 1;
    for (let call: Call | undefined = first; call !== undefined; call = this.#queue.shift()) {
      this.#clock.start(call);
      await holdingThread(perform(fs, call.operation, call.args)).then(call.resolve, call.reject);
      this.#clock.stop(call);
      this.#isJammed = false;
      this.#jamTimer?.refresh();
    }
    clearTimeout(this.#jamTimer);
    this.#jamTimer = undefined;
    this.#running -= 1;
  }
}
