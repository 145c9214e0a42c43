import type { Stats } from 'node:fs';
import { TREE_PATH_BYTES_MAX } from '../../protocol/sync/file-limits.ts';
import { filePathProblem, nameOf, shownPath } from '../../protocol/sync/tree-path.ts';
import type { Scope } from './scope.ts';
import { excludedAs, type Listing, type Treatment } from './treatment.ts';

/** Null if the path can travel under its name. */
export function exclusionForBadName(path: string): Listing | null {
  const problem = path === '' ? null : filePathProblem(path);
  if (problem === null) return null;
  return excludedAs('special', { notice: `left out: ${shownPath(path)} ${problem}` });
}

/** Excludes a FIFO, a socket, a device, or a link whose target is too long to travel. */
export function listingOfSpecialFile(
  path: string,
  { repository }: Scope,
  treatment: Treatment,
): Listing {
  if (treatment.excluded !== null) return treatment;
  if (nameOf(path) !== '.gitignore' || repository === null) return excludedAs('special');

  const name = repository.folder === '' ? 'the repository' : shownPath(repository.folder);
  const notice = `${name}: ${shownPath(path)} is no regular file, and git would wait for it: remove it`;
  return excludedAs('special', { notice });
}

/** Neither a plain file, nor a link whose target is short enough to travel. */
export const isSpecialFile = (stat: Stats, linkTarget: string | null): boolean =>
  linkTarget === null ? !stat.isFile() : linkTarget.length > TREE_PATH_BYTES_MAX;
