// Makes sure that only one daemon runs on a MESHWORK_HOME. The lock file names its holder by pid,
// start time, boot and pid namespace, so that a process that got the same pid later is not taken
// for the holder.
// - L1: A lock file appears whole. It is written under another name and hard-linked, which fails if
//   the name is taken.
// - L2: Only the holder of a second lock, named after the nonce of a dead holder's file, may remove
//   that file (`takeOver`). So nobody removes a file that a newcomer has just put there.
// - L3: A holder releases only its own file (`removeLockFileOf`).
import { randomBytes } from 'node:crypto';
import { linkSync, rmSync, statfsSync, statSync, unlinkSync, writeFileSync } from 'node:fs';
import { hostname } from 'node:os';
import { dirname } from 'node:path';
import { z } from 'zod';
import { fileFault } from '../platform/files/file-fault.ts';
import { ifThere, textIn, UNREADABLE } from '../platform/files/if-there.ts';
import { readPidNamespace } from '../platform/system/linux.ts';
import { system } from '../platform/system/this-system.ts';
import {
  cliCommand,
  MeshError,
  messageOf,
  nullOn,
  parseJson,
  systemCodeOf,
} from '../util/index.ts';

export interface Lock {
  release(): void;
}

interface LockOptions {
  /**
   * Whether the holder answers on its socket. This is asked only if its pid belongs to another pid
   * namespace, as after a container was replaced, to another boot under another host name, or to
   * another folder. Without this option, a holder in another pid namespace or folder counts as alive.
   */
  readonly holderAnswers?: () => Promise<boolean>;
}

const holderSchema = z.object({
  pid: z.int().positive(),
  /** Tells the process from a later one with its pid. Empty if the system did not say. */
  start: z.string(),
  boot: z.string(),
  host: z.string(),
  pid_namespace: z.string(),
  /** The holder saw the folder on a disk that other machines may share. */
  is_shared: z.boolean().optional(),
  /** The inode of the lock's folder, which a copy does not have. */
  folder: z.string().optional(),
  /** A random number, which tells this lock file from all others at its path. */
  nonce: z.string().regex(/^[0-9a-f]{16}$/),
});
type Holder = z.infer<typeof holderSchema>;

/**
 * How often to try while other processes keep taking the lock first. After that, the lock counts as
 * held.
 */
const TRIES_MAX = 20;
/**
 * How deep the locks of L2 may nest. Each level is reached only by one more crash within a few
 * microseconds.
 */
const DEPTH_MAX = 4;

/**
 * The pid of the process of this machine that holds the lock; null if there is none.
 * @throws MeshError `io`
 */
export function holderOf(path: string): number | null {
  const holder = readHolder(path);
  const isHere =
    holder !== null &&
    holder.boot === system.bootId() &&
    holder.pid_namespace === readPidNamespace() &&
    !isOfOtherFolder(holder, folderInodeOf(path));
  return isHere && system.isStillRunning(holder.pid, holder.start) ? holder.pid : null;
}

/**
 * Takes the lock, also from a holder that no longer runs. Does not wait for a living one.
 * @param depth above 0 for locks that protect the removal of locks
 * @throws MeshError `already_running`, `io`
 */
export async function acquireLock(
  path: string,
  options: LockOptions = {},
  depth = 0,
): Promise<Lock> {
  const self = describeSelf(path);
  for (let tries = 0; tries < TRIES_MAX; tries++) {
    if (createLockFile(path, self)) return { release: () => removeLockFileOf(path, self) };
    const holder = readHolder(path);
    if (holder === null) continue;
    if (await isHeld(holder, self, options)) throw alreadyRunning(path, holder, self);
    if (depth >= DEPTH_MAX) break;
    await takeOver(path, holder, options, depth);
  }
  throw new MeshError(
    'already_running',
    `The lock ${path} keeps changing hands: another daemon is starting there.`,
  );
}

/** Removes the lock file of a dead holder, see L2. The caller still has to take the lock. */
async function takeOver(
  path: string,
  dead: Holder,
  options: LockOptions,
  depth: number,
): Promise<void> {
  const removalLock = await acquireLock(`${path}.${dead.nonce}`, options, depth + 1).catch(
    nullOn('already_running'),
  );
  // Another process is removing the dead holder's file right now.
  if (removalLock === null) return new Promise((resolve) => setImmediate(resolve));
  try {
    removeLockFileOf(path, dead);
  } finally {
    removalLock.release();
  }
}

