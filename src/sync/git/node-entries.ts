// Tracked files are sent without asking the user, so a node could obtain a secret by adding it to
// the index. Such paths are noted in the git folder, so that the note lasts as long as the index
// does, wherever the project is moved.
import { appendFileSync, readFileSync } from 'node:fs';
import { ifThere } from '../../platform/files/if-there.ts';
import { foldedPath } from '../../protocol/sync/tree-path.ts';
import { bufferOf, readByteText } from '../files/byte-files.ts';
import { INDEX, objectsOf } from '../rules/git-state.ts';
import type { GitDirs } from './git-folders.ts';
import { addIndex, blobIdOf, type GitIndex, pathsInIndex } from './index-file.ts';

/**
 * If more paths than this are noted, their files are not read, and all of them count as untracked.
 */
const COMPARED_MAX = 256;
const SHA1_DIGITS = 40;

const nodeEntriesFile = ({ shared }: GitDirs): string => `${shared}/meshwork-node-entries`;

function notedIn(gitDirs: GitDirs): Set<string> {
  const text = ifThere(() => readFileSync(bufferOf(nodeEntriesFile(gitDirs)), 'latin1'));
  return new Set(text?.split('\0'));
}

/** @param paths are bytes, from the top of the work tree */
export function noteNodeEntries(gitDirs: GitDirs, paths: readonly string[]): void {
  const noted = notedIn(gitDirs);
  const fresh = paths.filter((path) => !noted.has(path)).map((path) => `\0${path}`);
  if (fresh.length > 0)
    appendFileSync(bufferOf(nodeEntriesFile(gitDirs)), fresh.join(''), 'latin1');
}

/**
 * Lists the paths that count as tracked. A path that a node added (`noteNodeEntries`) counts only
 * while its file equals the index entry, since that content is sent with the repository anyway.
 * @param beforeRead is called with each file on which the result depends
 */
export function trustedTrackedPaths(
  index: GitIndex,
  workTree: string,
  gitDirs: GitDirs,
  beforeRead: (file: string) => void,
): string[] {
  beforeRead(nodeEntriesFile(gitDirs));
  const tracked = pathsInIndex(index);
  const addedByNode = notedAmong(tracked, gitDirs);
  if (addedByNode.length === 0) return tracked;

  const entries = new Map<string, string>();
  addIndex(entries, index);
  const differsFromIndex = (path: string): boolean => {
    const [blobId = ''] = objectsOf(INDEX + path, entries.get(INDEX + path));
    const file = `${workTree}/${path}`;
    beforeRead(file);
    return !holdsBlob(file, blobId);
  };

  const areTooMany = addedByNode.length > COMPARED_MAX;
  const untrusted = new Set(areTooMany ? addedByNode : addedByNode.filter(differsFromIndex));
  return tracked.filter((path) => !untrusted.has(path));
}

/** @param tracked paths of the index, in which submodules end with a slash */
function notedAmong(tracked: readonly string[], gitDirs: GitDirs): string[] {
  const noted = new Set([...notedIn(gitDirs)].map(foldedPath));
  if (noted.size === 0) return [];
  return tracked.filter((path) => noted.has(foldedPath(path.replace(/\/$/, ''))));
}

function holdsBlob(file: string, blobId: string): boolean {
  const text = readByteText(file);
  const format = blobId.length === SHA1_DIGITS ? 'sha1' : 'sha256';
  return text !== null && blobIdOf(text, format) === blobId;
}
