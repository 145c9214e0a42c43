import { constants } from 'node:fs';
import { isAbsolute, join } from 'node:path';
import { isShimFolder } from '../../util/index.ts';
import { UNREADABLE, whenThere } from '../files/if-there.ts';
import { realPathOrNull, userFiles, userNamesIn } from '../files/user-files.ts';
import { TOOLS_MAX } from '../../protocol/mesh/facts.ts';
import { KNOWN_TOOLS } from './version-questions.ts';

const PATH_DIRECTORIES_MAX = 64;
const PATH_ENTRIES_MAX = 20_000;

/**
 * The directories of a PATH, without duplicates, shims and relative ones, which depend on the
 * current directory.
 */
export function pathDirectories(path: string): readonly string[] {
  const usable = path.split(':').filter((dir) => isAbsolute(dir) && !isShimFolder(dir));
  return [...new Set(usable)].slice(0, PATH_DIRECTORIES_MAX);
}

/**
 * Finds an executable as a shell does. Null if there is none.
 * @param name a bare name, or an absolute path
 */
export async function findExecutable(name: string, searchPath: string): Promise<string | null> {
  if (name === '' || name.includes('\0')) return null;
  if (name.includes('/')) return isAbsolute(name) && (await isExecutable(name)) ? name : null;
  for (const dir of pathDirectories(searchPath)) {
    const file = join(dir, name);
    if (await isExecutable(file)) return file;
  }
  return null;
}

/** Finds the known tools in a PATH. The first executable of each name counts. */
export async function scanTools(path: string): Promise<ReadonlyMap<string, string>> {
  const found = new Map<string, string>();
  const seen = new Set<string>();
  let entriesLeft = PATH_ENTRIES_MAX;
  for (const dir of pathDirectories(path)) {
    // /bin is often a link to /usr/bin. Each directory is read only once.
    const real = await realPathOrNull(dir);
    if (real === null || seen.has(real)) continue;
    seen.add(real);
    const all = (await userNamesIn(dir)).slice(0, entriesLeft);
    entriesLeft -= all.length;
    const names = all.filter((name) => KNOWN_TOOLS.has(name) && !found.has(name));
    for (const name of names) {
      if (found.size < TOOLS_MAX && (await isExecutable(join(dir, name))))
        found.set(name, join(dir, name));
    }
    if (entriesLeft <= 0) break;
  }
  return found;
}

/**
 * Modification times of all directories in a PATH, which change when a tool is installed or
 * removed.
 */
export async function pathStamp(path: string): Promise<string> {
  const stamps: string[] = [];
  for (const dir of pathDirectories(path)) {
    const stats = await orNull(userFiles.stat(dir, { bigint: true }));
    stamps.push(stats === null ? '-' : `${stats.dev}.${stats.ino}.${stats.mtimeNs}`);
  }
  return stamps.join(' ');
}

async function isExecutable(path: string): Promise<boolean> {
  const stats = await orNull(userFiles.stat(path));
  // For root, access(2) may succeed even if no execute bit is set.
  if (stats === null || !stats.isFile() || (stats.mode & 0o111) === 0) return false;
  return (await orNull(userFiles.access(path, constants.X_OK))) !== null;
}

const orNull = <T>(read: Promise<T>): Promise<T | null> => whenThere(read, UNREADABLE);
