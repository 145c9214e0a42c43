// How the daemon and the runner touch paths that a user or a peer names. A call on such a path may
// never return: macOS blocks it until somebody answers a dialog, and a dead network mount for ever.
// So none is made on the main thread. Node.js has a pool of four threads, which journals need too,
// so these calls use at most IN_POOL_MAX. While those hang, further calls go to a spare process
// with many threads, so that other folders can still be used.
import { type ChildProcess, spawn } from 'node:child_process';
import fs, { type Stats } from 'node:fs';
import { join } from 'node:path';
import {
  err,
  escapeControls,
  isAtOrBelow,
  KeyedQueue,
  messageOf,
  ok,
  type Result,
  shortened,
} from '../util/index.ts';
import { Pending } from './pending-requests.ts';
import { UNREADABLE, whenThere } from './if-there.ts';
import { syncThreadPosition } from './thread-position.ts';
import ANSWER_CALLS from './user-files.program.cjs' with { type: 'text' };

const IN_POOL_MAX = 2;
const SPARE_THREADS = 256;
/** A call that takes longer than this counts as blocked. */
const BLOCKED_MS = 500;
const SPARE_IDLE_MS = 10_000;
/** Calls that may be open at once. Each job makes a few. */
const OPEN_MAX = 65_536;

type Reading = 'access' | 'lstat' | 'readlink' | 'realpath' | 'stat';
type Plain = Reading | 'mkdir' | 'rename' | 'rmdir' | 'symlink' | 'unlink';
type Path = string | Buffer;

export interface FileStart {
  readonly bytes: Buffer;
  readonly isWhole: boolean;
}

interface UserFiles extends Pick<typeof fs.promises, Plain> {
  readdir(folder: string): Promise<string[]>;
  /**
   * Opens a path, and reads at most its first `bytesMax`. Null if it is no file; a FIFO is not
   * waited for.
   */
  readStart(path: Path, bytesMax: number): Promise<FileStart | null>;
  /** False if this process can't see anything there, for whatever reason. */
  exists(path: Path): Promise<boolean>;
  /** Whether one of these paths exists, relative to the folder. */
  hasAny(folder: string, names: readonly string[]): Promise<boolean>;
}

type Operation = Plain | 'readdir' | 'readStart';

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

