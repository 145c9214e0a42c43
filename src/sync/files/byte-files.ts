// File helpers that take paths as strings with one character per byte, since file names need not be
// UTF-8.
import {
  type Stats,
  constants,
  fstatSync,
  openSync,
  readdirSync,
  readFileSync,
  realpathSync,
  statSync,
  lstatSync,
} from 'node:fs';
import { hash } from 'node:crypto';
import { ifThere, NO_ACCESS } from '../../platform/files/if-there.ts';
import { RULES_CHARS_MAX } from '../../protocol/sync/tree-rules.ts';
import { freshStat } from './fresh-stat.ts';
import { closing } from '../../platform/files/descriptors.ts';

const TEXT_BYTES_MAX = 4 * 1024 * 1024;

export const bufferOf = (bytes: string): Buffer => Buffer.from(bytes, 'latin1');

export interface FolderEntry {
  readonly name: string;
  readonly kind: 'folder' | 'file' | 'link' | 'other';
}

/**
 * Null if the folder is missing or unreadable. Each entry gets an `lstat`, since some file systems
 * list no types.
 */
export function listFolder(folder: string): FolderEntry[] | null {
  const names = orNull(() => readdirSync(bufferOf(folder), 'latin1'));
  const entryOf = (name: string): FolderEntry[] => {
    const stat = orNull(() => lstatSync(bufferOf(`${folder}/${name}`)));
    if (stat === null) return [];
    return [{ name, kind: kindOf(stat) }];
  };
  return names?.flatMap(entryOf) ?? null;
}

function kindOf(stat: Stats): FolderEntry['kind'] {
  if (stat.isDirectory()) return 'folder';
  if (stat.isFile()) return 'file';
  return stat.isSymbolicLink() ? 'link' : 'other';
}

export function listNames(folder: string): string[] {
  return orNull(() => readdirSync(bufferOf(folder), 'latin1')) ?? [];
}

/** Follows links. Null if there is no readable regular file, or a larger one than `bytesMax`. */
export function readBytes(file: string, bytesMax: number): Buffer | null {
  // Without O_NONBLOCK, opening a FIFO would wait for a writer.
  const fd = orNull(() => openSync(bufferOf(file), constants.O_RDONLY | constants.O_NONBLOCK));
  if (fd === null) return null;
  return closing(fd, () => {
    const stats = fstatSync(fd);
    return stats.isFile() && stats.size <= bytesMax ? readFileSync(fd) : null;
  });
}

export function readByteText(file: string): string | null {
  return readBytes(file, TEXT_BYTES_MAX)?.toString('latin1') ?? null;
}

/**
 * Reads an ignore file, like git not through a link. Empty if it is missing, unreadable or too
 * large to travel.
 */
export function readIgnoreFile(file: string): string {
  const stats = lstatOrNull(file);
  if (stats?.isFile() !== true || stats.size > RULES_CHARS_MAX) return '';
  return readByteText(file) ?? '';
}

export function lstatOrNull(path: string): Stats | null {
  return orNull(() => freshStat(bufferOf(path)) ?? null);
}

export function statOrNull(path: string): Stats | null {
  const stat = lstatOrNull(path);
  return stat?.isSymbolicLink() === true ? orNull(() => statSync(bufferOf(path))) : stat;
}

export function resolveLinks(path: string): string | null {
  return orNull(() =>
    realpathSync.native(bufferOf(path), { encoding: 'buffer' }).toString('latin1'),
  );
}

const orNull = <T>(read: () => T): T | null => ifThere(read, NO_ACCESS);

const NOT_ASCII = /[^\0-\x7f]/;

/**
 * Node.js encodes string paths as UTF-8, so a path with non-ASCII bytes becomes a Buffer. Strings
 * are faster.
 */
export function nativePath(bytes: string): string | Buffer {
  return NOT_ASCII.test(bytes) ? Buffer.from(bytes, 'latin1') : bytes;
}

const TEMPORARY_PREFIX = '.meshwork-tmp-';
const HASH_CHARS = 12;

/**
 * Names the file that is written before it takes the place of `path`. After a crash, applying the
 * same changes again finds that file and replaces it.
 * @param operationId identifies the changes
 */
export function temporaryName(operationId: string, path: string): string {
  return TEMPORARY_PREFIX + hash('sha256', `${operationId}\0${path}`, 'hex').slice(0, HASH_CHARS);
}

export function isTemporary(path: string): boolean {
  return path.startsWith(TEMPORARY_PREFIX, path.lastIndexOf('/') + 1);
}
