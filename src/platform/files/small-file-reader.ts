import type { Stats } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { isSettled } from './disk-clock.ts';
import { MIB, RecentMap } from '../../util/index.ts';
import { UNREADABLE, whenThere } from './if-there.ts';
import { realPathOrNull, userFiles, userNamesIn } from './user-files.ts';

/** At most this much of a file is read. Real manifests and settings have a few kilobytes. */
const FILE_BYTES_MAX = MIB;
const FOLDERS_KEPT_MAX = 1024;

/**
 * Per folder, the names known to be absent until its `stamp` changes. Jobs ask for dozens of files;
 * few exist.
 */
const absentCache = new RecentMap<string, { readonly stamp: string; readonly names: Set<string> }>(
  FOLDERS_KEPT_MAX,
);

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
    const text = this.#texts.get(path) ?? this.#read(path, bytesMax);
    this.#texts.set(path, text);
    return text;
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
    const found = await this.#stat(path);
    if (found?.isFile() !== true || found.size > bytesMax) return null;
    const file = await whenThere(userFiles.readStart(path, FILE_BYTES_MAX), UNREADABLE);
    return file === null ? null : withPlainLineEnds(file.bytes.toString());
  }

  async #stat(path: string): Promise<Stats | null> {
    const folder = dirname(path);
    const name = basename(path);
    const pendingAbsent = this.#absentByFolder.get(folder) ?? absentNamesIn(folder);
    this.#absentByFolder.set(folder, pendingAbsent);
    const absent = await pendingAbsent;
    if (absent === null || absent.has(name)) return null;
    const found = await statOf(path);
    // A dangling symlink is not cached as absent, since its target may appear without a change to
    // this folder.
    if (found === null && (await whenThere(userFiles.lstat(path), UNREADABLE)) === null)
      absent.add(name);
    return found;
  }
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

  const stamp = `${found.ino} ${found.size} ${found.mtimeMs} ${found.ctimeMs}`;
  const cached = absentCache.get(folder);
  const names = cached?.stamp === stamp ? cached.names : new Set<string>();
  if (isSettled(found, startedMs)) absentCache.set(folder, { stamp, names });
  return names;
}

const statOf = async (path: string): Promise<Stats | null> =>
  path.includes('\0') ? null : whenThere(userFiles.stat(path), UNREADABLE);