interface Call {
  readonly operation: Operation;
  readonly args: unknown[];
  readonly resolve: (value: unknown) => void;
  readonly reject: (error: unknown) => void;
}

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
  readonly #calls = new Pending<number, Result<unknown, Error>>();
  #child: ChildProcess | null = null;
  #idle: NodeJS.Timeout | undefined;
  #lastId = 0;

  submit(call: Call): void {
    clearTimeout(this.#idle);
    const id = (this.#lastId += 1);
    this.#calls.add(id, null, (answer) => {
      if (!answer.ok) call.reject(answer.error);
      else
        call.resolve(
          call.operation.endsWith('stat') ? withMethods(answer.value as Stats) : answer.value,
        );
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
    const child = spawn(process.execPath, ['-e', SPARE_PROGRAM], {
      argv0: 'meshwork-files',
      cwd: '/',
      env: { ...process.env, UV_THREADPOOL_SIZE: String(SPARE_THREADS) },
      stdio: ['ignore', 'ignore', 'ignore', 'ipc'],
      serialization: 'advanced',
    });
    const onLost = (why: unknown): void =>
      void (child === this.#child && this.#end(messageOf(why ?? 'it was killed')));
    child.on('message', (answer: SpareAnswer) => this.#onAnswer(answer));
    child.on('error', onLost).on('exit', onLost).unref();
    return child;
  }

  #onAnswer({ id, value, fault }: SpareAnswer): void {
    this.#calls.settle(
      id,
      fault === undefined ? ok(value) : err(Object.assign(new Error(fault.message), fault)),
    );
    if (this.#calls.size > 0) return;
    this.#child?.channel?.unref();
    this.#idle = setTimeout(() => this.#end('it was idle'), SPARE_IDLE_MS).unref();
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
const withMethods = (stats: Stats): unknown =>
  Object.setPrototypeOf(
    stats,
    Object.getPrototypeOf(fs.statSync('/', { bigint: typeof stats.ino === 'bigint' })),
  );

/**
 * Lets IN_POOL_MAX calls run in this process at once, and gives the others to the spare process
 * while those hang.
 */
class CallDispatcher {
  readonly #spare = new SpareProcess();
  readonly #queue: Call[] = [];
  #running = 0;
  #isJammed = false;
  #jam: NodeJS.Timeout | undefined;

  submit(call: Call): void {
    if (this.#running < IN_POOL_MAX) return void this.#run(call);
    if (this.#isJammed) return this.#spare.submit(call);
    this.#queue.push(call);
    this.#jam ??= setTimeout(() => {
      this.#isJammed = true;
      for (const waiting of this.#queue.splice(0)) this.#spare.submit(waiting);
    }, BLOCKED_MS).unref();
  }

  async #run(first: Call): Promise<void> {
    this.#running += 1;
    for (let call: Call | undefined = first; call !== undefined; call = this.#queue.shift()) {
      await holdingThread(perform(fs, call.operation, call.args)).then(call.resolve, call.reject);
      this.#isJammed = false;
      this.#jam?.refresh();
    }
    clearTimeout(this.#jam);
    this.#jam = undefined;
    this.#running -= 1;
  }
}

const dispatcher = new CallDispatcher();
/**
 * Calls on one path run one at a time, so that all jobs in a hanging folder block only one thread.
 */
const queue = new KeyedQueue();
/** For each path, when its running call began, in monotonic ms. The oldest comes first. */
const underWay = new Map<string, number>();
/** For each path with open calls, when the newest one was requested. */
const lastAsked = new Map<string, number>();
let openCount = 0;

async function enqueue(operation: Operation, path: string, args: unknown[]): Promise<unknown> {
  if (openCount >= OPEN_MAX)
    throw new Error(`${OPEN_MAX} calls wait for folders that do not answer`);
  openCount += 1;
  const askedMs = performance.now();
  lastAsked.set(path, askedMs);
  return queue.run(path, async () => {
    underWay.set(path, performance.now());
    try {
      return await new Promise((resolve, reject) =>
        dispatcher.submit({ operation, args, resolve, reject }),
      );
    } finally {
      underWay.delete(path);
      if (lastAsked.get(path) === askedMs) lastAsked.delete(path);
      openCount -= 1;
    }
  });
}

/** @param pathAt which of the arguments is the path that is touched */
const callOf =
  (operation: Operation, pathAt = 0) =>
  (...args: unknown[]) =>
    enqueue(operation, String(args[pathAt]), args) as Promise<never>;

/** These behave like their namesakes of `node:fs/promises`. */
export const userFiles: UserFiles = {
  access: callOf('access'),
  lstat: callOf('lstat'),
  mkdir: callOf('mkdir'),
  readdir: callOf('readdir'),
  readlink: callOf('readlink'),
  readStart: callOf('readStart'),
  realpath: callOf('realpath'),
  rename: callOf('rename'),
  rmdir: callOf('rmdir'),
  stat: callOf('stat'),
  symlink: callOf('symlink', 1),
  unlink: callOf('unlink'),
  exists: async (path) => (await whenThere(userFiles.access(path), UNREADABLE)) !== null,
  hasAny: async (folder, names) =>
    (await Promise.all(names.map((name) => userFiles.exists(join(folder, name))))).includes(true),
};

/**
 * Waits until opening a folder succeeds or fails. Call this before the sync thread accesses the
 * folder: there is only one such thread, so a folder that hangs would block all projects.
 */
export async function whenResponsive(folder: string): Promise<void> {
  await whenThere(userFiles.readStart(folder, 0), UNREADABLE);
}

/** A job reports that it waits for a path once a call on that path has taken this long. */
const REPORT_AFTER_MS = 2000;
/**
 * A call must also be found waiting in this many checks in a row, since a stall of this process
 * adds to its age.
 */
const BLOCKED_CHECKS = 8;

/** The paths on which a call has been waiting for `ms` or longer. */
export const blockedPaths = (ms = REPORT_AFTER_MS): string[] => [
  ...[...underWay].filter(([, sinceMs]) => performance.now() - sinceMs >= ms).map(([path]) => path),
  ...syncThreadPosition.blockedFor(ms),
];

/** The whole text must fit into a line of progress. */
const SHOWN_CHARS_MAX = 100;

/** Says why something waits for a path, and what a person can do. */
export const blockedText = (path: string): string =>
  `waits for ${escapeControls(shortened(path, SHOWN_CHARS_MAX))}, which does not answer: a mount may be dead, or macOS asks on its screen for access`;

/** The work that `reportIfBlocked` waits for. */
const watched = new Set<{ readonly near: string }>();

/**
 * The hanging path that the work on the folder `near` waits for; undefined if all such paths belong
 * to other work.
 */
function blockerOf(near: string, startMs: number, afterMs: number): string | undefined {
  const paths = blockedPaths(afterMs);
  const isAlong = (path: string, folder: string): boolean =>
    isAtOrBelow(folder, path) || isAtOrBelow(path, folder);
  // The work may also touch programs and paths that a command names, which may lie anywhere.
  const mayHaveAsked = (path: string): boolean =>
    (lastAsked.get(path) ?? -1) >= startMs &&
    [...watched].every((other) => !isAlong(path, other.near));
  return (
    paths.find((path) => isAlong(path, near)) ??
    paths.find(mayHaveAsked) ??
    syncThreadPosition.blockedFor(afterMs)[0]
  );
}

/**
 * Starts work on users' files, which is about the folder `near`, and calls `report` once if it
 * hangs meanwhile.
 */
export async function reportIfBlocked<T>(
  work: () => Promise<T>,
  near: string,
  report: (text: string) => void,
  afterMs = REPORT_AFTER_MS,
): Promise<T> {
  const startMs = performance.now();
  const watch = { near };
  watched.add(watch);
  const checkMs = afterMs / BLOCKED_CHECKS;
  let checks = 0;
  const timer = setInterval(() => {
    const path = blockerOf(near, startMs, checks * checkMs);
    checks = path === undefined ? 0 : checks + 1;
    if (path === undefined || checks < BLOCKED_CHECKS) return;
    clearInterval(timer);
    report(blockedText(path));
  }, checkMs).unref();
  try {
    return await work();
  } finally {
    watched.delete(watch);
    clearInterval(timer);
  }
}

/**
 * When each piece of work began that occupies a thread of this process and may block, in monotonic
 * ms.
 */
const heldThreads = new Map<Promise<unknown>, number>();

/**
 * Awaits work that occupies a thread of this process, and registers it meanwhile for
 * `dieIfBlocked`.
 */
export function holdingThread<T>(work: Promise<T>): Promise<T> {
  heldThreads.set(work, performance.now());
  return work.finally(() => heldThreads.delete(work));
}

/**
 * Kills this process if one of its threads is blocked, since a normal exit would hang. Call it as
 * the last step.
 */
export function dieIfBlocked(): void {
  const isBlocked = [...heldThreads.values()].some(
    (sinceMs) => performance.now() - sinceMs >= BLOCKED_MS,
  );
  if (isBlocked) process.kill(process.pid, 'SIGKILL');
}

/**
 * Wraps a command so that a shell enters `cwd` and execs it. `spawn` would block the main thread on
 * these paths.
 */
export const throughShell = (cwd: string, file: string, args: readonly string[]) => ({
  file: '/bin/sh',
  args: ['-c', 'cd -- "$1" && shift && exec "$@"', 'sh', cwd, file, ...args],
  cwd: '/',
});
