// What an executor knows, without asking the origin, about which files of a tree are copies. That
// is the tree's record of what was agreed. Of a tree that has none, less is known.
import { join } from 'node:path';
import { bytesOfText, type Variables } from '../../util/index.ts';
import { type AgreedRepository, contentOfLink } from '../../protocol/sync/agreed-update.ts';
import { MANIFEST_ENTRIES_MAX } from '../../protocol/sync/file-limits.ts';
import { AHEAD_FILE_BYTES_MAX } from '../../protocol/sync/tree-calls.ts';
import { isWithin } from '../../protocol/sync/tree-path.ts';
import type { TreeRules } from '../../protocol/sync/tree-rules.ts';
import type { Found } from '../check/fresh-walk.ts';
import { lstatOrNull } from '../files/byte-files.ts';
import { ignoreGitOrDiskFailure } from '../repository/failure.ts';
import type { Repository } from '../repository/repository.ts';
import { tipsOf } from '../rules/git-state.ts';
import { remakeableLeftOut } from '../rules/remakeable.ts';
import { foldersAboveAll } from '../rules/round/path-states.ts';
import { isSameStamp } from '../scan/disk-facts.ts';
import { HashCache } from '../scan/hash-cache.ts';
import { scannerThere } from '../scan/scanners.ts';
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
  /** For a file in which such a repository names commits: whether the origin has these. */
  isCopiedRef(found: FoundContent): Promise<boolean>;
}

/** @param env the environment for git */
export async function evidenceOf(tree: Tree, env: Variables): Promise<Evidence> {
  const record = new AgreedRecord(tree.meta);
  const repositories = new Repositories({
    root: tree.root,
    scratch: tree.meta,
    env,
    side: 'there',
  });
  if (record.version !== null)
    return evidenceOfRecord(record, new DependencyRecord(tree), repositories);
  const wasUsed = Number.isFinite(tree.settledMs);
  const sent = wasUsed ? null : tree.firstCopy.readSent();
  if (sent !== null) return evidenceOfFirstCopy(sent);
  if (tree.removal !== null && tree.isUnsettled) return evidenceAfterFirstJob(tree, repositories);
  return evidenceOfHashCache(tree);
}

/**
 * A round makes the refs of a repository last. So one that is half there has only its HEAD, and
 * any other ref or reflog may be somebody's work.
 */
function evidenceOfFirstCopy(sent: ReadonlySet<string>): Evidence {
  return {
    isRemakeable: () => false,
    isCopy: (found) => hasOneOf(sent, found),
    isCopiedRepository: () => Promise.resolve(true),
    isCopiedRef: ({ path }) => Promise.resolve(path.endsWith('.git/HEAD')),
  };
}

/**
 * A large tree gets its record only after its first job. If the work tree is removed before that,
 * no round has seen what the job made, so neither machine code nor a name makes a folder spare.
 */
async function evidenceAfterFirstJob(tree: Tree, repositories: Repositories): Promise<Evidence> {
  const ofHashCache = await evidenceOfHashCache(tree);
  const dependencies = new DependencyRecord(tree);
  return {
    ...ofHashCache,
    isRemakeable: (found) => dependencies.isRemakeable(found),
    isCopiedRepository: async (folder) => {
      const repository = repositories.find(folder);
      if (repository === null || !(await ofHashCache.isCopiedRepository(folder))) return false;
      return hasNothingStaged(repository).catch(asUnproved);
    },
  };
}

/** What git can't read is not proved to be a copy. */
function asUnproved(error: unknown): false {
  ignoreGitOrDiskFailure(error);
  return false;
}

async function hasOneOf(contents: ReadonlySet<string>, found: FoundContent): Promise<boolean> {
  if (contents.size === 0) return false;
  const content = found.kind === 'link' ? contentOfLink(found.target) : await found.hash();
  return content !== null && contents.has(content);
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
    isCopy: (found) => hasOneOf(new Set(record.contentsAt(found.path)), found),
  };
}