function describeSelf(path: string): Holder {
  return {
    pid: process.pid,
    start: system.process(process.pid)?.startTag ?? '',
    boot: system.bootId() ?? '',
    host: hostname(),
    pid_namespace: readPidNamespace(),
    is_shared: mayBeShared(path),
    folder: folderInodeOf(path),
    nonce: randomBytes(8).toString('hex'),
  };
}

function createLockFile(path: string, self: Holder): boolean {
  const draft = `${path}.${self.nonce}.new`;
  try {
    writeFileSync(draft, `${JSON.stringify(self)}\n`, { mode: 0o600, flag: 'wx', flush: true });
    linkSync(draft, path);
    return true;
  } catch (error) {
    if (systemCodeOf(error) === 'EEXIST') return false;
    const text = `The lock ${path} cannot be made (${messageOf(error)}); nothing was started.`;
    throw fileFault(error, path) ?? new MeshError('io', text, error);
  } finally {
    rmSync(draft, { force: true });
  }
}

/** The process that the lock file names, which may be dead. Null if the file is gone. */
function readHolder(path: string): Holder | null {
  const text = textIn(path);
  if (text === null) return null;
  const parsed = holderSchema.safeParse(parseJson(text));
  if (parsed.success) return parsed.data;
  const remedy = 'If no daemon runs there, remove it and try again.';
  throw new MeshError('io', `${path} is not a lock file of meshwork. ${remedy}`);
}

const folderInodeOf = (path: string): string | undefined =>
  ifThere(() => statSync(dirname(path), { bigint: true }), UNREADABLE)?.ino.toString();

/** Whether the lock file has come in a copy of its folder. A shared disk may renumber its folders. */
const isOfOtherFolder = (holder: Holder, folderInode: string | undefined): boolean =>
  holder.is_shared === false && holder.folder !== undefined && holder.folder !== folderInode;

function mayBeShared(path: string): boolean {
  const type = ifThere(() => statfsSync(dirname(path)).type, [...UNREADABLE, 'ENOSYS']);
  return type === null || !system.isOwnDisk(type);
}

/** A holder that can't be looked up from here counts as alive, unless `holderAnswers` denies it. */
async function isHeld(holder: Holder, self: Holder, options: LockOptions): Promise<boolean> {
  const isOtherBoot = self.boot !== '' && holder.boot !== '' && holder.boot !== self.boot;
  if (isOtherBoot) return isHeldByOtherMachine(holder, self, options);
  const pidProvesNothing =
    holder.pid_namespace !== self.pid_namespace || isOfOtherFolder(holder, self.folder);
  if (pidProvesNothing) return (await options.holderAnswers?.()) ?? true;

  if (holder.start === '') return system.process(holder.pid) !== null;
  return system.isStillRunning(holder.pid, holder.start);
}

/**
 * After a reboot the holder is dead. A Mac changes its host name with the network, so another name
 * means another machine only if the disk may be shared, or if the holder answers.
 */
async function isHeldByOtherMachine(
  holder: Holder,
  self: Holder,
  options: LockOptions,
): Promise<boolean> {
  if (holder.host === self.host) return false;
  if (holder.is_shared === true || self.is_shared === true) return true;
  return (await options.holderAnswers?.()) ?? false;
}

function removeLockFileOf(path: string, holder: Holder): void {
  if (readHolder(path)?.nonce === holder.nonce) unlinkSync(path);
}

function alreadyRunning(path: string, holder: Holder, self: Holder): MeshError {
  const isHere =
    holder.host === self.host ||
    (holder.boot === self.boot && holder.pid_namespace === self.pid_namespace);
  const elsewhere = isHere ? '' : ` on ${holder.host}, as far as can be told from here`;
  const remedy = isHere
    ? `Use it, or end it with \`${cliCommand('down')}\`.`
    : `If none does, remove ${path}.`;
  const text = `A daemon (pid ${holder.pid}) already runs on this MESHWORK_HOME${elsewhere}: ${path}. ${remedy}`;
  return new MeshError('already_running', text);
}
