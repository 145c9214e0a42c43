import { hash, randomUUID } from 'node:crypto';
import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { ifThere } from '../../platform/if-there.ts';
import { GIT_LEFTOVERS_FOLDER } from '../../protocol/sync/git-calls.ts';
import { folderOf } from '../../protocol/sync/tree-path.ts';
import { lstatOrNull, pathOf, readBytes, resolveLinks } from '../files/byte-files.ts';
import { describeFailure } from './failure.ts';

/**
 * Removes the locks and temporary files that a killed daemon left in `.git`. Each is noted in MESHWORK_HOME before it
 * is made, with what proves it to be ours: a random name, or its content. Anybody else's lock has other content.
 */

const LOCK_BYTES_MAX = 256 * 1024 * 1024;

interface Leftover {
  readonly path: string;
  /** It is missing if the name is random. */
  readonly sha1?: string;
  /** The same process of git holds this lock, too, and leaves it empty. */
  readonly along?: string;
}

let notes: string | null = null;

export function keepNotesOfLeftovers(workspaces: string): void {
  notes = join(workspaces, GIT_LEFTOVERS_FOLDER);
}

/** @returns what to call once these files are gone */
export function noteLeftovers(files: readonly Leftover[]): () => void {
  if (notes === null || files.length === 0) return () => undefined;
  const note = join(notes, randomUUID());
  mkdirSync(notes, { recursive: true, mode: 0o700 });
  writeFileSync(note, `${JSON.stringify(files)}\n`);
  return () => rmSync(note, { force: true });
}

/** Call this only when the sync thread starts or ends. A note stays while its files can't be removed. */
export function removeLeftovers(): void {
  const folder = notes;
  if (folder === null) return;
  for (const note of (ifThere(() => readdirSync(folder)) ?? []).map((name) => join(folder, name))) {
    try {
      const text = readFileSync(note, 'utf8');
      // If a note was cut off, its files were never made.
      for (const file of text.endsWith('}]\n') ? (JSON.parse(text) as Leftover[]) : []) removeIfOurs(file);
      rmSync(note);
    } catch (error) {
      process.stderr.write(`a lock of git could not be removed: ${describeFailure(error)}\n`);
    }
  }
}

function removeIfOurs({ path, sha1, along }: Leftover): void {
  const content = sha1 === undefined ? null : readBytes(path, LOCK_BYTES_MAX);
  if (sha1 !== undefined && (content === null || hash('sha1', content) !== sha1)) return;
  for (const one of along !== undefined && lstatOrNull(along)?.size === 0 ? [along, path] : [path])
    if (resolveLinks(folderOf(one)) === folderOf(one)) rmSync(pathOf(one), { force: true, recursive: true });
}
