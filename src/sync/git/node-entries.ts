import { createHash } from 'node:crypto';
import { appendFileSync, readFileSync } from 'node:fs';
import { INDEX, objectsOf } from '../rules/git-state.ts';
import { ifThere } from '../../platform/if-there.ts';
import { foldedPath } from '../../protocol/sync/tree-path.ts';
import { pathOf, readByteText } from '../files/byte-files.ts';
import { addIndex, type GitIndex, pathsInIndex } from './index-file.ts';
import type { GitPlaces } from './git-folders.ts';

/**
 * Tracked files are sent without a question, but an index entry that a node made is not the user's consent. Such paths
 * are noted in the git folder, so that the note lasts as long as the index does, wherever the project is moved.
 */

/** Beyond so many noted paths, the files are not read and all count as untracked. */
const COMPARED_MAX = 256;
const SHA1_DIGITS = 40;

const nodeEntriesFile = ({ shared }: GitPlaces): string => `${shared}/meshwork-node-entries`;

const notedIn = (places: GitPlaces): Set<string> =>
  new Set(ifThere(() => readFileSync(pathOf(nodeEntriesFile(places)), 'latin1'))?.split('\0'));

/** @param paths are bytes, from the top of the work tree */
export function noteNodeEntries(places: GitPlaces, paths: readonly string[]): void {
  const noted = notedIn(places);
  const fresh = paths.filter((path) => !noted.has(path)).map((path) => `\0${path}`);
  if (fresh.length > 0) appendFileSync(pathOf(nodeEntriesFile(places)), fresh.join(''), 'latin1');
}

/** Is called with each file on which an answer depends, and returns that file. */
type Reading = (file: string) => string;

/**
 * Lists the paths that count as tracked. A noted one counts only while its file is just what the index has, since that
 * content goes along with the repository anyway.
 */
export function trustedTrackedPaths(index: GitIndex, top: string, places: GitPlaces, reading: Reading): string[] {
  reading(nodeEntriesFile(places));
  const [all, noted] = [pathsInIndex(index), new Set([...notedIn(places)].map(foldedPath))];
  const doubted = noted.size === 0 ? [] : all.filter((path) => noted.has(foldedPath(path.replace(/\/$/, ''))));
  if (doubted.length === 0) return all;
  const entries = new Map<string, string>();
  addIndex(entries, index);
  const isAsInIndex = (path: string): boolean => {
    const [id = ''] = objectsOf(INDEX + path, entries.get(INDEX + path));
    const text = readByteText(reading(`${top}/${path}`));
    const hash = createHash(id.length === SHA1_DIGITS ? 'sha1' : 'sha256');
    return text !== null && hash.update(`blob ${text.length}\0${text}`, 'latin1').digest('hex') === id;
  };
  const untracked = new Set(doubted.filter((path) => doubted.length > COMPARED_MAX || !isAsInIndex(path)));
  return all.filter((path) => !untracked.has(path));
}
