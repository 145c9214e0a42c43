// A view needs the folders above the project's path, and makes them if they are missing. So a command
// can write to `../site` without an error, although nobody will ever look there.
import { posix } from 'node:path';
import { mayHaveChangedSince } from '../../platform/files/disk-clock.ts';
import { WRITTEN_BESIDE_MAX } from '../../protocol/sync/tree-calls.ts';
import { bytesOfText, holdsPath } from '../../util/index.ts';
import { listNames, lstatOrNull } from '../files/byte-files.ts';
import { pinsProject } from '../rules/newest-products.ts';
import { isToolCache } from '../rules/tool-caches.ts';

/** A search enters no further folder once it has visited this many paths. */
const VISITED_PATHS_MAX = 2000;

/** What lies around a project in its view. Paths are as the command sees them. */
export interface Surroundings {
  /** The path by which this process reaches the view's `/`. */
  readonly viewRoot: string;
  /** The topmost folder above the project that meshwork has made. */
  readonly madeFolder: string;
  readonly project: string;
  /** All paths at which the view shows the tree. */
  readonly shown: readonly string[];
  /** When the command got the view. */
  readonly sinceMs: number;
}

/**
 * Finds where files were written beside the project, except logs and caches.
 * @returns paths such as `../site`, as bytes; undefined if there are none
 */
export function writtenBeside(around: Surroundings): string[] | undefined {
  const project = bytesOfText(around.project);
  const shown = new Set(around.shown.map(bytesOfText));
  const written = new Set<string>();

  const folders = [bytesOfText(around.madeFolder)];
  let visits = 0;
  for (const folder of folders) {
    if (visits >= VISITED_PATHS_MAX) break;
    const names = listNames(around.viewRoot + folder);
    // The node's own user has put a checkout into the folder.
    if (names.includes('.git')) continue;

    for (const path of names.slice(0, VISITED_PATHS_MAX).map((name) => `${folder}/${name}`)) {
      if (shown.has(path)) continue;
      visits += 1;
      const stat = lstatOrNull(around.viewRoot + path);
      if (stat?.isDirectory() === true) folders.push(path);
      if (stat?.isFile() !== true || !mayHaveChangedSince(stat.ctimeMs, around.sinceMs)) continue;

      const top = topmostBeside(project, path);
      // Any number of files above one stands for a folder.
      const isScratch = !pinsProject({ path: top, files: top === path ? 1 : 2, bytes: 0 });
      if (!isScratch && !isToolCache(path)) written.add(posix.relative(project, top));
    }
  }
  return written.size === 0 ? undefined : [...written].slice(0, WRITTEN_BESIDE_MAX);
}

/** The path itself, or the topmost folder above it that does not hold the project. */
function topmostBeside(project: string, path: string): string {
  const parent = posix.dirname(path);
  return holdsPath(parent, project) ? path : topmostBeside(project, parent);
}
