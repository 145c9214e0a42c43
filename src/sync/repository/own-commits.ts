// A job that runs `git checkout other` may change files such as `.envrc`, which a round would hold
// as dangerous. That is needless if the new content comes from a commit or stash that the user
// already had. This file finds such changes.
import type { Entry } from '../../protocol/sync/file-entry.ts';
import { MIB } from '../../util/index.ts';
import { hashOf } from '../files/file-content.ts';
import {
  branchOf,
  commitOf,
  type GitState,
  INDEX,
  objectsOf,
  stagesOf,
  tipsOf,
} from '../rules/git-state.ts';
import type { MaybeEntry } from '../rules/round/path-states.ts';
import { entriesOf } from './reconcile-refs.ts';
import type { Repository } from './repository.ts';

/** The number of commits is limited, since all files of each one are listed. */
const BASE_COMMITS_MAX = 8;
const STASHES_MAX = 4;
const COMPARED_BYTES_MAX = 16 * MIB;
const LIST_WITH_BOUNDARY = ['rev-list', '--boundary', '--ignore-missing', '--stdin'];
/** In that list, a dash marks each excluded commit that is the parent of a listed one. */
const BOUNDARY_COMMIT = /(?<=^-)[0-9a-f]+$/gm;

/** A changed path, and the blob that a commit has there. */
interface Comparison {
  readonly path: string;
  readonly blobId: string;
  /** The hash of the path's new content. */
  readonly hash: string | null;
}

/**
 * Returns the changed paths whose new version is in one of the user's commits or stashes. The
 * node's state only selects among the commits reachable from `beforeJobs`; their contents are read
 * from the objects here.
 * @param changes are named by their paths in this repository
 */
export async function matchingUserCommits(
  repository: Repository,
  { beforeJobs, there }: { readonly beforeJobs: GitState; readonly there: GitState },
  changes: ReadonlyMap<string, MaybeEntry>,
): Promise<string[]> {
  const bases = await basesOf(repository, beforeJobs, there);
  const leftTheIndex = (path: string): boolean =>
    beforeJobs.has(INDEX + path) && !there.has(INDEX + path);
  const branchAndStashes = [
    ...objectsOf('HEAD', beforeJobs.get(branchOf(there) ?? 'HEAD')),
    ...objectsOf('stash', beforeJobs.get('stash')).slice(-STASHES_MAX),
  ];

  const found = new Set<string>();
  for (const commit of new Set([...bases, ...branchAndStashes])) {
    if (found.size === changes.size) break;
    const files = await entriesOf(repository, commit);
    const comparisons: Comparison[] = [];
    for (const [path, entry] of changes) {
      const [file] = stagesOf(files.get(INDEX + path));
      if (entry === undefined) {
        const isDeletedByCheckout =
          file === undefined && bases.includes(commit) && leftTheIndex(path);
        if (isDeletedByCheckout) found.add(path);
      } else if (!found.has(path) && file?.mode === gitModeOf(entry)) {
        comparisons.push(...comparisonsOf(path, entry, file.id));
      }
    }
    for (const path of await pathsThatMatch(repository, comparisons)) found.add(path);
  }
  return [...found];
}

/** Folders and very large files are not compared. */
function comparisonsOf(path: string, entry: Entry, blobId: string): Comparison[] {
  if (entry.kind === 'link') return [{ path, blobId, hash: hashOfText(entry.target) }];
  if (entry.kind === 'file' && entry.size <= COMPARED_BYTES_MAX)
    return [{ path, blobId, hash: entry.hash }];
  return [];
}

async function pathsThatMatch(
  repository: Repository,
  comparisons: readonly Comparison[],
): Promise<string[]> {
  const present = await repository.typesOf(comparisons.map(({ blobId }) => blobId));
  const contents = await repository.contentsOf([...present.keys()]);
  return comparisons.flatMap(({ path, blobId, hash }) => {
    const content = contents.get(blobId);
    return content !== undefined && hashOfText(content) === hash ? [path] : [];
  });
}

const hashOfText = (bytes: string): string => hashOf(Buffer.from(bytes, 'latin1'));

function gitModeOf(entry: Entry): string {
  if (entry.kind !== 'file') return '120000';
  const isExecutable = (entry.mode & 0o100) !== 0;
  return isExecutable ? '100755' : '100644';
}

/**
 * The commits checked out or being merged there. For one that `beforeJobs` does not reach, its
 * nearest ancestors in `beforeJobs`.
 */
async function basesOf(
  repository: Repository,
  beforeJobs: GitState,
  there: GitState,
): Promise<string[]> {
  const beingMerged = objectsOf('file:MERGE_HEAD', there.get('file:MERGE_HEAD'));
  const starts = [...objectsOf('HEAD', commitOf(there)), ...beingMerged].slice(0, BASE_COMMITS_MAX);
  const notBeforeJobs = tipsOf(beforeJobs).map((id) => `^${id}`);

  const bases: string[] = [];
  for (const [id, type] of await repository.typesOf(starts)) {
    // `rev-list` prints nothing for a git tree object, which would look like a commit that
    // `beforeJobs` reaches.
    if (type !== 'commit') continue;
    const newCommits = await repository.run(LIST_WITH_BOUNDARY, { input: [id, ...notBeforeJobs] });
    if (newCommits === '') bases.push(id);
    else bases.push(...(newCommits.match(BOUNDARY_COMMIT) ?? []));
  }
  return bases.slice(0, BASE_COMMITS_MAX);
}
