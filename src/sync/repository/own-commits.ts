// A job that runs `git checkout other` may change files such as `.envrc`, which a round would hold
// as dangerous. That is needless if the new content comes from a commit or stash that the user
// already had. This file finds such changes. A state maps keys (`HEAD`, refs, `INDEX + path`) to
// their values, and `own` is the user's state from before the jobs.
import { MIB } from '../../util/index.ts';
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
import { hashOf } from '../files/file-content.ts';
import { entriesOf } from './reconcile-refs.ts';
import type { Repository } from './repository.ts';

/** The number of commits is limited, since all files of each one are listed. */
const BASE_COMMITS_MAX = 8;
const STASHES_MAX = 4;
const COMPARED_BYTES_MAX = 16 * MIB;

/**
 * Returns the changed paths whose new version is in one of the user's commits or stashes. The
 * node's state only selects among the commits reachable from `own`; their contents are read from
 * the objects here.
 * @param changes are named by their paths in this repository
 */
export async function matchingUserCommits(
  repository: Repository,
  { own, there }: { readonly own: GitState; readonly there: GitState },
  changes: ReadonlyMap<string, MaybeEntry>,
): Promise<string[]> {
  const bases = await basesOf(repository, own, there);
  const leftTheIndex = (path: string): boolean => own.has(INDEX + path) && !there.has(INDEX + path);
  const others = [
    ...objectsOf('HEAD', own.get(branchOf(there) ?? 'HEAD')),
    ...objectsOf('stash', own.get('stash')).slice(-STASHES_MAX),
  ];
  const found = new Set<string>();
  for (const commit of new Set([...bases, ...others])) {
    if (found.size === changes.size) break;
    const files = await entriesOf(repository, commit);
    const compared: { path: string; id: string; hash: string | null }[] = [];
    for (const [path, entry] of changes) {
      const [file] = stagesOf(files.get(INDEX + path));
      if (entry === undefined && file === undefined && bases.includes(commit) && leftTheIndex(path))
        found.add(path);
      if (
        entry === undefined ||
        file === undefined ||
        found.has(path) ||
        file.mode !== modeOf(entry)
      )
        continue;
      if (entry.kind === 'link')
        compared.push({ path, id: file.id, hash: hashOfText(entry.target) });
      else if (entry.kind === 'file' && entry.size <= COMPARED_BYTES_MAX)
        compared.push({ path, id: file.id, hash: entry.hash });
    }
    const present = await repository.typesOf(compared.map(({ id }) => id));
    const contents = await repository.contentsOf([...present.keys()]);
    for (const { path, id, hash } of compared) {
      const content = contents.get(id);
      if (content !== undefined && hashOfText(content) === hash) found.add(path);
    }
  }
  return [...found];
}

const hashOfText = (bytes: string): string => hashOf(Buffer.from(bytes, 'latin1'));

const modeOf = (entry: NonNullable<MaybeEntry>): string =>
  entry.kind === 'file' ? (entry.mode & 0o100 ? '100755' : '100644') : '120000';

/**
 * The commits checked out or being merged there. For one that `own` does not reach, its nearest
 * ancestors in `own`.
 */
async function basesOf(repository: Repository, own: GitState, there: GitState): Promise<string[]> {
  const merged = objectsOf('file:MERGE_HEAD', there.get('file:MERGE_HEAD'));
  const starts = [...objectsOf('HEAD', commitOf(there)), ...merged].slice(0, BASE_COMMITS_MAX);
  const known = tipsOf(own).map((id) => `^${id}`);
  const bases: string[] = [];
  for (const [id, type] of await repository.typesOf(starts)) {
    // `rev-list` prints nothing for a git tree object, which would look like a commit that `own`
    // reaches.
    if (type !== 'commit') continue;
    const input = [id, ...known];
    const listed = await repository.run(['rev-list', '--boundary', '--ignore-missing', '--stdin'], {
      input,
    });
    bases.push(...(listed === '' ? [id] : (listed.match(/(?<=^-)[0-9a-f]+$/gm) ?? [])));
  }
  return bases.slice(0, BASE_COMMITS_MAX);
}
