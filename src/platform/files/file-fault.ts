import { statfsSync, statSync } from 'node:fs';
import { dirname } from 'node:path';
import { cliCommand, MeshError, MIB, systemCodeOf, quoted } from '../../util/index.ts';
import { ifThere, NO_ACCESS, NO_ROOM } from './if-there.ts';

export function fullDiskText(code = 'ENOSPC'): string {
  const cause = code === 'EDQUOT' ? 'the quota of this account is used up' : 'its disk is full';
  return `${cause}: make room there, as by \`${cliCommand('prune --yes')}\``;
}

const REMEDIES: Readonly<Record<string, string>> = {
  EROFS: 'it can only be read: make it writable, or name another MESHWORK_HOME with --home',
  EACCES: 'this account may not use it, as after a start with sudo: give it back with chown',
  EPERM: 'this account may not change it: give it back with chown',
  EBUSY: 'it is in use, or something is mounted there: end or unmount that',
  EMFILE: 'too many files are open: raise `ulimit -n`',
  ENFILE: 'too many files are open on this machine',
  EIO: 'its disk has a fault',
};

const IN_CLAUDE =
  'Claude Code\'s sandbox keeps this command from meshwork. Use its MCP tools, such as cluster_bash and job_list. For commands to share slots, the user can name them in settings.json, which takes them out of the sandbox: "sandbox": {"excludedCommands": ["make test *"]}. That includes whatever the Makefile runs. "meshwork *" would let any command out, through meshwork run';
const IN_CODEX =
  'Codex\'s sandbox keeps this command from meshwork. Use its MCP tools, such as cluster_bash and job_list. For commands to share slots, the user can turn the sandbox off in config.toml: sandbox_mode = "danger-full-access"';
const IN_SANDBOX =
  'a sandbox keeps this command from meshwork. Use its MCP tools, such as cluster_bash and job_list. Commands share slots only outside of the sandbox: see sandbox.excludedCommands of Claude Code, sandbox_mode of Codex';

/**
 * The message if a coding agent's sandbox refused the call; else null. File modes never cause EPERM
 * on connect.
 */
function sandboxText(error: Error, code: string): string | null {
  if (!['EPERM', 'EACCES', 'EROFS'].includes(code)) return null;
  const { env } = process;
  if (env['CODEX_SANDBOX'] || env['CODEX_SANDBOX_NETWORK_DISABLED']) return IN_CODEX;
  if (env['SANDBOX_RUNTIME']) return IN_CLAUDE;
  const isConnectForbidden = code === 'EPERM' && 'syscall' in error && error.syscall === 'connect';
  return isConnectForbidden ? IN_SANDBOX : null;
}

/**
 * Turns a file system error into a message with the file (`place` if none), cause and remedy; null
 * if unknown.
 */
export function fileFault(error: unknown, place: string): MeshError | null {
  const code = systemCodeOf(error);
  const remedy = NO_ROOM.includes(code) ? fullDiskText(code) : REMEDIES[code];
  if (!(error instanceof Error) || error instanceof MeshError || remedy === undefined) return null;
  const ofSandbox = sandboxText(error, code);
  if (ofSandbox !== null) return new MeshError('io', `${ofSandbox} (${code})`, error);
  const path = 'path' in error && typeof error.path === 'string' ? error.path : place;

  const deniedPath = code === 'EACCES' ? pathDeniedToOwner(path) : null;
  const advice = deniedPath === null ? remedy : remedyForOwner(deniedPath);
  return new MeshError('io', `${path}: ${advice} (${code})`, error);
}

function remedyForOwner(deniedPath: string): string {
  return `a file mode keeps this account out of what it owns: \`chmod u+rwX ${quoted(deniedPath)}\` lets it in`;
}

export function explainingFaults<T>(place: string, act: () => T): T {
  try {
    return act();
  } catch (error) {
    throw fileFault(error, place) ?? error;
  }
}

const FULL_DISK_FREE_BYTES_MAX = MIB;

/**
 * As `fileFault`, for work that writes both to `folder` in MESHWORK_HOME and to a project; null
 * unless a disk is full. The error of a write names no file, and that of a copy its source, so the
 * free space shows which of the two it was.
 */
export function fullDiskFault(error: unknown, folder: string): MeshError | null {
  const code = systemCodeOf(error);
  if (!NO_ROOM.includes(code)) return null;
  const disk = ifThere(() => statfsSync(folder), NO_ACCESS);
  const isFull = disk !== null && disk.bavail * disk.bsize <= FULL_DISK_FREE_BYTES_MAX;
  const place = isFull ? folder : `${folder}, or the project's folder`;
  return new MeshError('io', `${place}: ${fullDiskText(code)} (${code})`, error);
}

const FOLDER_RIGHTS = 0o700;
const FILE_RIGHTS = 0o600;

/**
 * Searches upwards, through what this account owns, for a file or folder whose mode shuts the
 * account out.
 */
function pathDeniedToOwner(path: string): string | null {
  const stats = ifThere(() => statSync(path), NO_ACCESS);
  if (stats !== null) {
    if (stats.uid !== process.getuid?.()) return null;
    const rights = stats.isDirectory() ? FOLDER_RIGHTS : FILE_RIGHTS;
    if ((stats.mode & rights) !== rights) return path;
  }
  const above = dirname(path);
  return above === path ? null : pathDeniedToOwner(above);
}
