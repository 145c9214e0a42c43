import { constants } from 'node:fs';
import { homedir } from 'node:os';
import { basename, dirname, isAbsolute, join, relative, resolve } from 'node:path';
import { namesOf } from '../../base/names.ts';
import { isAtOrBelow } from '../../base/path-below.ts';
import type { Classification } from '../../core/policy/classify.ts';
import type { NamedFile } from '../../core/policy/named-files.ts';
import { PROJECT_FILES, referencesIn } from '../../core/policy/project-references.ts';
import { isSystemPath } from '../../core/policy/system-paths.ts';
import type { StaysHere } from '../../core/scheduling/placement-request.ts';
import { UNSEEN, whenThere } from '../../host/if-there.ts';
import { userFiles } from '../../host/user-files.ts';

/** How many paths of one command are checked on the disk. Paths whose names lie in the project don't count. */
const LOOKS_MAX = 64;
const FOUND_MAX = 3;

/** Where a job runs: its directory, and the real paths of the folders that travel, its own first. */
export interface Place {
  readonly roots: readonly string[];
  readonly cwd: string;
}

/** Finds files outside of the project that tie a command here: its words, or a file such as its Makefile, name them. */
export async function whatIsOutside(
  { roots, cwd }: Place,
  { files, programs }: Pick<Classification, 'files' | 'programs'>,
): Promise<StaysHere | null> {
  const named = await filesOutside({ roots, cwd }, files);
  const texts = named.length === 0 ? [] : [`it names ${namesOf(named)}`];
  for (const [name, { readBy }] of PROJECT_FILES) {
    if (!readBy.split(' ').some((program) => programs.has(program))) continue;
    for (const folder of new Set([roots[0] ?? cwd, cwd])) {
      const references = (await readReferences(join(folder, name))).map(
        (path) => ({ path, countsIf: 'exists' }) as const,
      );
      const needed = await filesOutside({ roots, cwd: folder }, references);
      if (needed.length > 0) texts.push(`${join(relative(cwd, folder), name)} names ${namesOf(needed)}`);
    }
  }
  return texts.length === 0 ? null : { code: 'files', text: `${texts.join(', ')}, outside the project` };
}

/** Leaves out what every system has. @returns at most FOUND_MAX files, as written or relative to the directory */
async function filesOutside({ roots, cwd }: Place, files: readonly NamedFile[]): Promise<string[]> {
  if (files.length === 0) return [];
  const from = (await whenThere(userFiles.realpath(cwd), UNSEEN)) ?? cwd;
  const found: string[] = [];
  let looks = 0;
  for (const { path, countsIf } of files) {
    const isWhole = isAbsolute(path);
    const isElsewhere = (place: string): boolean =>
      !roots.some((root) => isAtOrBelow(root, place)) && !(isWhole && isSystemPath(place));
    const place = directoryFrom(from, path);
    // A path such as `/home/$USER/app` may be the project itself.
    if (!isElsewhere(place) || (place.endsWith('…') && roots.some((root) => root.startsWith(place.slice(0, -1)))))
      continue;
    if (looks >= LOOKS_MAX || found.length >= FOUND_MAX) break;
    looks += 1;
    const real = await placeOnDisk(place, countsIf);
    if (real !== null && isElsewhere(real)) found.push(/^[~/]/.test(path) ? path : relative(from, place));
  }
  return found;
}

/** Resolves links. @returns null if the path does not count, see NamedFile */
async function placeOnDisk(path: string, countsIf: NamedFile['countsIf']): Promise<string | null> {
  const itself = countsIf === 'folder' ? null : await whenThere(userFiles.realpath(path), UNSEEN);
  if (itself !== null || countsIf === 'exists') return itself;
  const folder = await whenThere(userFiles.realpath(dirname(path)), UNSEEN);
  // A word that looks like a file in `/` is more often a regular expression or a route.
  if (folder === null || folder === '/') return null;
  const isOpen =
    countsIf === 'folder' ||
    (await whenThere(
      userFiles.access(folder, constants.W_OK).then(() => true),
      NOT_OPEN,
    ));
  return isOpen === true ? join(folder, basename(path)) : null;
}
const NOT_OPEN = [...UNSEEN, 'EROFS'];

/** Resolves a path that is absolute, relative to `cwd`, or begins with `~`. */
export function directoryFrom(cwd: string, named: string): string {
  if (named === '~' || named.startsWith('~/')) return join(homedir(), named.slice(1));
  return isAbsolute(named) ? resolve(named) : resolve(cwd, named);
}

/** Real project files have a few kilobytes. */
const PROJECT_FILE_BYTES_MAX = 256 * 1024;
const FILES_KEPT_MAX = 256;
const kept = new Map<string, { readonly stamp: string; readonly references: readonly string[] }>();

/** Reads what one of PROJECT_FILES names outside of its folder. The answer is kept until the file changes. */
async function readReferences(path: string): Promise<readonly string[]> {
  const stats = await whenThere(userFiles.stat(path, { bigint: true }), UNSEEN);
  if (stats === null || stats.size > PROJECT_FILE_BYTES_MAX) return [];
  const stamp = `${stats.ino} ${stats.size} ${stats.mtimeNs} ${stats.ctimeNs}`;
  const known = kept.get(path);
  if (known?.stamp === stamp) return known.references;
  const file = await whenThere(userFiles.readStart(path, PROJECT_FILE_BYTES_MAX), UNSEEN);
  const references = file === null ? [] : referencesIn(basename(path), file.bytes.toString());
  const [oldest] = kept.keys();
  if (kept.size >= FILES_KEPT_MAX && oldest !== undefined) kept.delete(oldest);
  kept.set(path, { stamp, references });
  return references;
}
