import type { Stats } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { isSettled } from './disk-clock.ts';
import { KIB, MIB, RecentMap } from '../../util/index.ts';
import { UNREADABLE, whenThere } from './if-there.ts';
import { realPathOrNull, userFiles, userNamesIn } from './user-files.ts';

/** At most this much of a file is read. Real manifests and settings have a few kilobytes. */
const FILE_BYTES_MAX = MIB;
const FOLDERS_KEPT_MAX = 1024;
const TEXTS_KEPT_MAX = 512;
const KEPT_TEXT_BYTES_MAX = 32 * KIB;

/**
 * Per folder, the names known to be absent until its `stamp` changes. Jobs ask for dozens of files;
 * few exist.
 */
const absentCache = new RecentMap<string, { readonly stamp: string; readonly names: Set<string> }>(
  FOLDERS_KEPT_MAX,
);

/** Each job reads the same dozens of files, and a read takes four calls more than a stamp. */
const textCache = new RecentMap<string, { readonly stamp: string; readonly text: string }>(
  TEXTS_KEPT_MAX,
);

const stampOf = ({ ino, size, mtimeMs, ctimeMs }: Stats): string =>
  `${ino} ${size} ${mtimeMs} ${ctimeMs}`;

/**
 * Reads a user's small files, such as manifests and settings. Each instance reads each path at most
 * once.
 */
export class SmallFileReader {
  readonly #absentByFolder = new Map<string, Promise<Set<string> | null>>();
  readonly #texts = new Map<string, Promise<string | null>>();

  /**
   * Null if there is no such file, if it can't be read, or if it has more than `bytesMax` when
   * first asked for.
   */
  text(path: string, bytesMax = Infinity): Promise<string | null> {
    return this.#texts.getOrInsertComputed(path, () => this.#read(path, bytesMax));
  }

  /** Whether `text` gives only the beginning of the file. */
  async isTruncated(path: string): Promise<boolean> {
    return ((await this.#stat(path))?.size ?? 0) > FILE_BYTES_MAX;
  }

  async exists(path: string): Promise<boolean> {
    return (await this.#stat(path)) !== null;
  }

  /** Empty if there is no such folder. */
  async names(folder: string): Promise<string[]> {
    return (await this.exists(folder)) ? userNamesIn(folder) : [];
  }

  async #read(path: string, bytesMax: number): Promise<string | null> {
    const startedMs = Date.now();
    const found = await this.#stat(path);
    if (found?.isFile() !== true || found.size > bytesMax) return null;

    const stamp = stampOf(found);
    const kept = textCache.get(path);
    const text = kept?.stamp === stamp ? kept.text : await readText(path);
    if (text !== null && found.size <= KEPT_TEXT_BYTES_MAX && isSettled(found, startedMs))
      textCache.set(path, { stamp, text });
    return text;
  }

  async #stat(path: string): Promise<Stats | null> {
    const folder = dirname(path);
    const name = basename(path);
    const absent = await this.#absentByFolder.getOrInsertComputed(folder, absentNamesIn);
    if (absent === null || absent.has(name)) return null;

    // A dangling symlink is not cached as absent, since its target may appear without a change to
    // this folder.
    const found = await statOf(path, userFiles.lstat);
    if (found === null) absent.add(name);
    return found?.isSymbolicLink() === true ? statOf(path) : found;
  }
}

async function readText(path: string): Promise<string | null> {
  const file = await whenThere(userFiles.readStart(path, FILE_BYTES_MAX), UNREADABLE);
  return file === null ? null : withPlainLineEnds(file.bytes.toString());
}

/** Leaves only \n as a line end: patterns with both `^` and `[^\n]` are very slow on the others. */
const withPlainLineEnds = (text: string): string =>
  text.replaceAll(/\r\n?|[\u2028\u2029]/g, (end) => (end[0] === '\r' ? '\n' : ' '));

/** Resolves the links in an absolute path, of which the last parts need not exist yet. */
export async function realPathOf(path: string): Promise<string> {
  const found = path === '/' ? path : await realPathOrNull(path);
  return found ?? join(await realPathOf(dirname(path)), basename(path));
}

/** The names that a folder is known to lack; null if there is no such folder. */
async function absentNamesIn(folder: string): Promise<Set<string> | null> {
  const startedMs = Date.now();
  const found = await statOf(folder);
  if (found === null) return null;

  const stamp = stampOf(found);
  const cached = absentCache.get(folder);
  const names = cached?.stamp === stamp ? cached.names : new Set<string>();
  if (isSettled(found, startedMs)) absentCache.set(folder, { stamp, names });
  return names;
}

const statOf = async (path: string, stat = userFiles.stat): Promise<Stats | null> =>
  path.includes('\0') ? null : whenThere(stat(path), UNREADABLE);
