import { fsyncSync, openSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { rename, rm, writeFile } from 'node:fs/promises';
import { dirname } from 'node:path';
import { closing } from './descriptors.ts';

/** Only the owner may read keys, commands and project paths. */
const PRIVATE_FILE_MODE = 0o600;

type Content = string | Uint8Array | readonly Uint8Array[];

interface ReplaceOptions {
  /**
   * Waits until the file and its name are on the disk. Without it, a power cut may damage or undo
   * the change.
   */
  readonly flush?: boolean;
}

export const temporaryOf = (path: string): string => `${path}.tmp`;

/**
 * Replaces a file atomically, even if this process dies or the disk is full. Only the owner may
 * read the new file.
 */
export function replaceFile(
  path: string,
  content: Content,
  { flush = false }: ReplaceOptions = {},
): void {
  writeTemporary(path, content, { flush });
  try {
    renameSync(temporaryOf(path), path);
  } catch (error) {
    rmSync(temporaryOf(path), { force: true });
    throw error;
  }
  if (flush) flushPath(dirname(path));
}

/**
 * Writes `temporaryOf(path)`, for callers that rename it to `path` themselves.
 * @throws as `replaceFile` does
 */
export function writeTemporary(
  path: string,
  content: Content,
  { flush = false }: ReplaceOptions = {},
): void {
  const temporary = temporaryOf(path);
  try {
    closing(openSync(temporary, 'w', PRIVATE_FILE_MODE), (fd) => {
      for (const piece of [content].flat()) writeFileSync(fd, piece);
      if (flush) fsyncSync(fd);
    });
  } catch (error) {
    rmSync(temporary, { force: true });
    throw error;
  }
}

/**
 * Like `replaceFile`, but other work goes on while a long file is written. A power cut may bring
 * back the old one.
 */
export async function replaceFileAsync(path: string, content: string): Promise<void> {
  const temporary = temporaryOf(path);
  try {
    await writeFile(temporary, content, { mode: PRIVATE_FILE_MODE, flush: true });
    await rename(temporary, path);
  } catch (error) {
    await rm(temporary, { force: true });
    throw error;
  }
}

/** Flushes a file or a folder. Without this a power cut may undo a rename in a folder. */
export const flushPath = (path: string): void => closing(openSync(path, 'r'), fsyncSync);