function evidenceOfRecord(
  record: AgreedRecord,
  dependencies: DependencyRecord,
  repositories: Repositories,
): Evidence {
  const agreedRepositories = new Map(record.repositories.map((agreed) => [agreed.folder, agreed]));
  return {
    ...evidenceOfFiles(record, dependencies),
    isCopiedRepository: async (folder) => {
      const agreed = agreedRepositories.get(folder);
      const repository = repositories.find(folder);
      if (agreed === undefined || repository === null) return false;
      return holdsNothingNew(repository, agreed).catch(asUnproved);
    },
    // Only a copied repository is entered, and `holdsNothingNew` has covered all its refs.
    isCopiedRef: () => Promise.resolve(true),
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
  return fingerprint === agreed.mark || hasNothingStaged(repository);
}

async function hasNothingStaged(repository: Repository): Promise<boolean> {
  const staged = await repository.run(['diff-index', '--cached', '--name-only', 'HEAD', '--']);
  return staged === '';
}

/**
 * A tree may have no record, but the cache of hashes still lists each file that a round has
 * placed or read. If that was before the tree was last settled, the origin has got that version,
 * unless a rule that only the origin knows kept out a small file which was read to be sent ahead.
 */
async function evidenceOfHashCache(tree: Tree): Promise<Evidence> {
  const cacheOfRounds = new HashCache(tree.hashFile);
  const settledMs = wasFilledWithoutRounds(tree) ? 0 : tree.settledMs;
  const { remakeable, repositories } = await scanByOwnRules(tree);
  return {
    isRemakeable: ({ path }) => isWithin(path, remakeable),
    isCopy: (found) => wasCachedBefore(settledMs, cacheOfRounds, found),
    isCopiedRepository: (folder) => Promise.resolve(repositories.includes(folder)),
    isCopiedRef: ({ stat }) => Promise.resolve(stat.ctimeMs <= settledMs),
  };
}

/** Protocols 1 and 2 have left such trees. Their times don't tell what the origin has got. */
const wasFilledWithoutRounds = ({ record, meta }: Tree): boolean =>
  typeof record['manifest'] === 'string' ||
  lstatOrNull(bytesOfText(join(meta, 'old-origin'))) !== null;

async function wasCachedBefore(
  settledMs: number,
  cache: HashCache,
  found: FoundContent,
): Promise<boolean> {
  if (found.kind === 'link') return found.stat.ctimeMs <= settledMs;

  const cached = cache.get(found.path);
  if (cached === null || cached.ctimeMs > settledMs) return false;
  // A scan also notes ignored files of which it has read only the head, to see whether they are
  // machine code. Only a small file may lack its hash although it came home.
  if (cached.hash === null && cached.size > AHEAD_FILE_BYTES_MAX) return false;

  if (isSameStamp(cached, found.stat)) return true;
  return cached.hash !== null && hasOneOf(new Set([cached.hash]), found);
}

/**
 * Finds dependencies, caches, builds and repositories by the ignore files in the tree, without the
 * origin's rules. The scanner is never flushed, so it adds nothing to the cache of hashes, where a
 * file that it has read would pass for a copy.
 */
async function scanByOwnRules({
  root,
  hashFile,
}: Tree): Promise<{ remakeable: ReadonlySet<string>; repositories: readonly string[] }> {
  const request = {
    rules: defaultRulesFor(root),
    outputs: [],
    prepared: [],
    filesMax: MANIFEST_ENTRIES_MAX,
  };
  const scanner = scannerThere({ root, hashFile });
  const scanned = await scanner.scan(request, 'thorough');
  if (!scanned.ok) return { remakeable: new Set(), repositories: [] };

  const { entries, repositories } = scanned.value;
  const remakeable = new Set(remakeableLeftOut(scanned.value, request.prepared));
  for (const entry of entries.values())
    if (entry.kind === 'file' && entry.isBuilt === true && entry.top !== undefined)
      remakeable.add(entry.top);
  return { remakeable, repositories };
}

/** The rules of a project whose user has set nothing. */
function defaultRulesFor(root: string): TreeRules {
  const isGit = lstatOrNull(bytesOfText(join(root, '.git'))) !== null;
  return {
    parts: [{ folder: '', kind: isGit ? 'git' : 'plain' }],
    git: true,
    include: [],
    asIs: [],
    exclude: [],
    typedExclude: [],
    repositories: isGit ? [{ folder: '', excludes: '', foldsCase: false }] : [],
    tracked: [],
    sent: [],
  };
}
