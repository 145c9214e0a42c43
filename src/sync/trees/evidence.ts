// What an executor knows, without asking the origin, about which files of a tree are copies. That
// is the tree's record of what was agreed. Origins up to release 1.0.0 send none, so no file of
// their trees counts as a copy.
import type { Variables } from '../../util/index.ts';
import { type AgreedRepository, contentOfLink } from '../../protocol/sync/agreed-update.ts';
import { isWithin } from '../../protocol/sync/tree-path.ts';
import type { Found } from '../check/fresh-walk.ts';
import { ignoreGitOrDiskFailure } from '../repository/failure.ts';
import type { Repository } from '../repository/repository.ts';
import { tipsOf } from '../rules/git-state.ts';
import { foldersAboveAll } from '../rules/round/path-states.ts';
import { AgreedRecord } from './agreed-record.ts';
import { DependencyRecord } from './dependency-record.ts';
import type { Tree } from './tree.ts';
import { Repositories } from '../repository/repositories.ts';

type FoundContent = Extract<Found, { readonly kind: 'file' | 'link' }>;

export interface Evidence {
  /** Whether this path, with all below it, is the work of an install, a cache or a build. */
  isRemakeable(found: Found): boolean;
  /** Whether the origin has had this content at this path. */
  isCopy(found: FoundContent): Promise<boolean>;
  /** Whether the origin has the repository in this folder, as far as git can tell. */
  isCopiedRepository(folder: string): Promise<boolean>;
}

/** @param env the environment for git */
export function evidenceOf(tree: Tree, env: Variables): Evidence {
  const record = new AgreedRecord(tree.meta);
  const repositories = new Repositories({
    root: tree.root,
    scratch: tree.meta,
    env,
    side: 'there',
  });
  const agreedRepositories = new Map(record.repositories.map((agreed) => [agreed.folder, agreed]));
  return {
    ...evidenceOfFiles(record, new DependencyRecord(tree)),
    isCopiedRepository: async (folder) => {
      const agreed = agreedRepositories.get(folder);
      const repository = repositories.find(folder);
      if (agreed === undefined || repository === null) return false;
      try {
        return await holdsNothingNew(repository, agreed);
      } catch (error) {
        // What git can't read is not proved to be a copy.
        ignoreGitOrDiskFailure(error);
        return false;
      }
    },
  };
}

async function hasOneOf(contents: readonly string[], found: FoundContent): Promise<boolean> {
  if (contents.length === 0) return false;
  const content = found.kind === 'link' ? contentOfLink(found.target) : await found.hash();
  return content !== null && contents.includes(content);
}

/** What a tree's two records prove of its files, those of git aside. */
export function evidenceOfFiles(
  record: AgreedRecord,
  dependencies: DependencyRecord,
): Pick<Evidence, 'isRemakeable' | 'isCopy'> {
  const remakeable = new Set(record.remakeable);
  // Sources may lie in a build folder that git does not ignore.
  const agreedAndAbove = foldersAboveAll(record.paths.map((path) => `${path}/`));
  return {
    isRemakeable: (found) =>
      (isWithin(found.path, remakeable) && !agreedAndAbove.has(found.path)) ||
      dependencies.isRemakeable(found),
    isCopy: (found) => hasOneOf(record.contentsAt(found.path), found),
  };
}

/**
 * Asks git for commits and staged changes that the origin lacks. `--all` covers every ref and every
 * work tree.
 */
async function holdsNothingNew(repository: Repository, agreed: AgreedRepository): Promise<boolean> {
  const { fingerprint, state } = await repository.read();
  const input = [...tipsOf(state), ...agreed.tips.map((tip) => `^${tip}`)];
  const findNewCommit = ['rev-list', '--max-count=1', '--ignore-missing', '--all', '--stdin'];
  const newCommit = await repository.run(findNewCommit, { input });
  if (newCommit !== '') return false;

  // The fingerprint covers the index, but also changes when nothing is gained, as by `git gc`.
  if (fingerprint === agreed.mark) return true;
  const staged = await repository.run(['diff-index', '--cached', '--name-only', 'HEAD', '--']);
  return staged === '';
}
