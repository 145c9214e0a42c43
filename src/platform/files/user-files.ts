// How the daemon and the runner touch paths that a user or a peer names. A call on such a path may
// never return: macOS blocks it until somebody answers a dialog, and a dead network mount for ever.
// So none is made on the main thread: `file-calls.ts` finds another. This file knows which paths are
// being waited for, so that a job can tell its user.
import type fs from 'node:fs';
import { join } from 'node:path';
import { escapeControls, holdsPath, KeyedQueue, shortened } from '../../util/index.ts';
import {
  type Call,
  CallDispatcher,
  type Operation,
  type Path,
  type PlainOperation,
} from './file-calls.ts';
import { UNREADABLE, whenThere } from './if-there.ts';
import { syncThreadPosition } from '../thread-position.ts';

/** Calls that may be open at once. Each job makes a few. */
const OPEN_MAX = 65_536;

export interface FileStart {
  readonly bytes: Buffer;
  readonly isWhole: boolean;
}

interface UserFiles extends Pick<typeof fs.promises, PlainOperation> {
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

const dispatcher = new CallDispatcher();
/**
 * Calls on one path run one at a time, so that all jobs in a hanging folder block only one thread.
 */
const queue = new KeyedQueue();
/** For each path, the call that the dispatcher has. The oldest comes first. */
const underWay = new Map<string, Call>();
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
    const { promise, resolve, reject } = Promise.withResolvers<unknown>();
    const call = { operation, args, resolve, reject };
    underWay.set(path, call);
    try {
      dispatcher.submit(call);
      return await promise;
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

/** Resolves the links in a path; null if this process can't see anything there. */
export const realPathOrNull = (path: string): Promise<string | null> =>
  whenThere(userFiles.realpath(path), UNREADABLE);

/** Empty if this process can't list the folder. */
export const userNamesIn = async (folder: string): Promise<string[]> =>
  (await whenThere(userFiles.readdir(folder), UNREADABLE)) ?? [];

/**
 * Waits until opening a folder succeeds or fails. Call this before the sync thread accesses the
 * folder: there is only one such thread, so a folder that hangs would block all projects.
 */
export async function whenResponsive(folder: string): Promise<void> {
  await whenThere(userFiles.readStart(folder, 0), UNREADABLE);
}

/** A job reports that it waits for a path once a call on that path has taken this long. */
const REPORT_AFTER_MS = 2000;
/** `reportIfBlocked` looks this many times for a hanging path within the time that it allows. */
const BLOCKED_CHECKS = 8;

const pathsOfCallsOver = (ms: number): string[] =>
  [...underWay].filter(([, call]) => dispatcher.waitedMs(call) >= ms).map(([path]) => path);

/** The paths that don't answer. */
export const blockedPaths = (): string[] => [
  ...pathsOfCallsOver(REPORT_AFTER_MS),
  ...syncThreadPosition.blockedFor(REPORT_AFTER_MS),
];

/** The whole text must fit into a line of progress. */
const SHOWN_CHARS_MAX = 100;

/** Says why something waits for a path, and what a person can do. */
export const blockedText = (path: string): string =>
  `waits for ${escapeControls(shortened(path, SHOWN_CHARS_MAX))}, which does not answer: a mount may be dead, or macOS asks on its screen for access`;

/** The work that `reportIfBlocked` waits for. */
const watched = new Set<{ readonly near: string }>();

/**
 * Which of the hanging `paths` the work on the folder `near` waits for; undefined if all belong to
 * other work.
 */
function blockerOf(near: string, startMs: number, paths: readonly string[]): string | undefined {
  const isAboveOrBelow = (path: string, folder: string): boolean =>
    holdsPath(folder, path) || holdsPath(path, folder);
  // The work may also touch programs and paths that a command names, which may lie anywhere.
  const mayHaveAsked = (path: string): boolean =>
    (lastAsked.get(path) ?? -1) >= startMs &&
    [...watched].every((other) => !isAboveOrBelow(path, other.near));
  return paths.find((path) => isAboveOrBelow(path, near)) ?? paths.find(mayHaveAsked);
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

  /** The times of the latest checks, by the clock with which the sync thread notes its calls. */
  const checkedAtMs = [Date.now()];
  const timer = setInterval(() => {
    checkedAtMs.push(Date.now());
    const firstCheckMs = checkedAtMs.length > BLOCKED_CHECKS ? checkedAtMs.shift() : undefined;
    if (firstCheckMs === undefined) return;

    // A stall of this process adds to the age of the sync thread's call, so that call must have
    // outlasted all these checks.
    const path =
      blockerOf(near, startMs, pathsOfCallsOver(afterMs)) ??
      syncThreadPosition.blockedFor(Math.max(afterMs, Date.now() - firstCheckMs))[0];
    if (path === undefined) return;
    clearInterval(timer);
    report(blockedText(path));
  }, afterMs / BLOCKED_CHECKS).unref();

  try {
    return await work();
  } finally {
    watched.delete(watch);
    clearInterval(timer);
  }
}

/** After this time a job's wait for a path becomes a notice, which callers get who see no progress. */
const ANNOUNCE_AFTER_MS = 10_000;

/** Like `reportIfBlocked`, and also calls `announce` once if the work hangs for long. */
export const reportAndAnnounceIfBlocked = <T>(
  work: () => Promise<T>,
  near: string,
  { report, announce }: Record<'report' | 'announce', (text: string) => void>,
): Promise<T> =>
  reportIfBlocked(() => reportIfBlocked(work, near, report), near, announce, ANNOUNCE_AFTER_MS);

/**
 * Wraps a command so that a shell enters `cwd` and execs it. `spawn` would block the main thread on
 * these paths.
 */
export const throughShell = (cwd: string, file: string, args: readonly string[]) => ({
  file: '/bin/sh',
  args: ['-c', 'cd -- "$1" && shift && exec "$@"', 'sh', cwd, file, ...args],
  cwd: '/',
});
