// A lock that one process holds: the daemon or the runner of a MESHWORK_HOME, a restart or an upgrade.
// Node.js has no flock, so a file names the holder, with its start time against a later process of
// that pid. A pid lock, as of the runner or a restart, says no more than that. Both formats are
// frozen, since processes of different releases must exclude each other.
// - L1: A lock file appears whole. It is written under another name and hard-linked, which fails if
//   the name is taken.
// - L2: Only the holder of a second lock, named after the nonce of a dead holder's file, may remove
//   that file (`removeDeadLock`). So nobody removes a file that a newcomer has just put there.
// - L3: A holder releases only its own file (`removeIfSame`).
import { createHash, randomBytes } from 'node:crypto';
import { linkSync, rmSync, statfsSync, statSync, writeFileSync } from 'node:fs';
import { hostname } from 'node:os';
import { dirname } from 'node:path';
import {
  cliCommand,
  err,
  isTable,
  MeshError,
  messageOf,
  ok,
  parseJson,
  type Result,
  systemCodeOf,
} from '../../util/index.ts';
import { fileFault } from '../files/file-fault.ts';
import { ifThere, textIn, UNREADABLE } from '../files/if-there.ts';
import { readPidNamespace } from '../system/linux.ts';
import { system } from '../system/this-system.ts';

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

interface Holder {
  readonly pid: number;
  /** Tells the process from a later one with its pid. Empty if the system did not say. */
  readonly start: string;
  /** Tells this lock file from all others at its path. */
  readonly nonce: string;
}

/** What the file of a daemon or an upgrade says, as JSON. */
interface PlacedHolder extends Holder {
  readonly boot: string;
  readonly host: string;
  readonly pid_namespace: string;
  /** The holder saw the folder on a disk that other machines may share. */
  readonly is_shared?: boolean;
  /** The inode of the lock's folder, which a copy does not have. */
  readonly folder?: string | undefined;
}

interface Format<H extends Holder> {
  readonly ownText: string;
  /** Whether the file must outlast a power cut whole, since `holderIn` refuses an empty one. */
  readonly flush: boolean;
  holderIn(text: string, path: string): H;
  isAlive(holder: H): boolean | Promise<boolean>;
}

const NONCE_BYTES = 8;
const NONCE = /^[0-9a-f]{16}$/;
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
  const text = textIn(path);
  if (text === null) return null;

  const holder = placedHolderIn(text, path);
  const isHere =
    holder.boot === system.bootId() &&
    holder.pid_namespace === readPidNamespace() &&
    !isOfOtherFolder(holder, folderInodeOf(path));
  return isHere && isRunning(holder) ? holder.pid : null;
}

/**
 * Takes the lock, also from a holder that no longer runs. Does not wait for a living one.
 * @throws MeshError `already_running`, `io`
 */
export async function acquireLock(path: string, options: LockOptions = {}): Promise<Lock> {
  const self = describeSelf(path);
  const taken = await take(path, {
    ownText: `${JSON.stringify(self)}\n`,
    flush: true,
    holderIn: placedHolderIn,
    isAlive: (holder) => isHeld(holder, self, options),
  });
  if (taken.ok) return taken.value;
  if (taken.error !== null) throw alreadyRunning(path, taken.error, self);
  const text = `The lock ${path} keeps changing hands: another daemon is starting there.`;
  throw new MeshError('already_running', text);
}

/** The pid of the living process that holds a pid lock; null if there is none. */
export function pidLockHolder(path: string): number | null {
  const holder = pidHolderIn(textIn(path) ?? '');
  return isRunning(holder) ? holder.pid : null;
}

/** Like `acquireLock` for a pid lock, but it fails as `take` does. */
export function takePidLock(path: string): Promise<Result<Lock, Holder | null>> {
  const ownText = `${process.pid} ${ownStart()}\n`;
  return take(path, { ownText, flush: false, holderIn: pidHolderIn, isAlive: isRunning });
}

/**
 * @param depth above 0 for locks that protect the removal of locks
 * @returns as its error the living holder, or null if the lock keeps changing hands
 * @throws MeshError `io`
 */
async function take<H extends Holder>(
  path: string,
  format: Format<H>,
  depth = 0,
): Promise<Result<Lock, H | null>> {
  for (let tries = 0; tries < TRIES_MAX; tries++) {
    if (createLockFile(path, format))
      return ok({ release: () => removeIfSame(path, format.ownText) });
    const text = textIn(path);
    if (text === null) continue;
    const holder = format.holderIn(text, path);
    if (await format.isAlive(holder)) return err(holder);
    if (depth >= DEPTH_MAX) break;

    const removal = await take(`${path}.${holder.nonce}`, format, depth + 1);
    if (removal.ok) removeDeadLock(path, text, removal.value);
    // Another process is removing the dead holder's file right now.
    else await new Promise((resolve) => setImmediate(resolve));
  }
  return err(null);
}

