// Removes the locks and temporary files that a killed daemon left in `.git`. Each is noted in
// MESHWORK_HOME before it is made, with what proves it to be ours: a random name, or its content.
// Anybody else's lock has other content.
import { hash, randomUUID } from 'node:crypto';
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { namesIn } from '../../platform/files/if-there.ts';
import { GIT_LEFTOVERS_FOLDER } from '../../protocol/sync/git-calls.ts';
import { folderOf } from '../../protocol/sync/tree-path.ts';
import { MIB } from '../../util/index.ts';
import { bufferOf, lstatOrNull, readBytes, resolveLinks } from '../files/byte-files.ts';
import { describeFailure } from './failure.ts';

const LOCK_BYTES_MAX = 256 * MIB;

interface Leftover {
  readonly path: string;
  /**
   * The hash of the file's content, which proves it to be ours. It is absent if a random name
   * proves that.
   */
  readonly sha1?: string;
  /** A second lock file, which the same git process holds and leaves empty. */
  readonly along?: string;
}

/** Nothing is noted until this folder is set. */
let notesFolder: string | null = null;

export function setLeftoversFolder(workspaces: string): void {
  notesFolder = join(workspaces, GIT_LEFTOVERS_FOLDER);
}

/**
 * Notes files that are about to be made, for cleanup after a crash.
 * @returns a function to call once they are gone
 */
export function noteLeftovers(files: readonly Leftover[]): () => void {
  if (notesFolder === null || files.length === 0) return () => undefined;

  const note = join(notesFolder, randomUUID());
  mkdirSync(notesFolder, { recursive: true, mode: 0o700 });
  writeFileSync(note, `${JSON.stringify(files)}\n`);
  return () => rmSync(note, { force: true });
}

/**
 * Call this only when the sync thread starts or ends. A note stays while its files can't be
 * removed.
 */
export function removeLeftovers(): void {
  const folder = notesFolder;
  if (folder === null) return;

  for (const name of namesIn(folder)) {
    const note = join(folder, name);
    try {
      for (const leftover of readNote(note)) if (isOurs(leftover)) removeLeftover(leftover);
      rmSync(note);
    } catch (error) {
      process.stderr.write(`a lock of git could not be removed: ${describeFailure(error)}\n`);
    }
  }
}

/** If a note was cut off, its files were never made. */
function readNote(note: string): Leftover[] {
  const text = readFileSync(note, 'utf8');
  const isWhole = text.endsWith('}]\n');
  return isWhole ? (JSON.parse(text) as Leftover[]) : [];
}

function isOurs({ path, sha1 }: Leftover): boolean {
  if (sha1 === undefined) return true;
  const content = readBytes(path, LOCK_BYTES_MAX);
  return content !== null && hash('sha1', content) === sha1;
}

function removeLeftover({ path, along }: Leftover): void {
  const hasEmptySecondLock = along !== undefined && lstatOrNull(along)?.size === 0;
  if (hasEmptySecondLock) removeUnlessBehindLink(along);
  removeUnlessBehindLink(path);
}

/** Removes a file or folder, but never one that is reached through a link. */
export function removeUnlessBehindLink(path: string): void {
  const folder = folderOf(path);
  if (resolveLinks(folder) === folder) rmSync(bufferOf(path), { force: true, recursive: true });
}