function removeDeadLock(path: string, text: string, removalLock: Lock): void {
  try {
    removeIfSame(path, text);
  } finally {
    removalLock.release();
  }
}

function removeIfSame(path: string, text: string): void {
  if (textIn(path) === text) rmSync(path, { force: true });
}

const newNonce = (): string => randomBytes(NONCE_BYTES).toString('hex');
const ownStart = (): string => system.process(process.pid)?.startTag ?? '';
const isPid = (value: unknown): boolean => Number.isSafeInteger(value) && Number(value) > 0;
const isRunning = ({ pid, start }: Holder): boolean =>
  isPid(pid) && system.isStillRunning(pid, start);

function describeSelf(path: string): PlacedHolder {
  return {
    pid: process.pid,
    start: ownStart(),
    boot: system.bootId() ?? '',
    host: hostname(),
    pid_namespace: readPidNamespace(),
    is_shared: mayBeShared(path),
    folder: folderInodeOf(path),
    nonce: newNonce(),
  };
}

function createLockFile(path: string, { ownText, flush }: Format<Holder>): boolean {
  const draft = `${path}.${newNonce()}.new`;
  try {
    writeFileSync(draft, ownText, { mode: 0o600, flag: 'wx', flush });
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

/** A damaged file names a process that does not run. */
function pidHolderIn(text: string): Holder {
  const [pid, ...start] = text.trim().split(' ');
  const nonce = createHash('sha256').update(text).digest().toString('hex', 0, NONCE_BYTES);
  return { pid: Number(pid), start: start.join(' '), nonce };
}

/** This is no schema, since the runner stays small by loading no library. */
const isPlacedHolder = (value: unknown): value is PlacedHolder =>
  isTable(value) &&
  isPid(value['pid']) &&
  NONCE.test(String(value['nonce'])) &&
  ['start', 'boot', 'host', 'pid_namespace'].every((key) => typeof value[key] === 'string');

function placedHolderIn(text: string, path: string): PlacedHolder {
  const holder = parseJson(text);
  if (isPlacedHolder(holder)) return holder;
  const remedy = 'If no daemon runs there, remove it and try again.';
  throw new MeshError('io', `${path} is not a lock file of meshwork. ${remedy}`);
}

const folderInodeOf = (path: string): string | undefined =>
  ifThere(() => statSync(dirname(path), { bigint: true }), UNREADABLE)?.ino.toString();

/** Whether the lock file has come in a copy of its folder. A shared disk may renumber its folders. */
const isOfOtherFolder = (holder: PlacedHolder, folderInode: string | undefined): boolean =>
  holder.is_shared === false && holder.folder !== undefined && holder.folder !== folderInode;

function mayBeShared(path: string): boolean {
  const type = ifThere(() => statfsSync(dirname(path)).type, [...UNREADABLE, 'ENOSYS']);
  return type === null || !system.isOwnDisk(type);
}

/** A holder that can't be looked up from here counts as alive, unless `holderAnswers` denies it. */
async function isHeld(
  holder: PlacedHolder,
  self: PlacedHolder,
  options: LockOptions,
): Promise<boolean> {
  const isOtherBoot = self.boot !== '' && holder.boot !== '' && holder.boot !== self.boot;
  if (isOtherBoot) return isHeldByOtherMachine(holder, self, options);
  const pidProvesNothing =
    holder.pid_namespace !== self.pid_namespace || isOfOtherFolder(holder, self.folder);
  if (pidProvesNothing) return (await options.holderAnswers?.()) ?? true;

  if (holder.start === '') return system.process(holder.pid) !== null;
  return isRunning(holder);
}

/**
 * After a reboot the holder is dead. A Mac changes its host name with the network, so another name
 * means another machine only if the disk may be shared, or if the holder answers.
 */
async function isHeldByOtherMachine(
  holder: PlacedHolder,
  self: PlacedHolder,
  options: LockOptions,
): Promise<boolean> {
  if (holder.host === self.host) return false;
  if (holder.is_shared === true || self.is_shared === true) return true;
  return (await options.holderAnswers?.()) ?? false;
}

function alreadyRunning(path: string, holder: PlacedHolder, self: PlacedHolder): MeshError {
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
